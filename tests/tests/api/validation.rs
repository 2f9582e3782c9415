//! Invalid objects, which the API server rejects with a message that names the field, the value or the rule.

use seedbed_tests::fixtures::{cluster, fake_digest, host, pool, release, simulated_host, upgrade, with};
use seedbed_tests::{Case, Objects, TestContext};
use serde_json::{Value, json};

/// The name of a case, an invalid object, and the expected parts of the error message.
pub type InvalidObject = (&'static str, Value, &'static [&'static str]);

/// Returns a case for each invalid object, and the cases that need several requests.
pub fn cases() -> Vec<Case> {
    let tables = [
        clusters(),
        networks(),
        nodes(),
        pools(),
        machines(),
        hosts(),
        simulated_hosts(),
        releases(),
        upgrades(),
    ];
    let mut cases: Vec<Case> = tables.into_iter().flatten().map(rejects).collect();
    cases.push(Case::new("rejects: an unknown field in kubectl apply", unknown_field));
    cases.push(Case::new("rejects: a change of a pool's cluster", changed_pool_cluster));
    cases.push(Case::new("rejects: a change of an upgrade's version or cluster", changed_upgrade));
    cases.push(Case::new("rejects: a change between libvirt and simulated hosts", changed_host_type));
    cases.push(Case::new("rejects: a change of what a release contains", changed_release));
    cases.push(Case::new("rejects: a change of a snapshot, except for its lifetime", changed_snapshot));
    cases.push(Case::new("rejects: a change of a machine's spec", changed_machine_spec));
    cases.push(Case::new(
        "rejects: changes that an initialized cluster cannot follow",
        changed_initialized_cluster,
    ));
    cases
}

pub fn rejects((name, object, parts): InvalidObject) -> Case {
    Case::new(format!("rejects: {name}"), move |ctx| async move {
        let objects = Objects::new(ctx.client, "default");
        let message =
            objects.dry_run_create(object.clone()).await.expect_err("the API server accepted the object");
        for part in parts {
            assert!(message.contains(part), "no {part:?} in: {message}");
        }
        assert!(!message.contains("should match"), "a regular expression is no explanation: {message}");
        let name = object["metadata"]["name"].as_str().unwrap();
        assert!(message.contains(name), "the object's name is missing in: {message}");
    })
}

#[allow(clippy::too_many_lines, reason = "one entry for each rule")]
fn clusters() -> Vec<InvalidObject> {
    let wrong = |change: Value| with(cluster("wrong", "local"), &json!({"spec": change}));
    let long = "a".repeat(41);
    vec![
        (
            "a version without patch level",
            wrong(json!({"version": "v1.35"})),
            &["spec.version", "v1.35", "such as v1.35.4"],
        ),
        (
            "a port that is published twice",
            wrong(
                json!({"ports": [{"hostPort": 80, "port": 80}, {"hostPort": 80, "port": 81, "address": "127.0.0.1"}]}),
            ),
            &["spec.ports", "the same hostPort and address"],
        ),
        (
            "a node name that a machine could get",
            wrong(json!({"controlPlane": {"nodeNames": ["a-workers-0"]}})),
            &["nodeNames", "a hyphen and a number"],
        ),
        (
            "a host and a selector of hosts",
            wrong(json!({"hostSelector": {}})),
            &["hostRef and hostSelector cannot both be set"],
        ),
        (
            "a selector without values",
            wrong(
                json!({"hostRef": null, "hostSelector": {"matchExpressions": [{"key": "a", "operator": "In"}]}}),
            ),
            &["spec.hostSelector.matchExpressions[0]", "values must be set for In and NotIn"],
        ),
        (
            "a host without a name",
            wrong(json!({"hostRef": {"name": ""}})),
            &["spec.hostRef.name", "at least 1"],
        ),
        (
            "a cluster with two control planes",
            wrong(json!({"controlPlane": {"replicas": 2}})),
            &["spec.controlPlane", "replicas must be 1, 3 or 5"],
        ),
        (
            "a health check that leaves no time to boot",
            wrong(json!({"machineHealthCheck": {"nodeNotReadySeconds": 10}})),
            &["spec.machineHealthCheck.nodeNotReadySeconds", "greater than or equal to 60"],
        ),
        (
            "a control plane with one CPU",
            wrong(json!({"controlPlane": {"machine": {"cpus": 1}}})),
            &["spec.controlPlane", "cpus must be at least 2"],
        ),
        (
            "a control plane without CPUs",
            wrong(json!({"controlPlane": {"machine": {"cpus": 0}}})),
            &["spec.controlPlane.machine.cpus", "greater than or equal to 1"],
        ),
        (
            "a control plane with too little memory",
            wrong(json!({"controlPlane": {"machine": {"memory": "1Gi"}}})),
            &["spec.controlPlane", "memory must be at least 1700Mi"],
        ),
        (
            "memory that is not a quantity",
            wrong(json!({"controlPlane": {"machine": {"memory": "much"}}})),
            &["spec.controlPlane.machine.memory", "much", "must be a quantity greater than 0"],
        ),
        (
            "a control plane with negative memory",
            wrong(json!({"controlPlane": {"machine": {"memory": "-3Gi"}}})),
            &["spec.controlPlane.machine.memory", "-3Gi", "must be a quantity greater than 0"],
        ),
        (
            "a control plane with too few bytes of memory",
            wrong(json!({"controlPlane": {"machine": {"memory": 1_782_579_199}}})),
            &["spec.controlPlane", "memory must be at least 1700Mi"],
        ),
        (
            "a disk of more than 1Pi",
            wrong(json!({"controlPlane": {"machine": {"disk": "1025Ti"}}})),
            &["spec.controlPlane.machine.disk", "1025Ti", "at most 1Pi"],
        ),
        (
            "a quantity with a huge exponent",
            wrong(json!({"controlPlane": {"machine": {"disk": "1e999999999"}}})),
            &["spec.controlPlane.machine.disk", "1e999999999", "must be a quantity"],
        ),
        (
            "a control plane with a small disk",
            wrong(json!({"controlPlane": {"machine": {"disk": "2Gi"}}})),
            &["spec.controlPlane", "disk must be at least 8Gi"],
        ),
        (
            "a string instead of a number",
            wrong(json!({"controlPlane": {"machine": {"cpus": "two"}}})),
            &["spec.controlPlane.machine.cpus", "integer"],
        ),
        (
            "a negative upgrade history limit",
            wrong(json!({"upgradeHistoryLimit": -1})),
            &["spec.upgradeHistoryLimit", "greater than or equal to 0"],
        ),
        (
            "an approved version without manual approval",
            wrong(json!({"upgrade": {"approvedVersion": "v1.36.3"}})),
            &["spec.upgrade", "no effect unless upgrade.approval is Manual"],
        ),
        (
            "an approved version without patch level",
            wrong(json!({"upgrade": {"approval": "Manual", "approvedVersion": "v1.36"}})),
            &["spec.upgrade.approvedVersion", "v1.36", "such as v1.35.4"],
        ),
        (
            "a cluster with a dot in its name",
            with(cluster("my.cluster", "local"), &json!({})),
            &["a DevCluster's name must not contain dots"],
        ),
        ("a cluster with a long name", with(cluster(&long, "local"), &json!({})), &["at most 40 characters"]),
        (
            "an unsupported CNI plugin",
            wrong(json!({"cni": {"type": "Weave"}})),
            &["spec.cni.type", "Weave", "Bridge", "None", "Flannel"],
        ),
        (
            "values for a CNI plugin without a chart",
            wrong(json!({"cni": {"type": "None", "values": {"a": 1}}})),
            &["spec.cni", "Bridge and None have no Helm chart"],
        ),
        (
            "a version of a chart that has only one",
            wrong(
                json!({"addons": [{"name": "web", "chart": "https://charts.example/web-1.2.3.tgz", "version": "2.0.0"}]}),
            ),
            &["spec.addons[0]", "version requires a chart with an oci:// URL"],
        ),
        (
            "an add-on with the name of the pod network",
            wrong(json!({
                "cni": {"type": "Cilium"},
                "addons": [{"name": "cilium", "chart": "oci://quay.io/cilium/charts/cilium"}],
            })),
            &["addons contains the CNI plugin"],
        ),
        (
            "a recovery from a worker",
            wrong(json!({"controlPlane": {"recoverFrom": "demo-workers-0"}})),
            &["recoverFrom must name a control plane machine"],
        ),
        (
            "a manifest with values",
            wrong(
                json!({"addons": [{"name": "a", "manifest": "https://a.example/a.yaml", "values": {"a": 1}}]}),
            ),
            &["manifest cannot be combined with chart or values"],
        ),
        (
            "an unknown deletion policy",
            wrong(json!({"deletionPolicy": "Keep"})),
            &["spec.deletionPolicy", "Keep", "Retain"],
        ),
        (
            "an API server name with a space",
            wrong(json!({"apiServer": {"extraSANs": ["a b"]}})),
            &["spec.apiServer.extraSANs[0]", "a b"],
        ),
        (
            "an API server name in upper case",
            wrong(json!({"apiServer": {"extraSANs": ["Api.example.com"]}})),
            &["spec.apiServer.extraSANs[0]", "Api.example.com", "in lower case"],
        ),
        (
            "an endpoint with a port",
            wrong(json!({"controlPlaneEndpoint": "api.example.com:6443"})),
            &["spec.controlPlaneEndpoint", "api.example.com:6443", "without a port"],
        ),
        (
            "an endpoint with a loopback address",
            wrong(json!({"controlPlaneEndpoint": "127.0.0.1"})),
            &["spec.controlPlaneEndpoint", "127.0.0.1", "other machines can reach"],
        ),
        (
            "an endpoint without a domain",
            wrong(json!({"controlPlaneEndpoint": "api"})),
            &["spec.controlPlaneEndpoint", "DNS name with a domain"],
        ),
        (
            "an API server name with a port",
            wrong(json!({"apiServer": {"extraSANs": ["192.0.2.7", "api.example.com:6443"]}})),
            &["spec.apiServer.extraSANs[1]", "api.example.com:6443", "without a port"],
        ),
        (
            "a registry mirror with an unsupported URL",
            wrong(
                json!({"containerd": {"registryMirrors": [{"registry": "docker.io", "endpoints": ["ftp://x"]}]}}),
            ),
            &["spec.containerd.registryMirrors[0].endpoints[0]", "ftp://x"],
        ),
        (
            "a registry mirror with a password in its URL",
            wrong(json!({"containerd": {"registryMirrors": [
                {"registry": "docker.io", "endpoints": ["https://user:secret@mirror.example"]},
            ]}})),
            &["spec.containerd.registryMirrors[0].endpoints[0]"],
        ),
        (
            "a registry mirror with the same URL twice",
            wrong(json!({"containerd": {"registryMirrors": [
                {"registry": "docker.io", "endpoints": ["https://mirror.example", "https://mirror.example"]},
            ]}})),
            &["spec.containerd.registryMirrors[0].endpoints[1]", "Duplicate value"],
        ),
        (
            "a registry with mirrors in two entries",
            wrong(json!({"containerd": {"registryMirrors": [
                {"registry": "docker.io", "endpoints": ["https://a.example"]},
                {"registry": "docker.io", "endpoints": ["https://b.example"]},
            ]}})),
            &["spec.containerd.registryMirrors[1]", "Duplicate value"],
        ),
        (
            "a trusted CA that is not a certificate",
            wrong(json!({"containerd": {"trustedCAs": [{"name": "corp", "pem": "no"}]}})),
            &["spec.containerd.trustedCAs[0].pem"],
        ),
        (
            "a trusted CA without its last line",
            wrong(
                json!({"containerd": {"trustedCAs": [{"name": "corp", "pem": "-----BEGIN CERTIFICATE-----\nx\n"}]}}),
            ),
            &["spec.containerd.trustedCAs[0].pem"],
        ),
        (
            "the path of an SSH key instead of the key",
            wrong(json!({"ssh": {"authorizedKeys": ["~/.ssh/id_ed25519.pub"]}})),
            &["spec.ssh.authorizedKeys[0]", "~/.ssh/id_ed25519.pub"],
        ),
    ]
}

#[allow(clippy::too_many_lines, reason = "one entry for each rule")]
fn networks() -> Vec<InvalidObject> {
    let wrong = |change: Value| with(cluster("wrong", "local"), &json!({"spec": {"network": change}}));
    vec![
        (
            "a pod CIDR without prefix length",
            wrong(json!({"podCIDR": "10.244.0.0"})),
            &["spec.network.podCIDR", "must be an IPv4 range"],
        ),
        (
            "a pod CIDR with host bits",
            wrong(json!({"podCIDR": "10.244.0.1/16"})),
            &["spec.network.podCIDR", "that starts at its network address"],
        ),
        (
            "an IPv6 pod CIDR",
            wrong(json!({"podCIDR": "fd00::/48"})),
            &["spec.network.podCIDR", "must be an IPv4 range"],
        ),
        (
            "a dual-stack pod CIDR",
            wrong(json!({"podCIDR": "10.244.0.0/16,fd00:10:244::/56"})),
            &["spec.network.podCIDR", "IPv4 only"],
        ),
        (
            "a pod CIDR without room for a node",
            wrong(json!({"podCIDR": "10.244.0.0/21"})),
            &["network.podCIDR must be between /8 and /20"],
        ),
        (
            "a pod CIDR that is too large for kubeadm",
            wrong(json!({"podCIDR": "12.0.0.0/7"})),
            &["network.podCIDR must be between /8 and /20"],
        ),
        (
            "a pod CIDR of loopback addresses",
            wrong(json!({"podCIDR": "127.16.0.0/16"})),
            &["spec.network.podCIDR", "must not overlap 0.0.0.0/8, 127.0.0.0/8"],
        ),
        (
            "a service CIDR of multicast addresses",
            wrong(json!({"serviceCIDR": "224.0.0.0/16"})),
            &["spec.network.serviceCIDR", "must not overlap"],
        ),
        (
            "a node CIDR with the address 127.0.0.1",
            wrong(json!({"nodeCIDR": "127.0.0.0/24"})),
            &["spec.network.nodeCIDR", "must not overlap 0.0.0.0/8, 127.0.0.1/32"],
        ),
        (
            "a node CIDR of the network 0",
            wrong(json!({"nodeCIDR": "0.0.0.0/24"})),
            &["spec.network.nodeCIDR", "must not overlap"],
        ),
        (
            "a node CIDR of link-local addresses",
            wrong(json!({"nodeCIDR": "169.254.7.0/24"})),
            &["spec.network.nodeCIDR", "must not overlap"],
        ),
        (
            "a node CIDR of multicast addresses",
            wrong(json!({"nodeCIDR": "224.0.0.0/24"})),
            &["spec.network.nodeCIDR", "must not overlap"],
        ),
        (
            "a node CIDR of reserved addresses",
            wrong(json!({"nodeCIDR": "240.0.0.0/24"})),
            &["spec.network.nodeCIDR", "must not overlap"],
        ),
        (
            "a pod CIDR that overlaps the default service CIDR",
            wrong(json!({"podCIDR": "10.96.0.0/16"})),
            &["network.podCIDR and network.serviceCIDR overlap"],
        ),
        (
            "a service CIDR that overlaps the default pod CIDR",
            wrong(json!({"serviceCIDR": "10.244.8.0/22"})),
            &["network.podCIDR and network.serviceCIDR overlap"],
        ),
        (
            "a service CIDR that is too large",
            wrong(json!({"serviceCIDR": "11.0.0.0/8"})),
            &["network.serviceCIDR must be between /12 and /24"],
        ),
        (
            "a node CIDR that overlaps the pod CIDR",
            wrong(json!({"nodeCIDR": "10.244.3.0/24"})),
            &["network.nodeCIDR and network.podCIDR overlap"],
        ),
        (
            "a node CIDR that overlaps the service CIDR",
            wrong(json!({"nodeCIDR": "10.96.3.0/24"})),
            &["network.nodeCIDR and network.serviceCIDR overlap"],
        ),
        (
            "a node CIDR that is too small",
            wrong(json!({"nodeCIDR": "10.64.0.0/27"})),
            &["network.nodeCIDR must be between /16 and /26"],
        ),
        (
            "a DNS domain with uppercase letters",
            wrong(json!({"dnsDomain": "Cluster.Local"})),
            &["spec.network.dnsDomain", "Cluster.Local"],
        ),
        (
            "a DNS domain with a part of 64 characters",
            wrong(json!({"dnsDomain": format!("{}.local", "a".repeat(64))})),
            &["spec.network.dnsDomain"],
        ),
    ]
}

#[allow(clippy::too_many_lines, reason = "one entry for each rule")]
fn nodes() -> Vec<InvalidObject> {
    let wrong = |change: Value| with(cluster("wrong", "local"), &json!({"spec": change}));
    let taint = json!({"controlPlane": {"nodeTaints": [{"key": "a", "effect": "Never"}]}});
    let patch = |patch: Value| json!({"kubeadm": {"patches": [patch]}});
    vec![
        (
            "a taint with an unknown effect",
            wrong(taint),
            &["spec.controlPlane.nodeTaints[0].effect", "Never", "NoSchedule"],
        ),
        (
            "a taint with an invalid key",
            wrong(json!({"controlPlane": {"nodeTaints": [{"key": "a b", "effect": "NoSchedule"}]}})),
            &["spec.controlPlane.nodeTaints[0].key", "a b"],
        ),
        (
            "the same taint twice",
            wrong(json!({"controlPlane": {"nodeTaints": [
                {"key": "a", "value": "b", "effect": "NoSchedule"}, {"key": "a", "value": "c", "effect": "NoSchedule"},
            ]}})),
            &["spec.controlPlane.nodeTaints[1]", "Duplicate value"],
        ),
        (
            "a node label with an invalid key",
            wrong(json!({"controlPlane": {"nodeLabels": {"Example.com/tier": "a"}}})),
            &["spec.controlPlane.nodeLabels", "each key must be a name"],
        ),
        (
            "a node label with an invalid value",
            wrong(json!({"controlPlane": {"nodeLabels": {"tier": "a b"}}})),
            &["spec.controlPlane.nodeLabels", "a b"],
        ),
        (
            "a node label that belongs to the kubelet",
            wrong(json!({"controlPlane": {"nodeLabels": {"kubernetes.io/hostname": "a"}}})),
            &["spec.controlPlane.nodeLabels", "are set by the kubelet"],
        ),
        (
            "a file with two contents",
            wrong(
                json!({"files": [{"path": "/a", "content": "x", "contentFrom": {"name": "s", "key": "k"}}]}),
            ),
            &["spec.files[0]", "exactly one of content and contentFrom"],
        ),
        (
            "a file without content",
            wrong(json!({"files": [{"path": "/a"}]})),
            &["spec.files[0]", "exactly one of content and contentFrom"],
        ),
        (
            "a file with a relative path",
            wrong(json!({"files": [{"path": "etc/a", "content": "x"}]})),
            &["spec.files[0].path", "etc/a"],
        ),
        (
            "a file with a path that contains ..",
            wrong(json!({"files": [{"path": "/etc/../a", "content": "x"}]})),
            &["spec.files[0].path", "/etc/../a"],
        ),
        (
            "a file that kubeadm writes",
            wrong(json!({"files": [{"path": "/etc/kubernetes/pki/ca.crt", "content": "x"}]})),
            &["spec.files[0].path", "/etc/kubernetes/pki/ca.crt", "choose another path"],
        ),
        (
            "a file that configures keepalived",
            wrong(json!({"files": [{"path": "/etc/keepalived/keepalived.conf", "content": "x"}]})),
            &["spec.files[0].path", "choose another path"],
        ),
        (
            "two files with the same path",
            wrong(json!({"files": [{"path": "/a", "content": "x"}, {"path": "/a", "content": "y"}]})),
            &["spec.files[1]", "Duplicate value"],
        ),
        (
            "a file with invalid permissions",
            wrong(json!({"files": [{"path": "/a", "content": "x", "permissions": "999"}]})),
            &["spec.files[0].permissions", "999"],
        ),
        (
            "an empty command",
            wrong(json!({"preKubeadmCommands": [""]})),
            &["spec.preKubeadmCommands[0]", "at least 1"],
        ),
        (
            "a patch of an unknown document",
            wrong(patch(json!({"target": "ResetConfiguration", "patch": "a: b"}))),
            &["spec.kubeadm.patches[0].target", "ResetConfiguration", "ClusterConfiguration"],
        ),
        (
            "a patch of an unknown type",
            wrong(patch(json!({"target": "InitConfiguration", "type": "Merge", "patch": "a: b"}))),
            &["spec.kubeadm.patches[0].type", "StrategicMerge", "JSON6902"],
        ),
        (
            "an empty patch",
            wrong(patch(json!({"target": "InitConfiguration", "patch": ""}))),
            &["spec.kubeadm.patches[0].patch", "at least 1"],
        ),
    ]
}

fn pools() -> Vec<InvalidObject> {
    let wrong = |change: Value| with(pool("wrong", "demo"), &json!({"spec": change}));
    let disks = |disks: Value| json!({"machine": {"extraDisks": disks}});
    vec![
        (
            "a pool with negative replicas",
            wrong(json!({"replicas": -1})),
            &["spec.replicas", "-1", "greater than or equal to 0"],
        ),
        (
            "a pool with too many workers",
            wrong(json!({"replicas": 201})),
            &["spec.replicas", "less than or equal to 200"],
        ),
        (
            "a worker with too little memory",
            wrong(json!({"machine": {"memory": "512Mi"}})),
            &["machine.memory must be at least 1Gi"],
        ),
        (
            "a worker with a small disk",
            wrong(json!({"machine": {"disk": "1Gi"}})),
            &["machine.disk must be at least 8Gi"],
        ),
        (
            "two extra disks with the same name",
            wrong(disks(json!([{"name": "a", "size": "1Gi"}, {"name": "a", "size": "2Gi"}]))),
            &["spec.machine.extraDisks[1]", "Duplicate value"],
        ),
        (
            "an extra disk with an underscore in its name",
            wrong(disks(json!([{"name": "a_b", "size": "1Gi"}]))),
            &["spec.machine.extraDisks[0].name", "a_b"],
        ),
        (
            "an extra disk with the name of an upgrade disk",
            wrong(disks(json!([{"name": "seedbed-upgrade", "size": "1Gi"}]))),
            &["spec.machine.extraDisks[0].name", "reserved"],
        ),
        (
            "an extra disk without a size",
            wrong(disks(json!([{"name": "a", "size": 0}]))),
            &["spec.machine.extraDisks[0].size", "greater than 0"],
        ),
        (
            "nine extra disks",
            wrong(disks((0..9).map(|n| json!({"name": format!("d{n}"), "size": "1Gi"})).collect())),
            &["spec.machine.extraDisks", "at most 8"],
        ),
        (
            "a rollout strategy that cannot replace anything",
            wrong(json!({"strategy": {"maxSurge": 0, "maxUnavailable": "0%"}})),
            &["spec.strategy", "cannot both be 0"],
        ),
        (
            "a surge of more than 100 %",
            wrong(json!({"strategy": {"maxSurge": "150%"}})),
            &["spec.strategy.maxSurge", "percentage from 0% to 100%"],
        ),
        (
            "a pool with a patch for ClusterConfiguration",
            wrong(json!({"kubeadm": {"patches": [{"target": "ClusterConfiguration", "patch": "a: b"}]}})),
            &["spec.kubeadm", "JoinConfiguration or KubeletConfiguration"],
        ),
        (
            "a negative drain timeout",
            wrong(json!({"drainTimeoutSeconds": -1})),
            &["spec.drainTimeoutSeconds"],
        ),
        (
            "a pool without a cluster",
            wrong(json!({"clusterRef": null})),
            &["spec.clusterRef: Required value"],
        ),
        ("a pool with a dot in its name", pool("a.b", "demo"), &["a NodePool's name must not contain dots"]),
    ]
}

fn machine(name: &str) -> Value {
    json!({
        "kind": "DevMachine",
        "metadata": {"name": name},
        "spec": {
            "clusterRef": {"name": "none"}, "hostRef": {"name": "none"}, "role": "Worker", "version": "v1.35.4",
            "machine": {"cpus": 2, "memory": "2Gi", "disk": "20Gi"}, "templateHash": "x",
        },
    })
}

fn machines() -> Vec<InvalidObject> {
    vec![(
        "a machine whose name is no host name",
        machine("a.b"),
        &["a DevMachine's name must have at most 63 characters and no dots"],
    )]
}

fn simulated_hosts() -> Vec<InvalidObject> {
    let wrong = |change: Value| with(simulated_host("wrong", "127.64.0.0/16"), &json!({"spec": change}));
    vec![
        (
            "a host that is neither libvirt nor simulated",
            wrong(json!({"simulated": null})),
            &["spec", "exactly one of libvirt and simulated"],
        ),
        (
            "a host that is both libvirt and simulated",
            with(host("wrong", "127.64.0.0/16"), &json!({"spec": {"simulated": {}}})),
            &["spec", "exactly one of libvirt and simulated"],
        ),
        (
            "a simulated host with addresses outside of loopback",
            wrong(json!({"nodeAddressRange": "10.64.0.0/16"})),
            &["spec", "within 127.0.0.0/8"],
        ),
        (
            "a simulated host with the address 127.0.0.1",
            wrong(json!({"nodeAddressRange": "127.0.0.0/16"})),
            &["spec", "must not contain 127.0.0.1"],
        ),
        (
            "a duration without a unit",
            wrong(json!({"simulated": {"durations": {"boot": "4"}}})),
            &["spec.simulated.durations.boot", "must be a duration such as 90s"],
        ),
        (
            "a negative duration",
            wrong(json!({"simulated": {"durations": {"boot": "-4s"}}})),
            &["spec.simulated.durations.boot", "-4s", "must be a duration such as 90s"],
        ),
        (
            "a simulated host's memory with an unknown unit",
            wrong(json!({"simulated": {"memory": "256GB"}})),
            &["spec.simulated.memory", "256GB"],
        ),
        (
            "a simulator socket with a relative path",
            wrong(json!({"simulated": {"socket": "simulator.sock"}})),
            &["spec.simulated.socket"],
        ),
    ]
}

async fn changed_host_type(ctx: TestContext) {
    let objects = Objects::new(ctx.client, "default");
    objects.create(simulated_host("kind-that-changes", "127.65.0.0/16")).await.unwrap();
    let change = json!({"spec": {
        "simulated": null, "libvirt": {"uri": "qemu:///system", "domainType": "kvm", "storagePool": "seedbed"},
    }});
    let message = objects
        .patch("HypervisorHost", "kind-that-changes", &change)
        .await
        .expect_err("the API server accepted the object");
    assert!(message.contains("cannot be changed between libvirt and simulated"), "{message}");
    objects.delete("HypervisorHost", "kind-that-changes").await;
}

fn hosts() -> Vec<InvalidObject> {
    let wrong = |change: Value| with(host("wrong", "10.200.0.0/16"), &json!({"spec": change}));
    vec![
        (
            "an unsupported hypervisor",
            wrong(json!({"libvirt": {"uri": "xen:///system"}})),
            &["spec.libvirt.uri", "xen:///system"],
        ),
        (
            "an unknown domain type",
            wrong(json!({"libvirt": {"domainType": "xen"}})),
            &["spec.libvirt.domainType", "kvm", "qemu"],
        ),
        (
            "a host without a storage pool",
            wrong(json!({"libvirt": {"storagePool": null}})),
            &["spec.libvirt.storagePool: Required value"],
        ),
        (
            "a node address range that is too small for a cluster",
            wrong(json!({"nodeAddressRange": "10.200.0.0/25"})),
            &["spec.nodeAddressRange", "between /8 and /24"],
        ),
        (
            "a libvirt host with loopback addresses",
            wrong(json!({"nodeAddressRange": "127.64.0.0/16"})),
            &["spec", "must be outside of 127.0.0.0/8"],
        ),
        (
            "a host with link-local addresses",
            wrong(json!({"nodeAddressRange": "169.254.0.0/16"})),
            &["spec.nodeAddressRange", "must not overlap"],
        ),
        (
            "reserved memory with an unknown unit",
            wrong(json!({"reservedMemory": "2GB"})),
            &["spec.reservedMemory", "2GB"],
        ),
        (
            "a memory overcommit of 0 %",
            wrong(json!({"memoryOvercommitPercent": 0})),
            &["spec.memoryOvercommitPercent", "greater than or equal to 1"],
        ),
        (
            "a very short grace period for orphans",
            wrong(json!({"orphanGracePeriodSeconds": 1})),
            &["spec.orphanGracePeriodSeconds", "greater than or equal to 60"],
        ),
    ]
}

fn releases() -> Vec<InvalidObject> {
    let right = || release("v1.99.0", "file:///disk", &fake_digest(0));
    let wrong = |change: Value| with(right(), &json!({"spec": change}));
    let artifact = json!({"url": "file:///a", "sha256": fake_digest(0)});
    vec![
        (
            "a release for an unknown architecture",
            wrong(json!({"architecture": "x86_64"})),
            &["spec.architecture", "x86_64", "amd64"],
        ),
        (
            "a short digest",
            wrong(json!({"guestImage": {"disk": {"sha256": "abc"}}})),
            &["spec.guestImage.disk.sha256"],
        ),
        (
            "a guest disk with an unsupported URL",
            wrong(json!({"guestImage": {"disk": {"url": "ftp://x/y"}}})),
            &["spec.guestImage.disk.url", "ftp://x/y"],
        ),
        (
            "a kernel without initrd",
            wrong(json!({"guestImage": {"kernel": artifact}})),
            &["spec.guestImage", "kernel and initrd must be set together"],
        ),
        (
            "kernel arguments without a kernel",
            wrong(json!({"guestImage": {"kernelArguments": "quiet"}})),
            &["spec.guestImage", "kernelArguments requires kernel"],
        ),
        (
            "kernel arguments with a control character",
            wrong(json!({"guestImage": {"kernelArguments": "quiet\u{7}"}})),
            &["spec.guestImage.kernelArguments"],
        ),
        (
            "a container image without digest",
            wrong(json!({"containerImages": [{"name": "a", "digest": "latest"}]})),
            &["spec.containerImages[0].digest", "latest"],
        ),
    ]
}

async fn changed_release(ctx: TestContext) {
    let objects = Objects::new(ctx.client, "default");
    let name = "release-that-changes";
    let artifact = |number| json!({"url": "file:///nowhere/a", "sha256": fake_digest(number)});
    let change = json!({
        "metadata": {"name": name},
        "spec": {
            "guestImage": {"kernel": artifact(1), "initrd": artifact(2), "kernelArguments": "quiet"},
            "containerImages": [{"name": "a:1", "digest": format!("sha256:{}", fake_digest(3))}],
        },
    });
    let created =
        objects.create(with(release("v1.99.1", "file:///nowhere/disk", &fake_digest(0)), &change)).await;
    assert_eq!(created.unwrap()["spec"]["architecture"], "amd64");
    let allowed = [
        json!({"guestImage": {"disk": {"url": "file:///nowhere/mirror/disk"}}}),
        json!({"upgradeDisk": artifact(4)}),
    ];
    for change in allowed {
        objects.patch("KubernetesRelease", name, &json!({"spec": change})).await.unwrap();
    }
    let digest = "cannot be changed, because machines depend on this file";
    for (change, part) in [
        (json!({"version": "v1.99.2"}), "spec.version cannot be changed"),
        (json!({"architecture": "arm64"}), "spec.architecture cannot be changed"),
        (json!({"guestImage": {"disk": artifact(5)}}), digest),
        (json!({"guestImage": {"initrd": artifact(5)}}), digest),
        (json!({"upgradeDisk": artifact(5)}), digest),
        (json!({"upgradeDisk": null}), "spec.upgradeDisk can be added but not removed"),
        (
            json!({"guestImage": {"kernel": null, "initrd": null, "kernelArguments": null}}),
            "spec.guestImage.kernel cannot be added or removed",
        ),
        (
            json!({"guestImage": {"kernelArguments": null}}),
            "spec.guestImage.kernelArguments cannot be changed",
        ),
        (json!({"containerImages": []}), "spec.containerImages cannot be changed"),
        (json!({"components": {"etcd": "v3.6.7"}}), "spec.components cannot be changed"),
    ] {
        let message = objects.patch("KubernetesRelease", name, &json!({"spec": change})).await.unwrap_err();
        assert!(message.contains(part), "no {part:?} in: {message}");
    }
    objects.delete("KubernetesRelease", name).await;
}

fn upgrades() -> Vec<InvalidObject> {
    let wrong = |change: Value| with(upgrade("wrong", "demo"), &json!({"spec": change}));
    vec![
        (
            "a dry run with spec.cancel",
            wrong(json!({"dryRun": true, "cancel": true})),
            &["spec.cancel cannot be combined with spec.dryRun"],
        ),
        (
            "an upgrade with an invalid soak time",
            wrong(json!({"soak": "long"})),
            &["spec.soak", "long", "must be a duration such as 90s"],
        ),
        (
            "a check without httpGet and job",
            wrong(json!({"checks": [{"name": "a"}]})),
            &["spec.checks[0]", "exactly one of httpGet and job"],
        ),
        (
            "a check with both httpGet and job",
            wrong(json!({"checks": [{
                "name": "a", "httpGet": {"service": {"name": "web", "port": 80}}, "job": {"template": {"spec": {}}},
            }]})),
            &["spec.checks[0]", "exactly one of httpGet and job"],
        ),
        (
            "two checks with the same name",
            wrong(json!({"checks": [
                {"name": "a", "job": {"template": {"spec": {}}}}, {"name": "a", "job": {"template": {"spec": {}}}},
            ]})),
            &["spec.checks[1]", "Duplicate value"],
        ),
        (
            "a check whose name is not valid for a Job",
            wrong(json!({"checks": [{"name": "A_b", "job": {"template": {"spec": {}}}}]})),
            &["spec.checks[0].name", "A_b"],
        ),
        (
            "a check with port 0",
            wrong(json!({"checks": [{"name": "a", "httpGet": {"service": {"name": "web", "port": 0}}}]})),
            &["spec.checks[0].httpGet.service.port", "greater than or equal to 1"],
        ),
        (
            "a check with a relative path",
            wrong(json!({"checks": [{
                "name": "a", "httpGet": {"service": {"name": "web", "port": 80}, "path": "healthz"},
            }]})),
            &["spec.checks[0].httpGet.path", "healthz"],
        ),
        (
            "a check whose Job has no spec",
            wrong(json!({"checks": [{"name": "a", "job": {"template": {}}}]})),
            &["spec.checks[0].job.template.spec: Required value"],
        ),
        (
            "an upgrade with an unknown approval mode",
            wrong(json!({"approval": "Perhaps"})),
            &["spec.approval", "Perhaps", "Manual"],
        ),
        (
            "an upgrade to a version without patch level",
            wrong(json!({"version": "v1.36"})),
            &["spec.version", "v1.36", "such as v1.35.4"],
        ),
        (
            "an upgrade without a cluster",
            wrong(json!({"clusterRef": null})),
            &["spec.clusterRef: Required value"],
        ),
        (
            "an upgrade that skips an unknown check",
            wrong(json!({"skipPreflight": ["Everything"]})),
            &["spec.skipPreflight[0]", "Everything", "NodesReady"],
        ),
        (
            "an upgrade that skips a check twice",
            wrong(json!({"skipPreflight": ["NodesReady", "NodesReady"]})),
            &["spec.skipPreflight[1]", "Duplicate value"],
        ),
        (
            "an upgrade with an unknown failure policy",
            wrong(json!({"onFailureAfterCommit": "Retry"})),
            &["spec.onFailureAfterCommit", "Retry", "RestoreSnapshot"],
        ),
        (
            "an upgrade that skips a mandatory check",
            wrong(json!({"skipPreflight": ["Release"]})),
            &["VersionPath, Skew and Release cannot be skipped"],
        ),
    ]
}

async fn changed_upgrade(ctx: TestContext) {
    let objects = ctx.create_namespace("upgrade-that-changes").await;
    objects.create(upgrade("a", "one")).await.unwrap();
    for (change, part) in [
        (json!({"version": "v1.36.4"}), "spec.version cannot be changed"),
        (json!({"dryRun": false}), "spec.dryRun cannot be changed"),
        (json!({"clusterRef": {"name": "two"}}), "spec.clusterRef cannot be changed"),
    ] {
        let message = objects.patch("ClusterUpgrade", "a", &json!({"spec": change})).await.unwrap_err();
        assert!(message.contains(part), "{message}");
    }
    for change in [
        json!({"skipPreflight": ["HostCapacity"]}),
        json!({"onFailureAfterCommit": "RestoreSnapshot"}),
        json!({"approval": "Manual"}),
        json!({"approved": true}),
    ] {
        let change = json!({"spec": change});
        objects.patch("ClusterUpgrade", "a", &change).await.unwrap();
    }
}

async fn unknown_field(ctx: TestContext) {
    let text = "apiVersion: seedbed.dev/v1alpha1\nkind: DevCluster\nmetadata: {name: wrong}\nspec:\n  verison: v1.35.4\n  hostRef: {name: local}\n  controlPlane: {machine: {cpus: 2, memory: 3Gi, disk: 20Gi}}\n";
    let message = ctx.env.kubectl_with_manifest(&["apply"], text).unwrap_err();
    assert!(message.contains("unknown field \"spec.verison\""), "{message}");
}

async fn changed_pool_cluster(ctx: TestContext) {
    let objects = ctx.create_namespace("pool-that-moves").await;
    objects.create(pool("a", "one")).await.unwrap();
    let change = json!({"spec": {"clusterRef": {"name": "two"}}});
    let message = objects.patch("NodePool", "a", &change).await.unwrap_err();
    assert!(message.contains("spec.clusterRef cannot be changed"), "{message}");
    objects.patch("NodePool", "a", &json!({"spec": {"replicas": 2}})).await.unwrap();
}

async fn changed_snapshot(ctx: TestContext) {
    let objects = ctx.create_namespace("snapshot-that-changes").await;
    let spec = json!({"clusterRef": {"name": "one"}, "expireAfter": "72h"});
    let snapshot = json!({"apiVersion": "seedbed.dev/v1alpha1", "kind": "ClusterSnapshot", "metadata": {"name": "a"}, "spec": spec});
    objects.create(snapshot).await.unwrap();
    for (change, part) in [
        (json!({"clusterRef": {"name": "two"}}), "cannot be changed, except for expireAfter"),
        (json!({"expireAfter": "3d"}), "such as 30m, 8h or 168h"),
    ] {
        let message = objects.patch("ClusterSnapshot", "a", &json!({"spec": change})).await.unwrap_err();
        assert!(message.contains(part), "{message}");
    }
    objects.patch("ClusterSnapshot", "a", &json!({"spec": {"expireAfter": null}})).await.unwrap();
}

async fn changed_machine_spec(ctx: TestContext) {
    let objects = ctx.create_namespace("machine-that-changes").await;
    objects.create(machine("a")).await.unwrap();
    let change = json!({"spec": {"machine": {"cpus": 4}}});
    let message = objects.patch("DevMachine", "a", &change).await.unwrap_err();
    assert!(message.contains("only powerState and network"), "{message}");
    let change = json!({"spec": {"poolRef": {"name": "another"}}});
    objects.patch("DevMachine", "a", &change).await.unwrap_err();
    let change = json!({"spec": {"powerState": "Halted", "network": "Isolated"}});
    objects.patch("DevMachine", "a", &change).await.unwrap();
}

/// Some fields cannot be changed once `status.initialized` is true.
async fn changed_initialized_cluster(ctx: TestContext) {
    let objects = ctx.create_namespace("initialized").await;
    let machine = json!({"extraDisks": [{"name": "a", "size": "1Gi"}, {"name": "b", "size": "2Gi"}]});
    let paused = json!({"spec": {"paused": true, "controlPlane": {"machine": machine}}});
    objects.create(with(cluster("a", "nowhere"), &paused)).await.unwrap();
    objects.wait_for_condition("DevCluster", "a", "Ready", "False", &["Paused"]).await;
    let early_change = json!({"spec": {"version": "v1.35.3"}});
    objects
        .patch("DevCluster", "a", &early_change)
        .await
        .expect("every field can be changed before the initialization");
    objects.patch_status("DevCluster", "a", &json!({"status": {"initialized": true}})).await.unwrap();
    let changes = [
        (json!({"hostRef": {"name": "other"}}), "spec.hostRef cannot be changed"),
        (
            json!({"controlPlane": {"machine": {"memory": "4Gi"}}}),
            "only replicas, recoverFrom and localVolumePolicy in spec.controlPlane can be changed",
        ),
        (
            json!({"controlPlane": {"machine": {"extraDisks": [{"name": "a", "size": "1Gi"}]}}}),
            "for more space, add a NodePool with larger disks",
        ),
        (json!({"network": {"podCIDR": "10.248.0.0/16"}}), "spec.network cannot be changed"),
        (json!({"cni": {"type": "None"}}), "spec.cni.type cannot be changed"),
        (json!({"apiServer": {"extraSANs": ["a.example"]}}), "spec.apiServer cannot be changed"),
        (json!({"controlPlaneEndpoint": "a.example"}), "spec.controlPlaneEndpoint cannot be changed"),
        (json!({"kubeadm": {"patches": []}}), "spec.kubeadm cannot be changed"),
    ];
    for (change, part) in changes {
        let change = json!({"spec": change});
        let message = objects.patch("DevCluster", "a", &change).await.expect_err(part);
        assert!(message.contains(part), "{message}");
    }
    for (replicas, expected) in [("3", Ok(())), ("2", Err("controlPlane.replicas must be 1, 3 or 5"))] {
        let scaled = ctx.env.kubectl(&[
            "--namespace",
            "initialized",
            "scale",
            "dc/a",
            &format!("--replicas={replicas}"),
        ]);
        match (scaled, expected) {
            (Ok(_), Ok(())) => {}
            (Err(message), Err(part)) => assert!(message.contains(part), "{message}"),
            (scaled, _) => panic!("scaled to {replicas}: {scaled:?}"),
        }
    }
    let same_disks = json!([{"name": "b", "size": "2048Mi"}, {"name": "a", "size": "1Gi"}]);
    let same_sizes = json!({"memory": "3072Mi", "disk": 21_474_836_480_u64, "extraDisks": same_disks});
    let change = json!({"spec": {"controlPlane": {"machine": same_sizes}}});
    objects.patch("DevCluster", "a", &change).await.expect("another spelling of a size is not a change");
    let allowed = json!({"spec": {
        "version": "v1.36.1", "deletionPolicy": "Retain", "postKubeadmCommands": ["true"],
        "upgrade": {"approval": "Manual", "approvedVersion": "v1.36.1"},
    }});
    objects.patch("DevCluster", "a", &allowed).await.unwrap();
}
