//! Creates, checks and grows the file system on a device.

use std::fs::File;
use std::io::Read;

use tonic::Status;

use crate::device;
use crate::process::{run, run_accepting};

/// The exit codes of e2fsck for a file system that is intact or was repaired.
const CHECKED: &[i32] = &[0, 1, 2];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileSystem {
    Ext4,
    Xfs,
}

impl FileSystem {
    pub fn named(name: &str) -> Result<Self, Status> {
        match name {
            "" | "ext4" => Ok(Self::Ext4),
            "xfs" => Ok(Self::Xfs),
            _ => Err(Status::invalid_argument(format!(
                "unsupported file system {name:?}: expected ext4 or xfs"
            ))),
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Ext4 => "ext4",
            Self::Xfs => "xfs",
        }
    }

    /// Makes the device ready to be mounted. Formats it only if it is empty.
    pub fn prepare(self, path: &str) -> Result<(), Status> {
        match (signature(path)?, self) {
            (None, Self::Ext4) => run("mkfs.ext4", &["-q", "-m0", "-E", "lazy_journal_init", path]).map(drop),
            (None, Self::Xfs) => run("mkfs.xfs", &["-q", path]).map(drop),
            (Some(found), _) if found != self.name() => Err(Status::failed_precondition(format!(
                "the volume contains {found} instead of {}, so it was neither formatted nor mounted: use a StorageClass or a PersistentVolume with the matching fsType",
                self.name()
            ))),
            (Some(_), Self::Ext4) if device::is_unused(path) => check_and_grow_ext4(path),
            (Some(_), _) => Ok(()),
        }
    }

    /// Grows a mounted file system to the size of its device.
    pub fn grow(self, path: &str, mount_point: &str) -> Result<(), Status> {
        match self {
            Self::Xfs => run("xfs_growfs", &["-d", mount_point]).map(drop),
            Self::Ext4 => run("resize2fs", &[path]).map(drop).map_err(|error| {
                if !error.message().contains("Permission denied") {
                    return error;
                }
                Status::internal("this node cannot grow a mounted ext4, because its host does not have CAP_SYS_RESOURCE: stop all pods that use the volume and start them again, or use XFS")
            }),
        }
    }
}

/// Returns the type of the file system or of the partition table; none if the device has neither.
fn signature(path: &str) -> Result<Option<String>, Status> {
    // blkid has the same exit code for a device that it cannot read as for an empty one.
    File::open(path)?.read_exact(&mut vec![0; 1 << 20])?;
    let found = run_accepting(
        &[0, 2],
        "blkid",
        &["--probe", "--match-tag=TYPE", "--match-tag=PTTYPE", "--output=value", path],
    )?;
    Ok(found.lines().next().map(str::to_owned))
}

/// A volume from a snapshot can be larger than its source. Growing it before the mount needs fewer privileges than afterwards.
fn check_and_grow_ext4(path: &str) -> Result<(), Status> {
    run_accepting(CHECKED, "e2fsck", &["-p", path])?;
    if ext4_size(path)? < device::size(path)? {
        run_accepting(CHECKED, "e2fsck", &["-f", "-p", path])?;
        run("resize2fs", &[path])?;
    }
    Ok(())
}

fn ext4_size(path: &str) -> Result<u64, Status> {
    let header = run("dumpe2fs", &["-h", path])?;
    let field = |name| header.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
    let size =
        field("Block count:").zip(field("Block size:")).map(|(count, size)| count.saturating_mul(size));
    size.ok_or_else(|| Status::internal(format!("dumpe2fs printed no size for {path}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_file_system_is_grown_and_never_formatted() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        let uuid = || run("blkid", &["--probe", "--match-tag=UUID", "--output=value", path]).unwrap();
        file.as_file().set_len(16 << 20).unwrap();
        FileSystem::Ext4.prepare(path).unwrap();
        let first = uuid();

        file.as_file().set_len(320 << 20).unwrap();
        let refused = FileSystem::Xfs.prepare(path).unwrap_err();
        assert!(refused.message().starts_with("the volume contains ext4 instead of xfs"), "{refused}");
        FileSystem::Ext4.prepare(path).unwrap();
        assert_eq!((uuid(), ext4_size(path).unwrap()), (first, 320 << 20));
    }

    #[test]
    fn unreadable_device_does_not_count_as_empty() {
        assert!(signature("/dev/null").is_err());
    }
}
