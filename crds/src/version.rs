//! Versions of Kubernetes and of its components.

use std::fmt;

/// A Kubernetes version. Pre-release and build suffixes are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version {
    /// The 1 of `v1.35.4`.
    pub major: u32,
    /// The 35 of `v1.35.4`.
    pub minor: u32,
    /// The 4 of `v1.35.4`.
    pub patch: u32,
}

impl Version {
    /// Parses a version such as `v1.35.4` or `v1.35.4+build`.
    pub fn parse(text: &str) -> Option<Self> {
        let plain = text.split(['-', '+']).next().filter(|plain| plain.starts_with('v'))?;
        let [major, minor, patch] = Self::numbers(plain)?.try_into().ok()?;
        Some(Self { major, minor, patch })
    }

    /// Returns the numbers of a version that may be incomplete, such as `1.35` or `v1.35.4`. A suffix is invalid.
    pub fn numbers(text: &str) -> Option<Vec<u32>> {
        text.strip_prefix('v').unwrap_or(text).split('.').map(|number| number.parse().ok()).collect()
    }

    /// Returns major and minor version, such as `1.35`.
    pub fn minor_version(self) -> String {
        format!("{}.{}", self.major, self.minor)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v{}.{}.{}", self.major, self.minor, self.patch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_read() {
        for (text, expected) in [
            ("v1.35.4", Some((1, 35, 4))),
            ("v1.36.0-alpha.1+build", Some((1, 36, 0))),
            ("v1.35.4+k3s1", Some((1, 35, 4))),
            ("1.35.4", None),
            ("v1.35", None),
            ("v1.35.4.1", None),
            ("v1.x.4", None),
        ] {
            assert_eq!(Version::parse(text).map(|v| (v.major, v.minor, v.patch)), expected, "{text}");
        }
    }

    #[test]
    fn numbers_need_no_prefix_and_allow_no_suffix() {
        assert_eq!(Version::numbers("1.35"), Some(vec![1, 35]));
        assert_eq!(Version::numbers("v1.35.4"), Some(vec![1, 35, 4]));
        for wrong in ["", "latest", "1.35.", "v1.13.1-own", "v1.35.4+k3s1"] {
            assert_eq!(Version::numbers(wrong), None, "{wrong}");
        }
    }
}
