//! Identity and credentials of a child cluster.

use std::fmt;

/// Namespace and name of the `DevCluster` of a child cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ClusterKey {
    /// Namespace of the `DevCluster`.
    pub namespace: String,
    /// Name of the `DevCluster`.
    pub name: String,
}

impl fmt::Display for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// Address and administrator's credentials of a child cluster's API server. The `Debug` output contains no
/// key.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct ClusterCredentials {
    /// URL of the API server, such as `https://10.64.0.10:6443`.
    pub endpoint: String,
    /// Certificate of the cluster's CA, PEM.
    pub ca_pem: String,
    /// Client certificate of an administrator, PEM.
    pub certificate_pem: String,
    /// Private key of the client certificate, PEM.
    pub key_pem: String,
}

impl fmt::Debug for ClusterCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterCredentials").field("endpoint", &self.endpoint).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_contains_no_key() {
        let credentials = ClusterCredentials {
            endpoint: "https://10.64.0.10:6443".into(),
            ca_pem: "ca".into(),
            certificate_pem: "certificate".into(),
            key_pem: "very secret".into(),
        };
        assert!(!format!("{credentials:?}").contains("secret"));
    }
}
