//! Renders and parses volumes, and renders the backup jobs that fill them.

use super::element::{Element, XmlError};
use crate::VolumeFormat;

/// Renders a volume. `backing` is the host path of the qcow2 volume whose content it starts with.
pub(crate) fn render_volume(
    name: &str,
    capacity_bytes: u64,
    format: VolumeFormat,
    backing: Option<&str>,
) -> Result<String, XmlError> {
    let kind = |format| Element::new("format").attribute("type", format_name(format));
    // libvirt 10.0 would create version 2 of qcow2, whose overlays free no space when the guest discards blocks.
    let compat = (format == VolumeFormat::Qcow2).then(|| Element::new("compat").text("1.1"));
    let volume = Element::new("volume")
        .child(Element::new("name").text(name))
        .child(Element::new("capacity").attribute("unit", "bytes").text(capacity_bytes))
        .child(Element::new("allocation").attribute("unit", "bytes").text(0))
        .child(Element::new("target").child(kind(format)).children(compat))
        .children(backing.map(|path| {
            Element::new("backingStore")
                .child(Element::new("path").text(path))
                .child(kind(VolumeFormat::Qcow2))
        }));
    volume.render()
}

pub(crate) struct VolumeXml {
    /// Whether libvirt treats the content as plain bytes.
    pub is_raw: bool,
    /// The name of the file below an overlay.
    pub backing: Option<String>,
    /// When the file was last changed, in nanoseconds since 1970.
    pub modified: Option<u128>,
}

pub(crate) fn parse_volume(xml: &str) -> Result<VolumeXml, XmlError> {
    let root = Element::parse(xml)?;
    let format = root.get("target").and_then(|target| target.get("format")?.value("type"));
    let backing =
        root.get("backingStore").and_then(|store| store.get("path")?.text.trim().rsplit('/').next());
    Ok(VolumeXml {
        is_raw: matches!(format, None | Some("raw" | "iso")),
        backing: backing.map(str::to_owned),
        modified: modification_time(&root),
    })
}

/// libvirt writes nine digits after the point, or no point.
fn modification_time(volume: &Element) -> Option<u128> {
    let text = volume.get("target")?.get("timestamps")?.get("mtime")?.text.trim();
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    format!("{seconds}{fraction:0<9}").parse().ok()
}

/// Renders a backup of disks, such as `vda`, to the paths of existing qcow2 volumes.
pub(crate) fn render_backup(targets: &[(&str, String)]) -> Result<String, XmlError> {
    let disk = |(name, path): &(&str, String)| {
        Element::new("disk")
            .attribute("name", name)
            .attribute("backup", "yes")
            .attribute("type", "file")
            .child(Element::new("target").attribute("file", path))
            .child(Element::new("driver").attribute("type", format_name(VolumeFormat::Qcow2)))
    };
    Element::new("domainbackup").child(Element::new("disks").children(targets.iter().map(disk))).render()
}

/// Returns libvirt's name of the format.
pub(super) fn format_name(format: VolumeFormat) -> &'static str {
    match format {
        VolumeFormat::Qcow2 => "qcow2",
        VolumeFormat::Raw => "raw",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_qcow2_volumes_name_their_version() {
        let names_version = |format| render_volume("a", 10, format, None).unwrap().contains("<compat>1.1<");
        assert!(names_version(VolumeFormat::Qcow2));
        assert!(!names_version(VolumeFormat::Raw));
    }

    #[test]
    fn overlay_refers_to_host_path_of_base() {
        let xml = render_volume("a&b", 10, VolumeFormat::Qcow2, Some("/pool/base")).unwrap();
        assert_eq!(
            xml,
            "<volume><name>a&amp;b</name><capacity unit='bytes'>10</capacity><allocation unit='bytes'>0</allocation>\
             <target><format type='qcow2'/><compat>1.1</compat></target>\
             <backingStore><path>/pool/base</path><format type='qcow2'/></backingStore></volume>"
        );
    }
}
