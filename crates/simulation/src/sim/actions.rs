//! Performs the actions of a schedule.

mod cluster_pools;
mod lifecycle;
mod volumes;

use std::time::Duration;

use jiff::SignedDuration;
use seedbed_hypervisor::{Boot, DomainSpec, DomainType, Owner};
use seedbed_simulated_apiserver::{Kind, Propagation};
use seedbed_simulated_machines::SimulatedMachines;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::convergence::has_ended;
use super::queries::{path, uid};
use super::schedule::{Action, CLUSTERS, POOLS};
use super::{NEWER, SimulationRun, UserObject, VERSION};
use crate::{Host, NAMESPACE, Operator, Rng, objects};

/// Target of upgrade plans. There is no release of this version, which every plan must report.
const UPGRADE: &str = "v1.36.0";

impl SimulationRun {
    /// Performs an action and logs it.
    pub(crate) fn perform(&mut self, action: &Action) {
        self.env.note(&format!("--- {action:?}"));
        self.execute(action);
        self.invariants.check_user_changes();
    }

    /// Ignores errors, because the API server may reject an action. Users see the rejection.
    #[allow(clippy::too_many_lines, reason = "one arm for each action")]
    fn execute(&mut self, action: &Action) {
        let env = &self.env;
        match action {
            Action::CreateCluster(cluster, host) => {
                let names: Vec<_> = env.hosts().keys().collect();
                let host = Rng::new(*host).choose(&names).map(|name| (*name).clone());
                let object =
                    objects::cluster(CLUSTERS[*cluster], &host.unwrap_or_default(), &env.settings().version);
                let _ = env.create(object);
            }
            Action::CreatePool(pool, replicas) => {
                let (name, cluster) = POOLS[*pool];
                let mut object = objects::pool(name, cluster, *replicas);
                if *pool == 0 {
                    object["spec"]["machine"]["extraDisks"] = json!([{"name": "data", "size": "1Gi"}]);
                }
                let _ = env.create(object);
            }
            Action::ScalePool(pool, replicas) => {
                let _ = env.patch_spec("NodePool", POOLS[*pool].0, &json!({"replicas": replicas}));
            }
            Action::ResizePool(pool, gib) => {
                // Another memory restarts the workers. With an odd size they get another disk too, which replaces them.
                let spec =
                    json!({"machine": {"memory": format!("{gib}Gi"), "disk": format!("{}Gi", 20 + gib % 2)}});
                let _ = env.patch_spec("NodePool", POOLS[*pool].0, &spec);
            }
            Action::SetUpgradeStrategy(pool, replace) => {
                let strategy = if *replace { "Replace" } else { "InPlace" };
                let _ = env.patch_spec("NodePool", POOLS[*pool].0, &json!({"upgradeStrategy": strategy}));
            }
            Action::ResizeControlPlane(cluster, gib) if !self.is_initialized(CLUSTERS[*cluster]) => {
                let spec = json!({"controlPlane": {"machine": {"memory": format!("{gib}Gi")}}});
                let _ = env.patch_spec("DevCluster", CLUSTERS[*cluster], &spec);
            }
            Action::ScaleControlPlane(cluster, replicas) => {
                let spec = json!({"controlPlane": {"replicas": replicas}});
                let _ = env.patch_spec("DevCluster", CLUSTERS[*cluster], &spec);
            }
            Action::SetHealthCheck(cluster, seconds) => {
                let spec =
                    json!({"machineHealthCheck": {"nodeNotReadySeconds": seconds, "maxUnhealthy": "100%"}});
                let _ = env.patch_spec("DevCluster", CLUSTERS[*cluster], &spec);
            }
            Action::RecoverEtcd(cluster) => {
                self.recover_etcd(&env.get("DevCluster", CLUSTERS[*cluster]).unwrap_or_default());
            }
            Action::SetPaused(cluster, paused) => {
                let _ = env.patch_spec("DevCluster", CLUSTERS[*cluster], &json!({"paused": paused}));
            }
            Action::SetDeletionPolicy(cluster, retain) => {
                let policy = if *retain { "Retain" } else { "Delete" };
                let _ = env.patch_spec("DevCluster", CLUSTERS[*cluster], &json!({"deletionPolicy": policy}));
            }
            Action::DeleteCluster(cluster, propagation) => {
                self.delete_as_user("DevCluster", CLUSTERS[*cluster], *propagation);
            }
            Action::DeletePool(pool, propagation) => {
                self.delete_as_user("NodePool", POOLS[*pool].0, *propagation);
            }
            Action::CreateUpgradePlan(cluster) => {
                let name = CLUSTERS[*cluster];
                let _ = env.create(objects::dry_run_upgrade(&format!("{name}-next"), name, UPGRADE));
            }
            Action::DeleteUpgradePlan(cluster) => {
                let _ = env.delete("ClusterUpgrade", &format!("{}-next", CLUSTERS[*cluster]));
            }
            Action::SetVersion(cluster, newer) => {
                let version = if *newer { NEWER } else { VERSION };
                let _ = env.patch_spec("DevCluster", CLUSTERS[*cluster], &json!({"version": version}));
            }
            Action::CreateUpgrade(cluster, soak) => {
                let name = CLUSTERS[*cluster];
                let mut object = objects::cluster_upgrade(&format!("{name}-by-hand"), name, NEWER);
                object["spec"]["soak"] = format!("{soak}s").into();
                let _ = env.create(object);
            }
            Action::CancelUpgrade(cluster, which) => {
                if let Some(name) = self.nth_upgrade(CLUSTERS[*cluster], *which) {
                    let _ = env.patch_spec("ClusterUpgrade", &name, &json!({"cancel": true}));
                }
            }
            Action::RestoreOnFailure(cluster, which) => self.restore_on_failure(CLUSTERS[*cluster], *which),
            Action::FailUpgrade(cluster) => self.fail_upgrade(CLUSTERS[*cluster]),
            Action::DamageSnapshot(cluster) => self.damage_snapshot(CLUSTERS[*cluster]),
            Action::DeleteUpgrade(cluster, which) => {
                if let Some(name) = self.nth_upgrade(CLUSTERS[*cluster], *which) {
                    self.delete_as_user("ClusterUpgrade", &name, Propagation::Background);
                }
            }
            Action::ClearStatus(cluster, which) => {
                if let Some(name) = self.nth_upgrade(CLUSTERS[*cluster], *which) {
                    let _ = env.clear_status("ClusterUpgrade", &name);
                }
            }
            Action::ClearAllStatuses(cluster) => self.clear_statuses(CLUSTERS[*cluster]),
            Action::DeleteJournal(cluster) => {
                let _ = env.delete("ConfigMap", &format!("{}-upgrade", CLUSTERS[*cluster]));
            }
            Action::DeleteMachine(which) => {
                if let Some(name) = self.nth_machine(*which) {
                    let _ = self.env.delete("DevMachine", &name);
                }
            }
            Action::SetPowerState(which, state) => {
                self.patch_machine(*which, &json!({"spec": {"powerState": state}}));
            }
            Action::SetNetwork(which, state) => {
                self.patch_machine(*which, &json!({"spec": {"network": state}}));
            }
            Action::RestartMachine(which, power_cut) => {
                let annotations =
                    json!({"seedbed.dev/restart": if *power_cut { "PowerCut" } else { "Clean" }});
                self.patch_machine(*which, &json!({"metadata": {"annotations": annotations}}));
            }
            // Without the controllers, the namespace would exist forever.
            Action::DeleteNamespace if env.settings().collects_garbage && !self.has_unprotected() => {
                env.delete_namespace();
            }
            Action::DeleteSecret(cluster, suffix) => self.delete_with_backup("Secret", *cluster, suffix),
            Action::DeleteAllocations(cluster) => {
                self.delete_with_backup("ConfigMap", *cluster, "allocations");
            }
            Action::CreateChildObject(cluster, number) => {
                self.create_child_object(CLUSTERS[*cluster], *number);
            }
            Action::RunPods(cluster, number) => self.run_pods(CLUSTERS[*cluster], *number),
            Action::Lifecycle(action) => self.execute_lifecycle(action),
            Action::ClusterPool(action) => self.execute_on_cluster_pools(action),
            Action::Volume(action) => {
                self.execute_on_volumes(*action);
            }
            Action::KillOperator => {
                if let Some(operator) = self.operators.first() {
                    operator.kill();
                }
            }
            Action::StartOperator if self.env.settings().election && self.operators.len() < 3 => {
                let another = self.env.start_operator();
                self.operators.push(another);
            }
            Action::StopOperator => {
                if let Some(operator) = self.operators.first() {
                    operator.ask_to_stop();
                }
            }
            Action::SuspendOperator(time) => {
                if let Some(operator) = self.operators.first() {
                    operator.suspend();
                    self.schedule_recovery(*time, Recovery::ResumeOperator(operator.name().to_owned()));
                }
            }
            Action::SetClock(seconds) => {
                self.invariants.set_clocks_differ();
                for operator in &self.operators {
                    operator.set_clock_ahead(SignedDuration::from_secs(*seconds));
                }
            }
            Action::AddFaultRule(rule) => self.fault_injector.add_rule(rule.clone()),
            Action::RefuseCalls(calls, code, time) => self.fault_injector.refuse(calls.clone(), *code, *time),
            Action::DelayWatches(kind, time) => self.fault_injector.delay_watches(kind, *time),
            Action::BreakWatches(kind) => self.fault_injector.break_watches(kind),
            Action::CompactHistory => self.env.api().with(seedbed_simulated_apiserver::Store::compact),
            Action::CreateForeignResource(which, cluster) => {
                self.create_foreign_resource(*which, CLUSTERS[*cluster]);
            }
            Action::DisconnectHost(which, time) => {
                let name = self.nth_host(*which).0.clone();
                self.env.set_disconnected(&name, true);
                self.schedule_recovery(*time, Recovery::ReconnectHost(name));
            }
            Action::RebootHost(which, networks) => self.nth_host(*which).1.simulated.reboot(*networks),
            Action::CutPower(which) => {
                self.with_domain(*which, |host, domain| host.simulated.cut_power(domain));
            }
            Action::LoseMachine(which) => {
                if let Some(name) = self.nth_machine(*which) {
                    self.lose_machine(&name);
                }
            }
            Action::LoseAllMachines(cluster) => {
                for machine in self.of_cluster("DevMachine", *cluster) {
                    self.lose_machine(super::queries::name(&machine));
                }
            }
            Action::CrashMachine(which) => {
                self.with_domain(*which, |host, domain| host.simulated.crash(domain));
            }
            Action::SuspendMachine(which, time) => {
                self.with_domain(*which, |host, domain| host.simulated.set_suspended(domain, true));
                self.schedule_domain_recovery(*which, *time, Recovery::ResumeMachine);
            }
            Action::StopAgent(which, time) => {
                self.with_domain(*which, |host, domain| host.machines.set_agent_unresponsive(domain, true));
                self.schedule_domain_recovery(*which, *time, Recovery::StartAgent);
            }
            Action::IsolateMachine(which, time) => {
                self.with_domain(*which, |host, domain| host.machines.set_isolated(domain, true));
                self.schedule_domain_recovery(*which, *time, Recovery::ReconnectMachine);
            }
            Action::PartitionCluster(cluster, time) => {
                let found = self.env.get("DevCluster", CLUSTERS[*cluster]);
                if let Some(address) = found.as_ref().and_then(super::api_address) {
                    self.env.set_partitioned(address, true);
                    self.schedule_recovery(*time, Recovery::ReconnectCluster(address));
                }
            }
            Action::FillStoragePool(which, time) => {
                let (name, host) = self.nth_host(*which);
                host.simulated.set_pool_full(true);
                let name = name.clone();
                self.schedule_recovery(*time, Recovery::EmptyStoragePool(name));
            }
            Action::FailJobs(which, times, failure) => {
                self.with_domain(*which, |host, domain| {
                    host.machines.fail_jobs(domain, *times, *failure);
                });
            }
            // Those whose condition above does not hold.
            Action::ResizeControlPlane(..) | Action::DeleteNamespace | Action::StartOperator => {}
        }
    }

    /// Deletes the domain and the volumes of a node on its host.
    pub(super) fn lose_machine(&self, name: &str) {
        let machine = self.env.get("DevMachine", name);
        if let Some(machine) = machine.filter(|m| m["status"]["bootstrap"]["phase"] == "Succeeded") {
            self.env.note(&format!("    machine {name}"));
            self.invariants.set_lost(uid(&machine));
            self.env.lose_machine(&machine);
        }
    }

    /// Deletes an object that the operator created for a cluster. The user can restore it.
    fn delete_with_backup(&mut self, kind: &str, cluster: usize, suffix: &str) {
        let name = format!("{}-{suffix}", CLUSTERS[cluster]);
        let owner = self.env.get("DevCluster", CLUSTERS[cluster]);
        if let (Ok(object), Some(owner)) = (self.env.delete(kind, &name), owner) {
            self.backups.insert((uid(&owner).to_owned(), name), object);
        }
    }

    fn patch_machine(&self, which: u64, patch: &Value) {
        if let Some(name) = self.nth_machine(which) {
            self.env.note(&format!("    machine {name}"));
            let _ = self.env.patch("DevMachine", &name, patch);
        }
    }

    /// Returns the name of one of the cluster's upgrades, not counting plans.
    fn nth_upgrade(&self, cluster: &str, which: u64) -> Option<String> {
        let mut names: Vec<String> = self
            .env
            .list("ClusterUpgrade")
            .iter()
            .filter(|upgrade| {
                upgrade["spec"]["clusterRef"]["name"] == cluster && upgrade["spec"]["dryRun"] != true
            })
            .filter_map(|upgrade| path(upgrade, &["metadata", "name"]).map(str::to_owned))
            .collect();
        names.sort();
        Rng::new(which).choose(&names).cloned()
    }

    /// Returns true if the control plane was initialized. Users who know that do not resize it, even if the API server
    /// would allow it because the status was lost.
    fn is_initialized(&self, cluster: &str) -> bool {
        let name = format!("{cluster}-allocations");
        let owner = self.env.get("DevCluster", cluster).unwrap_or_default();
        let allocations = self.env.get("ConfigMap", &name);
        let backup = self.backups.get(&(uid(&owner).to_owned(), name));
        let is_noted =
            allocations.iter().chain(backup).any(|found| found.to_string().contains("initialized"));
        let machine = self.env.get("DevMachine", &format!("{cluster}-cp-0"));
        is_noted || machine.is_some_and(|found| found["status"]["bootstrap"]["phase"] == "Succeeded")
    }

    /// Deletes the status of a cluster and of all objects that belong to it.
    fn clear_statuses(&self, cluster: &str) {
        for kind in ["ClusterUpgrade", "NodePool", "DevMachine", "DevCluster"] {
            for object in self.env.list(kind) {
                let name = path(&object, &["metadata", "name"]).unwrap_or_default();
                let is_its = object["spec"]["clusterRef"]["name"] == cluster || name == cluster;
                if is_its {
                    let _ = self.env.clear_status(kind, name);
                }
            }
        }
    }

    /// Makes an upgrade restore the snapshot when it fails.
    fn restore_on_failure(&self, cluster: &str, which: u64) {
        if let Some(name) = self.nth_upgrade(cluster, which) {
            let spec = json!({"onFailureAfterCommit": "RestoreSnapshot"});
            let _ = self.env.patch_spec("ClusterUpgrade", &name, &spec);
        }
    }

    /// Makes jobs fail in all machines of a cluster with a committed upgrade.
    fn fail_upgrade(&self, cluster: &str) {
        if self.committed_upgrades(cluster).next().is_some() {
            self.for_each_machine(cluster, |machines, domain| {
                machines.fail_jobs(domain, 4, seedbed_simulated_machines::Failure::Preflight);
            });
        }
    }

    /// Damages the snapshots of a cluster with a committed upgrade. An upgrade that is already being rolled back is
    /// left alone: after a disk was reverted there would be nothing left to restore.
    fn damage_snapshot(&self, cluster: &str) {
        let goes_on = |upgrade: &Value| upgrade["status"]["rollback"].is_null() && !has_ended(upgrade);
        if self.committed_upgrades(cluster).any(|upgrade| goes_on(&upgrade)) {
            self.for_each_machine(cluster, SimulatedMachines::damage_snapshots);
        }
    }

    fn committed_upgrades(&self, cluster: &str) -> impl Iterator<Item = Value> {
        let is_committed = move |upgrade: &Value| {
            upgrade["spec"]["clusterRef"]["name"] == cluster && upgrade["status"]["rollbackPossible"] == "No"
        };
        self.env.list("ClusterUpgrade").into_iter().filter(is_committed)
    }

    /// Runs a function for each machine of a cluster.
    fn for_each_machine(&self, cluster: &str, work: impl Fn(&SimulatedMachines, &str)) {
        for host in self.env.hosts().values() {
            for domain in host.simulated.inventory_snapshot().domains {
                if domain.owner.is_some_and(|owner| owner.cluster == cluster) {
                    work(&host.machines, &domain.name);
                }
            }
        }
    }

    /// Creates pods and possibly a disruption budget in a child cluster.
    fn run_pods(&self, cluster: &str, number: u64) {
        let object = self.env.get("DevCluster", cluster);
        let Some(api) = object.and_then(|object| self.child_api(&object)) else {
            return;
        };
        let now = self.env.now();
        let app = format!("app-{number}");
        let pods = 1 + number % 3;
        let stay = number / 3 % 3;
        let labels = json!({"app": app});
        api.with(|store| {
            let mut make = |plural: &str, object: Value| {
                let kind = store.kinds().by_plural(plural).cloned();
                // The object may already exist.
                kind.map(|kind| store.create(&kind, "default", object, now).is_ok())
            };
            for index in 0..pods {
                let metadata = json!({"name": format!("{app}-{index}"), "labels": labels});
                make("pods", json!({"metadata": metadata, "spec": {}}));
            }
            if stay > 0 {
                let spec = json!({"minAvailable": pods + 1 - stay, "selector": {"matchLabels": labels}});
                make("poddisruptionbudgets", json!({"metadata": {"name": app}, "spec": spec}));
            }
        });
    }

    /// Creates a `ConfigMap` in a child cluster that is ready.
    fn create_child_object(&mut self, cluster: &str, number: u64) {
        let Some(object) = self.env.get("DevCluster", cluster) else {
            return;
        };
        if self.env.condition("DevCluster", cluster, "Ready").as_deref() != Some("True") {
            return;
        }
        let Some(api) = self.child_api(&object) else { return };
        let now = self.env.now();
        let name = format!("kept-{number}");
        let config_map = json!({"metadata": {"name": name}, "data": {"kept": "yes"}});
        let made = api.with(|store| {
            let kind: Kind = store.kinds().by_plural("configmaps").cloned()?;
            store.create(&kind, "default", config_map, now).ok()
        });
        if made.is_some() {
            let uid = path(&object, &["metadata", "uid"]).unwrap_or_default().to_owned();
            self.user_objects.push(UserObject { cluster: uid, name, at: now });
        }
    }

    fn create_foreign_resource(&self, which: u64, cluster: &str) {
        let host = self.nth_host(which).1;
        match which % 4 {
            0 => host.simulated.make_foreign_network(&format!("{NAMESPACE}.{cluster}")),
            1 => host.simulated.make_foreign_volume(&format!("{NAMESPACE}.{cluster}-w-0.root.qcow2")),
            kind => {
                let name = format!("{NAMESPACE}.{cluster}-w-{}", which / 4 % 2);
                host.simulated.make_foreign_domain(foreign_domain(&name), kind == 2);
            }
        }
    }

    fn nth_host(&self, which: u64) -> (&String, &Host) {
        let hosts = self.env.hosts();
        let index = usize::try_from(which % hosts.len().max(1) as u64).unwrap_or_default();
        hosts.iter().nth(index).expect("at least one host")
    }

    fn nth_machine(&self, which: u64) -> Option<String> {
        let all = self.env.list("DevMachine");
        let index = usize::try_from(which.checked_rem(all.len() as u64)?).ok()?;
        path(&all[index], &["metadata", "name"]).map(str::to_owned)
    }

    fn nth_domain(&self, which: u64) -> Option<(String, String)> {
        let all: Vec<(String, String)> = self
            .env
            .hosts()
            .iter()
            .flat_map(|(name, host)| {
                let domains = host.simulated.inventory_snapshot().domains;
                domains.into_iter().map(|domain| (name.clone(), domain.name))
            })
            .collect();
        let index = usize::try_from(which.checked_rem(all.len() as u64)?).ok()?;
        all.into_iter().nth(index)
    }

    fn with_domain(&self, which: u64, work: impl FnOnce(&Host, &str)) {
        if let Some((host, domain)) = self.nth_domain(which)
            && let Some(host) = self.env.hosts().get(&host)
        {
            self.env.note(&format!("    domain {domain}"));
            work(host, &domain);
        }
    }

    fn schedule_domain_recovery(
        &mut self,
        which: u64,
        time: Duration,
        recovery: fn(String, String) -> Recovery,
    ) {
        if let Some((host, domain)) = self.nth_domain(which) {
            self.schedule_recovery(time, recovery(host, domain));
        }
    }

    fn schedule_recovery(&mut self, after: Duration, action: Recovery) {
        self.recoveries.push((Instant::now() + after, action));
    }

    /// Ends the faults whose time is over, or all of them.
    pub(crate) fn run_due_recoveries(&mut self, everything: bool) {
        let now = Instant::now();
        let (due, rest) =
            std::mem::take(&mut self.recoveries).into_iter().partition(|(at, _)| everything || *at <= now);
        self.recoveries = rest;
        for (_, recovery) in due {
            self.env.note(&format!("--- recovery: {recovery:?}"));
            self.recover(&recovery);
        }
    }

    fn recover(&self, recovery: &Recovery) {
        let host = |name: &String| self.env.hosts().get(name).expect("an existing host");
        match recovery {
            Recovery::ResumeOperator(name) => {
                let stopped = self.operators.iter().find(|operator| operator.name() == name);
                if let Some(operator) = stopped {
                    operator.resume();
                }
            }
            Recovery::ReconnectHost(name) => self.env.set_disconnected(name, false),
            Recovery::ResumeMachine(of, domain) => host(of).simulated.set_suspended(domain, false),
            Recovery::StartAgent(of, domain) => host(of).machines.set_agent_unresponsive(domain, false),
            Recovery::ReconnectMachine(of, domain) => host(of).machines.set_isolated(domain, false),
            Recovery::EndHang(of, domain) => {
                host(of).machines.set_hanging(domain, false);
                self.return_nodes_to_service();
            }
            Recovery::ReconnectCluster(address) => self.env.set_partitioned(*address, false),
            Recovery::EmptyStoragePool(name) => host(name).simulated.set_pool_full(false),
        }
    }

    /// Restarts terminated operator instances after a random delay, as a Deployment does.
    pub(crate) fn supervise(&mut self) {
        let ended = self.operators.iter().position(Operator::has_ended);
        if let Some(index) = ended {
            self.operators.remove(index);
            let pause = self.rng.duration_between(Duration::from_millis(50), Duration::from_secs(20));
            self.restarts.push(Instant::now() + pause);
        }
        let now = Instant::now();
        let due = self.restarts.iter().filter(|at| **at <= now).count();
        self.restarts.retain(|at| *at > now);
        for _ in 0..due {
            let next = self.env.start_operator();
            self.operators.push(next);
        }
    }

    /// Advances the virtual time while recoveries, restarts and invariant checks run.
    pub(crate) async fn advance_time(&mut self, time: Duration) {
        let until = Instant::now() + time;
        while Instant::now() < until && self.invariants.violation().is_none() {
            let next = self.recoveries.iter().map(|(at, _)| *at).chain(self.restarts.iter().copied());
            let soon = Instant::now() + Duration::from_millis(500);
            let at = next.min().unwrap_or(until).min(until).min(soon);
            sleep(at.saturating_duration_since(Instant::now()).max(Duration::from_millis(1))).await;
            self.run_due_recoveries(false);
            self.supervise();
            self.recreate_deleted();
            self.run_storage_controllers();
            self.invariants.check_ready_conditions();
        }
    }
}

/// Ends a temporary fault.
#[derive(Debug, Clone)]
pub(crate) enum Recovery {
    ResumeOperator(String),
    ReconnectHost(String),
    ResumeMachine(String, String),
    StartAgent(String, String),
    EndHang(String, String),
    ReconnectMachine(String, String),
    ReconnectCluster(std::net::Ipv4Addr),
    EmptyStoragePool(String),
}

fn foreign_domain(name: &str) -> DomainSpec {
    let text = |text: &str| text.to_owned();
    DomainSpec {
        name: name.to_owned(),
        uuid: Value::from("00000000-0000-4000-8000-000000000001")
            .as_str()
            .and_then(|text| text.parse().ok())
            .expect("a UUID"),
        owner: Owner {
            seed_uid: Some(text("another seed")),
            namespace: text("somebody"),
            cluster: text("else"),
            cluster_uid: text("0"),
            machine: Some(text("else-w-0")),
            machine_uid: Some(name.to_owned()),
        },
        spec_hash: text("0"),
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
