//! Ports, mounts, sizes and node filters as Docker and k3d write them, in flags and in files.

mod filters;
mod mounts;
mod ports;
mod sizes;

pub(crate) use self::{
    filters::NodeFilter,
    mounts::{
        absolute, is_read_only, mount, node_path, parse_existing_mount, parse_mount, refuse_as_directory,
        with_home,
    },
    ports::{ANY_PORT, Ports, have_same_host_port, parse_ports, port_entry},
    sizes::{docker_size, parse_cpus, parse_size},
};
