//! Operations that libvirt's LXC driver lacks.
//!
//! The driver has no snapshots, cannot attach files to a running container, and supports neither the guest
//! agent nor cloud-init's volume. This module replaces these features, so that container machines behave like
//! virtual machines.

use std::io::{Cursor, Read};
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use virt::domain::Domain;
use virt::error::Error;
use virt::storage_vol::StorageVol;
use virt::stream::Stream;
use virt::sys;

use super::session::Session;
use super::xml::{
    ATTACHED_NAMESPACE, ContainerDisk, ContainerSources, DomainXml, IMAGES_DIR, parse_disk_list,
    parse_domain, pool_path, render_container, render_disk_list,
};
use crate::{AttachedDisk, DiskSpec, DomainSpec, HypervisorError, PowerState, VolumeFormat};

/// Suffix of the volume that holds a snapshot.
const SNAPSHOT_SUFFIX: &str = ".snapshot.qcow2";
/// Maximum size of an environment variable in Linux, minus its name.
const MAX_ENVIRONMENT_BYTES: usize = 120 << 10;
/// Maximum path length of a loop device's file (`LO_NAME_SIZE` minus the final zero). With a longer path, the
/// LXC driver fails with a misleading error.
const MAX_LOOP_PATH_BYTES: usize = 63;
/// How long the file system may stay frozen. A snapshot that takes longer fails.
const MAX_FREEZE: Duration = Duration::from_mins(1);
/// Time limit for short commands in a machine.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(20);

/// Freezes the root file system until the file `thaw` exists, and fails on timeout. Because the guest runs
/// the script, the machine does not stay frozen if the operator dies.
const FREEZE_SCRIPT: &str = r#"set -e
mkdir -p /run/seedbed
rm -f /run/seedbed/thaw /run/seedbed/frozen
fsfreeze --freeze /
: >/run/seedbed/frozen
tries=0
until [ -e /run/seedbed/thaw ] || [ "$tries" -ge "$1" ]; do
  sleep 0.1
  tries=$((tries + 1))
done
fsfreeze --unfreeze /
[ "$tries" -lt "$1" ]"#;

/// Makes an image appear as a disk. Mounting the image requires a loop device, which a container's /dev does
/// not have.
const ATTACH_SCRIPT: &str = r#"set -e
mkdir -p /dev/disk/by-id
[ -e /dev/loop-control ] || mknod /dev/loop-control c 10 237
last=$(ls /sys/block | sed -n 's/^loop//p' | sort -n | tail -n 1)
for number in $(seq 0 $((${last:-0} + 16))); do
  [ -e "/dev/loop$number" ] || mknod "/dev/loop$number" b 7 "$number"
done
test -e "$1"
ln -sfn "$1" "/dev/disk/by-id/virtio-$2""#;

impl Session {
    /// Renders the definition of a container machine.
    pub(super) fn container_xml(&self, spec: &DomainSpec) -> Result<String, HypervisorError> {
        let [root, rest @ ..] = spec.disks.as_slice() else {
            return Err(self.operation_failed("a container machine needs a disk for its root file system"));
        };
        let images = self.images_pool()?.xml_desc(0).map_err(|error| self.map_error(&error))?;
        let cloud_init = rest.iter().find(|disk| disk.serial.is_none());
        let environment = cloud_init.map(|disk| self.cloud_init_environment(disk)).transpose()?;
        let sources = ContainerSources {
            root: &self.loop_file(&root.volume)?,
            images: &pool_path(&images).map_err(|error| self.xml_error(&error))?,
            environment: &environment.unwrap_or_default(),
            disks: &self.extra_disks(&spec.disks)?,
        };
        render_container(spec, sources).map_err(|error| self.xml_error(&error))
    }

    /// Returns the extra disks. Their devices have the same names as in a virtual machine.
    fn extra_disks(&self, disks: &[DiskSpec]) -> Result<Vec<ContainerDisk>, HypervisorError> {
        let devices = disks.iter().zip('a'..='z');
        let extra = devices.filter_map(|(disk, letter)| Some((disk, letter, disk.serial.clone()?)));
        extra
            .map(|(disk, letter, serial)| {
                Ok(ContainerDisk {
                    file: self.loop_file(&disk.volume)?,
                    device: format!("vd{letter}"),
                    serial,
                })
            })
            .collect()
    }

    /// Returns the path of a volume's file if a loop device can use it.
    fn loop_file(&self, volume: &str) -> Result<String, HypervisorError> {
        let path = self
            .find_copy(&self.storage_pool()?, volume)?
            .ok_or_else(|| self.not_found(format!("volume {volume}")))?
            .path()
            .map_err(|error| self.map_error(&error))?;
        if path.len() > MAX_LOOP_PATH_BYTES {
            return Err(self.operation_failed(format!(
                "the path of a container machine's disk has {} bytes, and Linux allows {MAX_LOOP_PATH_BYTES} for a loop device: {path}; use a \
                 storage pool with a shorter path",
                path.len()
            )));
        }
        Ok(path)
    }

    /// Returns the files of cloud-init's `NoCloud` volume as environment variables, such as
    /// `CLOUD_INIT_USER_DATA`. The volume has a FAT file system, which the host's kernel may not support.
    fn cloud_init_environment(&self, disk: &DiskSpec) -> Result<Vec<(String, String)>, HypervisorError> {
        let volume = self
            .find_volume(&self.storage_pool()?, &disk.volume)?
            .ok_or_else(|| self.not_found(format!("volume {}", disk.volume)))?;
        let unreadable =
            |why: String| self.operation_failed(format!("cannot read volume {}: {why}", disk.volume));
        let files = read_fat(self.download(&volume)?).map_err(|error| unreadable(error.to_string()))?;
        if let Some((name, content)) = files.iter().find(|(_, content)| content.len() > MAX_ENVIRONMENT_BYTES)
        {
            return Err(unreadable(format!(
                "{name} has {} bytes, expected at most {MAX_ENVIRONMENT_BYTES} for a container machine; use fewer SSH keys",
                content.len()
            )));
        }
        let variable = |name: &str| format!("CLOUD_INIT_{}", name.replace('-', "_").to_ascii_uppercase());
        Ok(files.into_iter().map(|(name, content)| (variable(&name), content)).collect())
    }

    fn download(&self, volume: &StorageVol) -> Result<Vec<u8>, HypervisorError> {
        let map_error = |error: Error| self.map_error(&error);
        let stream = Stream::new(&self.connect, 0).map_err(map_error)?;
        volume.download(&stream, 0, 0, 0).map_err(map_error)?;
        let (mut content, mut buffer) = (Vec::new(), vec![0; 256 << 10]);
        loop {
            let received = stream.recv(&mut buffer).map_err(map_error)?;
            match usize::try_from(received).unwrap_or_default() {
                0 => break,
                received => content.extend_from_slice(buffer.get(..received).unwrap_or_default()),
            }
        }
        stream.finish().map_err(map_error)?;
        Ok(content)
    }

    /// Runs a short shell script as root in the machine and waits until it ends.
    fn run_in_container(
        &self,
        name: &str,
        domain: &Domain,
        script: &str,
        arguments: &[&str],
    ) -> Result<(), HypervisorError> {
        let pid = self.start_in_container(name, domain, script, arguments)?;
        self.wait_in_container(name, domain, &pid, Instant::now() + COMMAND_TIMEOUT)
    }

    fn start_in_container(
        &self,
        name: &str,
        domain: &Domain,
        script: &str,
        arguments: &[&str],
    ) -> Result<Value, HypervisorError> {
        let arguments: Vec<&str> =
            ["-c", script, "sh"].into_iter().chain(arguments.iter().copied()).collect();
        let command = json!({
            "execute": "guest-exec",
            "arguments": {"path": "/bin/sh", "arg": arguments, "capture-output": true},
        });
        let answer = self.guest_agent_return(name, domain, &command)?;
        Ok(answer["pid"].clone())
    }

    fn wait_in_container(
        &self,
        name: &str,
        domain: &Domain,
        pid: &Value,
        deadline: Instant,
    ) -> Result<(), HypervisorError> {
        let command = json!({"execute": "guest-exec-status", "arguments": {"pid": pid}});
        loop {
            let status = self.guest_agent_return(name, domain, &command)?;
            if status["exited"] == true {
                return match status["exitcode"].as_i64() {
                    Some(0) => Ok(()),
                    code => Err(self.operation_failed(format!(
                        "a command in machine {name} ended with exit status {code:?}; its output (base64): {}",
                        status["err-data"].as_str().unwrap_or("none")
                    ))),
                };
            }
            if Instant::now() >= deadline {
                return Err(HypervisorError::TimedOut {
                    operation: self.operation.clone(),
                    timeout: COMMAND_TIMEOUT,
                });
            }
            sleep(Duration::from_millis(20));
        }
    }

    fn guest_agent_return(
        &self,
        name: &str,
        domain: &Domain,
        command: &Value,
    ) -> Result<Value, HypervisorError> {
        let answer = self.container_agent(name, domain, &command.to_string(), COMMAND_TIMEOUT)?;
        let answer: Value = serde_json::from_str(&answer).unwrap_or_default();
        Ok(answer["return"].clone())
    }

    /// Copies the root volume. Freezes the file system of a running machine in the meantime.
    pub(super) fn create_container_snapshot(
        &self,
        name: &str,
        domain: &Domain,
    ) -> Result<(), HypervisorError> {
        let pool = self.storage_pool()?;
        let found = self.parsed(domain)?;
        let snapshot = snapshot_name(name, &found);
        if self.find_copy(&pool, &snapshot)?.is_some() {
            return Ok(());
        }
        let root = self.root_volume(name, &found)?;
        let copy = self.copy_spec(&root, &snapshot, VolumeFormat::Qcow2)?;
        let copy = || self.copy_volume(&pool, &copy, &root);
        if self.power(domain)? == PowerState::Off {
            return copy();
        }
        let tries = (MAX_FREEZE.as_millis() / 100).to_string();
        let pid = self.start_in_container(name, domain, FREEZE_SCRIPT, &[&tries])?;
        let copied = self
            .run_in_container(name, domain, "until [ -e /run/seedbed/frozen ]; do sleep 0.05; done", &[])
            .and_then(|()| copy());
        let thawed = self
            .run_in_container(name, domain, ": >/run/seedbed/thaw", &[])
            .and_then(|()| self.wait_in_container(name, domain, &pid, Instant::now() + COMMAND_TIMEOUT));
        if copied.is_ok() && thawed.is_err() {
            // The machine may have written to its disk during the copy.
            self.remove_copy(&pool, &snapshot)?;
        }
        copied.and(thawed)
    }

    /// Deletes the snapshot. There is nothing to merge, because the machine writes to its root volume.
    pub(super) fn remove_container_snapshot(
        &self,
        name: &str,
        domain: &Domain,
    ) -> Result<(), HypervisorError> {
        self.remove_copy(&self.storage_pool()?, &snapshot_name(name, &self.parsed(domain)?))
    }

    /// Replaces the root volume with the snapshot, if there is one.
    pub(super) fn restore_container_snapshot(
        &self,
        name: &str,
        domain: &Domain,
    ) -> Result<(), HypervisorError> {
        let pool = self.storage_pool()?;
        let found = self.parsed(domain)?;
        let snapshot_volume = snapshot_name(name, &found);
        let Some(snapshot) = self.find_copy(&pool, &snapshot_volume)? else {
            return Ok(());
        };
        self.check_off(name, domain)?;
        let root = self.copy_spec(&snapshot, &self.root_volume_name(name, &found)?, VolumeFormat::Raw)?;
        // An interrupted restore may already have copied the volume. Copying it again has the same result.
        self.remove_copy(&pool, &root.name)?;
        self.copy_volume(&pool, &root, &snapshot)?;
        // A guest that another call started before the old volume was deleted still uses that volume.
        self.check_off(name, domain)?;
        self.remove_copy(&pool, &snapshot_volume)
    }

    /// Returns true if the machine's root volume has a snapshot.
    pub(super) fn has_container_snapshot(
        &self,
        name: &str,
        found: &DomainXml,
    ) -> Result<bool, HypervisorError> {
        let snapshot = self.find_copy(&self.storage_pool()?, &snapshot_name(name, found))?;
        Ok(snapshot.is_some())
    }

    /// Returns an error if a restore of the machine's root volume has not finished.
    pub(super) fn check_container_root(&self, name: &str, domain: &Domain) -> Result<(), HypervisorError> {
        let root = self.root_volume_name(name, &self.parsed(domain)?)?;
        match self.find_copy(&self.storage_pool()?, &root)? {
            Some(_) => Ok(()),
            None => Err(self.operation_failed(format!(
                "volume {root} is missing or incomplete; revert the domain to its snapshot first"
            ))),
        }
    }

    fn root_volume(&self, name: &str, found: &DomainXml) -> Result<StorageVol, HypervisorError> {
        let volume = self.root_volume_name(name, found)?;
        self.find_copy(&self.storage_pool()?, &volume)?
            .ok_or_else(|| self.not_found(format!("volume {volume}")))
    }

    fn root_volume_name(&self, name: &str, found: &DomainXml) -> Result<String, HypervisorError> {
        let file = found.root_file.as_deref().and_then(|file| file.rsplit('/').next());
        file.map(str::to_owned).ok_or_else(|| {
            self.operation_failed(format!("domain {name} has no root file system on a volume"))
        })
    }

    /// Attaches an image to a running container machine.
    pub(super) fn attach_to_container(
        &self,
        name: &str,
        domain: &Domain,
        disk: &AttachedDisk,
    ) -> Result<(), HypervisorError> {
        self.has_disk(name, &self.parsed(domain)?, disk)?;
        let mut attached = self.container_disks(domain)?;
        match attached.iter().find(|(serial, _)| *serial == disk.serial) {
            Some((_, volume)) if *volume == disk.volume => return Ok(()),
            Some((_, volume)) => {
                return Err(self.conflict(
                    format!("a disk {} of domain {name}", disk.serial),
                    format!("volume {volume}"),
                    format!("volume {}", disk.volume),
                ));
            }
            None => {}
        }
        self.share_image(&disk.volume)?;
        let image = format!("{IMAGES_DIR}/{}", disk.volume);
        self.run_in_container(name, domain, ATTACH_SCRIPT, &[&image, &disk.serial])?;
        attached.push((disk.serial.clone(), disk.volume.clone()));
        self.set_container_disks(domain, &attached)
    }

    /// Detaches an image from a container machine.
    pub(super) fn detach_from_container(
        &self,
        name: &str,
        domain: &Domain,
        serial: &str,
    ) -> Result<(), HypervisorError> {
        if self.power(domain)? == PowerState::Off {
            return Ok(());
        }
        let mut attached = self.container_disks(domain)?;
        let before = attached.len();
        attached.retain(|(found, _)| found != serial);
        if attached.len() == before {
            return Ok(());
        }
        self.run_in_container(name, domain, r#"rm -f "/dev/disk/by-id/virtio-$1""#, &[serial])?;
        self.set_container_disks(domain, &attached)
    }

    fn container_disks(&self, domain: &Domain) -> Result<Vec<(String, String)>, HypervisorError> {
        let kind = i32::try_from(sys::VIR_DOMAIN_METADATA_ELEMENT).unwrap_or_default();
        let live = sys::VIR_DOMAIN_AFFECT_LIVE;
        match self.optional(domain.metadata(kind, Some(ATTACHED_NAMESPACE), live))? {
            Some(xml) => parse_disk_list(&xml).map_err(|error| self.xml_error(&error)),
            None => Ok(Vec::new()),
        }
    }

    fn set_container_disks(
        &self,
        domain: &Domain,
        disks: &[(String, String)],
    ) -> Result<(), HypervisorError> {
        let kind = i32::try_from(sys::VIR_DOMAIN_METADATA_ELEMENT).unwrap_or_default();
        let xml = render_disk_list(disks).map_err(|error| self.xml_error(&error))?;
        let (key, live) = (Some("seedbed-attached"), sys::VIR_DOMAIN_AFFECT_LIVE);
        domain
            .set_metadata(kind, Some(&xml), key, Some(ATTACHED_NAMESPACE), live)
            .map_err(|error| self.map_error(&error))
    }

    /// Returns the parsed XML of the domain.
    pub(super) fn parsed(&self, domain: &Domain) -> Result<DomainXml, HypervisorError> {
        let xml = domain.xml_desc(0).map_err(|error| self.map_error(&error))?;
        parse_domain(&xml).map_err(|error| self.xml_error(&error))
    }
}

fn snapshot_name(domain: &str, found: &DomainXml) -> String {
    format!("{domain}.{}{SNAPSHOT_SUFFIX}", found.uuid)
}

/// Reads the files in the root directory of a FAT file system.
fn read_fat(image: Vec<u8>) -> std::io::Result<Vec<(String, String)>> {
    let file_system = fatfs::FileSystem::new(Cursor::new(image), fatfs::FsOptions::new())?;
    let root = file_system.root_dir();
    let entries = root.iter().collect::<std::io::Result<Vec<_>>>()?;
    let files = entries.into_iter().filter(fatfs::DirEntry::is_file);
    files
        .map(|entry| {
            let mut content = String::new();
            entry.to_file().read_to_string(&mut content)?;
            Ok((entry.file_name(), content))
        })
        .collect()
}
