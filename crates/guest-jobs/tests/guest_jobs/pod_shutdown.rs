//! Installs the unit that stops pods in a temporary directory, and runs its script with a fake `ctr` and real processes.

use std::{fs, os::unix::fs::MetadataExt, process::Command};

use seedbed_guest_jobs::pod_shutdown::install_script;

/// Each container is a process. `slow` needs longer than the grace period of `deaf`, which ignores its signal.
const NODE: &str = r#"
bash -c 'trap "" TERM; exec sleep 60' & echo $! >deaf
bash -c 'trap "sleep 2.5; echo slow ended >>calls; exit" USR1; while sleep 0.1; do :; done' & echo $! >slow
sleep 60 & echo $! >dns
bash -c 'trap "" TERM; exec sleep 60' & echo $! >api
declare -A stored=(
  [deaf]='{"io.kubernetes.pod.terminationGracePeriod":"1"},"StopSignal":""'
  [slow]='{"io.kubernetes.pod.terminationGracePeriod":"30"},"StopSignal":"SIGUSR1"')
ctr() {
  case $* in
    'containers ls'*'!=kube-system') printf 'deaf\nslow\n' ;;
    'containers ls'*'==kube-apiserver') echo api ;;
    'containers ls'*) echo dns ;;
    'containers info'*) printf '"io.cri-containerd.container.metadata": {\n"value": "%s"\n}\n' "$(base64 -w0 <<<"${stored[$3]:-}")" ;;
    'tasks ls') for id in deaf slow dns api; do echo "$id $(<$id) RUNNING"; done ;;
    'tasks kill'*) echo "${*: -2}" >>calls && kill -s "${*: -2:1}" "$(<"${*: -1}")" ;;
  esac
}
(. etc/seedbed/stop-pods) &
wait
"#;

/// A control plane node without containers, in a cluster with `$count` such nodes.
const CONTROL_PLANE: &str = r#"
mkdir -p etc/kubernetes/manifests && echo '    - --advertise-address=192.0.2.10' >etc/kubernetes/manifests/kube-apiserver.yaml
ctr() { :; }
timeout() { echo "${*: -4}" >>calls && for _ in $(seq "$count"); do printf '{"kubeletVersion":"v1.35.4"}'; done; }
. etc/seedbed/stop-pods
"#;

/// Installs the unit, runs the script that uses it, and returns the calls that this has recorded.
fn calls_of(node: &str) -> String {
    let root = tempfile::tempdir().unwrap();
    let install = install_script().replace("path='/", "path='").replace("/etc/kubernetes", "etc/kubernetes");
    let script = format!("systemctl() {{ [[ $* != *is-active* ]]; }}\n({install})\n{node}");
    Command::new("timeout").args(["50", "bash", "-c", &script]).current_dir(&root).output().unwrap();
    fs::read_to_string(root.path().join("calls")).unwrap()
}

#[test]
fn only_a_single_control_plane_node_releases_the_lease() {
    let deletion = "https://192.0.2.10:6443 delete --raw /apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager";
    for (nodes, is_released) in [(0, false), (1, true), (3, false)] {
        let calls = calls_of(&format!("count={nodes}\n{CONTROL_PLANE}"));
        assert_eq!(calls.contains(deletion), is_released, "{calls}");
    }
}

#[test]
fn each_container_gets_its_own_signal_and_grace_period() {
    let calls = calls_of(NODE);
    let mut calls: Vec<_> = calls.lines().collect();
    assert_eq!(calls.split_off(4), ["SIGTERM dns", "SIGTERM api", "SIGKILL api"], "{calls:?}");
    calls.sort_unstable();
    assert_eq!(calls, ["SIGKILL deaf", "SIGTERM deaf", "SIGUSR1 slow", "slow ended"]);
}

#[test]
fn node_of_an_earlier_release_gets_the_current_script() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("etc/seedbed/stop-pods");
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, "# an earlier script\n").unwrap();
    // Its unit is already active.
    let script = format!(
        "systemctl() {{ [[ $* = *is-active* ]]; }}\n{}",
        install_script().replace("path='/", "path='")
    );
    let install = || {
        assert!(Command::new("bash").args(["-c", &script]).current_dir(&root).status().unwrap().success());
        fs::metadata(&path).unwrap().ino()
    };
    let first = install();
    assert_eq!(fs::read_to_string(&path).unwrap(), include_str!("../../src/stop-pods.sh"));
    assert_eq!(install(), first, "the current script was replaced");
}
