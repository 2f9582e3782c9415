//! The creation, upgrade and deletion of the cluster `dev`. kubectl reaches it through the context that its creation selects.

use super::ports::{self, OTHER_PORT, PORT};
use crate::terminal::{CommandLine, Terminal, ensure, like};
use crate::versions;

/// Creates the cluster with the previous minor version, the add-on `metallb` and a published port.
pub fn create(t: &Terminal) {
    t.check(
        "a wrong size creates nothing",
        t.seedbed("cluster create dev --memory 1Gi").refuses("*at least 1700Mi*"),
    );
    t.shell("kubectl seedbed cluster create git --workers 1 --dry-run -o yaml >git.yaml").run();
    t.check(
        "a dry run prints objects that the seed cluster accepts",
        t.seed("apply --dry-run=server --filename git.yaml").output(),
    );
    t.check("no cluster exists", t.seedbed("cluster list -o name").prints(""));

    let old = versions::previous();
    let (minor, _) = old.rsplit_once('.').unwrap();
    t.seedbed(&format!("cluster create dev --version {minor} --no-default-addons --addon metallb"))
        .words(&format!("--port {PORT}:80"))
        .run();
    t.check("its context is selected", t.command("kubectl config current-context").prints("default-dev"));
    t.check("it has the version that the instance did not have", kubelet_version(t).prints(&old));
    t.check("its name is taken", t.seedbed("cluster create dev").refuses("*already exists*"));
    t.check("its name is completed", t.seedbed("complete -- cluster describe d").prints("dev"));
    t.shell("kubectl seedbed cluster kubeconfig dev >dev").run();
    t.check("its kubeconfig works", t.command("kubectl --kubeconfig dev get nodes").output());
}

pub fn upgrade(t: &Terminal) {
    t.check("a plan has the point of no return", t.seedbed("upgrade plan dev").prints("*Commit*no*"));
    t.check("it leaves no object", t.seed("get clusterupgrades --output name").prints(""));

    let start = t.seedbed("upgrade start dev --soak 30m").start();
    t.wait_for(600, "start shows the steps", || like(&start.screen(), "*ControlPlane*"));
    t.seedbed("upgrade cancel dev").run();
    t.check(
        "cancel sets the version back",
        t.seed("get devcluster dev").field("{.spec.version}").prints(&versions::previous()),
    );
    let result = start.wait();
    t.check("start fails when its upgrade is canceled", ensure(result.is_err(), &result));

    t.seedbed("upgrade start dev --soak 5s").run();
    t.check("the node is upgraded", kubelet_version(t).prints(&versions::default()));
}

pub fn delete(t: &Terminal) {
    t.seedbed("cluster delete dev").run();
    t.check("nothing is left", t.seed("get devclusters,nodepools,devmachines --output name").prints(""));
    t.wait_for(30, "its port is closed", || ports::is_closed(t, OTHER_PORT));
}

fn kubelet_version(t: &Terminal) -> CommandLine {
    t.command("kubectl get nodes").field("{.items[0].status.nodeInfo.kubeletVersion}")
}
