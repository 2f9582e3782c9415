//! Renders and parses libvirt's XML, without any I/O.

mod attachments;
mod container;
mod container_init;
mod domain;
mod element;
mod memory;
mod metadata;
mod network;
mod pool;
mod size;
mod snapshot;
mod virtiofs;
mod volume;

pub(crate) use attachments::{Attachments, VOLUMES_NAMESPACE};
pub(crate) use container::{
    ContainerDisk, ContainerSources, IMAGES_DIR, render_container, render_loop_helper,
};
pub(crate) use container_init::with_current_init;
pub(crate) use domain::{
    BootPaths, DiskXml, DomainXml, Driver, PoolVolumes, has_apparmor, next_disk_letter, parse_domain,
    render_domain, render_hotplug_disk, render_nic, render_scsi_disk,
};
pub(crate) use element::XmlError;
pub(crate) use memory::{CLOCK_NAMESPACE, MEMORY_NAMESPACE, STOPPED_CLOCK, SavedMemory, for_loading};
pub(crate) use metadata::{
    ATTACHED_NAMESPACE, NAMESPACE, check_format, parse_disk_list, parse_metadata, render_disk_list,
};
pub(crate) use network::{NetworkXml, parse_network, render_network, render_record, render_reservation};
pub(crate) use pool::{pool_path, render_pool};
pub(crate) use size::resized;
pub(crate) use snapshot::{render_memory_snapshot, render_snapshot, snapshot_domain_xml};
pub(crate) use volume::{VolumeXml, parse_volume, render_backup, render_volume};

#[cfg(test)]
mod tests {
    use super::*;

    /// The domain and the network that each release defined.
    const RELEASED: [(&str, &str); 3] = [
        (
            include_str!("../../../../../tests/released/0.1.0/domain.xml"),
            include_str!("../../../../../tests/released/0.1.0/network.xml"),
        ),
        (
            include_str!("../../../../../tests/released/0.2.0/domain.xml"),
            include_str!("../../../../../tests/released/0.2.0/network.xml"),
        ),
        (
            include_str!("../../../../../tests/released/0.3.0/domain.xml"),
            include_str!("../../../../../tests/released/0.3.0/network.xml"),
        ),
    ];

    #[test]
    fn domains_and_networks_of_releases_keep_their_owner() {
        for (domain, network) in RELEASED {
            assert!(check_format(domain).is_ok() && check_format(network).is_ok());
            let domain = parse_domain(domain).unwrap();
            let network = parse_network(network).unwrap();
            let owner = domain.owner.unwrap();
            assert_eq!(owner.machine.as_deref(), Some("demo-workers-0"));
            assert_eq!(owner.cluster_uid, network.owner.unwrap().cluster_uid);
            assert!(domain.root_file.unwrap().ends_with(".root.raw"));
            assert!(network.reservations.iter().any(|reservation| reservation.mac == domain.nics[0].mac));
        }
    }

    #[test]
    fn domains_of_releases_change_only_their_size() {
        for (domain, _) in RELEASED {
            let before = parse_domain(domain).unwrap();
            let after = parse_domain(&resized(domain, 3, 1 << 30)).unwrap();
            assert_eq!(after, DomainXml { cpus: 3, memory_bytes: 1 << 30, ..before });
        }
    }

    /// Otherwise, the operator could give the volume to a second machine.
    #[test]
    fn running_domain_of_a_release_keeps_its_volume() {
        let xml = include_str!("../../../../../tests/released/0.3.0/domain-with-volume.xml");
        let id = xml.split(" id='").nth(1).unwrap().split('\'').next().unwrap().parse().unwrap();
        let volumes = parse_domain(xml).unwrap().attachments.of_start(Some(id));
        let [(name, bytes)] = Vec::from_iter(volumes).try_into().unwrap();
        assert!(
            include_str!("../../../../../tests/released/0.3.0/storage-pool.json")
                .contains(&format!("\"{name}\": {bytes}"))
        );
    }

    #[test]
    fn domain_of_a_later_release_has_no_known_owner() {
        let [.., (domain, _)] = RELEASED;
        let later = domain.replace(r#"format-version="1""#, r#"format-version="2""#);
        assert_eq!(parse_domain(&later).unwrap().owner, None);
        assert!(check_format(&later).is_err());
    }
}
