//! Questions about API objects that need no I/O.

pub mod changes;
pub mod cluster;
pub mod component_error;
pub mod conditions;
pub mod deletion;
pub mod machine;
pub mod member;
pub mod release;
pub mod restore;
pub mod snapshot;
pub mod timing_profile;
pub mod upgrade;
pub mod volumes;
pub mod worker_readiness;
pub mod worker_version;
