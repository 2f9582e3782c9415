//! Volumes of nodes that fail at a bad moment.

use serde_json::{Value, json};

use super::cluster::{Cluster, OUT_OF_SERVICE, claim, pod};
use crate::harness::Computer;
use crate::terminal::{Terminal, ensure};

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

/// Freezes the volume and the root disk, as a snapshot does, and returns the sequence numbers of their loop devices. Unlike the names of
/// devices, the kernel never reuses those.
fn freeze(t: &Terminal, node: &str) -> String {
    let script = r#"for mount in $(findmnt -rno TARGET | grep 'csi.seedbed.dev.*globalmount') /; do
        cat "/sys/dev/block/$(mountpoint -d "$mount")/diskseq"
        fsfreeze --freeze "$mount"
    done"#;
    let devices = t.in_machine(node, "sh -ec").arg(script).text();
    t.check("two file systems are frozen", ensure(devices.lines().count() == 2, &devices));
    devices
}

fn wait_until_released(t: &Terminal, devices: &str) {
    t.wait_for(60, "the loop devices of the frozen file systems are gone", || {
        let existing = t.shell("cat /sys/block/loop*/diskseq").output()?;
        ensure(!existing.lines().any(|number| devices.lines().any(|frozen| frozen == number)), devices)
    });
}

pub fn frozen_node_loses_power(computer: &mut Computer) {
    let t = &computer.terminal;
    let dev = Cluster::create(t, "--workers 1");
    dev.start(&[claim("data", None, "32Mi"), writer("writer", FIRST_WORKER, "data")]);
    dev.shell("writer", "echo before >/data/file").run();

    let devices = freeze(t, FIRST_WORKER);
    t.seedbed("node kill --timeout 3").arg(FIRST_WORKER).run();
    wait_until_released(t, &devices);
    t.wait_for(300, "the volume is back and takes writes", || {
        dev.shell("writer", "touch /data/after; cat /data/file").prints("before")
    });

    let devices = freeze(t, FIRST_WORKER);
    t.seedbed("stop --force").run();
    wait_until_released(t, &devices);
    t.seedbed("start").run();
    t.wait_for(300, "the volume is back after a forced stop", || {
        dev.shell("writer", "rm -f /data/after; cat /data/file").prints("before")
    });
}
