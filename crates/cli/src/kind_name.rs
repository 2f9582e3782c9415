//! The name of a cluster that the command `kind` manages, and the names that follow from it.

use std::{fmt, str::FromStr};

use kube::ResourceExt as _;
use seedbed_crds::DevCluster;
use sha2::{Digest as _, Sha256};

/// The label with that name. The command sees only clusters that have it.
pub(crate) const LABEL: &str = "seedbed.dev/kind-cluster";
/// kind has no namespaces, so its clusters must not depend on that of a context.
pub(crate) const NAMESPACE: &str = "default";
pub(crate) const DEFAULT: &str = "kind";

/// With `-control-plane2`, this is the limit of a hostname.
const MAX_LENGTH: usize = 48;
/// The limit for the name of a `NodePool` leaves this much before `-workers-group99`.
const MAX_OBJECT_LENGTH: usize = 34;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KindName(String);

impl KindName {
    /// Returns the name of a cluster that the command has created. A copy of its manifest under another name does not count.
    pub(crate) fn of(cluster: &DevCluster) -> Option<Self> {
        let name: Self = cluster.labels().get(LABEL)?.parse().ok()?;
        (name.object() == cluster.name_any() && cluster.namespace()? == NAMESPACE).then_some(name)
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the name of the `DevCluster`, which has no dots and a lower limit.
    pub(crate) fn object(&self) -> String {
        let plain = self.0.replace('.', "-");
        if plain.len() <= MAX_OBJECT_LENGTH {
            return plain;
        }
        let hash = Sha256::digest(&self.0);
        let suffix = format!("-{:02x}{:02x}{:02x}", hash[0], hash[1], hash[2]);
        format!("{}{suffix}", &plain[..MAX_OBJECT_LENGTH - suffix.len()])
    }

    pub(crate) fn context(&self) -> String {
        format!("kind-{self}")
    }

    /// Returns the name of a node. The numbers of each role start at 1.
    pub(crate) fn node(&self, role: &str, number: u64) -> String {
        let suffix = if number == 1 { String::new() } else { number.to_string() };
        format!("{}-{role}{suffix}", self.0.replace('.', "-"))
    }
}

impl FromStr for KindName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        let has_plain_ends = text.starts_with(is_plain) && text.ends_with(is_plain);
        if has_plain_ends && text.len() <= MAX_LENGTH && text.chars().all(|c| is_plain(c) || ".-".contains(c))
        {
            return Ok(Self(text.to_owned()));
        }
        Err(format!(
            "invalid cluster name {text:?}: expected lowercase letters and digits, with dots or hyphens between them, and at most {MAX_LENGTH} characters"
        ))
    }
}

impl fmt::Display for KindName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_from_a_test_matrix_fit_into_objects() {
        let name: KindName = "e2e-v1.35".parse().unwrap();
        assert_eq!(
            [name.object(), name.context(), name.node("worker", 2)],
            ["e2e-v1-35", "kind-e2e-v1.35", "e2e-v1-35-worker2"]
        );
        let long = |end| format!("{}{end}", "a".repeat(47)).parse::<KindName>().unwrap().object();
        assert!(long(1) != long(2) && long(1).len() == MAX_OBJECT_LENGTH);
        for wrong in ["", "A", "a_b", "a-", "a?b", &"a".repeat(49)] {
            assert!(wrong.parse::<KindName>().is_err(), "{wrong}");
        }
    }
}
