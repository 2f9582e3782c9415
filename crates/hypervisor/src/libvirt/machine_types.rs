//! The one place in which the types of machines differ.

use virt::sys;

use super::containers;
use super::session::{MachineType, Session};
use super::xml::Driver;
use crate::{CopyMethod, DomainType, PowerState};

const LIVE: u32 = sys::VIR_DOMAIN_AFFECT_LIVE;
const SAVED_STATE: u32 = sys::VIR_DOMAIN_UNDEFINE_MANAGED_SAVE | sys::VIR_DOMAIN_UNDEFINE_SNAPSHOTS_METADATA;

pub(super) fn of(driver: Driver) -> &'static MachineType {
    match driver {
        Driver::Qemu => &VIRTUAL_MACHINES,
        Driver::Lxc => &CONTAINERS,
        Driver::Test => &TEST_DOMAINS,
    }
}

const VIRTUAL_MACHINES: MachineType = MachineType {
    hypervisor: "QEMU",
    other_uri: |found| {
        (found == DomainType::Lxc).then_some("a URI such as lxc:///system for domain type lxc")
    },
    definition: Session::virtual_machine_xml,
    start: |session, _, domain| {
        session.ok_if(domain.create(), || Ok(session.power(domain)? == PowerState::Running))
    },
    request_shutdown: |_, domain| domain.shutdown(),
    cut_power: |session, domain| {
        session.ok_if(domain.destroy(), || Ok(session.power(domain)? == PowerState::Off))
    },
    suspend: Session::suspend_with_libvirt,
    resume: Session::resume_virtual_machine,
    is_frozen: |_, _| Ok(false),
    change_link: Some(|domain, xml, _| domain.update_device_flags(xml, LIVE).map(drop)),
    agent_command: Session::qemu_agent,
    attach_disk: Session::plug_disk,
    detach_disk: |session, _, domain, serial| session.unplug_disk(domain, serial),
    attach_volume: Session::plug_volume,
    detach_volume: Session::unplug_volume,
    needs_volume_controller: true,
    saves_memory: true,
    has_snapshot: |session, _, domain, _| Ok(session.find_snapshot(domain)?.is_some()),
    create_snapshot: Session::create_overlay,
    commit_snapshot: Session::commit_overlay,
    revert_to_snapshot: Session::discard_overlay,
    delete_snapshot_data: Session::delete_overlay_of_snapshot,
    undefine_flags: SAVED_STATE
        | sys::VIR_DOMAIN_UNDEFINE_CHECKPOINTS_METADATA
        | sys::VIR_DOMAIN_UNDEFINE_NVRAM,
    copy_method: |_| CopyMethod::Overlay,
    begin_disk_copies: Session::begin_backup,
    finish_disk_copies: Session::finish_backup,
    before_volume_deletion: |_, _| {},
    volume_deleted: |session, _| session.delete_released_copies(),
};

const CONTAINERS: MachineType = MachineType {
    // The driver reports the kernel's version as its own.
    hypervisor: "LXC on Linux",
    other_uri: |found| {
        (found != DomainType::Lxc)
            .then_some("a URI such as qemu:///system, because lxc:// supports only container machines")
    },
    definition: Session::container_xml,
    start: Session::start_container,
    request_shutdown: containers::request_shutdown,
    cut_power: Session::cut_power,
    suspend: Session::suspend_container,
    resume: Session::resume_container,
    is_frozen: Session::is_container_frozen,
    // The driver cannot change a device of a running container.
    change_link: Some(|domain, xml, connected| {
        if connected { domain.attach_device_flags(xml, LIVE) } else { domain.detach_device_flags(xml, LIVE) }
            .map(drop)
    }),
    agent_command: Session::container_agent,
    attach_disk: Session::attach_to_container,
    detach_disk: Session::detach_from_container,
    attach_volume: Session::hold_volume,
    detach_volume: Session::release_volume,
    needs_volume_controller: false,
    saves_memory: false,
    has_snapshot: |session, name, _, found| session.has_container_snapshot(name, found),
    create_snapshot: Session::create_container_snapshot,
    commit_snapshot: Session::remove_container_snapshot,
    revert_to_snapshot: Session::restore_container_snapshot,
    delete_snapshot_data: Session::remove_container_snapshot,
    undefine_flags: 0,
    copy_method: |session| if session.has_reflinks() { CopyMethod::Reflink } else { CopyMethod::Full },
    begin_disk_copies: |session, pool, machine, domain| session.copy_volumes(pool, machine, Some(domain)),
    finish_disk_copies: |_, _| Ok(()),
    before_volume_deletion: Session::thaw_volume,
    volume_deleted: Session::unshare_image,
};

const TEST_DOMAINS: MachineType = MachineType {
    hypervisor: "libvirt test driver",
    other_uri: |_| None,
    change_link: None,
    saves_memory: false,
    undefine_flags: SAVED_STATE,
    ..VIRTUAL_MACHINES
};
