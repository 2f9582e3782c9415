//! The Linux distribution, as its file `os-release` describes it.

/// Distributions that share a package manager and the names of packages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Family {
    Debian,
    Fedora,
    Arch,
}

/// The distributions on which Seedbed installs packages. Their relatives have other package sources and version numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Managed {
    Debian,
    Ubuntu,
}

#[derive(Debug)]
pub(crate) struct Distribution {
    pub(crate) name: String,
    pub(crate) family: Option<Family>,
    pub(crate) managed: Option<Managed>,
    /// Empty for rolling releases, such as Debian's unstable.
    pub(crate) version: String,
}

impl Distribution {
    pub(crate) fn parse(os_release: &str) -> Self {
        let value = |key: &str| {
            let found =
                os_release.lines().rev().find_map(|line| line.trim().strip_prefix(key)?.strip_prefix('='));
            found.map(|value| value.trim_matches(['"', '\'']))
        };
        let (id, relatives) = (value("ID").unwrap_or_default(), value("ID_LIKE").unwrap_or_default());
        let family = [id].into_iter().chain(relatives.split_whitespace()).find_map(|id| match id {
            "debian" | "ubuntu" => Some(Family::Debian),
            "fedora" => Some(Family::Fedora),
            "arch" => Some(Family::Arch),
            _ => None,
        });
        Self {
            name: value("PRETTY_NAME").unwrap_or("an unknown system").to_owned(),
            family,
            managed: match id {
                "debian" => Some(Managed::Debian),
                "ubuntu" => Some(Managed::Ubuntu),
                _ => None,
            },
            version: value("VERSION_ID").unwrap_or_default().to_owned(),
        }
    }

    pub(crate) fn is_older_than(&self, version: &str) -> bool {
        !self.version.is_empty() && !crate::version::is_at_least(&self.version, version)
    }
}
