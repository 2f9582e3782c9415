//! Time, randomness and background tasks, which the simulation replaces, and small collections that take the
//! time as an argument.

pub mod broadcaster;
mod clock;
pub mod effect;
pub mod keyed_mutex;
mod random;
mod settings;
pub mod stagger;
mod tasks;
pub mod ttl_cache;
pub mod uptime;
#[cfg(any(test, feature = "simulated"))]
mod virtual_clock;

pub use clock::{Clock, SystemClock};
pub use random::{Randomness, SystemRandomness, jitter};
pub use settings::Settings;
pub use tasks::{Tasks, TokioTasks};
#[cfg(any(test, feature = "simulated"))]
pub use virtual_clock::VirtualClock;
