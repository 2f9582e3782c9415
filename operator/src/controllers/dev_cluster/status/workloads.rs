//! The conditions about what runs in a cluster.

use seedbed_crds::BuiltInAddon;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_planner::conditions::{ConditionUpdate, Status};
use seedbed_planner::{Observed, pod_network};

use crate::controllers::dev_cluster::addons::{self, ObservedAddons};
use crate::controllers::dev_cluster::pod_problems::COREDNS;
use crate::controllers::dev_cluster::scope::ClusterScope;
use crate::render::ClusterConfig;
use crate::resources::conditions::HasConditions;

/// The add-on that enforces policies for pod networks that ignore them.
const POLICY_ADDON: &str = BuiltInAddon::NetworkPolicies.name();

const NAMED_WORKLOADS: usize = 3;

pub fn dns(scope: &ClusterScope, initialized: bool) -> ConditionUpdate {
    let type_ = condition::DNS_READY;
    if !initialized {
        return ConditionUpdate::new(
            type_,
            false,
            Reason::NotInitialized,
            "the control plane is not initialized yet",
        );
    }
    match &scope.view.coredns {
        Observed::Unknown(why) => {
            ConditionUpdate::new(type_, Status::Unknown, Reason::ChildClusterUnreachable, why.to_string())
        }
        Observed::Known(None) if scope.config.as_ref().is_some_and(ClusterConfig::skips_coredns) => {
            let message = "spec.kubeadm skips CoreDNS, and the operator does not check other DNS servers";
            ConditionUpdate::new(type_, Status::Unknown, Reason::UserManagedDNS, message)
        }
        Observed::Known(None) => ConditionUpdate::new(
            type_,
            false,
            Reason::DNSUnavailable,
            "Deployment kube-system/coredns does not exist",
        ),
        Observed::Known(Some(deployment)) => {
            let available = deployment.is_available;
            let message = format!(
                "{} of {} CoreDNS pods are available",
                deployment.available_replicas, deployment.replicas
            );
            let reason = if available { Reason::DNSAvailable } else { Reason::DNSUnavailable };
            ConditionUpdate::new(type_, available, reason, scope.pod_problems.explain(COREDNS, message))
        }
    }
}

pub fn network_policy(scope: &ClusterScope, addons: &ObservedAddons) -> ConditionUpdate {
    let cni = &scope.cluster.spec.cni;
    let condition = |status: Status, reason, message: String| {
        ConditionUpdate::new(condition::NETWORK_POLICY_ENFORCED, status, reason, message)
    };
    let plugin = format!("cni.type {:?}", cni.type_);
    match pod_network::enforces_policies(cni) {
        None => condition(
            Status::Unknown,
            Reason::UserManagedCNI,
            "the operator does not check whether your network plugin enforces NetworkPolicies".to_owned(),
        ),
        // No pod runs before the plugin does.
        Some(true) => condition(Status::True, Reason::PluginEnforces, format!("{plugin} enforces policies")),
        Some(false) if addons::is_installed(scope, addons, POLICY_ADDON) => {
            let message = format!("the add-on {POLICY_ADDON} enforces policies");
            condition(Status::True, Reason::AddonsInstalled, message)
        }
        Some(false) => match scope.view.network_policies.known() {
            Some(policies) if !policies.is_empty() => {
                let first = policies.iter().take(NAMED_WORKLOADS);
                let mut names: Vec<_> = first.map(|p| format!("{}/{}", p.namespace, p.name)).collect();
                names.extend(
                    (policies.len() > names.len())
                        .then(|| format!("and {} more", policies.len() - names.len())),
                );
                let message = format!(
                    "NetworkPolicy {} in the cluster has no effect: {plugin} needs the add-on {POLICY_ADDON} to enforce policies",
                    names.join(", ")
                );
                condition(Status::False, Reason::NetworkPoliciesNotEnforced, message)
            }
            _ => {
                let message = format!(
                    "without the add-on {POLICY_ADDON}, NetworkPolicies have no effect: every pod can reach all others"
                );
                condition(Status::False, Reason::BridgeDoesNotEnforce, message)
            }
        },
    }
}

/// Returns the condition, unless the cluster was never checked.
pub fn workloads(scope: &ClusterScope) -> Option<ConditionUpdate> {
    let type_ = condition::WORKLOADS_SUPPORTED;
    let found = match &scope.view.unsupported_workloads {
        Observed::Unknown(why) => {
            let reason = Reason::ChildClusterUnreachable;
            let unknown = ConditionUpdate::new(type_, Status::Unknown, reason, why.to_string());
            return scope.cluster.condition(type_).map(|_| unknown);
        }
        Observed::Known(found) => found,
    };
    if found.is_empty() {
        return Some(ConditionUpdate::new(type_, true, Reason::AsExpected, ""));
    }
    let mut parts: Vec<String> = found.iter().take(NAMED_WORKLOADS).map(ToString::to_string).collect();
    if found.len() > NAMED_WORKLOADS {
        parts.push(format!("{} more, see `kubectl seedbed check`", found.len() - NAMED_WORKLOADS));
    }
    Some(ConditionUpdate::new(type_, false, Reason::WorkloadsNotSupported, parts.join("\n")))
}
