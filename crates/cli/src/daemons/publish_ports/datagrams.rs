//! Forwards UDP datagrams. Each client gets a socket of its own, so that replies find their way back.

use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::{
    io::Interest,
    net::UdpSocket,
    sync::{mpsc, watch},
    task::JoinSet,
    time::sleep,
};

/// A further client takes the place of the one that has been silent longest, because a DNS client uses a new port for each query.
const MAX_CLIENTS: usize = 256;
const MAX_QUEUED: usize = 64;
const MAX_BYTES: usize = 65_535;
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
const ERROR_BACKOFF: Duration = Duration::from_millis(100);

struct Client {
    queue: mpsc::Sender<Vec<u8>>,
    targets: Vec<SocketAddr>,
    last_seen: Instant,
}

/// Sends the datagrams of each client to the first of the current `targets` that does not refuse them. Never returns.
pub(super) async fn serve(socket: UdpSocket, targets: watch::Receiver<Vec<SocketAddr>>) {
    let socket = Arc::new(socket);
    let mut clients = BTreeMap::<SocketAddr, Client>::new();
    let mut flows = JoinSet::new();
    let mut buffer = vec![0; MAX_BYTES];
    loop {
        let Ok((length, address)) = socket.recv_from(&mut buffer).await else {
            sleep(ERROR_BACKOFF).await;
            continue;
        };
        while flows.try_join_next().is_some() {}
        let targets = targets.borrow().clone();
        let known =
            clients.remove(&address).filter(|client| !client.queue.is_closed() && client.targets == targets);
        let queue = if let Some(client) = known {
            client.queue
        } else {
            let (queue, datagrams) = mpsc::channel(MAX_QUEUED);
            let flow = Flow { published: socket.clone(), client: address, datagrams, latest: None };
            flows.spawn(flow.run(targets.clone()));
            queue
        };
        // A full queue drops datagrams, as that of a router does.
        let _ = queue.try_send(buffer[..length].to_vec());
        clients.insert(address, Client { queue, targets, last_seen: Instant::now() });
        if clients.len() > MAX_CLIENTS
            && let Some((&oldest, _)) = clients.iter().min_by_key(|(_, client)| client.last_seen)
        {
            clients.remove(&oldest);
        }
    }
}

/// The traffic of one client.
struct Flow {
    published: Arc<UdpSocket>,
    client: SocketAddr,
    datagrams: mpsc::Receiver<Vec<u8>>,
    /// The datagram that the next target gets if the current one refuses it.
    latest: Option<Vec<u8>>,
}

impl Flow {
    async fn run(mut self, targets: Vec<SocketAddr>) {
        for target in targets {
            if self.relay(target).await.is_ok() {
                return;
            }
        }
    }

    async fn relay(&mut self, target: SocketAddr) -> io::Result<()> {
        let server = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?;
        server.connect(target).await?;
        if let Some(datagram) = &self.latest {
            server.send(datagram).await?;
        }
        let mut reply = vec![0; MAX_BYTES];
        loop {
            tokio::select! {
                datagram = self.datagrams.recv() => {
                    let Some(datagram) = datagram else { return Ok(()) };
                    server.send(self.latest.insert(datagram)).await?;
                }
                length = server.recv(&mut reply) => {
                    let _ = self.published.send_to(&reply[..length?], self.client).await;
                }
                _ = server.ready(Interest::ERROR) => return Err(io::ErrorKind::ConnectionRefused.into()),
                () = sleep(IDLE_TIMEOUT) => return Ok(()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    async fn socket() -> UdpSocket {
        UdpSocket::bind("127.0.0.1:0").await.unwrap()
    }

    /// Starts a server that puts its name before each datagram.
    async fn server(name: &'static str) -> SocketAddr {
        let socket = socket().await;
        let address = socket.local_addr().unwrap();
        tokio::spawn(async move {
            let mut buffer = [0; 100];
            while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
                socket.send_to(&[name.as_bytes(), &buffer[..length]].concat(), client).await.unwrap();
            }
        });
        address
    }

    async fn ask(client: &UdpSocket, address: SocketAddr, text: &str) -> String {
        client.send_to(text.as_bytes(), address).await.unwrap();
        let mut reply = [0; 100];
        let length = timeout(Duration::from_secs(30), client.recv(&mut reply)).await.unwrap().unwrap();
        String::from_utf8_lossy(&reply[..length]).into_owned()
    }

    #[tokio::test]
    async fn every_client_gets_its_reply_from_the_current_target() {
        let first = server("a").await;
        let closed = SocketAddr::from(([127, 0, 0, 2], first.port()));
        let (targets, receiver) = watch::channel(vec![closed, first]);
        let published = socket().await;
        let address = published.local_addr().unwrap();
        tokio::spawn(serve(published, receiver));
        for number in 0..MAX_CLIENTS + 20 {
            assert_eq!(ask(&socket().await, address, &number.to_string()).await, format!("a{number}"));
        }
        let client = socket().await;
        assert_eq!(ask(&client, address, "").await, "a");
        targets.send_replace(vec![server("b").await]);
        assert_eq!(ask(&client, address, "").await, "b");
    }
}
