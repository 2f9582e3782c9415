//! The command `snapshot create`, and the snapshot that a clone needs.

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use seedbed_crds::{ClusterSnapshot, ClusterSnapshotSpec, DevCluster, LocalReference, conditions::condition};

use super::objects::{create_or_join, create_with_time, describe, disk_copies, host, time, wait};
use crate::{
    args::Timeout, commands::saved_memory, console::Console, error::Error, interrupt,
    seed_cluster::SeedCluster,
};

pub(super) async fn create(
    seed: &SeedCluster,
    cluster: &str,
    name: Option<&str>,
    expire_after: Option<kube::core::Duration>,
    keep_memory: bool,
    timeout: Timeout,
    console: &Console,
) -> Result<(), Error> {
    if keep_memory {
        saved_memory::check(seed, seed.get::<DevCluster>(cluster).await?.host()).await?;
    }
    let mut wanted = prepare(seed, cluster, name.unwrap_or_default(), expire_after, console).await?;
    wanted.spec.keep_memory = keep_memory;
    // A snapshot that is complete lacks what was written since.
    let is_same = |found: &ClusterSnapshot| {
        found.spec == wanted.spec
            && found.metadata.deletion_timestamp.is_none()
            && found
                .status
                .as_ref()
                .is_none_or(|status| status.taken_at.is_none() && status.machines.is_none())
    };
    let name = match name {
        None => create_with_time(seed, cluster, wanted.clone(), |_| false).await?.name_any(),
        Some(name) => match create_or_join(seed, &wanted, is_same).await {
            Err(Error::Exists { object }) => {
                let taken =
                    seed.get::<ClusterSnapshot>(name).await?.status.and_then(|status| status.taken_at);
                let taken =
                    taken.map(|at| format!(", which was taken at {},", time(&at))).unwrap_or_default();
                return Err(Error::Exists { object: format!("{object}{taken}") });
            }
            created => created?.name_any(),
        },
    };
    if timeout.is_none() {
        console.print_step("requested", &name);
        return Ok(());
    }
    interrupt::explain(
        console,
        format!("the operator continues, and `kubectl seedbed snapshot list` shows when {name} is Ready"),
    );
    until_complete(seed, &name, timeout, console).await.map(drop)
}

/// Takes a snapshot whose name is free, and waits for it. Unlike the command, it leaves signals to the caller.
pub(crate) async fn take_new(
    seed: &SeedCluster,
    cluster: &str,
    name: &str,
    expire_after: kube::core::Duration,
    timeout: Timeout,
    console: &Console,
) -> Result<(), Error> {
    super::objects::create(seed, &prepare(seed, cluster, name, Some(expire_after), console).await?).await?;
    until_complete(seed, name, timeout, console).await.map(drop)
}

/// Returns the object for a snapshot of a cluster that exists.
pub(super) async fn prepare(
    seed: &SeedCluster,
    cluster: &str,
    name: &str,
    expire_after: Option<kube::core::Duration>,
    console: &Console,
) -> Result<ClusterSnapshot, Error> {
    let found: DevCluster = seed.get(cluster).await?;
    // A user who may not read hosts can still take snapshots.
    if let Some(name) = found.assigned_host()
        && host(seed, name).await.is_ok_and(|host| disk_copies(&host) == Some("Full"))
    {
        let text = format!(
            "the storage pool of host {name} does not support reflinks (copy-on-write copies), so {cluster} is suspended while its disks are copied"
        );
        console.print_step("warning", &text);
    }
    let cluster_ref = Some(LocalReference { name: cluster.to_owned() });
    Ok(ClusterSnapshot::new(
        name,
        ClusterSnapshotSpec { cluster_ref, expire_after, ..ClusterSnapshotSpec::default() },
    ))
}

pub(super) async fn until_complete(
    seed: &SeedCluster,
    name: &str,
    timeout: Timeout,
    console: &Console,
) -> Result<ClusterSnapshot, Error> {
    let snapshot = wait(seed, name, condition::READY, timeout, console).await?;
    console.print_step("snapshot", &describe(&snapshot));
    if snapshot.spec.keep_memory {
        saved_memory::print_fallbacks(seed, &snapshot, Timestamp::MIN, console).await;
    }
    Ok(snapshot)
}
