//! How an instance, its computer and the internet reach each other.

mod computer_socket;
pub mod dns;
pub(crate) mod firewall;
pub(crate) mod hosts_file;
pub(crate) mod inbound;
pub(crate) mod isolation;
pub(crate) mod loopback_only;
pub(crate) mod outbound;
pub(crate) mod publishers;
