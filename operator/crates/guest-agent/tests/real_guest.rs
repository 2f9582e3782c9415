//! Tests jobs in a real guest: creates it, interrupts it in several ways, and deletes it.
//!
//! Requires `SEEDBED_LIBVIRT_URI` and `SEEDBED_RELEASE`, a directory with `disk.qcow2`, `vmlinuz`, `initrd`
//! and `upgrade.qcow2`. Optional variables: `SEEDBED_LIBVIRT_POOL`, `SEEDBED_LIBVIRT_DOMAIN_TYPE` (`kvm`,
//! `qemu` or `lxc`), and `SEEDBED_LIBVIRT_RESTART`, a command that kills the libvirt daemon and starts it
//! again after some seconds.

// Helpers may panic: this fails the test that calls them.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout)]

use std::collections::BTreeSet;
use std::fs::File;
use std::future::Future;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use seedbed_guest_agent::{
    Guest, GuestCommand, GuestError, GuestFile, Job, JobState, StartOutcome, TokioSleep,
};
use seedbed_hypervisor::libvirt::{Libvirt, LibvirtConfig, Limits};
use seedbed_hypervisor::{
    AttachedDisk, Boot, ByteSource, DiskSpec, DomainSpec, DomainType, Hypervisor, NetworkSpec, NicSpec,
    Owner, Reservation, VolumeFormat, VolumeSpec, WildcardDomain,
};
use uuid::Uuid;

const MAC: &str = "52:54:00:5e:ed:0a";
const ADDRESS: &str = "10.203.18.10";
const INGRESS_ADDRESS: &str = "10.203.18.205";
/// An upload to an emulated host takes minutes.
const LIMIT: Duration = Duration::from_mins(20);

/// Runs a static pod without an API server and waits until its container is running.
const POD: &str = r#"set -euo pipefail
image=$(ctr --namespace k8s.io images ls -q | grep /kube-proxy: | head -n 1)
mkdir -p /run/pod
cat >/run/pod/pod.yaml <<END
apiVersion: v1
kind: Pod
metadata: {name: test}
spec:
  hostNetwork: true
  containers: [{name: test, image: $image, imagePullPolicy: Never, command: [/usr/bin/busybox, sleep, "10000"]}]
END
cat >/run/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
staticPodPath: /run/pod
enableServer: false
failSwapOn: false
failCgroupV1: false
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
END
systemctl start containerd
systemd-run --quiet --unit kubelet-alone --property Delegate=yes /usr/bin/kubelet --config /run/kubelet.yaml
until [ "$(ctr --namespace k8s.io tasks ls | grep -c RUNNING)" -ge 2 ]; do
  systemctl is-active --quiet kubelet-alone || { journalctl --unit kubelet-alone --no-pager | tail -n 20; exit 1; }
  sleep 1
done"#;

#[derive(Debug)]
struct LocalFile(PathBuf);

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

struct Made {
    host: Arc<Libvirt>,
    owner: Owner,
    network: NetworkSpec,
    domain: DomainSpec,
    volumes: Vec<String>,
}

impl Made {
    fn plan() -> Option<Self> {
        let uri = std::env::var("SEEDBED_LIBVIRT_URI").ok()?;
        let pool = std::env::var("SEEDBED_LIBVIRT_POOL").unwrap_or_else(|_| "default".to_owned());
        let (domain_type, root_format) = match std::env::var("SEEDBED_LIBVIRT_DOMAIN_TYPE").as_deref() {
            Ok("kvm") => (DomainType::Kvm, VolumeFormat::Qcow2),
            Ok("lxc") => (DomainType::Lxc, VolumeFormat::Raw),
            _ => (DomainType::Qemu, VolumeFormat::Qcow2),
        };
        let prefix = format!("guest-test-{}", std::process::id());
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
            },
            owner,
            volumes,
        })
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

#[tokio::test]
async fn real_guest_runs_jobs_and_is_deleted() {
    let (Some(made), Ok(release)) = (Made::plan(), std::env::var("SEEDBED_RELEASE")) else {
        println!("not run: SEEDBED_LIBVIRT_URI or SEEDBED_RELEASE is not set");
        return;
    };
    let made = Arc::new(made);
    let under_test = Arc::clone(&made);
    // A separate task, so that the objects are deleted even if the test fails.
    let result = tokio::spawn(async move {
        let begin = Instant::now();
        under_test.make(Path::new(&release)).await;
        step(begin, "uploaded, defined, started");
        let pause = Arc::new(TokioSleep);
        let guest =
            Guest::new(under_test.host.clone(), &under_test.domain.name, under_test.owner.clone(), pause);
        Check { begin, guest, made: under_test, release: release.into() }.all().await;
    })
    .await;
    made.remove().await;
    result.unwrap();
    assert_eq!(made.left().await, Vec::<String>::new());
}

fn step(begin: Instant, what: &str) {
    println!("{:7.1} s  {what}", begin.elapsed().as_secs_f32());
}

/// Polls until there is a result.
async fn until<T, F: Future<Output = Option<T>>>(what: &str, mut ask: impl FnMut() -> F) -> T {
    let begin = Instant::now();
    loop {
        if let Some(answer) = ask().await {
            return answer;
        }
        assert!(begin.elapsed() < LIMIT, "{what}: not within {} s", LIMIT.as_secs());
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

fn job(token: &str, script: &str) -> Job {
    Job { token: token.to_owned(), files: Vec::new(), script: script.to_owned() }
}

/// Returns a job that runs until the file /run/go exists, and its expected state.
fn waiting_job() -> (Job, JobState) {
    let job = job("running", "echo 'seedbed: phase wait'\nuntil [ -e /run/go ]; do sleep 1; done");
    let state =
        JobState::Running { phase: Some("wait".to_owned()), log_tail: "seedbed: phase wait".to_owned() };
    (job, state)
}

struct Check {
    begin: Instant,
    guest: Guest,
    made: Arc<Made>,
    release: PathBuf,
}

impl Check {
    async fn all(&self) {
        self.agent_command().await;
        step(self.begin, "the agent answers");
        self.agent_is_connected().await;
        self.job_succeeds().await;
        step(self.begin, "a job succeeded");
        self.reserved_address().await;
        step(self.begin, "the reserved address is there");
        self.job_fails().await;
        step(self.begin, "a job failed as it should");
        if self.made.domain.domain_type == DomainType::Lxc {
            self.memory_is_limited().await;
            step(self.begin, "a process that took more memory than the machine has was killed");
            self.unread_console_blocks_nobody().await;
        }
        self.upgrade_disk().await;
        step(self.begin, "the upgrade disk was attached, read, detached and attached again");
        self.job_runs().await;
        self.pod().await;
        step(self.begin, "a pod runs");
        if let Ok(restart) = std::env::var("SEEDBED_LIBVIRT_RESTART") {
            self.daemon_is_lost(&restart).await;
            step(self.begin, "the daemon was killed and came back");
        }
        self.power_cut().await;
        step(self.begin, "back after a power cut");
    }

    async fn agent_command(&self) {
        until("the agent's answer", || async { self.guest.ping().await.ok() }).await;
    }

    async fn shell(&self, script: &str) -> String {
        self.try_shell(script).await.unwrap()
    }

    async fn try_shell(&self, script: &str) -> Result<String, GuestError> {
        let exec = GuestCommand {
            description: "a shell script".to_owned(),
            path: "/bin/sh".to_owned(),
            arguments: vec!["-c".to_owned(), script.to_owned()],
            input: Vec::new(),
            timeout: LIMIT,
        };
        let output = self.guest.exec(&exec).await?;
        Ok(String::from_utf8(output.stdout).unwrap().trim().to_owned())
    }

    async fn ended(&self, token: &str) -> JobState {
        until("the job's end", || async {
            let state = self.guest.job_state(token, 500).await.unwrap();
            (!matches!(state, JobState::Running { .. })).then_some(state)
        })
        .await
    }

    async fn agent_is_connected(&self) {
        let domain = self.made.host.domain(&self.made.domain.name).await.unwrap().unwrap();
        // libvirt does not know the guest agents of container machines.
        let is_container = self.made.domain.domain_type == DomainType::Lxc;
        assert_eq!(domain.agent_connected, (!is_container).then_some(true));
    }

    async fn job_succeeds(&self) {
        let network = "[Match]\nName=eth0\n[Network]\nDHCP=ipv4\n";
        let script = "set -euo pipefail\necho 'seedbed: phase network'\nsystemctl restart systemd-networkd\n\
                      [ \"$HOME\" = /root ]\nwc -c </etc/test/secret/key";
        let file = |path: &str, mode, content: &str| GuestFile {
            path: path.to_owned(),
            mode,
            content: content.into(),
        };
        let files = vec![
            file("/etc/systemd/network/10-test.network", 0o644, network),
            file("/etc/test/secret/key", 0o600, "hidden"),
            file("/lib/test/file", 0o644, "below a link"),
            file("/var/lib/test/large", 0o640, &"0123456789abcdef".repeat(1 << 17)),
        ];
        let job = Job { files, ..job("first", script) };
        let folders = "stat -c '%n %a %u %F' / /etc /etc/systemd /run /lib";
        let before = self.shell(folders).await;
        assert_eq!(self.guest.job_state("first", 500).await, Ok(JobState::NotStarted));
        assert_eq!(self.guest.job_log("first", 500).await, Ok(None));
        let asked = Instant::now();
        assert_eq!(self.guest.start(&job).await, Ok(StartOutcome::Started));
        println!("start of a job with a file of 2 MiB: {} ms", asked.elapsed().as_millis());
        assert_eq!(self.guest.start(&job).await, Ok(StartOutcome::AlreadyStarted));
        assert_eq!(self.ended("first").await, JobState::Succeeded);
        assert_eq!(self.guest.start(&job).await, Ok(StartOutcome::AlreadyStarted));
        assert_eq!(self.guest.job_log("first", 500).await.unwrap().unwrap(), "seedbed: phase network\n6");
        let made = self
            .shell("cd /etc/test; stat -c '%a %u' . secret secret/key /usr/lib/test/file; stat -c '%a %s' /var/lib/test/large")
            .await;
        assert_eq!(made, "755 0\n755 0\n600 0\n644 0\n640 2097152");
        assert_eq!(self.shell(folders).await, before, "what was there is as it was");
        assert_eq!(self.shell("ls /run/seedbed").await, "", "what came with the job is removed at its end");
    }

    async fn reserved_address(&self) {
        until("the reserved address", || async {
            let addresses = self.shell("ip -4 -oneline address show dev eth0").await;
            addresses.contains(&format!(" {ADDRESS}/")).then_some(())
        })
        .await;
        for (name, address) in [
            ("node.guest.seedbed", ADDRESS),
            ("web.guest.seedbed.test", INGRESS_ADDRESS),
            ("a.b.guest.seedbed.test", INGRESS_ADDRESS),
        ] {
            let found = self.shell(&format!("resolvectl query {name} | head -1")).await;
            assert!(found.contains(address), "{found}");
        }
        let query = "resolvectl query --type=AAAA web.guest.seedbed.test 2>&1 || true";
        let ipv6 = self.shell(query).await;
        assert!(ipv6.contains("does not have any RR of the requested type"), "{ipv6}");
        let missing = self.shell("resolvectl query missing 2>&1 || true").await;
        assert!(
            !missing.contains(INGRESS_ADDRESS),
            "a short name was found in the wildcard domain: {missing}"
        );
    }

    async fn job_fails(&self) {
        let asked = Instant::now();
        self.guest.start(&job("failing", "echo 'seedbed: phase one'\necho bad >&2\nexit 7")).await.unwrap();
        println!("start of a small job: {} ms", asked.elapsed().as_millis());
        let log_tail = "seedbed: phase one\nbad".to_owned();
        assert_eq!(
            self.ended("failing").await,
            JobState::Failed { exit_code: 7, phase: Some("one".to_owned()), log_tail }
        );
    }

    /// `tail` buffers its input until a line ends. By default, systemd would stop the whole unit, which
    /// belongs to the guest agent.
    async fn memory_is_limited(&self) {
        let unit = "systemd-run --quiet --property OOMPolicy=continue";
        self.shell(&format!("{unit} /bin/sh -c 'tail /dev/zero >/dev/null 2>&1; echo $? >/run/status'"))
            .await;
        // Before the kernel kills the process, it takes the memory of all programs, and the agent may not respond.
        let status = until("the end of the process", || async {
            self.try_shell("cat /run/status").await.ok().filter(|status| !status.is_empty())
        })
        .await;
        assert_eq!(status, "137", "exit status of a process that was killed");
    }

    /// Writes more to the console than any buffer holds. systemd and the journal write there, too.
    async fn unread_console_blocks_nobody(&self) {
        let status = self.shell("timeout 20 head -c 1000000 /dev/zero >/dev/console; echo $?").await;
        assert_eq!(status, "0", "exit status after 1 MB of output");
    }

    async fn attached(&self) -> Vec<String> {
        let domain = self.made.host.domain(&self.made.domain.name).await.unwrap();
        domain.unwrap().hotplugged_disks
    }

    async fn upgrade_disk(&self) {
        let (host, name, owner) = (&self.made.host, &self.made.domain.name, &self.made.owner);
        let disk = AttachedDisk {
            volume: self.made.volumes[4].clone(),
            format: VolumeFormat::Qcow2,
            serial: "seedbed-upgrade".to_owned(),
        };
        let source = Arc::new(LocalFile(self.release.join("upgrade.qcow2")));
        host.upload_volume(&disk.volume, disk.format, source, None, LIMIT).await.unwrap();
        let device = "/dev/disk/by-id/virtio-seedbed-upgrade";
        let is_there = || async { self.shell(&format!("[ -e {device} ] && echo yes || echo no")).await };
        for again in [false, true] {
            let asked = Instant::now();
            host.attach_disk(name, owner, &disk).await.unwrap();
            host.attach_disk(name, owner, &disk).await.unwrap();
            until("the attached disk", || async { (is_there().await == "yes").then_some(()) }).await;
            println!("an attached disk was seen after {} ms", asked.elapsed().as_millis());
            let found = self
                .shell(&format!(
                    "exec 2>&1; mkdir -p /mnt/upgrade && mount -o ro {device} /mnt/upgrade && cd /mnt/upgrade && ls bin && bin/kubelet --version \
                     && [ $(ls images | wc -l) = $(wc -l <images.txt) ] && blkid -o value -s LABEL {device} && cd / && umount /mnt/upgrade"
                ))
                .await;
            println!("{}", found.replace('\n', " "));
            assert!(found.starts_with("etcdctl\netcdutl\nkubeadm\nkubectl\nkubelet\n"), "{found}");
            assert!(found.ends_with("\nseedbed-upgrade"), "{found}");
            if again {
                break;
            }
            let asked = Instant::now();
            host.detach_disk(name, owner, &disk.serial).await.unwrap();
            println!("the disk was detached after {} ms", asked.elapsed().as_millis());
            host.detach_disk(name, owner, &disk.serial).await.unwrap();
            assert_eq!(self.attached().await, Vec::<String>::new());
            assert_eq!(is_there().await, "no");
        }
    }

    async fn job_runs(&self) {
        let (job, expected) = waiting_job();
        self.guest.start(&job).await.unwrap();
        until("the job's first line", || async {
            (self.guest.job_state("running", 500).await.unwrap() == expected).then_some(())
        })
        .await;
        for (what, log_bytes) in [("with its log", 500), ("without its log", 0)] {
            let asked = Instant::now();
            for _ in 0..10 {
                self.guest.job_state("running", log_bytes).await.unwrap();
            }
            println!("the status of a running job {what}: {} ms", asked.elapsed().as_millis() / 10);
        }
        let asked = Instant::now();
        for _ in 0..10 {
            self.shell("systemctl show -P ActiveState seedbed-running; tail -c 500 /var/lib/seedbed/jobs/running/log").await;
        }
        println!("the same by processes in the guest: {} ms", asked.elapsed().as_millis() / 10);
        let invalid = self.guest.job_state("../x", 0).await;
        assert!(matches!(invalid, Err(GuestError::Invalid { .. })), "{invalid:?}");
    }

    async fn pod(&self) {
        self.guest.start(&job("pod", POD)).await.unwrap();
        assert_eq!(self.ended("pod").await, JobState::Succeeded);
    }

    /// Runs the command that restarts the daemon. Until the daemon is back, the domain must not count as
    /// missing.
    async fn daemon_is_lost(&self, restart: &str) {
        let mut child = std::process::Command::new("bash").args(["-c", restart]).spawn().unwrap();
        let domain = &self.made.domain.name;
        let mut unavailable = 0;
        let begin = Instant::now();
        loop {
            assert!(begin.elapsed() < LIMIT, "the daemon did not come back");
            match self.made.host.domain(domain).await {
                Ok(found) => {
                    assert!(found.is_some(), "the domain counted as missing");
                    if unavailable > 0 && child.try_wait().unwrap().is_some() {
                        break;
                    }
                }
                Err(error) => {
                    assert!(error.outcome_unknown(), "{error:?}");
                    unavailable += 1;
                }
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        println!("{unavailable} calls found the host unreachable");
        self.agent_command().await;
        assert_eq!(self.guest.job_state("running", 500).await, Ok(waiting_job().1));
    }

    async fn power_cut(&self) {
        let (host, name, owner) = (&self.made.host, &self.made.domain.name, &self.made.owner);
        self.shell("sync").await;
        assert_eq!(self.attached().await, ["seedbed-upgrade"]);
        host.destroy_domain(name, owner).await.unwrap();
        let silent = self.guest.ping().await.unwrap_err();
        assert!(silent.agent_unresponsive() && silent.outcome_unknown(), "{silent:?}");
        host.start_domain(name, owner).await.unwrap();
        self.agent_command().await;
        assert_eq!(self.attached().await, Vec::<String>::new());
        assert_eq!(self.guest.start(&waiting_job().0).await, Ok(StartOutcome::AlreadyStarted));
        let state = self.guest.job_state("running", 500).await.unwrap();
        assert!(
            matches!(&state, JobState::Interrupted { phase: Some(phase), .. } if phase == "wait"),
            "{state:?}"
        );
        assert_eq!(self.guest.job_state("first", 500).await, Ok(JobState::Succeeded));
        let asked = Instant::now();
        self.guest.job_state("running", 500).await.unwrap();
        println!("the status of an interrupted job: {} ms", asked.elapsed().as_millis());
    }
}
