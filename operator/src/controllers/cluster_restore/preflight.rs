//! Checks that the machines of a snapshot can start, before the cluster gives up its own for them.

use kube::ResourceExt;
use seedbed_crds::conditions::Reason;
use seedbed_crds::{DevCluster, DevMachine, HypervisorHost, Mount};
use seedbed_hypervisor::{CopyMethod, HostInfo, Hypervisor, HypervisorError};
use seedbed_planner::capacity::{self, Claim, ResourceRequest};
use seedbed_planner::decision::Wait;
use seedbed_planner::mounts;
use seedbed_planner::snapshot::Contents;
use seedbed_planner::snapshot::space::RestoreSpace;

use crate::capabilities;
use crate::hosts::capacity::{claim, disk_claim, held, host_capacity, resource_request};
use crate::hosts::mounts::find_missing;
use crate::hosts::volumes::ClusterVolumes;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::reconcile::reservations::{self, Reservations};
use crate::reconcile::snapshots::Source;
use crate::reconcile::{disks, volume_capacity};
use crate::resources::machine;

pub struct Preflight<'a> {
    pub cluster: &'a DevCluster,
    pub host: &'a HypervisorHost,
    pub source: &'a Source,
    /// The mounts of all new machines.
    pub mounts: Vec<Mount>,
    pub old: &'a [DevMachine],
    /// Whether the snapshot of the present has yet to be requested, if any disk has data.
    pub wants_undo: bool,
    pub ctx: &'a ControllerContext,
}

pub struct Findings {
    pub obstacle: Option<Wait>,
    /// Whether the host has a disk with data of any old machine, or a volume of the cluster.
    pub has_data: bool,
}

/// Returns the share of the host that the machines of the snapshot need.
pub fn request(contents: &Contents) -> ResourceRequest {
    let requests =
        contents.machines.iter().map(|member| resource_request(&member.spec.machine, &member.size()));
    requests.fold(ResourceRequest::default(), ResourceRequest::plus)
}

impl Preflight<'_> {
    pub async fn run(&self) -> Result<Findings, HypervisorError> {
        let hypervisor = self.ctx.hosts.hypervisor(self.host);
        let (info, mut old_disks) = (hypervisor.host().await?, Vec::new());
        for found in self.old {
            old_disks.extend(disks::with_data(found, self.host, hypervisor.as_ref()).await?);
        }
        let volumes = ClusterVolumes::new(self.cluster, hypervisor.clone()).list().await?;
        let has_data = !old_disks.is_empty() || !volumes.is_empty();
        let old_bytes = old_disks
            .iter()
            .map(|disk| disk.bytes)
            .chain(volumes.values().map(|stored| stored.data_bytes))
            .sum();
        // The cluster may keep what it holds, even above a quota that was lowered.
        let volumes_fit = if self.source.contents.storage_bytes()
            > volumes.iter().map(|(handle, stored)| stored.cost(handle)).sum()
        {
            self.source.check_volumes(volume_capacity::of(self.cluster, self.host, &info, self.ctx))
        } else {
            Ok(())
        };
        let space =
            self.space(info.disk_copies, hypervisor.free_space().await?, has_data.then_some(old_bytes));
        let results = [
            (Reason::ReleaseNotFound, self.check_releases()),
            (Reason::SnapshotUnusable, self.check_mounts(hypervisor.as_ref()).await?),
            (
                Reason::InsufficientCapacity,
                volumes_fit.and(self.check_capacity(&info)).and_then(|()| space.check()),
            ),
        ];
        let obstacle =
            results.into_iter().find_map(|(reason, result)| Some(Wait::stalled(reason, result.err()?)));
        Ok(Findings { obstacle, has_data })
    }

    /// A virtual machine boots the kernel of its release.
    fn check_releases(&self) -> Result<(), String> {
        let mut specs = self.source.contents.machines.iter().map(|member| &member.spec);
        let missing = specs.find(|spec| self.ctx.caches.release_of_machine(self.cluster, spec).is_none());
        missing.filter(|_| !capabilities::of(&self.host.spec).shares_kernel).map_or(Ok(()), |spec| {
            let name = spec.release_ref.as_ref().map(|release| format!(" named {}", release.name));
            Err(format!(
                "the machines of the snapshot boot from a KubernetesRelease{} with version {}, which does not exist: create it again",
                name.unwrap_or_default(),
                spec.version
            ))
        })
    }

    async fn check_mounts(&self, hypervisor: &dyn Hypervisor) -> Result<Result<(), String>, HypervisorError> {
        if let Err(why) = mounts::check(&self.mounts, self.host) {
            return Ok(Err(why));
        }
        match find_missing(hypervisor, &self.host.name_any(), &self.mounts).await? {
            Some(why) => Ok(Err(why)),
            None => Ok(Ok(())),
        }
    }

    fn check_capacity(&self, info: &HostInfo) -> Result<(), String> {
        let (name, caches) = (self.host.name_any(), &self.ctx.caches);
        let mut machines: Vec<_> = caches.machines_on_host(&name).filter(machine::is_allocated).collect();
        machines.retain(|found| metadata::cluster_uid(found) != self.cluster.metadata.uid.as_deref());
        let reservations = Reservations::on_host(&name, Some(self.cluster), caches);
        let others: Vec<_> = machines
            .iter()
            .map(|found| held(claim(found, &machine::current_size(found)), caches.holds_memory(found)))
            .chain(reservations.claims())
            .chain([disk_claim(
                volume_capacity::stored_bytes(&name, Some(self.cluster), self.ctx)
                    .saturating_add(self.source.contents.storage_bytes()),
            )])
            .collect();
        let needs =
            Claim { namespace: &metadata::namespace(self.cluster), request: request(&self.source.contents) };
        let holds = reservations::held_by(self.cluster, caches);
        capacity::check_restore(&name, &host_capacity(info, &self.host.spec), &others, holds, needs)
    }

    fn space(&self, method: CopyMethod, free: u64, old_disks: Option<u64>) -> RestoreSpace {
        let shared = match method {
            CopyMethod::Reflink => usize::MAX,
            CopyMethod::Overlay => 1,
            CopyMethod::Full => 0,
        };
        let members = self.source.contents.machines.iter();
        let volumes = self.source.contents.storage.values().filter(|_| method != CopyMethod::Reflink);
        let undo = old_disks.map(|bytes| if method == CopyMethod::Reflink { 0 } else { bytes });
        RestoreSpace {
            free,
            undo: undo.filter(|_| self.wants_undo),
            old_disks: old_disks.unwrap_or(0),
            new_disks: members
                .flat_map(|member| self.source.disk_bytes(member).into_iter().skip(shared))
                .chain(volumes.map(|stored| stored.data_bytes))
                .sum(),
        }
    }
}
