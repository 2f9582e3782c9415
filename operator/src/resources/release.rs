//! The `KubernetesRelease` of a version.

use kube::ResourceExt;
use seedbed_crds::{Architecture, KubernetesRelease};

/// The architecture of all hosts: domains are only defined for it.
pub const HOST_ARCHITECTURE: Architecture = Architecture::Amd64;

/// Returns the release of that version: the one named `preferred` if it has that version, else the oldest, and
/// among releases of the same age the first by name. Releases for other architectures are skipped.
pub fn find<'a>(
    releases: impl IntoIterator<Item = &'a KubernetesRelease>,
    version: &str,
    preferred: Option<&str>,
) -> Option<&'a KubernetesRelease> {
    releases.into_iter().filter(|release| mismatch(release, version).is_none()).min_by_key(|release| {
        let name = release.name_any();
        (preferred != Some(name.as_str()), release.metadata.creation_timestamp.clone(), name)
    })
}

/// Returns why a cluster cannot use the release for that version.
pub fn mismatch(release: &KubernetesRelease, version: &str) -> Option<String> {
    let spec = &release.spec;
    if spec.version != version {
        return Some(format!("has version {} instead of {version}", spec.version));
    }
    (spec.architecture != HOST_ARCHITECTURE).then(|| {
        format!(
            "has architecture {}, but the host has {}",
            spec.architecture.as_str(),
            HOST_ARCHITECTURE.as_str()
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const VERSION: &str = "v1.35.4";

    fn release(name: &str, second: u8, spec: &Value) -> KubernetesRelease {
        let mut release = json!({
            "apiVersion": "seedbed.dev/v1alpha1", "kind": "KubernetesRelease",
            "metadata": {"name": name, "creationTimestamp": format!("2026-01-01T00:00:{second:02}Z")},
            "spec": {
                "version": VERSION,
                "guestImage": {"disk": {"url": "file:///disk", "sha256": "0".repeat(64)}},
                "components": {"containerd": "v2.3.7", "etcd": "v3.6.6", "coredns": "v1.13.1"},
            },
        });
        for (field, value) in spec.as_object().unwrap() {
            release["spec"][field] = value.clone();
        }
        serde_json::from_value(release).unwrap()
    }

    fn name_of(found: Option<&KubernetesRelease>) -> Option<String> {
        found.map(ResourceExt::name_any)
    }

    #[test]
    fn oldest_release_of_the_version_is_found() {
        let same = json!({});
        let releases = [
            release("a-new", 9, &same),
            release("c-old", 3, &same),
            release("b-old", 3, &same),
            release("arm", 1, &json!({"architecture": "arm64"})),
            release("older-version", 1, &json!({"version": "v1.34.2"})),
        ];
        assert_eq!(name_of(find(&releases, VERSION, None)).as_deref(), Some("b-old"));
        assert_eq!(name_of(find(releases.iter().rev(), VERSION, None)).as_deref(), Some("b-old"));
        assert_eq!(name_of(find(&releases, "v1.34.2", None)).as_deref(), Some("older-version"));
        assert_eq!(name_of(find(&releases, "v1.36.3", None)), None);
    }

    #[test]
    fn preferred_release_is_used_for_its_version_only() {
        let releases = [
            release("stock", 1, &json!({})),
            release("custom", 2, &json!({})),
            release("next", 3, &json!({"version": "v1.36.3"})),
            release("arm", 4, &json!({"architecture": "arm64"})),
        ];
        let found = |version, preferred| name_of(find(&releases, version, Some(preferred)));
        assert_eq!(found(VERSION, "custom").as_deref(), Some("custom"));
        assert_eq!(found("v1.36.3", "custom").as_deref(), Some("next"));
        for unusable in ["arm", "missing"] {
            assert_eq!(found(VERSION, unusable).as_deref(), Some("stock"), "{unusable}");
        }
    }

    #[test]
    fn mismatch_names_found_and_expected_value() {
        assert_eq!(mismatch(&release("a", 1, &json!({})), VERSION), None);
        let newer = mismatch(&release("a", 1, &json!({})), "v1.36.3");
        assert_eq!(newer.as_deref(), Some("has version v1.35.4 instead of v1.36.3"));
        let arm = mismatch(&release("a", 1, &json!({"architecture": "arm64"})), VERSION);
        assert_eq!(arm.as_deref(), Some("has architecture arm64, but the host has amd64"));
    }
}
