//! The command `status`: shows an instance.

use std::process::ExitCode;

use seedbed_seed::{
    Instance, Kubectl,
    kubeconfig::{self, ContextSelection},
};

use crate::{console::Console, error::Error};

/// Shows the processes and clusters of the instance. The exit code is 0 if the seed runs.
pub(crate) fn status(instance: &Instance, console: &mut Console) -> Result<ExitCode, Error> {
    let Some(settings) = instance.settings()? else {
        console.print(&format!("instance    {instance} does not exist ({})", instance.dir().display()));
        return Ok(ExitCode::FAILURE);
    };
    let processes = instance.processes()?;
    console.print(&format!("instance    {instance} in {}", instance.dir().display()));
    console.print(&format!("libvirt     {} ({})", settings.libvirt_uri(), settings.mode));
    console.print(&format!("addresses   {}", settings.node_address_range()));
    console.print(&format!("kubeconfig  {}", instance.kubeconfig().display()));
    for (name, pid) in &processes {
        console.print(&format!("process     {name} ({pid}), log {}", instance.log(name).display()));
    }
    if !processes.iter().any(|(name, _)| name == "kube-apiserver") {
        console.print("process     the seed does not run; run `kubectl seedbed start` to start it");
        return Ok(ExitCode::FAILURE);
    }
    kubeconfig::refresh(instance, &settings, ContextSelection::Keep)?;
    let kubectl = Kubectl::new(instance, &settings);
    let arguments = ["get", "devclusters,nodepools,devmachines", "--all-namespaces", "--ignore-not-found"];
    let objects = kubectl.run("list the clusters", &arguments)?;
    if !objects.trim().is_empty() {
        console.print("");
        console.print(objects.trim_end());
    }
    Ok(ExitCode::SUCCESS)
}
