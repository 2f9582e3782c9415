//! Official releases, and the order of the sources.

use std::{fs, os::unix::fs::PermissionsExt as _};

use seedbed_downloads::{Error, Program, argocd, grafana, latest_patch, pinned, release};

use crate::support::{
    COREDNS, VERSION,
    archive::{self, Member, sha256},
    assert_says, coredns,
    mirror::{ALWAYS, Fault},
    names,
    sandbox::{BUILDS, Sandbox},
};

const KUBERNETES: &str = "dl.k8s.io/v1.2.3/kubernetes-server-linux-amd64.tar.gz";

/// Serves all programs, with each form of checksums. kubeadm names the images of the others.
fn publish_programs(sandbox: &Sandbox) {
    let mirror = &sandbox.mirror;
    let publish = |path: &str, content: Vec<u8>, sums: &str, form: &str| {
        let (folder, name) = path.rsplit_once('/').unwrap();
        let text = form.replace("DIGEST", &sha256(&content)).replace("NAME", name);
        mirror.put(&format!("{folder}/{}", sums.replace("NAME", name)), text);
        mirror.put(path, content);
    };
    let below = |folder: &str, files: &str| -> Vec<String> {
        files.split(' ').map(|name| format!("{folder}{name}")).collect()
    };
    let github = |repository: &str, file: &str| format!("github.com/{repository}/releases/download/{file}");
    let bare = "DIGEST\n";
    let named = "DIGEST  NAME\n";
    let list = format!("{}  /dev/null\n{named}", sha256(b""));

    let script =
        b"#!/bin/sh\nprintf 'registry.k8s.io/%s\\n' coredns/coredns:v1.2.3 pause:3.10 etcd:1.2.3-0\n";
    let server = below(
        "kubernetes/server/bin/",
        "kubeadm kubelet kubectl kube-apiserver kube-apiserver.tar kube-controller-manager kube-scheduler kube-proxy",
    );
    let server: Vec<_> = server.iter().map(|path| Member::File(path, script)).collect();
    publish(KUBERNETES, archive::gzip(&archive::tar(&server)), "NAME.sha256", bare);
    let etcd = archive::of(&below("etcd-v1.2.3-linux-amd64/", "README.md etcd etcdctl etcdutl"));
    publish(&github("etcd-io/etcd", "v1.2.3/etcd-v1.2.3-linux-amd64.tar.gz"), etcd, "SHA256SUMS", &list);
    for version in [VERSION, pinned("CONTAINERD").unwrap()] {
        let file = format!("{version}/containerd-static-{}-linux-amd64.tar.gz", &version[1..]);
        let content = archive::of(&below("bin/", "containerd containerd-stress containerd-shim-runc-v2 ctr"));
        publish(&github("containerd/containerd", &file), content, "NAME.sha256sum", named);
    }
    for version in [VERSION, pinned("CRICTL").unwrap()] {
        let file = format!("{version}/crictl-{version}-linux-amd64.tar.gz");
        publish(&github("kubernetes-sigs/cri-tools", &file), archive::of(&["crictl"]), "NAME.sha256", bare);
    }
    for version in [VERSION, pinned("ARGOCD_HELM").unwrap()] {
        let content = archive::of(&below("linux-amd64/", "LICENSE helm"));
        publish(&format!("get.helm.sh/helm-{version}-linux-amd64.tar.gz"), content, "NAME.sha256", bare);
    }
    for version in [VERSION, pinned("KUSTOMIZE").unwrap()] {
        let file = format!("kustomize/{version}/kustomize_{version}_linux_amd64.tar.gz");
        publish(
            &github("kubernetes-sigs/kustomize", &file),
            archive::of(&["./kustomize"]),
            "checksums.txt",
            &list,
        );
    }
    let registry = github("distribution/distribution", "v1.2.3/registry_1.2.3_linux_amd64.tar.gz");
    publish(&registry, archive::of(&["LICENSE", "registry"]), "NAME.sha256", bare);
    let argocd = github("argoproj/argo-cd", &format!("{}/argocd-linux-amd64", pinned("ARGOCD").unwrap()));
    publish(&argocd, b"argocd".to_vec(), "cli_checksums.txt", &list);
    mirror.publish_coredns();
}

#[test]
fn programs_come_from_their_official_releases_once() {
    let sandbox = Sandbox::new();
    publish_programs(&sandbox);
    for (program, expected) in [
        (
            Program::Kubernetes,
            "kube-apiserver kube-controller-manager kube-proxy kube-scheduler kubeadm kubectl kubelet",
        ),
        (Program::Etcd, "etcd etcdctl etcdutl"),
        (Program::Containerd, "containerd containerd-shim-runc-v2 ctr"),
        (Program::Crictl, "crictl"),
        (Program::CoreDns, "coredns"),
        (Program::Helm, "helm"),
        (Program::Kustomize, "kustomize"),
        (Program::Registry, "registry"),
    ] {
        let folder = sandbox.run(|session| program.get(session, VERSION)).unwrap();
        assert_eq!(names(&folder.join("bin")), expected);
        for name in expected.split(' ') {
            assert_eq!(
                folder.join("bin").join(name).metadata().unwrap().permissions().mode() & 0o7777,
                0o755
            );
        }
        let steps = sandbox.screen.steps();
        assert!(steps.ends_with("downloading the official binaries"), "{steps}");
        sandbox.mirror.forget_requests();
        sandbox.screen.clear();
        assert_eq!(sandbox.run(|session| program.get(session, VERSION)).unwrap(), folder);
        assert_eq!(sandbox.screen.all(), "");
        assert_eq!(sandbox.mirror.requests(""), [], "{program:?} works offline from now on");
    }
}

#[test]
fn release_passes_its_parts_to_the_scripts() {
    let sandbox = Sandbox::new();
    publish_programs(&sandbox);
    sandbox.skopeo("false", "");
    sandbox.write("layer", archive::of(&["pause"]));
    for script in
        ["guest-base", "kube-proxy-base", "container-images", "upgrade-disk", "guest-image", "release-folder"]
    {
        sandbox.stand_in(&format!("scripts/{script}"), BUILDS);
    }
    let folder = sandbox.run(|session| release(session, VERSION, &[])).unwrap();
    assert_eq!(folder, sandbox.path("built/release-folder"));
    // Each folder is told by its first program.
    let parts = |script: &str| {
        let call = sandbox.calls(script).concat();
        let first =
            |folder: &str| names(format!("{folder}/bin").as_ref()).split(' ').next().unwrap().to_owned();
        call.strip_prefix("v1.2.3 ").unwrap().split(' ').map(first).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(parts("container-images"), "kube-apiserver etcd coredns pause kube-proxy-base");
    assert_eq!(
        parts("release-folder"),
        "kube-apiserver etcd coredns containerd container-images guest-image upgrade-disk"
    );
}

#[test]
fn argocd_comes_with_the_programs_that_it_runs() {
    let sandbox = Sandbox::new();
    publish_programs(&sandbox);
    crate::addons::cache_charts(&sandbox, |name| name == "argocd-crds");
    let folder = sandbox.run(argocd).unwrap();
    assert_eq!(names(&folder.join("bin")), "argocd helm kustomize");
    assert_eq!(names(&folder.join("crds")), "Chart.yaml");
    assert_says(fs::read_to_string(folder.join("bin/argocd")).unwrap(), "argocd");
}

#[test]
fn grafana_keeps_its_home_folder() {
    let sandbox = Sandbox::new();
    let number = &pinned("GRAFANA").unwrap()[1..];
    let content = archive::of(&["grafana-1/bin/grafana", "grafana-1/conf/defaults.ini"]);
    sandbox
        .mirror
        .publish(&format!("dl.grafana.com/oss/release/grafana-{number}.linux-amd64.tar.gz"), &content);
    assert_eq!(names(&sandbox.run(grafana).unwrap()), "bin conf");
}

#[test]
fn missing_release_leads_to_the_next_sources() {
    let mut sandbox = Sandbox::new();
    let etcd = |sandbox: &Sandbox| sandbox.run(|session| Program::Etcd.get(session, VERSION)).unwrap_err();
    assert_says(etcd(&sandbox), "micromamba is not installed; Go is not installed");
    sandbox.set("SEEDBED_SOURCES", "official");
    let reasons = "does not have etcd-v1.2.3-linux-amd64.tar.gz; SEEDBED_SOURCES does not include 'conda-forge'; SEEDBED_SOURCES does not include 'source'";
    assert_says(etcd(&sandbox), reasons);
    sandbox.set("SEEDBED_SOURCES", "official github");
    assert_says(etcd(&sandbox), "SEEDBED_SOURCES: found 'github'");
}

#[test]
fn choice_of_a_source_lasts_while_that_is_allowed() {
    let mut sandbox = Sandbox::with_go();
    let built = sandbox.run(coredns).unwrap();
    assert_says(sandbox.screen.steps(), &sandbox.path("cache/sources/coredns-v1.2.3").display().to_string());
    sandbox.mirror.publish_coredns();
    assert_eq!(sandbox.run(coredns).unwrap(), built);
    sandbox.set("SEEDBED_SOURCES", "official");
    assert_eq!(names(&sandbox.run(coredns).unwrap().join("bin")), "coredns");
    assert_eq!(sandbox.choice("coredns-v1.2.3"), "official\n");
}

#[test]
fn choice_is_made_again_if_its_entry_and_its_source_are_gone() {
    let sandbox = Sandbox::with_go();
    sandbox.cache("sources/coredns-v1.2.3", "official\n");
    sandbox.run(coredns).unwrap();
    assert_eq!(sandbox.choice("coredns-v1.2.3"), "source\n");
}

#[test]
fn archive_without_a_checksum_or_its_program_is_refused() {
    let sandbox = Sandbox::with_go();
    sandbox.mirror.put(COREDNS, archive::of(&["coredns"]));
    assert!(matches!(sandbox.run(coredns), Err(Error::NoChecksum { .. })));
    sandbox.mirror.put(&format!("{COREDNS}.sha256"), "<html>Please log in</html>");
    assert_says(sandbox.run(coredns).unwrap_err(), "is not listed in");
    sandbox.mirror.publish(COREDNS, &archive::of(&["README.md"]));
    assert_says(sandbox.run(coredns).unwrap_err(), "does not contain the binary coredns");
    sandbox.assert_nothing_chosen();
}

#[test]
fn newest_patch_comes_from_the_server_or_else_from_the_pins() {
    let sandbox = Sandbox::new();
    let newest = |minor| sandbox.run(|session| latest_patch(session, minor));
    let known = pinned("KUBERNETES").unwrap();
    let minor = known[1..].rsplit_once('.').unwrap().0;
    assert_eq!(newest(minor).unwrap(), known);
    assert_says(newest("1.2").unwrap_err(), "specify the full version, such as 1.2.0");
    sandbox.mirror.put("dl.k8s.io/release/stable-1.2.txt", "v1.2.3\n");
    assert_eq!(newest("1.2").unwrap(), VERSION);
    sandbox.mirror.put("dl.k8s.io/release/stable-1.2.txt", "v1.2.3/../..");
    assert_says(newest("1.2").unwrap_err(), "specify the full version");
    sandbox.mirror.fail("", ALWAYS, Fault::Status("503 Service Unavailable"));
    assert!(matches!(newest(minor), Err(Error::Outage { .. })), "an outage does not choose an older patch");
}
