//! Pauses the guests of a cluster together, and sets their clocks when they continue.

use std::time::{Duration, Instant, SystemTime};

use virt::domain::Domain;

use crate::libvirt::domain_metadata::MetadataSlot;
use crate::libvirt::session::Session;
use crate::libvirt::xml::STOPPED_CLOCK;
use crate::{HypervisorError, Owner, PowerState};

/// No freeze follows, so this has to cover volumes and extra disks too. `sync` cannot be killed while it waits for an NFS server
/// that is gone, and the guest agent waits for every process that has its output open.
const FLUSH: &str = "timeout 15 sh -c 'sync & wait' >/dev/null 2>&1";
/// The guest agent's own command for this fails without `hwclock`, which the guest image does not have.
const SET_CLOCK: &str = r#"exec date --set "@$1""#;
/// A clock is behind by the time that its command took to start. The first command after a pause is the slowest.
const CLOCK_TOLERANCE: Duration = Duration::from_millis(500);
const CLOCK_ATTEMPTS: usize = 3;

/// A domain that is not off.
pub(super) struct Guest<'a> {
    pub name: &'a str,
    pub domain: Domain,
}

impl Session {
    /// Pauses all guests, after they have written their caches. Their disks are then useful without the memory.
    pub(super) fn pause_all(&self, guests: &[Guest<'_>]) -> Result<(), HypervisorError> {
        // An interrupted call can have left them paused. QEMU saves a guest again only after it has run.
        self.resume_all(guests)?;
        self.for_all(guests, |guest| {
            if let Err(error) = self.run_in_guest(guest.name, &guest.domain, FLUSH, &[]) {
                tracing::warn!(%error, "failed to flush the guest's caches");
            }
            self.write_metadata(&guest.domain, &MetadataSlot::CLOCK, Some(STOPPED_CLOCK))
        })?;
        self.for_all(guests, |guest| self.suspend_with_libvirt(&guest.domain))
    }

    pub(super) fn resume_all(&self, guests: &[Guest<'_>]) -> Result<(), HypervisorError> {
        self.for_all(guests, |guest| {
            if self.power(&guest.domain)? != PowerState::Paused {
                return Ok(());
            }
            self.discard_memory(guest.name, &guest.domain)?;
            self.resume_virtual_machine(&guest.domain)
        })
    }

    pub(in crate::libvirt) fn resume_virtual_machine(&self, domain: &Domain) -> Result<(), HypervisorError> {
        self.resume_with_libvirt(domain)?;
        // The domain keeps its mark after a failure, so that the caller sets the clock later.
        if let Err(error) = self.catch_up(domain) {
            tracing::warn!(%error, "failed to set the guest's clock");
        }
        Ok(())
    }

    pub(in crate::libvirt) fn set_clock(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.catch_up(&self.running_domain(name, owner)?)
    }

    fn catch_up(&self, domain: &Domain) -> Result<(), HypervisorError> {
        if !self.parsed(domain)?.clock_is_behind {
            return Ok(());
        }
        let name = domain.name().map_err(|error| self.map_error(&error))?;
        for _ in 0..CLOCK_ATTEMPTS {
            let began = Instant::now();
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
            self.run_in_guest(&name, domain, SET_CLOCK, &[&format!("{:.3}", now.as_secs_f64())])?;
            if began.elapsed() < CLOCK_TOLERANCE {
                break;
            }
        }
        self.write_metadata(domain, &MetadataSlot::CLOCK, None)
    }
}
