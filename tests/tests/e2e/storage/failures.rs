//! Volumes of nodes that fail at a bad moment.

use serde_json::{Value, json};

use super::cluster::{Cluster, OUT_OF_SERVICE, claim, pod};
use crate::harness::Computer;

const CONTROL_PLANE: &str = "dev-cp-0";
const FIRST_WORKER: &str = "dev-workers-0";
const SECOND_WORKER: &str = "dev-workers-1";

/// Returns a pod that keeps appending its name to the file `log` of a claim.
fn writer(name: &str, node: &str, claim: &str) -> Value {
    let mut pod = pod(name, node, &[claim]);
    pod["spec"]["containers"][0]["command"][3] =
        json!(format!("trap exit TERM; while :; do echo {name} >>/{claim}/log; sleep 0.1; done"));
    pod
}

pub fn node_is_fenced(computer: &mut Computer) {
    let t = &computer.terminal;
    let dev = Cluster::create(t, "--workers 2");
    let mut of_shared_class = claim("isolated", Some("seedbed-shared"), "32Mi");
    of_shared_class["spec"]["accessModes"] = json!(["ReadWriteOnce"]);
    dev.start(&[
        of_shared_class,
        claim("hanging", None, "32Mi"),
        writer("old-isolated", FIRST_WORKER, "isolated"),
        writer("old-hanging", SECOND_WORKER, "hanging"),
    ]);
    t.seedbed("node isolate").arg(FIRST_WORKER).run();
    // The delay lets this command end first.
    t.on_node(SECOND_WORKER, "systemd-run --on-active=2 --timer-property=AccuracySec=1 systemctl stop kubelet container-guest-agent").run();
    dev.kubectl("wait --for=condition=Ready=Unknown --timeout=5m node")
        .args([FIRST_WORKER, SECOND_WORKER])
        .run();
    dev.kubectl("taint node").args([FIRST_WORKER, SECOND_WORKER, OUT_OF_SERVICE]).run();

    for claim in ["isolated", "hanging"] {
        let name = format!("new-{claim}");
        dev.start(&[writer(&name, CONTROL_PLANE, claim)]);
        t.wait_for(60, "the new pod has written for a while", || {
            dev.shell(&name, &format!("test $(grep -c new /{claim}/log) -gt 20")).output()
        });
        t.check(
            &format!("the {claim} node wrote nothing after the new pod had started"),
            dev.shell(&name, &format!("uniq /{claim}/log")).prints(&format!("old-{claim}\n{name}")),
        );
    }
}
