//! The programs whose official releases are archives with a checksum.

use std::path::{Path, PathBuf};

use crate::{
    archive,
    cache::{self, Entry, Part},
    error::{Error, Result},
    fetch::{conda::Packages, files::Remote},
    pins::require_version,
    process::compile,
    session::Session,
    sources::{Offer, provide},
};

/// Part of the cache key of these entries. Changing it makes every user download them again.
const RECIPE: &str = "fbaf2f3468d1a0db75aff26eee4fcebd90413d4772524eaf2420b0f856f4cf86";

const KUBERNETES: [&str; 7] = [
    "kubeadm",
    "kubelet",
    "kubectl",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kube-proxy",
];
const CONTAINERD: [&str; 3] = ["containerd", "containerd-shim-runc-v2", "ctr"];
const ETCD: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    Kubernetes,
    Etcd,
    Containerd,
    Crictl,
    CoreDns,
    Helm,
    Kustomize,
    /// The image registry, for a machine whose distribution has not installed one.
    Registry,
}

/// An official release.
struct Archive {
    url: String,
    checksums: String,
    /// The paths of the programs in it.
    paths: Vec<String>,
}

impl Program {
    /// Returns the folder that has the programs of this project in `bin`.
    pub fn get(self, session: &Session<'_>, version: &str) -> Result<PathBuf> {
        require_version(version)?;
        let archive = self.archive(version);
        let entry = archive.entry(session);
        let probe = || {
            archive.probe(session).map_err(|error| match (self, error) {
                (Self::Registry, Error::Unavailable(reason)) => Error::Unavailable(format!(
                    "{reason}; install the package docker-registry or docker-distribution instead"
                )),
                (_, error) => error,
            })
        };
        let mut offers = vec![Offer::official(&entry, probe, |folder, scratch| {
            archive.download(session, folder, scratch)
        })];
        offers.extend(self.packages().map(|wanted| Packages { session, version, wanted }.offer()));
        if self != Self::Registry {
            offers.push(Offer::build(session, || self.build(session, version)));
        }
        provide(session, self.name(), version, &offers)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Kubernetes => "kubernetes",
            Self::Etcd => "etcd",
            Self::Containerd => "containerd",
            Self::Crictl => "crictl",
            Self::CoreDns => "coredns",
            Self::Helm => "helm",
            Self::Kustomize => "kustomize",
            Self::Registry => "registry",
        }
    }

    fn archive(self, version: &str) -> Archive {
        let number = version.trim_start_matches('v');
        let github = |repository: &str, file: &str| {
            format!("https://github.com/{repository}/releases/download/{version}/{file}")
        };
        let below =
            |folder: &str, programs: &[&str]| programs.iter().map(|name| format!("{folder}{name}")).collect();
        let with_checksum =
            |url: String, ending: &str, paths| Archive { checksums: format!("{url}.{ending}"), url, paths };
        match self {
            Self::Kubernetes => {
                let url = format!("https://dl.k8s.io/{version}/kubernetes-server-linux-amd64.tar.gz");
                with_checksum(url, "sha256", below("kubernetes/server/bin/", &KUBERNETES))
            }
            Self::Etcd => Archive {
                url: github("etcd-io/etcd", &format!("etcd-{version}-linux-amd64.tar.gz")),
                checksums: github("etcd-io/etcd", "SHA256SUMS"),
                paths: below(&format!("etcd-{version}-linux-amd64/"), &ETCD),
            },
            // The static programs run on this machine too, which imports images with them.
            Self::Containerd => {
                let url = github(
                    "containerd/containerd",
                    &format!("containerd-static-{number}-linux-amd64.tar.gz"),
                );
                with_checksum(url, "sha256sum", below("bin/", &CONTAINERD))
            }
            Self::Crictl => {
                let url =
                    github("kubernetes-sigs/cri-tools", &format!("crictl-{version}-linux-amd64.tar.gz"));
                with_checksum(url, "sha256", below("", &["crictl"]))
            }
            Self::CoreDns => {
                let url = github("coredns/coredns", &format!("coredns_{number}_linux_amd64.tgz"));
                with_checksum(url, "sha256", below("", &["coredns"]))
            }
            Self::Helm => {
                let url = format!("https://get.helm.sh/helm-{version}-linux-amd64.tar.gz");
                with_checksum(url, "sha256", below("linux-amd64/", &["helm"]))
            }
            Self::Kustomize => {
                let release = format!(
                    "https://github.com/kubernetes-sigs/kustomize/releases/download/kustomize/{version}"
                );
                Archive {
                    url: format!("{release}/kustomize_{version}_linux_amd64.tar.gz"),
                    checksums: format!("{release}/checksums.txt"),
                    paths: below("", &["kustomize"]),
                }
            }
            Self::Registry => {
                let url =
                    github("distribution/distribution", &format!("registry_{number}_linux_amd64.tar.gz"));
                with_checksum(url, "sha256", below("", &["registry"]))
            }
        }
    }

    /// Returns its packages on conda-forge.
    fn packages(self) -> Option<&'static [&'static str]> {
        match self {
            Self::Kubernetes => Some(&[
                "kubernetes-server:kube-apiserver,kube-controller-manager,kube-scheduler",
                "kubernetes-node:kubeadm,kubelet,kube-proxy",
                "kubernetes-client:kubectl",
            ]),
            Self::Etcd => Some(&["etcd:etcd,etcdctl,etcdutl"]),
            Self::Helm => Some(&["kubernetes-helm:helm"]),
            Self::Kustomize => Some(&["kustomize:kustomize"]),
            Self::Containerd | Self::Crictl | Self::CoreDns | Self::Registry => None,
        }
    }

    fn build(self, session: &Session<'_>, version: &str) -> Result<PathBuf> {
        let go_build = |module: &str, rest: &[String]| {
            compile(session, "go-build", &[&[module.to_owned(), version.to_owned()], rest].concat())
        };
        let commands = |module: &str, names: &[&str], ldflags: String| {
            let packages = names.iter().map(|name| format!("{module}/cmd/{name}"));
            go_build(module, &packages.chain(["--".to_owned(), ldflags]).collect::<Vec<_>>())
        };
        // The command is in the root of the module.
        let root = |module: &str, name: &str| go_build(module, &[format!("{module}={name}")]);
        let major = version.split('.').next().unwrap_or_default();
        match self {
            Self::Kubernetes => commands("k8s.io/kubernetes", &KUBERNETES, kubernetes_ldflags(version)),
            Self::Etcd => {
                let server = root("go.etcd.io/etcd/server/v3", "etcd")?;
                let ctl = root("go.etcd.io/etcd/etcdctl/v3", "etcdctl")?;
                let utl = root("go.etcd.io/etcd/etcdutl/v3", "etcdutl")?;
                cache::gather(
                    session,
                    &format!("etcd-{version}"),
                    &[&server, &ctl, &utl].map(|entry| Part::same_path(entry, "bin")),
                )
            }
            Self::Containerd => {
                let module = "github.com/containerd/containerd/v2";
                commands(module, &CONTAINERD, format!("-X {module}/version.Version={version}"))
            }
            Self::Crictl => {
                let module = "sigs.k8s.io/cri-tools";
                commands(module, &["crictl"], format!("-X {module}/pkg/version.Version={version}"))
            }
            // It has only the plugins that this file imports.
            Self::CoreDns => {
                // The key of the build leaves out the temporary folder of the scripts only if that is its real path.
                let scripts = &session.settings.scripts;
                let scripts = scripts.canonicalize().map_err(Error::file("find", scripts))?;
                go_build(
                    "github.com/coredns/coredns",
                    &[scripts.join("from-source/coredns.go").display().to_string()],
                )
            }
            Self::Helm => {
                go_build(&format!("helm.sh/helm/{major}"), &[format!("helm.sh/helm/{major}/cmd/helm")])
            }
            Self::Kustomize => root(&format!("sigs.k8s.io/kustomize/kustomize/{major}"), "kustomize"),
            Self::Registry => Err(Error::Unavailable("Seedbed cannot build the registry".to_owned())),
        }
    }
}

fn kubernetes_ldflags(version: &str) -> String {
    let mut numbers = version.trim_start_matches('v').split('.');
    let major = numbers.next().unwrap_or_default();
    let minor = numbers.next().unwrap_or_default();
    // A Go module does not contain the commit. Kubernetes calls a build from such a source `archive`.
    let flags = ["k8s.io/component-base/version", "k8s.io/client-go/pkg/version"].map(|package| {
        format!(
            " -X {package}.gitVersion={version} -X {package}.gitMajor={major} -X {package}.gitMinor={minor} \
             -X {package}.gitTreeState=archive -X {package}.gitCommit="
        )
    });
    flags.concat()
}

/// Downloads any official archive, and returns the folder that has the programs at these paths in `bin`.
pub fn official_archive(
    session: &Session<'_>,
    url: &str,
    checksums: &str,
    paths: &[String],
) -> Result<PathBuf> {
    let archive = Archive { url: url.to_owned(), checksums: checksums.to_owned(), paths: paths.to_vec() };
    archive.entry(session).get(|folder, scratch| archive.download(session, folder, scratch))
}

impl Archive {
    fn entry<'a>(&self, session: &'a Session<'a>) -> Entry<'a> {
        let file = self.url.rsplit('/').next().unwrap_or_default();
        let name = ["-linux", "_linux"]
            .iter()
            .fold(file, |name, platform| name.split(platform).next().unwrap_or(name));
        Entry::new(
            session,
            &format!("download-{name}"),
            &format!("{} {} {RECIPE}", self.url, self.paths.join(" ")),
        )
    }

    fn probe(&self, session: &Session<'_>) -> Result<()> {
        Remote::official(session, &self.url)?.probe()
    }

    fn download(&self, session: &Session<'_>, folder: &Path, scratch: &Path) -> Result<()> {
        let remote = Remote::official(session, &self.url)?;
        let file = scratch.join("archive");
        remote.download_listed_in(&Remote::official(session, &self.checksums)?, &file)?;
        archive::programs(session, &remote.name, &file, &self.paths, &folder.join("bin"))
    }
}
