//! The metadata about the saved memory of a virtual machine, and the XML with which that memory is loaded.

use std::collections::BTreeMap;
use std::ops::Range;

use roxmltree::{Document, Node};

use super::attachments::VOLUMES_NAMESPACE;
use super::element::{Element, XmlError};
use super::metadata::NAMESPACE;

pub(crate) const MEMORY_NAMESPACE: &str = "https://seedbed.dev/libvirt/memory/v1";
pub(crate) const CLOCK_NAMESPACE: &str = "https://seedbed.dev/libvirt/clock/v1";
/// The metadata of a running domain whose clock has not been set since its guest was paused.
pub(crate) const STOPPED_CLOCK: &str = "<stopped/>";

/// The memory that a domain may load.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SavedMemory {
    pub volume: String,
    /// The modification time that each writable volume must still have.
    pub disks: BTreeMap<String, u128>,
}

impl SavedMemory {
    pub(super) fn of(domain: &Element) -> Option<Self> {
        let record = metadata_in(domain, MEMORY_NAMESPACE)?;
        let entry =
            |disk: &Element| Some((disk.value("volume")?.to_owned(), disk.value("modified")?.parse().ok()?));
        Some(Self {
            volume: record.value("volume")?.to_owned(),
            disks: record.all("disk").filter_map(entry).collect(),
        })
    }

    /// Renders the element without its namespace, which libvirt adds.
    pub(crate) fn render(&self) -> Result<String, XmlError> {
        self.element("memory").render()
    }

    /// Returns the element for a definition.
    pub(super) fn with_namespace(&self) -> Element {
        self.element("seedbed-memory:memory").attribute("xmlns:seedbed-memory", MEMORY_NAMESPACE)
    }

    fn element(&self, name: &str) -> Element {
        let disk = |(volume, modified)| {
            Element::new("disk").attribute("volume", volume).attribute("modified", modified)
        };
        Element::new(name).attribute("volume", &self.volume).children(self.disks.iter().map(disk))
    }
}

pub(super) fn is_clock_behind(domain: &Element) -> bool {
    metadata_in(domain, CLOCK_NAMESPACE).is_some()
}

fn metadata_in<'a>(domain: &'a Element, namespace: &str) -> Option<&'a Element> {
    domain.get("metadata")?.children.iter().find(|child| child.namespace.as_deref() == Some(namespace))
}

/// Returns the XML from a file with saved memory, with the owner and the disks of the domain's present definition.
///
/// The rest has to stay as the guest knows it, and contains more than this crate can render. So the XML is edited as text.
pub(crate) fn for_loading(saved: &str, definition: &str) -> Result<String, XmlError> {
    let syntax = |error: roxmltree::Error| XmlError::Syntax(error.to_string());
    let old = Document::parse(saved).map_err(syntax)?;
    let new = Document::parse(definition).map_err(syntax)?;
    // With another identity, libvirt would start a second domain.
    for field in ["name", "uuid"] {
        let [found, expected] = [&old, &new]
            .map(|xml| child(xml.root_element(), field).and_then(|node| node.text()).unwrap_or_default());
        if found != expected {
            return Err(XmlError::Content {
                found: format!("the memory of domain {found}"),
                expected: format!("that of {expected}"),
            });
        }
    }
    let mut edits: Vec<(Range<usize>, &str)> = Vec::new();
    for node in old.descendants() {
        if let Some(successor) = new.descendants().find(|other| is_same_part(node, *other)) {
            edits.push((node.range(), &definition[successor.range()]));
        } else if node.has_tag_name((VOLUMES_NAMESPACE, "volumes")) {
            // The volumes stay attached, although the domain gets another ID.
            edits.extend(node.attribute_node("start").map(|start| (start.range(), "")));
        }
    }
    let mut xml = saved.to_owned();
    for (range, text) in edits.into_iter().rev() {
        xml.replace_range(range, text);
    }
    Ok(xml)
}

/// Returns true if both nodes are the owner, or the same disk of the guest.
fn is_same_part(old: Node<'_, '_>, new: Node<'_, '_>) -> bool {
    if old.has_tag_name((NAMESPACE, "owner")) {
        return new.tag_name() == old.tag_name();
    }
    disk_target(old).is_some() && disk_target(old) == disk_target(new)
}

fn disk_target<'a>(node: Node<'a, '_>) -> Option<&'a str> {
    child(node, "target").filter(|_| node.has_tag_name("disk"))?.attribute("dev")
}

fn child<'a, 'input>(node: Node<'a, 'input>, name: &str) -> Option<Node<'a, 'input>> {
    node.children().find(|child| child.has_tag_name(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn domain(uuid: &str, metadata: &str, devices: &str) -> String {
        format!(
            "<domain xmlns:s='{NAMESPACE}' xmlns:v='{VOLUMES_NAMESPACE}'><name>a</name><uuid>{uuid}</uuid>\
             <metadata>{metadata}</metadata><devices>{devices}</devices></domain>"
        )
    }

    #[test]
    fn restored_machine_gets_its_own_disks_and_keeps_the_attached_volumes() {
        let old_root = "<disk><source volume='old'/><backingStore><source file='image'/></backingStore><target dev='vda'/></disk>";
        let new_root = "<disk><source volume='new'/><target dev='vda'/></disk>";
        let attached = "<disk><source volume='pv'/><target dev='sda'/></disk>";
        let saved =
            domain("1", "<s:owner machine-uid='old'/><v:volumes start='7'/>", &[old_root, attached].concat());
        let definition = domain("1", "<s:owner machine-uid='new'/>", new_root);
        let expected =
            domain("1", "<s:owner machine-uid='new'/><v:volumes />", &[new_root, attached].concat());
        assert_eq!(for_loading(&saved, &definition), Ok(expected));
    }

    #[test]
    fn memory_of_another_domain_is_refused() {
        let error = for_loading(&domain("1", "", ""), &domain("2", "", "")).unwrap_err();
        assert!(error.to_string().contains("the memory of domain 1"), "{error}");
    }
}
