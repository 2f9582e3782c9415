//! The command `kind export logs`. The files have the names that kind gives them.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use super::{clusters::Cluster, version};
use crate::{
    commands::node::{Node, download},
    console::Console,
    error::Error,
    redaction::Redaction,
};

/// The file names and their commands. The guest agent of a virtual machine limits the size of an output.
const FILES: [(&str, &str); 5] = [
    ("journal.log", "journalctl --no-pager | tail --bytes=2M | tail --lines=+2"),
    ("kubelet.log", "journalctl --no-pager --unit=kubelet | tail --bytes=2M | tail --lines=+2"),
    ("containerd.log", "journalctl --no-pager --unit=containerd | tail --bytes=2M | tail --lines=+2"),
    ("images.log", "ctr --namespace k8s.io images list"),
    ("kubernetes-version.txt", "kubeadm version --output short"),
];

/// Returns the directory that the user has named, or a new one.
pub(super) fn directory(named: Option<&Path>) -> Result<PathBuf, Error> {
    match named {
        Some(directory) => Ok(directory.to_owned()),
        None => Ok(tempfile::TempDir::with_prefix("kind-logs-")
            .map_err(Error::file("create a directory in", env::temp_dir()))?
            .keep()),
    }
}

/// Writes what it can get before it fails, because logs are wanted when something is broken.
pub(super) async fn export(cluster: &Cluster, directory: &Path, console: &Console) -> Result<(), Error> {
    write(directory, "kind-version.txt", &version())?;
    let redaction = Redaction::new()?;
    let mut errors = Vec::new();
    for machine in cluster.machines().await? {
        let directory = directory.join(machine.node_name());
        console.print_step("collecting", machine.node_name());
        let node = match Node::new(&cluster.seed, machine) {
            Ok(node) => node,
            Err(error) => {
                errors.push(error);
                continue;
            }
        };
        for (name, line) in FILES {
            match node.output(&["sh", "-c", line].map(str::to_owned)).await {
                Ok(text) => write(&directory, name, &redaction.of_text(&text))?,
                Err(error) => errors.push(error),
            }
        }
        errors.extend(download(&node, "/var/log/pods/.", &directory.join("pods")).await.err());
    }
    let mut messages: Vec<_> = errors.iter().map(Error::to_string).collect();
    messages.dedup();
    if messages.is_empty() {
        Ok(())
    } else {
        Err(Error::message(format!("some logs are missing:\n{}", messages.join("\n"))))
    }
}

fn write(directory: &Path, name: &str, text: &str) -> Result<(), Error> {
    let path = directory.join(name);
    fs::create_dir_all(directory).and_then(|()| fs::write(&path, text)).map_err(Error::file("write", &path))
}
