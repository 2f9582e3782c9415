//! A release: the programs, container images, guest image and upgrade disk of one Kubernetes version.

use std::{
    ffi::{OsStr, OsString},
    fs,
    path::{Path, PathBuf},
};

use super::programs::Program;
use crate::{
    archive,
    cache::{self, Entry, Part},
    error::{Error, Result},
    fetch::{files::Remote, images},
    pins::{pinned, require_version},
    process::{as_owner, assemble, compile, stdout_of},
    session::Session,
    sources::{Offer, provide},
};

/// Part of the cache key of the downloaded pause program. Changing it makes every user download it again.
const PAUSE_RECIPE: &str = "3a2dfbe1e07a3e35d6295923fd9b8a60e6ca496fbb7b7fa168e3bc7518053f14";

/// The programs of one Kubernetes version, with the versions of etcd, CoreDNS and pause that its kubeadm names.
struct Components {
    kubernetes: PathBuf,
    etcd: PathBuf,
    coredns: PathBuf,
    pause: PathBuf,
}

/// Returns the folder of a release; `images/release-folder` describes it. The guest image also gets the container images of `others`.
pub fn release(session: &Session<'_>, version: &str, others: &[&str]) -> Result<PathBuf> {
    require_version(version)?;
    for other in others {
        require_version(other)?;
    }
    // The parts that need root start at once, while sudo still remembers the password.
    let debian =
        || Ok((assemble(session, "guest-base", &[&pinned("GUEST_SUITE")?])?, kube_proxy_base(session)?));
    let containerd = || container_runtime(session);
    let ((base, proxy_base), (containerd, own)) =
        session.both(debian, || session.both(containerd, || components(session, version)))?;
    let container_images = |version: &str, parts: &Components| {
        let Components { kubernetes, etcd, coredns, pause } = parts;
        assemble(session, "container-images", &[&version, kubernetes, etcd, coredns, pause, &proxy_base])
    };
    let images = container_images(version, &own)?;
    let other_images = others.iter().map(|other| container_images(other, &components(session, other)?));
    let other_images = other_images.collect::<Result<Vec<_>>>()?;
    let Components { kubernetes, etcd, coredns, .. } = &own;
    let mut guest: Vec<&dyn AsRef<OsStr>> = vec![&version, &base, kubernetes, &containerd, &images];
    guest.extend(other_images.iter().map(|folder| folder as &dyn AsRef<OsStr>));
    let (upgrade_disk, guest_image) = session.both(
        || assemble(session, "upgrade-disk", &[&version, kubernetes, etcd, &images]),
        || assemble(session, "guest-image", &guest),
    )?;
    assemble(
        session,
        "release-folder",
        &[&version, kubernetes, etcd, coredns, &containerd, &images, &guest_image, &upgrade_disk],
    )
}

/// Returns the folder with the programs of the embedded seed in `bin`, without the rest of a release.
pub fn seed_tools(session: &Session<'_>, version: &str) -> Result<PathBuf> {
    let kubernetes = Program::Kubernetes.get(session, version)?;
    let etcd = etcd(session, &images_of_kubeadm(session, &kubernetes, version)?)?;
    let parts = [
        Part::same_path(&etcd, "bin/etcd"),
        Part::same_path(&etcd, "bin/etcdctl"),
        Part::same_path(&kubernetes, "bin/kube-apiserver"),
        Part::same_path(&kubernetes, "bin/kube-controller-manager"),
        Part::same_path(&kubernetes, "bin/kubectl"),
    ];
    cache::gather(session, &format!("seed-tools-{version}"), &parts)
}

/// Returns the newest release of a minor version, such as `1.35`.
pub fn latest_patch(session: &Session<'_>, minor: &str) -> Result<String> {
    let prefix = format!("v{minor}.");
    let failed = |cause: &str| {
        Error::message(format!(
            "cannot find the newest patch version of Kubernetes {minor}: {cause}; specify the full version, such as {minor}.0"
        ))
    };
    match Remote::official(session, &format!("https://dl.k8s.io/release/stable-{minor}.txt"))?.text() {
        Ok(text) if text.starts_with(&prefix) && require_version(text.trim()).is_ok() => {
            Ok(text.trim().to_owned())
        }
        Ok(_) => Err(failed("the server did not respond with a version")),
        Err(Error::Unavailable(reason)) => {
            let known = [pinned("KUBERNETES")?, pinned("PREBUILT_KUBERNETES")?]
                .into_iter()
                .find(|version| version.starts_with(&prefix));
            known.map(str::to_owned).ok_or_else(|| failed(&reason))
        }
        Err(error) => Err(error),
    }
}

/// Returns the folder with the layer that has the C library and the tools of kube-proxy.
pub(super) fn kube_proxy_base(session: &Session<'_>) -> Result<PathBuf> {
    assemble(session, "kube-proxy-base", &[&pinned("GUEST_SUITE")?])
}

/// Returns the folder with containerd and its clients in `bin`.
fn container_runtime(session: &Session<'_>) -> Result<PathBuf> {
    let containerd = Program::Containerd.get(session, pinned("CONTAINERD")?)?;
    let crictl = Program::Crictl.get(session, pinned("CRICTL")?)?;
    let parts = [Part::same_path(&containerd, "bin"), Part::same_path(&crictl, "bin")];
    cache::gather(session, "container-runtime", &parts)
}

fn components(session: &Session<'_>, version: &str) -> Result<Components> {
    let kubernetes = Program::Kubernetes.get(session, version)?;
    let images = images_of_kubeadm(session, &kubernetes, version)?;
    let (coredns, (etcd, pause)) = session.both(
        || Program::CoreDns.get(session, tag_of(&images, "coredns")?),
        || Ok((etcd(session, &images)?, pause(session, version, tag_of(&images, "pause")?)?)),
    )?;
    Ok(Components { kubernetes, etcd, coredns, pause })
}

fn images_of_kubeadm(session: &Session<'_>, kubernetes: &Path, version: &str) -> Result<String> {
    let mut kubeadm = as_owner(session, kubernetes.join("bin/kubeadm"));
    kubeadm.args(["config", "images", "list", "--kubernetes-version", version]);
    stdout_of(session, &format!("kubeadm {version}"), &mut kubeadm)
}

fn tag_of<'a>(images: &'a str, name: &str) -> Result<&'a str> {
    let tag =
        images.lines().find_map(|image| image.rsplit('/').next()?.strip_prefix(name)?.strip_prefix(':'));
    tag.ok_or_else(|| Error::message(format!("kubeadm does not list an image named {name}")))
}

fn etcd(session: &Session<'_>, images: &str) -> Result<PathBuf> {
    // The tag is the version of etcd and a revision of the image.
    let tag = tag_of(images, "etcd")?;
    Program::Etcd.get(session, &format!("v{}", tag.rsplit_once('-').map_or(tag, |(version, _)| version)))
}

fn pause(session: &Session<'_>, kubernetes: &str, version: &str) -> Result<PathBuf> {
    let image = format!("registry.k8s.io/pause:{version}");
    let entry = Entry::new(session, &format!("download-pause-{version}"), &format!("{image} {PAUSE_RECIPE}"));
    let extract = |folder: &Path, scratch: &Path| {
        let layers = scratch.join("image");
        let mut destination = OsString::from("dir:");
        destination.push(&layers);
        images::copy(session, &image, &destination, scratch)?;
        let manifest =
            fs::read(layers.join("manifest.json")).map_err(Error::file("read the manifest in", &layers))?;
        let manifest: serde_json::Value = serde_json::from_slice(&manifest).unwrap_or_default();
        let program = folder.join("bin/pause");
        for digest in
            manifest["layers"].as_array().into_iter().flatten().filter_map(|layer| layer["digest"].as_str())
        {
            let layer = layers.join(digest.trim_start_matches("sha256:"));
            archive::select(session, &image, &layer, |path| (path == "pause").then(|| program.clone()))?;
        }
        archive::make_executable(&program)
    };
    let offers = [
        Offer::official(&entry, || images::probe(session, &image), extract),
        Offer::build(session, || compile(session, "pause", &[kubernetes, version])),
    ];
    provide(session, "pause", version, &offers)
}
