//! The replacement of the control plane, and its rollback.

use std::net::TcpListener;
use std::thread;
use std::time::Duration;

use seedbed_guest_jobs::upgrade::UpgradeJob;

use super::guest::{COMPONENTS, Guest, Running, interrupt_everywhere, until};

#[test]
fn control_plane_rollback_survives_interruption() {
    let nothing = |_: &Guest| {};
    interrupt_everywhere(UpgradeJob::RollbackControlPlane, nothing, nothing, |guest, what| {
        for text in guest.manifests() {
            assert!(text.contains(":old"), "{what}: {text}");
        }
        assert_eq!(guest.read("configuration"), "old", "{what}");
        assert!(!guest.has("behind"), "{what}: the mirror pods are out of date");
        assert!(!guest.has("newer"), "{what}: a component was newer than the API server");
        assert!(!guest.has("early"), "{what}: a component started before the API server responded");
    });
}

/// Like the real kubeadm, it prints the manifests in a dry run, makes the remaining changes, and waits for the mirror pods.
const KUBEADM: &str = r#"manifests=$ROOT/etc/kubernetes/manifests
case "$*" in
  *" phase control-plane "*" --dry-run")
    echo '[dryrun] Would perform action GET on resource "configmaps"'
    printf '[dryrun] Would upgrade your static Pod-hosted control plane to version "v-new"'
    for name in kube-apiserver kube-controller-manager kube-scheduler; do
      echo "[dryrun] Would write file \"/etc/kubernetes/manifests/$name.yaml\" with content:"
      sed 's/:old/:new/' "$ROOT/var/lib/seedbed/upgrades/u/saved/kubernetes/manifests/$name.yaml"
    done
    echo '[dryrun] Finished'
    ;;
  *" phase control-plane "*)
    if [ -e "$ROOT/behind" ]; then touch "$ROOT/waits-in-vain"; fi
    if grep -q :old "$manifests"/kube-*.yaml; then touch "$ROOT/left"; fi
    ;;
esac
"#;

/// Prepares a control plane node of the old version with the preloaded binaries of the new one.
fn to_be_upgraded(guest: &Guest) {
    const HOME: &str = "var/lib/seedbed/upgrades/u";
    for name in COMPONENTS {
        let manifest = format!("manifests/{name}.yaml");
        let old = guest.read(&format!("{HOME}/saved/kubernetes/{manifest}"));
        guest.put(&format!("etc/kubernetes/{manifest}"), &old);
    }
    guest.program(&format!("{HOME}/bin/kubeadm"), KUBEADM);
}

#[test]
fn control_plane_upgrade_survives_interruption() {
    let nothing = |_: &Guest| {};
    interrupt_everywhere(UpgradeJob::ControlPlane, to_be_upgraded, nothing, |guest, what| {
        let [etcd, rest @ ..] = &guest.manifests()[..] else { panic!("{what}") };
        assert!(etcd.contains(":old"), "{what}: {etcd}");
        for text in rest {
            assert!(text.ends_with(":new\n"), "{what}: {text}");
        }
        assert_eq!(guest.read("configuration"), "new\n", "{what}");
        for (file, meaning) in [
            ("early", "a component started before the API server of its version responded"),
            ("left", "kubeadm found old manifests"),
            ("waits-in-vain", "kubeadm started before the mirror pods were up to date"),
            ("var/lib/seedbed/upgrades/u/next", "manifests are left"),
            ("var/lib/seedbed/upgrades/u/next.part", "manifests are left"),
        ] {
            assert!(!guest.has(file), "{what}: {meaning}");
        }
    });
}

/// A feature gate can be locked in the new version, and not in the one that it emulates.
#[test]
fn settings_that_need_emulation_fail_before_commit() {
    let guest = Guest::upgraded();
    to_be_upgraded(&guest);
    guest.put("locked", "");
    let log = guest.fails(UpgradeJob::ControlPlane);
    for part in [
        "kube-apiserver v-new rejects its settings when it does not emulate 1.35: ",
        "cannot set feature gate Fancy to false, feature is locked to true;",
        "in the spec of the DevCluster",
    ] {
        assert!(log.contains(part), "{part}: {log}");
    }
}

/// kubeadm waits until the mirror pod changes. If the mirror pod is out of date, that never happens.
#[test]
fn etcd_upgrade_waits_for_mirror_pods() {
    let guest = Guest::upgraded();
    guest.program("var/lib/seedbed/upgrades/u/bin/kubeadm", KUBEADM);
    guest.put("behind", "");
    guest.succeeds(UpgradeJob::Etcd);
    assert!(!guest.has("behind") && !guest.has("waits-in-vain"));
}

/// If the kubelet finds a static pod while it still removes the old pod of that name, it retries only after ten seconds.
#[test]
fn api_server_manifest_waits_for_removal_of_old_pod() {
    let guest = Guest::upgraded();
    // The kubelet removes the pod while the job sleeps for the fifth time without the manifest.
    guest.program(
        "fake/sleep",
        r#"[ -e "$ROOT/etc/kubernetes/manifests/kube-apiserver.yaml" ] || printf . >>"$ROOT/sleeps"
if grep -qsF ..... "$ROOT/sleeps"; then rm -rf "$ROOT/var/lib/kubelet/pods/last"; fi
"#,
    );
    guest.put("var/lib/kubelet/pods/last/containers/kube-apiserver/log", "");
    guest.succeeds(UpgradeJob::RollbackControlPlane);
    assert!(guest.read("etc/kubernetes/manifests/kube-apiserver.yaml").contains(":old"));
    assert!(!guest.has("unfinished"), "the manifest was written too early");
}

#[test]
fn lingering_api_server_is_killed_after_it_stops_listening() {
    let guest = Guest::upgraded();
    let listener = guest.listens();
    guest.put("lingers", "");
    let mut job = Running::start(&guest, UpgradeJob::RollbackControlPlane);
    until("no request to the API server", &mut || guest.has("unanswered"));
    // The API server must keep running while it listens.
    thread::sleep(Duration::from_secs(1));
    assert!(!guest.has("killed"), "the API server was killed while it listened");
    drop(listener);
    job.ends();
    assert_eq!(guest.read("killed"), "kube-apiserver\n");
}

/// kubeadm waits for mirror pods, which a kubelet that lost its connection would update only after a minute.
#[test]
fn kubelet_restarts_when_new_api_server_is_ready() {
    let guest = Guest::upgraded();
    guest.program(
        "var/lib/seedbed/upgrades/u/bin/kubeadm",
        "case \"$*\" in *--dry-run) exit ;; esac\ntouch \"$ROOT/waits\"\nuntil [ -e \"$ROOT/runs\" ]; do /bin/sleep 0.1; done\n",
    );
    // Slows down the background process, as on a busy machine: it can start after the API server stopped.
    guest.program("fake/grep", "/bin/sleep 0.5\nexec /bin/grep \"$@\"\n");
    let listener = guest.listens();
    let mut job = Running::start(&guest, UpgradeJob::ControlPlane);
    until("kubeadm was not called", &mut || guest.has("waits"));
    let address = listener.local_addr().unwrap();
    drop(listener);
    until("the API server was not killed", &mut || guest.has("killed"));
    thread::sleep(Duration::from_millis(500));
    assert!(!guest.has("runs"), "the kubelet restarted without an API server");
    let _next = TcpListener::bind(address).unwrap();
    job.ends();
}

/// The next upgrade requires that the control plane is Ready.
#[test]
fn snapshot_rollback_waits_for_control_plane() {
    let guest = Guest::upgraded();
    guest.program(
        "fake/kubectl",
        "touch \"$ROOT/waits\"\nuntil [ -e \"$ROOT/timeout\" ]; do /bin/sleep 0.1; done\nexit 1\n",
    );
    let mut job = Running::start(&guest, UpgradeJob::RollbackSnapshot);
    until("the job does not wait", &mut || guest.has("waits"));
    thread::sleep(Duration::from_millis(500));
    assert!(job.0.try_wait().unwrap().is_none(), "the job ended");
    guest.put("timeout", "");
    job.ends();
}
