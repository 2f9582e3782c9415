//! The command `cluster`. It only writes objects: the operator does the rest, also if the command is interrupted.

mod audit_log;
mod create;
pub(super) mod creation;
pub(super) mod delete;
mod describe;
mod power;
pub(super) mod preparation;
pub(super) mod requested;
mod run;

use std::process::ExitCode;

use seedbed_crds::{ClusterPowerState, DevCluster};

use super::{snapshot, tables};
use crate::{
    args::{ClusterCommand, Target},
    console::Console,
    daemons::publish_ports,
    error::Error,
    objects::Key,
    seed_cluster::SeedCluster,
};

pub(super) async fn cluster(
    target: &Target,
    command: &ClusterCommand,
    console: &Console,
) -> Result<ExitCode, Error> {
    let seed = || SeedCluster::select(target);
    let result = match command {
        ClusterCommand::Run(args) => return Box::pin(run::run(target, args, console)).await,
        ClusterCommand::Create(args) => create::create(target, args, console).await,
        ClusterCommand::List(args) => {
            let if_none = "No clusters found. Create one with `kubectl seedbed cluster create NAME`.";
            tables::list::<DevCluster>(&seed().await?, *args, if_none, console).await
        }
        ClusterCommand::Describe { name, output } => {
            describe::describe(&seed().await?, name, *output, console).await
        }
        ClusterCommand::Delete(args) => delete::delete(&seed().await?, args, console).await,
        ClusterCommand::Kubeconfig { name } => {
            kubeconfig(&seed().await?, name).await.map(|text| console.print(text.trim_end()))
        }
        ClusterCommand::AuditLog { name, tail } => {
            Box::pin(audit_log::print(&seed().await?, name, *tail, console)).await
        }
        ClusterCommand::Forward { name } => publish_ports::forward(&seed().await?, name, console).await,
        ClusterCommand::Clone(args) => snapshot::clone(&seed().await?, args, console).await,
        ClusterCommand::Hibernate { clusters, keep_memory } => {
            power::set_power(&seed().await?, clusters, ClusterPowerState::Hibernated, *keep_memory, console)
                .await
        }
        ClusterCommand::Wake(args) => {
            power::set_power(&seed().await?, args, ClusterPowerState::Running, None, console).await
        }
    };
    result.map(|()| ExitCode::SUCCESS)
}

async fn kubeconfig(seed: &SeedCluster, name: &str) -> Result<String, Error> {
    let cluster: DevCluster = seed.get(name).await?;
    seed.kubeconfig(&cluster).await?.ok_or_else(|| Error::Unfinished {
        object: Key::of(&cluster).for_kubectl(),
        message: format!("it has no kubeconfig yet; `kubectl seedbed cluster describe {name}` shows why"),
    })
}
