//! Tests the libvirt backend with the conformance suite: on libvirt's test driver, and on a real host if
//! `SEEDBED_LIBVIRT_URI` is set.
//!
//! Optional variables for a real host: `SEEDBED_LIBVIRT_POOL`, and `SEEDBED_LIBVIRT_DOMAIN_TYPE` (`kvm`,
//! `qemu` or `lxc`). `lxc` also requires `SEEDBED_RELEASE`, a directory with `disk.qcow2`.

// Helpers may panic: this fails the test that calls them.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout)]

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use seedbed_hypervisor::conformance::{self, Fixture, GuestImage};
use seedbed_hypervisor::libvirt::{Libvirt, LibvirtConfig, Limits};
use seedbed_hypervisor::{ByteSource, DomainType, Hypervisor, HypervisorError, Unavailable, VolumeFormat};
use virt::connect::Connect;

const NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node.xml");

fn config(uri: &str, pool: &str) -> LibvirtConfig {
    LibvirtConfig { uri: uri.to_owned(), pool: pool.to_owned(), limits: Limits::default() }
}

fn test_node() -> Libvirt {
    Libvirt::start(config(&format!("test://{NODE}"), "images")).unwrap()
}

fn fixture() -> Fixture {
    Fixture {
        prefix: "conformance".to_owned(),
        domain_type: DomainType::Qemu,
        cidr: "10.203.17.0/24".parse().unwrap(),
        bridge: "sb-conf".to_owned(),
        image: None,
        foreign_domain: Some("foreign".to_owned()),
        foreign_network: Some("foreign".to_owned()),
        guests_release_disks: false,
    }
}

#[tokio::test]
async fn test_driver_passes_conformance_suite() {
    assert!(Path::new(NODE).exists());
    let report = conformance::run(&test_node(), &fixture()).await;
    println!("{report}");
    assert!(report.failed.is_empty(), "{report}");
    let unsupported: Vec<_> = report.unsupported.iter().map(|(name, _)| *name).collect();
    // The test driver supports neither uploads nor guest agents nor snapshots, and cannot change network cards or expand volumes.
    assert_eq!(
        unsupported,
        [
            "an upload is idempotent and can back another volume",
            "an invalid upload leaves no volume",
            "the agent of a domain that is off is unresponsive",
            "a disconnected guest is connected again",
            "running domains share an attached disk",
            "a volume grows and has one writer at a time",
            "a snapshot is created, committed and reverted",
            "the disk of a started domain is copied",
            "saved memory is loaded once, and only with unchanged disks",
            "saved memory belongs to one copy of the disks",
        ],
        "{report}"
    );
}

#[tokio::test]
async fn passes_the_suite_on_a_real_host() {
    let Ok(uri) = std::env::var("SEEDBED_LIBVIRT_URI") else {
        println!("not run: SEEDBED_LIBVIRT_URI is not set");
        return;
    };
    let pool = std::env::var("SEEDBED_LIBVIRT_POOL").unwrap_or_else(|_| "default".to_owned());
    let domain_type = match std::env::var("SEEDBED_LIBVIRT_DOMAIN_TYPE").as_deref() {
        Ok("kvm") => DomainType::Kvm,
        Ok("lxc") => DomainType::Lxc,
        _ => DomainType::Qemu,
    };
    let connect = Connect::open(Some(&uri)).unwrap();
    let foreign = Foreign::make(&connect, domain_type);
    let host = Libvirt::start(config(&uri, &pool)).unwrap();
    let image = match domain_type {
        DomainType::Lxc => Some(guest_image(&host).await),
        DomainType::Kvm | DomainType::Qemu => None,
    };
    let fixture = Fixture {
        prefix: format!("conformance-{}", std::process::id()),
        domain_type,
        guests_release_disks: image.is_some(),
        image: image.clone(),
        foreign_domain: Some(foreign.domain.name().unwrap()),
        foreign_network: Some(foreign.network.name().unwrap()),
        ..fixture()
    };
    let report = conformance::run(&host, &fixture).await;
    println!("{report}");
    if let Some(image) = image {
        host.delete_volume(&image.volume).await.unwrap();
    }
    // With cgroup v2, the containers of another computer cannot be suspended.
    let is_remote_container = domain_type == DomainType::Lxc && !uri.starts_with("lxc:///");
    let is_expected = |name: &str| {
        is_remote_container && name == "a suspended guest is resumed"
            || domain_type == DomainType::Lxc && name.starts_with("saved memory")
    };
    let mut unsupported = report.unsupported.iter().filter(|(name, _)| !is_expected(name));
    assert!(report.failed.is_empty() && unsupported.next().is_none(), "{report}");
}

/// Uploads the guest image of the release.
async fn guest_image(host: &Libvirt) -> GuestImage {
    let release =
        std::env::var("SEEDBED_RELEASE").expect("SEEDBED_RELEASE: container machines need a guest image");
    let image = GuestImage {
        volume: format!("conformance-image-{}", std::process::id()),
        disk_bytes: 8 << 30,
        memory_bytes: 512 << 20,
    };
    let source = Arc::new(LocalFile(Path::new(&release).join("disk.qcow2")));
    let limit = Duration::from_mins(10);
    host.upload_volume(&image.volume, VolumeFormat::Qcow2, source, None, limit).await.unwrap();
    image
}

#[derive(Debug)]
struct LocalFile(PathBuf);

impl ByteSource for LocalFile {
    fn open(&self) -> io::Result<(Box<dyn io::Read + Send>, u64)> {
        let file = File::open(&self.0)?;
        let length = file.metadata()?.len();
        Ok((Box::new(file), length))
    }

    fn describe(&self) -> String {
        self.0.display().to_string()
    }
}

/// A domain and a network without Seedbed's metadata.
struct Foreign {
    domain: virt::domain::Domain,
    network: virt::network::Network,
}

impl Foreign {
    fn make(connect: &Connect, domain_type: DomainType) -> Self {
        let name = format!("conformance-foreign-{}", std::process::id());
        let (type_, os) = match domain_type {
            DomainType::Lxc => ("lxc", "<type>exe</type><init>/bin/true</init>"),
            DomainType::Kvm | DomainType::Qemu => ("qemu", "<type>hvm</type>"),
        };
        let domain = format!(
            "<domain type='{type_}'><name>{name}</name><memory unit='MiB'>64</memory><os>{os}</os></domain>"
        );
        let network = format!("<network><name>{name}</name></network>");
        Self {
            domain: connect.define_domain_xml(&domain).unwrap(),
            network: connect.define_network_xml(&network).unwrap(),
        }
    }
}

impl Drop for Foreign {
    fn drop(&mut self) {
        self.domain.undefine().unwrap();
        self.network.undefine().unwrap();
    }
}

#[tokio::test]
async fn unreachable_host_reports_no_missing_objects() {
    let host = Libvirt::start(config("test:///no/such/node.xml", "images")).unwrap();
    assert_unavailable(&host).await;
    assert_unavailable(&Unavailable::new("built without libvirt")).await;
}

async fn assert_unavailable(host: &dyn Hypervisor) {
    let owner = fixture().owner(0);
    let results = [
        host.domain("x").await.err(),
        host.network("x").await.err(),
        host.volume("x").await.err(),
        host.inventory().await.err(),
        host.host().await.err(),
        host.undefine_domain("x", &owner).await.err(),
        host.delete_network("x", &owner).await.err(),
        host.delete_volume("x").await.err(),
    ];
    for result in results {
        let error = result.expect("nothing can be known of a host that is not reachable");
        assert!(matches!(error, HypervisorError::Unavailable { .. }) && error.outcome_unknown(), "{error:?}");
    }
}

#[tokio::test]
async fn missing_storage_pool_is_an_error() {
    let host = Libvirt::start(config(&format!("test://{NODE}"), "nowhere")).unwrap();
    for error in [host.host().await.unwrap_err(), host.volume("x").await.unwrap_err()] {
        assert!(matches!(error, HypervisorError::NotFound { .. }), "{error:?}");
        assert!(error.to_string().contains("storage pool nowhere"), "{error}");
    }
}

/// A source that blocks when it is opened, until the sender is dropped.
#[derive(Debug)]
struct BlockedSource(Mutex<mpsc::Receiver<()>>);

impl ByteSource for BlockedSource {
    fn open(&self) -> io::Result<(Box<dyn io::Read + Send>, u64)> {
        self.0.lock().unwrap().recv().unwrap_err();
        Err(io::Error::other("stuck until now"))
    }

    fn describe(&self) -> String {
        "a source that is stuck".to_owned()
    }
}

#[tokio::test]
async fn blocked_upload_times_out_and_prevents_a_second() {
    let host = test_node();
    let (release, blocked) = mpsc::channel();
    let source = Arc::new(BlockedSource(Mutex::new(blocked)));
    let limit = Duration::from_millis(50);
    let upload = || host.upload_volume("v", VolumeFormat::Raw, source.clone(), None, limit);
    let first = upload().await;
    assert!(matches!(first, Err(HypervisorError::TimedOut { .. })), "{first:?}");
    let second = upload().await;
    assert!(matches!(second, Err(HypervisorError::Busy { .. })), "{second:?}");
    assert_eq!(host.volume("v").await, Ok(None), "other calls are not held up");
    drop(release);
    // Another upload can start once the blocked one has ended.
    let ended = async {
        while !matches!(upload().await, Err(HypervisorError::UploadSource { .. })) {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), ended).await.unwrap();
}
