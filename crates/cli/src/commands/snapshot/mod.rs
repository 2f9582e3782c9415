//! The commands `snapshot` and `cluster clone`. Except for files, they only write objects: the operator does the rest, also if a command
//! is interrupted.

mod archive;
mod clone;
mod deleted;
mod objects;
mod restore;
mod take;
mod transfer;

pub(super) use clone::{checked_objects, clone};
pub(super) use deleted::final_snapshots;
use kube::ResourceExt;
use objects::delete;
use seedbed_crds::{ClusterPool, ClusterSnapshot, conditions::condition};
pub(super) use take::take_new;

use crate::{
    args::{ListArgs, SnapshotCommand},
    commands::contexts,
    console::Console,
    error::Error,
    output::{View, headings, table},
    seed_cluster::SeedCluster,
};

pub(super) async fn snapshot(
    seed: &SeedCluster,
    command: &SnapshotCommand,
    console: &Console,
) -> Result<(), Error> {
    let is_piped = matches!(command, SnapshotCommand::Export { file: Some(file), .. } if file == "-");
    let console = &if is_piped { console.on_standard_error() } else { console.clone() };
    if !matches!(command, SnapshotCommand::List(_)) {
        console.go_live();
    }
    match command {
        SnapshotCommand::Create { cluster, name, expire_after, keep_memory, wait } => {
            take::create(seed, cluster, name.as_deref(), *expire_after, *keep_memory, wait.timeout(), console)
                .await
        }
        SnapshotCommand::List(args) => list(seed, *args, console).await,
        SnapshotCommand::Restore { name, cluster, no_undo, wait } => {
            Box::pin(restore::restore(seed, name, cluster.as_deref(), *no_undo, wait.timeout(), console))
                .await?;
            // The cluster may have other keys now.
            contexts::update(seed, console).await
        }
        SnapshotCommand::Delete { names, cluster, ignore_not_found, wait, yes: _ } => {
            let mut snapshots = Vec::new();
            if let Some(cluster) = cluster {
                snapshots = seed.in_own_namespace().list().await?;
                snapshots.retain(|snapshot| is_taken_of(snapshot, cluster));
                if snapshots.is_empty() && !ignore_not_found {
                    let namespace = seed.namespace();
                    return Err(Error::message(format!(
                        "no snapshots of the cluster {cluster:?} found in namespace {namespace:?}"
                    )));
                }
            }
            for name in names {
                snapshots.extend(if *ignore_not_found {
                    seed.api().get_opt(name).await.map_err(seed.failed("read the snapshot"))?
                } else {
                    Some(seed.get(name).await?)
                });
            }
            warn_of_pools(seed, &snapshots, console).await;
            delete(seed, &snapshots, wait.timeout(), console).await?;
            let step = if wait.timeout().is_none() { "requested" } else { "deleted" };
            for snapshot in &snapshots {
                console.print_step(step, &snapshot.name_any());
            }
            Ok(())
        }
        SnapshotCommand::Export { name, file } => {
            transfer::export(seed, name, file.as_deref(), console).await
        }
        SnapshotCommand::Import { file, name } => {
            transfer::import(seed, file, name.as_deref(), console).await
        }
    }
}

/// Names the cluster pools that need one of the snapshots. That is no error, because a job that renews a snapshot deletes it first.
async fn warn_of_pools(seed: &SeedCluster, snapshots: &[ClusterSnapshot], console: &Console) {
    // A user who may not read cluster pools can still delete snapshots.
    for pool in seed.in_own_namespace().list::<ClusterPool>().await.unwrap_or_default() {
        if let Some(source) = &pool.spec.snapshot_ref
            && snapshots.iter().any(|snapshot| snapshot.name_any() == source.name)
        {
            let text = format!(
                "ClusterPool {} cannot create members until a snapshot with the name {} exists again",
                pool.name_any(),
                source.name
            );
            console.print_step("warning", &text);
        }
    }
}

/// An imported snapshot refers to no cluster: it is of one in another instance, which may just have the same name.
fn is_taken_of(snapshot: &ClusterSnapshot, cluster: &str) -> bool {
    snapshot.spec.cluster_ref.as_ref().is_some_and(|found| found.name == cluster)
}

async fn list(seed: &SeedCluster, args: ListArgs, console: &Console) -> Result<(), Error> {
    let seed = if args.all_namespaces { seed.in_all_namespaces() } else { seed.clone() };
    let mut snapshots = seed.list::<ClusterSnapshot>().await?;
    if let Some(format) = args.view.and_then(View::format) {
        return console.print_objects(format, &snapshots);
    }
    if snapshots.is_empty() {
        console.print_error("No snapshots found. Take one with `kubectl seedbed snapshot create CLUSTER`.");
        return Ok(());
    }
    snapshots.sort_by_key(|snapshot| (snapshot.namespace(), snapshot.creation_timestamp()));
    let mut rows = vec![headings(&[
        "NAMESPACE",
        "NAME",
        "CLUSTER",
        "VERSION",
        "MACHINES",
        "SIZE",
        "TAKEN",
        "EXPIRES",
        "STATE",
        "HOST",
    ])];
    for snapshot in &snapshots {
        let status = snapshot.status.clone().unwrap_or_default();
        let problem =
            status.conditions.iter().find(|found| found.type_ == condition::READY && found.status != "True");
        let cells = [
            snapshot.namespace(),
            Some(snapshot.name_any()),
            status.cluster,
            status.version,
            status.machines.map(|count| count.to_string()),
            status.size,
            status.taken_at.as_ref().map(objects::time),
            Some(status.expires_at.as_ref().map_or_else(|| "never".to_owned(), objects::time)),
            problem.map(|found| found.message.clone()).or(status.phase),
            status.host,
        ];
        rows.push(cells.map(Option::unwrap_or_default).into());
    }
    if args.view != Some(View::Wide) {
        for row in &mut rows {
            row.pop();
        }
    }
    console.print(&table(rows.into_iter().skip(args.no_headers.into())));
    Ok(())
}
