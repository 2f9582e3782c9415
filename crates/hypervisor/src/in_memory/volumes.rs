//! Operations on volumes.

use std::io::Read;

use sha2::{Digest, Sha256};

use super::error::CallError;
use super::state::{Change, State};
use crate::{ByteSource, DiskCopies, VolumeFormat, VolumeInfo, VolumeSpec, digest};

const CHUNK: usize = 1 << 16;
/// The space that the copy of a disk takes.
const COPY_BYTES: u64 = 1 << 20;

/// Position of the virtual size in a qcow2 header, a big-endian number. See
/// <https://www.qemu.org/docs/master/interop/qcow2.html>.
const QCOW2_SIZE: std::ops::Range<usize> = 24..32;

impl State {
    pub(super) fn create_volume(&mut self, spec: &VolumeSpec) -> Result<(), CallError> {
        if let Some(found) = self.volumes.get(&spec.name) {
            if found.capacity_bytes == spec.capacity_bytes {
                return Ok(());
            }
            return Err(CallError::conflict(
                format!("volume {}", spec.name),
                format!("a size of {} bytes", found.capacity_bytes),
                &format_args!("{} bytes", spec.capacity_bytes),
            ));
        }
        self.check_space()?;
        if let Some(base) = &spec.backing {
            self.check_complete(base)?;
            self.changes.push(Change::VolumeCopied(base.clone(), spec.name.clone()));
        }
        let volume = VolumeInfo {
            name: spec.name.clone(),
            capacity_bytes: spec.capacity_bytes,
            allocation_bytes: 0,
            complete: false,
        };
        self.volumes.insert(spec.name.clone(), volume);
        Ok(())
    }

    /// Copies are made in one step here, so none is unfinished.
    pub(super) fn volumes_with_prefix(&self, prefix: &str) -> Vec<VolumeInfo> {
        let found = self.volumes.range(prefix.to_owned()..).take_while(|(name, _)| name.starts_with(prefix));
        found.map(|(_, volume)| VolumeInfo { complete: true, ..volume.clone() }).collect()
    }

    pub(super) fn grow_volume(&mut self, name: &str, capacity_bytes: u64) -> Result<(), CallError> {
        let volume =
            self.volumes.get_mut(name).ok_or_else(|| CallError::NotFound(format!("volume {name}")))?;
        volume.capacity_bytes = volume.capacity_bytes.max(capacity_bytes);
        Ok(())
    }

    pub(super) fn copy_disks(&mut self, machines: &[DiskCopies]) -> Result<(), CallError> {
        let volumes = || machines.iter().flat_map(|machine| &machine.volumes);
        if volumes().all(|(_, copy)| self.is_complete(copy)) {
            return Ok(());
        }
        self.volumes.retain(|name, _| volumes().all(|(_, copy)| copy != name));
        for DiskCopies { domain, owner, .. } in machines {
            self.domains.get(domain).map(|found| found.check_owner(owner)).transpose()?;
        }
        self.check_space()?;
        let copies = volumes().map(|(volume, copy)| {
            let source =
                self.volumes.get(volume).ok_or_else(|| CallError::NotFound(format!("volume {volume}")))?;
            let allocation_bytes = source.allocation_bytes.max(COPY_BYTES);
            Ok((copy.clone(), VolumeInfo { name: copy.clone(), allocation_bytes, complete: true, ..*source }))
        });
        let copies = copies.collect::<Result<Vec<_>, CallError>>()?;
        self.copy_memory(machines)?;
        self.volumes.extend(copies);
        self.changes
            .extend(volumes().map(|(volume, copy)| Change::VolumeCopied(volume.clone(), copy.clone())));
        Ok(())
    }

    /// Replaces the volume with an uploaded one. Leaves no volume if the upload failed.
    pub(super) fn put_volume(
        &mut self,
        name: &str,
        volume: Result<VolumeInfo, CallError>,
    ) -> Result<(), CallError> {
        self.volumes.remove(name);
        self.check_space()?;
        self.volumes.insert(name.to_owned(), volume?);
        Ok(())
    }

    pub(super) fn check_space(&self) -> Result<(), CallError> {
        if self.full {
            return Err(CallError::OperationFailed(
                "cannot write data to file: No space left on device".to_owned(),
            ));
        }
        Ok(())
    }

    /// Adds a volume that Seedbed did not create, unless the name is taken.
    pub(super) fn add_foreign_volume(&mut self, name: &str) {
        self.volumes.entry(name.to_owned()).or_insert_with(|| VolumeInfo {
            name: name.to_owned(),
            capacity_bytes: 1 << 20,
            allocation_bytes: 1 << 20,
            complete: false,
        });
    }

    pub(super) fn is_complete(&self, name: &str) -> bool {
        self.volumes.get(name).is_some_and(|v| v.complete)
    }

    /// Returns an error if the volume is missing or incomplete.
    pub(super) fn check_complete(&self, name: &str) -> Result<(), CallError> {
        match self.volumes.get(name) {
            None => Err(CallError::NotFound(format!("volume {name}"))),
            Some(volume) if !volume.complete => Err(CallError::OperationFailed(format!(
                "volume {name} is incomplete: its upload has not finished"
            ))),
            Some(_) => Ok(()),
        }
    }
}

/// Reads the whole source and returns the resulting volume. Discards the content.
pub(super) fn read(
    name: &str,
    format: VolumeFormat,
    source: &dyn ByteSource,
    sha256: Option<&str>,
) -> Result<VolumeInfo, CallError> {
    let bad = |what: String| CallError::UploadSource(format!("{} {what}", source.describe()));
    let (mut reader, length) = source
        .open()
        .map_err(|error| bad(format!("cannot be opened: {error}; check that it still exists")))?;
    if length == 0 {
        return Err(bad("is empty; build it again".to_owned()));
    }
    let mut hash = Sha256::new();
    let mut head = Vec::new();
    let mut buffer = vec![0; CHUNK];
    let mut found: u64 = 0;
    loop {
        let count = reader
            .read(&mut buffer)
            .map_err(|error| bad(format!("cannot be read after {found} bytes: {error}")))?;
        if count == 0 {
            break;
        }
        hash.update(&buffer[..count]);
        let missing = QCOW2_SIZE.end.saturating_sub(head.len()).min(count);
        head.extend_from_slice(&buffer[..missing]);
        found += count as u64;
    }
    if found != length {
        return Err(bad(format!("changed while it was read: it has {found} bytes instead of {length}")));
    }
    let capacity = match format {
        VolumeFormat::Raw => length,
        VolumeFormat::Qcow2 => {
            qcow2_size(&head).ok_or_else(|| bad("is not a qcow2 image; build it again".to_owned()))?
        }
    };
    let digest = digest::hex(&hash.finalize());
    if let Some(expected) = sha256.filter(|expected| *expected != digest) {
        return Err(bad(format!("has the SHA-256 digest {digest} instead of {expected}; build it again")));
    }
    Ok(VolumeInfo {
        name: name.to_owned(),
        capacity_bytes: capacity,
        allocation_bytes: length,
        complete: true,
    })
}

fn qcow2_size(head: &[u8]) -> Option<u64> {
    let size = head.starts_with(digest::QCOW2_MAGIC).then(|| head.get(QCOW2_SIZE))??;
    Some(u64::from_be_bytes(size.try_into().ok()?))
}
