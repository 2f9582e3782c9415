//! A privileged pod from which `kubectl exec` enters a node. It has the image of all sandboxes and the node's own programs, so nothing is
//! pulled.

use std::{
    io::Write as _,
    process::Command,
    time::{Duration, Instant},
};

use k8s_openapi::api::core::v1::{Node, Pod};
use kube::{
    Api, ResourceExt as _,
    api::{DeleteParams, PostParams},
};
use seedbed_crds::{DevCluster, DevMachine};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::signal::unix::{SignalKind, signal};

use crate::{error::Error, privileges::find_on_path, seed_cluster::SeedCluster};

const NAMESPACE: &str = "kube-system";
const START_TIMEOUT: Duration = Duration::from_mins(2);
/// A pod that a killed command has left ends after this many seconds.
const LIFETIME: u32 = 12 * 3600;

/// Calls `run` with the command that runs the program on the machine.
pub(super) async fn run<T>(
    seed: &SeedCluster,
    machine: &DevMachine,
    program: &[String],
    has_terminal: bool,
    run: impl FnOnce(&mut Command) -> Result<T, Error>,
) -> Result<T, Error> {
    let node = machine.node_name();
    let failed = |purpose: &str| {
        let purpose = format!("{purpose} node {node}");
        move |error: kube::Error| Error::api(purpose, &error)
    };
    let clusters =
        Api::<DevCluster>::namespaced(seed.client.clone(), &machine.namespace().unwrap_or_default());
    let cluster =
        clusters.get(&machine.spec.cluster_ref.name).await.map_err(seed.failed("read the cluster"))?;
    let (child, text) =
        seed.child(&cluster).await?.zip(seed.kubeconfig(&cluster).await?).ok_or_else(|| {
            Error::message(format!(
                "DevCluster \"{}\" has no kubeconfig yet: wait until the operator has created it",
                cluster.name_any()
            ))
        })?;
    let mut kubeconfig =
        NamedTempFile::new().map_err(Error::file("create a file in", std::env::temp_dir()))?;
    kubeconfig.write_all(text.as_bytes()).map_err(Error::file("write", kubeconfig.path()))?;
    let found = Api::<Node>::all(child.clone()).get(node).await.map_err(failed("read"))?;
    let images = found
        .status
        .and_then(|status| status.images)
        .into_iter()
        .flatten()
        .filter_map(|image| image.names)
        .flatten();
    // The status lists only the largest images.
    let image = images
        .into_iter()
        .find(|name| name.contains("/pause:"))
        .unwrap_or_else(|| "registry.k8s.io/pause:3.10.1".to_owned());
    // Ctrl-C ends kubectl, and this process then deletes the pod.
    let mut interrupted = signal(SignalKind::interrupt()).map_err(Error::run("the signal handler"))?;
    let pods = Api::<Pod>::namespaced(child, NAMESPACE);
    let pod = serde_json::from_value(manifest(node, &image))
        .map_err(|error| Error::api("describe the pod", &error))?;
    let name = pods.create(&PostParams::default(), &pod).await.map_err(failed("create a pod on"))?.name_any();
    let started = tokio::select! {
        started = until_running(&pods, &name) => started,
        _ = interrupted.recv() => Err("interrupted".to_owned()),
    };
    let result = started
        .map_err(|cause| Error::Api { purpose: format!("start a pod on node {node}"), cause })
        .and_then(|()| {
            let own = seed.instance.as_ref().map(|instance| instance.bin_dir().join("kubectl"));
            let mut kubectl =
                Command::new(own.or_else(|| find_on_path("kubectl")).unwrap_or_else(|| "kubectl".into()));
            if seed.instance.is_some() {
                kubectl.env("NO_PROXY", "*").env("no_proxy", "*");
            }
            kubectl.arg("--kubeconfig").arg(kubeconfig.path()).args([
                "--namespace",
                NAMESPACE,
                "exec",
                &name,
                "--stdin",
                "--quiet",
            ]);
            kubectl.args(has_terminal.then_some("--tty")).args([
                "--",
                "/usr/bin/nsenter",
                "--target",
                "1",
                "--all",
                "--",
            ]);
            run(kubectl.args(program))
        });
    // The command may have stopped the API server, and its result matters more.
    let _ = pods.delete(&name, &DeleteParams::default()).await;
    result
}

fn manifest(node: &str, image: &str) -> Value {
    let directories = ["usr", "lib", "lib64"];
    json!({
        "metadata": {"generateName": "seedbed-shell-"},
        "spec": {
            "nodeName": node, "hostPID": true, "hostNetwork": true, "restartPolicy": "Never", "automountServiceAccountToken": false,
            "activeDeadlineSeconds": LIFETIME, "terminationGracePeriodSeconds": 1, "priorityClassName": "system-node-critical",
            "tolerations": [{"operator": "Exists"}],
            "containers": [{
                "name": "shell", "image": image, "securityContext": {"privileged": true, "runAsUser": 0, "runAsGroup": 0},
                "volumeMounts": directories.map(|name| json!({"name": name, "mountPath": format!("/{name}"), "readOnly": true})),
            }],
            "volumes": directories.map(|name| json!({"name": name, "hostPath": {"path": format!("/{name}")}})),
        },
    })
}

/// Fails with the pod's own reason.
async fn until_running(pods: &Api<Pod>, name: &str) -> Result<(), String> {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        let status = pods.get(name).await.map_err(|error| error.to_string())?.status.unwrap_or_default();
        match status.phase.as_deref() {
            Some("Running") => return Ok(()),
            Some("Pending") if Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            _ => {
                let waiting = status
                    .container_statuses
                    .into_iter()
                    .flatten()
                    .find_map(|container| container.state?.waiting);
                let reason =
                    status.message.or_else(|| waiting.and_then(|waiting| waiting.message.or(waiting.reason)));
                return Err(reason.unwrap_or_else(|| "the kubelet has not started it".to_owned()));
            }
        }
    }
}
