//! Builds the images of add-ons, and makes them available to all clusters.

use seedbed_seed::{
    LocalCluster, Outcome, ProgressReporter as _, SEED_CONTEXT,
    kubeconfig::{self, ContextSelection},
};

use crate::{checkout::Checkout, console::Console, error::Error, prepare, progress::Key};

/// Deletes pods that wait for an image. Their Jobs create them again, and so do not wait for the next attempt of the
/// kubelet, which can take five minutes.
const DELETE_WAITING_PODS: [&str; 7] = [
    "delete",
    "pods",
    "--namespace=kube-system",
    "--selector=seedbed.dev/addon",
    "--field-selector=status.phase=Pending",
    "--wait=false",
    "--request-timeout=5s",
];

/// Builds and loads the images, and lets the clusters that wait for them try again.
pub(crate) fn load_images(
    seed: &LocalCluster,
    checkout: &Checkout,
    console: &mut Console,
) -> Result<(), Error> {
    let dir = prepare::addons(checkout, console)?;
    let loaded = seed.instance.load_archives(&seed.settings, &dir.join("images"))?;
    if loaded.is_empty() {
        console.finish("addons", &Outcome::Unchanged("the images are in the registry".to_owned()));
        return Ok(());
    }
    console.finish("addons", &Outcome::Changed(loaded.join(", ")));
    let contexts = kubeconfig::refresh(&seed.instance, &seed.settings, ContextSelection::Keep)?;
    for context in contexts.iter().filter(|context| *context != SEED_CONTEXT) {
        // A cluster that does not answer, such as a halted one, tries again when it runs.
        if let Err(error) = seed.kubectl().run_in(context, "retry the add-ons", &DELETE_WAITING_PODS) {
            console.update("addons", &format!("{context} will find the images later: {error}"));
        }
    }
    Ok(())
}

/// Waits until a cluster has the add-ons in its spec.
pub(crate) fn wait_until_installed(
    seed: &LocalCluster,
    cluster: &Key,
    minutes: u64,
    console: &mut Console,
) -> Result<(), Error> {
    let Key { namespace, name, .. } = cluster;
    let (kubectl, object) = (seed.kubectl(), format!("devcluster/{name}"));
    let spec = &kubectl.json("read the cluster", &["get", &object, "--namespace", namespace])?["spec"];
    let network = spec["cni"]["type"].as_str().unwrap_or_default();
    if spec["addons"].as_array().is_none_or(Vec::is_empty) && ["Bridge", "None"].contains(&network) {
        return Ok(());
    }
    let timeout = format!("--timeout={minutes}m");
    let wait = ["wait", &object, "--namespace", namespace, "--for=condition=AddonsReady", &timeout];
    kubectl.run("wait for the add-ons", &wait)?;
    console.finish("addons", &Outcome::Unchanged(format!("installed in {namespace}-{name}")));
    Ok(())
}
