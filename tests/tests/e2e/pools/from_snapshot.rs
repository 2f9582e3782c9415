//! A pool of clones serves a claim, a test run that passes, and one that fails.

use std::fs;

use serde_json::json;

use super::{is_deleted, take_platform_snapshot};
use crate::harness::Computer;
use crate::terminal::{Terminal, ensure, like};

pub fn claims_and_runs_get_clones(computer: &mut Computer) {
    let t = &computer.terminal;
    take_platform_snapshot(t);
    t.seedbed("pool create ci --from snapshot/platform --size 1").run();
    t.check("the member is listed with its pool", t.seedbed("cluster list").prints("* ci-*clusterpool/ci"));
    t.update_contexts();
    t.check("it has no context", t.command("kubectl config get-contexts --output name").prints("seed"));
    claim_with_kubectl(t);
    old_kubeconfig_opens_no_later_member(t);
    successful_run_leaves_nothing(t);
    failed_run_can_be_debugged(t);
}

fn claim_with_kubectl(t: &Terminal) {
    let claim = json!({
        "apiVersion": "seedbed.dev/v1alpha1", "kind": "ClusterClaim",
        "metadata": {"name": "mine"}, "spec": {"poolRef": {"name": "ci"}},
    });
    t.seed("apply --filename -").input(claim.to_string()).run();
    t.seed("wait --for=condition=Ready clusterclaim/mine --timeout=5m").run();
    t.write("mine", t.seed("get secret mine-claim-kubeconfig").secret_data("value"));
    t.check(
        "the claim's kubeconfig reaches what the snapshot has",
        t.command("kubectl --kubeconfig mine get configmap stack --output name").prints("configmap/stack"),
    );
    let cluster = t.seed("get clusterclaim mine").field("{.status.cluster}").text();
    t.seed("delete clusterclaim mine").run();
    t.wait_for(300, "the cluster is deleted with its claim", || is_deleted(t, &cluster));
}

/// A later member can get the address of the ended claim. The test changes the file instead of waiting for that.
fn old_kubeconfig_opens_no_later_member(t: &Terminal) {
    let script = r#"server=$(kubectl config view --output 'jsonpath={.clusters[0].cluster.server}')
        sed -E "s|https://[0-9.:]+|$server|" mine >moved
        kubectl --kubeconfig moved get configmap stack 2>&1 || true"#;
    t.check(
        "the kubeconfig of an ended claim fails",
        t.seedbed("cluster run --pool ci -- sh -ec").arg(script).prints("*certificate is valid for*"),
    );
}

fn successful_run_leaves_nothing(t: &Terminal) {
    let kubeconfig = || t.read(t.instance().kubeconfig()).unwrap();
    let before = kubeconfig();
    t.check(
        "a run prints only what its command prints",
        t.seedbed("cluster run --pool ci -- kubectl get configmap stack --output name")
            .prints("configmap/stack"),
    );
    t.check("the user's kubeconfig is as before", ensure(kubeconfig() == before, "other contents"));
    t.check("it has written no support bundle", ensure(bundles(t).is_empty(), bundles(t)));
    t.check("its claim is deleted", t.seed("get clusterclaims --output name").prints(""));
    t.wait_for(300, "its cluster is deleted", || {
        t.seed("get devclusters --selector seedbed.dev/claim --output name").prints("")
    });
}

/// The command deletes the pool itself, which saves the next member, and shows that a claimed cluster stays.
fn failed_run_can_be_debugged(t: &Terminal) {
    let script = r#"echo "$SEEDBED_CLUSTER" >cluster; kubectl seedbed pool delete ci; kubectl create configmap clue; exit 3"#;
    let (code, screen) =
        t.seedbed("cluster run --pool ci --snapshot-on-failure -- sh -ec").arg(script).outcome();
    t.check("a run exits with the code of its command", ensure(code == Some(3), (code, &screen)));
    let cluster = t.read("cluster").unwrap();
    t.check("`pool delete` keeps a claimed cluster", like(&screen, &format!("*kept*DevCluster {cluster},*")));

    let bundle = t.check("the run has written a support bundle", bundles(t).pop().ok_or(screen.clone()));
    t.check("it says where", like(&screen, &format!("*written*{bundle}*")));
    t.check(
        "the bundle has the logs of the node",
        t.command("tar --list --file")
            .arg(bundle)
            .prints(&format!("*/clusters/default/{cluster}/{cluster}-cp-0.log*")),
    );
    t.wait_for(300, "nothing is left of the pool", || {
        t.seed("get clusterpools,clusterclaims,devclusters --output name").prints("")
    });

    let clone = screen.lines().map(str::trim).find(|line| line.starts_with("kubectl seedbed cluster clone"));
    t.command(t.check("the run prints how to clone its cluster", clone.ok_or(screen.clone()))).run();
    t.check("the clone has what the command wrote", t.child("debug", "get configmap clue").output());
}

fn bundles(t: &Terminal) -> Vec<String> {
    let names = fs::read_dir(t.files()).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with("seedbed-support-")).collect()
}
