//! Chooses the ports of this computer that a user has left open. They become part of the spec, so they stay the same.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
};

use serde_json::Value;
use socket2::{Domain, Socket, Type};

use crate::{blueprint::Blueprint, error::Error, notation::ANY_PORT};

pub(crate) fn choose(blueprint: &mut Blueprint) -> Result<(), Error> {
    // While a socket is open, the kernel does not give its port out again.
    let mut sockets = Vec::new();
    let entries = blueprint.spec.get_mut("ports").and_then(Value::as_array_mut).into_iter().flatten();
    for entry in entries.filter(|entry| entry["hostPort"] == ANY_PORT) {
        let type_ = if entry["protocol"] == "UDP" { Type::DGRAM } else { Type::STREAM };
        let (socket, port) = bind(type_).map_err(|error| Error::api("find a free port", &error))?;
        entry["hostPort"] = port.into();
        sockets.push(socket);
    }
    Ok(())
}

fn bind(type_: Type) -> io::Result<(Socket, u16)> {
    let socket = Socket::new(Domain::IPV4, type_, None)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)).into())?;
    let address = socket.local_addr()?.as_socket().ok_or(io::ErrorKind::AddrNotAvailable)?;
    Ok((socket, address.port()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_open_ports_are_chosen() {
        let spec = json!({"ports": [{"hostPort": 80}, {"hostPort": ANY_PORT}, {"hostPort": ANY_PORT}]});
        let mut blueprint = Blueprint { spec, ..Blueprint::default() };
        choose(&mut blueprint).unwrap();
        let ports = [0, 1, 2].map(|index| blueprint.spec["ports"][index]["hostPort"].as_u64().unwrap());
        assert!(ports[0] == 80 && ports[1] != ports[2] && !ports.contains(&0), "{ports:?}");
    }
}
