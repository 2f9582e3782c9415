//! The scrape targets of child clusters, which the operator relays.
//!
//! Prometheus' service discovery cannot hand out credentials, and each cluster has its own certificate authority. So the address of
//! every target is the operator's, and no key leaves it.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

/// What a target measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Component {
    /// The nodes and pods of a cluster.
    Cluster,
    ApiServer,
    Etcd,
    Kubelet,
}

impl Component {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::ApiServer => "apiserver",
            Self::Etcd => "etcd",
            Self::Kubelet => "kubelet",
        }
    }
}

/// A target. Its fields are its labels, and the parts of its path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    pub namespace: String,
    pub cluster: String,
    pub component: Component,
    /// None for [`Component::Cluster`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
}

impl Target {
    /// Returns the path at which the operator serves the target.
    pub fn path(&self) -> String {
        let Self { namespace, cluster, component, machine } = self;
        let machine = machine.as_ref().map(|name| format!("/{name}")).unwrap_or_default();
        format!("/targets/{namespace}/{cluster}/{}{machine}", component.as_str())
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ScrapeError {
    #[error("no such target; /targets lists them")]
    NotFound,
    #[error("{0}")]
    Failed(String),
}

/// The source of the targets and their metrics.
#[async_trait]
pub trait Targets: Send + Sync {
    /// Returns none until the clusters are known. Prometheus would take an empty list for the truth.
    fn list(&self) -> Option<Vec<Target>>;

    /// Returns the metrics of the target in Prometheus' text format.
    async fn scrape(&self, target: &Target) -> Result<String, ScrapeError>;
}
