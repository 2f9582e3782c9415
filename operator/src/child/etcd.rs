//! The etcd of a child cluster, through its JSON interface: <https://etcd.io/docs/v3.6/dev-guide/api_grpc_gateway/>.

use futures::future::join_all;
use http::Request;
use kube::Client;
use seedbed_planner::etcd::{EtcdMember, member_at};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::child::{ChildClusterError, ClusterKey};

/// The port for clients, as kubeadm configures it.
pub const PORT: u16 = 2379;

/// A client of a cluster's etcd.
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
struct MemberStatus {
    /// The ID of the leader; absent without one.
    #[serde(default)]
    leader: String,
}

impl EtcdClient {
    /// Creates a client for members with these IP addresses.
    pub fn new(key: ClusterKey, clients: Vec<(String, Client)>) -> Self {
        Self { key, clients }
    }

    /// Returns the members. Fails if etcd has no quorum.
    pub async fn members(&self) -> Result<Vec<EtcdMember>, ChildClusterError> {
        let found: MemberList = self.request_any(None, "cluster/member/list", &json!({})).await?;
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
        if let Some(successor) = successor
            && self.leader(address).await == Some(member.id)
            && let Some((_, client)) = self.clients.iter().find(|(of, _)| of == address)
        {
            let target = json!({"targetID": successor.id.to_string()});
            // Without a transfer, the others elect a leader after a second.
            if let Err(error) =
                self.request::<Value>(client, "maintenance/transfer-leadership", &target).await
            {
                tracing::debug!(%error, "failed to transfer the leadership of etcd");
            }
        }
        let id = json!({"ID": member.id.to_string()});
        self.request_any::<Value>(Some(address), "cluster/member/remove", &id).await.map(drop)
    }

    /// Returns the leader's ID as the member with this address knows it; none if the member does not respond or has no leader.
    async fn leader(&self, address: &str) -> Option<u64> {
        let (_, client) = self.clients.iter().find(|(of, _)| of == address)?;
        let status: MemberStatus = self.request(client, "maintenance/status", &json!({})).await.ok()?;
        status.leader.parse().ok().filter(|leader| *leader != 0)
    }

    /// Sends the request to one member after the other, except for `not`, until one responds.
    async fn request_any<T: DeserializeOwned>(
        &self,
        not: Option<&str>,
        method: &str,
        body: &Value,
    ) -> Result<T, ChildClusterError> {
        let mut last = ChildClusterError::Unreachable {
            cluster: self.key.clone(),
            operation: format!("etcd: {method}"),
            message: "no control plane machine has an address".to_owned(),
        };
        for (address, client) in &self.clients {
            if Some(address.as_str()) == not {
                continue;
            }
            match self.request(client, method, body).await {
                Err(error @ ChildClusterError::Unreachable { .. }) => last = error,
                answer => return answer,
            }
        }
        Err(last)
    }

    async fn request<T: DeserializeOwned>(
        &self,
        client: &Client,
        method: &str,
        body: &Value,
    ) -> Result<T, ChildClusterError> {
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
