//! A hibernated cluster and a snapshot whose certificates have expired.

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use super::{configure_host, up};
use crate::harness::Computer;
use crate::terminal::{Terminal, ensure};
use crate::{versions, x509};

const API_SERVER: &str = "/etc/kubernetes/pki/apiserver.crt";
const KUBELET: &str = "/var/lib/kubelet/pki/kubelet-client-current.pem";

pub fn expired_ones_are_renewed(computer: &mut Computer) {
    up(&mut computer.terminal, "");
    let t = &computer.terminal;
    configure_host(t);
    let manifest = include_str!("short_lived.yaml").replace("$VERSION", &versions::default());
    t.seed("apply --filename -").input(manifest).run();
    t.seed("wait --for=condition=Ready devcluster/old nodepool/old-workers --timeout=15m").run();
    t.seedbed("snapshot create old expired").run();
    // The certificates in the snapshot are these or older ones.
    let last = expiry(t, "old-cp-0", API_SERVER).max(expiry(t, "old-workers-0", KUBELET));
    t.seedbed("cluster hibernate old").run();
    // Certificates have whole seconds, and are still valid during their last one.
    t.wait_for(700, "the certificates have expired", || {
        ensure(Timestamp::now().as_second() > last.as_second(), last)
    });

    for command in ["cluster wake old", "snapshot restore expired"] {
        let earlier = completed_renewals(t).unwrap();
        t.seedbed(command).run();
        t.check(
            &format!("after {command}, the worker node has a certificate from the operator"),
            t.in_machine("old-workers-0", "readlink").arg(KUBELET).prints("*kubelet-client-seedbed-*"),
        );
        t.wait_for(900, "the cluster renews its certificates as usual", || {
            let now = completed_renewals(t)?;
            ensure(!now.is_subset(&earlier), now)
        });
    }
}

/// Returns the UIDs of their `ClusterUpgrade` objects. The cluster's conditions do not show the end of a renewal on a slow computer, where
/// the next one is already due by then.
fn completed_renewals(t: &Terminal) -> Result<BTreeSet<String>, String> {
    let upgrades = t.seed("get clusterupgrades --output json").json()?;
    let is_completed =
        |it: &&Value| it["spec"]["renewCertificates"] == true && it["status"]["phase"] == "Done";
    let completed = upgrades["items"].as_array().into_iter().flatten().filter(is_completed);
    Ok(completed.map(|upgrade| upgrade["metadata"]["uid"].to_string()).collect())
}

fn expiry(t: &Terminal, machine: &str, file: &str) -> Timestamp {
    x509::expiry(t, &t.in_machine(machine, "openssl x509 -in").arg(file).text())
}
