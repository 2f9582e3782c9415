//! Remembers which kubeconfigs of the user have the contexts of an instance, as symbolic links in its directory.

use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use seedbed_instance::Instance;

use crate::error::Error;

/// The name of the first link. Further ones have a number after it.
const NAME: &str = "linked-kubeconfig";
/// The same for files that have only got contexts from the command `kind`.
const OF_KIND: &str = "kind-kubeconfig";

/// Returns the files. There is none unless the user has asked for the contexts.
pub(crate) fn linked_files(instance: &Instance) -> Vec<PathBuf> {
    links(&instance.user_dir(), NAME).into_iter().map(|(_, file)| file).collect()
}

/// Records a file, before it gets the contexts.
pub(super) fn link(instance: &Instance, file: &Path) -> Result<(), Error> {
    add(&instance.user_dir(), NAME, file).map_err(Error::file("write to", instance.user_dir()))
}

pub(crate) fn files_of_kind(instance: &Instance) -> Vec<PathBuf> {
    links(&instance.user_dir(), OF_KIND).into_iter().map(|(_, file)| file).collect()
}

pub(super) fn link_for_kind(instance: &Instance, file: &Path) -> Result<(), Error> {
    // Test frameworks use a new temporary file for each run.
    for (link, _) in links(&instance.user_dir(), OF_KIND).iter().filter(|(_, file)| !file.exists()) {
        let _ = fs::remove_file(link);
    }
    add(&instance.user_dir(), OF_KIND, file).map_err(Error::file("write to", instance.user_dir()))
}

pub(super) fn unlink_all(instance: &Instance) -> Result<(), Error> {
    links(&instance.user_dir(), NAME).into_iter().try_for_each(|(link, _)| match fs::remove_file(&link) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(Error::file("remove", link)(error)),
        _ => Ok(()),
    })
}

fn links(dir: &Path, prefix: &str) -> Vec<(PathBuf, PathBuf)> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let links = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix));
    let mut links: Vec<_> =
        links.filter_map(|entry| Some((entry.path(), fs::read_link(entry.path()).ok()?))).collect();
    links.sort();
    links
}

fn add(dir: &Path, prefix: &str, file: &Path) -> io::Result<()> {
    let mut number = 1;
    while links(dir, prefix).iter().all(|(_, linked)| linked != file) {
        let name = if number == 1 { prefix.to_owned() } else { format!("{prefix}-{number}") };
        match symlink(file, dir.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            result => return result,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_of_an_earlier_release_stays_beside_new_ones() {
        let dir = tempfile::tempdir().unwrap();
        symlink("/a", dir.path().join("linked-kubeconfig")).unwrap();
        for file in ["/b", "/a", "/c", "/b"] {
            add(dir.path(), NAME, Path::new(file)).unwrap();
        }
        let files: Vec<_> = links(dir.path(), NAME).into_iter().map(|(_, file)| file).collect();
        assert_eq!(files, ["/a", "/b", "/c"].map(PathBuf::from));
    }
}
