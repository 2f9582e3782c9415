//! Saves the memory of virtual machines to volumes of the storage pool, and loads it again.
//!
//! A guest whose memory does not match its disks would corrupt them. So the definition of a domain names the memory that it may load,
//! together with the state of its disks. That record is removed before the guest runs again, and is worthless once a disk has changed.

mod load;
mod pause;
mod record;
mod save;
