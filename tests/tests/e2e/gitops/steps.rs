//! The steps in the life of the cluster `dev`, which the cases combine.

use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::argocd::{argocd, is_synced};
use super::git;
use super::prometheus::{Prometheus, page, pages};
use crate::environment::print_progress;
use crate::terminal::{CommandLine, Terminal, ensure};
use crate::versions;

pub const CLUSTER_FILE: &str = "clusters/dev/cluster.yaml";
const EXAMPLE_FILE: &str = "apps/example/web.yaml";

/// The message of the commit that has no cluster.
pub const START_MESSAGE: &str = "Start without a cluster";

/// Returns a kubectl command for the cluster.
pub fn dev(t: &Terminal, words: &str) -> CommandLine {
    t.command("kubectl --context default-dev --request-timeout 10s").words(words)
}

/// Returns a command that prints a `JSONPath` of the Secret that registers the cluster with Argo CD.
pub fn registration(t: &Terminal, path: &str) -> CommandLine {
    argocd(t, "get secret seedbed-dev.default").field(path)
}

/// Returns a command that prints the UID of the cluster, or nothing if the cluster does not exist.
pub fn cluster_uid(t: &Terminal) -> CommandLine {
    t.seed("get devcluster dev --ignore-not-found").field("{.metadata.uid}")
}

fn up(t: &Terminal, flags: &str) -> CommandLine {
    t.up("--release").arg(versions::default()).words(flags)
}

fn example_page(t: &Terminal) -> CommandLine {
    dev(t, "get --raw /api/v1/namespaces/example/services/example:http/proxy/")
}

/// Enters a new repository without a cluster, and starts an instance that follows it. `flags` are for `up`.
pub fn start(t: &mut Terminal, flags: &str) {
    git::init(t, "clusters");
    fs::rename(t.here("clusters/dev"), t.path("dev")).unwrap();
    git::commit(t, START_MESSAGE);
    up(t, flags).words("--gitops --monitoring").run();
    t.wait_for(180, "Argo CD has synced its ApplicationSets", || is_synced(t, "root", "Healthy"));
    t.check(
        "its API asks for a password",
        t.command("curl --silent --output /dev/null --write-out %{http_code}")
            .arg(format!("{}/api/v1/applications", page(t, "Argo CD")))
            .prints("401"),
    );
    t.check(
        "no cluster exists that is not in Git",
        t.seed("get devclusters --all-namespaces --output name").prints(""),
    );
}

pub fn create(t: &Terminal, version: &str) {
    fs::rename(t.path("dev"), t.here("clusters/dev")).unwrap();
    git::replace(
        t,
        CLUSTER_FILE,
        &format!("version: {}", versions::default()),
        &format!("version: {version}"),
    );
    git::commit(t, "Add a cluster");
    t.wait_for(180, "the cluster is Progressing", || is_synced(t, "cluster-dev", "Progressing"));
    t.wait_for(900, "the cluster is Healthy", || is_synced(t, "cluster-dev", "Healthy"));
    t.wait_for(60, "it is registered with its labels", || {
        registration(t, "{.metadata.labels.example}").prints("enabled")
    });
    t.wait_for(600, "the example is Healthy", || is_synced(t, "example-dev.default", "Healthy"));
    t.update_contexts();
    t.wait_for(60, "the example responds", || example_page(t).prints("Hello from Git"));
}

pub fn scale(t: &Terminal) {
    let first = token(t);
    // The token looks old to the operator, which reads the Secret when the cluster's labels change.
    argocd(
        t,
        "annotate secret seedbed-dev.default --overwrite seedbed.dev/token-issued=2000-01-01T00:00:00Z",
    )
    .run();
    git::replace(t, "clusters/dev/workers.yaml", "replicas: 1", "replicas: 2");
    git::replace(t, CLUSTER_FILE, "    example: enabled", "    example: enabled\n    team: blue");
    git::replace(t, EXAMPLE_FILE, "Hello from Git", "Hello again");
    git::commit(t, "Add a worker and a label");
    t.wait_for(180, "the registration has the new label", || {
        registration(t, "{.metadata.labels.team}").prints("blue")
    });
    t.check("its token is rotated", ensure(token(t) != first, "the same token"));
    t.wait_for(900, "the cluster is Healthy", || is_synced(t, "cluster-dev", "Healthy"));
    t.wait_for(120, "it has three Ready nodes", || {
        t.seed("get devcluster dev").field("{.status.nodesSummary}").prints("3/3")
    });
    t.wait_for(180, "the example follows the commit", || is_synced(t, "example-dev.default", "Healthy"));
}

fn token(t: &Terminal) -> String {
    let config = STANDARD.decode(registration(t, "{.data.config}").text()).unwrap();
    serde_json::from_slice::<Value>(&config).unwrap()["bearerToken"].as_str().unwrap().to_owned()
}

pub fn hibernate(t: &Terminal, prometheus: &Prometheus) {
    let began = now();
    t.in_machine("dev-workers-0", "sh -c 'echo kept >/var/lib/note'").run();
    t.seedbed("cluster hibernate dev").run();
    print_progress(&format!("that took {} s", now() - began));
    t.check("no machine runs", t.seedbed("run virsh list --name").prints(""));
    t.wait_for(60, "the cluster is Suspended", || is_synced(t, "cluster-dev", "Suspended"));
    t.wait_for(120, "Prometheus neither scrapes it nor finds it unhealthy", || {
        prometheus.finds_nothing(r#"up{cluster="dev"} or seedbed_devcluster_unwell_since_timestamp_seconds"#)
    });
    let woken = now();
    t.seedbed("cluster wake dev").run();
    t.wait_for(300, "the example responds again", || example_page(t).prints("Hello *"));
    print_progress(&format!("that took {} s", now() - woken));
    t.check(
        "the worker node has its file",
        t.in_machine("dev-workers-0", "cat /var/lib/note").prints("kept"),
    );
    t.check("it was shut down cleanly", was_shut_down(t, "dev-workers-0", began));
    t.wait_for(120, "the cluster is Healthy", || is_synced(t, "cluster-dev", "Healthy"));
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

fn was_shut_down(t: &Terminal, machine: &str, since: u64) -> Result<String, String> {
    t.in_machine(machine, &format!("journalctl --since @{since} --quiet --grep 'Reached target poweroff'"))
        .output()
}

/// Deletes the account of Argo CD in the cluster. The commit changes what [`scale`] has written.
pub fn revoke(t: &Terminal) {
    dev(t, "--namespace kube-system delete serviceaccount seedbed-argocd").run();
    git::replace(t, CLUSTER_FILE, "team: blue", "team: green");
    git::replace(t, EXAMPLE_FILE, "Hello again", "Hello once more");
    git::commit(t, "Change the example, whose cluster rejects the old token");
    t.wait_for(300, "Argo CD gets a token of a new account", || {
        dev(t, "--namespace example get configmap example")
            .field(r"{.data.index\.html}")
            .prints("Hello once more")
    });
}

/// Moves the instance to a clone of the repository, and enters that clone.
pub fn leave_and_return(t: &mut Terminal, prometheus: &Prometheus) {
    let began = now();
    let uid = t.seed("get devcluster dev").field("{.metadata.uid}").text();
    t.command("git clone --quiet .").arg(t.path("clone")).run();
    t.check("another repository is refused", up(t, "--gitops").arg(t.path("clone")).refuses("*--no-gitops*"));
    up(t, "--no-gitops").run();
    let found = (pages(t, "Argo CD"), pages(t, "Prometheus"));
    t.check(
        "Argo CD is gone, and Prometheus stays",
        ensure(found.0.is_empty() && found.1 == [prometheus.url.as_str()], found),
    );
    git::enter(t, "clone");
    up(t, "--gitops").run();
    t.seedbed("stop").run();
    t.seedbed("start").run();
    git::commit_nothing(t);
    t.wait_for(900, "after a restart, Argo CD follows the clone", || is_synced(t, "cluster-dev", "Healthy"));
    t.check("stop has shut the control plane down", was_shut_down(t, "dev-cp-0", began));
    t.check("the cluster is the same", cluster_uid(t).prints(&uid));
    t.wait_for(600, "the example is Healthy", || is_synced(t, "example-dev.default", "Healthy"));
}

pub fn delete(t: &Terminal) {
    t.command("git rm --quiet -r clusters/dev").run();
    git::commit(t, "Delete the cluster");
    t.wait_for(600, "the cluster is deleted", || {
        t.seed("get devclusters,nodepools,devmachines --all-namespaces --output name").prints("")
    });
    t.check(
        "its registration is deleted",
        argocd(t, "get secrets --selector argocd.argoproj.io/secret-type=cluster --output name").prints(""),
    );
    t.wait_for(300, "its applications are deleted", || {
        argocd(t, "get applications").field("{.items[*].metadata.name}").prints("root")
    });
}
