//! Decides whether a restore continues with the memory of its snapshot, and how it makes clients notice that time has gone back.
//!
//! A client resumes a watch at the last revision of etcd that it has seen. It lists again only if etcd has passed and compacted that
//! revision. An etcd that keeps running gains one revision for each write, so it can pass only one that is known and near.

use std::collections::BTreeMap;

use ipnet::Ipv4Net;
use seedbed_crds::Mount;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Contents;

/// Covers the writes between the reading of the revision and the power cut that follows it at once.
const REVISION_MARGIN: i64 = 300;
/// The most writes with which a restore raises the revision. An idle cluster makes about as many in a day.
const MAX_WRITES: i64 = 100_000;
const MAX_EMULATED_WRITES: i64 = 10_000;

/// What a restore needs besides the volumes with the memory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SavedMemory {
    /// The guests know their MAC addresses, which follow from this UID.
    #[serde(rename = "clusterUID")]
    pub cluster_uid: String,
    /// The UUID of each domain, by the UID of its machine. libvirt loads memory only into a domain with the same one.
    pub domains: BTreeMap<String, Uuid>,
    /// The revision shortly after the snapshot; none if etcd did not work, or if the guests cannot raise it.
    pub etcd_revision: Option<i64>,
}

/// The cluster that is restored.
pub struct Target<'a> {
    pub uid: &'a str,
    pub node_cidr: Option<Ipv4Net>,
    pub mounts: &'a [Mount],
}

impl SavedMemory {
    /// Returns why the machines have to boot.
    pub fn mismatch(&self, contents: &Contents, target: &Target<'_>) -> Option<&'static str> {
        if target.uid != self.cluster_uid || target.node_cidr != Some(contents.node_cidr) {
            return Some(OTHER_CLUSTER);
        }
        if !target.mounts.is_empty() {
            return Some("the machines mount directories that they did not have in the snapshot");
        }
        None
    }

    /// Returns the revision that etcd has to reach, or why it must be rebuilt instead. `last` is the revision before the restore.
    pub fn revision_to_reach(&self, last: Option<i64>, is_emulated: bool) -> Result<i64, &'static str> {
        let saved = self.etcd_revision.ok_or(
            "etcd did not respond when the snapshot was taken, or the guest image lacks curl, pkill or ss",
        )?;
        let last = last.ok_or("etcd did not respond before the restore")?;
        let limit = if is_emulated { MAX_EMULATED_WRITES } else { MAX_WRITES };
        if last.saturating_sub(saved) > limit {
            return Err("the revision of etcd has advanced too far since the snapshot");
        }
        Ok(last.saturating_add(REVISION_MARGIN))
    }
}

/// Why a clone, or a cluster that was deleted and created again, does not get the memory.
pub const OTHER_CLUSTER: &str =
    "the memory in the snapshot fits only the network of the cluster that it was taken of";

#[cfg(test)]
mod tests {
    use super::*;

    fn saved_at(etcd_revision: Option<i64>) -> SavedMemory {
        SavedMemory { cluster_uid: String::new(), domains: BTreeMap::new(), etcd_revision }
    }

    #[test]
    fn etcd_passes_a_revision_that_is_known_and_near() {
        let saved = saved_at(Some(1000));
        assert_eq!(saved.revision_to_reach(Some(50_000), false), Ok(50_300));
        assert!(saved.revision_to_reach(Some(50_000), true).is_err());
        assert!(saved.revision_to_reach(Some(i64::MAX), false).is_err());
        assert!(saved.revision_to_reach(None, false).is_err());
        assert!(saved_at(None).revision_to_reach(Some(1000), false).is_err());
    }
}
