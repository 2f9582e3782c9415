//! Command line flags.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::Parser;
use clap::builder::NonEmptyStringValueParser;

use crate::process::leader_election::LeaseName;
use crate::process::logging::LogFormat;
use crate::runtime::Settings;

/// Creates Kubernetes clusters of virtual machines from `DevCluster` objects.
#[derive(Debug, Clone, Parser)]
#[command(name = "seedbed-operator", version)]
pub struct Args {
    /// Kubeconfig of the seed cluster. Default: `KUBECONFIG`, ~/.kube/config, or the cluster that the
    /// operator runs in.
    #[arg(long, value_name = "PATH")]
    pub kubeconfig: Option<PathBuf>,
    /// Address of /metrics, /targets, /livez and /readyz.
    #[arg(long, value_name = "ADDRESS", default_value_t = SocketAddr::from((Ipv4Addr::LOCALHOST, 8080)))]
    pub metrics_address: SocketAddr,
    /// Format of the logs. `RUST_LOG` filters them.
    #[arg(long, value_enum, default_value_t = LogFormat::Text)]
    pub log_format: LogFormat,
    /// Namespace of the Lease for leader election, and of the certificate authority for ingresses.
    #[arg(long, value_name = "NAMESPACE", default_value = "seedbed-system")]
    pub lease_namespace: String,
    /// Name of the Lease for leader election.
    #[arg(long, value_name = "NAME", default_value = "seedbed-operator")]
    pub lease_name: String,
    /// Unique name of this replica. Default: the hostname and the process ID.
    #[arg(long, value_name = "NAME", default_value_t = identity())]
    pub identity: String,
    /// Number of concurrent reconciles for each kind.
    #[arg(long, value_name = "NUMBER", default_value_t = Settings::default().concurrency, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub concurrency: u16,
    /// Register every Ready cluster with the Argo CD installation in this namespace of the seed cluster.
    #[arg(long, value_name = "NAMESPACE", value_parser = NonEmptyStringValueParser::new())]
    pub argocd_namespace: Option<String>,
}

impl Args {
    pub(super) fn lease(&self) -> LeaseName {
        LeaseName {
            namespace: self.lease_namespace.clone(),
            name: self.lease_name.clone(),
            identity: self.identity.clone(),
        }
    }
}

fn identity() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let host = host.trim();
    let host = if host.is_empty() { "localhost" } else { host };
    format!("{host}-{}", std::process::id())
}
