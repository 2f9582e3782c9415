//! What the machines of a `HypervisorHost` can do.

use seedbed_crds::HypervisorHostSpec;
use seedbed_hypervisor::{Capabilities, DomainType};

pub fn of(host: &HypervisorHostSpec) -> Capabilities {
    Capabilities::of(match host.libvirt.as_ref().map(|libvirt| libvirt.domain_type) {
        Some(seedbed_crds::DomainType::Kvm) | None => DomainType::Kvm,
        Some(seedbed_crds::DomainType::Qemu) => DomainType::Qemu,
        Some(seedbed_crds::DomainType::Lxc) => DomainType::Lxc,
    })
}
