//! Connects to a seed cluster, which is the embedded seed of an instance or any other, and to its child clusters.

mod children;
mod connection;
mod errors;
mod inheritance;
mod requests;
mod selection;

use std::path::PathBuf;

use kube::Client;
use seedbed_instance::Instance;

use crate::user_kubeconfig::SearchPath;

/// A client of a seed cluster.
#[derive(Clone)]
pub(crate) struct SeedCluster {
    pub(crate) client: Client,
    /// The instance, if this is an embedded seed.
    pub(crate) instance: Option<Instance>,
    /// The host and port of the API server.
    pub(crate) address: String,
    namespace: Option<String>,
    /// The value of `--kubeconfig`.
    kubeconfig: Option<PathBuf>,
    /// The context from which the client was made, if this is no embedded seed.
    context: Option<String>,
}

impl SeedCluster {
    #[cfg(test)]
    pub(crate) fn of_client(client: Client) -> Self {
        Self {
            client,
            instance: None,
            address: String::new(),
            namespace: None,
            kubeconfig: None,
            context: None,
        }
    }

    pub(crate) fn with_kubeconfig(self, kubeconfig: Option<PathBuf>) -> Self {
        Self { kubeconfig, ..self }
    }

    /// Returns the kubeconfig files that kubectl reads with the flags of this command.
    pub(crate) fn search_path(&self) -> SearchPath {
        SearchPath::new(self.kubeconfig.as_deref())
    }

    /// Returns a client that ignores `--namespace`.
    pub(crate) fn in_all_namespaces(&self) -> Self {
        Self { namespace: None, ..self.clone() }
    }

    pub(crate) fn in_namespace(&self, namespace: &str) -> Self {
        Self { namespace: Some(namespace.to_owned()), ..self.clone() }
    }

    /// Returns a client that lists only the namespace in which it finds named objects.
    pub(crate) fn in_own_namespace(&self) -> Self {
        Self { namespace: Some(self.namespace().to_owned()), ..self.clone() }
    }

    pub(crate) fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or(self.client.default_namespace())
    }
}
