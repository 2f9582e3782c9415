//! Renders and parses libvirt's XML, without any I/O.

mod container;
mod domain;
mod element;
mod metadata;
mod network;
mod pool;
mod size;
mod virtiofs;
mod volume;

pub(crate) use container::{ContainerDisk, ContainerSources, IMAGES_DIR, render_container};
pub(crate) use domain::{
    BootPaths, DiskXml, DomainXml, Driver, PoolVolumes, has_apparmor, next_disk_letter, parse_domain,
    render_domain, render_hotplug_disk, render_nic, render_snapshot, snapshot_domain_xml,
};
pub(crate) use element::XmlError;
pub(crate) use metadata::{
    ATTACHED_NAMESPACE, NAMESPACE, check_format, parse_disk_list, parse_metadata, render_disk_list,
};
pub(crate) use network::{NetworkXml, parse_network, render_network, render_record, render_reservation};
pub(crate) use pool::{pool_path, render_pool};
pub(crate) use size::resized;
pub(crate) use volume::{VolumeXml, parse_volume, render_backup, render_volume};

#[cfg(test)]
mod tests {
    use super::*;

    const RELEASED_DOMAIN: &str = include_str!("../../../../../../tests/released/domain.xml");
    const RELEASED_NETWORK: &str = include_str!("../../../../../../tests/released/network.xml");

    #[test]
    fn domain_and_network_of_the_first_release_keep_their_owner() {
        let (domain, network) =
            (parse_domain(RELEASED_DOMAIN).unwrap(), parse_network(RELEASED_NETWORK).unwrap());
        let owner = domain.owner.unwrap();
        assert_eq!(owner.machine.as_deref(), Some("demo-workers-0"));
        assert_eq!(owner.cluster_uid, network.owner.unwrap().cluster_uid);
        assert!(domain.root_file.unwrap().ends_with(".root.raw"));
        assert!(network.reservations.iter().any(|reservation| reservation.mac == domain.nics[0].mac));
    }

    #[test]
    fn domain_of_the_first_release_changes_only_its_size() {
        let before = parse_domain(RELEASED_DOMAIN).unwrap();
        let after = parse_domain(&resized(RELEASED_DOMAIN, 3, 1 << 30)).unwrap();
        assert_eq!(after, DomainXml { cpus: 3, memory_bytes: 1 << 30, ..before });
    }

    #[test]
    fn domain_of_a_later_release_has_no_known_owner() {
        let later = RELEASED_DOMAIN.replace("<seedbed:owner ", r#"<seedbed:owner format-version="2" "#);
        assert_eq!(parse_domain(&later).unwrap().owner, None);
        assert!(check_format(&later).is_err() && check_format(RELEASED_DOMAIN).is_ok());
    }
}
