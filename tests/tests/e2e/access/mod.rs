//! What pods reach outside of their cluster: directories and names of your computer, NFS servers, and other clusters.

mod aliases;
mod mounts;
mod nfs;
mod peers;
mod web;

use serde_json::json;

pub use self::aliases::address_of_computer;
pub use self::peers::peers_reach_each_other;
use crate::harness::Computer;
use crate::terminal::like;

pub fn pods_reach_mounts_and_aliases(computer: &mut Computer) {
    let t = &computer.terminal;
    let file = mounts::create_cluster(t, &json!({}));
    aliases::follow_the_spec(t);

    t.seedbed("cluster clone dev try").run();
    t.check("a clone has the alias", aliases::has_changed_address(t, "try"));
    t.check("it has the mount", t.on_node("try-cp-0", "cat /src/file").prints("edited"));
    t.check("it has no peers", t.seed("get devcluster try").field("{.spec.network.peers}").prints(""));
    t.seed("delete devclusters dev try").run();
    t.check("the directory outlives its clusters", t.read(file).and_then(|text| like(&text, "edited")));
}

/// Needs the packages `virtiofsd`, `nfs-ganesha` and `nfs-ganesha-mem`.
pub fn virtual_machines_have_mounts_nfs_and_apparmor(computer: &mut Computer) {
    let t = &computer.terminal;
    // The server runs in the background, where its absence would show only after a long timeout.
    t.check("nfs-ganesha is installed", t.command("ganesha.nfsd -v").output());
    mounts::create_cluster(t, &json!({"appArmorProfile": {"type": "RuntimeDefault"}}));
    t.check(
        "the pod has the runtime's profile",
        web::exec(t, "dev", "cat /proc/1/attr/current").prints("cri-containerd.apparmor.d (enforce)"),
    );
    let screen = t.seedbed("snapshot create dev second --keep-memory").screen();
    t.check(
        "a snapshot says why it has only the disks",
        screen.and_then(|screen| like(&screen, "*dev-cp-0 mounts a directory of the host*")),
    );
    nfs::volume_works_with_own_profile(t);
}
