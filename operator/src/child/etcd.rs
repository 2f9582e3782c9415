//! The etcd of a child cluster, through its JSON interface: <https://etcd.io/docs/v3.6/dev-guide/api_grpc_gateway/>.

use std::collections::BTreeMap;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use http::Request;
use kube::Client;
use seedbed_planner::etcd::{EtcdMember, member_at};
use seedbed_planner::quorum::MemberStatus;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::child::{ChildClusterError, ClusterKey};

/// The port for clients, as kubeadm configures it.
pub const PORT: u16 = 2379;

const LIST: &str = "cluster/member/list";
const REMOVE: &str = "cluster/member/remove";

pub struct EtcdClient {
    key: ClusterKey,
    /// The clients of the members, by IP address.
    clients: Vec<(String, Client)>,
}

#[derive(Deserialize)]
struct MemberList {
    members: Vec<Member>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Member {
    #[serde(rename = "ID")]
    id: String,
    #[serde(rename = "peerURLs", default)]
    peer_urls: Vec<String>,
    #[serde(default)]
    is_learner: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StatusResponse {
    /// The ID of the leader; absent without one.
    #[serde(default)]
    leader: String,
    #[serde(default)]
    raft_applied_index: String,
    #[serde(default)]
    header: Header,
}

#[derive(Default, Deserialize)]
struct Header {
    #[serde(default)]
    revision: String,
}

impl EtcdClient {
    /// Creates a client for members with these IP addresses.
    pub fn new(key: ClusterKey, clients: Vec<(String, Client)>) -> Self {
        Self { key, clients }
    }

    /// Returns the members. Fails if etcd has no quorum.
    pub async fn members(&self) -> Result<Vec<EtcdMember>, ChildClusterError> {
        let found = self.list().await?;
        let members = found.members.into_iter().map(|member| async move {
            let url = member.peer_urls.first().map(String::as_str).unwrap_or_default();
            let address = address_of(url).to_owned();
            Some(EtcdMember {
                id: member.id.parse().ok()?,
                is_learner: member.is_learner,
                is_healthy: self.leader(&address).await.is_some(),
                address,
            })
        });
        Ok(join_all(members).await.into_iter().flatten().collect())
    }

    /// Removes the member with this IP address. If it is the leader, another member becomes the leader first. It is no error if
    /// there is no such member.
    pub async fn remove(&self, address: &str) -> Result<(), ChildClusterError> {
        let members = self.members().await?;
        let Some(member) = member_at(&members, address) else {
            return Ok(());
        };
        let successor = members.iter().find(|m| m.id != member.id && m.is_healthy && !m.is_learner);
        let successor = successor.ok_or_else(|| self.unreachable(REMOVE, "no other member responds"))?;
        if self.leader(address).await == Some(member.id) {
            let target = json!({"targetID": successor.id.to_string()});
            // Without a transfer, the others elect a leader after a second.
            if let Err(error) =
                self.request::<Value>(address, "maintenance/transfer-leadership", &target).await
            {
                tracing::debug!(%error, "failed to transfer the leadership of etcd");
            }
        }
        self.request::<Value>(&successor.address, REMOVE, &json!({"ID": member.id.to_string()}))
            .await
            .map(drop)
    }

    /// Returns the statuses of the members that respond, by IP address. Once a member has a leader, it does not wait for others.
    pub async fn statuses(&self) -> BTreeMap<String, MemberStatus> {
        let ask = |address| async move { (address, self.status(address).await) };
        let mut pending: FuturesUnordered<_> = self.addresses().map(ask).collect();
        let mut statuses = BTreeMap::new();
        while let Some((address, status)) = pending.next().await {
            let Some(status) = status else { continue };
            statuses.insert(address.to_owned(), status);
            if status.leader.is_some() {
                break;
            }
        }
        statuses
    }

    /// Returns the revision of a member that has a leader.
    pub async fn revision(&self) -> Option<i64> {
        let statuses = self.statuses().await;
        let (address, _) = statuses.iter().find(|(_, status)| status.leader.is_some())?;
        self.revision_of(address).await
    }

    /// Returns the revision of the member with this address, which needs no quorum.
    pub async fn revision_of(&self, address: &str) -> Option<i64> {
        let status: StatusResponse = self.request(address, "maintenance/status", &json!({})).await.ok()?;
        status.header.revision.parse().ok()
    }

    /// Returns the leader's ID as the member with this address knows it; none if the member does not respond or has no leader.
    async fn leader(&self, address: &str) -> Option<u64> {
        self.status(address).await?.leader
    }

    async fn status(&self, address: &str) -> Option<MemberStatus> {
        let status: StatusResponse = self.request(address, "maintenance/status", &json!({})).await.ok()?;
        Some(MemberStatus {
            leader: status.leader.parse().ok().filter(|leader| *leader != 0),
            applied_index: status.raft_applied_index.parse().unwrap_or_default(),
        })
    }

    /// Asks all members, because some may be off, and learners refuse the request. Without `linearizable`, a member that is cut
    /// off would respond with an old list.
    async fn list(&self) -> Result<MemberList, ChildClusterError> {
        let body = json!({"linearizable": true});
        let mut pending: FuturesUnordered<_> =
            self.addresses().map(|address| self.request(address, LIST, &body)).collect();
        let mut last = self.unreachable(LIST, "no control plane machine has an address");
        while let Some(answer) = pending.next().await {
            match answer {
                Ok(members) => return Ok(members),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    fn addresses(&self) -> impl Iterator<Item = &str> {
        self.clients.iter().map(|(address, _)| address.as_str())
    }

    fn unreachable(&self, method: &str, message: &str) -> ChildClusterError {
        ChildClusterError::Unreachable {
            cluster: self.key.clone(),
            operation: format!("etcd: {method}"),
            message: message.to_owned(),
        }
    }

    async fn request<T: DeserializeOwned>(
        &self,
        address: &str,
        method: &str,
        body: &Value,
    ) -> Result<T, ChildClusterError> {
        let Some((_, client)) = self.clients.iter().find(|(of, _)| of == address) else {
            return Err(
                self.unreachable(method, &format!("no control plane machine has the address {address}"))
            );
        };
        let request = Request::post(format!("/v3/{method}"))
            .header(http::header::CONTENT_TYPE, "application/json")
            .body(body.to_string().into_bytes())
            .map_err(kube::Error::HttpError);
        let answer = match request {
            Ok(request) => client.request(request).await,
            Err(error) => Err(error),
        };
        answer.map_err(|error| ChildClusterError::new(&self.key, format!("etcd: {method}"), &error))
    }
}

/// Returns the host of a URL, without its port.
fn address_of(url: &str) -> &str {
    let host = url.split_once("://").map_or(url, |(_, host)| host);
    host.rsplit_once(':').map_or(host, |(host, _)| host)
}
