//! A host with a control plane and a worker, and a clock that the test advances.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use jiff::{SignedDuration, Timestamp};
use seedbed_guest_agent::{Guest, GuestFile, JobState, Sleep, StartOutcome};
use seedbed_guest_jobs::upgrade::{DISK_SERIAL, JobInput, UpgradeJob, render, set_emulated_version};
use seedbed_hypervisor::in_memory::InMemoryHypervisor;
use seedbed_hypervisor::{
    AttachedDisk, Boot, DomainSpec, DomainType, HostInfo, Hypervisor, Owner, VolumeFormat, VolumeInfo,
};
use seedbed_simulated_apiserver::{ApiServer, Subresource};
use seedbed_simulated_machines::{SimulatedMachines, Timers, Timing};
use serde_json::{Value, json};
use uuid::Uuid;

pub const FROM: &str = "v1.35.4";
pub const TO: &str = "v1.36.3";
pub const CP: &str = "cp";
pub const WORKER: &str = "worker";
pub const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 64, 0, 10);
/// Longer than any job, in seconds.
pub const LONG: u64 = 60;

const INIT: &str = "kind: InitConfiguration\nlocalAPIEndpoint:\n  advertiseAddress: 10.64.0.10\nbootstrapTokens:\n- token: abcdef.0123456789abcdef\nnodeRegistration:\n  name: cp\n---\nkind: ClusterConfiguration\ncontrolPlaneEndpoint: 10.64.0.10:6443\nkubernetesVersion: v1.35.4\n";
const DISCOVERY: &str = "clusters:\n- cluster:\n    server: https://10.64.0.10:6443\n    certificate-authority-data: Q0E=\nusers:\n- user:\n    token: abcdef.0123456789abcdef\n";

type Work = Box<dyn FnOnce() + Send>;
/// The number of timers so far, and the pending timers by time and number. Timers with the same time run in the order
/// of their creation.
type Waiting = (u64, BTreeMap<(Duration, u64), Work>);

/// A manual clock.
#[derive(Default)]
pub struct Clock {
    elapsed: Mutex<Duration>,
    waiting: Mutex<Waiting>,
}

impl Clock {
    pub fn advance(&self, by: Duration) {
        let end = *self.elapsed.lock().unwrap() + by;
        loop {
            let next = {
                let mut waiting = self.waiting.lock().unwrap();
                let due = waiting.1.first_entry().filter(|first| first.key().0 <= end);
                due.map(std::collections::btree_map::OccupiedEntry::remove_entry)
            };
            let Some(((at, _), work)) = next else { break };
            *self.elapsed.lock().unwrap() = at;
            work();
        }
        *self.elapsed.lock().unwrap() = end;
    }
}

impl Timers for Clock {
    fn now(&self) -> Timestamp {
        let elapsed = SignedDuration::try_from(*self.elapsed.lock().unwrap()).unwrap();
        Timestamp::from_second(1_800_000_000).unwrap() + elapsed
    }

    fn after(&self, delay: Duration, work: Work) {
        let at = *self.elapsed.lock().unwrap() + delay;
        let mut waiting = self.waiting.lock().unwrap();
        waiting.0 += 1;
        let number = waiting.0;
        waiting.1.insert((at, number), work);
    }
}

struct NoPause;

#[async_trait]
impl Sleep for NoPause {
    async fn sleep(&self, _: Duration) {}
}

pub struct Fixture {
    pub clock: Arc<Clock>,
    pub machines: SimulatedMachines,
    host: Arc<InMemoryHypervisor>,
    tokens: AtomicU32,
}

impl Fixture {
    /// Creates machines that have booted but belong to no cluster.
    pub async fn bare(names: &[&str]) -> Self {
        let clock = Arc::new(Clock::default());
        let machines = SimulatedMachines::new(Timing::default(), clock.clone());
        let facts = HostInfo {
            hostname: "simulated".to_owned(),
            hypervisor_version: "simulated".to_owned(),
            manager_version: "simulated".to_owned(),
            cpus: 8,
            memory_bytes: 64 << 30,
            pool_capacity_bytes: 1 << 40,
            pool_available_bytes: 1 << 40,
            disk_copies: seedbed_hypervisor::CopyMethod::Overlay,
        };
        let host = Arc::new(InMemoryHypervisor::new(facts, Arc::new(machines.clone())));
        machines.set_host(&host);
        let fixture = Self { clock, machines, host, tokens: AtomicU32::new(0) };
        for name in names {
            fixture.host.define_domain(&domain(name)).await.unwrap();
            fixture.set_power(name, true).await;
        }
        fixture.advance(LONG);
        fixture
    }

    /// Creates a cluster with a control plane and a worker.
    pub async fn new() -> Self {
        Self::bare(&[CP, WORKER]).await.with_cluster().await
    }

    pub async fn with_cluster(self) -> Self {
        let files = [("/etc/kubernetes/pki/ca.crt", "CA"), ("/etc/kubernetes/kubeadm.yaml", INIT)];
        self.bootstrap(CP, "init", &files).await;
        self.join(WORKER).await;
        self
    }

    pub async fn join(&self, name: &str) {
        let document = format!(
            "kind: JoinConfiguration\ndiscovery:\n  file:\n    kubeConfigPath: /etc/kubernetes/discovery.conf\nnodeRegistration:\n  name: {name}\n"
        );
        let files = [
            ("/etc/kubernetes/discovery.conf", DISCOVERY),
            ("/etc/kubernetes/kubeadm.yaml", document.as_str()),
        ];
        self.bootstrap(name, "join", &files).await;
    }

    async fn bootstrap(&self, name: &str, token: &str, files: &[(&str, &str)]) {
        let files = files.iter().map(|(path, content)| GuestFile {
            path: (*path).to_owned(),
            mode: 0o600,
            content: content.as_bytes().to_vec(),
        });
        let job = seedbed_guest_agent::Job {
            token: token.to_owned(),
            files: files.collect(),
            script: "kubeadm\n".to_owned(),
        };
        assert_eq!(self.guest(name).start(&job).await, Ok(StartOutcome::Started));
        self.advance(LONG);
        assert_eq!(self.state(name, token).await, JobState::Succeeded);
    }

    pub fn advance(&self, seconds: u64) {
        self.clock.advance(Duration::from_secs(seconds));
    }

    pub async fn set_power(&self, name: &str, on: bool) {
        if on {
            self.host.start_domain(name, &owner(name)).await.unwrap();
            self.attach(name).await;
        } else {
            self.host.destroy_domain(name, &owner(name)).await.unwrap();
        }
    }

    /// Attaches the upgrade disk until the machine stops.
    async fn attach(&self, name: &str) {
        let volume = VolumeInfo {
            name: "upgrade".to_owned(),
            capacity_bytes: 1 << 30,
            allocation_bytes: 1 << 30,
            complete: true,
        };
        self.host.put_volume("upgrade", Some(volume)).unwrap();
        let disk = AttachedDisk {
            volume: "upgrade".to_owned(),
            format: VolumeFormat::Qcow2,
            serial: DISK_SERIAL.to_owned(),
        };
        self.host.attach_disk(name, &owner(name), &disk).await.unwrap();
    }

    /// Detaches the upgrade disk.
    pub async fn detach(&self, name: &str) {
        self.host.detach_disk(name, &owner(name), DISK_SERIAL).await.unwrap();
    }

    /// Cuts the power, restores it and waits until the machine is up.
    pub async fn power_cut(&self, name: &str) {
        self.set_power(name, false).await;
        self.set_power(name, true).await;
        self.advance(LONG);
    }

    fn guest(&self, name: &str) -> Guest {
        Guest::new(self.host.clone(), name, owner(name), Arc::new(NoPause))
    }

    pub async fn state(&self, name: &str, token: &str) -> JobState {
        self.guest(name).job_state(token, 1000).await.unwrap()
    }

    /// Starts a job of the upgrade `u` and returns its token.
    pub async fn start_job(&self, name: &str, job: UpgradeJob) -> String {
        self.start_job_of("u", name, job, &[]).await
    }

    pub async fn start_job_of(&self, upgrade: &str, name: &str, job: UpgradeJob, stop: &[&str]) -> String {
        let number = self.tokens.fetch_add(1, Ordering::SeqCst);
        let token = format!("t-{number}");
        let emulated = (job == UpgradeJob::ControlPlane).then(|| "1.35".to_owned());
        let configuration = job
            .changes_configuration()
            .then(|| set_emulated_version(&self.configuration(), emulated.as_deref()).unwrap());
        let rendered = render(&JobInput {
            job,
            token: token.clone(),
            upgrade: upgrade.to_owned(),
            from: FROM.to_owned(),
            to: TO.to_owned(),
            emulated,
            replaces_kubelet: true,
            has_emulated_processors: false,
            stop: stop.iter().map(|token| (*token).to_owned()).collect(),
            configuration,
        })
        .unwrap();
        let job =
            seedbed_guest_agent::Job { token: token.clone(), files: rendered.files, script: rendered.script };
        assert_eq!(self.guest(name).start(&job).await, Ok(StartOutcome::Started));
        token
    }

    /// Runs a job and returns its final state.
    pub async fn run(&self, name: &str, job: UpgradeJob) -> JobState {
        let token = self.start_job(name, job).await;
        self.advance(LONG);
        self.state(name, &token).await
    }

    /// Runs jobs that must succeed.
    pub async fn run_all(&self, jobs: &[(&str, UpgradeJob)]) {
        for (name, job) in jobs {
            assert_eq!(self.run(name, *job).await, JobState::Succeeded, "{job:?} in {name}");
        }
    }

    /// Runs a job that must fail and returns its log.
    pub async fn run_failing(&self, name: &str, job: UpgradeJob) -> String {
        failed(self.run(name, job).await)
    }

    pub fn api(&self) -> ApiServer {
        self.machines.api(ADDRESS).expect("the API server answers")
    }

    pub fn version(&self) -> (String, Option<String>) {
        self.machines.control_plane_version(ADDRESS).expect("the API server answers")
    }

    pub fn get(&self, plural: &str, namespace: &str, name: &str) -> Option<Value> {
        self.api().with(|store| {
            let kind = store.kinds().by_plural(plural).cloned().unwrap();
            store.get(&kind, namespace, name).ok().cloned()
        })
    }

    pub fn configuration(&self) -> String {
        let config_map = self.get("configmaps", "kube-system", "kubeadm-config").unwrap();
        config_map["data"]["ClusterConfiguration"].as_str().unwrap().to_owned()
    }

    pub fn image(&self, component: &str) -> String {
        let pod = self.get("pods", "kube-system", &format!("{component}-{CP}")).unwrap();
        pod["spec"]["containers"][0]["image"].as_str().unwrap().to_owned()
    }

    pub fn is_ready(&self, node: &str) -> bool {
        let node = self.get("nodes", "", node).unwrap();
        node["status"]["conditions"][0]["status"] == "True"
    }

    /// Creates a user's object, which must never get lost.
    pub fn create_object(&self) {
        let now = self.clock.now();
        self.api().with(|store| {
            let kind = store.kinds().by_plural("configmaps").cloned().unwrap();
            let object = json!({"metadata": {"name": "mine"}, "data": {"a": "b"}});
            store.create(&kind, "default", object, now).unwrap();
            let patch = json!({"data": {"a": "c"}});
            store.merge(&kind, "default", "mine", &patch, Subresource::Main).unwrap();
        });
    }

    /// Creates an object that is not in the snapshot.
    pub fn create_later_object(&self) {
        let now = self.clock.now();
        self.api().with(|store| {
            let kind = store.kinds().by_plural("configmaps").cloned().unwrap();
            let object = json!({"metadata": {"name": "later"}});
            store.create(&kind, "default", object, now).unwrap();
        });
    }

    pub fn has_object(&self) -> bool {
        self.get("configmaps", "default", "mine").is_some_and(|object| object["data"]["a"] == "c")
    }
}

/// Returns the log of a failed job.
pub fn failed(state: JobState) -> String {
    match state {
        JobState::Failed { log_tail, .. } => log_tail,
        other => panic!("found {other:?}, expected a failed job"),
    }
}

fn owner(name: &str) -> Owner {
    Owner {
        seed_uid: None,
        namespace: "default".to_owned(),
        cluster: "demo".to_owned(),
        cluster_uid: "c".to_owned(),
        machine: Some(name.to_owned()),
        machine_uid: Some(name.to_owned()),
    }
}

fn domain(name: &str) -> DomainSpec {
    DomainSpec {
        name: name.to_owned(),
        uuid: Uuid::new_v5(&Uuid::NAMESPACE_OID, name.as_bytes()),
        owner: owner(name),
        spec_hash: "1".to_owned(),
        cpus: 1,
        memory_bytes: 1 << 30,
        domain_type: DomainType::Kvm,
        boot: Boot::Disk,
        disks: Vec::new(),
        nics: Vec::new(),
        shares: Vec::new(),
        saved_memory: None,
    }
}
