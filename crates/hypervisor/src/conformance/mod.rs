//! A conformance suite for all implementations of [`Hypervisor`].
//!
//! [`run`] executes all tests on a host and deletes everything that they created. The host must not have
//! objects whose names start with the fixture's prefix. Tests of features that a backend does not support
//! ([`HypervisorError::Unsupported`]) are reported separately.

mod attachments;
mod disk_copies;
mod disks;
mod domains;
mod extra_disks;
mod networks;
mod power;
mod saved_memory;
mod snapshots;
mod volumes;

use std::fmt;
use std::time::{Duration, Instant};

use ipnet::Ipv4Net;
use uuid::Uuid;

use crate::{
    Boot, DiskSpec, DomainSpec, DomainType, Hypervisor, HypervisorError, NicSpec, Owner, VolumeFormat,
    VolumeSpec,
};

/// Time limit for a guest to boot.
const GUEST_TIMEOUT: Duration = Duration::from_mins(2);

/// Names and resources that the tests may use on the host.
#[derive(Debug, Clone)]
pub struct Fixture {
    pub prefix: String,
    pub domain_type: DomainType,
    /// Unused address range.
    pub cidr: Ipv4Net,
    /// Name for a bridge, which must not exist.
    pub bridge: String,
    /// A complete guest image, for hosts that cannot run a domain without one. The domains' root disks are
    /// copies of it.
    pub image: Option<GuestImage>,
    /// Name of an existing domain without Seedbed's metadata.
    pub foreign_domain: Option<String>,
    /// Name of an existing network without Seedbed's metadata.
    pub foreign_network: Option<String>,
    /// Whether the guests release detached disks. On a real host, virtual machines have empty disks, so that
    /// no guest is running.
    pub guests_release_disks: bool,
}

#[derive(Debug, Clone)]
pub struct GuestImage {
    pub volume: String,
    /// Size in bytes of a disk for the image.
    pub disk_bytes: u64,
    /// Required memory in bytes.
    pub memory_bytes: u64,
}

impl Fixture {
    pub fn owner(&self, machine: u8) -> Owner {
        Owner {
            seed_uid: Some(format!("{}-seed", self.prefix)),
            namespace: "conformance".to_owned(),
            cluster: self.prefix.clone(),
            cluster_uid: format!("{}-cluster", self.prefix),
            machine: Some(format!("machine-{machine}")),
            machine_uid: Some(format!("{}-machine-{machine}", self.prefix)),
        }
    }

    /// Returns an owner in another cluster.
    pub fn other_owner(&self) -> Owner {
        Owner { cluster_uid: format!("{}-other", self.prefix), ..self.owner(0) }
    }

    fn name(&self, name: &str) -> String {
        format!("{}.{name}", self.prefix)
    }

    /// Returns a domain with one disk and no network. The disk is empty unless the host needs a guest image.
    fn domain(&self, name: &str, disk: &str) -> DomainSpec {
        let name = self.name(name);
        DomainSpec {
            uuid: Uuid::new_v5(&Uuid::NAMESPACE_URL, name.as_bytes()),
            owner: self.owner(0),
            spec_hash: "1".to_owned(),
            cpus: 1,
            memory_bytes: self.image.as_ref().map_or(64 << 20, |image| image.memory_bytes),
            domain_type: self.domain_type,
            boot: Boot::Disk,
            disks: vec![DiskSpec {
                volume: disk.to_owned(),
                format: self.disk(disk).format,
                read_only: false,
                serial: None,
            }],
            nics: Vec::<NicSpec>::new(),
            name,
            shares: Vec::new(),
            saved_memory: None,
        }
    }

    /// Returns the root disk of a domain.
    fn disk(&self, name: &str) -> VolumeSpec {
        match &self.image {
            None => self.volume(name),
            Some(image) => VolumeSpec {
                capacity_bytes: image.disk_bytes,
                format: VolumeFormat::Raw,
                backing: Some(image.volume.clone()),
                ..self.volume(name)
            },
        }
    }

    /// Waits until the guest agent responds, if the domains run a guest image.
    async fn wait_for_guest(
        &self,
        host: &dyn Hypervisor,
        domain: &DomainSpec,
    ) -> Result<(), HypervisorError> {
        if self.image.is_none() {
            return Ok(());
        }
        let started = Instant::now();
        let ping =
            || host.agent_command(&domain.name, &domain.owner, r#"{"execute":"guest-ping"}"#, GUEST_TIMEOUT);
        while let Err(error) = ping().await {
            if started.elapsed() > GUEST_TIMEOUT {
                return Err(error);
            }
        }
        Ok(())
    }

    fn volume(&self, name: &str) -> VolumeSpec {
        VolumeSpec {
            name: self.name(name),
            capacity_bytes: 1 << 20,
            format: VolumeFormat::Qcow2,
            backing: None,
        }
    }
}

/// Why a test failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// The backend violates the contract.
    Broken(String),
    /// A call returned an unexpected error.
    Call(HypervisorError),
}

impl From<HypervisorError> for Failure {
    fn from(error: HypervisorError) -> Self {
        Self::Call(error)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Broken(message) => f.write_str(message),
            Self::Call(error) => write!(f, "a call failed: {error}"),
        }
    }
}

/// Results of the suite.
#[derive(Debug, Clone, Default)]
pub struct Report {
    pub passed: Vec<&'static str>,
    /// Tests of features that the backend does not support, with its error.
    pub unsupported: Vec<(&'static str, String)>,
    /// Tests that failed, with the reason.
    pub failed: Vec<(&'static str, String)>,
}

impl Report {
    fn add(&mut self, name: &'static str, result: Result<(), Failure>) {
        match result {
            Ok(()) => self.passed.push(name),
            Err(Failure::Call(error @ HypervisorError::Unsupported { .. })) => {
                self.unsupported.push((name, error.to_string()));
            }
            Err(failure) => self.failed.push((name, failure.to_string())),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for name in &self.passed {
            writeln!(f, "passed       {name}")?;
        }
        for (name, why) in &self.unsupported {
            writeln!(f, "unsupported  {name}: {why}")?;
        }
        for (name, why) in &self.failed {
            writeln!(f, "FAILED       {name}: {why}")?;
        }
        Ok(())
    }
}

/// Runs all tests in sequence.
pub async fn run(host: &dyn Hypervisor, fixture: &Fixture) -> Report {
    let mut report = Report::default();
    report.add("missing objects are None", absent_objects_are_none(host, fixture).await);
    report.add("the host reports its resources", host_has_resources(host).await);
    networks::run(host, fixture, &mut report).await;
    volumes::run(host, fixture, &mut report).await;
    domains::run(host, fixture, &mut report).await;
    power::run(host, fixture, &mut report).await;
    disks::run(host, fixture, &mut report).await;
    extra_disks::run(host, fixture, &mut report).await;
    attachments::run(host, fixture, &mut report).await;
    snapshots::run(host, fixture, &mut report).await;
    disk_copies::run(host, fixture, &mut report).await;
    saved_memory::run(host, fixture, &mut report).await;
    report.add("all test objects are deleted", nothing_remains(host, fixture).await);
    report
}

async fn absent_objects_are_none(host: &dyn Hypervisor, fixture: &Fixture) -> Result<(), Failure> {
    let name = fixture.name("absent");
    equal("a missing domain", &host.domain(&name).await?, &None)?;
    equal("a missing network", &host.network(&name).await?, &None)?;
    equal("a missing volume", &host.volume(&name).await?, &None)?;
    let owner = fixture.owner(0);
    let start = host.start_domain(&name, &owner).await;
    ensure(matches!(start, Err(HypervisorError::NotFound { .. })), || {
        format!("starting a missing domain returned {start:?}")
    })
}

async fn host_has_resources(host: &dyn Hypervisor) -> Result<(), Failure> {
    let info = host.host().await?;
    ensure(
        info.cpus > 0 && info.memory_bytes > 0 && info.pool_capacity_bytes > 0 && !info.hostname.is_empty(),
        || format!("{info:?}"),
    )
}

async fn nothing_remains(host: &dyn Hypervisor, fixture: &Fixture) -> Result<(), Failure> {
    let inventory = host.inventory().await?;
    let domains = inventory.domains.into_iter().map(|domain| domain.name);
    let networks = inventory.networks.into_iter().map(|network| network.name);
    let volumes = inventory.volumes.into_iter().map(|volume| volume.name);
    let prefix = fixture.name("");
    let remaining: Vec<_> =
        domains.chain(networks).chain(volumes).filter(|name| name.starts_with(&prefix)).collect();
    equal("remaining objects", &remaining, &Vec::new())
}

fn ensure(holds: bool, found: impl FnOnce() -> String) -> Result<(), Failure> {
    if holds { Ok(()) } else { Err(Failure::Broken(found())) }
}

fn equal<T: PartialEq + fmt::Debug>(what: &str, found: &T, expected: &T) -> Result<(), Failure> {
    ensure(found == expected, || format!("{what}: found {found:?}, expected {expected:?}"))
}

fn conflict<T: fmt::Debug>(what: &str, result: &Result<T, HypervisorError>) -> Result<(), Failure> {
    ensure(matches!(result, Err(HypervisorError::Conflict { .. })), || {
        format!("{what} returned {result:?}, expected a conflict")
    })
}
