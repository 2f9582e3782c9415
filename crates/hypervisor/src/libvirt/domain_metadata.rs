//! Writes the elements that Seedbed keeps in the metadata of a domain.

use virt::domain::Domain;
use virt::sys;

use super::session::Session;
use super::xml::{ATTACHED_NAMESPACE, CLOCK_NAMESPACE, MEMORY_NAMESPACE, VOLUMES_NAMESPACE};
use crate::HypervisorError;

/// The place of one element. libvirt keeps one for each XML namespace.
pub(super) struct MetadataSlot {
    prefix: &'static str,
    namespace: &'static str,
    /// Whether the element is part of the definition, or disappears when the domain is powered off.
    impact: sys::virDomainModificationImpact,
}

impl MetadataSlot {
    pub const DISKS: Self = Self {
        prefix: "seedbed-attached",
        namespace: ATTACHED_NAMESPACE,
        impact: sys::VIR_DOMAIN_AFFECT_LIVE,
    };
    pub const VOLUMES: Self =
        Self { prefix: "seedbed-volumes", namespace: VOLUMES_NAMESPACE, impact: sys::VIR_DOMAIN_AFFECT_LIVE };
    /// The mark of a clock that is behind. It is saved and loaded with the memory.
    pub const CLOCK: Self =
        Self { prefix: "seedbed-clock", namespace: CLOCK_NAMESPACE, impact: sys::VIR_DOMAIN_AFFECT_LIVE };
    pub const MEMORY: Self =
        Self { prefix: "seedbed-memory", namespace: MEMORY_NAMESPACE, impact: sys::VIR_DOMAIN_AFFECT_CONFIG };
}

impl Session {
    /// Replaces the element, or removes it if there is no XML.
    pub(super) fn write_metadata(
        &self,
        domain: &Domain,
        slot: &MetadataSlot,
        xml: Option<&str>,
    ) -> Result<(), HypervisorError> {
        let kind = i32::try_from(sys::VIR_DOMAIN_METADATA_ELEMENT).unwrap_or_default();
        domain
            .set_metadata(kind, xml, Some(slot.prefix), Some(slot.namespace), slot.impact)
            .map_err(|error| self.map_error(&error))
    }
}
