//! A simulated guest on an in-memory host, with a client.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use seedbed_guest_agent::simulated::{Identity, SimulatedGuest};
use seedbed_guest_agent::{Guest, Sleep};
use seedbed_hypervisor::in_memory::{GuestRuntime, InMemoryHypervisor};
use seedbed_hypervisor::{Boot, DomainSpec, DomainType, HostInfo, Hypervisor, Owner};
use serde_json::{Value, json};
use uuid::Uuid;

pub const NAME: &str = "default.m";
const NOW: Duration = Duration::from_secs(1_767_225_601);

/// The value that the guest agent returns, or its error message.
type Response = Result<Value, String>;

/// A single guest, whose agent responds while its domain is running.
struct One {
    os: Mutex<SimulatedGuest>,
    boots: Mutex<u32>,
    on: Mutex<bool>,
    sent: Mutex<Vec<Value>>,
    /// Predefined responses by command, which replace the simulated ones.
    responses: Mutex<HashMap<String, Vec<Response>>>,
}

impl GuestRuntime for One {
    fn powered_on(&self, _: &DomainSpec) {
        let mut boots = self.boots.lock().unwrap();
        *boots += 1;
        self.os.lock().unwrap().reboot(boots.to_string());
        *self.on.lock().unwrap() = true;
    }

    fn powered_off(&self, _: &str) {
        *self.on.lock().unwrap() = false;
    }

    fn is_agent_connected(&self, _: &str) -> bool {
        *self.on.lock().unwrap()
    }

    fn agent_command(&self, _: &str, command: &str) -> Result<String, String> {
        let sent: Value = serde_json::from_str(command).unwrap();
        let name = sent["execute"].as_str().unwrap().to_owned();
        self.sent.lock().unwrap().push(sent);
        if let Some(responses) = self.responses.lock().unwrap().get_mut(&name) {
            let response = if responses.len() > 1 { responses.remove(0) } else { responses[0].clone() };
            return response.map(|value| json!({ "return": value }).to_string());
        }
        self.os.lock().unwrap().agent_command(command, NOW)
    }
}

/// Returns immediately.
pub struct NoSleep;

#[async_trait]
impl Sleep for NoSleep {
    async fn sleep(&self, _: Duration) {}
}

pub struct Setting {
    pub host: Arc<InMemoryHypervisor>,
    one: Arc<One>,
    pub owner: Owner,
    pub guest: Guest,
}

impl Setting {
    pub async fn new() -> Self {
        let identity = Identity {
            os: "Debian GNU/Linux 13".to_owned(),
            kernel: "6.12".to_owned(),
            mac: "52:54:00:00:00:01".to_owned(),
            address: Some([10, 64, 0, 10].into()),
        };
        let one = Arc::new(One {
            os: Mutex::new(SimulatedGuest::new(identity, "0")),
            boots: Mutex::new(0),
            on: Mutex::new(false),
            sent: Mutex::default(),
            responses: Mutex::default(),
        });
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
        let host = Arc::new(InMemoryHypervisor::new(facts, one.clone()));
        let owner = Owner {
            seed_uid: None,
            namespace: "default".to_owned(),
            cluster: "demo".to_owned(),
            cluster_uid: "c".to_owned(),
            machine: Some("m".to_owned()),
            machine_uid: Some("m".to_owned()),
        };
        let spec = DomainSpec {
            name: NAME.to_owned(),
            uuid: Uuid::nil(),
            owner: owner.clone(),
            spec_hash: "1".to_owned(),
            cpus: 1,
            memory_bytes: 1 << 30,
            domain_type: DomainType::Kvm,
            boot: Boot::Disk,
            disks: Vec::new(),
            nics: Vec::new(),
            shares: Vec::new(),
            saved_memory: None,
        };
        host.define_domain(&spec).await.unwrap();
        host.start_domain(NAME, &owner).await.unwrap();
        let guest = Guest::new(host.clone(), NAME, owner.clone(), Arc::new(NoSleep));
        Self { host, one, owner, guest }
    }

    pub fn os(&self) -> MutexGuard<'_, SimulatedGuest> {
        self.one.os.lock().unwrap()
    }

    /// Returns the agent commands that were sent since the last call.
    pub fn take_sent(&self) -> Vec<Value> {
        std::mem::take(&mut *self.one.sent.lock().unwrap())
    }

    /// Makes the agent respond to a command with these responses, one after the other. The last one is
    /// repeated.
    pub fn respond(&self, command: &str, responses: &[Response]) {
        self.one.responses.lock().unwrap().insert(command.to_owned(), responses.to_vec());
    }

    pub async fn power_cycle(&self) {
        self.host.destroy_domain(NAME, &self.owner).await.unwrap();
        assert!(self.guest.ping().await.unwrap_err().agent_unresponsive());
        self.host.start_domain(NAME, &self.owner).await.unwrap();
    }
}
