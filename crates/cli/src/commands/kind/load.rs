//! The command `kind load`.

use std::path::{Path, PathBuf};

use seedbed_instance::Instance;

use super::clusters::Cluster;
use crate::{
    args::{ImageClusters, ImageCommand, LoadArgs, WaitArgs, kind::Load},
    commands::image,
    console::Console,
    error::Error,
    kind_name::NAMESPACE,
};

pub(super) async fn load(instance: &Instance, command: &Load, console: &Console) -> Result<(), Error> {
    let (Load::DockerImage(args) | Load::ImageArchive(args)) = command;
    let cluster = Cluster::find(instance, &args.name.get(), console).await?;
    let machines = cluster.machines().await?;
    let nodes: Vec<_> = args.nodes.iter().filter(|node| !node.is_empty()).collect();
    if let Some(unknown) =
        nodes.iter().find(|node| machines.iter().all(|machine| machine.node_name() != **node))
    {
        return Err(Error::message(format!(
            "unknown node {unknown:?}: `kind get nodes --name {}` lists the nodes",
            cluster.name
        )));
    }
    if (1..machines.len()).contains(&nodes.len()) {
        console.print_step("note", "the other nodes of the cluster get the images too");
    }
    let load = LoadArgs {
        sources: args.sources.iter().map(|source| unambiguous(command, source)).collect(),
        tag: None,
        only: ImageClusters { clusters: vec![format!("{NAMESPACE}/{}", cluster.name.object())] },
        wait: WaitArgs::default(),
    };
    image::image(instance, &ImageCommand::Load(load), console).await
}

/// `image load` takes both files and images, and a project often has a binary with the name of its image.
fn unambiguous(command: &Load, source: &str) -> PathBuf {
    match command {
        Load::ImageArchive(_) => Path::new(".").join(source),
        Load::DockerImage(_) if Path::new(source).exists() && !source.contains(':') => {
            format!("{source}:latest").into()
        }
        Load::DockerImage(_) => source.into(),
    }
}
