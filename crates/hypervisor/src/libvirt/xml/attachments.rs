//! The metadata element that lists the volumes of a running domain.

use std::collections::BTreeMap;

use super::element::{Element, XmlError};

pub(crate) const VOLUMES_NAMESPACE: &str = "https://seedbed.dev/libvirt/volumes/v1";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Attachments {
    /// The ID of the domain, which differs for each start. A container machine that reboots keeps its metadata, but not its volumes.
    /// The list of a virtual machine that has loaded its memory has no ID.
    pub start: Option<u32>,
    pub volumes: BTreeMap<String, u64>,
}

impl Attachments {
    pub(super) fn of(domain: &Element) -> Self {
        let mut lists = domain.all("metadata").flat_map(|metadata| metadata.all("volumes"));
        let entry =
            |volume: &Element| Some((volume.value("name")?.to_owned(), volume.value("bytes")?.parse().ok()?));
        lists.find(|list| list.namespace.as_deref() == Some(VOLUMES_NAMESPACE)).map_or_else(
            Self::default,
            |list| Self {
                start: list.value("start").and_then(|id| id.parse().ok()),
                volumes: list.all("volume").filter_map(entry).collect(),
            },
        )
    }

    /// Returns the volumes of the domain with this ID. A domain that is off has no ID.
    pub(crate) fn of_start(self, id: Option<u32>) -> BTreeMap<String, u64> {
        if id.is_some() && (self.start.is_none() || id == self.start) {
            self.volumes
        } else {
            BTreeMap::new()
        }
    }

    /// Renders the element without its namespace, which libvirt adds.
    pub(crate) fn render(&self) -> Result<String, XmlError> {
        let volume = |(name, bytes)| Element::new("volume").attribute("name", name).attribute("bytes", bytes);
        Element::new("volumes")
            .attribute("start", self.start.unwrap_or_default())
            .children(self.volumes.iter().map(volume))
            .render()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarted_domain_has_no_volumes() {
        let xml = r#"<domain><metadata><v:volumes xmlns:v="https://seedbed.dev/libvirt/volumes/v1" start="7"><v:volume name="a.pv" bytes="512"/></v:volumes></metadata></domain>"#;
        let of_start = |id| Attachments::of(&Element::parse(xml).unwrap()).of_start(id);
        assert_eq!(of_start(Some(7)), [("a.pv".to_owned(), 512)].into());
        assert!(of_start(Some(8)).is_empty() && of_start(None).is_empty());
    }
}
