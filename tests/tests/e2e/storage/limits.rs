//! Where a volume can go, how many fit, and whose they are.

use serde_json::{Value, json};

use super::cluster::{Cluster, claim, pod};
use crate::harness::Computer;

const IN_A: &str = "dev-workers-0";
const IN_B: &str = "dev-workers-1";

pub fn hold(computer: &mut Computer) {
    let dev = Cluster::create(&computer.terminal, "--workers 2 --zones 2");
    zones_and_shared_volumes(dev);
    quota_and_many_volumes(dev);
    retained_volume_stays_with_its_cluster(dev);
    volume_of_a_retained_cluster_is_copied(dev);
}

fn zones_and_shared_volumes(dev: Cluster<'_>) {
    let t = dev.t;
    dev.start(&[
        claim("zonal", None, "64Mi"),
        claim("shared", Some("seedbed-shared"), "64Mi"),
        pod("a", IN_A, &["shared"]),
        pod("b", IN_B, &["shared", "zonal"]),
    ]);
    dev.shell("b", "echo kept | tee /zonal/file /shared/file").run();
    t.check("the other zone reads the shared volume", dev.shell("a", "cat /shared/file").prints("kept"));
    t.check("a snapshot freezes it once", t.seedbed("snapshot create dev both --timeout 3").output());
    dev.apply(&[pod("elsewhere", IN_A, &["zonal"])]);
    dev.wait_for_event("PersistentVolume's node affinity");

    t.check("a typo lists the zones", t.seedbed("zone halt dev c").refuses("*its zones are a, b*"));
    t.check("a zone is isolated", t.seedbed("zone isolate dev b").screen());
    t.seedbed("zone rejoin dev b").run();
    t.seedbed("zone halt dev b").run();
    t.check(
        "only its node is off",
        t.seed("get devmachines").field("{.items[*].status.powerState}").prints("Running Running Off"),
    );
    dev.shell("a", "echo more >>/shared/file").run();
    t.seedbed("zone start dev b").run();
    t.wait_for(300, "the zone returns with its volumes", || {
        dev.shell("b", "cat /zonal/file /shared/file").prints("kept\nkept\nmore")
    });
    dev.kubectl("delete pods --all").run();
}

fn quota_and_many_volumes(dev: Cluster<'_>) {
    let t = dev.t;
    t.edit("hypervisorhost local", "{storagePerCluster: 1Gi}").run();
    let names: Vec<_> = (0..24).map(|number| format!("many-{number}")).collect();
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    let objects: Vec<_> =
        names.iter().map(|name| claim(name, None, "64Mi")).chain([pod("many", IN_A, &names)]).collect();
    dev.apply(&objects);
    dev.wait_for_event("64Mi of storage is needed, but the cluster has 0Mi left of its quota of 1.0Gi");
    dev.wait_for_condition("VolumesReady", "False *storagePerCluster*");
    t.edit("hypervisorhost local", "{storagePerCluster: 1Pi}").run();
    dev.start(&objects[24..]);
    t.check("a node has 24 volumes", dev.shell("many", "grep -c ' /many-.* ext4' /proc/mounts").prints("24"));
    dev.apply(&[claim("huge", Some("seedbed-shared"), "900Ti")]);
    dev.wait_for_event("but the host has * left");
    dev.kubectl("delete pod many").run();
    dev.kubectl("delete pvc huge shared").args(&names).run();
}

/// Returns a `PersistentVolume` for an existing volume, its claim and its pod.
fn adoption(handle: &str, node: &str) -> [Value; 3] {
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "found"}, "spec": {
        "capacity": {"storage": "64Mi"}, "accessModes": ["ReadWriteOnce"], "persistentVolumeReclaimPolicy": "Delete",
        "csi": {"driver": "csi.seedbed.dev", "volumeHandle": handle},
    }});
    [volume, claim("found", Some(""), "64Mi"), pod("finder", node, &["found"])]
}

fn retained_volume_stays_with_its_cluster(dev: Cluster<'_>) {
    let t = dev.t;
    let name = dev.kubectl("get pvc zonal").field("pv/{.spec.volumeName}").text();
    let handle = dev.kubectl("get").arg(&name).field("{.spec.csi.volumeHandle}").text();
    dev.kubectl("patch")
        .args([&name, "--patch", r#"{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}"#])
        .run();
    dev.kubectl("delete pvc/zonal").arg(&name).run();
    t.wait_for(60, "the retained volume is listed", || {
        t.seedbed("cluster describe dev").prints(&format!("*{handle}*Detached*64Mi, not claimed*"))
    });

    t.seedbed("cluster create other --no-default-addons --addon seedbed-csi").run();
    let other = Cluster { t, name: "other" };
    other.apply(&adoption(&handle, "other-cp-0"));
    other.wait_for_event(&format!("FailedAttachVolume*this cluster has no {handle}"));
    t.edit("devcluster other", "{addons: []}").run();
    other.wait_for_condition("AddonsReady", "False *seedbed-csi was not removed*");
    t.seed("delete devcluster other").run();

    dev.start(&adoption(&handle, IN_B));
    t.check("its own cluster can use it again", dev.shell("finder", "cat /found/file").prints("kept"));
    dev.kubectl("delete pods,pvc --all").run();
    dev.wait_until_empty();
}

/// Follows the steps in the guide.
fn volume_of_a_retained_cluster_is_copied(dev: Cluster<'_>) {
    let t = dev.t;
    t.seedbed("cluster create old --no-default-addons --addon seedbed-csi").run();
    let old = Cluster { t, name: "old" };
    old.start(&[claim("data", Some("seedbed"), "64Mi"), pod("writer", "old-cp-0", &["data"])]);
    old.shell("writer", "echo retained >/data/file").run();
    let handle = old.kubectl("get pv").field("{.items[0].spec.csi.volumeHandle}").text();
    t.edit("devcluster old", "{deletionPolicy: Retain}").run();
    t.seedbed("cluster delete old --yes").run();
    let listed = |field: &str| {
        t.seed("get hypervisorhost local").field(&format!("{{.status.retainedVolumes[*].{field}}}"))
    };
    t.wait_for(120, "the host lists the volume", || listed("handle").prints(&handle));

    t.seedbed("run virsh shutdown default.old-cp-0").run();
    t.wait_for(180, "the retained machine is off", || {
        t.seedbed("run virsh domstate default.old-cp-0").prints("shut off*")
    });
    let network = t.seedbed("run virsh net-info default.dev").text();
    let prefix = network.rsplit(" sb").next().unwrap().trim();
    let file = listed("name").text();
    let copy = format!("{prefix}-{}", file.split_once('-').unwrap().1);
    let pool = t.seed("get hypervisorhost local").field("{.spec.libvirt.storagePool}").text();
    t.seedbed("run virsh vol-clone --pool").args([pool, file, copy]).run();
    dev.start(&adoption(&handle, IN_A));
    t.check("another cluster has its data", dev.shell("finder", "cat /found/file").prints("retained"));
}
