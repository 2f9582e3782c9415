//! The machines of a simulated host and their jobs.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use seedbed_guest_agent::simulated::{Identity, SimulatedGuest, StartedJob};
use seedbed_guest_jobs::{certificates, etcd_recovery, node_images, node_settings, resume};
use seedbed_hypervisor::DomainSpec;
use seedbed_hypervisor::in_memory::{GuestRuntime, InMemoryHypervisor};

use crate::state::{
    ApiServerListener, Boot, Cluster, Disk, Failure, GuestInfo, Inner, RunningMachine, SimulatedMachines,
    State,
};
use crate::timing::{Timers, Timing};
use crate::upgrade::Script;
use crate::upgrade_artifacts::UpgradeArtifacts;
use crate::{cluster, guest_info};

impl RunningMachine {
    /// Returns true if the guest runs and its host connects it to its network.
    fn is_online(&self) -> bool {
        !self.suspended && !self.hangs && self.connected
    }
}

impl std::fmt::Debug for SimulatedMachines {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Machines").finish_non_exhaustive()
    }
}

impl SimulatedMachines {
    /// Creates a host without machines.
    pub fn new(timing: Timing, timers: Arc<dyn Timers>) -> Self {
        Self(Arc::new(Inner {
            timing: Mutex::new(timing),
            timers,
            host: OnceLock::new(),
            listener: OnceLock::new(),
            state: Mutex::default(),
        }))
    }

    /// Sets the host, whose networks assign the addresses. Can be set only once.
    pub fn set_host(&self, host: &Arc<InMemoryHypervisor>) {
        let _ = self.0.host.set(Arc::downgrade(host));
    }

    /// Sets the listener for API servers. Can be set only once.
    pub fn set_listener(&self, listener: Arc<dyn ApiServerListener>) {
        let _ = self.0.listener.set(listener);
    }

    /// Sets the durations of operations that start from now on.
    pub fn set_timing(&self, timing: Timing) {
        *self.0.timing.lock() = timing;
    }

    pub(crate) fn timing(&self) -> Timing {
        self.0.timing.lock().clone()
    }

    /// Makes the next `times` jobs of a machine fail.
    pub fn fail_jobs(&self, domain: &str, times: u32, failure: Failure) {
        self.lock().failures.insert(domain.to_owned(), (times, failure));
    }

    /// Cancels the failures that [`SimulatedMachines::fail_jobs`] set.
    pub fn clear_job_failures(&self) {
        self.lock().failures.clear();
    }

    /// Stops or restarts the guest agent of a machine.
    pub fn set_agent_unresponsive(&self, domain: &str, unresponsive: bool) {
        let (changed, runs) = {
            let mut state = self.lock();
            let changed = if unresponsive {
                state.unresponsive.insert(domain.to_owned())
            } else {
                state.unresponsive.remove(domain)
            };
            (changed, state.running.get(domain).is_some_and(|running| running.agent))
        };
        if let Some(host) = self.0.host.get().and_then(Weak::upgrade).filter(|_| changed && runs) {
            host.agent_changed(domain, !unresponsive);
        }
    }

    /// Makes a running guest hang until it loses its power, or lets it continue.
    pub fn set_hanging(&self, domain: &str, hangs: bool) {
        self.change_running(domain, |running| running.hangs = hangs);
    }

    /// Sets whether a running machine loses its power when its disks are frozen.
    pub fn set_dies_when_frozen(&self, domain: &str, dies: bool) {
        if let Some(running) = self.lock().running.get_mut(domain) {
            running.dies_when_frozen = dies;
        }
    }

    /// Disconnects a machine from all other machines, or reconnects it.
    pub fn set_isolated(&self, domain: &str, isolated: bool) {
        let boot = {
            let mut state = self.lock();
            if isolated {
                state.isolated.insert(domain.to_owned());
            } else {
                state.isolated.remove(domain);
            }
            let Some(running) = state.running.get(domain) else { return };
            Boot { domain: domain.to_owned(), number: running.boot }
        };
        self.set_kubelet_reachable(boot, !isolated);
    }

    /// Reports the node as ready, or marks it as not ready after the grace period.
    fn set_kubelet_reachable(&self, boot: Boot, is_reachable: bool) {
        if is_reachable {
            self.report_ready(&boot);
            return;
        }
        self.after(self.timing().node_monitor_grace, move |machines| {
            if machines.is_unreachable(&boot.domain)
                && let Some(Some((node, server))) = machines.with_disk(&boot, |disk| disk.node.clone())
            {
                machines.with_api(server, |store, now| {
                    cluster::set_ready(store, &node.name, false, now);
                });
            }
        });
    }

    /// Returns true if a running machine is isolated, disconnected or suspended.
    pub(crate) fn is_unreachable(&self, domain: &str) -> bool {
        let state = self.lock();
        state.isolated.contains(domain)
            || state.running.get(domain).is_some_and(|running| !running.is_online())
    }

    /// Changes a running machine, and reports its node as ready if the machine is reachable then.
    fn change_running(&self, domain: &str, change: impl FnOnce(&mut RunningMachine)) {
        let boot = {
            let mut state = self.lock();
            let Some(running) = state.running.get_mut(domain) else {
                return;
            };
            change(running);
            Boot { domain: domain.to_owned(), number: running.boot }
        };
        self.set_kubelet_reachable(boot, !self.is_unreachable(domain));
    }

    /// Returns how often machines were started.
    pub fn boot_count(&self) -> u64 {
        self.lock().boot_count
    }

    /// Gives a machine kubelet settings that the next version rejects.
    pub fn add_obsolete_setting(&self, domain: &str) {
        self.lock().obsolete_settings.insert(domain.to_owned());
    }

    /// Returns domain and token of each job that was started.
    pub fn started_jobs(&self) -> Vec<(String, String)> {
        self.lock().started_jobs.clone()
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }

    pub(crate) fn after(&self, delay: Duration, work: impl FnOnce(&Self) + Send + 'static) {
        let machines = self.clone();
        self.0.timers.after(delay, Box::new(move || work(&machines)));
    }

    /// Runs a function on the disk of a machine, unless the machine was rebooted since.
    pub(crate) fn with_disk<T>(&self, boot: &Boot, work: impl FnOnce(&mut Disk) -> T) -> Option<T> {
        let mut state = self.lock();
        let disk = state.running.get(&boot.domain).filter(|p| p.boot == boot.number)?.disk.clone();
        state.disks.get_mut(&disk).map(work)
    }

    /// Runs when the guest agent is up: starts the control plane or kubelet that is on the disk.
    fn booted(&self, boot: &Boot) {
        let resumes = {
            let mut state = self.lock();
            let Some(running) = state.running.get_mut(&boot.domain).filter(|p| p.boot == boot.number) else {
                return;
            };
            running.agent = true;
            let disk = running.disk.clone();
            let cluster = state.disks.get(&disk).and_then(|disk| disk.cluster.as_ref());
            cluster.is_some_and(|cluster| !cluster.is_stopped)
        };
        if let Some(host) = self.0.host.get().and_then(Weak::upgrade) {
            host.agent_changed(&boot.domain, true);
        }
        if resumes {
            self.restart_api_server(boot, Self::report_ready);
        } else {
            self.report_ready(boot);
        }
    }

    fn start_job(&self, boot: Boot, job: &StartedJob) {
        let token = job.token.clone();
        self.lock().started_jobs.push((boot.domain.clone(), token.clone()));
        let upgrade = Script::read(job);
        // Stopping earlier attempts is the script's first command, so it happens even if the job then fails.
        if let Some(script) = &upgrade {
            self.with_disk(&boot, |disk| {
                for token in &script.stop {
                    disk.os.stop(token);
                }
            });
        }
        let failure = self.lock().failures.get_mut(&boot.domain).and_then(|(left, failure)| {
            *left = left.checked_sub(1)?;
            Some(*failure)
        });
        if failure == Some(Failure::Preflight) {
            self.after(self.timing().join, move |machines| {
                machines.inject_job_failure(&boot, &token, "preflight");
            });
            return;
        }
        if failure == Some(Failure::Hang) {
            return;
        }
        let fails = failure.is_some();
        match upgrade {
            Some(script) => self.start_upgrade(boot, token, script, fails),
            None if job.script.starts_with(resume::FIRST_LINE) => self.start_resume(boot, job, fails),
            None if job.script.starts_with(certificates::FIRST_LINE) => self.renew_certificates(boot, token),
            None if job.script.starts_with(etcd_recovery::FIRST_LINE) => {
                self.rebuild_etcd(boot, token, fails);
            }
            None if [node_settings::FIRST_LINE, node_images::FIRST_LINE]
                .iter()
                .any(|line| job.script.starts_with(line)) =>
            {
                self.after(self.timing().snapshot, move |machines| {
                    machines.with_disk(&boot, |disk| disk.os.finish_job(&token, i32::from(fails)));
                });
            }
            None => self.start_bootstrap(boot, job, fails),
        }
    }

    /// Ends a job with the failure that a test requested.
    pub(crate) fn inject_job_failure(&self, boot: &Boot, token: &str, phase: &str) {
        self.with_disk(boot, |disk| {
            disk.os.log(
                token,
                &format!(
                    "seedbed: phase {phase}\nerror execution phase {phase}: injected by the simulation\n"
                ),
            );
            disk.os.finish_job(token, 1);
        });
    }
}

impl State {
    /// Returns the nodes of a cluster whose kubelets run and reach the API server.
    pub(crate) fn kubelets(&self, address: Ipv4Addr) -> BTreeSet<String> {
        let reach = |(domain, running): &(&String, &RunningMachine)| {
            running.agent && running.is_online() && !self.isolated.contains(*domain)
        };
        let powers = self.running.iter().filter(reach).map(|(_, running)| running);
        let nodes = powers.filter_map(|running| self.disks.get(&running.disk)?.node.as_ref());
        nodes.filter(|(_, of)| *of == address).map(|(node, _)| node.name.clone()).collect()
    }

    /// Returns the boots of all running machines that are nodes of the cluster.
    pub(crate) fn boots_at(&self, address: Ipv4Addr) -> Vec<Boot> {
        let is_its = |running: &RunningMachine| {
            let disk = self.disks.get(&running.disk);
            disk.is_some_and(|disk| disk.node.as_ref().is_some_and(|(_, of)| *of == address))
        };
        let running = self.running.iter().filter(|(_, running)| is_its(running));
        running.map(|(domain, running)| Boot { domain: domain.clone(), number: running.boot }).collect()
    }

    /// Returns the disks of the control plane machines that run and are connected.
    fn running_control_planes(&self) -> impl Iterator<Item = (&Disk, &Cluster)> {
        let running = self.running.values().filter(|running| running.is_online());
        let disks = running.filter_map(|running| self.disks.get(&running.disk));
        disks.filter_map(|disk| Some((disk, disk.cluster.as_ref()?)))
    }

    /// Returns the clusters on the disks of the running control plane machines.
    pub(crate) fn running_clusters(&self) -> impl Iterator<Item = &Cluster> {
        self.running_control_planes().map(|(_, cluster)| cluster)
    }

    /// Returns the disk of the control plane machine that has a cluster's address: one whose API server answers, if any does.
    pub(crate) fn control_plane_at(&self, address: Ipv4Addr) -> Option<&Disk> {
        let candidates = || self.running_control_planes().filter(|(_, cluster)| cluster.address == address);
        let serving = candidates().find(|(_, cluster)| cluster.is_serving && self.has_quorum(&cluster.etcd));
        serving.or_else(|| candidates().next()).map(|(disk, _)| disk)
    }

    /// Returns the cluster at an address if one of its control plane machines runs.
    pub(crate) fn cluster_at(&self, address: Ipv4Addr) -> Option<&Cluster> {
        self.control_plane_at(address)?.cluster.as_ref()
    }
}

impl GuestRuntime for SimulatedMachines {
    fn powered_on(&self, machine: &DomainSpec) {
        let host = self.0.host.get().and_then(Weak::upgrade);
        let mac = machine.nics.first().map(|nic| nic.mac.clone()).unwrap_or_default();
        let address = host.and_then(|host| host.address_of(&mac));
        let now = self.0.timers.now();
        let boot = {
            let mut state = self.lock();
            state.boot_count += 1;
            let number = state.boot_count;
            let name = machine.disks.first().map_or(&machine.name, |disk| &disk.volume);
            let disk = state.disks.entry(name.clone()).or_insert_with(|| Disk {
                os: SimulatedGuest::new(
                    Identity {
                        os: "Debian GNU/Linux 13 (trixie)".to_owned(),
                        kernel: "6.12".to_owned(),
                        mac,
                        address: None,
                    },
                    "",
                ),
                cluster: None,
                node: None,
                skips_join: false,
                kubelet: None,
                upgrades: UpgradeArtifacts::default(),
                guest_info: GuestInfo::default(),
            });
            disk.os.reboot(format!("boot-{number}"));
            disk.os.set_address(address.map(Into::into));
            // Simulated components do not crash.
            disk.os.set_output(seedbed_guest_jobs::diagnosis::NAME, "");
            disk.os.set_output(resume::MISSING_PROGRAMS_NAME, "");
            guest_info::publish(disk, now);
            let disk = name.clone();
            let running = RunningMachine {
                disk,
                boot: number,
                agent: false,
                suspended: false,
                connected: true,
                hangs: false,
                dies_when_frozen: false,
            };
            state.running.insert(machine.name.clone(), running);
            Boot { domain: machine.name.clone(), number }
        };
        self.after(self.timing().boot, move |machines| machines.booted(&boot));
    }

    fn powered_off(&self, domain: &str) {
        let node = {
            let mut state = self.lock();
            let Some(running) = state.running.remove(domain) else {
                return;
            };
            let Some(disk) = state.disks.get_mut(&running.disk) else {
                return;
            };
            if let Some(cluster) = disk.cluster.as_mut() {
                self.stop_api_server(cluster);
            }
            disk.node.clone()
        };
        let Some((node, server)) = node else { return };
        self.after(self.timing().node_monitor_grace, move |machines| {
            machines.mark_nodes_not_ready(server, move |name| name == node.name);
        });
    }

    fn disk_deleted(&self, volume: &str) {
        let mut state = self.lock();
        if !state.running.values().any(|running| running.disk == volume) {
            state.disk_snapshots.remove(volume);
            state.unresumed.remove(volume);
            state.disks.remove(volume);
        }
    }

    fn volume_copied(&self, source: &str, copy: &str) {
        self.copy_disk(source, copy);
    }

    fn snapshot_created(&self, volume: &str) {
        self.create_disk_snapshot(volume);
    }

    fn snapshot_committed(&self, volume: &str) {
        self.lock().disk_snapshots.remove(volume);
    }

    fn snapshot_reverted(&self, volume: &str) {
        self.revert_to_disk_snapshot(volume);
    }

    fn suspended(&self, domain: &str, suspended: bool) {
        self.change_running(domain, |running| running.suspended = suspended);
    }

    fn link_changed(&self, domain: &str, connected: bool) {
        self.change_running(domain, |running| running.connected = connected);
    }

    fn hangs(&self, domain: &str) -> bool {
        self.lock().running.get(domain).is_some_and(|running| running.hangs)
    }

    fn survives_freeze(&self, domain: &str) -> bool {
        self.lock().running.get(domain).is_none_or(|running| !running.dies_when_frozen)
    }

    fn is_agent_connected(&self, domain: &str) -> bool {
        let state = self.lock();
        !state.unresponsive.contains(domain)
            && state.running.get(domain).is_some_and(|running| running.agent && !running.hangs)
    }

    fn agent_command(&self, domain: &str, command: &str) -> Result<String, String> {
        let since = Duration::try_from(self.0.timers.now().duration_since(jiff::Timestamp::UNIX_EPOCH));
        let (answer, jobs, boot) = {
            let mut state = self.lock();
            let running = state.running.get(domain).ok_or("the machine is off")?;
            let boot = Boot { domain: domain.to_owned(), number: running.boot };
            let disk = running.disk.clone();
            let os = &mut state.disks.get_mut(&disk).ok_or("the machine has no disk")?.os;
            (os.agent_command(command, since.unwrap_or_default()), os.take_started_jobs(), boot)
        };
        for job in &jobs {
            self.start_job(boot.clone(), job);
        }
        answer
    }
}
