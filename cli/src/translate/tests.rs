use serde_json::json;

use super::*;

const KIND: &str = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n";

fn files(path: &Path) -> Mounted {
    match path.to_str() {
        Some("policy.yaml") => Mounted::Text("rules: []\n".to_owned()),
        Some("tls.key") => Mounted::Text("-----BEGIN PRIVATE KEY-----".to_owned()),
        _ => Mounted::Directory(Path::new("/home/a").join(path)),
    }
}

/// Returns the blueprint, and the paths of what it lacks.
fn translated(text: &str) -> (Blueprint, Vec<String>) {
    let (blueprint, findings) = translate(text, &files).unwrap();
    (blueprint, findings.into_iter().filter(|found| found.is_lost).map(|found| found.path).collect())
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
  extraPortMappings: [{{containerPort: 53, hostPort: 53, protocol: UDP}}]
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
        json!([{"hostPath": "/home/a/src", "nodePath": "/src"}])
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
    - {arg: --secrets-encryption}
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
fn file_from_windows_is_read() {
    let text = format!("\u{feff}---\n{KIND}name: a\n").replace('\n', "\r\n");
    assert_eq!(translated(&text).0.name.as_deref(), Some("a"));
}

#[test]
fn other_files_are_refused() {
    let found = |text: &str| translate(text, &files).unwrap_err();
    assert_eq!(found("kind: Pod\napiVersion: v1"), "kind Pod and apiVersion v1");
    assert_eq!(found(""), "0 YAML documents");
    assert!(found("a: [").starts_with("invalid YAML"));
}
