//! How to ask each process of an instance whether it still answers.

use std::{
    cell::Cell,
    io::{self, ErrorKind, Read, Write},
    net::{Ipv4Addr, Shutdown, SocketAddr},
    path::PathBuf,
    time::{Duration, Instant},
};

use super::port_forward::connect;
use crate::{
    components::{argocd, control_plane, libvirt, monitoring, registry},
    instance::{
        Instance, Settings,
        namespace::Namespaces,
        unit::{OPERATOR_UNIT, Unit},
    },
    system::command,
};

/// A server opens its port before it is ready to answer, which takes minutes on a slow computer.
const STARTUP_TIME: Duration = Duration::from_mins(10);

/// Returns false if the process does not answer in time. An error is an answer.
pub(super) type Question = Box<dyn Fn() -> bool + Send>;

/// Returns none for a unit that cannot be asked.
pub(super) fn of(
    instance: &Instance,
    settings: &Settings,
    unit: &Unit,
    timeout: Duration,
) -> Option<Question> {
    if let Some(uri) = libvirt::uri_of_daemon(&unit.name) {
        let (instance, settings) = (instance.clone(), settings.clone());
        return Some(Box::new(move || {
            let mut virsh = instance.command(&settings, "timeout");
            command::within(timeout, &mut virsh).args(["virsh", "--connect", uri, "uri"]);
            !command::run("probe libvirt", &mut virsh).is_err_and(|error| command::is_timeout(&error))
        }));
    }
    let is_operator = unit.name == OPERATOR_UNIT;
    let loopback = [control_plane::port_of, argocd::port_of, monitoring::port_of]
        .iter()
        .find_map(|port_of| port_of(&unit.name, settings))
        .or_else(|| is_operator.then(|| settings.metrics_port()));
    let address = loopback.map(|port| (Ipv4Addr::LOCALHOST, port).into());
    let server = Server {
        address: address.or_else(|| registry::address_of(&unit.name, settings))?,
        namespace: unit.in_namespace.then(|| Namespaces::new(instance).net),
        has_livez: is_operator,
        timeout,
    };
    Some(server.question(STARTUP_TIME))
}

struct Server {
    address: SocketAddr,
    namespace: Option<PathBuf>,
    has_livez: bool,
    timeout: Duration,
}

impl Server {
    fn question(self, startup_time: Duration) -> Question {
        let (started, has_answered) = (Instant::now(), Cell::new(false));
        Box::new(move || match self.is_alive() {
            Ok(is_alive) => {
                has_answered.set(true);
                is_alive
            }
            Err(error) if matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::WouldBlock) => {
                !has_answered.get() && started.elapsed() < startup_time
            }
            Err(_) => true,
        })
    }

    /// The kernel accepts connections also for a process that hangs, but only the process can close them. That works with every protocol,
    /// and needs no credentials.
    fn is_alive(&self) -> io::Result<bool> {
        let mut stream = connect(self.address, self.namespace.as_deref())?;
        stream.set_read_timeout(Some(self.timeout))?;
        if self.has_livez {
            stream.write_all(b"GET /livez HTTP/1.0\r\n\r\n")?;
        } else {
            stream.shutdown(Shutdown::Write)?;
        }
        let mut start = Vec::new();
        stream.take("HTTP/1.0 5".len() as u64).read_to_end(&mut start)?;
        Ok(!(self.has_livez && start.ends_with(b" 5")))
    }
}

#[cfg(test)]
mod tests {
    use std::{net::TcpListener, thread};

    use super::*;

    const HOUR: Duration = Duration::from_hours(1);

    fn server(has_livez: bool, timeout: Duration) -> (TcpListener, Server) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        (listener, Server { address, namespace: None, has_livez, timeout })
    }

    fn answer(listener: &TcpListener, response: &str, question: &Question) -> bool {
        thread::scope(|scope| {
            scope.spawn(|| {
                let mut stream = listener.accept().unwrap().0;
                let _request = stream.read(&mut [0; 100]).unwrap();
                stream.write_all(response.as_bytes()).unwrap();
            });
            question()
        })
    }

    #[test]
    fn server_that_has_answered_must_go_on() {
        let (listener, server) = server(false, Duration::from_secs(2));
        let question = server.question(HOUR);
        assert!(answer(&listener, "", &question));
        assert!(!question());
    }

    #[test]
    fn server_gets_time_to_start() {
        for (startup_time, expected) in [(HOUR, true), (Duration::ZERO, false)] {
            let (_listener, server) = server(false, Duration::from_millis(20));
            assert_eq!(server.question(startup_time)(), expected);
        }
    }

    #[test]
    fn operator_is_asked_for_its_own_verdict() {
        let (listener, server) = server(true, HOUR);
        let question = server.question(HOUR);
        assert!(answer(&listener, "HTTP/1.0 200 OK\r\n\r\n", &question));
        assert!(!answer(&listener, "HTTP/1.0 503 Service Unavailable\r\n\r\n", &question));
    }
}
