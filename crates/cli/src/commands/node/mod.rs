//! The commands `node` and `zone`.

mod access;
mod copy;
mod lookup;
mod pod;
mod power;
mod shell;
mod zone;

use std::process::ExitCode;

pub(super) use self::{access::Node, copy::download, zone::zone};
use crate::{
    args::{LogsArgs, NodeCommand},
    console::Console,
    error::Error,
    seed_cluster::SeedCluster,
};

const DEFAULT_LINES: i64 = 200;

pub(super) async fn node(
    seed: &SeedCluster,
    command: &NodeCommand,
    console: &Console,
) -> Result<ExitCode, Error> {
    match command {
        NodeCommand::Shell(args) => {
            let node = Node::find(seed, &args.node.name).await?;
            node.attach(&shell::program(args), !args.command.is_empty()).await
        }
        NodeCommand::Copy { source, destination } => {
            copy::copy(seed, source, destination).await.map(|()| ExitCode::SUCCESS)
        }
        NodeCommand::Logs(args) => {
            let node = Node::find(seed, &args.node.name).await?;
            if args.follow || node.is_container() {
                return node.attach(&journalctl(args), !args.follow).await;
            }
            console.print(node.output(&journalctl(args)).await?.trim_end());
            Ok(ExitCode::SUCCESS)
        }
        NodeCommand::Console(args) => Node::find(seed, &args.name).await?.console(console).await,
        NodeCommand::Power(command) => {
            power::change(seed, command, console).await.map(|()| ExitCode::SUCCESS)
        }
    }
}

fn journalctl(args: &LogsArgs) -> Vec<String> {
    let lines = match (args.tail, args.since) {
        (Some(-1), _) | (None, Some(_)) => "all".to_owned(),
        (count, _) => count.unwrap_or(DEFAULT_LINES).to_string(),
    };
    let fixed = ["journalctl".to_owned(), "--no-pager".to_owned(), format!("--lines={lines}")];
    let since = args.since.map(|age| format!("--since=-{}s", std::time::Duration::from(age).as_secs()));
    let units = args.units.iter().map(|unit| format!("--unit={unit}"));
    fixed.into_iter().chain(since).chain(units).chain(args.follow.then(|| "--follow".to_owned())).collect()
}
