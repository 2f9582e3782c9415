//! A web server in a network that only this machine reaches. It stands for the internet, and for a proxy.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::{Arc, Mutex};
use std::thread;

use nix::sched::{CloneFlags, setns};
use seedbed_tests::run_command;

use super::environment::machine_command;

const NAMESPACE: &str = "seedbed-outside";
const INTERFACE: &str = "seedbed-outside";
/// The address of the web server. The range is reserved for documentation (RFC 5737).
pub const ADDRESS: &str = "198.51.100.2";
const GATEWAY: &str = "198.51.100.1/30";
/// Another address of the web server, in the cluster's Service CIDR. No Service has it.
pub const IN_SERVICE_CIDR: &str = "10.96.255.250";

/// The rule that Docker's policy amounts to: this machine forwards no packet to the network.
const NO_FORWARDING: [&str; 5] = ["FORWARD", "--out-interface", INTERFACE, "--jump", "DROP"];

/// The network, which exists until this value is dropped.
pub struct Outside {
    /// The first line of each request.
    requests: Arc<Mutex<Vec<String>>>,
}

impl Outside {
    /// Creates the network and starts the web server.
    pub fn start() -> Self {
        let outside = Self { requests: Arc::default() };
        // A killed test may have left them behind.
        remove();
        ip(&["netns", "add", NAMESPACE]);
        ip(&["link", "add", INTERFACE, "type", "veth", "peer", "name", "eth0", "netns", NAMESPACE]);
        ip(&["address", "add", GATEWAY, "dev", INTERFACE]);
        ip(&["link", "set", INTERFACE, "up"]);
        ip(&["-netns", NAMESPACE, "address", "add", &format!("{ADDRESS}/30"), "dev", "eth0"]);
        ip(&["-netns", NAMESPACE, "address", "add", &format!("{IN_SERVICE_CIDR}/32"), "dev", "eth0"]);
        ip(&["-netns", NAMESPACE, "link", "set", "eth0", "up"]);
        ip(&["route", "add", IN_SERVICE_CIDR, "via", ADDRESS]);
        run_command(machine_command("iptables").args(["--wait", "--insert"]).args(NO_FORWARDING)).unwrap();
        let requests = Arc::clone(&outside.requests);
        thread::spawn(move || serve(&requests));
        outside
    }

    /// Returns the first line of each request so far.
    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }
}

impl Drop for Outside {
    fn drop(&mut self) {
        remove();
    }
}

fn remove() {
    let _ = machine_command("iptables").args(["--wait", "--delete"]).args(NO_FORWARDING).output();
    // Without its namespace, the interface remains until the thread of the web server ends.
    for arguments in [["link", "delete", INTERFACE], ["netns", "delete", NAMESPACE]] {
        let _ = machine_command("ip").args(arguments).output();
    }
}

fn ip(arguments: &[&str]) {
    let output = machine_command("ip").args(arguments).output().unwrap();
    assert!(output.status.success(), "ip {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Responds to every request with `outside`.
fn serve(requests: &Mutex<Vec<String>>) {
    // Only this thread enters the namespace.
    setns(File::open(format!("/run/netns/{NAMESPACE}")).unwrap(), CloneFlags::CLONE_NEWNET).unwrap();
    for client in TcpListener::bind((Ipv4Addr::UNSPECIFIED, 80)).unwrap().incoming() {
        let mut client = client.unwrap();
        let mut request = [0; 1024];
        let length = client.read(&mut request).unwrap_or_default();
        let text = String::from_utf8_lossy(&request[..length]);
        requests.lock().unwrap().push(text.lines().next().unwrap_or_default().to_owned());
        let _ = client.write_all(b"HTTP/1.0 200 OK\r\nContent-Length: 7\r\n\r\noutside");
    }
}
