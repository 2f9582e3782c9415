//! Simulated etcd: its members, and the JSON interface that the operator calls. The data is in the API server's store.

use std::net::Ipv4Addr;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};

use crate::state::{Boot, Etcd, Members, SimulatedMachines, State};

impl Etcd {
    pub(crate) fn new(member: Ipv4Addr) -> Self {
        Self(Arc::new(Mutex::new(Members { all: vec![(1, member)], next_id: 2 })))
    }

    /// Adds a member. Returns false if its address belongs to another one, whose data the new one lacks.
    pub(crate) fn add(&self, member: Ipv4Addr) -> bool {
        let mut members = self.lock();
        let is_new = members.all.iter().all(|(_, address)| *address != member);
        if is_new {
            let id = members.next_id;
            members.next_id += 1;
            members.all.push((id, member));
        }
        is_new
    }

    fn lock(&self) -> MutexGuard<'_, Members> {
        self.0.lock()
    }
}

impl SimulatedMachines {
    /// Answers a request to the etcd member at an address. Returns `None` if no member runs there, and else status code and
    /// body.
    pub fn etcd(&self, member: Ipv4Addr, method: &str, body: &Value) -> Option<(u16, Value)> {
        let mut state = self.lock();
        let etcd = state.etcd_at(member)?;
        let members = etcd.lock().all.clone();
        let running: Vec<u64> =
            members.iter().filter(|(_, of)| state.runs_member(&etcd, *of)).map(|(id, _)| *id).collect();
        let has_quorum = running.len() * 2 > members.len();
        let error = |message: &str| Some((503, json!({"error": message, "code": 14, "message": message})));
        match method {
            "maintenance/status" => {
                let leader = running.first().filter(|_| has_quorum).copied().unwrap_or_default();
                let own = state.running_clusters().find(|cluster| cluster.member == member)?;
                let revision = own.api.with(|store| store.revision());
                Some((
                    200,
                    json!({"leader": leader.to_string(), "header": {"revision": revision.to_string()}}),
                ))
            }
            _ if !has_quorum => error("etcdserver: request timed out"),
            "cluster/member/list" => {
                let members: Vec<_> = members
                    .iter()
                    .map(|(id, of)| json!({"ID": id.to_string(), "peerURLs": [format!("https://{of}:2380")]}))
                    .collect();
                Some((200, json!({"members": members})))
            }
            "cluster/member/remove" => {
                let id: u64 = body["ID"].as_str()?.parse().ok()?;
                let others = running.iter().filter(|other| **other != id).count();
                if others * 2 < members.len() {
                    return error("etcdserver: re-configuration failed due to not enough started members");
                }
                etcd.lock().all.retain(|(other, _)| *other != id);
                let removed = members.iter().find(|(other, _)| *other == id).map(|(_, of)| *of);
                let disks = state.disks.values_mut().filter_map(|disk| disk.cluster.as_mut());
                for cluster in disks.filter(|cluster| Some(cluster.member) == removed) {
                    self.stop_api_server(cluster);
                }
                Some((200, json!({})))
            }
            _ => Some((200, json!({}))),
        }
    }

    /// Returns the addresses of the members of the etcd behind an API server; none if the API server does not answer.
    pub fn etcd_members(&self, api_server: Ipv4Addr) -> Option<Vec<Ipv4Addr>> {
        self.api(api_server)?;
        let etcd = self.lock().cluster_at(api_server)?.etcd.clone();
        Some(etcd.lock().all.iter().map(|(_, address)| *address).collect())
    }

    /// Runs the job that makes a machine the only member of a new etcd.
    pub(crate) fn rebuild_etcd(&self, boot: Boot, token: String, fails: bool) {
        let rebuilt = self.with_disk(&boot, |disk| {
            let cluster = disk.cluster.as_mut().filter(|_| disk.node.is_some() && !fails)?;
            cluster.etcd = Etcd::new(cluster.member);
            Some(())
        });
        self.restart_api_server(&boot, Self::report_ready);
        self.after(self.timing().api_server + self.timing().snapshot, move |machines| {
            if rebuilt.flatten().is_none() {
                return machines.inject_job_failure(&boot, &token, "etcd");
            }
            machines.with_disk(&boot, |disk| disk.os.finish_job(&token, 0));
        });
    }

    /// Returns the address of the API server of the cluster that the etcd member at an address belongs to.
    pub fn api_server_of_member(&self, member: Ipv4Addr) -> Option<Ipv4Addr> {
        let state = self.lock();
        let mut clusters = state.disks.values().filter_map(|disk| disk.cluster.as_ref());
        clusters.find(|cluster| cluster.member == member).map(|cluster| cluster.address)
    }
}

impl State {
    /// Returns the etcd of the member at an address, if the member runs.
    fn etcd_at(&self, member: Ipv4Addr) -> Option<Etcd> {
        let clusters = self.running_clusters().filter(|cluster| cluster.member == member);
        let found = clusters.map(|cluster| cluster.etcd.clone()).next()?;
        let is_member = found.lock().all.iter().any(|(_, address)| *address == member);
        is_member.then_some(found)
    }

    fn runs_member(&self, etcd: &Etcd, member: Ipv4Addr) -> bool {
        let mut clusters = self.running_clusters();
        clusters.any(|cluster| cluster.member == member && Arc::ptr_eq(&cluster.etcd.0, &etcd.0))
    }

    /// Returns true if a majority of the members runs.
    pub(crate) fn has_quorum(&self, etcd: &Etcd) -> bool {
        let members = etcd.lock().all.clone();
        // A single member runs whenever its API server does.
        members.len() <= 1
            || members.iter().filter(|(_, member)| self.runs_member(etcd, *member)).count() * 2
                > members.len()
    }
}
