//! The command `snapshot restore`.

use std::time::{Duration, Instant};

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use seedbed_crds::{
    ClusterRestore, ClusterRestoreSpec, ClusterSnapshot, DevCluster, LocalReference, MissingPool, NodePool,
    conditions::condition,
};
use seedbed_planner::{names::RESULT_ANNOTATION, snapshot::Contents};

use super::{
    deleted,
    objects::{self, POLL_INTERVAL, contents, create_or_join, create_with_time, wait, wait_until},
};
use crate::{
    args::Timeout,
    commands::saved_memory,
    console::Console,
    error::Error,
    interrupt,
    objects::{HasState, Key},
    seed_cluster::SeedCluster,
    waiting::after_deletion,
};

pub(super) async fn restore(
    seed: &SeedCluster,
    name: &str,
    cluster: Option<&str>,
    skip_undo_snapshot: bool,
    timeout: Timeout,
    console: &Console,
) -> Result<(), Error> {
    let snapshot: ClusterSnapshot = seed.get(name).await?;
    let (contents, _) = contents(seed, &snapshot).await?;
    let cluster = cluster.unwrap_or(&contents.name);
    let waits = !timeout.is_none();
    let timeout = timeout.for_prerequisite();
    let is_empty = prepare(seed, &snapshot, &contents, cluster, timeout, console).await?;
    let reference = |name: &str| LocalReference { name: name.to_owned() };
    let spec = ClusterRestoreSpec {
        cluster_ref: reference(cluster),
        snapshot_ref: reference(name),
        skip_undo_snapshot: skip_undo_snapshot || is_empty,
        replace_keys: cluster == contents.name,
    };
    let restore = request(seed, spec, console).await?;
    // A command that does not wait still has to learn whether the operator refuses the restore.
    let is_enough = |found: &ClusterRestore| {
        !waits && found.status.as_ref().is_some_and(|status| status.cluster_uid.is_some())
    };
    let is_enough_or_asks = |found: &ClusterRestore| is_enough(found) || asks_for_pool(found);
    let mut result =
        wait_until(seed, &restore, condition::SUCCEEDED, is_enough_or_asks, timeout, console).await;
    // The operator asks for pools only after it has found that the snapshot fits.
    if result.as_ref().is_ok_and(|found| !is_enough(found) && asks_for_pool(found)) {
        create_missing_pools(seed, &contents, cluster, console).await?;
        let deadline = Instant::now() + Duration::from_mins(1);
        while seed.get::<ClusterRestore>(&restore).await?.state().is(condition::STALLED)
            && Instant::now() < deadline
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        result = wait_until(seed, &restore, condition::SUCCEEDED, is_enough, timeout, console).await;
    }
    let found =
        seed.api::<ClusterRestore>().get_opt(&restore).await.map_err(seed.failed("read the restore"))?;
    let status = found.as_ref().and_then(|found| found.status.clone()).unwrap_or_default();
    if let Some(found) = found.filter(|_| result.is_err() && status.cluster_uid.is_none()) {
        // It would start whenever its obstacle disappears, long after the user has seen an error.
        seed.delete(&found).await?;
    }
    if result.is_ok() && !waits {
        console.print_step("requested", &format!("ClusterRestore {restore}"));
        return Ok(());
    }
    if let Ok(done) = &result {
        console.print_step("restored", &format!("{cluster} to snapshot {name}"));
        if contents.memory.is_some() {
            saved_memory::print_fallbacks(seed, done, Timestamp::MIN, console).await;
        }
    }
    if let Some(undo) = &status.undo_snapshot {
        print_undo(seed, undo, console).await;
    }
    result?;
    let ready: DevCluster = wait(seed, cluster, condition::READY, timeout, console).await?;
    let state = ready.state();
    let drift = [condition::VERSION_DRIFT, condition::SETTINGS_DRIFT]
        .into_iter()
        .filter_map(|type_| state.condition(type_))
        .find(|found| found.status == "True")
        .map(|found| format!("; {}", found.message));
    console.print_step("ready", &format!("{}{}", Key::of(&ready).qualified(), drift.unwrap_or_default()));
    if !snapshot.spec.keep_memory {
        saved_memory::suggest(
            seed,
            &ready,
            "a snapshot from `snapshot create --keep-memory` is restored in seconds",
            console,
        )
        .await;
    }
    Ok(())
}

fn asks_for_pool(restore: &ClusterRestore) -> bool {
    let state = restore.state();
    state.is(condition::STALLED)
        && state
            .condition(condition::STALLED)
            .is_some_and(|found| MissingPool::parse(&found.message).is_some())
}

/// Creates the `ClusterRestore`, unless the same command has one under way. A second one would restore the cluster again, and its undo
/// snapshot would not have what the user had before.
async fn request(seed: &SeedCluster, spec: ClusterRestoreSpec, console: &Console) -> Result<String, Error> {
    let prefix = format!("{}-restore", spec.cluster_ref.name);
    let is_same = |found: &ClusterRestore| found.name_any().starts_with(&prefix) && can_join(found, &spec);
    let running = seed.in_own_namespace().list::<ClusterRestore>().await?.into_iter().find(is_same);
    let name = if let Some(running) = running {
        console.print_step("continuing", &format!("ClusterRestore {}", running.name_any()));
        running.name_any()
    } else {
        create_with_time(seed, &prefix, ClusterRestore::new("", spec.clone()), is_same).await?.name_any()
    };
    let text = format!(
        "the operator continues with ClusterRestore {name}. Its field status.undoSnapshot names the snapshot that undoes it"
    );
    interrupt::explain(console, text);
    Ok(name)
}

fn can_join(found: &ClusterRestore, wanted: &ClusterRestoreSpec) -> bool {
    let state = found.state();
    let has_ended = found.metadata.deletion_timestamp.is_some()
        || found.annotations().contains_key(RESULT_ANNOTATION)
        || state.has(condition::SUCCEEDED, "True");
    let has_started = found.status.as_ref().is_some_and(|status| status.cluster_uid.is_some());
    !has_ended
        && (&found.spec.cluster_ref, &found.spec.snapshot_ref) == (&wanted.cluster_ref, &wanted.snapshot_ref)
        // One whose machines do not start gives way to a new one.
        && if has_started { !state.has(condition::STALLED, "True") } else { found.spec == *wanted }
}

/// Waits until the cluster can be restored, and creates it if it was deleted. Returns true in that case.
async fn prepare(
    seed: &SeedCluster,
    snapshot: &ClusterSnapshot,
    contents: &Contents,
    cluster: &str,
    timeout: Timeout,
    console: &Console,
) -> Result<bool, Error> {
    let found = after_deletion(seed, cluster, timeout, console).await?;
    // The spec in an imported snapshot is somebody else's, with their mounts and ports.
    if found.is_none() && (cluster != contents.name || snapshot.spec.cluster_ref.is_none()) {
        let remedy = format!(
            "name a clone to restore with --cluster, or create the cluster with `kubectl seedbed cluster clone snapshot/{} {cluster}`",
            snapshot.name_any()
        );
        return Err(Error::message(format!(
            "DevCluster \"{cluster}\" not found in namespace \"{}\": {remedy}",
            seed.namespace()
        )));
    }
    let spec = found.as_ref().map_or(&contents.cluster, |found| &found.spec);
    if let Some(message) = contents.mismatch(spec, &contents.host) {
        return Err(Error::Unfinished { object: Key::of(snapshot).for_kubectl(), message });
    }
    let is_created = found.is_none() && deleted::create_again(seed, contents, console).await?;
    // Until then, the cluster may lack a host, and the restore would be refused.
    if !found.is_some_and(|found| found.status.is_some_and(|status| status.initialized)) {
        wait::<DevCluster>(seed, cluster, condition::CONTROL_PLANE_INITIALIZED, timeout, console).await?;
    }
    Ok(is_created)
}

async fn print_undo(seed: &SeedCluster, name: &str, console: &Console) {
    // The status of the snapshot can be a moment behind that of the restore.
    let found = async { objects::stored(seed, &seed.get(name).await?).await }.await.ok();
    let (is_partial, has_rescued) =
        found.map_or((false, false), |(found, _)| (found.is_partial(), !found.rescued.is_empty()));
    if !is_partial {
        console.print_step("to undo it", &format!("kubectl seedbed snapshot restore {name}"));
    }
    if is_partial || has_rescued {
        let lost = if is_partial {
            "the control plane was lost"
        } else {
            "a machine had lost a disk or had not joined"
        };
        let text = format!(
            "{lost}, and {name} contains only the remaining disks; to recover their files, run: kubectl seedbed snapshot export {name}"
        );
        console.print_step("kept", &text);
    }
}

async fn create_missing_pools(
    seed: &SeedCluster,
    contents: &Contents,
    cluster: &str,
    console: &Console,
) -> Result<(), Error> {
    let mut existing = seed
        .api::<NodePool>()
        .list(&kube::api::ListParams::default())
        .await
        .map_err(seed.failed("list the pools"))?
        .items;
    existing.retain(|pool| pool.spec.cluster_ref.name == cluster);
    for (name, spec) in &contents.pools {
        let takes = |pool: &NodePool| {
            pool.name_any() == *name
                || cluster != contents.name
                    && pool.spec.source.as_ref().is_some_and(|source| source.pool == *name)
        };
        if contents.machines.iter().any(|member| member.pool() == Some(name)) && !existing.iter().any(takes) {
            let pool = if cluster == contents.name {
                deleted::pool(name, spec)
            } else {
                seedbed_planner::snapshot::clone::CloneOptions::default().pool(contents, name, spec, cluster)
            };
            let pool = create_or_join(seed, &pool, |found| found.spec.cluster_ref.name == cluster).await?;
            console.print_step(
                "created",
                &format!("NodePool {}, which is part of the snapshot", pool.name_any()),
            );
        }
    }
    Ok(())
}
