//! The command `cluster`. It only writes objects: the operator does the rest, also if the command is interrupted.

mod audit_log;
mod create;
mod delete;
mod describe;
mod power;
mod requested;

use seedbed_crds::{ClusterPowerState, DevCluster};

use super::{
    snapshot,
    tables::{Columns, rows},
};
use crate::{
    args::{ClusterCommand, ListArgs, Target},
    console::Console,
    daemons::publish_ports,
    error::Error,
    objects::Key,
    output::{View, table},
    seed_cluster::SeedCluster,
};

pub(super) async fn cluster(
    target: &Target,
    command: &ClusterCommand,
    console: &Console,
) -> Result<(), Error> {
    let seed = || SeedCluster::select(target);
    match command {
        ClusterCommand::Create(args) => create::create(target, args, console).await,
        ClusterCommand::List(args) => list(&seed().await?, *args, console).await,
        ClusterCommand::Describe { name, output } => {
            describe::describe(&seed().await?, name, *output, console).await
        }
        ClusterCommand::Delete(args) => delete::delete(&seed().await?, args, console).await,
        ClusterCommand::Kubeconfig { name } => kubeconfig(&seed().await?, name, console).await,
        ClusterCommand::AuditLog { name, tail } => {
            Box::pin(audit_log::print(&seed().await?, name, *tail, console)).await
        }
        ClusterCommand::Forward { name } => publish_ports::forward(&seed().await?, name, console).await,
        ClusterCommand::Clone(args) => snapshot::clone(&seed().await?, args, console).await,
        ClusterCommand::Hibernate(args) => {
            power::set_power(&seed().await?, args, ClusterPowerState::Hibernated, console).await
        }
        ClusterCommand::Wake(args) => {
            power::set_power(&seed().await?, args, ClusterPowerState::Running, console).await
        }
    }
}

async fn list(seed: &SeedCluster, args: ListArgs, console: &Console) -> Result<(), Error> {
    let seed = &if args.all_namespaces { seed.in_all_namespaces() } else { seed.clone() };
    if let Some(format) = args.view.and_then(View::format) {
        return console.print_objects(format, &seed.list::<DevCluster>().await?);
    }
    match rows::<DevCluster>(seed, if args.view.is_some() { Columns::Wide } else { Columns::Usual }).await? {
        Some(rows) => console.print(&table(rows.into_iter().skip(args.no_headers.into()))),
        None => {
            console.print_error("No clusters found. Create one with `kubectl seedbed cluster create NAME`.");
        }
    }
    Ok(())
}

async fn kubeconfig(seed: &SeedCluster, name: &str, console: &Console) -> Result<(), Error> {
    let cluster: DevCluster = seed.get(name).await?;
    let text = seed.kubeconfig(&cluster).await?.ok_or_else(|| Error::Unfinished {
        object: Key::of(&cluster).for_kubectl(),
        message: format!("it has no kubeconfig yet; `kubectl seedbed cluster describe {name}` shows why"),
    })?;
    console.print(text.trim_end());
    Ok(())
}
