//! Large files that have no name until they are complete, so that no interruption leaves them behind.

use std::{
    fs::File,
    io,
    os::{fd::AsRawFd as _, unix::fs::OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use nix::{
    fcntl::{AT_FDCWD, AtFlags, OFlag},
    unistd::linkat,
};
use tempfile::{NamedTempFile, TempPath};

pub(crate) struct Scratch {
    pub(crate) file: File,
    /// Some file systems, such as NFS and FAT, have no files without a name.
    name: Option<TempPath>,
}

impl Scratch {
    /// Returns the directory in which a file has to begin if it is to get this name.
    pub(crate) fn directory_of(path: &Path) -> &Path {
        path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    pub(crate) fn new_in(dir: &Path) -> io::Result<Self> {
        let mut options = File::options();
        if let Ok(file) =
            options.read(true).write(true).mode(0o600).custom_flags(OFlag::O_TMPFILE.bits()).open(dir)
        {
            return Ok(Self { file, name: None });
        }
        let (file, name) = NamedTempFile::new_in(dir)?.into_parts();
        Ok(Self { file, name: Some(name) })
    }

    /// Returns a path at which other programs can open the file too.
    pub(crate) fn path(&self) -> PathBuf {
        let unnamed = || format!("/proc/{}/fd/{}", std::process::id(), self.file.as_raw_fd()).into();
        self.name.as_ref().map_or_else(unnamed, |name| name.to_path_buf())
    }

    /// Gives the file this name, unless another file has it.
    pub(crate) fn persist(self, path: &Path) -> io::Result<()> {
        self.file.sync_all()?;
        match self.name {
            Some(name) => name.persist_noclobber(path).map_err(Into::into),
            None => Ok(linkat(AT_FDCWD, &self.path(), AT_FDCWD, path, AtFlags::AT_SYMLINK_FOLLOW)?),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn file_appears_whole_and_replaces_none() {
        let dir = tempfile::tempdir().unwrap();
        let (path, [first, second]) =
            (dir.path().join("a.tar"), [(); 2].map(|()| Scratch::new_in(dir.path()).unwrap()));
        fs::write(first.path(), "first").unwrap();
        assert!(!path.exists());
        first.persist(&path).unwrap();
        assert_eq!(second.persist(&path).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(
            (fs::read_to_string(&path).unwrap().as_str(), fs::read_dir(&dir).unwrap().count()),
            ("first", 1)
        );
    }
}
