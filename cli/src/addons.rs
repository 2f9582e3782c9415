//! Builds the images of add-ons after the sample cluster is ready, and makes them available to all clusters.

use seedbed_seed::{
    LocalCluster, Outcome, ProgressReporter as _,
    kubeconfig::{self, ContextSelection},
};
use serde_json::Value;

use crate::{
    checkout::Checkout,
    console::Console,
    error::Error,
    prepare,
    progress::{Key, key_of},
};

/// Deletes pods that wait for an image. Their Jobs create them again, and so do not wait for the next attempt of the
/// kubelet, which can take five minutes.
const DELETE_WAITING_PODS: [&str; 6] = [
    "delete",
    "pods",
    "--namespace=kube-system",
    "--selector=seedbed.dev/addon",
    "--field-selector=status.phase=Pending",
    "--wait=false",
];

/// Builds and loads the images, and waits until all clusters have the add-ons in their spec.
pub(crate) fn ensure_installed(
    seed: &LocalCluster,
    checkout: &Checkout,
    minutes: u64,
    console: &mut Console,
) -> Result<(), Error> {
    let dir = prepare::addons(checkout, console)?;
    let loaded = seed.instance.load_archives(&seed.settings, &dir.join("images"))?;
    let what =
        if loaded.is_empty() { "the images are in the registry".to_owned() } else { loaded.join(", ") };
    console.finish("addons", &Outcome::new(!loaded.is_empty(), what));
    let contexts = kubeconfig::refresh(&seed.instance, &seed.settings, ContextSelection::Keep)?;
    let kubectl = seed.kubectl();
    let clusters = kubectl.json("list the clusters", &["get", "devclusters", "--all-namespaces"])?;
    let has_addons = |cluster: &&Value| {
        let network = cluster["spec"]["cni"]["type"].as_str().unwrap_or_default();
        cluster["spec"]["addons"].is_array() || !["Bridge", "None"].contains(&network)
    };
    for cluster in clusters["items"].as_array().into_iter().flatten().filter(has_addons) {
        let Key { namespace, name, .. } = key_of(cluster);
        let context = format!("{namespace}-{name}");
        if !loaded.is_empty() && contexts.contains(&context) {
            kubectl.run_in(&context, "retry the add-ons", &DELETE_WAITING_PODS)?;
        }
        let cluster = format!("devcluster/{name}");
        let timeout = format!("--timeout={minutes}m");
        let wait = ["wait", &cluster, "--namespace", &namespace, "--for=condition=AddonsReady", &timeout];
        kubectl.run("wait for the add-ons", &wait)?;
        console.finish("addons", &Outcome::Unchanged(format!("installed in {context}")));
    }
    Ok(())
}
