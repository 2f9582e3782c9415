//! The machine of a test, with its network and volumes.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use seedbed_guest_agent::{Guest, TokioSleep};
use seedbed_hypervisor::libvirt::{Libvirt, LibvirtConfig, Limits};
use seedbed_hypervisor::{
    Boot, ByteSource, DiskSpec, DomainSpec, DomainType, Hypervisor, NetworkSpec, NicSpec, Owner, Reservation,
    VolumeFormat, VolumeSpec, WildcardDomain,
};
use uuid::Uuid;

const MAC: &str = "52:54:00:5e:ed:0a";
pub const ADDRESS: &str = "10.203.18.10";
pub const INGRESS_ADDRESS: &str = "10.203.18.205";
/// An upload to an emulated host takes minutes.
pub const LIMIT: Duration = Duration::from_mins(20);

#[derive(Debug)]
pub struct LocalFile(pub PathBuf);

impl ByteSource for LocalFile {
    fn open(&self) -> io::Result<(Box<dyn Read + Send>, u64)> {
        let file = File::open(&self.0)?;
        let length = file.metadata()?.len();
        Ok((Box::new(file), length))
    }

    fn describe(&self) -> String {
        self.0.display().to_string()
    }
}

pub struct Made {
    pub host: Arc<Libvirt>,
    pub owner: Owner,
    network: NetworkSpec,
    pub domain: DomainSpec,
    pub volumes: Vec<String>,
}

impl Made {
    /// Describes the machine of the test process with this ID.
    pub fn plan(process: u32) -> Option<Self> {
        let uri = std::env::var("SEEDBED_LIBVIRT_URI").ok()?;
        let pool = std::env::var("SEEDBED_LIBVIRT_POOL").unwrap_or_else(|_| "default".to_owned());
        let (domain_type, root_format) = match std::env::var("SEEDBED_LIBVIRT_DOMAIN_TYPE").as_deref() {
            Ok("kvm") => (DomainType::Kvm, VolumeFormat::Qcow2),
            Ok("lxc") => (DomainType::Lxc, VolumeFormat::Raw),
            _ => (DomainType::Qemu, VolumeFormat::Qcow2),
        };
        let prefix = format!("guest-test-{process}");
        let owner = Owner {
            seed_uid: None,
            namespace: "test".to_owned(),
            cluster: prefix.clone(),
            cluster_uid: prefix.clone(),
            machine: Some("node".to_owned()),
            machine_uid: Some(format!("{prefix}-node")),
        };
        let volumes =
            ["base", "kernel", "initrd", "disk", "upgrade"].map(|name| format!("{prefix}.{name}")).to_vec();
        Some(Self {
            host: Arc::new(Libvirt::start(LibvirtConfig { uri, pool, limits: Limits::default() }).unwrap()),
            network: NetworkSpec {
                name: prefix.clone(),
                bridge: "sb-guest-test".to_owned(),
                cidr: "10.203.18.0/24".parse().unwrap(),
                dns_domain: "guest.seedbed".to_owned(),
                routed_through: None,
                wildcard_domains: vec![WildcardDomain {
                    is_exact: false,
                    name: "guest.seedbed.test".to_owned(),
                    address: INGRESS_ADDRESS.parse().unwrap(),
                }],
                reservations: vec![],
                owner: owner.clone(),
                records: BTreeSet::new(),
            },
            domain: DomainSpec {
                name: format!("{prefix}.node"),
                uuid: Uuid::new_v5(&Uuid::NAMESPACE_URL, prefix.as_bytes()),
                owner: owner.clone(),
                spec_hash: "1".to_owned(),
                cpus: 2,
                memory_bytes: 1 << 30,
                domain_type,
                boot: Boot::Direct {
                    kernel: volumes[1].clone(),
                    initrd: volumes[2].clone(),
                    arguments: "root=/dev/vda rw console=ttyS0 net.ifnames=0 no_timer_check panic=10 quiet"
                        .to_owned(),
                },
                disks: vec![DiskSpec {
                    volume: volumes[3].clone(),
                    format: root_format,
                    read_only: false,
                    serial: None,
                }],
                nics: vec![NicSpec { network: prefix, mac: MAC.to_owned() }],
                shares: Vec::new(),
                saved_memory: None,
            },
            owner,
            volumes,
        })
    }

    pub fn guest(&self) -> Guest {
        Guest::new(self.host.clone(), &self.domain.name, self.owner.clone(), Arc::new(TokioSleep))
    }

    async fn make(&self, release: &Path) {
        let host = &self.host;
        // libvirt probes QEMU at the first connection, which takes long on a busy machine.
        let deadline = Instant::now() + Duration::from_mins(3);
        while let Err(error) = host.host().await {
            assert!(error.host_unreachable() && Instant::now() < deadline, "{error}");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        host.ensure_network(&self.network).await.unwrap();
        let reservation =
            Reservation { mac: MAC.to_owned(), ip: ADDRESS.parse().unwrap(), hostname: "node".to_owned() };
        host.reserve_address(&self.network.name, &self.owner, &reservation).await.unwrap();
        let files = [
            ("disk.qcow2", VolumeFormat::Qcow2),
            ("vmlinuz", VolumeFormat::Raw),
            ("initrd", VolumeFormat::Raw),
        ];
        for ((file, format), volume) in files.into_iter().zip(&self.volumes) {
            let source = Arc::new(LocalFile(release.join(file)));
            host.upload_volume(volume, format, source, None, LIMIT).await.unwrap();
        }
        let overlay = VolumeSpec {
            name: self.volumes[3].clone(),
            capacity_bytes: 20 << 30,
            format: self.domain.disks[0].format,
            backing: Some(self.volumes[0].clone()),
        };
        host.create_volume(&overlay).await.unwrap();
        host.define_domain(&self.domain).await.unwrap();
        host.start_domain(&self.domain.name, &self.owner).await.unwrap();
    }

    async fn remove(&self) {
        self.host.destroy_domain(&self.domain.name, &self.owner).await.unwrap();
        self.host.undefine_domain(&self.domain.name, &self.owner).await.unwrap();
        for volume in self.volumes.iter().rev() {
            self.host.delete_volume(volume).await.unwrap();
        }
        self.host.delete_network(&self.network.name, &self.owner).await.unwrap();
    }

    /// Returns the names of the test's objects that still exist.
    async fn left(&self) -> Vec<String> {
        let inventory = self.host.inventory().await.unwrap();
        let domains = inventory.domains.into_iter().map(|domain| domain.name);
        let networks = inventory.networks.into_iter().map(|network| network.name);
        let volumes = inventory.volumes.into_iter().map(|volume| volume.name);
        let all = domains.chain(networks).chain(volumes);
        all.filter(|name| name.starts_with(&self.network.name)).collect()
    }
}

/// Starts a machine, runs the test with it and the directory of its release, and deletes it.
pub async fn with_machine<F: Future<Output = ()> + Send>(
    test: impl FnOnce(Arc<Made>, PathBuf) -> F + Send + 'static,
) {
    let (Some(made), Ok(release)) = (Made::plan(std::process::id()), std::env::var("SEEDBED_RELEASE")) else {
        println!("not run: SEEDBED_LIBVIRT_URI or SEEDBED_RELEASE is not set");
        return;
    };
    let made = Arc::new(made);
    let under_test = Arc::clone(&made);
    // A separate task, so that the objects are deleted even if the test fails.
    let result = tokio::spawn(async move {
        under_test.make(Path::new(&release)).await;
        test(under_test, release.into()).await;
    })
    .await;
    made.remove().await;
    result.unwrap();
    assert_eq!(made.left().await, Vec::<String>::new());
}
