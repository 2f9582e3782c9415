//! Questions about a `DevMachine`.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use kube::ResourceExt;
use kube::api::ObjectMeta;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{
    BootstrapPhase, BootstrapStatus, DevCluster, DevMachine, MachineRole, MachineSize, PowerState,
    SourceMemory,
};
use seedbed_crds::{DevMachineSpec, NodePool};
use seedbed_planner::allocation::{Allocations, MachineAllocation};
use seedbed_planner::format::{self, NewerFormat};
use seedbed_planner::machine::{is_last_attempt, resumes};
use seedbed_planner::machine_template::{annotation, has_settings};
use seedbed_planner::names;
use uuid::Uuid;

use crate::kube_ext::metadata;
use crate::resources::conditions::HasConditions;

/// Returns the machine with this index in the pool, or else in the control plane.
pub fn new(
    cluster: &DevCluster,
    pool: Option<&NodePool>,
    index: u32,
    spec: DevMachineSpec,
    annotations: BTreeMap<String, String>,
) -> DevMachine {
    let mut labels = metadata::cluster_labels(cluster);
    labels.insert(names::ROLE_LABEL.to_owned(), names::role_label(spec.role).to_owned());
    labels.extend(pool.map(|pool| (names::POOL_LABEL.to_owned(), pool.name_any())));
    let (name, owners) = match pool {
        Some(pool) => (
            names::worker(&pool.name_any(), index),
            [metadata::owner_reference(pool), metadata::non_controller_owner_ref(cluster)],
        ),
        None => {
            (names::control_plane(&cluster.name_any(), index), [metadata::owner_reference(cluster), None])
        }
    };
    let metadata = ObjectMeta {
        name: Some(name),
        namespace: cluster.metadata.namespace.clone(),
        labels: Some(labels),
        annotations: Some(annotations),
        finalizers: Some(vec![names::FINALIZER.to_owned()]),
        owner_references: Some(owners.into_iter().flatten().collect()),
        ..ObjectMeta::default()
    };
    DevMachine { metadata, spec, status: None }
}

/// Returns the control plane machines among the machines of a cluster, in the order in which they are upgraded.
pub fn control_planes(machines: &[DevMachine]) -> Vec<&DevMachine> {
    let mut found: Vec<_> = machines.iter().filter(|m| m.spec.role == MachineRole::ControlPlane).collect();
    found.sort_by_key(|m| (control_plane_index(m), m.name_any()));
    found
}

pub fn control_plane_index(machine: &DevMachine) -> Option<u32> {
    let prefix = names::control_plane_prefix(&machine.spec.cluster_ref.name);
    names::machine_index(&machine.name_any(), &prefix)
}

/// Returns true if the machine has an allocation. From then on, it holds memory and disk space of its host.
pub fn is_allocated(machine: &DevMachine) -> bool {
    machine.status.as_ref().is_some_and(|status| status.provider_id.is_some())
}

/// Returns the IP address of the machine; none before it has one.
pub fn address(machine: &DevMachine) -> Option<Ipv4Addr> {
    machine.status.as_ref()?.addresses.iter().find_map(|found| found.address.parse().ok())
}

/// Returns true if the machine has reported that it is off, and stays off until its cluster wakes.
pub fn is_hibernated(machine: &DevMachine) -> bool {
    if machine.metadata.deletion_timestamp.is_some() {
        return machine.status.as_ref().is_some_and(|status| status.power_state == Some(PowerState::Off));
    }
    machine.condition(condition::READY).is_some_and(|ready| ready.reason == Reason::Hibernated.as_str())
}

/// Returns true if the machine has reported that it waits until its cluster has saved or loaded its memory.
pub fn awaits_memory(machine: &DevMachine) -> bool {
    let reasons = [Reason::Hibernating.as_str(), Reason::Waking.as_str()];
    machine.condition(condition::READY).is_some_and(|ready| reasons.contains(&ready.reason.as_str()))
}

/// Returns the progress of kubeadm on the machine; none if it has not started.
pub fn bootstrap(machine: &DevMachine) -> Option<&BootstrapStatus> {
    machine.status.as_ref()?.bootstrap.as_ref()
}

/// Returns true if the machine uses an address that the cluster's allocations lack.
pub fn lacks_allocation(machine: &DevMachine, allocations: &Allocations) -> bool {
    machine.metadata.deletion_timestamp.is_none()
        && bootstrap(machine).is_some()
        && allocations.machine(&metadata::name(machine), &metadata::uid(machine)).is_none()
}

/// Returns true if kubeadm succeeded on the machine.
pub fn is_bootstrapped(machine: &DevMachine) -> bool {
    bootstrap(machine).is_some_and(|bootstrap| bootstrap.phase == BootstrapPhase::Succeeded)
}

/// Returns true if the machine has the disks of a snapshot, and their node has not started yet.
pub fn is_resuming(machine: &DevMachine) -> bool {
    machine.spec.source.is_some()
        && !is_bootstrapped(machine)
        && machine.status.as_ref().is_none_or(|status| status.node.is_none())
        && bootstrap(machine).is_none_or(|bootstrap| resumes(bootstrap.attempt))
}

/// Returns true if the machine's disks hold a node, or held one that somebody has deleted from the cluster.
pub fn has_data(machine: &DevMachine) -> bool {
    !is_lost(machine) && had_data(machine)
}

/// Returns the same also for a machine that has lost its root disk.
pub fn had_data(machine: &DevMachine) -> bool {
    is_bootstrapped(machine)
        || bootstrap(machine).is_some_and(|bootstrap| !resumes(bootstrap.attempt))
        || machine.status.as_ref().is_some_and(|status| status.node.is_some())
}

/// Returns true if the cluster last said that the machine's node is Ready, whatever the host says.
pub fn has_ready_node(machine: &DevMachine) -> bool {
    machine.condition(condition::NODE_READY).is_some_and(|ready| ready.status == "True")
}

/// Returns `spec.providerID` of the machine's node.
pub fn provider_id(machine: &DevMachine, allocation: &MachineAllocation) -> String {
    match &machine.spec.source {
        Some(source) => source.provider_id.clone(),
        None => names::provider_id(&machine.spec.host_ref.name, &allocation.domain_uuid),
    }
}

pub fn source_memory(machine: &DevMachine) -> Option<&SourceMemory> {
    machine.spec.source.as_ref()?.memory.as_ref()
}

/// Returns the UUID of the machine's domain. A machine that gets the memory of another one has that machine's UUID.
pub fn domain_uuid(machine: &DevMachine) -> Uuid {
    let inherited = source_memory(machine).and_then(|memory| memory.domain_uuid.parse().ok());
    inherited.unwrap_or_else(|| names::domain_uuid(&metadata::uid(machine)))
}

/// Returns the names of the volumes with the machine's data, the root disk first.
pub fn disk_volumes(machine: &DevMachine, has_short_names: bool) -> Vec<String> {
    let namespace = metadata::namespace(machine);
    let name = metadata::name(machine);
    let uid = metadata::uid(machine);
    let mut volumes = vec![names::root_volume(&namespace, &name, &uid, has_short_names)];
    volumes.extend(names::extra_volumes(
        &namespace,
        &name,
        &uid,
        has_short_names,
        machine.spec.machine.extra_disks.len(),
    ));
    volumes
}

/// Returns true if the machine is a node and is not being deleted.
pub fn is_node(machine: &DevMachine) -> bool {
    machine.metadata.deletion_timestamp.is_none() && is_bootstrapped(machine)
}

/// Returns true if the machine can still become a node: it has attempts left and does not wait for its
/// replacement.
pub fn can_still_join(machine: &DevMachine) -> bool {
    let had_node = machine.status.as_ref().is_some_and(|status| status.node.is_some());
    let has_finished = bootstrap(machine).is_some_and(|bootstrap| match bootstrap.phase {
        BootstrapPhase::Started | BootstrapPhase::Other(_) => false,
        BootstrapPhase::Failed => is_last_attempt(bootstrap.attempt) && !had_node,
        BootstrapPhase::Succeeded => true,
    });
    machine.metadata.deletion_timestamp.is_none() && !has_finished && !awaits_replacement(machine)
}

/// Returns true if the machine's own version differs from that of new workers in its pool, so that it waits
/// for its replacement.
pub fn awaits_replacement(machine: &DevMachine) -> bool {
    machine
        .condition(condition::RECONCILING)
        .is_some_and(|c| c.status == "True" && c.reason == Reason::RollingOut.as_str())
}

/// Returns true if the machine is the last control plane, and its deletion waits until another one has the cluster's data.
pub fn awaits_successor(machine: &DevMachine) -> bool {
    machine.condition(condition::READY).is_some_and(|c| c.reason == Reason::WaitingForReplacement.as_str())
}

/// Returns true if the machine's condition `Ready` is true.
pub fn is_ready(machine: &DevMachine) -> bool {
    machine.condition(condition::READY).is_some_and(|ready| ready.status == "True")
}

/// Returns true if the machine's node reports that it is Ready, even if it takes no new pods.
pub fn is_working(machine: &DevMachine) -> bool {
    is_ready(machine) || takes_no_pods(machine)
}

/// Returns true if the machine's node is Ready, but takes no new pods.
pub fn takes_no_pods(machine: &DevMachine) -> bool {
    machine.condition(condition::READY).is_some_and(|c| c.reason == Reason::NodeUnderPressure.as_str())
        || network_problem(machine).is_some()
}

/// Returns why the network plugin does not work on a node that reports itself as Ready.
pub fn network_problem(machine: &DevMachine) -> Option<&str> {
    let ready = machine.condition(condition::READY)?;
    (ready.reason == Reason::NetworkPluginNotReady.as_str()).then_some(&ready.message)
}

/// Returns the last error of the machine's kubelet or static pod, if one keeps ending.
pub fn component_error(machine: &DevMachine) -> Option<&str> {
    machine.status.as_ref()?.component_error.as_deref()
}

/// Returns true if the machine was a node, and its host no longer has its disk.
pub fn is_lost(machine: &DevMachine) -> bool {
    machine
        .condition(condition::INFRASTRUCTURE_READY)
        .is_some_and(|c| c.reason == Reason::MachineLost.as_str())
}

/// Returns true if the machine was last found not to fit on its host.
pub fn lacks_capacity(machine: &DevMachine) -> bool {
    machine.condition(condition::READY).is_some_and(|c| c.reason == Reason::InsufficientCapacity.as_str())
}

/// Returns true if the machine last found its cluster paused.
pub fn is_paused(machine: &DevMachine) -> bool {
    machine.condition(condition::READY).is_some_and(|c| c.reason == Reason::Paused.as_str())
}

/// Returns the size that the machine's pool has given it since its creation.
pub fn resized_to(machine: &DevMachine) -> Option<MachineSize> {
    let size: MachineSize = serde_json::from_str(annotation(machine, names::SIZE_ANNOTATION)?).ok()?;
    Some(MachineSize::new(size.cpus, size.memory.bytes()?))
}

/// Returns the processors and the memory that the machine should have.
pub fn desired_size(machine: &DevMachine) -> MachineSize {
    resized_to(machine).unwrap_or_else(|| MachineSize::from(&machine.spec.machine))
}

/// Returns the processors and the memory that the machine takes of its host. A machine without a domain is about to get those
/// that it should have.
pub fn current_size(machine: &DevMachine) -> MachineSize {
    let reported = machine.status.as_ref().and_then(|status| status.size.clone());
    reported.filter(|_| resized_to(machine).is_some()).unwrap_or_else(|| desired_size(machine))
}

/// Describes the machine if it lacks the cluster's SSH keys or settings of containerd.
pub fn missing_settings(machine: &DevMachine, cluster: &DevCluster) -> Option<String> {
    let update = machine.status.as_ref().and_then(|status| status.settings.as_ref());
    (!has_settings(machine, cluster)).then(|| match update.and_then(|update| update.message.as_ref()) {
        Some(log) => format!(
            "updating spec.ssh and spec.containerd on {} failed and will be retried: {log}",
            machine.name_any()
        ),
        None => format!("spec.ssh and spec.containerd have not been applied to {} yet", machine.name_any()),
    })
}

/// Fails if a later version of the operator wrote one of the machine's hashes.
pub fn check_format(machine: &DevMachine) -> Result<(), NewerFormat> {
    let annotations =
        [names::TEMPLATE_ANNOTATION, names::SETTINGS_ANNOTATION].map(|name| annotation(machine, name));
    let update = machine.status.as_ref().and_then(|status| status.settings.as_ref());
    let hashes = annotations.into_iter().flatten().chain(update.map(|update| update.hash.as_str()));
    let what = metadata::describe(machine);
    hashes
        .chain([machine.spec.template_hash.as_str()])
        .try_for_each(|hash| format::MACHINE_HASH.check_hash(&what, hash))
}
