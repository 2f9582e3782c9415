//! Copies images from archives to the instance's registry. That needs no root.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

use crate::{
    command,
    error::{Error, Result},
    files,
    instance::{Instance, Settings},
    supervisor::revision_of,
};

/// The archive of the image that installs add-ons.
const INSTALLER_ARCHIVE: &str = "addons.tar";

/// An image in an archive.
#[derive(Debug, PartialEq, Eq)]
struct ArchivedImage {
    name: String,
    /// The image as an argument of skopeo.
    source: String,
}

impl Instance {
    /// Copies the images of an archive to the instance's registry. `docker save` and `podman save` write such archives.
    /// Returns the names of the images.
    pub fn load_images(&self, settings: &Settings, archive: &Path) -> Result<Vec<String>> {
        let images = images_in(archive)?;
        for image in &images {
            let mut skopeo = Command::new("skopeo");
            skopeo.args(["copy", "--insecure-policy", "--dest-tls-verify=false", "--dest-no-creds"]);
            // Layers stay uncompressed if they are. Compressing them takes longer than copying them to all nodes.
            skopeo.args(image.source.starts_with("oci-archive:").then_some("--preserve-digests"));
            let target =
                format!("docker://127.0.0.1:{}/{}", settings.registry_port(), repository_of(&image.name));
            command::run("copy the image to the registry", skopeo.args([&image.source, &target]))?;
        }
        Ok(images.into_iter().map(|image| image.name).collect())
    }

    /// Copies the images of all archives in a directory, except those that an earlier call has copied. Returns the names of the copied
    /// images.
    pub fn load_archives(&self, settings: &Settings, dir: &Path) -> Result<Vec<String>> {
        let record = self.user_dir().join("loaded-archives.json");
        let mut loaded: BTreeMap<String, String> = files::read_json(&record)?.unwrap_or_default();
        let mut archives: Vec<PathBuf> = Vec::new();
        for entry in fs::read_dir(dir).map_err(Error::file("read", dir))? {
            archives.push(entry.map_err(Error::file("read", dir))?.path());
        }
        // As soon as nodes can pull the installer, they need the images of the add-ons.
        archives.sort_by_key(|archive| (archive.ends_with(INSTALLER_ARCHIVE), archive.clone()));
        let mut names = Vec::new();
        for archive in archives {
            let name = archive.file_name().unwrap_or_default().to_string_lossy().into_owned();
            let revision = revision_of(&[&archive])?;
            if loaded.get(&name) != Some(&revision) {
                names.extend(self.load_images(settings, &archive)?);
                loaded.insert(name, revision);
                files::write_for_owner(
                    &record,
                    serde_json::json!(loaded).to_string().as_bytes(),
                    files::PUBLIC,
                )?;
            }
        }
        Ok(names)
    }
}

/// Returns the images of an archive in Docker's format or, with one image, in that of the Open Container Initiative.
fn images_in(archive: &Path) -> Result<Vec<ArchivedImage>> {
    let docker = read_index(archive, "manifest.json")?;
    let images = docker.as_array().into_iter().flatten();
    let names = images.flat_map(|image| image["RepoTags"].as_array().into_iter().flatten());
    let mut found: Vec<_> = names
        .filter_map(Value::as_str)
        .map(|name| ArchivedImage {
            name: name.to_owned(),
            source: format!("docker-archive:{}:{name}", archive.display()),
        })
        .collect();
    if found.is_empty() {
        let oci = read_index(archive, "index.json")?;
        let annotation = |key: &str| oci["manifests"][0]["annotations"][key].as_str();
        // The standard annotation can also be a tag alone.
        let standard = annotation("org.opencontainers.image.ref.name").filter(|name| name.contains(':'));
        let name = annotation("io.containerd.image.name").or(standard);
        let source = format!("oci-archive:{}", archive.display());
        found.extend(name.map(|name| ArchivedImage { name: name.to_owned(), source }));
    }
    if found.is_empty() {
        return Err(Error::unexpected(
            archive.display().to_string(),
            "no named image",
            "an archive with named images, as `docker save NAME` and `podman save NAME` write it",
        ));
    }
    Ok(found)
}

/// Reads a JSON file in the archive. Returns `null` if the archive does not contain it.
fn read_index(archive: &Path, file: &str) -> Result<Value> {
    let list = command::run("read the archive", Command::new("tar").arg("-tf").arg(archive))?;
    let Some(path) = list.lines().find(|path| path.trim_start_matches("./") == file) else {
        return Ok(Value::Null);
    };
    let text = command::run("read the archive", Command::new("tar").arg("-xOf").arg(archive).arg(path))?;
    serde_json::from_str(&text).map_err(|error| {
        Error::unexpected(format!("{file} in {}", archive.display()), error.to_string(), "JSON")
    })
}

/// Returns the repository and tag under which containerd looks for the image in a mirror. It omits the name of the registry.
fn repository_of(name: &str) -> String {
    match name.split_once('/') {
        Some((registry, rest)) if registry.contains(['.', ':']) || registry == "localhost" => {
            if registry == "docker.io" { repository_of(rest) } else { rest.to_owned() }
        }
        Some(_) => name.to_owned(),
        None => format!("library/{name}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_are_stored_where_containerd_looks_for_them() {
        for (name, expected) in [
            ("web:dev", "library/web:dev"),
            ("docker.io/library/web:dev", "library/web:dev"),
            ("team/web:dev", "team/web:dev"),
            ("ghcr.io/team/web:dev", "team/web:dev"),
            ("localhost:5000/web:dev", "web:dev"),
            ("localhost/web:dev", "web:dev"),
        ] {
            assert_eq!(repository_of(name), expected, "{name}");
        }
    }
}
