//! The obstacle of a restore that the plugin removes by itself.

use std::fmt;

/// Plugins and operators of different Seedbed versions work together, so this text must not change.
const PREFIX: &str = "the snapshot has workers of NodePool ";

/// The name of a pool that a `ClusterRestore` needs and its cluster does not have.
///
/// Other obstacles have the same reason `SnapshotUnusable`, and only the operator can see some of them. So the message of the condition
/// `Stalled` is the only way to tell this one apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MissingPool<'a>(pub &'a str);

impl<'a> MissingPool<'a> {
    /// Returns the pool that the message of a condition asks for.
    pub fn parse(message: &'a str) -> Option<Self> {
        Some(Self(message.strip_prefix(PREFIX)?.split_once(',')?.0))
    }
}

impl fmt::Display for MissingPool<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{PREFIX}{}, which the cluster does not have: create it, as kubectl seedbed snapshot restore does",
            self.0
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_own_message_names_a_pool() {
        let pool = MissingPool("dev-workers");
        assert_eq!(MissingPool::parse(&pool.to_string()), Some(pool));
        assert!(pool.to_string().starts_with("the snapshot has workers of NodePool dev-workers,"));
        assert_eq!(MissingPool::parse("the snapshot was taken of a cluster with different keys"), None);
    }
}
