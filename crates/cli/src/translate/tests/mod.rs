mod mounts;
mod registries;
mod schemas;

use std::fs;

use super::*;

const KIND: &str = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n";
const K3D: &str = "kind: Simple\napiVersion: k3d.io/v1alpha5\n";

/// A user's working directory, with the subdirectories `home` and `config`.
struct Project {
    computer: Computer,
    _folder: tempfile::TempDir,
}

/// What the command would create and print. It has `ROOT` in place of the working directory.
#[derive(Debug, PartialEq)]
struct Outcome {
    blueprint: Blueprint,
    findings: Vec<Finding>,
}

impl Project {
    fn with(files: &[(&str, &str)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().canonicalize().unwrap();
        for (name, text) in files {
            let path = directory.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, text).unwrap();
            set_mode(&path, 0o644);
        }
        let variables = [("HOME".to_owned(), directory.join("home").display().to_string())].into();
        Self {
            computer: Computer { of_file: directory.join("config"), directory, variables },
            _folder: folder,
        }
    }

    fn translate(&self, text: &str) -> Outcome {
        let (mut blueprint, mut findings) = translate(text, &self.computer, NodeCounts::default()).unwrap();
        let notes = follow_mounts(&mut blueprint).into_iter();
        findings.extend(notes.map(|text| Finding {
            path: "PersistentVolumes".to_owned(),
            text,
            is_lost: false,
        }));
        let shortened = |text: &str| text.replace(self.computer.directory.to_str().unwrap(), "ROOT");
        for spec in blueprint.pools.iter_mut().chain([&mut blueprint.spec]) {
            *spec = serde_json::from_str(&shortened(&spec.to_string())).unwrap();
        }
        for finding in &mut findings {
            finding.text = shortened(&finding.text);
        }
        Outcome { blueprint, findings }
    }
}

impl Outcome {
    fn lost(&self) -> Vec<&str> {
        self.findings.iter().filter(|found| found.is_lost).map(|found| found.path.as_str()).collect()
    }

    #[track_caller]
    fn assert_says(&self, is_lost: bool, part: &str) {
        let is_it = |found: &Finding| found.is_lost == is_lost && found.text.contains(part);
        assert!(self.findings.iter().any(is_it), "no {part:?} in {:#?}", self.findings);
        assert!(is_lost || self.lost().is_empty(), "{:#?}", self.findings);
    }
}

fn set_mode(path: &std::path::Path, mode: u32) {
    fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode)).unwrap();
}

/// Returns the blueprint, and the paths of what it lacks.
fn translated(text: &str) -> (Blueprint, Vec<String>) {
    let files = [("policy.yaml", "rules: []\n"), ("tls.key", "-----BEGIN PRIVATE KEY-----"), ("src/a", "")];
    let outcome = Project::with(&files).translate(text);
    let lost = outcome.lost().into_iter().map(str::to_owned).collect();
    (outcome.blueprint, lost)
}

fn patch(spec: &Value, target: &str) -> Value {
    let patches = spec["kubeadm"]["patches"].as_array().unwrap();
    let text = patches.iter().find(|patch| patch["target"] == target).unwrap()["patch"].as_str().unwrap();
    serde_saphyr::from_str(text).unwrap()
}

#[test]
fn equal_workers_share_a_pool() {
    let (blueprint, lost) = translated(&format!(
        "{KIND}nodes:
- role: control-plane
  image: kindest/node:v1.34.3@sha256:00
  kubeadmConfigPatches: ['{{kind: InitConfiguration, nodeRegistration: {{kubeletExtraArgs: {{node-labels: \"edge=yes\"}}}}}}']
  extraPortMappings: [{{containerPort: 80, hostPort: 8080}}]
- role: worker
- {{role: worker, labels: {{disk: fast}}, kubeadmConfigPatches: ['{{kind: KubeletConfiguration, maxPods: 9}}']}}
- role: worker
"
    ));
    assert_eq!((lost, blueprint.version.as_deref()), (Vec::new(), Some("v1.34.3")));
    assert_eq!(blueprint.spec["controlPlane"], json!({"nodeLabels": {"edge": "yes"}}));
    assert_eq!(blueprint.spec["ports"], json!([{"hostPort": 8080, "port": 80}]));
    let [plain, fast] = blueprint.pools.try_into().unwrap();
    assert_eq!(plain, json!({"replicas": 2}));
    assert_eq!(
        (&fast["nodeLabels"], patch(&fast, "KubeletConfiguration")),
        (&json!({"disk": "fast"}), json!({"maxPods": 9}))
    );
}

#[test]
fn gates_become_one_field() {
    let (blueprint, lost) = translated(&format!("{KIND}featureGates: {{A: true, B: false, C: maybe}}"));
    assert_eq!(blueprint.spec["featureGates"], json!({"A": true, "B": false}));
    assert_eq!((&blueprint.spec["kubeadm"], lost), (&Value::Null, vec!["featureGates.C".to_owned()]));
}

#[test]
fn patch_gives_one_component_other_gates() {
    let (blueprint, _) = translated(&format!(
        "{KIND}featureGates: {{A: true, B: false}}\nruntimeConfig: {{api/beta: 'true'}}
kubeadmConfigPatches: ['{{kind: ClusterConfiguration, controllerManager: {{extraArgs: {{feature-gates: C=true}}}}}}']"
    ));
    let gates = json!({"name": "feature-gates", "value": "A=true,B=false"});
    let cluster = patch(&blueprint.spec, "ClusterConfiguration");
    assert_eq!(
        cluster["apiServer"]["extraArgs"],
        json!([gates, {"name": "runtime-config", "value": "api/beta=true"}])
    );
    assert_eq!(cluster["scheduler"]["extraArgs"], json!([gates]));
    assert_eq!(
        cluster["controllerManager"]["extraArgs"],
        json!([{"name": "feature-gates", "value": "C=true"}])
    );
    assert_eq!(blueprint.spec["featureGates"], Value::Null);
    assert_eq!(
        patch(&blueprint.spec, "KubeletConfiguration"),
        json!({"featureGates": {"A": true, "B": false}})
    );
}

#[test]
fn everything_that_is_lost_is_named_at_once() {
    let (blueprint, mut lost) = translated(&format!(
        "{KIND}netwroking: {{}}
networking: {{ipFamily: dual, podSubnet: '10.1.0.0/16,fd00::/64'}}
containerdConfigPatches:
- |
  [plugins.cri.registry.mirrors.'a.example']
  endpoint = ['http://box:5000', 'https://mirror.example']
kubeadmConfigPatches:
- |
  kind: ClusterConfiguration
  clusterName: other
  apiServer:
    certSANs: [api.example]
    extraArgs: {{audit-policy-file: /audit/policy.yaml, anonymous-auth: false}}
    extraVolumes: [{{name: audit, hostPath: /audit, mountPath: /audit}}]
nodes:
- extraMounts:
  - {{hostPath: policy.yaml, containerPath: /audit/policy.yaml}}
  - {{hostPath: src, containerPath: /src}}
  - {{hostPath: tls.key, containerPath: /key}}
  extraPortMappings: [{{containerPort: 53, hostPort: 53, protocol: SCTP}}]
"
    ));
    lost.sort();
    assert_eq!(
        lost,
        [
            "containerdConfigPatches[0].plugins.cri.registry.mirrors.a.example.endpoint[0]",
            "kubeadmConfigPatches[0].apiServer.extraArgs.anonymous-auth",
            "kubeadmConfigPatches[0].clusterName",
            "networking.ipFamily",
            "networking.podSubnet",
            "netwroking",
            "nodes[0].extraMounts[2]",
            "nodes[0].extraPortMappings[0]",
        ]
    );
    let spec = &blueprint.spec;
    assert_eq!(patch(spec, "ClusterConfiguration")["apiServer"]["extraArgs"][0]["name"], "audit-policy-file");
    assert_eq!(
        spec["controlPlane"]["machine"]["mounts"],
        json!([{"hostPath": "ROOT/src", "nodePath": "/src"}])
    );
    assert_eq!(spec["files"], json!([{"path": "/audit/policy.yaml", "content": "rules: []\n"}]));
    assert_eq!(spec["apiServer"]["extraSANs"], json!(["api.example"]));
    assert_eq!(spec["containerd"]["registryMirrors"][0]["endpoints"], json!(["https://mirror.example"]));
}

#[test]
fn json_patch_of_an_argument_map_becomes_a_list() {
    let operations = "[{op: add, path: /scheduler/extraArgs/v, value: 3}, {op: remove, path: /dns}]";
    let (blueprint, lost) = translated(&format!(
        "{KIND}kubeadmConfigPatchesJSON6902: [{{kind: ClusterConfiguration, patch: '{operations}'}}]"
    ));
    assert_eq!(
        patch(&blueprint.spec, "ClusterConfiguration"),
        json!({"scheduler": {"extraArgs": [{"name": "v", "value": "3"}]}})
    );
    assert_eq!(lost, ["kubeadmConfigPatchesJSON6902[0].patch[1]"]);
}

#[test]
fn k3d_keeps_the_components_that_are_not_disabled() {
    let (blueprint, lost) = translated(
        "apiVersion: k3d.io/v1alpha5
kind: Simple
servers: 3
agents: 2
kubeAPI: {hostPort: '6550'}
options:
  runtime: {agentsMemory: 2g}
  k3s:
    nodeLabels: [{label: a=b, nodeFilters: ['agent:1']}]
    extraArgs:
    - {arg: '--disable=traefik,servicelb', nodeFilters: ['server:*']}
    - {arg: --datastore-endpoint=mysql://db}
",
    );
    assert_eq!(lost, ["options.k3s.extraArgs[1]"]);
    let spec = &blueprint.spec;
    assert_eq!(spec["addons"], json!([{"name": "local-path-provisioner"}, {"name": "metrics-server"}]));
    assert_eq!(spec["controlPlane"], json!({"replicas": 3, "nodeTaints": []}));
    assert_eq!(spec["ports"], json!([{"hostPort": 6550, "port": 6443}]));
    assert_eq!(
        blueprint.pools[1],
        json!({"replicas": 1, "nodeLabels": {"a": "b"}, "machine": {"memory": "2Gi"}})
    );
}

#[test]
fn arguments_of_k3s_become_fields() {
    let arguments =
        ["--node-taint=a=b:NoSchedule", "--secrets-encryption", "--disable coredns", "--cluster-init"];
    let list = json!(arguments.map(|arg| json!({"arg": arg, "nodeFilters": ["server:*"]})));
    let outcome =
        Project::with(&[]).translate(&format!("{K3D}agents: 1\noptions: {{k3s: {{extraArgs: {list}}}}}"));
    outcome.assert_says(false, "every cluster has etcd");
    let Blueprint { spec, pools, .. } = outcome.blueprint;
    assert_eq!(
        spec["controlPlane"]["nodeTaints"],
        json!([{"key": "a", "value": "b", "effect": "NoSchedule"}])
    );
    assert_eq!(spec["apiServer"], json!({"encryptionAtRest": {}}));
    assert_eq!(patch(&spec, "InitConfiguration"), json!({"skipPhases": ["addon/coredns"]}));
    assert_eq!(pools, [json!({"replicas": 1})]);
}

#[test]
fn filter_that_selects_nothing_is_reported() {
    for (filter, is_lost, expected) in [
        ("agent:0", false, "no such node"),
        ("loadbalancer", false, "no such node"),
        ("master", true, "server:0"),
    ] {
        let text =
            format!("{K3D}options: {{k3s: {{nodeLabels: [{{label: a=b, nodeFilters: ['{filter}']}}]}}}}");
        Project::with(&[]).translate(&text).assert_says(is_lost, expected);
    }
}

#[test]
fn only_files_of_k3d_have_variables() {
    let mut project = Project::with(&[]);
    project
        .computer
        .variables
        .extend([("N", "2"), ("NAME", "dev")].map(|(name, value)| (name.into(), value.into())));
    let outcome =
        project.translate(&format!("{K3D}# $OLD\nagents: $N\nmetadata: {{name: ${{NAME}}-a$UNSET}}"));
    assert_eq!(
        (outcome.blueprint.name.as_deref(), &outcome.blueprint.pools[0]["replicas"]),
        (Some("dev-a"), &json!(2))
    );
    assert_eq!(outcome.findings.iter().map(|found| &found.path).collect::<Vec<_>>(), ["${UNSET}"]);
    assert_eq!(project.translate(&format!("{KIND}name: $NAME")).blueprint.name.as_deref(), Some("$NAME"));
    project.computer.variables.insert("N".into(), "0".repeat(MAX_BYTES));
    let error = translate(&format!("{K3D}agents: $N"), &project.computer, NodeCounts::default()).unwrap_err();
    assert!(error.contains("too large"), "{error}");
}

#[test]
fn one_port_is_published_on_two_addresses() {
    let with = |addresses: [&str; 2]| {
        let mappings = json!(
            addresses.map(|address| json!({"hostPort": 80, "containerPort": 80, "listenAddress": address}))
        );
        let (blueprint, lost) = translated(&format!("{KIND}nodes: [{{extraPortMappings: {mappings}}}]"));
        let ports = blueprint.spec["ports"].as_array().unwrap().iter();
        (ports.map(|port| port["address"].clone()).collect::<Value>(), lost.len())
    };
    assert_eq!(with(["127.0.0.1", "127.0.0.2"]), (json!(["127.0.0.1", "127.0.0.2"]), 0));
    assert_eq!(with(["0.0.0.0", "::"]), (json!(["::"]), 0));
    assert_eq!(with(["0.0.0.0", "127.0.0.1"]), (json!(["0.0.0.0"]), 1));
}

#[test]
fn file_from_windows_is_read() {
    let text = format!("\u{feff}---\n{KIND}name: a\n").replace('\n', "\r\n");
    assert_eq!(translated(&text).0.name.as_deref(), Some("a"));
}

#[test]
fn other_files_are_refused() {
    let found = |text: &str| translate(text, &Computer::default(), NodeCounts::default()).unwrap_err();
    assert_eq!(found("kind: Pod\napiVersion: v1"), "kind Pod and apiVersion v1");
    assert_eq!(found(""), "0 YAML documents");
    assert!(found("a: [").starts_with("invalid YAML"));
}

#[test]
fn etcd_in_memory_is_only_a_note() {
    let with = |directory| {
        Project::with(&[]).translate(&format!("{KIND}kubeadmConfigPatches: ['{{kind: ClusterConfiguration, etcd: {{local: {{dataDir: {directory}}}}}}}']"))
    };
    with("/tmp/etcd").assert_says(false, "etcd stays on the disk");
    assert_eq!(with("/tmpfiles").lost(), ["kubeadmConfigPatches[0].etcd.local.dataDir"]);
}

#[test]
fn external_cloud_provider_is_left_to_the_user() {
    let patch = "{kind: InitConfiguration, nodeRegistration: {kubeletExtraArgs: {cloud-provider: external}}}";
    let (blueprint, lost) = translated(&format!("{KIND}kubeadmConfigPatches: ['{patch}']"));
    assert_eq!((blueprint.left_to_user(), lost), (Some("your cloud provider"), Vec::new()));
}

#[test]
fn docker_network_becomes_a_peer_group() {
    assert_eq!(translated(&format!("{K3D}network: mesh")).0.spec["network"], json!({"peerGroup": "mesh"}));
    assert_eq!(translated(&format!("{K3D}network: host")).1, ["network"]);
}

#[test]
fn ports_can_be_udp_or_left_open() {
    let (blueprint, _) = translated(&format!(
        "{KIND}networking: {{apiServerAddress: 0.0.0.0}}
nodes:
- extraPortMappings:
  - {{containerPort: 53, hostPort: 53}}
  - {{containerPort: 53, hostPort: 53, protocol: udp}}
  - {{containerPort: 80}}"
    ));
    let expected = json!([
        {"hostPort": 0, "port": 6443, "address": "0.0.0.0"},
        {"hostPort": 53, "port": 53},
        {"hostPort": 53, "port": 53, "protocol": "UDP"},
        {"hostPort": 0, "port": 80},
    ]);
    assert_eq!(blueprint.spec["ports"], expected);
}
