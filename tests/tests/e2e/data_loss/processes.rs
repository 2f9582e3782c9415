//! Processes of the instance that stop responding.

use nix::sys::signal::Signal;

use super::{dev_is_ready, start_with_dev};
use crate::harness::Computer;
use crate::terminal::ensure;

const STOPPED: [&str; 9] = [
    "libvirtd",
    "operator",
    "kube-apiserver",
    "kube-controller-manager",
    "registry",
    "slirp4netns",
    "dns",
    "names",
    "ports",
];

pub fn stopped_ones_are_restarted(computer: &mut Computer) {
    start_with_dev(&mut computer.terminal);
    let t = &computer.terminal;
    for unit in STOPPED {
        let process = t.instance().process(unit).unwrap();
        let is_stopped = process.is_some_and(|process| process.signal(Signal::SIGSTOP).unwrap());
        assert!(is_stopped, "{unit} is not running");
    }
    t.wait_for(60, "status says that libvirtd is not responding", || {
        t.seedbed("status").refuses("*libvirtd is not responding*")
    });
    for unit in STOPPED {
        t.wait_for(180, &format!("doctor says that {unit} was restarted"), || {
            t.seedbed("doctor").prints(&format!("*{unit} stopped responding*"))
        });
    }
    let log = t.read(t.instance().log("supervisor")).unwrap();
    t.check("etcd, which responds, was not restarted", ensure(!log.contains("etcd: did not answer"), &log));
    t.wait_for(180, "the cluster is Ready", || dev_is_ready(t));

    t.seedbed("node halt dev-workers-0").run();
    t.seedbed("snapshot create dev half").run();
    t.seedbed("node start dev-workers-0").run();
    t.wait_for(300, "the cluster is Ready after a snapshot with a halted node", || dev_is_ready(t));
}
