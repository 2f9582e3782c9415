//! The flags that describe a new cluster, which `cluster create`, `cluster run` and `pool create` share.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use seedbed_crds::CniType;
use serde_json::Value;

use crate::{
    notation::{Ports, parse_cpus, parse_mount, parse_ports, parse_size},
    releases::Wanted,
};

/// The ID of the group of all these flags, for a flag that excludes them.
pub(super) const TEMPLATE: &str = "template";

#[derive(Debug, Default, Args)]
#[group(id = TEMPLATE)]
pub(crate) struct TemplateArgs {
    /// The Kubernetes version, such as 1.35 or 1.35.4. An instance downloads the version if it is not installed yet.
    /// Default: the newest version that the seed cluster has.
    #[arg(long)]
    pub(crate) version: Option<Wanted>,
    /// Take the Kubernetes version from the tag of a kind or k3s node image, such as `kindest/node:v1.35.4`. The image is
    /// not pulled.
    #[arg(long, short, conflicts_with = "version")]
    pub(crate) image: Option<String>,
    /// The number of worker nodes. Default: 0, in which case workloads run on the control plane.
    #[arg(long, visible_alias = "agents", short_alias = 'a', value_name = "COUNT")]
    pub(crate) workers: Option<u8>,
    /// The number of control plane nodes: 1, 3 or 5. Default: 1.
    #[arg(long, visible_alias = "servers", short_alias = 's', value_name = "COUNT")]
    pub(crate) control_planes: Option<u8>,
    /// Spread the nodes over this number of zones, which are named a, b, c and so on. By default, nodes have no zone.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=26))]
    pub(crate) zones: Option<u8>,
    /// The CNI plugin that provides the pod network. Default: bridge.
    #[arg(long, ignore_case = true)]
    pub(crate) cni: Option<Cni>,
    /// An additional add-on to install (may be repeated). The default add-ons are metallb, local-path-provisioner,
    /// metrics-server and traefik.
    #[arg(long = "addon", value_name = "NAME", value_delimiter = ',')]
    pub(crate) addons: Vec<String>,
    /// Do not install the default add-ons, only those that you name with --addon.
    #[arg(long)]
    pub(crate) no_default_addons: bool,
    /// Forward a port or a port range from this computer to a load balancer or node of the cluster, such as 8080:80 or
    /// 5353:53/udp (may be repeated). With only one port, the command chooses a free port of this computer.
    #[arg(long = "port", short, alias = "publish", value_name = "[ADDRESS:]HOST_PORT:PORT", value_parser = parse_ports)]
    pub(crate) ports: Vec<Ports>,
    /// Mount a directory from this computer on all nodes, such as `./src:/src` (may be repeated). The directory is created
    /// if it does not exist.
    #[arg(long = "mount", visible_alias = "volume", short_alias = 'v', value_name = "DIRECTORY:PATH[:ro]", value_parser = parse_mount)]
    pub(crate) mounts: Vec<Value>,
    /// The number of CPUs of each node. Default: 2.
    #[arg(long, value_name = "COUNT", value_parser = parse_cpus)]
    pub(crate) cpus: Option<u8>,
    /// The memory of each node, such as 4Gi or 4g. Default: 3Gi.
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    pub(crate) memory: Option<String>,
    /// The disk size of each node. Default: 20Gi.
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    pub(crate) disk: Option<String>,
    /// The `HypervisorHost` that runs the nodes. By default, the operator chooses one.
    #[arg(long, value_name = "NAME")]
    pub(crate) host: Option<String>,
    /// A kind or k3d config file, or - for standard input. Flags take precedence over the file.
    #[arg(long, short, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Continue even if the --config file has settings that Seedbed does not support.
    #[arg(long, requires = "config")]
    pub(crate) ignore_unsupported: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Cni {
    Bridge,
    Flannel,
    Cilium,
    Calico,
    None,
}

impl From<Cni> for CniType {
    fn from(cni: Cni) -> Self {
        match cni {
            Cni::Bridge => Self::Bridge,
            Cni::Flannel => Self::Flannel,
            Cni::Cilium => Self::Cilium,
            Cni::Calico => Self::Calico,
            Cni::None => Self::None,
        }
    }
}
