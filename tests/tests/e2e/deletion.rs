//! Deletion of the cluster.

use seedbed_tests::TestContext;
use seedbed_tests::fixtures::{cluster, with};
use serde_json::json;

use super::environment::{
    CHANGE_TIMEOUT, CLUSTER, CREATION_TIMEOUT, POOL, list_domains, sample_manifest, seed_objects, wait_for,
    wait_until_ready,
};

/// Returns the host's volumes, except those of releases.
fn volumes(ctx: &TestContext) -> Vec<String> {
    let text = ctx.env.virsh(&["vol-list", "seedbed"]).unwrap();
    let names = text.lines().filter_map(|line| line.split_whitespace().next());
    names
        // Images, the directory through which container machines read them, and that of the placeholder belong to the host.
        .filter(|name| !name.starts_with("seedbed-base-") && !["shared", "used-outside"].contains(name))
        .map(str::to_owned)
        .collect()
}

fn networks(ctx: &TestContext) -> Vec<String> {
    let text = ctx.env.virsh(&["net-list", "--all", "--name"]).unwrap();
    text.lines().map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

/// Deletes the cluster with `kubectl delete -f` and checks that nothing is left.
pub async fn leaves_nothing(ctx: TestContext) {
    let seed = seed_objects(&ctx);
    // Other instances can have machines of the same names. The names of volumes contain the UID of their machine, and the ID of a
    // container is that of its process.
    let machines = seed.list("DevMachine", "").await;
    let uids: Vec<&str> =
        machines.iter().map(|machine| machine["metadata"]["uid"].as_str().unwrap()).collect();
    let with_id = |name: String| (ctx.env.virsh(&["domid", &name]).unwrap().trim().to_owned(), name);
    let domains: Vec<(String, String)> = list_domains(&ctx).into_iter().map(with_id).collect();
    assert!(!uids.is_empty() && !domains.is_empty(), "the cluster has no machines");
    ctx.env
        .kubectl(&["delete", "--ignore-not-found", "--wait=false", "-f", sample_manifest().to_str().unwrap()])
        .unwrap();
    wait_for(&ctx, CHANGE_TIMEOUT, "cluster, pool and machines are deleted", async || {
        let mut left = Vec::new();
        for (kind, name) in [("DevCluster", CLUSTER), ("NodePool", POOL)] {
            left.extend(
                seed.find(kind, name)
                    .await
                    .map(|object| seedbed_tests::objects::describe_conditions(&object)),
            );
        }
        let machines = seed.list("DevMachine", "").await.len();
        if left.is_empty() && machines == 0 { Ok(()) } else { Err(format!("{machines} machines; {left:?}")) }
    })
    .await;
    assert_eq!(list_domains(&ctx), Vec::<String>::new());
    assert_eq!(networks(&ctx), Vec::<String>::new());
    assert_eq!(volumes(&ctx), Vec::<String>::new());
    for kind in ["Secret", "ConfigMap"] {
        let left: Vec<String> = seed.list(kind, "").await.iter().map(super::environment::name).collect();
        assert_eq!(left, Vec::<String>::new(), "{kind}");
    }
    // Upgrades that a user created are not deleted.
    let mut generated = seed.list("ClusterUpgrade", "").await;
    generated.retain(|upgrade| !upgrade["metadata"]["ownerReferences"].is_null());
    let left: Vec<String> = generated.iter().map(super::environment::name).collect();
    assert_eq!(left, Vec::<String>::new(), "ClusterUpgrade");
    let output = |program: &str, arguments: &[&str]| {
        let output = ctx.env.seed_cluster.command(program).args(arguments).output().unwrap();
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let processes = output("ps", &["-ww", "-eo", "pid,args"]);
    let loop_devices = output("losetup", &["--list", "--noheadings", "--output", "BACK-FILE"]);
    for uid in uids {
        assert!(!processes.contains(uid), "a machine is still running: {processes}");
        assert!(!loop_devices.contains(uid), "{loop_devices}");
    }
    for (id, name) in domains {
        let is_machine = |line: &&str| line.split_whitespace().next() == Some(&id) && line.contains(&name);
        assert_eq!(processes.lines().find(is_machine), None, "a machine is still running");
        // libvirt leaves an empty cgroup in systemd's hierarchy, which `make down` deletes.
        let pattern = format!("*-{id}-{name}*");
        let groups = output("find", &["/sys/fs/cgroup", "-name", &pattern, "-not", "-path", "*/systemd/*"]);
        assert_eq!(groups, "", "cgroups are left");
    }
}

/// Deletes a cluster with the deletion policy `Retain`. Its machine must keep running.
pub async fn retained_cluster_keeps_running(ctx: TestContext) {
    let seed = seed_objects(&ctx);
    let retain = json!({"spec": {"deletionPolicy": "Retain"}});
    seed.create(with(cluster("kept", "local"), &retain)).await.unwrap();
    wait_until_ready(&ctx, CREATION_TIMEOUT, "DevCluster", "kept").await;
    let uuid = ctx.env.virsh(&["domuuid", "default.kept-cp-0"]).unwrap();
    seed.delete("DevCluster", "kept").await;
    seed.wait_until_deleted(CHANGE_TIMEOUT, "DevCluster", "kept").await;
    assert_eq!(seed.list("DevMachine", "").await.len(), 0);
    assert_eq!(ctx.env.virsh(&["domuuid", "default.kept-cp-0"]).unwrap(), uuid);
    assert_eq!(ctx.env.virsh(&["domstate", "default.kept-cp-0"]).unwrap().trim(), "running");
    seed.get("Secret", "kept-kubeconfig").await;
    let events = seed.list("Event", "").await;
    let published = events.iter().any(|e| e["reason"] == "Retained" && e["regarding"]["name"] == "kept");
    assert!(published, "no event says that the machines are retained");
    let child = super::environment::child_cluster(&ctx, "kept").await;
    assert_eq!(child.list("Node", "").await.len(), 1, "the cluster no longer works");
}
