//! The network of production: Cilium, certificates from ACME, and the addresses that clones inherit.

pub mod acme;
pub mod cilium;
pub mod former_endpoints;
pub mod own_plugin;
mod policies;
mod steps;
