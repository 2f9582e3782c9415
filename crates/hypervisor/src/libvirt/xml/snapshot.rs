//! Renders and parses libvirt's snapshots of a domain.

use super::domain::DiskXml;
use super::element::{Element, XmlError};
use super::volume::format_name;
use crate::VolumeFormat;

/// Renders a snapshot of the first disk, whose overlay is the given file on the host. Excludes the other
/// disks.
pub(crate) fn render_snapshot(name: &str, overlay: &str, disks: &[DiskXml]) -> Result<String, XmlError> {
    let of = |(index, disk): (usize, &DiskXml)| {
        let element = Element::new("disk").attribute("name", &disk.target);
        if index > 0 {
            return element.attribute("snapshot", "no");
        }
        element
            .attribute("snapshot", "external")
            .child(Element::new("source").attribute("file", overlay))
            .child(Element::new("driver").attribute("type", format_name(VolumeFormat::Qcow2)))
    };
    Element::new("domainsnapshot")
        .child(Element::new("name").text(name))
        .child(Element::new("disks").children(disks.iter().enumerate().map(of)))
        .render()
}

/// Renders a snapshot that writes the memory to this file on the host, and excludes all disks.
pub(crate) fn render_memory_snapshot(path: &str, disks: &[DiskXml]) -> Result<String, XmlError> {
    let excluded =
        |disk: &DiskXml| Element::new("disk").attribute("name", &disk.target).attribute("snapshot", "no");
    Element::new("domainsnapshot")
        .child(Element::new("memory").attribute("snapshot", "external").attribute("file", path))
        .child(Element::new("disks").children(disks.iter().map(excluded)))
        .render()
}

/// Returns the domain's definition from the XML of a snapshot, unparsed, because it contains more than this
/// module reads. For a domain that was running, the XML also contains the live state, which is ignored.
pub(crate) fn snapshot_domain_xml(snapshot: &str) -> Option<String> {
    let of = |name: &str| {
        let begin = snapshot.find(&format!("<{name} "))? + 1 + name.len();
        let end = snapshot.rfind(&format!("</{name}>"))?;
        Some(format!("<domain{}</domain>", snapshot.get(begin..end)?))
    };
    of("inactiveDomain").or_else(|| of("domain"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::libvirt::xml::domain::tests::disk_xml;

    #[test]
    fn snapshot_covers_only_the_first_disk() {
        let xml = render_snapshot("name", "/pool/a&b", &[disk_xml("vda"), disk_xml("vdb")]).unwrap();
        assert_eq!(
            xml,
            "<domainsnapshot><name>name</name><disks>\
             <disk name='vda' snapshot='external'><source file='/pool/a&amp;b'/><driver type='qcow2'/></disk>\
             <disk name='vdb' snapshot='no'/></disks></domainsnapshot>"
        );
    }

    #[test]
    fn snapshot_definition_excludes_live_state() {
        let off =
            "<domainsnapshot><name>a</name><domain type='qemu'><name>b</name></domain></domainsnapshot>";
        let on = "<domainsnapshot><domain type='qemu' id='7'><name>c</name></domain>\
                  <inactiveDomain type='qemu'><name>b</name></inactiveDomain></domainsnapshot>";
        for xml in [off, on] {
            let found = snapshot_domain_xml(xml).unwrap();
            assert_eq!(found, "<domain type='qemu'><name>b</name></domain>");
        }
        assert_eq!(snapshot_domain_xml("<domainsnapshot><name>a</name></domainsnapshot>"), None);
    }
}
