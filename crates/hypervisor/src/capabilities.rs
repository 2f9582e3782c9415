//! What the machines of a host can do. Code above the hypervisor asks for these, and never for the type of the machines.

use crate::{DomainType, VolumeFormat};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capabilities {
    pub domain_type: DomainType,
    /// Whether machines share the host's kernel, its modules and most of its parameters.
    pub shares_kernel: bool,
    pub emulates_processors: bool,
    pub root_format: VolumeFormat,
    pub needs_short_volume_names: bool,
    /// What to append to the command line of a guest's kernel.
    pub kernel_arguments: &'static str,
}

impl Capabilities {
    pub fn of(domain_type: DomainType) -> Self {
        let native = Self {
            domain_type,
            shares_kernel: false,
            emulates_processors: false,
            root_format: VolumeFormat::Qcow2,
            needs_short_volume_names: false,
            kernel_arguments: "",
        };
        match domain_type {
            DomainType::Kvm => native,
            // An emulated processor does not speculate, so that the kernel's mitigations would only cost time. Without
            // tsc=reliable, Linux can distrust its counters, and then asks a slow emulated device for the time.
            // systemd would give up on devices and services after 90 seconds, which a boot on a busy host exceeds.
            DomainType::Qemu => Self {
                emulates_processors: true,
                kernel_arguments: " mitigations=off tsc=reliable systemd.default_device_timeout_sec=600 systemd.default_timeout_start_sec=600",
                ..native
            },
            // The disks are loop devices, which support only raw files with short paths.
            DomainType::Lxc => Self {
                shares_kernel: true,
                root_format: VolumeFormat::Raw,
                needs_short_volume_names: true,
                ..native
            },
        }
    }
}
