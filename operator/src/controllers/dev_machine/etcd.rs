//! The membership of a control plane machine in its cluster's etcd.

use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use seedbed_crds::conditions::condition;
use seedbed_crds::{DevMachine, MachineRole};
use seedbed_guest_agent::GuestCommand;
use seedbed_planner::etcd::{Membership, membership};
use seedbed_planner::machine::Outage;
use seedbed_planner::{Observed, names};
use serde_json::json;

use super::join;
use super::scope::MachineScope;
use crate::child::EtcdClient;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::resources::conditions::HasConditions;
use crate::resources::machine;

/// Timeout for the end of keepalived.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Observes a machine that is being deleted.
pub async fn observe(
    scope: &MachineScope,
    node: Option<&Node>,
    cluster_deleting: bool,
    ctx: &ControllerContext,
) -> Observed<Membership> {
    if cluster_deleting || scope.machine.spec.role != MachineRole::ControlPlane {
        return Observed::Known(Membership::None);
    }
    let others = other_control_planes(scope, ctx);
    if !others.iter().any(machine::is_bootstrapped) {
        let joins = others.iter().find(|other| other.metadata.deletion_timestamp.is_none());
        // Without others, the machine has no data that a cluster needs: `replacement` keeps one that has.
        return Observed::Known(match joins.filter(|_| scope.joins()) {
            Some(other) => Membership::Needed(format!(
                "only this machine has the cluster's data until {} has joined; to delete the data too, delete the DevCluster",
                metadata::name(other)
            )),
            None => Membership::None,
        });
    }
    let found = async {
        let etcd = client(scope, ctx).await?;
        let Some(address) = address(scope, node) else { return Ok(Membership::None) };
        Ok::<_, ReconcileError>(membership(&etcd.members().await?, &address))
    };
    Observed::from(found.await)
}

fn other_control_planes(scope: &MachineScope, ctx: &ControllerContext) -> Vec<DevMachine> {
    let machines = ctx.caches.machines_of_cluster(&scope.cluster);
    let all = machine::control_planes(&machines).into_iter();
    all.filter(|other| metadata::uid(*other) != metadata::uid(&scope.machine)).cloned().collect()
}

/// Describes the replacement of a machine that is being deleted; none unless it is the last member of an initialized cluster.
pub fn replacement(scope: &MachineScope, ctx: &ControllerContext) -> Option<String> {
    let own = &scope.machine;
    if own.spec.role != MachineRole::ControlPlane || !machine::is_bootstrapped(own) || !scope.joins() {
        return None;
    }
    let others = other_control_planes(scope, ctx);
    if others.iter().any(machine::is_bootstrapped) {
        return None;
    }
    Some(match (Outage::of(&own.spec), others.first()) {
        (Some(outage), _) => format!("no replacement can join while this machine is {}", outage.message),
        _ if scope.rest().is_some() => "no replacement can join until the cluster wakes".to_owned(),
        (None, Some(new)) => {
            let progress =
                new.condition(condition::READY).map_or("it is being created", |ready| &ready.message);
            format!("{}: {progress}", metadata::name(new))
        }
        (None, None) => "the replacement does not exist yet".to_owned(),
    })
}

/// Removes a running control plane from the members. Its API server does not work without etcd, so another machine gets the address
/// of the API server first.
pub async fn leave(
    scope: &MachineScope,
    node: Option<&Node>,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let stop = GuestCommand {
        description: "stop keepalived".to_owned(),
        path: "/usr/bin/systemctl".to_owned(),
        arguments: ["stop", "keepalived.service"].map(str::to_owned).to_vec(),
        input: Vec::new(),
        timeout: STOP_TIMEOUT,
    };
    // keepalived on the other machines notices by itself if this one no longer works.
    if let Err(error) = scope.guest.exec(&stop).await {
        tracing::debug!(%error, "failed to stop keepalived");
    }
    remove(scope, node, ctx).await
}

/// Removes what an earlier attempt, or an earlier machine with this address, left in the cluster: a member without data, and a
/// node whose name kubeadm would refuse.
pub async fn prepare_join(scope: &MachineScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    if let Some(child) = &scope.child
        && let Some(node) = child.get_node(scope.node_name()).await?
    {
        child.delete_node(scope.node_name(), &metadata::uid(&node)).await?;
    }
    remove(scope, None, ctx).await
}

/// Records the last revision of a control plane that a restore with memory is about to power off. Returns false for any other machine.
pub async fn record_revision(scope: &MachineScope, ctx: &ControllerContext) -> Result<bool, ReconcileError> {
    let Some(restore) = ctx.caches.active_restore(&scope.cluster) else { return Ok(false) };
    let snapshot = ctx.caches.snapshot(&scope.owner.namespace, &restore.spec.snapshot_ref.name);
    // A machine that an unfinished restore has created can be behind what clients have seen.
    let knows_revision =
        scope.machine.spec.role == MachineRole::ControlPlane && machine::is_bootstrapped(&scope.machine);
    if !knows_revision || snapshot.is_none_or(|snapshot| !snapshot.spec.keep_memory) {
        return Ok(false);
    }
    let revision = match (client(scope, ctx).await, address(scope, None)) {
        (Ok(etcd), Some(address)) => etcd.revision_of(&address).await,
        _ => None,
    };
    let value = revision.map(|revision| format!("{}/{revision}", metadata::uid(&restore)));
    ctx.writes.annotate(&ctx.client, &scope.machine, json!({names::LAST_REVISION_ANNOTATION: value})).await?;
    Ok(true)
}

/// Removes the machine from the members. It is no error if it is not a member.
async fn remove(
    scope: &MachineScope,
    node: Option<&Node>,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let Some(address) = address(scope, node) else { return Ok(()) };
    Ok(client(scope, ctx).await?.remove(&address).await?)
}

/// Fails without the cluster's allocations or keys: the members are unknown then, not absent.
async fn client(scope: &MachineScope, ctx: &ControllerContext) -> Result<EtcdClient, ReconcileError> {
    let stored = scope.stored.as_ref().ok_or_else(join::no_address)?;
    ctx.child_clients.etcd_of(&scope.cluster, Some(stored)).await?.ok_or_else(|| join::no_keys(scope))
}

/// Returns the machine's IP address. A machine that is being deleted does not get a lost allocation back, but its node still has
/// the address.
fn address(scope: &MachineScope, node: Option<&Node>) -> Option<String> {
    scope.allocation().map(|allocation| allocation.ip.to_string()).or_else(|| {
        let addresses = node?.status.as_ref()?.addresses.as_ref()?;
        addresses.iter().find(|found| found.type_ == "InternalIP").map(|found| found.address.clone())
    })
}
