//! Copies images from archives to the instance's registry. That needs no root.

use std::{
    collections::BTreeMap,
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

use crate::{
    components::image_names::{self, aliases, loaded_repository},
    error::{Error, Result},
    instance::{Instance, Settings, unit::revision_of},
    system::{command, files},
};

/// The archive of the image that installs add-ons.
const INSTALLER_ARCHIVE: &str = "addons.tar";

#[derive(Debug, PartialEq, Eq)]
struct ArchivedImage {
    name: String,
    /// The image as an argument of skopeo.
    source: String,
}

impl Instance {
    /// Copies the images of an archive to the instance's registry. `docker save` and `podman save` write such archives. Returns each
    /// image as `NAME:TAG@DIGEST`, once for each of its full names.
    pub fn load_images(&self, settings: &Settings, archive: &Path) -> Result<Vec<String>> {
        let mut loaded = Vec::new();
        for image in images_in(archive)? {
            for name in aliases(&image.name) {
                let target = loaded_reference(settings, &name);
                copy(&image.source, &target)?;
                loaded.push(format!("{name}@{}", digest_of(&target)?));
            }
        }
        Ok(loaded)
    }

    /// Deletes a loaded image from the registry. Returns false if the registry does not have it. `others` are those that stay, as
    /// [`Self::load_images`] returns them.
    pub fn unload_image(&self, settings: &Settings, name: &str, others: &[String]) -> Result<bool> {
        let target = loaded_reference(settings, name);
        let digest = match digest_of(&target) {
            Err(error) if error.to_string().contains("manifest unknown") => return Ok(false),
            result => result?,
        };
        // The registry deletes all tags of a manifest at once. Those that stay get a copy first, and come back from there.
        let suffix = format!("@{digest}");
        let repository = |name: &str| name.rsplit_once(':').map(|(repository, _)| repository.to_owned());
        let twins = others.iter().filter_map(|other| other.strip_suffix(&suffix));
        let twins: Vec<_> = twins.filter(|twin| repository(twin) == repository(name)).collect();
        let spare = reference(settings, &format!("spare{suffix}"));
        if !twins.is_empty() {
            copy(&target, &spare)?;
        }
        skopeo(&["delete", "--tls-verify=false", "--no-creds", &target])?;
        for twin in twins {
            copy(&spare, &loaded_reference(settings, twin))?;
        }
        Ok(true)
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
                names.extend(push(&archive, settings.registry_listener())?);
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

/// Copies the images of an archive to the registry at this address, and returns their names. Nodes pull these when they need them, and
/// find them under their path alone.
pub(crate) fn push(archive: &Path, registry: SocketAddr) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for image in images_in(archive)? {
        copy(&image.source, &format!("docker://{registry}/{}", image_names::split(&image.name).1))?;
        names.push(image.name);
    }
    Ok(names)
}

pub(crate) fn names_in(archive: &Path) -> Result<Vec<String>> {
    Ok(images_in(archive)?.into_iter().map(|image| image.name).collect())
}

/// Returns an image of the registry as an argument of skopeo.
fn reference(settings: &Settings, path: &str) -> String {
    format!("docker://{}/{path}", settings.registry_listener())
}

fn loaded_reference(settings: &Settings, name: &str) -> String {
    let (registry, path) = image_names::split(name);
    reference(settings, &loaded_repository(registry, &path))
}

/// Copies an image without changing its digest. Layers stay uncompressed if they are: compressing them takes longer than copying them to
/// all nodes.
fn copy(source: &str, target: &str) -> Result<()> {
    let flags = [
        "copy",
        "--insecure-policy",
        "--preserve-digests",
        "--src-tls-verify=false",
        "--dest-tls-verify=false",
        "--dest-no-creds",
    ];
    // `docker save` writes the index of all platforms, but only the images that Docker has.
    skopeo(&[&flags[..], &["--all", source, target]].concat())
        .or_else(|_| skopeo(&[&flags[..], &[source, target]].concat()))
        .map(drop)
}

fn digest_of(image: &str) -> Result<String> {
    let inspect = ["inspect", "--tls-verify=false", "--no-creds", "--no-tags", "--format={{.Digest}}", image];
    Ok(skopeo(&inspect)?.trim().to_owned())
}

fn skopeo(arguments: &[&str]) -> Result<String> {
    command::run("use the instance's registry", Command::new("skopeo").args(arguments))
}

/// Returns the images of an archive in the format of the Open Container Initiative or of Docker. Docker writes both, and only the first
/// has digests.
fn images_in(archive: &Path) -> Result<Vec<ArchivedImage>> {
    let mut found = oci_images(archive, &read_index(archive, "index.json")?).unwrap_or_default();
    if found.is_empty() {
        let docker = read_index(archive, "manifest.json")?;
        let images = docker.as_array().into_iter().flatten();
        let names = images.flat_map(|image| image["RepoTags"].as_array().into_iter().flatten());
        found.extend(names.filter_map(Value::as_str).map(|name| ArchivedImage {
            name: name.to_owned(),
            source: format!("docker-archive:{}:{name}", archive.display()),
        }));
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

/// Returns the images of an index, or `None` if one has no name or skopeo cannot tell it from another.
fn oci_images(archive: &Path, index: &Value) -> Option<Vec<ArchivedImage>> {
    let manifests = index["manifests"].as_array()?;
    let label = |manifest: &Value| {
        manifest["annotations"]["org.opencontainers.image.ref.name"].as_str().map(str::to_owned)
    };
    let image = |manifest: &Value| {
        let own = label(manifest);
        // The standard annotation can also be a tag alone.
        let standard = own.as_deref().filter(|name| name.contains([':', '/']));
        let name = manifest["annotations"]["io.containerd.image.name"].as_str().or(standard)?.to_owned();
        let selector = match manifests.iter().filter(|other| label(other) == own).count() {
            _ if manifests.len() == 1 => String::new(),
            1 => format!(":{}", own?),
            _ => return None,
        };
        Some(ArchivedImage { name, source: format!("oci-archive:{}{selector}", archive.display()) })
    };
    manifests.iter().map(image).collect()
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
