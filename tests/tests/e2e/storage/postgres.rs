//! A `PostgreSQL` keeps every committed row, whatever happens to its node, its volume and its cluster.

use serde_json::{Value, json};

use super::cluster::{Cluster, OUT_OF_SERVICE, TOOLS, claim, load_tools};
use crate::harness::Computer;
use crate::terminal::{CommandLine, Terminal, ensure};
use crate::versions;

const PROGRAMS: &str = "cd /usr/lib/postgresql/*/bin";

#[derive(Clone, Copy)]
struct Database<'a> {
    cluster: Cluster<'a>,
    name: &'static str,
    rows: u32,
}

fn deployment(name: &str) -> Value {
    // fsGroup opens the directory to the group at each mount, which PostgreSQL refuses.
    let start = format!(
        "{PROGRAMS}; [ -e /data/db ] || ./initdb --data-checksums /data/db; chmod 700 /data/db; exec ./postgres -D /data/db -k /tmp"
    );
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": {
        "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"labels": {"app": name}}, "spec": {
            "securityContext": {"runAsUser": 999, "fsGroup": 999},
            "tolerations": [{"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 1}],
            "containers": [{"name": "main", "image": TOOLS, "command": ["busybox", "sh", "-ec", start], "volumeMounts": [{"name": "data", "mountPath": "/data"}]}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}],
        }},
    }})
}

impl<'a> Database<'a> {
    fn start(cluster: Cluster<'a>, class: Option<&str>) -> Self {
        load_tools(cluster.t);
        cluster.apply(&[claim("db", class, "1Gi"), deployment("db")]);
        let mut database = Self { cluster, name: "db", rows: 0 };
        cluster.t.wait_for(300, "PostgreSQL runs", || {
            database.sql("create table numbers (n int primary key)").output()
        });
        database.write();
        database
    }

    fn shell(self, line: &str) -> CommandLine {
        self.cluster.shell(&format!("deployment/{}", self.name), line)
    }

    fn sql(self, statement: &str) -> CommandLine {
        self.shell(&format!("{PROGRAMS}; ./psql -h /tmp -Atc '{statement}'"))
    }

    fn write(&mut self) {
        self.sql(&format!(
            "insert into numbers select generate_series({}, {})",
            self.rows + 1,
            self.rows + 1000
        ))
        .run();
        self.rows += 1000;
    }

    /// Checks the rows, and commits further ones, which are only in the write-ahead log when the next step begins.
    #[track_caller]
    fn has_rows(&mut self, when: &str) {
        let t = self.cluster.t;
        // This is less than the six minutes after which Kubernetes detaches a volume by force.
        let found = t.wait_for(300, "PostgreSQL responds", || {
            self.sql("select count(*), max(n) from numbers").output()
        });
        t.check(&format!("it has all rows {when}"), ensure(found == format!("{0}|{0}", self.rows), found));
        self.write();
    }

    fn node(self) -> String {
        self.cluster.kubectl("get volumeattachments").field("{.items[0].spec.nodeName}").text()
    }
}

pub fn survives_its_nodes(computer: &mut Computer) {
    let t = &computer.terminal;
    let dev = Cluster::create(t, &format!("--workers 2 --version {}", versions::previous()));
    let mut db = Database::start(dev, None);

    let node = db.node();
    dev.kubectl("drain --ignore-daemonsets").arg(&node).run();
    db.has_rows("after a drain");
    dev.kubectl("uncordon").arg(&node).run();

    let node = db.node();
    t.seedbed("node kill").arg(&node).run();
    db.has_rows("after a power cut");

    // PostgreSQL still runs on this node, and still has its volume mounted.
    let node = db.node();
    t.seedbed("node isolate").arg(&node).run();
    t.wait_for(240, "the new pod gets the error of production", || {
        dev.kubectl("describe pods").prints("*Pending*Multi-Attach error*")
    });
    dev.kubectl("taint node").args([&node, OUT_OF_SERVICE]).run();
    db.has_rows("after its node was declared out of service");
    t.check(
        "the old writer was powered off",
        t.seed("get events").prints(&format!("*PoweredOffForVolume*{node}*")),
    );
    t.seed("delete devmachine").arg(&node).words("--wait=false").run();

    let node = db.node();
    t.edit("nodepool dev-workers", "{replicas: 1, machine: {disk: 21Gi}}").run();
    t.wait_for(600, "the worker with the volume is replaced", || {
        t.seed("get devmachines --selector seedbed.dev/pool")
            .field("{.items[*].spec.machine.disk}")
            .prints("21Gi")
    });
    db.has_rows(&format!("after the replacement of {node}"));

    dev.wait_for_condition("Ready", "True *");
    dev.wait_for_condition("AddonsReady", "True *");
    t.seedbed("upgrade start dev --soak 5s --version").arg(versions::default()).run();
    db.has_rows("after an upgrade");
}

pub fn survives_snapshots(computer: &mut Computer) {
    let t = &computer.terminal;
    let dev = Cluster::create(t, "--addon snapshot-controller");
    dev.apply(&[json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "xfs"}, "provisioner": "csi.seedbed.dev",
        "parameters": {"csi.storage.k8s.io/fstype": "xfs"}, "allowVolumeExpansion": true,
    })]);
    let mut db = Database::start(dev, Some("xfs"));
    dev.expand("db", "2Gi");
    t.check("the file system has grown", db.shell("df -h /data").prints("* 1.9G *"));
    t.wait_for(180, "the kubelet reports the usage", || {
        dev.kubectl("get --raw /api/v1/nodes/dev-cp-0/proxy/metrics")
            .prints(r#"*kubelet_volume_stats_used_bytes{namespace="default",persistentvolumeclaim="db"}*"#)
    });
    db.has_rows("after an expansion");

    dev.apply(&[json!({
        "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot", "metadata": {"name": "early"},
        "spec": {"source": {"persistentVolumeClaimName": "db"}},
    })]);
    dev.kubectl("wait volumesnapshot/early --for=jsonpath={.status.readyToUse}=true --timeout=2m").run();
    let early = db.rows;
    db.write();
    t.seedbed("snapshot create dev first").run();
    let saved = db.rows;
    db.write();
    restore_volume_snapshot(dev, early);

    t.seedbed("snapshot restore first").run();
    db.rows = saved;
    db.has_rows("of the snapshot after a restore of the cluster");
    t.wait_for(60, "the later volume is gone", || volumes_on_host(t, 1));
    t.seedbed("cluster hibernate dev").run();

    t.seedbed("snapshot export first moved.tar").run();
    t.seedbed("snapshot import moved.tar").run();
    t.seedbed("cluster clone snapshot/moved try").run();
    t.seed("delete clustersnapshots --all").run();
    let clone = Cluster { t, name: "try" };
    let mut cloned = Database { cluster: clone, name: "db", rows: saved };
    cloned.has_rows("in a clone of the exported snapshot");
    cloned.write();
    restore_volume_snapshot(clone, early);

    t.seedbed("cluster wake dev").run();
    db.has_rows("and none of the clone after hibernation");
    t.seed("delete devcluster try").run();
    t.check("a deleted cluster leaves no volume", volumes_on_host(t, 1));
    t.edit("devcluster dev", "{deletionPolicy: Retain}").run();
    t.seed("delete devcluster dev").run();
    t.check("a retained cluster keeps its volume", volumes_on_host(t, 1));
}

fn restore_volume_snapshot(cluster: Cluster<'_>, rows: u32) {
    let mut restored = claim("restored", Some("xfs"), "2Gi");
    restored["spec"]["dataSource"] =
        json!({"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": "early"});
    cluster.apply(&[restored, deployment("restored")]);
    Database { cluster, name: "restored", rows }.has_rows("of the VolumeSnapshot");
}

fn volumes_on_host(t: &Terminal, count: usize) -> Result<(), String> {
    let pool = t.seed("get hypervisorhost local").field("{.spec.libvirt.storagePool}").output()?;
    let listed = t.seedbed("run virsh --connect lxc:///system vol-list").arg(pool).output()?;
    ensure(listed.lines().filter(|line| line.contains(".pv")).count() == count, listed)
}
