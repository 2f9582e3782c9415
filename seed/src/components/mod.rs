//! The programs that an instance runs, and what they store.

pub(crate) mod boot;
pub(crate) mod control_plane;
pub(crate) mod field_owners;
pub mod image_names;
pub(crate) mod images;
pub(crate) mod ingress_ca;
pub(crate) mod libvirt;
pub(crate) mod libvirt_cleanup;
pub(crate) mod manifests;
pub(crate) mod registry;
pub(crate) mod registry_cache;
pub(crate) mod simulator;
