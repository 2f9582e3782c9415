//! Listens on ports of this computer, and forwards their connections.

use std::{collections::BTreeMap, io, net::SocketAddr, time::Duration};

use seedbed_crds::PortProtocol;
use seedbed_instance::forwarder;
use socket2::{Domain, Socket, Type};
use tokio::{
    net::{TcpListener, UdpSocket},
    sync::watch,
    task::JoinSet,
};

use super::datagrams;
use crate::objects::Key;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const BACKLOG: i32 = 1024;

/// An address that a cluster asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Claim {
    cluster: Key,
    pub(super) address: SocketAddr,
    protocol: PortProtocol,
    /// Whether `::` leaves IPv4 to another entry of the cluster.
    is_ipv6_only: bool,
}

impl Claim {
    /// `all` are the addresses of the cluster's entries with this protocol.
    pub(super) fn new(cluster: Key, protocol: PortProtocol, address: SocketAddr, all: &[SocketAddr]) -> Self {
        let has_ipv4 = all.iter().any(|other| other.is_ipv4() && other.port() == address.port());
        Self {
            cluster,
            address,
            protocol,
            is_ipv6_only: has_ipv4 && address.is_ipv6() && address.ip().is_unspecified(),
        }
    }

    fn covers(&self, other: SocketAddr) -> bool {
        let has_family = if other.is_ipv4() { !self.is_ipv6_only } else { self.address.is_ipv6() };
        self.address == other
            || self.address.port() == other.port() && self.address.ip().is_unspecified() && has_family
    }

    fn bind(&self, type_: Type) -> io::Result<Socket> {
        let socket = Socket::new(Domain::for_address(self.address), type_.nonblocking(), None)?;
        if self.is_ipv6_only {
            socket.set_only_v6(true)?;
        }
        // For UDP, the option would let two processes have the same port.
        socket.set_reuse_address(type_ == Type::STREAM)?;
        socket.bind(&self.address.into())?;
        Ok(socket)
    }

    /// Opens the port, and returns the task that forwards its traffic.
    fn serve(&self, targets: watch::Receiver<Vec<SocketAddr>>) -> io::Result<JoinSet<()>> {
        let mut task = JoinSet::new();
        match self.protocol {
            PortProtocol::Tcp => {
                let socket = self.bind(Type::STREAM)?;
                socket.listen(BACKLOG)?;
                let listener = TcpListener::from_std(socket.into())?;
                task.spawn(forwarder::serve(
                    listener,
                    CONNECT_TIMEOUT,
                    move || targets.borrow().clone(),
                    drop,
                ));
            }
            PortProtocol::Udp => {
                task.spawn(datagrams::serve(UdpSocket::from_std(self.bind(Type::DGRAM)?.into())?, targets));
            }
        }
        Ok(task)
    }
}

/// The ports on which this process listens.
#[derive(Default)]
pub(super) struct Listeners(BTreeMap<(PortProtocol, SocketAddr), Listener>);

struct Listener {
    claim: Claim,
    targets: watch::Sender<Vec<SocketAddr>>,
    task: JoinSet<()>,
}

impl Listeners {
    pub(super) async fn close_all_but(&mut self, wanted: &[Claim]) {
        let unwanted = self.0.extract_if(.., |_, listener| !wanted.contains(&listener.claim));
        for (_, mut listener) in unwanted.collect::<Vec<_>>() {
            listener.task.shutdown().await;
        }
    }

    /// Listens on the address, and sends new connections to these targets. The error says why that is not possible.
    pub(super) fn publish(&mut self, claim: &Claim, targets: Vec<SocketAddr>) -> Result<(), String> {
        let key = (claim.protocol, claim.address);
        if let Some(own) = self.0.get(&key).filter(|listener| listener.claim == *claim) {
            own.targets.send_replace(targets);
            return Ok(());
        }
        let mut others =
            self.0.values().map(|listener| &listener.claim).filter(|other| other.protocol == claim.protocol);
        if let Some(other) = others.find(|other| other.covers(claim.address) || claim.covers(other.address)) {
            let cluster = other.cluster.qualified();
            return Err(format!("cluster {cluster} already uses {}: choose another hostPort", other.address));
        }
        let (targets, receiver) = watch::channel(targets);
        let task = claim.serve(receiver).map_err(|error| match error.kind() {
            io::ErrorKind::AddrInUse => {
                "another process is using the port: stop that process, or choose another hostPort".to_owned()
            }
            _ => format!("{error}: choose another address or hostPort"),
        })?;
        self.0.insert(key, Listener { claim: claim.clone(), targets, task });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use seedbed_crds::DevCluster;
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpStream,
    };

    use super::*;

    async fn free_port() -> SocketAddr {
        TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap()
    }

    fn claim(cluster: &str, address: SocketAddr, all: &[SocketAddr]) -> Claim {
        Claim::new(Key::new::<DevCluster>("default", cluster), PortProtocol::Tcp, address, all)
    }

    /// Starts a server that answers with this text.
    async fn server(text: &'static str) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move { listener.accept().await.unwrap().0.write_all(text.as_bytes()).await });
        address
    }

    async fn fetch(address: SocketAddr) -> String {
        let mut text = String::new();
        TcpStream::connect(address).await.unwrap().read_to_string(&mut text).await.unwrap();
        text
    }

    #[tokio::test]
    async fn connection_reaches_the_node_that_has_the_port() {
        let mut listeners = Listeners::default();
        let node = server("hello").await;
        let address = free_port().await;
        let closed = SocketAddr::from(([127, 0, 0, 2], node.port()));
        listeners.publish(&claim("a", address, &[]), vec![closed, node]).unwrap();
        assert_eq!(fetch(address).await, "hello");
        let everywhere = SocketAddr::from(([0; 4], address.port()));
        for (address, expected) in [
            (address, "cluster default/a already uses 127.0.0.1"),
            (everywhere, "cluster default/a already uses 127.0.0.1"),
            (server("").await, "another process"),
        ] {
            let problem = listeners.publish(&claim("b", address, &[]), Vec::new()).unwrap_err();
            assert!(problem.contains(expected), "{problem}");
        }
    }

    #[tokio::test]
    async fn one_port_has_a_target_for_each_address() {
        let mut listeners = Listeners::default();
        let first = free_port().await;
        let all = [first, SocketAddr::from(([127, 0, 0, 2], first.port()))];
        for (address, text) in all.into_iter().zip(["one", "two"]) {
            listeners.publish(&claim("a", address, &all), vec![server(text).await]).unwrap();
        }
        assert_eq!([fetch(all[0]).await, fetch(all[1]).await], ["one", "two"]);
    }

    #[test]
    fn all_ipv6_addresses_include_ipv4_unless_another_entry_has_it() {
        let [ipv4, ipv6] = ["0.0.0.0:80", "[::]:80"].map(|address| address.parse().unwrap());
        assert!(claim("a", ipv6, &[ipv6]).covers(ipv4));
        assert!(!claim("a", ipv6, &[ipv4, ipv6]).covers(ipv4));
        assert!(!claim("a", ipv4, &[ipv4, ipv6]).covers(ipv6));
    }
}
