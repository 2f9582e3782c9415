//! Keeps the names of an instance's nodes and Ingresses in `/etc/hosts`, on machines without systemd-resolved.

use std::{
    collections::BTreeMap,
    fs::{self, OpenOptions},
    io::{self, Read as _},
    net::Ipv4Addr,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use crate::{
    error::{Error, Result},
    instance::Instance,
    system::files,
};

const LINK: &str = "hosts-file";

impl Instance {
    pub fn hosts_file(&self) -> Option<PathBuf> {
        fs::read_link(self.path(LINK)).ok()
    }

    /// Replaces the instance's lines in [`Self::hosts_file`]. Leaves out names that are not below `.seedbed` or `.seedbed.test`, because
    /// whoever can create an Ingress chooses them.
    pub fn publish_names(&self, names: &BTreeMap<String, Ipv4Addr>) -> Result<()> {
        let Some(path) = self.hosts_file() else { return Ok(()) };
        match rewrite(&path, &format!(" # seedbed {}", self.existing_settings()?.node_address_range()), names)
        {
            Err(error) if error.kind() == io::ErrorKind::NotFound && names.is_empty() => Ok(()),
            result => result.map_err(Error::file("write names to", path)),
        }
    }
}

/// Chooses the file for the instance's names, and removes them from the previous one.
pub(crate) fn select(instance: &Instance, file: Option<&Path>) -> Result<()> {
    if instance.hosts_file().as_deref() != file {
        instance.publish_names(&BTreeMap::new())?;
    }
    match file {
        Some(file) => files::link(file, &instance.path(LINK)).map(drop),
        None => files::remove(&instance.path(LINK)),
    }
}

/// Changes the file in place, because it can be a mount point, and keeps its security label that way.
fn rewrite(path: &Path, mark: &str, names: &BTreeMap<String, Ipv4Addr>) -> io::Result<()> {
    let mut old = fs::read(path)?;
    if with_names(&old, mark, names) == old {
        return Ok(());
    }
    let mut file = OpenOptions::new().read(true).write(true).open(path)?;
    file.lock()?;
    old.clear();
    file.read_to_end(&mut old)?;
    let new = with_names(&old, mark, names);
    // The lines before the first difference are never written. One write replaces all others, with empty lines for those that the file
    // loses, so that it is whole even if this process ends before it has shortened the file.
    let same = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let mut rest = new[same..].to_vec();
    rest.resize(old.len().max(new.len()) - same, b'\n');
    file.write_all_at(&rest, same as u64)?;
    file.sync_data()?;
    file.set_len(new.len() as u64)
}

fn with_names(old: &[u8], mark: &str, names: &BTreeMap<String, Ipv4Addr>) -> Vec<u8> {
    let lines = old.split_inclusive(|byte| *byte == b'\n');
    let mut new =
        lines.filter(|line| !line.trim_ascii_end().ends_with(mark.as_bytes())).collect::<Vec<_>>().concat();
    for (name, address) in names.iter().filter(|(name, _)| is_ours(name)) {
        if new.last().is_some_and(|last| *last != b'\n') {
            new.push(b'\n');
        }
        new.extend(format!("{address} {name}{mark}\n").bytes());
    }
    new
}

fn is_ours(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '.';
    name.chars().all(is_allowed)
        && crate::network::dns::zones().iter().any(|zone| name.ends_with(&format!(".{zone}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::temp_dir;

    #[test]
    fn only_the_instances_lines_change() {
        let root = temp_dir("hosts");
        let (instance, file) = (Instance::with_root(&root, "t").unwrap(), root.join("hosts"));
        let range = instance.load_or_create_settings(None).unwrap().node_address_range();
        let others = b"127.0.0.1 localhost\r\n# caf\xe9\n10.65.0.9 a.seedbed # seedbed 10.200.0.0/16\n";
        fs::write(&file, others).unwrap();
        select(&instance, Some(&file)).unwrap();
        let names =
            ["web.demo.default.seedbed.test", "bank.example", "*.demo.default.seedbed.test", "x\n.seedbed"];
        instance
            .publish_names(&names.map(|name| (name.to_owned(), Ipv4Addr::new(10, 64, 0, 205))).into())
            .unwrap();
        let ours = format!("10.64.0.205 web.demo.default.seedbed.test # seedbed {range}\n");
        assert_eq!(fs::read(&file).unwrap(), [others, ours.as_bytes()].concat());
        select(&instance, None).unwrap();
        assert_eq!(fs::read(&file).unwrap(), others);
    }
}
