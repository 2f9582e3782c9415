//! The names of images, and where the instance's registry stores them.

/// Returns the name as containerd has it: with its registry and its tag.
pub fn full_name(name: &str) -> String {
    let (registry, path) = split(name);
    let has_tag = path.rsplit('/').next().is_some_and(|last| last.contains(':'));
    format!("{registry}/{path}{}", if has_tag { "" } else { ":latest" })
}

/// Returns the full names under which pods find an image. Podman puts `localhost/` before the name that its user has typed.
pub fn aliases(name: &str) -> Vec<String> {
    [name].into_iter().chain(name.strip_prefix("localhost/")).map(full_name).collect()
}

/// Returns the repository of a loaded image that has this registry and path. Images of two registries can have the same path.
pub fn loaded_repository(registry: &str, path: &str) -> String {
    // The name of a repository has neither colons nor capital letters.
    format!("loaded/{}/{path}", registry.to_lowercase().replace(':', "_"))
}

/// Returns the registry of a name, and the rest, which containerd asks a mirror for.
pub(crate) fn split(name: &str) -> (&str, String) {
    let (registry, path) = match name.split_once('/') {
        Some(("index.docker.io", path)) => ("docker.io", path),
        Some((registry, path)) if registry.contains(['.', ':']) || registry == "localhost" => {
            (registry, path)
        }
        _ => ("docker.io", name),
    };
    let is_official = registry == "docker.io" && !path.contains('/');
    (registry, if is_official { format!("library/{path}") } else { path.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_containerd() {
        for (name, expected) in [
            ("web", "docker.io/library/web:latest"),
            ("docker.io/web:dev", "docker.io/library/web:dev"),
            ("team/web:dev", "docker.io/team/web:dev"),
            ("ghcr.io/team/web:dev", "ghcr.io/team/web:dev"),
            ("localhost:5000/web", "localhost:5000/web:latest"),
            ("localhost/web:dev", "localhost/web:dev docker.io/library/web:dev"),
        ] {
            assert_eq!(aliases(name).join(" "), expected, "{name}");
        }
    }
}
