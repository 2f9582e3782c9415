//! Allocates ports and addresses to instances.
//!
//! Each instance has a slot, a number that determines its ports and its address range. The directory of
//! instances contains a file with all slots.

use std::{
    collections::BTreeMap,
    fs::File,
    net::{Ipv4Addr, TcpListener},
    path::{Path, PathBuf},
    process::Command,
};

use crate::{
    error::{Error, Result},
    system::{command, files},
};

/// The file with the slots, in the directory of instances.
const FILE: &str = ".slots.json";
/// Maximum number of instances on a machine. Their address ranges are 10.64.0.0/16 to 10.127.0.0/16.
const MAX_SLOTS: u8 = 64;
/// The first port of the first slot. The ports are below the range that Linux uses for outgoing connections.
const FIRST_PORT: u16 = 26_400;
/// The number of ports that an instance reserves.
const PORTS_PER_SLOT: u16 = 8;
/// The second octet of the first slot's address range.
const FIRST_OCTET: u8 = 64;

pub(crate) fn first_port(slot: u8) -> u16 {
    FIRST_PORT + u16::from(slot) * PORTS_PER_SLOT
}

/// Returns the first of the ports that only the instance's own processes use. They follow the ports of all slots.
pub(crate) fn first_inner_port(slot: u8) -> u16 {
    first_port(MAX_SLOTS + slot)
}

/// Returns the second octet of a slot's address range.
pub(crate) fn second_octet(slot: u8) -> u8 {
    FIRST_OCTET + slot
}

/// Returns the address ranges that instances can get.
pub fn address_ranges() -> impl Iterator<Item = String> {
    (0..MAX_SLOTS).map(|slot| format!("10.{}.0.0/16", second_octet(slot)))
}

/// Returns true if the instance has a slot. Creates and locks nothing.
pub(crate) fn is_allocated(root: &Path, instance: &str) -> Result<bool> {
    Ok(instances(root)?.iter().any(|found| found == instance))
}

/// Returns the names of the instances that have a slot. Creates and locks nothing.
pub(crate) fn instances(root: &Path) -> Result<Vec<String>> {
    let allocated: Option<BTreeMap<String, u8>> = files::read_json(&root.join(FILE))?;
    Ok(allocated.unwrap_or_default().into_keys().collect())
}

/// The slots of all instances. A value holds the lock on them.
pub(crate) struct SlotRegistry {
    path: PathBuf,
    allocated: BTreeMap<String, u8>,
    _lock: File,
}

impl SlotRegistry {
    /// Reads all slots, and locks them until the result is dropped.
    pub(crate) fn open(root: &Path) -> Result<Self> {
        // Lock the directory itself, so that no lock file remains. `down` of the last instance may remove the
        // directory.
        let lock = loop {
            files::create_dir(root)?;
            let dir = File::open(root).map_err(Error::file("open", root))?;
            dir.lock().map_err(Error::file("lock", root))?;
            if files::is_at(&dir, root) {
                break dir;
            }
        };
        let path = root.join(FILE);
        let allocated = files::read_json(&path)?.unwrap_or_default();
        Ok(Self { path, allocated, _lock: lock })
    }

    /// Returns the instance's slot. If it has none, allocates the first free slot whose ports and addresses
    /// the machine does not use.
    pub(crate) fn allocate(self, instance: &str) -> Result<u8> {
        let octets = octets_in_use()?;
        self.allocate_where(instance, |slot| ports_are_free(slot) && !octets.contains(&second_octet(slot)))
    }

    fn allocate_where(mut self, instance: &str, is_usable: impl Fn(u8) -> bool) -> Result<u8> {
        if let Some(slot) = self.allocated.get(instance) {
            return Ok(*slot);
        }
        let allocated: Vec<_> = self.allocated.values().copied().collect();
        let Some(slot) = (0..MAX_SLOTS).find(|slot| !allocated.contains(slot) && is_usable(*slot)) else {
            return Err(Error::unexpected(
                "the ports and address ranges of this machine",
                format!("{} instances and no free slot", allocated.len()),
                format!(
                    "a free one of {MAX_SLOTS} slots: stop instances that are not needed (see {})",
                    self.path.display()
                ),
            ));
        };
        self.allocated.insert(instance.to_owned(), slot);
        files::write_json(&self.path, &self.allocated)?;
        Ok(slot)
    }

    pub(crate) fn release(mut self, instance: &str) -> Result<()> {
        self.allocated.remove(instance);
        if self.allocated.is_empty() {
            return files::remove(&self.path);
        }
        files::write_json(&self.path, &self.allocated).map(drop)
    }
}

fn ports_are_free(slot: u8) -> bool {
    let first = first_port(slot);
    (first..first + PORTS_PER_SLOT).all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok())
}

/// Returns the second octets of all ranges 10.x.0.0/16 to which this machine has routes.
fn octets_in_use() -> Result<Vec<u8>> {
    let text = command::run("list the machine's routes", Command::new("ip").args(["-4", "-json", "route"]))?;
    let routes: Vec<serde_json::Value> = serde_json::from_str(&text)
        .map_err(|error| Error::unexpected("`ip -json route`", error.to_string(), "a JSON list"))?;
    Ok(routes.iter().filter_map(|route| route["dst"].as_str()).flat_map(second_octets).collect())
}

/// Returns the second octets that a destination such as `10.64.3.0/24` or `10.0.0.0/8` covers.
fn second_octets(destination: &str) -> Vec<u8> {
    let (address, length) = destination.split_once('/').unwrap_or((destination, "32"));
    let (Ok(address), Ok(length)) = (address.parse::<Ipv4Addr>(), length.parse::<u32>()) else {
        return Vec::new();
    };
    let [10, second, ..] = address.octets() else {
        return Vec::new();
    };
    let size = 1_u16 << 16_u32.saturating_sub(length).min(8);
    (u16::from(second)..u16::from(second).saturating_add(size))
        .filter_map(|octet| u8::try_from(octet).ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::temp_dir;

    fn allocate(root: &Path, name: &str) -> u8 {
        SlotRegistry::open(root).unwrap().allocate_where(name, |_| true).unwrap()
    }

    #[test]
    fn slot_is_kept_until_released() {
        let root = temp_dir("slots");
        assert_eq!([allocate(&root, "a"), allocate(&root, "b"), allocate(&root, "a")], [0, 1, 0]);
        SlotRegistry::open(&root).unwrap().release("a").unwrap();
        assert_eq!([allocate(&root, "c"), allocate(&root, "b")], [0, 1]);
        for name in ["b", "c"] {
            SlotRegistry::open(&root).unwrap().release(name).unwrap();
        }
        assert!(std::fs::read_dir(&*root).unwrap().next().is_none(), "no file remains");
    }

    #[test]
    fn skips_unusable_slots() {
        let root = temp_dir("slots-used");
        let slot = SlotRegistry::open(&root).unwrap().allocate_where("a", |slot| slot > 2).unwrap();
        assert_eq!(slot, 3);
        let error = SlotRegistry::open(&root).unwrap().allocate_where("b", |_| false).unwrap_err();
        assert!(error.to_string().contains("stop instances"), "{error}");
    }

    #[test]
    fn concurrent_allocations_are_distinct() {
        let root = temp_dir("slots-many");
        let mut allocated: Vec<_> = std::thread::scope(|scope| {
            let root = &root;
            let threads: Vec<_> =
                (0..8).map(|n| scope.spawn(move || allocate(root, &format!("i{n}")))).collect();
            threads.into_iter().map(|thread| thread.join().unwrap()).collect()
        });
        allocated.sort_unstable();
        assert_eq!(allocated, (0..8).collect::<Vec<u8>>());
    }

    #[test]
    fn parses_second_octets_of_routes() {
        assert_eq!(second_octets("10.64.3.0/24"), [64]);
        assert_eq!(second_octets("10.64.0.0/14"), [64, 65, 66, 67]);
        assert_eq!(second_octets("10.0.0.0/8").len(), 256);
        assert!(second_octets("default").is_empty());
        assert!(second_octets("192.168.0.0/16").is_empty());
    }
}
