//! The job that starts a node from the disks of a snapshot.

use std::fs;

use seedbed_guest_jobs::certificates::Renewal;
use seedbed_guest_jobs::former_endpoints::FormerEndpoints;
use seedbed_guest_jobs::job::JobFiles;
use seedbed_guest_jobs::resume::{self, Location, READDRESS_PHASE, Restart, Resume, Role, notice};
use seedbed_pki::IssuedCertificate;

use super::etcd;
use super::guest::{Guest, Job, NOTHING, interrupt_everywhere};

/// The pods run while the file `running` exists.
const CTR: &str = r#"case "$*" in
  *"images mount "*) cp -r "$ROOT/image/." "${@: -1}" ;;
  *"tasks ls --quiet" | *"containers ls "*) echo pod ;;
  *"tasks ls") [ ! -e "$ROOT/running" ] || echo 'pod 1 RUNNING' ;;
  *"tasks kill --all "*) rm -f "$ROOT/running" && : >"$ROOT/killed-all" ;;
  *"tasks kill "*) rm -f "$ROOT/running" ;;
esac
"#;
const SYSTEMCTL: &str = r#"case "$*" in
  "start kubelet.service") : >"$ROOT/running" ;;
  kill*) exit 1 ;;
esac
"#;
const MV: &str = r#"if [[ $* == *"/etcd/member"* ]] && [ -e "$ROOT/running" ]; then : >"$ROOT/violated"; fi
exec /bin/mv "$@"
"#;
/// Stands for the etcd that the job runs for a moment.
const UNSHARE: &str = r#"mkdir -p "$ROOT/proc/$$/net"
echo ':094B ' >"$ROOT/proc/$$/net/tcp"
exec /bin/sleep 600 >/dev/null
"#;
/// A certificate is the list of its names.
const OPENSSL: &str = r#"case "$*" in
  *"-ext subjectAltName") printf 'Names:\n%s\n' "$(<"$3")" ;;
  "x509 -req "*) sed -n 's/^subjectAltName=//p' "${@: -1}" >"${@: -3:1}" ;;
esac
"#;
/// Stands for the etcd of the first control plane node. The file `member` has the state of this node in it.
const ETCDCTL: &str = r#"case "$*" in
  *" get /seedbed/resumed-by "*) echo operation ;;
  *" member list") echo '1, started, demo-cp-1, https://10.0.1.2:2380, , false' && cat "$ROOT/member" ;;
  *" member add "*) echo '2, unstarted, , https://10.0.1.1:2380, , true' >>"$ROOT/member" ;;
  *" member promote 2")
    echo '2, started, demo-cp-0, https://10.0.1.1:2380, , false' >"$ROOT/member"
    [ -e "$ROOT/var/lib/etcd/member" ] || { mkdir "$ROOT/var/lib/etcd/member" && printf joined >"$ROOT/var/lib/etcd/member/token"; }
    ;;
esac
"#;
/// Stands for the JSON interface of etcd. The file `revision` has its revision.
const CURL: &str = r#"url=${*: -1}
case $url in
  */kv/put*)
    count=${url##*-}
    revision=$(($(<"$ROOT/revision") + ${count%]}))
    echo "$revision" >"$ROOT/revision"
    echo "{\"header\":{\"revision\":\"$revision\"}}"
    ;;
  */kv/compaction) echo "compact ${*: -2:1}" >>"$ROOT/steps" ;;
esac
"#;
const CERTIFICATES: [&str; 3] = ["apiserver", "etcd/server", "etcd/peer"];

/// A node of a cluster in 10.0.1.0/24.
#[derive(Debug, Clone, Copy)]
pub struct Start {
    pub role: Role,
    /// Whether the snapshot was taken in 10.0.0.0/24.
    pub is_clone: bool,
    pub restart: Restart,
}

impl Job for Start {
    fn render(self, _: &Guest) -> JobFiles {
        let location = |network: &str| Location {
            node_cidr: format!("{network}.0/24"),
            endpoint: format!("{network}.9"),
            ingress_domain: "demo.test".into(),
        };
        let input = Resume {
            restart: self.restart,
            role: self.role,
            machine: "machine".into(),
            operation: "operation".into(),
            node: "demo-cp-0".into(),
            address: [10, 0, 1, 1].into(),
            api_server: [10, 0, 1, 9].into(),
            etcd_address: [10, 0, 1, 2].into(),
            control_planes: 3,
            mounts: Vec::new(),
            former_endpoints: FormerEndpoints::default(),
            server_name: None,
            old: location(if self.is_clone { "10.0.0" } else { "10.0.1" }),
            new: location("10.0.1"),
        };
        let kubelet = IssuedCertificate { cert_pem: String::new(), key_pem: String::new() };
        resume::render(&input, &Renewal { token: "t", kubelet: &kubelet })
    }
}

fn prepare(guest: &Guest) {
    etcd::install(guest);
    for (name, text) in [
        ("ctr", CTR),
        ("systemctl", SYSTEMCTL),
        ("mv", MV),
        ("unshare", UNSHARE),
        ("openssl", OPENSSL),
        ("etcdctl", ETCDCTL),
        ("nsenter", "echo '\"Revision\" : 7'\n"),
        ("ip", "[ \"$1\" = route ] || echo eth0\n"),
        ("kubectl", "echo 'controlPlaneEndpoint: 10.0.1.9:6443'\n"),
        // The job probes ports through it.
        ("timeout", NOTHING),
    ] {
        guest.program(&format!("fake/{name}"), text);
    }
    guest.put("running", "");
    guest.put("member", "");
    guest.put("proc/sys/kernel/hostname", "demo-cp-0");
    guest.put("etc/kubernetes/admin.conf", "server: https://10.0.0.9:6443\n");
    // The others would only repeat the same commands.
    for name in ["kube-controller-manager", "kube-scheduler"] {
        fs::remove_file(guest.0.path().join(format!("etc/kubernetes/manifests/{name}.yaml"))).unwrap();
    }
    for name in CERTIFICATES {
        guest.put(&format!("etc/kubernetes/pki/{name}.crt"), "IP:10.0.0.1");
    }
    for name in [notice::SYSTEM, notice::CLUSTER_INFO, notice::APPLICATIONS] {
        guest.put(&format!("run/seedbed/t/{name}"), "");
    }
}

fn reboot(guest: &Guest) {
    guest.put("running", "");
    etcd::start(guest);
}

#[test]
fn first_node_of_a_clone_survives_a_power_cut_at_any_command() {
    let job = Start { role: Role::First, is_clone: true, restart: Restart::All };
    let undisturbed = Guest::upgraded();
    prepare(&undisturbed);
    let log = String::from_utf8(undisturbed.run(job, None).stdout).unwrap();
    assert!(log.contains(&format!("seedbed: phase {READDRESS_PHASE}\n")), "{log}");
    let files = undisturbed.files("etc/kubernetes");
    assert!(files.values().all(|text| text.contains("10.0.1.") && !text.contains("10.0.0.")), "{files:?}");

    interrupt_everywhere(job, prepare, reboot, |guest, what| {
        etcd::assert_rebuilt(guest, "machine", what);
        assert_eq!(guest.files("etc/kubernetes"), files, "{what}");
        assert!(!guest.has("violated"), "etcd was running when its data was moved: {what}");
    });
}

#[test]
fn other_control_plane_node_joins_after_a_power_cut_at_any_command() {
    interrupt_everywhere(
        Start { role: Role::ControlPlane, is_clone: false, restart: Restart::All },
        prepare,
        reboot,
        |guest, what| {
            assert_eq!(guest.read(etcd::TOKEN), "joined", "{what}");
            let members =
                "--initial-cluster=demo-cp-1=https://10.0.1.2:2380,demo-cp-0=https://10.0.1.1:2380\n";
            assert!(guest.read(etcd::MANIFEST).contains(members), "{what}");
        },
    );
}

#[test]
fn node_with_its_memory_compacts_past_the_last_revision_and_keeps_its_pods() {
    let guest = Guest::upgraded();
    prepare(&guest);
    guest.put("revision", "100");
    guest.program("fake/curl", CURL);
    guest.program("fake/pkill", r#"echo "$2" >>"$ROOT/steps""#);
    guest.program("fake/ss", r#"echo disconnect >>"$ROOT/steps""#);
    guest.program("fake/ctr", r#"echo "ctr $*" >>"$ROOT/steps""#);
    guest.succeeds(Start { role: Role::First, is_clone: false, restart: Restart::None { revision: 5000 } });
    assert_eq!(guest.read("steps"), "STOP\ndisconnect\ncompact {\"revision\": \"5002\"}\nCONT\n");
}

#[test]
fn etcd_is_rebuilt_beside_the_pods_of_a_node_with_its_memory() {
    for (restart, kills_all) in [(Restart::ControlPlane, false), (Restart::All, true)] {
        let guest = Guest::upgraded();
        prepare(&guest);
        guest.succeeds(Start { role: Role::First, is_clone: false, restart });
        assert_eq!(guest.read(etcd::TOKEN), "machine");
        assert!(!guest.has("violated"), "etcd was running when its data was moved");
        assert_eq!(guest.has("killed-all"), kills_all);
    }
}
