//! The plugin's commands for clusters, ports, images, nodes, upgrades and releases, as a user types them.

mod cluster;
mod config_files;
mod downloads;
mod images;
pub mod kind_command;
mod nodes;
mod ports;

pub use self::config_files::{k3d_file_becomes_a_cluster, kind_files_work};
pub use self::downloads::downloads_survive_interruptions;
use crate::harness::Computer;

pub fn cluster_is_created_upgraded_and_deleted(computer: &mut Computer) {
    let t = &computer.terminal;
    cluster::create(t);
    ports::publish(t);
    cluster::upgrade(t);
    cluster::delete(t);
}

pub fn images_and_nodes_are_managed(computer: &mut Computer) {
    let t = &computer.terminal;
    t.seedbed("cluster create dev --no-default-addons").run();
    let archive = images::write_archive(t);
    images::failed_loads_leave_nothing(t, &archive);
    images::load_and_remove(t, &archive);
    images::survive_interruptions(t, &archive);
    nodes::run_commands(t);
    nodes::describe_stopped_kubelet(t);
    nodes::collect_support_bundle(t);
}
