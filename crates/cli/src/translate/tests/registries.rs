//! Mirrors and other settings of containerd.

use super::*;

const MIRRORS: &str = "mirrors:\n  docker.io: {endpoint: ['https://mirror.example']}\n";

fn patched(patch: &str) -> Outcome {
    let patch = format!("[plugins.'io.containerd.grpc.v1.cri']\n{patch}");
    Project::with(&[]).translate(&format!("{KIND}containerdConfigPatches: {}", json!([patch])))
}

#[test]
fn settings_of_containerd_are_passed_on() {
    let outcome = patched(
        "enable_cdi = true\ncdi_spec_dirs = ['/a\"b']\nregistry.config_path = '/etc/containerd/certs.d'",
    );
    outcome.assert_says(false, "read that directory anyway");
    let file = &outcome.blueprint.spec["files"][0];
    assert_eq!(file["path"], "/etc/containerd/conf.d/user-patches.toml");
    assert_eq!(
        toml::from_str::<Value>(file["content"].as_str().unwrap()).unwrap(),
        json!({"version": 2, "plugins": {"io.containerd.grpc.v1.cri": {"enable_cdi": true, "cdi_spec_dirs": ["/a\"b"]}}})
    );
}

#[test]
fn nodes_keep_their_cgroup_driver() {
    let outcome = patched("containerd.runtimes.runc.options.SystemdCgroup = true");
    outcome.assert_says(false, "cgroup driver");
    assert_eq!(outcome.blueprint.spec["files"], Value::Null);
}

#[test]
fn settings_that_would_break_nodes_or_show_passwords_are_refused() {
    for (patch, expected) in [
        ("containerd.snapshotter = 'zfs'", "overlayfs"),
        ("registry.config_path = '/etc/docker/certs.d'", "put your files there"),
        ("registry.configs.a.auth.password = 'hunter2'", "imagePullSecrets"),
        ("registry.mirrors.a.endpoint = ['https://me:hunter2@a.example']", "imagePullSecrets"),
        ("registry.mirrors.a.endpoint = ['http://k3d-registry.localhost:5000']", "Docker's network"),
    ] {
        let outcome = patched(patch);
        outcome.assert_says(true, expected);
        assert_eq!(outcome.blueprint.spec["files"], Value::Null);
        assert!(!format!("{outcome:?}").contains("hunter2"));
    }
}

#[test]
fn mirrors_of_k3s_are_found_wherever_k3d_takes_them() {
    let project = Project::with(&[("k3s/registries.yaml", MIRRORS), ("config/beside.yaml", MIRRORS)]);
    for fields in [
        "registries: {config: k3s/registries.yaml}",
        "volumes: [{volume: './k3s/registries.yaml:/etc/rancher/k3s/registries.yaml'}]",
        "volumes: [{volume: './k3s/registries.yaml:k3s-registry-config'}]",
        "volumes: [{volume: './k3s:/etc/rancher/k3s'}]",
        "volumes: [{volume: '.:/etc/rancher:ro'}]",
        "files: [{source: beside.yaml, destination: k3s-registry-config}]",
    ] {
        let outcome = project.translate(&format!("{K3D}{fields}"));
        let expected = json!([{"registry": "docker.io", "endpoints": ["https://mirror.example"]}]);
        assert_eq!(
            (&outcome.blueprint.spec["containerd"]["registryMirrors"], outcome.lost()),
            (&expected, Vec::new()),
            "{fields}"
        );
    }
}

#[test]
fn nodes_reach_a_mirror_at_a_published_port() {
    let with = |port: &str| {
        let config = json!(MIRRORS.replace("https://mirror.example", "http://host.k3d.internal:10082"));
        Project::with(&[])
            .translate(&format!("{K3D}ports: [{{port: '{port}'}}]\nregistries: {{config: {config}}}"))
    };
    let outcome = with("10082:80");
    outcome.assert_says(false, "published on all addresses");
    assert_eq!(outcome.findings.len(), 1);
    assert_eq!(
        outcome.blueprint.spec["ports"],
        json!([{"hostPort": 10082, "port": 80, "address": "0.0.0.0"}])
    );
    assert_eq!(outcome.blueprint.spec["hostAliases"], json!([{"hostnames": ["host.k3d.internal"]}]));
    with("127.0.0.1:10082:80").assert_says(true, "use 0.0.0.0");
    let other = with("8080:80");
    other.assert_says(false, "only if the process behind it listens on all addresses");
    assert_eq!(other.blueprint.spec["ports"], json!([{"hostPort": 8080, "port": 80}]));
}

#[test]
fn mounted_hosts_of_registries_do_not_hide_those_of_seedbed() {
    let hosts = "[host.'https://mirror.example']\n";
    let text = format!(
        "{KIND}nodes: [{{extraMounts: [{{hostPath: certs, containerPath: /etc/containerd/certs.d}}]}}]"
    );
    let spec = Project::with(&[("certs/docker.io/hosts.toml", hosts)]).translate(&text).blueprint.spec;
    assert_eq!(
        spec["files"],
        json!([{"path": "/etc/containerd/certs.d/docker.io/hosts.toml", "content": hosts}])
    );
    assert_eq!(spec["controlPlane"], Value::Null);
    Project::with(&[("certs/_default/hosts.toml", hosts)])
        .translate(&text)
        .assert_says(true, "registryMirrors");
    let of_docker = [("certs/localhost:5001/hosts.toml", "[host.'http://kind-registry:5000']")];
    Project::with(&of_docker).translate(&text).assert_says(true, "Docker's network");
}

#[test]
fn local_registry_of_kind_is_reached_on_its_published_port() {
    let patch = r#"plugins.cri.registry.mirrors."localhost:5001".endpoint = ["http://kind-registry:5000"]"#;
    let outcome = Project::with(&[]).translate(&format!("{KIND}containerdConfigPatches: ['{patch}']"));
    outcome.assert_says(false, "port 5001 of your computer");
    assert_eq!(
        outcome.blueprint.spec["containerd"]["registryMirrors"],
        json!([{"registry": "localhost:5001", "endpoints": ["http://host.seedbed.internal:5001"]}])
    );
}
