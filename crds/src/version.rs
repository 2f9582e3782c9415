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
        let numbers = text.strip_prefix('v')?.split(['-', '+']).next()?;
        let mut numbers = numbers.split('.').map(|number| number.parse::<u32>().ok());
        let version = Self { major: numbers.next()??, minor: numbers.next()??, patch: numbers.next()?? };
        numbers.next().is_none().then_some(version)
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
}
