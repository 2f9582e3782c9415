//! The hidden command `publish-ports` and the command `cluster forward`: follow `spec.ports` of clusters, and forward connections from
//! this computer to them.

mod controller;
mod datagrams;
mod listeners;
mod observe;
mod report;
mod targets;

use std::time::Duration;

use kube::ResourceExt as _;
use seedbed_crds::DevCluster;
use seedbed_instance::Instance;

use self::controller::Ports;
pub(crate) use self::report::describe;
use super::changes::Changes;
use crate::{console::Console, error::Error, objects::Key, seed_cluster::SeedCluster};

/// The time after which a port that was in use, and a cluster that did not answer, are tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
const IDLE_INTERVAL: Duration = Duration::from_mins(1);

/// Runs until the supervisor stops it.
pub(crate) async fn publish_ports(instance: &Instance, console: &Console) -> Result<(), Error> {
    let seed = SeedCluster::of_instance(instance)?;
    let mut ports = Ports::default();
    loop {
        let mut changes = Changes::default();
        let mut has_ports = true;
        let update = async {
            let clusters: Vec<DevCluster> =
                changes.list(seed.list_api()).await.map_err(seed.failed("list the clusters"))?;
            has_ports = clusters.iter().any(|cluster| !cluster.spec.ports.is_empty());
            ports.update(&seed, &clusters, &mut changes).await?;
            for cluster in &clusters {
                ports.report(cluster).record(&seed, cluster).await?;
            }
            Ok::<(), Error>(())
        };
        if let Err(error) = update.await {
            console.print_error(&error.to_string());
        }
        changes.next(if has_ports { RETRY_INTERVAL } else { IDLE_INTERVAL }).await;
    }
}

/// Runs until the user interrupts it, or the cluster is deleted.
pub(crate) async fn forward(seed: &SeedCluster, name: &str, console: &Console) -> Result<(), Error> {
    let cluster = seed.get::<DevCluster>(name).await?;
    let seed = seed.in_own_namespace();
    if seed.instance.is_some() {
        console.print_step("unchanged", "an instance publishes the ports of its clusters automatically");
        return Ok(());
    }
    if cluster.spec.ports.is_empty() {
        return Err(Error::message(format!(
            "{} has no ports to forward: add them to spec.ports",
            Key::of(&cluster).for_kubectl()
        )));
    }
    let mut ports = Ports::default();
    let mut shown = Vec::new();
    loop {
        let mut changes = Changes::default();
        let update = async {
            let mut clusters: Vec<DevCluster> =
                changes.list(seed.api()).await.map_err(seed.failed("list the clusters"))?;
            clusters.retain(|found| found.uid() == cluster.uid());
            ports.update(&seed, &clusters, &mut changes).await?;
            Ok::<_, Error>(
                clusters.pop().map(|cluster| ports.report(&cluster).lines(&cluster.spec.ports, "")),
            )
        };
        let lines = match update.await {
            Ok(None) => {
                return Err(Error::Unfinished {
                    object: Key::of(&cluster).for_kubectl(),
                    message: "it was deleted".to_owned(),
                });
            }
            Ok(Some(lines)) => lines,
            Err(error) => vec![error.to_string()],
        };
        lines.iter().filter(|line| !shown.contains(*line)).for_each(|line| console.print_step("port", line));
        shown = lines;
        changes.next(RETRY_INTERVAL).await;
    }
}
