//! Forwards connections from the machine's loopback interface to the instance's seed, operator, registry and web pages, and from a
//! socket to its libvirt.
//!
//! These listen on the loopback interface of the instance's network namespace, so that other computers and the clusters'
//! machines cannot reach them.

use std::{
    fs::{self, File, Permissions},
    io::{self, Read, Write},
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream},
    os::{
        fd::AsRawFd,
        unix::{
            fs::{MetadataExt, PermissionsExt},
            net::{UnixListener, UnixStream},
        },
    },
    path::Path,
    sync::Arc,
    thread,
    time::Duration,
};

use nix::{
    sched::{CloneFlags, setns},
    sys::socket::{Shutdown, getsockopt, shutdown, sockopt::PeerCredentials},
};

use crate::{
    components::libvirt,
    error::{Error, Result},
    instance::{Instance, Settings, namespace::Namespaces},
    system::{files, log::log_line},
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of concurrent connections to a port. Further ones are closed.
const MAX_CONNECTIONS: usize = 256;

/// Forwards the instance's ports, in background threads.
pub(crate) fn serve(instance: &Instance, settings: &Settings) -> Result<()> {
    let namespace = Namespaces::new(instance).net;
    if !namespace.exists() {
        return Err(Error::message(format!(
            "the instance's network namespace {} does not exist: run `kubectl seedbed up`",
            namespace.display()
        )));
    }
    for port in [settings.api_port(), settings.metrics_port(), settings.registry_port()] {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        forward(address, address, Some(&namespace))?;
    }
    for port in [settings.argocd_port(), settings.prometheus_port(), settings.grafana_port()] {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        // Most instances do not need these. `up` reports a page that does not answer.
        if let Err(error) = forward(address, address, Some(&namespace)) {
            log_line(&error.to_string());
        }
    }
    Ok(())
}

/// Forwards all connections to `address` to `target` in the network namespace. Returns the address.
fn forward(address: SocketAddr, target: SocketAddr, namespace: Option<&Path>) -> Result<SocketAddr> {
    let failed = |source: io::Error| {
        Error::message(format!(
            "cannot listen on {address}: {source}; stop the process that uses the port, or run `kubectl seedbed down` and `kubectl seedbed up` to get other ports"
        ))
    };
    let listener = TcpListener::bind(address).map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    let namespace = namespace.map(Arc::<Path>::from);
    let connections = Arc::new(());
    thread::spawn(move || {
        for client in listener.incoming() {
            match client {
                Ok(client) if Arc::strong_count(&connections) <= MAX_CONNECTIONS => {
                    let (namespace, token) = (namespace.clone(), Arc::clone(&connections));
                    thread::spawn(move || {
                        // Client and server notice a broken connection themselves.
                        if let Ok(server) = connect(target, namespace.as_deref()) {
                            // Without this, Linux delays small packets such as keystrokes.
                            let _ = client.set_nodelay(true).and(server.set_nodelay(true));
                            copy_both_ways(&client, &server);
                        }
                        drop(token);
                    });
                }
                Ok(client) => drop(client),
                Err(error) => {
                    log_line(&format!("port {}: {error}", address.port()));
                    thread::sleep(Duration::from_millis(100));
                }
            }
        }
    });
    Ok(address)
}

/// Connects to the target in the network namespace. The current thread stays in the namespace, so it must serve only this
/// connection.
pub(super) fn connect(target: SocketAddr, namespace: Option<&Path>) -> io::Result<TcpStream> {
    if let Some(path) = namespace {
        setns(File::open(path)?, CloneFlags::CLONE_NEWNET)?;
    }
    TcpStream::connect_timeout(&target, CONNECT_TIMEOUT)
}

/// Forwards the user's connections to the instance's libvirt, whose socket is in the instance's mount namespace.
pub(crate) fn serve_libvirt(instance: &Instance) -> Result<()> {
    let path = instance.libvirt_socket();
    files::remove(&path)?;
    let listener = match UnixListener::bind(&path) {
        Ok(listener) => listener,
        // The path of a socket has a limit, and nothing else needs this one.
        Err(error) => {
            log_line(&format!("failed to listen on {}: {error}", path.display()));
            return Ok(());
        }
    };
    fs::set_permissions(&path, Permissions::from_mode(0o666))
        .map_err(Error::file("set the mode of", &path))?;
    let instance = instance.clone();
    thread::spawn(move || {
        for client in listener.incoming().flatten().filter(|client| is_owner(&instance, client)) {
            if let Some(server) = connect_libvirt(&instance) {
                thread::spawn(move || copy_both_ways(&client, &server));
            }
        }
    });
    Ok(())
}

/// Returns true for root and for the user who has the seed's kubeconfig. That user can already create machines on this host.
fn is_owner(instance: &Instance, client: &UnixStream) -> bool {
    let owner = fs::metadata(instance.user_dir()).map_or(0, |dir| dir.uid());
    getsockopt(client, PeerCredentials).is_ok_and(|peer| [0, owner].contains(&peer.uid()))
}

fn connect_libvirt(instance: &Instance) -> Option<UnixStream> {
    let (unit, socket) = libvirt::machine_daemon(instance, instance.settings().ok()??.libvirt_uri());
    UnixStream::connect(format!("/proc/{}/root{socket}", instance.process(unit).ok()??.pid)).ok()
}

/// Copies bytes in both directions until both sides are closed.
fn copy_both_ways<S: AsRawFd + Sync>(client: &S, server: &S)
where
    for<'a> &'a S: Read + Write,
{
    thread::scope(|scope| {
        scope.spawn(|| copy(client, server));
        copy(server, client);
    });
}

/// Copies bytes until the sender closes its side, then closes the receiver's.
fn copy<S: AsRawFd>(mut from: &S, mut to: &S)
where
    for<'a> &'a S: Read + Write,
{
    if io::copy(&mut from, &mut to).is_err() {
        // The connection is broken, so the other direction is useless, too.
        let _ = shutdown(from.as_raw_fd(), Shutdown::Both);
        let _ = shutdown(to.as_raw_fd(), Shutdown::Both);
    }
    let _ = shutdown(to.as_raw_fd(), Shutdown::Write);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forwards_until_both_sides_are_closed() {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let listener = TcpListener::bind(any).unwrap();
        let server = listener.local_addr().unwrap();
        thread::spawn(move || {
            let mut stream = listener.accept().unwrap().0;
            let mut text = String::new();
            stream.read_to_string(&mut text).unwrap();
            stream.write_all(text.to_uppercase().as_bytes()).unwrap();
        });
        let mut client = TcpStream::connect(forward(any, server, None).unwrap()).unwrap();
        client.write_all(b"hello world").unwrap();
        client.shutdown(std::net::Shutdown::Write).unwrap();
        let mut answer = String::new();
        client.read_to_string(&mut answer).unwrap();
        assert_eq!(answer, "HELLO WORLD");
    }
}
