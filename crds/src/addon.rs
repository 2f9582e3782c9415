//! Add-ons: Helm charts that the operator installs in a cluster.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::built_in_addon::BuiltInAddon;
use crate::upgrade_checks::preserve_unknown_fields;

/// A Helm chart or a manifest that is installed in the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = ("self.name == 'seedbed-csi' || self.name == 'snapshot-controller' || self.name == 'acme' || self.name == 'longhorn' || has(self.chart) || has(self.manifest) || self.name in ['cert-manager', 'kube-network-policies', 'local-path-provisioner', 'metallb', 'metrics-server', 'traefik']", "name must be acme, cert-manager, kube-network-policies, local-path-provisioner, longhorn, metallb, metrics-server, seedbed-csi, snapshot-controller or traefik; for another add-on, set chart or manifest"),
    validation = ("!has(self.version) || has(self.chart)", "version requires chart: the built-in add-ons have a fixed version"),
    validation = ("!has(self.version) || !has(self.chart) || self.chart.startsWith('oci://')", "version requires a chart with an oci:// URL: any other URL already refers to one version of a chart"),
    validation = ("!has(self.manifest) || !has(self.chart) && !has(self.values)", "manifest cannot be combined with chart or values: remove them, or remove manifest")
)]
pub struct Addon {
    /// The name of the Helm release. If neither `chart` nor `manifest` is set, the name selects a built-in add-on:
    /// `cert-manager` issues certificates, and `acme` runs an ACME server for it. `longhorn` provides replicated
    /// volumes, and needs internet access.
    /// `kube-network-policies` enforces NetworkPolicies with `cni.type: Bridge`. `local-path-provisioner` provides
    /// volumes on the nodes' disks. `metallb` implements Services of type `LoadBalancer`. `metrics-server` provides
    /// metrics for `kubectl top` and autoscalers. `traefik` serves Ingresses and Gateway routes, and needs a load
    /// balancer implementation such as `metallb`. `seedbed-csi` provides volumes that move between nodes, and
    /// `snapshot-controller` adds `VolumeSnapshots`.
    #[schemars(length(min = 1, max = 40), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// The URL of any other chart, such as `oci://registry.example/charts/web` or
    /// `https://charts.example/web-1.2.3.tgz`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024), regex(pattern = r"^(oci|https?)://[-A-Za-z0-9._~%/:@+]+$"))]
    pub chart: Option<String>,
    /// Objects to install instead of a chart: YAML documents, or the `https://` or `http://` URL of a file that
    /// contains them. Helm installs the objects unchanged, and deletes an object when you remove it from the manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32000))]
    pub manifest: Option<String>,
    /// The version of a chart with an `oci://` URL. If unset, the latest version at the time of the installation is
    /// used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), regex(pattern = r"^[A-Za-z0-9][-A-Za-z0-9.+]*$"))]
    pub version: Option<String>,
    /// The namespace of the Helm release. If unset, the add-on's name is used. Changing the namespace uninstalls the
    /// Helm release and installs it again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub namespace: Option<String>,
    /// The values of the chart, at most 120 KiB as JSON.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "preserve_unknown_fields")]
    pub values: Map<String, Value>,
}

impl Addon {
    /// Returns the built-in add-on that this entry selects; none if it has its own chart or manifest.
    pub fn built_in(&self) -> Option<BuiltInAddon> {
        BuiltInAddon::named(&self.name).filter(|_| self.chart.is_none() && self.manifest.is_none())
    }

    /// Returns the namespace of the Helm release.
    pub fn release_namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or(&self.name)
    }
}
