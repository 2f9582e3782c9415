//! Pods that ignore SIGTERM or end slowly, in the cluster `dev`.

use std::time::Instant;

use serde_json::json;

use crate::terminal::{CommandLine, Terminal, ensure};

/// Returns `kubectl run` for an image that has busybox. The grace period is in seconds.
pub fn run(t: &Terminal, name: &str, grace_period: u32) -> CommandLine {
    t.child("dev", &format!("run {name} --image registry.seedbed.invalid/seedbed/addons:v1 --overrides"))
        .arg(json!({"spec": {"terminationGracePeriodSeconds": grace_period}}).to_string())
}

pub fn do_not_delay_hibernation(t: &Terminal) {
    run(t, "deaf", 1).words("--command -- busybox sleep 1d").run();
    run(t, "slow", 600)
        .words("--command -- busybox sh -c")
        .arg(r#"trap "busybox sleep 5; echo saved; exit" TERM; while busybox sleep 1; do :; done"#)
        .run();
    hibernate_and_wake(t);
    t.wait_for(120, "a pod with a longer grace period ended by itself, and runs again", || {
        t.child("dev", "logs slow --previous").prints("saved")
    });
    // This leaves the node as an earlier Seedbed version created it.
    t.on_node("dev-cp-0", "sh -c")
        .arg(
            "systemctl disable seedbed-stop-pods && rm /etc/seedbed/stop-pods && systemctl stop seedbed-stop-pods; \
             rm /etc/systemd/system/seedbed-stop-pods.service",
        )
        .run();
    hibernate_and_wake(t);
    t.child("dev", "delete pods deaf slow").run();
}

fn hibernate_and_wake(t: &Terminal) {
    t.child("dev", "wait --for condition=Ready pod/deaf pod/slow --timeout 2m").run();
    let began = Instant::now();
    t.seedbed("cluster hibernate dev").run();
    let seconds = began.elapsed().as_secs();
    t.check(
        &format!("the cluster hibernates in less than a minute ({seconds} s)"),
        ensure(seconds < 60, seconds),
    );
    t.seedbed("cluster wake dev").run();
}
