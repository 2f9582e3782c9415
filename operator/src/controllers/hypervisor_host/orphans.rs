//! Domains, networks and volumes on a host whose owner no longer exists.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use seedbed_crds::OrphanedResource;
use seedbed_hypervisor::{Inventory, NetworkInfo, Owner};
use seedbed_planner::{names, volumes};

/// Kinds of orphaned resources.
pub const DOMAIN: &str = "Domain";
pub const NETWORK: &str = "Network";
const VOLUME: &str = "Volume";

/// A resource that this seed cluster created, according to its metadata or name.
pub struct CreatedResource<'a> {
    kind: &'static str,
    name: &'a str,
    /// UID of the `DevCluster` or `DevMachine` for which the resource was created. Of a cluster that has left nothing but volumes, only the
    /// ID in their names is known.
    pub owner_uid: &'a str,
}

/// Returns everything on the host that this seed cluster created. Other resources belong to another seed
/// cluster, or an earlier operator did not store to which one.
pub fn created_resources<'a>(inventory: &'a Inventory, seed_uid: &str) -> Vec<CreatedResource<'a>> {
    let is_ours = |owner: &&Owner| owner.seed_uid.as_deref() == Some(seed_uid);
    let domains = inventory.domains.iter().filter_map(|domain| {
        let owner_uid = domain.owner.as_ref().filter(is_ours)?.machine_uid.as_deref()?;
        Some(CreatedResource { kind: DOMAIN, name: &domain.name, owner_uid })
    });
    let networks = inventory.networks.iter().filter_map(|network| {
        let owner_uid = network.owner.as_ref().filter(is_ours)?.cluster_uid.as_str();
        Some(CreatedResource { kind: NETWORK, name: &network.name, owner_uid })
    });
    let mut resources: Vec<CreatedResource<'a>> = domains.chain(networks).collect();
    let is_shared = is_pool_shared(inventory, seed_uid);
    // The network says whose the volumes of a cluster are. A retained cluster has one without an owner.
    resources.extend(inventory.volumes.iter().filter_map(|volume| {
        let id = volumes::cluster_of_volume(&volume.name)?;
        let owner_uid = match network_of(id, inventory) {
            Some(network) => network.owner.as_ref().filter(is_ours)?.cluster_uid.as_str(),
            None => Some(id).filter(|_| !is_shared)?,
        };
        Some(CreatedResource { kind: VOLUME, name: &volume.name, owner_uid })
    }));
    if !is_shared {
        let volumes = volumes_without_domain(inventory);
        resources.extend(volumes.map(|(name, owner_uid)| CreatedResource { kind: VOLUME, name, owner_uid }));
    }
    resources
}

/// Returns the network of the cluster that has this ID in the names of its volumes.
pub fn network_of<'a>(cluster_id: &str, inventory: &'a Inventory) -> Option<&'a NetworkInfo> {
    inventory
        .networks
        .iter()
        .find(|network| network.bridge.as_ref().is_some_and(|bridge| bridge.ends_with(cluster_id)))
}

/// Returns true if the pool contains volumes of another seed cluster. Volumes have no metadata, so a volume
/// without a domain could belong to either.
fn is_pool_shared(inventory: &Inventory, seed_uid: &str) -> bool {
    let owners = inventory.domains.iter().filter_map(|domain| domain.owner.as_ref());
    let foreign_machines: BTreeSet<&str> = owners
        .filter(|owner| owner.seed_uid.as_deref().is_some_and(|uid| uid != seed_uid))
        .filter_map(|owner| owner.machine_uid.as_deref())
        .collect();
    let mut volumes = inventory.volumes.iter().filter_map(|volume| names::machine_of_volume(&volume.name));
    volumes.any(|(_, machine_uid)| foreign_machines.contains(machine_uid))
}

/// Returns everything that this seed cluster created and whose owner does not exist, with the time of its
/// first observation.
pub fn find(
    inventory: &Inventory,
    seed_uid: &str,
    owners: &BTreeSet<String>,
    known: &[OrphanedResource],
    now: Timestamp,
) -> Vec<OrphanedResource> {
    let mut resources = created_resources(inventory, seed_uid);
    resources.retain(|resource| !owners.contains(resource.owner_uid));
    resources.sort_by_key(|resource| (resource.kind, resource.name));
    let orphan = |resource: &CreatedResource<'_>| {
        let CreatedResource { kind, name, owner_uid } = *resource;
        let before = known.iter().find(|k| k.kind == kind && k.name == name && k.owner_uid == owner_uid);
        OrphanedResource {
            kind: kind.to_owned(),
            name: name.to_owned(),
            owner_uid: owner_uid.to_owned(),
            since: before.map_or(Time(now), |k| k.since.clone()),
        }
    };
    resources.iter().map(orphan).collect()
}

/// Returns the volumes of machines without a domain, with the UIDs of the machines. A disowned domain keeps
/// its name and its volumes. A domain of another machine has only the same name.
fn volumes_without_domain(inventory: &Inventory) -> impl Iterator<Item = (&str, &str)> {
    let domains: BTreeMap<&str, Option<&str>> = inventory
        .domains
        .iter()
        .map(|domain| (domain.name.as_str(), domain.owner.as_ref().and_then(|o| o.machine_uid.as_deref())))
        .collect();
    // The short names of a container machine's volumes are derived from the UID in the name of another one.
    let containers: BTreeMap<String, (&str, &str)> = inventory
        .volumes
        .iter()
        .filter_map(|volume| names::machine_of_volume(&volume.name))
        .map(|(domain, uid)| (names::container_id(uid), (domain, uid)))
        .collect();
    inventory.volumes.iter().filter_map(move |volume| {
        let of_container = || containers.get(names::container_of_volume(&volume.name)?).copied();
        let (domain, uid) = names::machine_of_volume(&volume.name).or_else(of_container)?;
        let is_used = domains.get(domain).is_some_and(|machine| machine.is_none_or(|machine| machine == uid));
        (!is_used).then_some((volume.name.as_str(), uid))
    })
}

#[cfg(test)]
pub mod tests {
    use seedbed_hypervisor::{DomainInfo, PowerState, VolumeInfo};

    use super::*;

    pub const MACHINE_UID: &str = "0f9c0a5e-0000-4000-8000-000000000001";

    pub fn owner(seed_uid: Option<&str>) -> Owner {
        Owner {
            seed_uid: seed_uid.map(str::to_owned),
            namespace: "default".to_owned(),
            cluster: "demo".to_owned(),
            cluster_uid: "cluster".to_owned(),
            machine: Some("demo-cp-0".to_owned()),
            machine_uid: Some(MACHINE_UID.to_owned()),
        }
    }

    pub fn domain(name: &str, seed_uid: Option<&str>) -> DomainInfo {
        DomainInfo {
            name: name.to_owned(),
            uuid: names::domain_uuid(name),
            owner: Some(owner(seed_uid)),
            spec_hash: None,
            power: PowerState::Running,
            connected: true,
            agent_connected: None,
            memory_bytes: 1,
            cpus: 1,
            hotplugged_disks: Vec::new(),
            attached_volumes: BTreeMap::new(),
            lacks_volume_controller: false,
            has_saved_memory: false,
            clock_is_behind: false,
            has_snapshot: None,
        }
    }

    fn network(name: &str, seed_uid: Option<&str>) -> NetworkInfo {
        NetworkInfo {
            name: name.to_owned(),
            owner: Some(owner(seed_uid)),
            active: true,
            bridge: None,
            cidr: None,
            reservations: Vec::new(),
            records: BTreeSet::new(),
        }
    }

    fn volume(domain: &str, machine_uid: &str) -> VolumeInfo {
        VolumeInfo {
            name: format!("{domain}.{machine_uid}.root.qcow2"),
            capacity_bytes: 1,
            allocation_bytes: 1,
            complete: false,
        }
    }

    fn orphans(inventory: &Inventory) -> Vec<(String, String)> {
        let found = find(inventory, "ours", &BTreeSet::new(), &[], Timestamp::UNIX_EPOCH);
        found.into_iter().map(|orphan| (orphan.kind, orphan.name)).collect()
    }

    #[test]
    fn only_resources_of_this_seed_cluster_are_orphans() {
        let seeds = [("a", Some("ours")), ("b", Some("theirs")), ("c", None)];
        let inventory = Inventory {
            domains: seeds.map(|(name, seed_uid)| domain(name, seed_uid)).to_vec(),
            networks: seeds.map(|(name, seed_uid)| network(name, seed_uid)).to_vec(),
            volumes: Vec::new(),
        };
        let expected = [("Domain", "a"), ("Network", "a")];
        assert_eq!(orphans(&inventory), expected.map(|(kind, name)| (kind.to_owned(), name.to_owned())));
    }

    #[test]
    fn volumes_in_a_shared_pool_are_no_orphans() {
        let without_domain = volume("default.old-cp-0", "0f9c0a5e-0000-4000-8000-000000000002");
        let mut inventory = Inventory {
            domains: vec![domain("default.demo-cp-0", Some("theirs"))],
            volumes: vec![without_domain.clone()],
            ..Inventory::default()
        };
        assert_eq!(orphans(&inventory), [("Volume".to_owned(), without_domain.name)]);
        inventory.volumes.push(volume("default.demo-cp-0", MACHINE_UID));
        assert!(orphans(&inventory).is_empty());
    }

    #[test]
    fn all_disks_of_a_container_machine_without_domain_are_orphans() {
        let named = |name: String| VolumeInfo { name, ..volume("default.demo-cp-0", MACHINE_UID) };
        let mut volumes = names::extra_volumes("default", "demo-cp-0", MACHINE_UID, true, 2);
        volumes.push(names::root_volume("default", "demo-cp-0", MACHINE_UID, true));
        volumes.push(names::cidata_volume("default", "demo-cp-0", MACHINE_UID));
        let inventory =
            Inventory { volumes: volumes.into_iter().map(named).collect(), ..Inventory::default() };
        assert_eq!(orphans(&inventory).len(), 4);
    }
}
