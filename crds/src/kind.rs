//! The list of all kinds of the API.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;

/// Calls a macro with the names of all kinds, separated by commas. Each is the name of a type of this crate, and of a
/// variant of [`Kind`]. The API reference has the same order.
#[macro_export]
macro_rules! with_kinds {
    ($callback:ident) => {
        $callback! {
            DevCluster, NodePool, ClusterUpgrade, ClusterSnapshot, ClusterRestore, ClusterPool, ClusterClaim,
            DevMachine, HypervisorHost, KubernetesRelease
        }
    };
}

macro_rules! define_kind {
    ($($kind:ident),+) => {
        /// A kind of the API. Match it without `_`, so that the compiler reports each place that a new kind needs.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Kind {
            $(#[doc = concat!("A `", stringify!($kind), "`.")] $kind,)+
        }

        impl Kind {
            /// All kinds.
            pub const ALL: [Self; [$(stringify!($kind)),+].len()] = [$(Self::$kind),+];

            /// Returns the value of the field `kind`, such as `DevCluster`.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$kind => stringify!($kind),)+ }
            }

            /// Returns the definition as the derive macro generates it.
            pub(crate) fn derived_crd(self) -> CustomResourceDefinition {
                match self { $(Self::$kind => crate::$kind::crd(),)+ }
            }
        }
    };
}

with_kinds!(define_kind);

impl Kind {
    /// Returns the name in lowercase, which also names the kind's controller in metrics and in `/readyz`.
    pub const fn singular(self) -> &'static str {
        match self {
            Self::DevCluster => "devcluster",
            Self::NodePool => "nodepool",
            Self::ClusterUpgrade => "clusterupgrade",
            Self::ClusterSnapshot => "clustersnapshot",
            Self::ClusterRestore => "clusterrestore",
            Self::ClusterPool => "clusterpool",
            Self::ClusterClaim => "clusterclaim",
            Self::DevMachine => "devmachine",
            Self::HypervisorHost => "hypervisorhost",
            Self::KubernetesRelease => "kubernetesrelease",
        }
    }

    /// Returns the name of the resource in URLs and in RBAC rules.
    pub const fn plural(self) -> &'static str {
        match self {
            Self::DevCluster => "devclusters",
            Self::NodePool => "nodepools",
            Self::ClusterUpgrade => "clusterupgrades",
            Self::ClusterSnapshot => "clustersnapshots",
            Self::ClusterRestore => "clusterrestores",
            Self::ClusterPool => "clusterpools",
            Self::ClusterClaim => "clusterclaims",
            Self::DevMachine => "devmachines",
            Self::HypervisorHost => "hypervisorhosts",
            Self::KubernetesRelease => "kubernetesreleases",
        }
    }

    /// Returns true if the objects are in namespaces.
    pub const fn is_namespaced(self) -> bool {
        match self {
            Self::DevCluster
            | Self::NodePool
            | Self::ClusterUpgrade
            | Self::ClusterSnapshot
            | Self::ClusterRestore
            | Self::ClusterPool
            | Self::ClusterClaim
            | Self::DevMachine => true,
            Self::HypervisorHost | Self::KubernetesRelease => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::rbac::v1::ClusterRole;
    use serde_json::{Value, json};

    use super::*;
    use crate::GROUP;
    use crate::conditions::condition;

    #[test]
    fn names_and_scopes_match_the_definitions() {
        for kind in Kind::ALL {
            let spec = kind.derived_crd().spec;
            assert_eq!(spec.names.kind, kind.as_str());
            assert_eq!(spec.names.singular.as_deref(), Some(kind.singular()));
            assert_eq!(spec.names.plural, kind.plural());
            assert_eq!(spec.scope == "Namespaced", kind.is_namespaced(), "{kind:?}");
        }
    }

    #[test]
    fn every_kind_has_the_conditions_of_kstatus() {
        for kind in Kind::ALL {
            let has = |name: &str| {
                condition::ALL.iter().any(|type_| type_.name == name && type_.kinds.contains(&kind.as_str()))
            };
            assert!(has(condition::RECONCILING) && has(condition::STALLED), "{kind:?}");
            assert_ne!(has(condition::READY), has(condition::SUCCEEDED), "{kind:?} needs one summary");
        }
    }

    #[test]
    fn operator_has_permissions_for_every_kind() {
        let role: ClusterRole = serde_saphyr::from_str(include_str!("../../config/rbac/role.yaml")).unwrap();
        let rules = role.rules.unwrap();
        let has =
            |list: Option<&Vec<String>>, entry: &str| list.into_iter().flatten().any(|found| found == entry);
        let allows = |verb: &str, resource: &str| {
            rules.iter().any(|rule| {
                has(rule.api_groups.as_ref(), GROUP)
                    && has(rule.resources.as_ref(), resource)
                    && has(Some(&rule.verbs), verb)
            })
        };
        for plural in Kind::ALL.map(Kind::plural) {
            for (verb, subresource) in [("get", ""), ("list", ""), ("watch", ""), ("update", "/status")] {
                let resource = format!("{plural}{subresource}");
                assert!(allows(verb, &resource), "role.yaml does not allow to {verb} {resource}");
            }
            let crd = format!("{plural}.{GROUP}");
            assert!(
                rules.iter().any(|rule| has(rule.resource_names.as_ref(), &crd)),
                "role.yaml does not allow to read the CRD {crd}"
            );
        }
    }

    #[test]
    fn argocd_checks_the_health_of_every_kind() {
        let component: Value =
            serde_saphyr::from_str(include_str!("../../config/argocd/kustomization.yaml")).unwrap();
        let expected =
            Kind::ALL.map(|kind| format!("data.[resource.customizations.health.{GROUP}_{}]", kind.as_str()));
        assert_eq!(component["replacements"][0]["targets"][0]["fieldPaths"], json!(expected.as_slice()));
    }
}
