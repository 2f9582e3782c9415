//! Describes the volumes, the domain and the configuration of a machine for its host.

use seedbed_crds::{ExtraDisk, Quantity};
use seedbed_hypervisor::{
    Boot, DiskSpec, DomainSpec, NicSpec, Owner, Share, VolumeFormat, VolumeSpec, memory_volume,
};
use seedbed_planner::names;

use super::scope::MachineScope;
use crate::capabilities;
use crate::error::{ReconcileError, StepKind};
use crate::hosts::releases;
use crate::render::MachineConfig;
use crate::resources::machine;

pub fn allocated(
    scope: &MachineScope,
) -> Result<&seedbed_planner::allocation::MachineAllocation, ReconcileError> {
    scope.allocation().ok_or_else(|| ReconcileError::Conflict {
        object: format!("allocation of DevMachine {}/{}", scope.owner.namespace, scope.name()),
    })
}

pub fn config(scope: &MachineScope) -> Result<MachineConfig<'_>, ReconcileError> {
    let allocation = allocated(scope)?;
    let node_cidr = scope.stored.as_ref().map(|s| s.allocations.node_cidr).ok_or_else(|| {
        ReconcileError::Conflict { object: format!("allocations of DevCluster {}", scope.owner.cluster) }
    })?;
    Ok(MachineConfig {
        cluster: &scope.config,
        object: &scope.cluster,
        pool: scope.pool.as_ref(),
        name: scope.node_name(),
        role: scope.machine.spec.role,
        provider_id: machine::provider_id(&scope.machine, allocation),
        source: scope.machine.spec.source.as_ref(),
        mounts: &scope.machine.spec.machine.mounts,
        allocation,
        node_cidr,
        former_endpoints: scope.former_endpoints(),
        server_name: scope.allocations().and_then(|all| all.server_name.clone()),
    })
}

pub fn root_volume(scope: &MachineScope, name: String) -> Result<VolumeSpec, ReconcileError> {
    Ok(VolumeSpec {
        name,
        capacity_bytes: volume_size(&scope.machine.spec.machine.disk),
        format: capabilities::of(&scope.host.spec).root_format,
        backing: Some(match scope.source_volume(0) {
            Some(volume) => volume,
            None => releases::disk_volume(release(scope)?),
        }),
    })
}

/// Returns a volume for the disk, which is empty without a `backing` one. Containers support only raw files.
pub fn extra_volume(disk: &ExtraDisk, name: String, backing: Option<String>) -> VolumeSpec {
    VolumeSpec { name, capacity_bytes: volume_size(&disk.size), format: VolumeFormat::Raw, backing }
}

/// Rounds the size up. libvirt rounds sizes up to KiB, and a volume of another size than requested is a conflict.
fn volume_size(size: &Quantity) -> u64 {
    size.bytes().unwrap_or_default().next_multiple_of(1 << 20)
}

fn release(scope: &MachineScope) -> Result<&seedbed_crds::KubernetesRelease, ReconcileError> {
    let release = scope.release.as_ref();
    release.ok_or_else(|| ReconcileError::step(StepKind::Release, scope.missing_release()))
}

pub fn domain_spec(scope: &MachineScope, seed_uid: &str) -> Result<DomainSpec, ReconcileError> {
    // No pool or cluster has checked the machines of a snapshot.
    let mounts = &scope.machine.spec.machine.mounts;
    seedbed_planner::mounts::check(mounts, &scope.host)
        .map_err(|why| ReconcileError::step(StepKind::Render, why))?;
    let [root, cidata] = scope.volumes();
    let size = machine::desired_size(&scope.machine);
    let capabilities = capabilities::of(&scope.host.spec);
    let extra = scope.extra_disks().into_iter().map(|(disk, volume)| DiskSpec {
        volume,
        format: VolumeFormat::Raw,
        read_only: false,
        serial: Some(disk.name.clone()),
    });
    let boot =
        match scope.needs_release().then(|| release(scope)).transpose()?.and_then(releases::boot_volumes) {
            Some((kernel, initrd, arguments)) => {
                Boot::Direct { kernel, initrd, arguments: arguments + capabilities.kernel_arguments }
            }
            None => Boot::Disk,
        };
    Ok(DomainSpec {
        name: scope.domain_name(),
        uuid: machine::domain_uuid(&scope.machine),
        owner: Owner { seed_uid: Some(seed_uid.to_owned()), ..scope.owner.clone() },
        spec_hash: scope.machine.spec.template_hash.clone(),
        cpus: size.cpus,
        memory_bytes: size.memory_bytes(),
        domain_type: capabilities.domain_type,
        boot,
        disks: [
            DiskSpec { volume: root, format: capabilities.root_format, read_only: false, serial: None },
            DiskSpec { volume: cidata, format: VolumeFormat::Raw, read_only: true, serial: None },
        ]
        .into_iter()
        .chain(extra)
        .collect(),
        nics: vec![nic(scope)?],
        shares: mounts.iter().map(|mount| Share { path: mount.host_path.clone() }).collect(),
        saved_memory: scope.source_volume(0).filter(|_| scope.awaits_memory).map(|root| memory_volume(&root)),
    })
}

/// Returns the machine's network card.
pub fn nic(scope: &MachineScope) -> Result<NicSpec, ReconcileError> {
    let network = names::network(&scope.owner.namespace, &scope.owner.cluster);
    Ok(NicSpec { network, mac: allocated(scope)?.mac.clone() })
}
