//! Changes the settings of a running control plane.

mod cluster;
pub mod fields;
mod issuers;

use std::collections::BTreeSet;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;

use self::cluster::{Cluster, kubeadm_patch};
use crate::harness::Computer;
use crate::terminal::ensure;
use crate::{versions, x509};

pub fn change_is_applied_or_rolled_back(computer: &mut Computer) {
    let t = &computer.terminal;
    let dev = Cluster::create(t, "");
    let etcd = dev.on_node("pgrep --exact etcd");
    let pid = etcd.text();
    dev.change("an audit log and another name", "{apiServer: {audit: {}, extraSANs: [api.example.test]}}");
    t.check("the certificate has the name", dev.has_name("api.example.test"));
    dev.unknown_plugin_is_rolled_back();
    t.wait_for(20, "requests are still in the audit log", || dev.is_audited());
    t.check("etcd was not restarted", etcd.prints(&pid));
    dev.delete();
}

pub fn three_nodes_lose_no_write(computer: &mut Computer) {
    let t = &computer.terminal;
    let dev = Cluster::create(t, "--control-planes 3");
    let acknowledged = write_during(&dev, || {
        dev.change("an audit log, and encryption", "{apiServer: {audit: {}, encryptionAtRest: {}}}");
        t.wait_for(20, "requests are in the audit log", || dev.is_audited());
        t.check("an older Secret is encrypted", dev.is_encrypted(1));
        dev.change("another name", "{apiServer: {extraSANs: [api.example.test]}}");
        t.check("all certificates have the name", dev.has_name("api.example.test"));
        dev.change("another key", "{apiServer: {encryptionAtRest: {keyGeneration: 2}}}");
        t.check("the Secret is encrypted with the new key", dev.is_encrypted(2));
        t.check(
            "the old key is gone",
            dev.on_node("grep -o 'generation-[0-9]*' /etc/seedbed/api-server/encryption.json")
                .prints("generation-2"),
        );
        dev.unknown_plugin_is_rolled_back();
    });
    let found = dev.kubectl("get secrets --output name").text().lines().map(str::to_owned).collect();
    t.check("the client has written", ensure(!acknowledged.is_empty(), "no acknowledged write"));
    let missing: Vec<_> = acknowledged.difference(&found).collect();
    t.check(
        &format!("none of its {} writes is missing", acknowledged.len()),
        ensure(missing.is_empty(), &missing),
    );

    t.seed("delete devmachine dev-cp-0").run();
    t.wait_for(600, "a new control plane node joins", || {
        t.seed("get devmachine dev-cp-0").condition("Ready").prints("True *")
    });
    t.wait_for(60, "the node has the committed settings", || dev.has_name("api.example.test"));
    dev.delete();
}

/// Creates a Secret each second while `changes` runs. Returns the names of those that the API server has acknowledged.
fn write_during(dev: &Cluster<'_>, changes: impl FnOnce()) -> BTreeSet<String> {
    thread::scope(|scope| {
        // A failed check drops the sender too, so the writer always ends.
        let (running, ended) = mpsc::channel::<()>();
        let writer = scope.spawn(move || {
            let mut acknowledged = BTreeSet::new();
            for row in 0..3000 {
                let create = dev
                    .kubectl(&format!("create secret generic row-{row} --from-literal key=value"))
                    .words("--request-timeout 3s --output name");
                acknowledged.extend(create.output().ok());
                if ended.recv_timeout(Duration::from_secs(1)) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
            }
            acknowledged
        });
        changes();
        drop(running);
        writer.join().unwrap()
    })
}

pub fn change_together_with_the_version(computer: &mut Computer) {
    let t = &computer.terminal;
    let new = versions::default();
    let dev = Cluster::create(t, &format!("--version {}", versions::previous()));
    dev.change(
        &format!("a feature gate that {new} no longer has"),
        "{featureGates: {SizeMemoryBackedVolumes: true}}",
    );
    dev.change(
        "the new version, without the gate and with encryption",
        &format!("{{version: {new}, featureGates: null, apiServer: {{encryptionAtRest: {{}}}}}}"),
    );
    t.check(
        "each change was one upgrade",
        t.seed("get clusterupgrades").field("{.items[*].status.phase}").prints("Done Done"),
    );
    t.check(
        "the node is upgraded",
        dev.kubectl("get node dev-cp-0").field("{.status.nodeInfo.kubeletVersion}").prints(&new),
    );
    t.check("the Secret is encrypted", dev.is_encrypted(1));
    dev.change("no encryption", "{apiServer: null}");
    t.check("the Secret is not encrypted", dev.stores_secret_like("*readable*"));
    dev.delete();
}

pub fn certificates_are_renewed(computer: &mut Computer) {
    let t = &computer.terminal;
    let dev = Cluster::create(t, "");
    let expiry = |port: u16| {
        // etcd rejects a client without a certificate, but only after it has sent its own.
        let handshake =
            dev.on_node("sh -c").arg(format!("openssl s_client -connect 127.0.0.1:{port} || true"));
        x509::expiry(t, &handshake.text())
    };
    dev.change(
        "certificates for nine minutes",
        &kubeadm_patch("ClusterConfiguration", "certificateValidityPeriod: 9m"),
    );
    let first = expiry(6443);
    t.check(
        "the API server has such a certificate",
        ensure(first <= Timestamp::now() + Duration::from_mins(9), first),
    );
    t.wait_for(720, "the certificates are renewed", || {
        t.seed("get clusterupgrade dev-certificates").field("{.status.phase}").prints("Done")
    });
    for port in [6443, 2379] {
        let renewed = expiry(port);
        t.check(
            &format!("port {port} has a new certificate"),
            ensure(renewed > first + Duration::from_mins(1), renewed),
        );
    }
    dev.delete();
}
