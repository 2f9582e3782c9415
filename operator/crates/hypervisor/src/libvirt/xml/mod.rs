//! Renders and parses libvirt's XML, without any I/O.

mod container;
mod domain;
mod element;
mod metadata;
mod network;
mod pool;
mod size;
mod volume;

pub(crate) use container::{ContainerDisk, ContainerSources, IMAGES_DIR, render_container};
pub(crate) use domain::{
    BootPaths, DiskXml, DomainXml, Driver, PoolVolumes, next_disk_letter, parse_domain, render_domain,
    render_hotplug_disk, render_nic, render_snapshot, snapshot_domain_xml,
};
pub(crate) use element::XmlError;
pub(crate) use metadata::{
    ATTACHED_NAMESPACE, NAMESPACE, check_format, parse_disk_list, parse_metadata, render_disk_list,
};
pub(crate) use network::{NetworkXml, parse_network, render_network, render_reservation};
pub(crate) use pool::{pool_path, render_pool};
pub(crate) use size::resized;
pub(crate) use volume::render_volume;
