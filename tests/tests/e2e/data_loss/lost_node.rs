//! A restore of a cluster whose only control plane node is lost.

use super::{start_with_dev, write_file_on_worker};
use crate::harness::Computer;
use crate::terminal::{Terminal, ensure};

pub fn restore_keeps_the_remaining_disks(computer: &mut Computer) {
    start_with_dev(&mut computer.terminal);
    let t = &computer.terminal;
    write_file_on_worker(t);
    lose_control_plane(t);
    t.check(
        "the restore says that the control plane was lost",
        t.seedbed("snapshot restore good").prints("*the control plane was lost*"),
    );
    t.check("the cluster is back", t.child("dev", "get configmap before").output());
    undo_snapshot_has_the_file(t);
}

fn lose_control_plane(t: &Terminal) {
    t.seedbed("node halt dev-cp-0").run();
    t.check(
        "the node is off when the command ends",
        t.seedbed("run virsh domstate default.dev-cp-0").prints("shut off*"),
    );
    let domain = t.seedbed("run virsh dumpxml default.dev-cp-0").text();
    let (_, source) = domain.split_once("<source file='").unwrap();
    let (root_disk, _) = source.split_once('\'').unwrap();
    t.seedbed("run virsh").arg(format!("vol-delete {root_disk}; undefine default.dev-cp-0")).run();
}

fn undo_snapshot_has_the_file(t: &Terminal) {
    let undo = t.seed("get clusterrestores").field("{.items[0].status.undoSnapshot}").text();
    t.check(
        "the export of the undo snapshot names the disk of the worker node",
        t.seedbed("snapshot export")
            .arg(undo)
            .arg(t.path("left.tar"))
            .prints("*disks/0.0.qcow2 is from dev-workers-0*"),
    );
    t.command("tar --extract --file left.tar disks/0.0.qcow2").run();
    t.command("qemu-img convert -O raw disks/0.0.qcow2 worker.raw").run();
    // The exit code is 1 if e2fsck has corrected errors.
    let (code, screen) = t.command("e2fsck -p worker.raw").outcome();
    t.check("the file system of the disk is usable", ensure(matches!(code, Some(0 | 1)), (code, screen)));
    t.check(
        "the disk has the file",
        t.command("debugfs -R 'cat /opt/precious' worker.raw").prints("*precious*"),
    );
}
