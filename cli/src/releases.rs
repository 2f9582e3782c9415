//! Finds the version of Kubernetes that a user means, among the releases of a seed cluster.

use std::{fmt, str::FromStr};

use seedbed_planner::upgrade::{Version, version::untested_warning};

use crate::console::Console;

/// Seedbed writes kubeadm's `v1beta4`, which older versions cannot read.
const OLDEST_MINOR: u32 = 31;

/// A minor version, or one of its patches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Wanted {
    minor: u32,
    patch: Option<u32>,
}

impl FromStr for Wanted {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let numbers: Result<Vec<u32>, _> =
            text.strip_prefix('v').unwrap_or(text).split('.').map(str::parse).collect();
        match numbers.as_deref() {
            Ok(&[1, minor, ..]) if minor < OLDEST_MINOR => Err(format!("expected 1.{OLDEST_MINOR} or later")),
            Ok(&[1, minor]) => Ok(Self { minor, patch: None }),
            Ok(&[1, minor, patch]) => Ok(Self { minor, patch: Some(patch) }),
            _ => Err("expected a version such as 1.35 or v1.35.4".to_owned()),
        }
    }
}

impl fmt::Display for Wanted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.exact() {
            Some(version) => version.fmt(f),
            None => write!(f, "1.{}", self.minor),
        }
    }
}

impl Wanted {
    pub(crate) fn exact(self) -> Option<Version> {
        Some(Version { major: 1, minor: self.minor, patch: self.patch? })
    }
}

impl From<Version> for Wanted {
    fn from(version: Version) -> Self {
        Self { minor: version.minor, patch: Some(version.patch) }
    }
}

/// Prints a warning to standard error if the version is newer than any that was tested.
pub(crate) fn warn_if_untested(version: impl Into<Wanted>, console: &Console) {
    if let Some(warning) = untested_warning(version.into().minor) {
        console.print_error(&format!("warning: {warning}"));
    }
}

/// Returns the newest of these versions that is the wanted one.
pub(crate) fn choose(wanted: Option<Wanted>, available: &[Version]) -> Option<Version> {
    let fits = |found: &Version| {
        wanted.is_none_or(|wanted| {
            wanted.minor == found.minor && wanted.patch.is_none_or(|patch| patch == found.patch)
        })
    };
    available.iter().copied().filter(fits).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minor_version_means_its_newest_patch() {
        let available = ["v1.35.10", "v1.35.4", "v1.36.0"].map(|text| Version::parse(text).unwrap());
        let chosen = |text: &str| choose(text.parse().ok(), &available).map(|found| found.to_string());
        assert_eq!(chosen("1.35").as_deref(), Some("v1.35.10"));
        assert_eq!(chosen("v1.35.4").as_deref(), Some("v1.35.4"));
        assert_eq!(chosen("1.34"), None);
        assert_eq!(choose(None, &available), Some(available[2]));
        for wrong in ["latest", "1", "1.35.", "2.0", "1.30.9", "1.35.4.1"] {
            assert!(wrong.parse::<Wanted>().is_err(), "{wrong}");
        }
    }
}
