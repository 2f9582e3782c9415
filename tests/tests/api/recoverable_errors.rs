//! Errors that only the operator can detect. The status reports them, and the object recovers when the cause is
//! removed. Nothing is deleted.

use std::fs;

use seedbed_tests::fixtures::{
    VERSION, cluster, delete_clusters, ensure_release, fake_digest, host, namespace_with_host, pool, release,
    upgrade, wait_until_capacity_blocked, with,
};
use seedbed_tests::objects::{condition, describe_conditions};
use seedbed_tests::{Case, Objects, TestContext, eventually};
use serde_json::{Value, json};

/// Returns the cases of this module.
pub fn cases() -> Vec<Case> {
    let mut cases = vec![
        Case::new("recovers from: a missing host", missing_host),
        Case::new("recovers from: no host that takes the namespace", no_host_for_the_namespace),
        Case::new("recovers from: a missing release", missing_release),
        Case::new("recovers from: a reference to a release of another version", wrong_release_ref),
        Case::new("recovers from: a node CIDR that another cluster uses", node_cidr_in_use),
        Case::new("recovers from: a pod CIDR that overlaps the host's addresses", pod_cidr_overlaps_host),
        Case::new("recovers from: a host without a free node CIDR", no_free_node_cidr),
        Case::new("recovers from: a node CIDR of loopback addresses", loopback_node_cidr),
        Case::new("recovers from: a missing Secret or key for a file", missing_secret),
        Case::new("recovers from: a missing Secret for a file of a pool", missing_pool_secret),
        Case::new("recovers from: a missing cluster of a pool", pool_without_cluster),
        Case::new("recovers from: a missing cluster of an upgrade", upgrade_without_cluster),
        Case::new(
            "reports: a pool with the machine names of the control plane",
            pool_named_like_control_plane,
        ),
        Case::new("recovers from: an invalid patch of a pool", invalid_pool_patch),
        Case::new("recovers from: insufficient memory", insufficient_memory),
        Case::new("recovers from: an unreachable host", unreachable_host),
        Case::new("recovers from: a missing storage pool", missing_storage_pool),
        Case::new("recovers from: a foreign network with the cluster's name", foreign_network),
        Case::new("recovers from: a foreign domain with the machine's name", foreign_domain),
    ];
    cases.extend(invalid_patches().into_iter().map(|(name, patch, parts)| {
        Case::new(format!("recovers from: {name}"), move |ctx| invalid_patch(ctx, name, patch, parts))
    }));
    cases
}

async fn patch_spec(objects: &Objects, kind: &str, name: &str, spec: Value) {
    objects.patch(kind, name, &json!({"spec": spec})).await.unwrap();
}

/// Waits until `SpecValid` and the summary conditions report the error, so that kstatus sees a failure, too.
async fn wait_for_spec_error(objects: &Objects, cluster: &str, parts: &[&str]) {
    objects.wait_for_condition("DevCluster", cluster, "SpecValid", "False", parts).await;
    objects.wait_for_condition("DevCluster", cluster, "Stalled", "True", parts).await;
    objects.wait_for_condition("DevCluster", cluster, "Ready", "False", parts).await;
}

async fn wait_for_valid_spec(objects: &Objects, cluster: &str) {
    objects.wait_for_condition("DevCluster", cluster, "SpecValid", "True", &[]).await;
    objects.wait_for_condition("DevCluster", cluster, "Stalled", "False", &[]).await;
}

async fn missing_host(ctx: TestContext) {
    let objects = ctx.create_namespace("unknown-host").await;
    ensure_release(&objects).await;
    objects.create(cluster("a", "unknown-host")).await.unwrap();
    wait_for_spec_error(&objects, "a", &["HostNotFound", "spec.hostRef", "unknown-host"]).await;
    objects.create(host("unknown-host", "10.205.0.0/16")).await.unwrap();
    wait_for_valid_spec(&objects, "a").await;
    wait_until_capacity_blocked(&objects, "a").await;
    delete_clusters(&objects, &["a"]).await;
}

async fn no_host_for_the_namespace(ctx: TestContext) {
    let objects = ctx.create_namespace("placed").await;
    ensure_release(&objects).await;
    let for_namespace =
        |name: &str| json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}}});
    for (name, range) in [("placed-a", "10.251.0.0/16"), ("placed-b", "10.252.0.0/16")] {
        let spec = json!({"reservedMemory": "1Mi", "memoryOvercommitPercent": 1000, "diskOvercommitPercent": 10_000});
        let change =
            json!({"metadata": {"labels": {"rack": "placed"}}, "spec": with(spec, &for_namespace("other"))});
        objects.create(with(host(name, range), &change)).await.unwrap();
        objects.wait_for_condition("HypervisorHost", name, "Ready", "True", &[]).await;
    }
    // Without a release, no machine starts.
    let spec =
        json!({"version": "v1.2.3", "hostRef": null, "hostSelector": {"matchLabels": {"rack": "placed"}}});
    objects.create(with(cluster("a", ""), &json!({"spec": spec}))).await.unwrap();
    let parts = ["NoHostAvailable", "does not match namespace placed: placed-a, placed-b"];
    objects.wait_for_condition("DevCluster", "a", "Ready", "False", &parts).await;
    patch_spec(&objects, "HypervisorHost", "placed-b", for_namespace("placed")).await;
    objects.wait_for_condition("DevCluster", "a", "HostSelected", "True", &["chose host placed-b"]).await;
    wait_for_spec_error(&objects, "a", &["ReleaseNotFound"]).await;
    assert_eq!(objects.get("DevCluster", "a").await["status"]["host"], "placed-b");
    delete_clusters(&objects, &["a"]).await;
}

async fn missing_release(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "unknown-release", "10.206.0.0/16").await;
    objects
        .create(with(cluster("a", "unknown-release"), &json!({"spec": {"version": "v1.2.3"}})))
        .await
        .unwrap();
    wait_for_spec_error(
        &objects,
        "a",
        &["ReleaseNotFound", "v1.2.3", "choose an available version", VERSION],
    )
    .await;
    patch_spec(&objects, "DevCluster", "a", json!({"version": VERSION})).await;
    wait_for_valid_spec(&objects, "a").await;
    wait_until_capacity_blocked(&objects, "a").await;
    delete_clusters(&objects, &["a"]).await;
}

async fn wrong_release_ref(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "wrong-release", "10.227.0.0/16").await;
    let create = async |name: &str, version: &str| {
        let right = release(version, "file:///nowhere/disk.qcow2", &fake_digest(0));
        objects.create(with(right, &json!({"metadata": {"name": name}}))).await.unwrap();
    };
    let reference = |name: &str| json!({"releaseRef": {"name": name}});
    create("wrong-release-newer", "v1.97.0").await;
    objects
        .create(with(cluster("a", "wrong-release"), &json!({"spec": reference("wrong-release-custom")})))
        .await
        .unwrap();
    wait_for_spec_error(&objects, "a", &["ReleaseNotFound", "spec.releaseRef", "wrong-release-custom"]).await;
    patch_spec(&objects, "DevCluster", "a", reference("wrong-release-newer")).await;
    let message = format!("wrong-release-newer has version v1.97.0 instead of {VERSION}");
    wait_for_spec_error(&objects, "a", &["InvalidSpec", &message]).await;
    patch_spec(&objects, "DevCluster", "a", reference("wrong-release-custom")).await;
    create("wrong-release-custom", VERSION).await;
    wait_for_valid_spec(&objects, "a").await;
    wait_until_capacity_blocked(&objects, "a").await;
    let machine = objects.get("DevMachine", "a-cp-0").await;
    assert_eq!(machine["spec"]["releaseRef"]["name"], "wrong-release-custom");
    delete_clusters(&objects, &["a"]).await;
    for name in ["wrong-release-newer", "wrong-release-custom"] {
        objects.delete("KubernetesRelease", name).await;
    }
}

async fn node_cidr_in_use(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "range-in-use", "10.207.0.0/16").await;
    objects.create(cluster("a", "range-in-use")).await.unwrap();
    wait_until_capacity_blocked(&objects, "a").await;
    let first = objects.get("DevCluster", "a").await;
    let range = first["status"]["network"]["nodeCIDR"].as_str().unwrap().to_owned();
    let spec = json!({"spec": {"network": {"nodeCIDR": range}}});
    objects.create(with(cluster("b", "range-in-use"), &spec)).await.unwrap();
    wait_for_spec_error(&objects, "b", &["CIDRInUse", "spec.network.nodeCIDR", &range, "in use on host"])
        .await;
    patch_spec(&objects, "DevCluster", "b", json!({"network": {"nodeCIDR": null}})).await;
    wait_for_valid_spec(&objects, "b").await;
    wait_until_capacity_blocked(&objects, "b").await;
    let second = objects.get("DevCluster", "b").await;
    assert_ne!(second["status"]["network"]["nodeCIDR"], first["status"]["network"]["nodeCIDR"]);
    delete_clusters(&objects, &["a", "b"]).await;
}

async fn pod_cidr_overlaps_host(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "range-of-host", "10.208.0.0/16").await;
    let spec = json!({"spec": {"network": {"podCIDR": "10.208.0.0/18"}}});
    objects.create(with(cluster("a", "range-of-host"), &spec)).await.unwrap();
    wait_for_spec_error(
        &objects,
        "a",
        &["CIDRInUse", "spec.network.podCIDR", "10.208.0.0/18", "nodeAddressRange", "10.208.0.0/16"],
    )
    .await;
    patch_spec(&objects, "DevCluster", "a", json!({"network": {"podCIDR": "10.244.0.0/16"}})).await;
    wait_for_valid_spec(&objects, "a").await;
    wait_until_capacity_blocked(&objects, "a").await;
    delete_clusters(&objects, &["a"]).await;
}

async fn no_free_node_cidr(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "no-range", "10.209.0.0/24").await;
    objects.create(cluster("a", "no-range")).await.unwrap();
    wait_until_capacity_blocked(&objects, "a").await;
    objects.create(cluster("b", "no-range")).await.unwrap();
    let parts = ["10.209.0.0/24", "larger nodeAddressRange"];
    eventually("the status reports that no CIDR is free", async || {
        let object = objects.get("DevCluster", "b").await;
        let found = ["Stalled", "Ready"].iter().filter_map(|type_| condition(&object, type_));
        let all = found
            .clone()
            .any(|c| c.reason == "AddressesExhausted" && parts.iter().all(|p| c.message.contains(p)));
        if all { Ok(()) } else { Err(describe_conditions(&object)) }
    })
    .await;
    objects
        .patch("HypervisorHost", "no-range", &json!({"spec": {"nodeAddressRange": "10.209.0.0/16"}}))
        .await
        .unwrap();
    wait_until_capacity_blocked(&objects, "b").await;
    delete_clusters(&objects, &["a", "b"]).await;
}

async fn missing_secret(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "missing-secret", "10.210.0.0/16").await;
    let file =
        json!({"spec": {"files": [{"path": "/etc/a", "contentFrom": {"name": "mine", "key": "text"}}]}});
    objects.create(with(cluster("a", "missing-secret"), &file)).await.unwrap();
    wait_for_spec_error(&objects, "a", &["SecretNotFound", "/etc/a", "Secret mine", "does not exist"]).await;
    let secret = json!({"kind": "Secret", "metadata": {"name": "mine"}, "stringData": {"other": "x"}});
    objects.create(secret).await.unwrap();
    wait_for_spec_error(&objects, "a", &["SecretNotFound", "key text", "Secret mine", "no such key"]).await;
    objects.patch("Secret", "mine", &json!({"stringData": {"text": "a-very-secret-text"}})).await.unwrap();
    wait_for_valid_spec(&objects, "a").await;
    let cluster = objects.get("DevCluster", "a").await.to_string();
    assert!(!cluster.contains("a-very-secret-text"));
    delete_clusters(&objects, &["a"]).await;
    objects.get("Secret", "mine").await;
}

async fn missing_pool_secret(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "missing-pool-secret", "10.236.0.0/16").await;
    objects.create(cluster("a", "missing-pool-secret")).await.unwrap();
    let file =
        json!({"spec": {"files": [{"path": "/etc/a", "contentFrom": {"name": "mine", "key": "text"}}]}});
    objects.create(with(pool("p", "a"), &file)).await.unwrap();
    let parts = ["SecretNotFound", "/etc/a", "Secret mine", "does not exist"];
    objects.wait_for_condition("NodePool", "p", "Stalled", "True", &parts).await;
    assert!(objects.find("DevMachine", "p-0").await.is_none(), "a machine was created without its file");
    let secret = json!({"kind": "Secret", "metadata": {"name": "mine"}, "stringData": {"text": "x"}});
    objects.create(secret).await.unwrap();
    objects.wait_for_condition("NodePool", "p", "Stalled", "False", &[]).await;
    objects.wait_for_condition("DevMachine", "p-0", "Ready", "False", &["InsufficientCapacity"]).await;
    delete_clusters(&objects, &["a"]).await;
}

async fn loopback_node_cidr(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "loopback", "10.237.0.0/16").await;
    let spec = json!({"spec": {"network": {"nodeCIDR": "127.5.0.0/24"}}});
    objects.create(with(cluster("a", "loopback"), &spec)).await.unwrap();
    let parts = ["InvalidSpec", "spec.network.nodeCIDR", "127.5.0.0/24", "outside of 127.0.0.0/8"];
    wait_for_spec_error(&objects, "a", &parts).await;
    patch_spec(&objects, "DevCluster", "a", json!({"network": {"nodeCIDR": null}})).await;
    wait_for_valid_spec(&objects, "a").await;
    wait_until_capacity_blocked(&objects, "a").await;
    delete_clusters(&objects, &["a"]).await;
}

async fn upgrade_without_cluster(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "upgrade-without-cluster", "10.230.0.0/16").await;
    objects.create(upgrade("a-next", "a")).await.unwrap();
    for (type_, status) in [("Succeeded", "False"), ("Reconciling", "False"), ("Stalled", "True")] {
        let parts: &[&str] =
            if status == "True" { &["ClusterNotFound", "DevCluster \"a\" not found"] } else { &[] };
        objects.wait_for_condition("ClusterUpgrade", "a-next", type_, status, parts).await;
    }
    objects.create(cluster("a", "upgrade-without-cluster")).await.unwrap();
    objects
        .wait_for_condition(
            "ClusterUpgrade",
            "a-next",
            "Succeeded",
            "False",
            &["NotInitialized", "planned afterwards"],
        )
        .await;
    objects.wait_for_condition("ClusterUpgrade", "a-next", "Stalled", "False", &[]).await;
    wait_until_capacity_blocked(&objects, "a").await;
    delete_clusters(&objects, &["a"]).await;
    objects.wait_for_condition("ClusterUpgrade", "a-next", "Stalled", "True", &["ClusterNotFound"]).await;
    objects.delete("ClusterUpgrade", "a-next").await;
    objects.wait_until_deleted(seedbed_tests::TIMEOUT, "ClusterUpgrade", "a-next").await;
}

async fn pool_without_cluster(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "pool-alone", "10.211.0.0/16").await;
    objects.create(pool("p", "late")).await.unwrap();
    objects
        .wait_for_condition(
            "NodePool",
            "p",
            "Stalled",
            "True",
            &["ClusterNotFound", "DevCluster \"late\" not found"],
        )
        .await;
    objects.create(cluster("late", "pool-alone")).await.unwrap();
    objects.wait_for_condition("NodePool", "p", "Stalled", "False", &[]).await;
    objects.wait_for_condition("DevMachine", "p-0", "Ready", "False", &["InsufficientCapacity"]).await;
    delete_clusters(&objects, &["late"]).await;
    objects.wait_for_condition("NodePool", "p", "Stalled", "True", &["ClusterNotFound"]).await;
}

async fn pool_named_like_control_plane(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "pool-name", "10.212.0.0/16").await;
    objects.create(cluster("a", "pool-name")).await.unwrap();
    objects.create(pool("a-cp", "a")).await.unwrap();
    objects
        .wait_for_condition("NodePool", "a-cp", "Stalled", "True", &["NameConflict", "a-cp", "another name"])
        .await;
    wait_until_capacity_blocked(&objects, "a").await;
    let machines = objects.list("DevMachine", "").await;
    assert_eq!(machines.len(), 1, "the pool has machines");
    delete_clusters(&objects, &["a"]).await;
}

async fn invalid_pool_patch(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "pool-patch", "10.213.0.0/16").await;
    objects.create(cluster("a", "pool-patch")).await.unwrap();
    let wrong = json!({"kubeadm": {"patches": [{"target": "JoinConfiguration", "patch": "nodeRegistration: {nmae: x}"}]}});
    objects.create(with(pool("p", "a"), &json!({"spec": wrong}))).await.unwrap();
    objects.wait_for_condition("NodePool", "p", "Stalled", "True", &["InvalidPatch", "nmae"]).await;
    let right = json!({"kubeadm": {"patches": [{"target": "KubeletConfiguration", "patch": "maxPods: 30"}]}});
    patch_spec(&objects, "NodePool", "p", right).await;
    objects.wait_for_condition("NodePool", "p", "Stalled", "False", &[]).await;
    objects.wait_for_condition("DevMachine", "p-0", "Ready", "False", &["InsufficientCapacity"]).await;
    delete_clusters(&objects, &["a"]).await;
}

/// Returns invalid patches of a cluster, each with a name and the expected reason and parts of the message.
fn invalid_patches() -> Vec<(&'static str, Value, &'static [&'static str])> {
    vec![
        (
            "a patch that is not YAML",
            json!({"target": "ClusterConfiguration", "patch": "a: [b"}),
            &["InvalidPatch", "ClusterConfiguration"],
        ),
        (
            "a patch with an unknown field",
            json!({"target": "ClusterConfiguration", "patch": "apiServr: {}"}),
            &["InvalidPatch", "apiServr"],
        ),
        (
            "a patch of a protected field",
            json!({"target": "ClusterConfiguration", "patch": "controlPlaneEndpoint: elsewhere:6443"}),
            &["InvalidPatch", "controlPlaneEndpoint"],
        ),
        (
            "a JSON patch of a missing field",
            json!({"target": "InitConfiguration", "type": "JSON6902", "patch": "[{op: remove, path: /nowhere}]"}),
            &["InvalidPatch", "/nowhere"],
        ),
        (
            "a patch with a value of a wrong type",
            json!({"target": "ClusterConfiguration", "patch": "imageRepository: 7"}),
            &["InvalidPatch", "imageRepository", "expected a string"],
        ),
    ]
}

async fn invalid_patch(ctx: TestContext, name: &'static str, patch: Value, parts: &'static [&'static str]) {
    let namespace = name.replace(' ', "-").to_lowercase();
    let objects = ctx.create_namespace(&namespace).await;
    ensure_release(&objects).await;
    // All cases share a host, because the operator creates nothing before the patch is valid.
    let _ = objects.create(host("patches", "10.214.0.0/16")).await;
    let spec = json!({"spec": {"kubeadm": {"patches": [patch]}}});
    objects.create(with(cluster("a", "patches"), &spec)).await.unwrap();
    wait_for_spec_error(&objects, "a", parts).await;
    assert!(objects.list("DevMachine", "").await.is_empty(), "a machine was created from an invalid spec");
    patch_spec(
        &objects,
        "DevCluster",
        "a",
        json!({"kubeadm": {"patches": [{"target": "KubeletConfiguration", "patch": "maxPods: 30"}]}}),
    )
    .await;
    wait_for_valid_spec(&objects, "a").await;
    delete_clusters(&objects, &["a"]).await;
}

async fn insufficient_memory(ctx: TestContext) {
    let objects = ctx.create_namespace("memory").await;
    // The disk of this release does not exist, so no machine starts when the host has enough memory.
    ensure_release(&objects).await;
    objects.create(host("memory", "10.215.0.0/16")).await.unwrap();
    objects.create(cluster("a", "memory")).await.unwrap();
    let found =
        objects.wait_for_condition("DevMachine", "a-cp-0", "Ready", "False", &["InsufficientCapacity"]).await;
    for part in ["host memory", "3.0Gi", "memoryOvercommitPercent"] {
        assert!(found.message.contains(part), "no {part:?} in {}", found.message);
    }
    objects
        .wait_for_condition("DevCluster", "a", "Ready", "False", &["InsufficientCapacity", "a-cp-0"])
        .await;
    objects
        .patch(
            "HypervisorHost",
            "memory",
            &json!({"spec": {"reservedMemory": "1Mi", "memoryOvercommitPercent": 1000}}),
        )
        .await
        .unwrap();
    let after = objects.wait_until_resolved("DevMachine", "a-cp-0", "Ready", "InsufficientCapacity").await;
    assert_eq!(after.status, "False", "{after:?}");
    delete_clusters(&objects, &["a"]).await;
}

async fn unreachable_host(ctx: TestContext) {
    let objects = ctx.create_namespace("unreachable").await;
    ensure_release(&objects).await;
    let wrong = json!({"spec": {"libvirt": {"uri": "qemu+tcp://127.0.0.1:1/system"}}});
    objects.create(with(host("unreachable", "10.216.0.0/16"), &wrong)).await.unwrap();
    objects
        .wait_for_condition(
            "HypervisorHost",
            "unreachable",
            "HostReachable",
            "Unknown",
            &["HostUnreachable", "127.0.0.1:1", "spec.libvirt.uri"],
        )
        .await;
    objects.create(cluster("a", "unreachable")).await.unwrap();
    objects.wait_for_condition("DevCluster", "a", "HostReachable", "Unknown", &["HostUnreachable"]).await;
    objects
        .patch("HypervisorHost", "unreachable", &json!({"spec": {"libvirt": {"uri": "qemu:///system"}}}))
        .await
        .unwrap();
    objects.wait_for_condition("HypervisorHost", "unreachable", "Ready", "True", &[]).await;
    objects.wait_for_condition("DevCluster", "a", "HostReachable", "True", &[]).await;
    wait_until_capacity_blocked(&objects, "a").await;
    delete_clusters(&objects, &["a"]).await;
}

async fn missing_storage_pool(ctx: TestContext) {
    let objects = ctx.create_namespace("storage-pool").await;
    let wrong = json!({"spec": {"libvirt": {"storagePool": "nowhere"}}});
    objects.create(with(host("storage-pool", "10.217.0.0/16"), &wrong)).await.unwrap();
    objects
        .wait_for_condition(
            "HypervisorHost",
            "storage-pool",
            "Stalled",
            "True",
            &["StoragePoolUnusable", "nowhere"],
        )
        .await;
    objects
        .patch("HypervisorHost", "storage-pool", &json!({"spec": {"libvirt": {"storagePool": "seedbed"}}}))
        .await
        .unwrap();
    objects.wait_for_condition("HypervisorHost", "storage-pool", "Ready", "True", &[]).await;
    let host = objects.get("HypervisorHost", "storage-pool").await;
    assert!(host["status"]["resources"]["cpus"].as_i64().unwrap() > 0, "{host}");
    assert_eq!(host["status"]["resources"]["memoryFree"], "0Mi", "the host does not reserve all memory");
}

async fn foreign_network(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "foreign-network", "10.220.0.0/16").await;
    let xml = "<network><name>foreign-network.a</name><description>somebody else's</description></network>";
    let file = ctx.env.instance().dir().join("foreign-network.xml");
    fs::write(&file, xml).unwrap();
    ctx.env.virsh(&["net-define", file.to_str().unwrap()]).unwrap();
    let before = ctx.env.virsh(&["net-dumpxml", "foreign-network.a"]).unwrap();
    objects.create(cluster("a", "foreign-network")).await.unwrap();
    objects
        .wait_for_condition(
            "DevCluster",
            "a",
            "NetworkReady",
            "False",
            &["NameConflict", "does not belong to this"],
        )
        .await;
    objects.wait_for_condition("DevCluster", "a", "Stalled", "True", &["NameConflict"]).await;
    assert_eq!(ctx.env.virsh(&["net-dumpxml", "foreign-network.a"]).unwrap(), before);
    ctx.env.virsh(&["net-undefine", "foreign-network.a"]).unwrap();
    wait_until_capacity_blocked(&objects, "a").await;
    let ours = ctx.env.virsh(&["net-dumpxml", "foreign-network.a"]).unwrap();
    let uid = objects.get("DevCluster", "a").await["metadata"]["uid"].as_str().unwrap().to_owned();
    assert!(ours.contains(&uid), "{ours}");
    delete_clusters(&objects, &["a"]).await;
}

async fn foreign_domain(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "foreign-domain", "10.221.0.0/16").await;
    let xml = "<domain type='qemu'><name>foreign-domain.a-cp-0</name><memory unit='MiB'>64</memory><os><type>hvm</type></os></domain>";
    let file = ctx.env.instance().dir().join("foreign-domain.xml");
    fs::write(&file, xml).unwrap();
    ctx.env.virsh(&["define", file.to_str().unwrap()]).unwrap();
    let before = ctx.env.virsh(&["dumpxml", "foreign-domain.a-cp-0"]).unwrap();
    objects.create(cluster("a", "foreign-domain")).await.unwrap();
    objects
        .wait_for_condition(
            "DevMachine",
            "a-cp-0",
            "Stalled",
            "True",
            &["NameConflict", "does not belong to this"],
        )
        .await;
    objects.wait_for_condition("DevCluster", "a", "Ready", "False", &["NameConflict"]).await;
    // The deletion of the cluster must not change the domain either.
    delete_clusters(&objects, &["a"]).await;
    assert_eq!(ctx.env.virsh(&["dumpxml", "foreign-domain.a-cp-0"]).unwrap(), before);
    objects.create(cluster("a", "foreign-domain")).await.unwrap();
    objects.wait_for_condition("DevMachine", "a-cp-0", "Stalled", "True", &["NameConflict"]).await;
    ctx.env.virsh(&["undefine", "foreign-domain.a-cp-0"]).unwrap();
    wait_until_capacity_blocked(&objects, "a").await;
    delete_clusters(&objects, &["a"]).await;
}
