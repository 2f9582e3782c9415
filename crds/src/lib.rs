//! The API of Seedbed: group `seedbed.dev`, version `v1alpha1`.
//!
//! This crate only contains types, and neither a client nor a runtime. The API server validates what a schema
//! can express (patterns, ranges, CEL rules). The operator validates everything that depends on other
//! objects, and reports it in a condition. [`conditions`] lists the reasons.

// The comments become the descriptions of the fields.
#![warn(missing_docs)]

mod addon;
mod api_server;
mod built_in_addon;
mod cidr;
mod cluster_claim;
mod cluster_pool;
mod cluster_restore;
mod cluster_snapshot;
mod cluster_upgrade;
mod common;
pub mod conditions;
mod containerd;
mod dev_cluster;
mod dev_cluster_rules;
mod dev_machine;
mod health_check;
mod hibernation;
mod hypervisor_host;
mod kind;
mod kubernetes_release;
mod label_selector;
mod labels;
pub mod lifetime;
mod machine_type;
mod missing_pool;
mod mount;
mod network_access;
mod node_names;
mod node_pool;
mod open_enum;
mod patterns;
mod port;
pub mod quantity;
mod settings;
mod upgrade_checks;
mod version;
mod volumes;

pub use addon::Addon;
pub use api_server::{AdmissionPlugins, ApiServer, Audit, EncryptionAtRest, OidcIssuer};
pub use built_in_addon::BuiltInAddon;
pub use cluster_claim::{ClaimCandidate, ClusterClaim, ClusterClaimSpec, ClusterClaimStatus};
pub use cluster_pool::{
    ClusterPool, ClusterPoolSpec, ClusterPoolStatus, ClusterTemplate, MemberFailures, NodePoolTemplate,
};
pub use cluster_restore::{
    ClusterRestore, ClusterRestoreSpec, ClusterRestoreStatus, ReservedCapacity, RestoreStage,
};
pub use cluster_snapshot::{
    ClusterSnapshot, ClusterSnapshotSpec, ClusterSnapshotStatus, ClusterSource, MachineSource, PoolSource,
    SourceMemory,
};
pub use cluster_upgrade::{
    Approval, ClusterUpgrade, ClusterUpgradeSpec, ClusterUpgradeStatus, OnFailureAfterCommit, PreflightCheck,
    PreflightFinding, PreflightSeverity, RollbackCause, UpgradePhase, UpgradeRollback, UpgradeStep,
    UpgradeStepState, UpgradeTarget, UpgradeTargetKind, default_soak,
};
pub use common::{
    ExtraDisk, GROUP, KubeadmDocument, KubeadmPatch, KubeadmPatchType, KubeadmSettings, LocalReference,
    LocalVolumePolicy, MachineResources, MachineSize, NodeFile, NodeTaint, SecretKeyReference, TaintEffect,
    TimingProfile, VERSION,
};
pub use containerd::{Containerd, HttpProxy, RegistryMirror, TrustedCa};
pub use dev_cluster::{
    Cni, CniType, ControlPlane, ControlPlaneStatus, DeletionPolicy, DevCluster, DevClusterSpec,
    DevClusterStatus, FinalSnapshot, FormerEndpoint, Network, NetworkStatus, Ssh, UpgradeGoal, UpgradePolicy,
};
pub use dev_machine::{
    BootstrapPhase, BootstrapStatus, DesiredPowerState, DevMachine, DevMachineSpec, DevMachineStatus,
    MachineAddress, MachineAddressType, MachineRole, NetworkConnection, NodeInfo, PowerState, SettingsStatus,
};
pub use health_check::MachineHealthCheck;
pub use hibernation::{
    ClusterPowerState, Hibernation, HibernationSchedule, HibernationStage, HibernationStatus,
};
pub use hypervisor_host::{
    ClusterImage, DomainType, HostResources, HypervisorHost, HypervisorHostSpec, HypervisorHostStatus,
    LibvirtHost, LocalRegistryHosting, MAX_IMAGES, OrphanPolicy, OrphanedResource, RetainedVolume,
    RoutedNetworks, SimulatedDurations, SimulatedHost,
};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSON, JSONSchemaPropsOrArray, JSONSchemaPropsOrBool,
};
pub use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
pub use kind::Kind;
pub use kubernetes_release::{
    Architecture, Artifact, ContainerImage, GuestImage, KubernetesRelease, KubernetesReleaseSpec,
    KubernetesReleaseStatus, ReleaseComponents, ReleaseHostStatus,
};
pub use label_selector::{LabelOperator, LabelRequirement, LabelSelector};
pub use machine_type::MachineType;
pub use missing_pool::MissingPool;
pub use mount::Mount;
pub use network_access::{HostAlias, Peer};
pub use node_pool::{IntOrPercent, NodePool, NodePoolSpec, NodePoolStatus, RolloutStrategy, UpgradeStrategy};
pub use open_enum::UnknownValue;
pub use port::{PortProtocol, PublishedPort, ServiceReference};
pub use quantity::Quantity;
pub use settings::{ClusterSettings, SettingsChange};
pub use upgrade_checks::{
    CheckJobStatus, HttpGetCheck, HttpScheme, JobCheck, JobTemplate, JobTemplateMetadata, PodRestarts,
    RequestCounts, ServiceTarget, SoakBaseline, UpgradeCheck,
};
pub use version::Version;
pub use volumes::VolumeStatus;

/// Returns all custom resource definitions, as they are installed.
pub fn crds() -> Vec<CustomResourceDefinition> {
    let mut all: Vec<_> = documented_crds().into_iter().map(open_status).collect();
    for schema in all.iter_mut().flat_map(schemas) {
        for_each_schema(schema, &mut patterns::explain);
    }
    all
}

/// Returns all definitions for the documentation: the known values of status fields are still an `enum`, and patterns no rules.
pub fn documented_crds() -> Vec<CustomResourceDefinition> {
    Kind::ALL.into_iter().map(Kind::derived_crd).map(complete_schema).collect()
}

/// Lists whose entries have a key, with its fields. Server-side apply merges the lists by these keys, and the
/// API server rejects duplicates, of which only one would have an effect.
const KEYED_LISTS: [(&str, &[&str]); 12] = [
    ("checks", &["name"]),
    ("conditions", &["type"]),
    ("controlPlanes", &["name"]),
    ("extraDisks", &["name"]),
    ("files", &["path"]),
    ("findings", &["check", "object"]),
    ("mounts", &["nodePath"]),
    ("nodeTaints", &["key", "effect"]),
    ("oidc", &["issuerURL"]),
    ("registryMirrors", &["registry"]),
    ("steps", &["id"]),
    ("trustedCAs", &["name"]),
];
/// Lists of strings without duplicates.
const SETS: [&str; 2] = ["endpoints", "skipPreflight"];

/// Adds what the derive macro does not support: the status of new objects, the types of lists, and no `format`
/// that the API server does not know and would warn about.
fn complete_schema(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    for schema in schemas(&mut crd) {
        for_each_schema(schema, &mut |props| {
            if matches!(props.format.as_deref(), Some(f) if f.starts_with("uint")) {
                props.format = None;
            }
            // The derive macro makes quantities and percentages nullable, but the default has to replace a null.
            if props.default.is_some() {
                props.nullable = None;
            }
            for (name, list) in props.properties.iter_mut().flatten() {
                if let Some((_, keys)) = KEYED_LISTS.iter().find(|(keyed, _)| keyed == name) {
                    list.x_kubernetes_list_type = Some("map".to_owned());
                    list.x_kubernetes_list_map_keys = Some(keys.iter().map(|&key| key.to_owned()).collect());
                } else if SETS.contains(&name.as_str()) {
                    list.x_kubernetes_list_type = Some("set".to_owned());
                }
            }
            // Argo CD compares the entries of lists with all their fields: it would report a default in an entry
            // as a difference for ever. Deserialization sets these defaults instead.
            if let Some(JSONSchemaPropsOrArray::Schema(entry)) = &mut props.items {
                for_each_schema(entry, &mut |field| field.default = None);
            }
        });
        // Without `observedGeneration`, kstatus would report a new object as complete until its first reconcile.
        if let Some(status) = schema.properties.as_mut().and_then(|p| p.get_mut("status")) {
            status.default = Some(JSON(serde_json::json!({"observedGeneration": -1})));
        }
    }
    crd
}

/// Removes the `enum` of status fields, so that a newer operator can write values that this version does not
/// know. The descriptions list the known values.
fn open_status(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    for schema in schemas(&mut crd) {
        let Some(status) = schema.properties.as_mut().and_then(|p| p.get_mut("status")) else { continue };
        for_each_schema(status, &mut |props| {
            let Some(values) = props.enum_.take() else { return };
            let known: Vec<_> = values.iter().filter_map(|value| value.0.as_str()).collect();
            let description = props.description.take().unwrap_or_default();
            props.description = Some(format!("{description} Known values: {}.", known.join(", ")));
            props.max_length = i64::try_from(open_enum::MAX_LENGTH).ok();
        });
    }
    crd
}

type Props = k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::JSONSchemaProps;

/// Returns the schema of each version.
fn schemas(crd: &mut CustomResourceDefinition) -> impl Iterator<Item = &mut Props> {
    crd.spec.versions.iter_mut().filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut())
}

fn for_each_schema(props: &mut Props, f: &mut impl FnMut(&mut Props)) {
    f(props);
    for child in props.properties.iter_mut().flat_map(std::collections::BTreeMap::values_mut) {
        for_each_schema(child, f);
    }
    match &mut props.items {
        Some(JSONSchemaPropsOrArray::Schema(item)) => for_each_schema(item, f),
        Some(JSONSchemaPropsOrArray::Schemas(items)) => items.iter_mut().for_each(|i| for_each_schema(i, f)),
        None => {}
    }
    if let Some(JSONSchemaPropsOrBool::Schema(item)) = &mut props.additional_properties {
        for_each_schema(item, f);
    }
}

#[cfg(test)]
mod tests {
    use serde::Serialize;
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;

    /// Returns the number of fields with an `enum` in the spec and in the status of all kinds.
    fn closed_fields(crds: Vec<CustomResourceDefinition>) -> [usize; 2] {
        let mut found = [0; 2];
        for mut crd in crds {
            for schema in schemas(&mut crd) {
                for (count, part) in found.iter_mut().zip(["spec", "status"]) {
                    let part = schema.properties.as_mut().unwrap().get_mut(part).unwrap();
                    for_each_schema(part, &mut |props| *count += usize::from(props.enum_.is_some()));
                }
            }
        }
        found
    }

    #[test]
    fn enumerations_are_closed_in_specs_only() {
        let [in_specs, in_statuses] = closed_fields(crds());
        assert_eq!((in_specs > 0, in_statuses), (true, 0));
        assert!(closed_fields(documented_crds())[1] > 0);
    }

    #[test]
    fn no_refusal_is_a_regular_expression() {
        for schema in crds().iter_mut().flat_map(schemas) {
            for_each_schema(schema, &mut |field| {
                assert_eq!(field.pattern, None, "add a message to patterns.rs");
                for rule in field.x_kubernetes_validations.iter().flatten() {
                    assert!(rule.message.is_some() || rule.message_expression.is_some(), "{}", rule.rule);
                }
            });
        }
    }

    /// Adds the paths of all defaults below the entries of lists.
    fn find_defaults_in_lists(path: &str, in_list: bool, schema: &Value, found: &mut Vec<String>) {
        if in_list && !schema["default"].is_null() {
            found.push(path.to_owned());
        }
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            find_defaults_in_lists(&format!("{path}.{name}"), in_list, field, found);
        }
        for (key, in_list) in [("items", true), ("additionalProperties", in_list)] {
            if schema[key].is_object() {
                find_defaults_in_lists(&format!("{path}[]"), in_list, &schema[key], found);
            }
        }
    }

    #[test]
    fn list_entries_have_no_defaults() {
        let mut found = Vec::new();
        for crd in crds() {
            let crd = serde_json::to_value(crd).unwrap();
            let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
            find_defaults_in_lists(crd["spec"]["names"]["kind"].as_str().unwrap(), false, schema, &mut found);
        }
        assert!(found.is_empty(), "Argo CD reports these defaults as differences for ever: {found:?}");
    }

    #[test]
    fn missing_fields_of_list_entries_are_deserialized_as_defaults() {
        let file: NodeFile = serde_json::from_value(json!({"path": "/a", "content": "x"})).unwrap();
        assert_eq!(file.permissions, "0644");
        let patch: KubeadmPatch =
            serde_json::from_value(json!({"target": "KubeletConfiguration", "patch": "a: b"})).unwrap();
        assert_eq!(patch.type_, KubeadmPatchType::StrategicMerge);
        let check = json!({"name": "a", "httpGet": {"service": {"name": "web", "port": 80}}});
        let check: UpgradeCheck = serde_json::from_value(check).unwrap();
        let expected = json!({"namespace": "default", "name": "web", "port": 80, "scheme": "HTTP"});
        assert_eq!(serde_json::to_value(check.http_get).unwrap(), json!({"service": expected, "path": "/"}));
    }

    fn assert_is_kept<T: DeserializeOwned + Serialize>(status: &Value) {
        let read: T = serde_json::from_value(status.clone()).unwrap();
        assert_eq!(&serde_json::to_value(read).unwrap(), status);
    }

    #[test]
    fn status_with_unknown_values_is_kept() {
        assert_is_kept::<ClusterUpgradeStatus>(&json!({
            "conditions": [{
                "type": "NewType", "status": "True", "reason": "NewReason", "message": "",
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            }],
            "phase": "NewPhase",
            "steps": [{
                "id": "a", "phase": "NewPhase", "target": {"kind": "NewKind", "name": "demo"}, "message": "",
                "state": "NewState",
            }],
            "rollback": {"cause": "NewCause", "message": "", "since": "2026-01-01T00:00:00Z"},
            "findings": [{"check": "NewCheck", "object": "a", "severity": "NewSeverity", "message": ""}],
        }));
        assert_is_kept::<DevMachineStatus>(&json!({
            "powerState": "NewState",
            "addresses": [{"type": "ExternalIP", "address": "192.0.2.1"}],
            "bootstrap": {
                "phase": "NewPhase", "attempt": 1, "token": "a", "startedAt": "2026-01-01T00:00:00Z",
            },
        }));
        assert_is_kept::<DevClusterStatus>(&json!({"timingProfile": "NewProfile"}));
    }
}
