//! Lets a process in the network namespace of an instance connect to the loopback interface of this computer.

use std::{io, path::PathBuf, thread};

use tokio::net::TcpSocket;

use super::publishers::Publisher;
use crate::{instance::Instance, system::network_thread};

impl Instance {
    /// Returns a socket in the network in which the instance publishes ports. Needs root.
    pub fn socket_on_computer(&self) -> io::Result<TcpSocket> {
        let process = self.process(Publisher::Ports.name()).map_err(io::Error::other)?;
        let process = process.ok_or_else(|| io::Error::other("the instance is not running"))?;
        let namespace = PathBuf::from(format!("/proc/{}/ns/net", process.pid));
        // A socket stays in the namespace of the thread that has created it.
        let thread = thread::Builder::new().spawn(move || {
            network_thread::enter(Some(&namespace))?;
            TcpSocket::new_v4()
        })?;
        thread.join().map_err(|_| io::Error::other("failed to create a socket"))?
    }
}
