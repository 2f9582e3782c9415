//! The commands `snapshot export` and `snapshot import`.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, BufRead as _, BufReader, BufWriter, IsTerminal as _, Read, Write},
    os::unix::fs::fchown,
    path::{Path, PathBuf},
};

use flate2::bufread::MultiGzDecoder;
use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{Resource, ResourceExt, api::ObjectMeta};
use seedbed_crds::{
    ClusterSnapshot, ClusterSnapshotSpec, LocalReference, conditions::condition, quantity::display,
};
use seedbed_instance::{Instance, LOCAL_HOST};
use seedbed_planner::{
    names,
    snapshot::{CONTENTS_KEY, Contents},
};

use super::{
    archive::{self, Writer, disk_name},
    objects::{contents, create, delete, describe, disk_copies, host, parse, wait},
};
use crate::{
    args::Timeout, console::Console, error::Error, interrupt, privileges::invoking_user, scratch::Scratch,
    seed_cluster::SeedCluster,
};

const WAIT: Timeout = Timeout::minutes(5);
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
const BUFFER_BYTES: usize = 1 << 20;

fn instance(seed: &SeedCluster) -> Result<&Instance, Error> {
    seed.instance.as_ref().ok_or_else(|| {
        Error::message("export and import work only with an instance on this computer, because they need access to its storage pool")
    })
}

/// Returns the name of each disk in the file, with its volume, and its node or its handle.
fn disks(contents: &Contents, snapshot_uid: &str) -> Vec<(String, String, String)> {
    let machines = contents.machines.iter().enumerate();
    let disks = machines.flat_map(|(machine, member)| {
        let volumes = member.volumes(snapshot_uid).into_iter().enumerate();
        volumes.map(move |(disk, volume)| (disk_name(machine, disk), volume, member.node_name.clone()))
    });
    // They count on after the machines, so that the file has one form of names.
    let rescued = contents.rescued.iter().zip(contents.machines.len()..).map(|(disk, number)| {
        (disk_name(number, disk.position), disk.volume(snapshot_uid), disk.node_name.clone())
    });
    let storage = contents.storage.keys().zip(contents.machines.len() + contents.rescued.len()..);
    let storage =
        storage.map(|(handle, number)| (disk_name(number, 0), handle.copy(snapshot_uid), handle.to_string()));
    disks.chain(rescued).chain(storage).collect()
}

pub(super) async fn export(
    seed: &SeedCluster,
    name: &str,
    path: Option<&Path>,
    console: &Console,
) -> Result<(), Error> {
    let instance = instance(seed)?;
    let path = path.map_or_else(|| PathBuf::from(format!("{name}.tar")), Path::to_owned);
    let snapshot: ClusterSnapshot = seed.get(name).await?;
    let (contents, data) = contents(seed, &snapshot).await?;
    if contents.host != LOCAL_HOST {
        return Err(Error::message(format!(
            "cannot export ClusterSnapshot \"{name}\": its disks are on the host {}, not on the instance's own host {LOCAL_HOST}",
            contents.host
        )));
    }
    let failed = |error: io::Error| Error::file("write", &path)(error);
    let is_piped = path == Path::new("-");
    if is_piped && io::stdout().is_terminal() {
        return Err(Error::message(
            "cannot write a snapshot to a terminal: specify a file, or redirect standard output",
        ));
    }
    if !is_piped && path.exists() {
        return Err(Error::Exists { object: format!("the file {}", path.display()) });
    }
    let dir = Scratch::directory_of(&path);
    let dir = &if is_piped { instance.dir() } else { dir.to_owned() };
    let uid = snapshot.uid().unwrap_or_default();
    let write = |output: &mut dyn Write| {
        let mut writer = Writer::new(BufWriter::with_capacity(BUFFER_BYTES, output));
        for (key, bytes) in &data {
            writer.add(key, bytes.len() as u64, bytes.as_slice()).map_err(failed)?;
        }
        for (entry, volume, node) in disks(&contents, &uid) {
            console.activity("compressing", &format!("a disk of {node}"));
            let image = Scratch::new_in(dir).map_err(failed)?;
            instance.export_volume(&volume, &image.path())?;
            let size = image.file.metadata().map_err(failed)?.len();
            writer.add(&entry, size, BufReader::with_capacity(BUFFER_BYTES, &image.file)).map_err(failed)?;
            if contents.is_partial() || !contents.rescued.is_empty() {
                console.print_step("disk", &format!("{entry} is from {node}"));
            }
        }
        writer.finish().and_then(|mut buffered| buffered.flush()).map_err(failed)
    };
    if is_piped {
        write(&mut io::stdout().lock())?;
        console.print_step("exported", name);
    } else {
        let output = Scratch::new_in(dir).map_err(failed)?;
        write(&mut &output.file)?;
        let (user, group) = invoking_user().unzip();
        let size = output.file.metadata().map_err(failed)?.len();
        fchown(&output.file, user, group).and_then(|()| output.persist(&path)).map_err(failed)?;
        console.print_step(
            "exported",
            &format!("{}, {}", path.display(), display(size.next_multiple_of(1 << 20))),
        );
    }
    let warning = format!(
        "the file contains the keys and all Secrets of {}: anyone who has it is an administrator of that cluster and its clones",
        contents.name
    );
    console.print_step("warning", &warning);
    Ok(())
}

pub(super) async fn import(
    seed: &SeedCluster,
    path: &Path,
    name: Option<&str>,
    console: &Console,
) -> Result<(), Error> {
    let instance = instance(seed)?;
    let what = if path == Path::new("-") { "standard input".to_owned() } else { path.display().to_string() };
    let name = name.map_or_else(|| name_of(path), |name| Ok(name.to_owned()))?;
    let damaged = |why: String| {
        Error::message(format!(
            "{what} is damaged or is not a snapshot ({why}): expected a complete file from `kubectl seedbed snapshot export`"
        ))
    };
    console.activity("reading", &what);
    let copy = plain_copy(path, &instance.dir()).map_err(Error::file("read", path))?;
    let path = &copy.as_ref().map_or_else(|| path.to_owned(), Scratch::path);
    let file = File::open(path).map_err(Error::file("read", path))?;
    console.activity("verifying", &what);
    let (mut data, found) = archive::verify(BufReader::with_capacity(BUFFER_BYTES, file))
        .map_err(|error| damaged(error.to_string()))?;
    // An exported file has no memory.
    let contents = Contents { host: LOCAL_HOST.to_owned(), memory: None, ..parse(&what, &data)? };
    if let Some((missing, ..)) = disks(&contents, "").into_iter().find(|(entry, ..)| !found.contains(entry)) {
        return Err(damaged(format!("{missing} is missing")));
    }
    console.print_step("verified", &what);
    let host = host(seed, LOCAL_HOST).await?;
    let kind = |containers| if containers { "container machines" } else { "virtual machines" };
    let has_containers = host.spec.machine_type().is_container();
    if contents.shares_kernel != has_containers {
        return Err(Error::message(format!(
            "{what} is a snapshot of {}, but this instance runs {}: import it into an instance with the same machine type (`up --machines`)",
            kind(contents.shares_kernel),
            kind(has_containers)
        )));
    }
    let text = contents.to_json().map_err(|error| Error::api("describe the snapshot", &error))?;
    data.insert(CONTENTS_KEY.to_owned(), text.into_bytes());
    let import_host_ref = Some(LocalReference { name: LOCAL_HOST.to_owned() });
    let mut snapshot = ClusterSnapshot::new(
        &name,
        ClusterSnapshotSpec { import_host_ref, ..ClusterSnapshotSpec::default() },
    );
    // The operator deletes the volumes from the first moment on.
    snapshot.finalizers_mut().push(names::FINALIZER.to_owned());
    let _lock = lock_imports(instance, console)?;
    delete_interrupted(seed, &name, console).await?;
    let snapshot = create(seed, &snapshot).await?;
    interrupt::explain(
        console,
        format!("the snapshot {name} is incomplete. Run the command again, or delete the snapshot"),
    );
    let filled = async {
        for (entry, volume, node) in disks(&contents, &snapshot.uid().unwrap_or_default()) {
            console.activity("importing", &format!("a disk of {node}"));
            let image = Scratch::new_in(&instance.dir()).map_err(Error::file("write to", instance.dir()))?;
            archive::extract(path, &entry, &image.path()).map_err(Error::file("unpack", &what))?;
            instance.import_volume(&image.path(), &volume, disk_copies(&host) == Some("Reflink"))?;
        }
        create(seed, &secret(&snapshot, data)).await?;
        wait::<ClusterSnapshot>(seed, &name, condition::READY, WAIT, console).await
    };
    match filled.await {
        Ok(snapshot) => console.print_step("imported", &describe(&snapshot)),
        Err(error) => {
            delete(seed, &[snapshot], WAIT, console).await?;
            return Err(error);
        }
    }
    console.print_step(
        "warning",
        "the snapshot contains keys: anyone who has the file is an administrator of its clones",
    );
    console
        .print_step("to run it", &format!("kubectl seedbed cluster clone snapshot/{name} {}", contents.name));
    Ok(())
}

/// Returns the name of the file without its extensions.
fn name_of(path: &Path) -> Result<String, Error> {
    if path == Path::new("-") {
        return Err(Error::message(
            "a snapshot from standard input needs a name: run `kubectl seedbed snapshot import - NAME`",
        ));
    }
    let plain = if path.extension().is_some_and(|found| found == "gz") {
        path.with_extension("")
    } else {
        path.to_owned()
    };
    Ok(plain.file_stem().unwrap_or_default().to_string_lossy().into_owned())
}

/// Returns an uncompressed copy of a pipe or a compressed file, because the archive is read several times. Other files need none.
fn plain_copy(path: &Path, dir: &Path) -> io::Result<Option<Scratch>> {
    let is_piped = path == Path::new("-");
    let input: Box<dyn Read> =
        if is_piped { Box::new(io::stdin().lock()) } else { Box::new(File::open(path)?) };
    let mut input = BufReader::with_capacity(BUFFER_BYTES, input);
    let is_compressed = input.fill_buf()?.starts_with(&GZIP_MAGIC);
    if !is_compressed && !is_piped && path.is_file() {
        return Ok(None);
    }
    let mut copy = Scratch::new_in(dir)?;
    let mut input: Box<dyn Read> =
        if is_compressed { Box::new(MultiGzDecoder::new(input)) } else { Box::new(input) };
    io::copy(&mut input, &mut copy.file)?;
    Ok(Some(copy))
}

/// Waits until no other import runs. An incomplete snapshot is then from one that was interrupted.
fn lock_imports(instance: &Instance, console: &Console) -> Result<File, Error> {
    let path = instance.dir().join("import.lock");
    console.activity("waiting", "for another import");
    File::create(&path).and_then(|file| file.lock().map(|()| file)).map_err(Error::file("lock", path))
}

/// Deletes what an interrupted import under this name has left. The Secret is the last thing that an import creates.
async fn delete_interrupted(seed: &SeedCluster, name: &str, console: &Console) -> Result<(), Error> {
    let found =
        seed.api::<ClusterSnapshot>().get_opt(name).await.map_err(seed.failed("read the snapshot"))?;
    let is_open = |found: &ClusterSnapshot| {
        found.spec.import_host_ref.as_ref().is_some_and(|host| host.name == LOCAL_HOST)
            && !found.annotations().contains_key(names::TAKEN_ANNOTATION)
            && found.status.as_ref().is_none_or(|status| status.taken_at.is_none())
    };
    let Some(found) = found.filter(is_open) else { return Ok(()) };
    let secret = names::snapshot_secret(&found.uid().unwrap_or_default());
    if seed
        .api::<Secret>()
        .get_opt(&secret)
        .await
        .map_err(seed.failed("read the snapshot's Secret"))?
        .is_none()
    {
        delete(seed, &[found], WAIT, console).await?;
    }
    Ok(())
}

fn secret(snapshot: &ClusterSnapshot, data: BTreeMap<String, Vec<u8>>) -> Secret {
    Secret {
        metadata: ObjectMeta {
            name: Some(names::snapshot_secret(&snapshot.uid().unwrap_or_default())),
            owner_references: snapshot.controller_owner_ref(&()).map(|owner| vec![owner]),
            ..ObjectMeta::default()
        },
        data: Some(data.into_iter().map(|(key, bytes)| (key, ByteString(bytes))).collect()),
        immutable: Some(true),
        ..Secret::default()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn files_that_releases_exported_open_whole() {
        assert_opens("0.2.0/exported.tar", "0.2.0/snapshot.json");
        assert_opens("0.3.0/exported.tar", "0.3.0/snapshot.json");
        assert_opens("0.3.0/exported-v2.tar", "0.3.0/snapshot-v2.json");
    }

    /// In another order, an import would give a volume the data of another one.
    #[test]
    fn volumes_come_after_machines_and_before_their_snapshots() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/0.3.0/exported-v2.tar");
        let (data, _) = archive::verify(File::open(path).unwrap()).unwrap();
        let disks = disks(&parse(path, &data).unwrap(), "");
        for (number, prefix) in ["new-", "vol-", "snap-"].into_iter().enumerate() {
            let (entry, _, source) = &disks[number];
            assert_eq!(*entry, disk_name(number, 0));
            assert!(source.starts_with(prefix), "{entry} is from {source}");
        }
    }

    /// `objects` is the file with the snapshot that was exported, and its Secret.
    fn assert_opens(exported: &str, objects: &str) {
        let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released");
        let path = released.join(exported);
        let (data, found) = archive::verify(File::open(&path).unwrap()).unwrap();
        let (snapshot, stored): (ClusterSnapshot, Secret) =
            serde_json::from_slice(&fs::read(released.join(objects)).unwrap()).unwrap();
        let expected = disks(&parse(exported, &data).unwrap(), "");
        assert_eq!(expected.into_iter().map(|(entry, ..)| entry).collect::<Vec<_>>(), found);
        assert_eq!(secret(&snapshot, data).data, stored.data);
        for entry in found {
            let image = tempfile::NamedTempFile::new().unwrap();
            archive::extract(&path, &entry, image.path()).unwrap();
            assert!(fs::read(image.path()).unwrap().starts_with(b"QFI\xfb"), "{entry} is no qcow2 image");
        }
    }
}
