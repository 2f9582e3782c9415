//! The types of machines, which the status of a host or a machine stores as text.

use crate::dev_machine::DevMachine;
use crate::hypervisor_host::{DomainType, HypervisorHostSpec};

/// The type of all machines on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MachineType {
    /// A domain of libvirt.
    Libvirt(DomainType),
    /// A machine that exists only in the memory of seedbed-simulator.
    Simulated,
}

impl MachineType {
    const ALL: [Self; 4] = [
        Self::Libvirt(DomainType::Kvm),
        Self::Libvirt(DomainType::Qemu),
        Self::Libvirt(DomainType::Lxc),
        Self::Simulated,
    ];

    /// Returns the value of `status.type`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Libvirt(DomainType::Kvm) => "kvm",
            Self::Libvirt(DomainType::Qemu) => "qemu",
            Self::Libvirt(DomainType::Lxc) => "lxc",
            Self::Simulated => "simulated",
        }
    }

    /// Returns true for container machines.
    pub fn is_container(self) -> bool {
        self == Self::Libvirt(DomainType::Lxc)
    }

    /// Fails with the reason if the memory of such machines cannot be saved.
    pub fn check_keep_memory(self) -> Result<(), &'static str> {
        if self.is_container() {
            return Err(
                "container machines share the kernel of their host, so only virtual machines can keep their memory",
            );
        }
        Ok(())
    }
}

impl HypervisorHostSpec {
    /// Returns the type of the host's machines.
    pub fn machine_type(&self) -> MachineType {
        self.libvirt
            .as_ref()
            .map_or(MachineType::Simulated, |libvirt| MachineType::Libvirt(libvirt.domain_type))
    }
}

impl DevMachine {
    /// Returns the type in the status, or `None` if there is none yet or only a newer operator knows it.
    pub fn machine_type(&self) -> Option<MachineType> {
        let name = self.status.as_ref()?.type_.as_deref()?;
        MachineType::ALL.into_iter().find(|type_| type_.name() == name)
    }
}
