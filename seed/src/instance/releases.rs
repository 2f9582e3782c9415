//! The instance's own copies of the files of releases. The operator reads them whenever a host lacks one.

use std::{fs, path::Path};

use serde_json::Value;

use crate::{
    error::{Error, Result},
    instance::Instance,
    system::files,
};

/// The files of a release, with their places in its `KubernetesRelease`.
const FILES: [(&str, &str); 4] = [
    ("disk.qcow2", "/spec/guestImage/disk/url"),
    ("vmlinuz", "/spec/guestImage/kernel/url"),
    ("initrd", "/spec/guestImage/initrd/url"),
    ("upgrade.qcow2", "/spec/upgradeDisk/url"),
];

/// Copies the files of the release in `source`, and returns a `KubernetesRelease` for the copies.
pub(crate) fn keep(instance: &Instance, source: &Path) -> Result<Value> {
    let file = source.join("kubernetesrelease.json");
    let mut release: Value = files::read_json(&file)?.unwrap_or_default();
    let Some(name) =
        release["metadata"]["name"].as_str().filter(|name| name.starts_with('v') && !name.contains('/'))
    else {
        return Err(Error::unexpected(file.display().to_string(), "no release", "a name such as v1.35.4"));
    };
    let dir = instance.path("releases").join(name);
    files::create_dir(&dir)?;
    for (name, pointer) in FILES {
        let (from, to) = (source.join(name), dir.join(name));
        // A hard link takes no space. The operator checks the digest of what it reads.
        if !files::is_copy(&from, &to) {
            files::remove(&to)?;
            if fs::hard_link(&from, &to).is_err() {
                files::copy(&from, &to, files::PUBLIC)?;
            }
        }
        if let Some(url) = release.pointer_mut(pointer) {
            *url = format!("file://{}", files::percent_encoded(&to)).into();
        }
    }
    Ok(release)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::temp_dir;

    #[test]
    fn release_outlives_the_cache() {
        let root = temp_dir("releases");
        let (instance, cache) =
            (Instance::with_root(&root.join("my state"), "t").unwrap(), root.join("cache"));
        fs::create_dir(&cache).unwrap();
        for (name, _) in FILES {
            fs::write(cache.join(name), name).unwrap();
        }
        let release = json!({"metadata": {"name": "v1.35.4"}, "spec": {"upgradeDisk": {"url": "file:///cache/upgrade.qcow2"}}});
        files::write_json(&cache.join("kubernetesrelease.json"), &release).unwrap();
        let kept = keep(&instance, &cache).unwrap();
        fs::remove_dir_all(&cache).unwrap();
        let url = format!("file://{}/my%20state/t/releases/v1.35.4/upgrade.qcow2", root.display());
        assert_eq!(kept["spec"]["upgradeDisk"]["url"], url);
        assert_eq!(
            fs::read_to_string(instance.path("releases/v1.35.4/upgrade.qcow2")).unwrap(),
            "upgrade.qcow2"
        );
    }
}
