//! The embedded seed: a Kubernetes control plane and the operator as processes of this machine, for users
//! without a seed cluster.
//!
//! An [`Instance`] is one embedded seed. Several can run on a machine, because everything that an instance
//! uses carries its name or number:
//!
//! - a directory,
//! - a network namespace and a mount namespace with a libvirtd, unless it uses the machine's own libvirt,
//! - etcd, kube-apiserver, kube-controller-manager, the operator, and a supervisor that restarts them,
//! - ports and an address range.
//!
//! [`Instance::up`] creates what is missing, [`Instance::start`] starts it again after a reboot of the machine, and
//! [`Instance::down`] removes everything. All can be interrupted at any point and run again.
//!
//! Processes are identified by pid files that contain the process's start time, never by their names.

mod boot;
mod cgroups;
mod command;
mod containers;
mod control_plane;
mod credentials;
mod directory;
pub mod dns;
mod down;
mod error;
mod field_owners;
mod files;
mod firewall;
mod host;
mod hosts_file;
pub mod image_names;
mod images;
mod inbound;
mod ingress_ca;
mod instance;
mod isolation;
pub mod kubeconfig;
mod kubectl;
mod kvm;
mod libvirt;
mod libvirt_cleanup;
mod log;
mod machine_network;
mod machines;
mod manifests;
mod namespace;
mod outbound;
mod port_forward;
mod process;
mod programs;
mod progress;
mod registry;
mod registry_cache;
mod releases;
mod retained;
mod simulator;
mod slots;
mod start;
mod status;
mod stop;
mod supervisor;
mod up;

#[cfg(test)]
mod testing;

pub use self::{
    credentials::{OPERATOR_USER, SEED_CONTEXT},
    down::DownOptions,
    error::{Error, Result},
    host::installed_registry,
    instance::{DEFAULT_NAME, DEFAULT_ROOT, Instance, LibvirtMode, Settings},
    kubectl::{Kubectl, Manifest},
    machines::{MachineChoice, MachineType},
    manifests::{LOCAL_HOST, SYSTEM_NAMESPACE},
    process::ProcessId,
    progress::{NoProgress, Outcome, ProgressReporter},
    simulator::SIMULATOR_UNIT,
    slots::address_ranges,
    supervisor::supervise,
    up::{LocalCluster, OPERATOR_UNIT, UpOptions},
};
