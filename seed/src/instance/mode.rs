//! The choice of libvirt for an instance.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};

/// The libvirt that an instance uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LibvirtMode {
    /// The libvirt of this machine. Seed and operator listen on the machine's loopback interface.
    System,
    /// A libvirtd of the instance. It runs in a network namespace and a mount namespace, together with seed
    /// and operator, and is therefore independent of the machine's firewall, Docker and security modules.
    #[default]
    Namespace,
    /// No libvirt: hosts are simulated. Seed, simulator and operator listen on the machine's loopback
    /// interface.
    None,
}

impl fmt::Display for LibvirtMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::System => "system",
            Self::Namespace => "namespace",
            Self::None => "none",
        })
    }
}

impl FromStr for LibvirtMode {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        match text {
            "system" => Ok(Self::System),
            "namespace" => Ok(Self::Namespace),
            "none" => Ok(Self::None),
            _ => Err(Error::message(format!(
                "invalid libvirt mode \"{text}\" (--libvirt or SEEDBED_LIBVIRT): expected `system`, `namespace` or `none`"
            ))),
        }
    }
}
