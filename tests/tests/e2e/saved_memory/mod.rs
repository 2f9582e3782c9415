//! Virtual machines that keep their memory in snapshots and while they hibernate.

mod application;
mod benchmark;

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use k8s_openapi::jiff::Timestamp;

use self::application::Application;
pub use self::benchmark::benchmark;
use crate::harness::Computer;
use crate::terminal::{Terminal, ensure, like};

pub fn no_container_restarts(computer: &mut Computer) {
    let t = &computer.terminal;
    let application = Application::create(t, "--workers 1");
    let page = application.page().text();
    let before = containers(t);
    let continues = || {
        t.wait_for(5, "the application has what it held in memory", || application.page().prints(&page));
        // A direct read passes the guest's cache, which is part of the memory.
        t.wait_for(10, "the volume has the row of the snapshot, and takes another", || {
            application
                .shell("dd if=/data/row iflag=direct bs=4096; touch /data/other; sync /data")
                .prints("before")
        });
        clock_is_right(t, &application);
    };
    application.shell("echo before >/data/row").run();
    says(t, "snapshot create dev first --keep-memory", "*is memory");
    continues();

    application.shell("echo after >/data/row; sync; rm /dev/shm/index.html").run();
    let version = t.child("dev", "create configmap later").field("{.metadata.resourceVersion}").text();
    t.seedbed("snapshot restore first").run();
    continues();
    t.check("nothing later is there", t.child("dev", "get configmap later").refuses("*NotFound*"));
    watch_has_expired(t, &version);

    application.shell("echo only-in-the-cache >/data/unsynced").run();
    t.seedbed("cluster hibernate dev --keep-memory").run();
    t.check(
        "the volume has the last write, so that it is complete without the memory",
        t.shell(r#"grep --quiet only-in-the-cache "$1"/*.pv"#).arg(t.instance().dir().join("pool")).output(),
    );
    for command in ["stop", "start", "cluster wake dev"] {
        t.seedbed(command).run();
    }
    continues();
    t.check("no container has restarted", like(&containers(t), &before));
    t.check("only the snapshot has memory", ensure(memory_files(t).len() == 2, memory_files(t)));

    let version = t.child("dev", "create configmap later").field("{.metadata.resourceVersion}").text();
    // `node shell` could not delete its pod afterwards.
    let stop_etcd =
        r#"{"execute": "guest-exec", "arguments": {"path": "pkill", "arg": ["-STOP", "-x", "etcd"]}}"#;
    t.seedbed("run virsh --connect qemu:///system qemu-agent-command default.dev-cp-0").arg(stop_etcd).run();
    says(t, "snapshot restore first --no-undo --timeout 60", "*the pods of the control plane restart*");
    continues();
    watch_has_expired(t, &version);
}

/// Only one machine runs at a time.
pub fn disks_are_enough(computer: &mut Computer) {
    let t = &computer.terminal;
    t.seedbed("cluster create dev --timeout 60 --memory 2Gi --no-default-addons").run();
    t.child("dev", "create configmap kept").run();
    t.seedbed("cluster hibernate dev --keep-memory").run();
    File::options()
        .write(true)
        .open(&memory_files(t)[0])
        .unwrap()
        .write_all_at(b"damage", 100 << 20)
        .unwrap();
    says(t, "cluster wake dev --timeout 60", "*dev-cp-0 boots from its disks*is damaged*");
    t.check("the cluster has its data", t.child("dev", "get configmap kept").output());

    // The final snapshot then has the disks of a guest that was never shut down.
    t.seedbed("cluster hibernate dev").run();
    t.edit("devcluster dev", "{deletionPolicy: Snapshot}").run();
    t.seedbed("cluster delete dev --yes").run();
    t.check("the memory is deleted with its cluster", ensure(memory_files(t).is_empty(), memory_files(t)));
    let last = t.seed("get clustersnapshots").field("{.items[0].metadata.name}").text();
    t.seedbed("snapshot export").args([&last, "moved.tar"]).run();
    t.seedbed("snapshot import moved.tar").run();

    t.seedbed("pool create sleepy --from snapshot/moved --running 0 --max-size 1 --keep-memory").run();
    t.check("the member has saved its memory", ensure(memory_files(t).len() == 1, memory_files(t)));
    let booted = t.seed("get events --field-selector reason=MemoryNotKept --output name");
    let before = booted.text();
    says(t, "cluster run --pool sleepy -- kubectl get configmap kept --output name", "*configmap/kept*");
    t.check("the claim has woken it with that memory", booted.prints(&before));
}

/// Runs a command of the plugin, and compares all that it prints with the pattern.
#[track_caller]
fn says(t: &Terminal, command: &str, pattern: &str) {
    println!("$ kubectl seedbed {command}");
    let screen = t.seedbed(command).screen().inspect(|screen| println!("{screen}"));
    t.check(&format!("it prints {pattern}"), screen.and_then(|screen| like(&screen, pattern)));
}

/// Returns the IDs of the containers that are meant to keep running.
fn containers(t: &Terminal) -> String {
    t.child("dev", "get pods --all-namespaces --selector !job-name")
        .field("{.items[*].status.containerStatuses[*].containerID}")
        .text()
}

fn clock_is_right(t: &Terminal, application: &Application<'_>) {
    let earliest = Timestamp::now().as_second() - 2;
    let found: i64 = application.shell("date +%s").text().parse().unwrap();
    t.check(
        "the clock of the node is right",
        ensure((earliest..=Timestamp::now().as_second()).contains(&found), (found, earliest)),
    );
}

fn watch_has_expired(t: &Terminal, version: &str) {
    let path =
        format!("/api/v1/namespaces/default/configmaps?watch=1&timeoutSeconds=5&resourceVersion={version}");
    t.wait_for(5, "a watch from before the restore has to list again", || {
        t.child("dev", "get --raw").arg(&path).prints("*\"code\":410*")
    });
}

fn memory_files(t: &Terminal) -> Vec<PathBuf> {
    let paths = fs::read_dir(t.instance().dir().join("pool")).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "memory")).collect()
}
