//! A file system with reflinks for the storage pool, in a sparse file, on computers whose own has none.
//!
//! Container machines need raw volumes, so only reflinks copy their disks at once. The file is as large as the computer's file system.
//! A placeholder inside of it stands for the space that other files take there, so that the pool reports what is really free, and is
//! full before the computer is.

use std::{fs::File, path::PathBuf, process::Command};

use nix::sys::statvfs::statvfs;

use crate::{
    components::{libvirt::pool_dir, libvirt_cleanup::has_containers},
    error::{Error, Result},
    instance::{Instance, LibvirtMode, Settings, namespace::is_mount_point},
    system::{command, files, host},
};

/// The directory of the placeholder in the pool. libvirt would count a file there as a volume of that size.
const PLACEHOLDER_DIR: &str = "used-outside";
/// The space that the pool leaves to the computer.
const RESERVE_BYTES: u64 = 1 << 30;
/// `mkfs.xfs` would write a log of up to 2 GiB, and 512 bytes suit every disk below a loop device.
const MKFS_OPTIONS: [&str; 7] = ["-q", "-m", "reflink=1", "-l", "size=64m", "-s", "size=512"];
/// Larger file systems take long to create, and ext4 limits the size of a file.
const MAX_BYTES: u64 = 8 << 40;

fn image(instance: &Instance) -> PathBuf {
    instance.path("pool.xfs")
}

/// Creates the file system for a new instance with container machines, where that helps. Returns why disks will be copied in full.
pub(crate) fn create(instance: &Instance, settings: &Settings) -> Result<Option<String>> {
    let is_new = !instance.path("libvirt").exists() && !image(instance).exists();
    if !is_new
        || settings.mode != LibvirtMode::Namespace
        || !has_containers(settings)
        || has_reflinks(instance)?
    {
        return Ok(None);
    }
    let Some(mkfs) = host::find("mkfs.xfs") else {
        return Ok(Some("mkfs.xfs of the package xfsprogs is not installed".to_owned()));
    };
    let unfinished = instance.path("pool.xfs.new");
    let (size, _) = space(&instance.dir())?;
    files::remove(&unfinished)?;
    files::write(&unfinished, b"", files::SECRET)?;
    let sized =
        File::options().write(true).open(&unfinished).and_then(|file| file.set_len(size.min(MAX_BYTES)));
    let made = sized
        .map_err(Error::file("resize", &unfinished))
        .and_then(|()| {
            command::run(
                "create the pool's file system",
                Command::new(mkfs).args(MKFS_OPTIONS).arg(&unfinished),
            )
        })
        .and_then(|_| {
            std::fs::rename(&unfinished, image(instance)).map_err(Error::file("rename", &unfinished))
        })
        // The kernel may lack XFS.
        .and_then(|()| mount_image(instance));
    let Err(error) = made else { return Ok(None) };
    files::remove(&unfinished)?;
    files::remove(&image(instance))?;
    Ok(Some(error.to_string()))
}

fn has_reflinks(instance: &Instance) -> Result<bool> {
    let [source, copy] = ["reflink-source", "reflink-copy"].map(|name| instance.path(name));
    files::write(&source, b"probe", files::SECRET)?;
    let copied = command::succeeds(Command::new("cp").arg("--reflink=always").args([&source, &copy]));
    files::remove(&source)?;
    files::remove(&copy)?;
    copied
}

/// Mounts the file system if the instance has one, and adapts it to the computer's free space. The instance's mount namespace has to be
/// created afterwards.
pub(crate) fn mount(instance: &Instance) -> Result<()> {
    if !image(instance).exists() {
        return Ok(());
    }
    mount_image(instance)?;
    let dir = pool_dir(instance).join(PLACEHOLDER_DIR);
    let placeholder = dir.join("placeholder");
    files::create_dir(&dir)?;
    let held = placeholder.metadata().map_or(0, |found| found.len());
    let ((_, inside), (_, outside)) = (space(&dir)?, space(&instance.dir())?);
    let wanted = (held + inside).saturating_sub(outside.saturating_sub(RESERVE_BYTES).max(RESERVE_BYTES));
    // Allocated blocks that are never written take no space in the sparse file.
    let (program, flag) = if wanted > held { ("fallocate", "--length") } else { ("truncate", "--size") };
    command::run(
        "adapt the pool to the free space",
        Command::new(program).arg(flag).arg(wanted.to_string()).arg(placeholder),
    )
    .map(drop)
}

fn mount_image(instance: &Instance) -> Result<()> {
    let dir = pool_dir(instance);
    files::create_dir(&dir)?;
    if is_mount_point(&dir)? {
        return Ok(());
    }
    // `mount` reuses the loop device if another mount namespace still has the file system. `discard` gives deleted blocks back.
    let options = ["-t", "xfs", "-o", "loop,discard,noatime"];
    command::run(
        "mount the storage pool",
        Command::new("mount").args(options).args([&image(instance), &dir]),
    )?;
    // Otherwise, all data would be cached once more. Some file systems do not support it.
    let device =
        command::run("find the pool's device", Command::new("findmnt").args(["-no", "SOURCE"]).arg(&dir))?;
    command::succeeds(Command::new("losetup").args(["--direct-io=on", device.trim()])).map(drop)
}

pub(crate) fn unmount(instance: &Instance) -> Result<()> {
    let dir = pool_dir(instance);
    if image(instance).exists() && is_mount_point(&dir)? {
        command::run("write the storage pool", Command::new("sync").arg("--file-system").arg(&dir))?;
        // The loop devices of machines that were just killed can exist for a moment.
        command::run("unmount the storage pool", Command::new("umount").arg("--lazy").arg(&dir))?;
    }
    Ok(())
}

/// Returns the size and the free space of the file system that has this path, in bytes.
fn space(path: &std::path::Path) -> Result<(u64, u64)> {
    let found = statvfs(path).map_err(|error| Error::file("inspect", path)(error.into()))?;
    Ok((found.blocks() * found.fragment_size(), found.blocks_available() * found.fragment_size()))
}
