//! The calls of CSI's node service. Each is idempotent, and keeps no state besides the mounts.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::path::Path;

use nix::sys::statvfs::statvfs;
use parking_lot::Mutex;
use tonic::Status;

use crate::file_system::FileSystem;
use crate::messages::{Access, Expand, Mount, Publish, Size, Stage, Stats, Usage, VolumeAt};
use crate::{device, mounts};

/// The key in the metadata of a `VolumeAttachment` with the address of the volume's NFS server.
const SERVER: &str = "server";
const NFS: &str = "nfs4";

/// Runs `work` unless another call for the path is running. The kubelet repeats a call after its timeout, and after its own restart.
fn exclusively<T>(path: &str, work: impl FnOnce() -> Result<T, Status>) -> Result<T, Status> {
    static BUSY: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if !BUSY.lock().insert(path.to_owned()) {
        return Err(Status::aborted("an earlier operation on the volume is still running"));
    }
    let result = work();
    BUSY.lock().remove(path);
    result
}

fn mount_of(access: Option<&Access>) -> Result<Option<&Mount>, Status> {
    Ok(access.ok_or_else(|| Status::invalid_argument("the request has no volume capability"))?.mount.as_ref())
}

pub fn stage(request: &Stage) -> Result<(), Status> {
    let path = &request.staging_path;
    let Some(mount) = mount_of(request.access.as_ref())? else { return Ok(()) };
    if mounts::type_at(path)?.is_some() {
        return Ok(());
    }
    exclusively(path, || {
        let options = |first: &str| [&[first.to_owned()], mount.flags.as_slice()].concat();
        if let Some(server) = request.attachment.get(SERVER) {
            let server: Ipv4Addr = server
                .parse()
                .map_err(|_| Status::invalid_argument(format!("invalid address {server:?}")))?;
            return mounts::mount(
                NFS,
                &options(&format!("vers=4.1,addr={server}")),
                &format!("{server}:/"),
                path,
            );
        }
        let (kind, device) = (FileSystem::named(&mount.fs_type)?, device::wait_for(&request.volume, 0)?);
        kind.prepare(&device)?;
        if kind == FileSystem::Ext4 {
            return mounts::mount(kind.name(), &options("defaults"), &device, path);
        }
        // A clone has the UUID of its source, and can be larger.
        mounts::mount(kind.name(), &options("nouuid"), &device, path)?;
        if mount.flags.iter().any(|flag| flag == "ro") {
            return Ok(());
        }
        kind.grow(&device, path).or_else(|error| mounts::unmount(path).and(Err(error)))
    })
}

pub fn unstage(request: &VolumeAt) -> Result<(), Status> {
    exclusively(&request.path, || mounts::unmount(&request.path))
}

pub fn publish(request: &Publish) -> Result<(), Status> {
    let Publish { volume, attachment, staging_path, target_path: target, access, read_only } =
        request.clone();
    exclusively(&target, || {
        if mounts::type_at(&target)?.is_some() {
            return Ok(());
        }
        let source = if mount_of(access.as_ref())?.is_some() {
            // Without the staging mount, the pod would write to the node's own disk.
            stage(&Stage { volume, attachment, staging_path: staging_path.clone(), access })?;
            fs::create_dir_all(&target)?;
            staging_path
        } else {
            let device = device::wait_for(&volume, 0)?;
            File::create(&target)?;
            device
        };
        mounts::mount("none", &[if read_only { "bind,ro" } else { "bind" }.to_owned()], &source, &target)
    })
}

pub fn unpublish(request: &VolumeAt) -> Result<(), Status> {
    let path = &request.path;
    exclusively(path, || {
        // A drained node can be powered off as soon as its pods are gone, which is before the kubelet unstages their volumes.
        if mounts::type_at(path)?.is_some_and(|kind| kind != NFS)
            && let Err(error) = flush(path)
        {
            tracing::warn!(volume = request.volume, %error, "failed to flush the volume");
        }
        mounts::unmount(path)?;
        match if Path::new(path).is_dir() { fs::remove_dir(path) } else { fs::remove_file(path) } {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    })
}

fn flush(path: &str) -> std::io::Result<()> {
    let file = File::open(path)?;
    if file.metadata()?.is_dir() { Ok(nix::unistd::syncfs(&file)?) } else { file.sync_all() }
}

pub fn expand(request: &Expand) -> Result<Size, Status> {
    let bytes = request.size.as_ref().map_or(0, |size| size.bytes);
    // The pod's own mount can be read-only.
    let path = if request.staging_path.is_empty() { &request.path } else { &request.staging_path };
    exclusively(path, || {
        let kind = mounts::type_at(path)?;
        // The server grows the file system.
        if kind.as_deref() == Some(NFS) {
            return Ok(Size { bytes });
        }
        let device = device::wait_for(&request.volume, bytes)?;
        if fs::metadata(&request.path)?.is_dir() {
            let kind = kind.ok_or_else(|| Status::not_found(format!("nothing is mounted at {path}")))?;
            FileSystem::named(&kind)?.grow(&device, path)?;
        }
        Ok(Size { bytes: device::size(&device)? })
    })
}

pub fn stats(request: &VolumeAt) -> Result<Stats, Status> {
    let path = request.path.as_str();
    // Otherwise, each call would leave a thread waiting for an NFS server that is down.
    exclusively(&format!("statistics of {path}"), || {
        mounts::type_at(path)?.ok_or_else(|| Status::not_found(format!("nothing is mounted at {path}")))?;
        if !fs::metadata(path)?.is_dir() {
            return Ok(Stats {
                usage: vec![Usage { total: device::size(path)?, unit: Usage::BYTES, ..Usage::default() }],
            });
        }
        let found = statvfs(path).map_err(std::io::Error::from)?;
        let usage = |unit, [total, free, available]: [u64; 3]| Usage {
            available,
            total,
            used: total.saturating_sub(free),
            unit,
        };
        let blocks = [found.blocks(), found.blocks_free(), found.blocks_available()];
        Ok(Stats {
            usage: vec![
                usage(Usage::BYTES, blocks.map(|count| count.saturating_mul(found.fragment_size()))),
                usage(Usage::INODES, [found.files(), found.files_free(), found.files_available()]),
            ],
        })
    })
}
