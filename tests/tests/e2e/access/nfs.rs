//! An NFS volume from a server on your computer, in a pod with an AppArmor profile of its own.

use serde_json::json;

use super::{aliases, web};
use crate::terminal::{Background, Terminal};

const PROFILE: &str =
    "profile web flags=(attach_disconnected) { file, network, signal, capability, deny /data/denied w, }";

/// Replaces the pod `web` of the cluster `dev`.
pub fn volume_works_with_own_profile(t: &Terminal) {
    let address = aliases::address_of_computer(t);
    let _server = start_server(t, &address);
    t.on_node("dev-cp-0", "sh -c")
        .arg(format!(
            "echo '{PROFILE}' >/etc/apparmor.d/web && systemctl restart apparmor && \
             systemctl start iscsid && grep ^InitiatorName= /etc/iscsi/initiatorname.iscsi"
        ))
        .run();
    t.child("dev", "delete pod web").run();
    web::start(
        t,
        "dev",
        json!({"nfs": {"server": address, "path": "/share"}}),
        &json!({"appArmorProfile": {"type": "Localhost", "localhostProfile": "web"}}),
    );
    t.check(
        "the pod writes to an NFS volume",
        web::exec(t, "dev", "sh -c 'touch /data/allowed && grep /data /proc/mounts'").prints("*nfs4*"),
    );
    t.check(
        "its own profile is enforced",
        web::exec(t, "dev", "touch /data/denied").refuses("*Permission denied*"),
    );
}

fn start_server(t: &Terminal, address: &str) -> Background {
    let config = include_str!("ganesha.conf")
        .replace("ADDRESS", address)
        .replace("DIRECTORY", t.path("nfs").to_str().unwrap());
    t.command("ganesha.nfsd -F -f")
        .arg(t.write("nfs.conf", config))
        .arg("-L")
        .arg(t.path("nfs.log"))
        .arg("-p")
        .arg(t.path("nfs.pid"))
        .start()
}
