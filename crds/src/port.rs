//! Ports of a cluster that are published on the user's computer.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A port on your computer that is forwarded into a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PublishedPort {
    /// The port on your computer.
    #[schemars(range(min = 1, max = 65535))]
    pub host_port: i32,
    /// The port in the cluster: a port of a Service of type `LoadBalancer`, or otherwise a port on which a node accepts
    /// connections, such as a `nodePort` or the `hostPort` of a pod.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
    /// The protocol of both ports. If unset, `TCP` is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<PortProtocol>,
    /// The IP address on your computer to listen on. If unset, `127.0.0.1` is used. With `0.0.0.0`, other computers can
    /// reach the port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = ("isIP(self)", "must be an IP address, such as 127.0.0.1 or 0.0.0.0"))]
    #[schemars(length(max = 45))]
    pub address: Option<String>,
    /// The Service to forward connections to. It must have the type `LoadBalancer` or `NodePort`, and `port` must be
    /// one of its ports. If unset, connections go to the first Service or pod that exposes the port, for as long as it
    /// does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceReference>,
}

/// The protocol of a published port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum PortProtocol {
    /// Connections are forwarded.
    #[default]
    Tcp,
    /// Datagrams and their replies are forwarded.
    Udp,
}

impl PortProtocol {
    /// Returns the value that Services and pods have for it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Tcp => "TCP",
            Self::Udp => "UDP",
        }
    }
}

/// A reference to a Service in the child cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct ServiceReference {
    /// The name of the Service.
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// The namespace of the Service in the child cluster. If unset, `default` is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub namespace: Option<String>,
}

impl ServiceReference {
    /// Returns `NAMESPACE/NAME`.
    pub fn qualified(&self) -> String {
        format!("{}/{}", self.namespace.as_deref().unwrap_or("default"), self.name)
    }
}

impl PublishedPort {
    /// Returns the address and port on the computer; none for values that the schema rejects.
    pub fn listen_address(&self) -> Option<SocketAddr> {
        let address = match &self.address {
            Some(address) => address.parse().ok()?,
            None => IpAddr::V4(Ipv4Addr::LOCALHOST),
        };
        Some(SocketAddr::new(address, self.host_port.try_into().ok()?))
    }
}
