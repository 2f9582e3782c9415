//! The hidden command `publish-ports` and the command `cluster forward`: follow `spec.ports` of clusters, and forward connections from
//! this computer to them.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use k8s_openapi::api::core::v1::Service;
use kube::{
    Api, ResourceExt as _,
    api::{Patch, PatchParams},
};
use seedbed_crds::{DevCluster, DevMachine, MachineAddressType, MachineRole, PowerState};
use seedbed_seed::Instance;
use serde_json::json;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::changes::Changes;
use crate::{console::Console, error::Error, objects::Key, seed_cluster::SeedCluster};

/// The annotation in which an instance says why ports of a cluster are not published, as JSON by their addresses.
const PROBLEMS_ANNOTATION: &str = "seedbed.dev/port-problems";
/// The time after which a port that was in use, and a cluster that did not answer, are tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
const IDLE_INTERVAL: Duration = Duration::from_mins(1);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_CONNECTIONS: usize = 256;

type Problems = BTreeMap<String, String>;

/// Returns a line for each port of the cluster.
pub(super) fn describe(cluster: &DevCluster, has_instance: bool) -> Vec<String> {
    let problems = recorded_problems(cluster);
    let lines = cluster.spec.ports.iter().filter_map(|port| {
        let address = port.listen_address()?.to_string();
        Some(match problems.get(&address) {
            Some(problem) => format!("{address} is not published: {problem}"),
            None if has_instance => format!("{address} leads to port {}", port.port),
            None => format!(
                "{address} leads to port {} while `kubectl seedbed cluster forward {}` runs",
                port.port,
                cluster.name_any()
            ),
        })
    });
    lines.collect()
}

fn recorded_problems(cluster: &DevCluster) -> Problems {
    cluster
        .annotations()
        .get(PROBLEMS_ANNOTATION)
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default()
}

/// Runs until the supervisor stops it.
pub(super) async fn publish_ports(instance: &Instance, console: &Console) -> Result<(), Error> {
    let (seed, mut ports) = (SeedCluster::of_instance(instance)?, Ports::default());
    loop {
        let (mut changes, mut has_ports) = (Changes::default(), true);
        let update = async {
            let clusters: Vec<DevCluster> =
                changes.list(seed.list_api()).await.map_err(seed.failed("list the clusters"))?;
            has_ports = clusters.iter().any(|cluster| !cluster.spec.ports.is_empty());
            let mut all = ports.update(&seed, &clusters, &mut changes).await?;
            for cluster in &clusters {
                record(&seed, cluster, &all.remove(&Key::of(cluster)).unwrap_or_default()).await?;
            }
            Ok::<(), Error>(())
        };
        if let Err(error) = update.await {
            console.print_error(&error.to_string());
        }
        changes.next(if has_ports { RETRY_INTERVAL } else { IDLE_INTERVAL }).await;
    }
}

async fn record(seed: &SeedCluster, cluster: &DevCluster, problems: &Problems) -> Result<(), Error> {
    if recorded_problems(cluster) != *problems {
        let text = (!problems.is_empty()).then(|| json!(problems).to_string());
        let patch = Patch::Merge(json!({"metadata": {"annotations": {PROBLEMS_ANNOTATION: text}}}));
        let api =
            Api::<DevCluster>::namespaced(seed.client.clone(), &cluster.namespace().unwrap_or_default());
        api.patch(&cluster.name_any(), &PatchParams::default(), &patch)
            .await
            .map_err(seed.failed("annotate the cluster"))?;
    }
    Ok(())
}

/// Runs until the user interrupts it, or the cluster is deleted.
pub(super) async fn forward(seed: &SeedCluster, name: &str, console: &Console) -> Result<(), Error> {
    let (cluster, seed) = (seed.get::<DevCluster>(name).await?, seed.in_own_namespace());
    if seed.instance.is_some() {
        console.print_step("unchanged", "an instance publishes the ports of its clusters by itself");
        return Ok(());
    }
    if cluster.spec.ports.is_empty() {
        return Err(Error::unexpected(
            Key::of(&cluster).for_kubectl(),
            "no spec.ports",
            "the ports to publish",
        ));
    }
    let (mut ports, mut shown) = (Ports::default(), Vec::new());
    loop {
        let mut changes = Changes::default();
        let update = async {
            let mut clusters: Vec<DevCluster> =
                changes.list(seed.api()).await.map_err(seed.failed("list the clusters"))?;
            clusters.retain(|found| found.uid() == cluster.uid());
            let mut problems = ports.update(&seed, &clusters, &mut changes).await?;
            Ok::<_, Error>(clusters.pop().map(|mut cluster| {
                let problems = problems.remove(&Key::of(&cluster)).unwrap_or_default();
                cluster.annotations_mut().insert(PROBLEMS_ANNOTATION.to_owned(), json!(problems).to_string());
                describe(&cluster, true)
            }))
        };
        let lines = match update.await {
            Ok(None) => {
                return Err(Error::Unfinished {
                    object: Key::of(&cluster).for_kubectl(),
                    message: "it was deleted".to_owned(),
                });
            }
            Ok(Some(lines)) => lines,
            Err(error) => vec![error.to_string()],
        };
        lines.iter().filter(|line| !shown.contains(*line)).for_each(|line| console.print_step("port", line));
        shown = lines;
        changes.next(RETRY_INTERVAL).await;
    }
}

/// The ports on which this process listens.
#[derive(Default)]
struct Ports {
    listeners: BTreeMap<SocketAddr, Listener>,
    /// What each cluster said when it last answered.
    load_balancers: BTreeMap<Key, Vec<SocketAddr>>,
}

struct Listener {
    cluster: Key,
    targets: watch::Sender<Vec<SocketAddr>>,
    task: JoinSet<()>,
}

impl Ports {
    async fn update(
        &mut self,
        seed: &SeedCluster,
        clusters: &[DevCluster],
        changes: &mut Changes,
    ) -> Result<BTreeMap<Key, Problems>, Error> {
        let mut clusters: Vec<_> = clusters.iter().filter(|cluster| !cluster.spec.ports.is_empty()).collect();
        // Of two clusters with the same port, the older one gets it after a restart too.
        clusters.sort_by_key(|cluster| cluster.creation_timestamp());
        let is_wanted = |address: &SocketAddr, listener: &Listener| {
            let owner = clusters.iter().find(|cluster| Key::of(**cluster) == listener.cluster);
            owner.is_some_and(|cluster| {
                cluster.spec.ports.iter().any(|port| port.listen_address() == Some(*address))
            })
        };
        for (_, mut listener) in self
            .listeners
            .extract_if(.., |address, listener| !is_wanted(address, listener))
            .collect::<Vec<_>>()
        {
            listener.task.shutdown().await;
        }
        self.load_balancers.retain(|key, _| clusters.iter().any(|cluster| Key::of(*cluster) == *key));
        let mut problems: BTreeMap<Key, Problems> = BTreeMap::new();
        if clusters.is_empty() {
            return Ok(problems);
        }
        let machines: Vec<DevMachine> =
            changes.list(seed.list_api()).await.map_err(seed.failed("list the machines"))?;
        for cluster in clusters {
            let (key, nodes) = (Key::of(cluster), running_nodes(cluster, &machines));
            if !nodes.is_empty()
                && let Ok(Some(child)) = seed.child(cluster).await
                && let Ok(Ok(services)) =
                    timeout(CONNECT_TIMEOUT, changes.list(Api::<Service>::all(child))).await
            {
                self.load_balancers.insert(key.clone(), load_balancers(cluster, &services));
            }
            for port in &cluster.spec.ports {
                let (Some(address), Ok(number)) = (port.listen_address(), u16::try_from(port.port)) else {
                    continue;
                };
                let balancers = self
                    .load_balancers
                    .get(&key)
                    .into_iter()
                    .flatten()
                    .filter(|found| found.port() == number)
                    .copied();
                let targets =
                    balancers.chain(nodes.iter().map(|node| SocketAddr::new(*node, number))).collect();
                if let Err(problem) = self.publish(address, &key, targets).await {
                    problems.entry(key.clone()).or_default().insert(address.to_string(), problem);
                }
            }
        }
        Ok(problems)
    }

    async fn publish(
        &mut self,
        address: SocketAddr,
        cluster: &Key,
        targets: Vec<SocketAddr>,
    ) -> Result<(), String> {
        match self.listeners.get(&address) {
            Some(other) if other.cluster != *cluster => {
                Err(format!("cluster {} has it: choose another hostPort", other.cluster.qualified()))
            }
            Some(own) => {
                own.targets.send_replace(targets);
                Ok(())
            }
            None => {
                let socket = TcpListener::bind(address).await.map_err(|error| match error.kind() {
                    io::ErrorKind::AddrInUse => {
                        "another program has it: stop that, or choose another hostPort".to_owned()
                    }
                    _ => format!("{error}: choose another address or hostPort"),
                })?;
                let (targets, receiver) = watch::channel(targets);
                let mut task = JoinSet::new();
                task.spawn(serve(socket, receiver));
                self.listeners.insert(address, Listener { cluster: cluster.clone(), targets, task });
                Ok(())
            }
        }
    }
}

/// Returns the addresses of the cluster's machines, control planes first.
fn running_nodes(cluster: &DevCluster, machines: &[DevMachine]) -> Vec<IpAddr> {
    let is_member = |machine: &&DevMachine| {
        machine.namespace() == cluster.namespace() && machine.spec.cluster_ref.name == cluster.name_any()
    };
    let mut members: Vec<_> = machines.iter().filter(is_member).collect();
    members.sort_by_key(|machine| machine.spec.role != MachineRole::ControlPlane);
    let running = members
        .iter()
        .filter_map(|machine| machine.status.as_ref())
        .filter(|status| status.power_state == Some(PowerState::Running));
    let addresses = running
        .flat_map(|status| &status.addresses)
        .filter(|found| found.type_ == MachineAddressType::InternalIP);
    addresses.filter_map(|found| found.address.parse().ok()).collect()
}

/// Returns only addresses in the cluster's network. A cluster could otherwise lead connections to whatever this computer reaches.
fn load_balancers(cluster: &DevCluster, services: &[Service]) -> Vec<SocketAddr> {
    let network = cluster
        .status
        .as_ref()
        .and_then(|status| status.network.as_ref()?.node_cidr.parse::<ipnet::Ipv4Net>().ok());
    let of_service = |service: &Service| {
        let ingress = service.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref()?;
        let address = ingress.iter().find_map(|found| found.ip.as_ref()?.parse::<Ipv4Addr>().ok())?;
        let ports = service
            .spec
            .as_ref()?
            .ports
            .iter()
            .flatten()
            .filter(|port| port.protocol.as_deref() == Some("TCP"));
        let is_inside = network.filter(|network| network.hosts().skip(1).any(|host| host == address));
        is_inside.map(|_| {
            ports
                .filter_map(|port| Some(SocketAddr::from((address, u16::try_from(port.port).ok()?))))
                .collect::<Vec<_>>()
        })
    };
    services.iter().filter_map(of_service).flatten().collect()
}

/// Gives each connection to the first target that accepts it.
async fn serve(socket: TcpListener, targets: watch::Receiver<Vec<SocketAddr>>) {
    let mut connections = JoinSet::new();
    loop {
        let Ok((mut client, _)) = socket.accept().await else {
            sleep(Duration::from_millis(100)).await;
            continue;
        };
        while connections.try_join_next().is_some() {}
        if connections.len() >= MAX_CONNECTIONS {
            continue;
        }
        let targets = targets.borrow().clone();
        connections.spawn(async move {
            for target in targets {
                let Ok(Ok(mut server)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(target)).await else {
                    continue;
                };
                // Client and server notice a broken connection themselves.
                let _ = client.set_nodelay(true).and(server.set_nodelay(true));
                let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
                return;
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    async fn free_port() -> SocketAddr {
        TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap()
    }

    #[tokio::test]
    async fn connection_reaches_the_node_that_has_the_port() {
        let node = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (mut ports, address) = (Ports::default(), free_port().await);
        let [own, other] = ["a", "b"].map(|name| Key::new::<DevCluster>("default", name));
        let closed = SocketAddr::from(([127, 0, 0, 2], node.local_addr().unwrap().port()));
        ports.publish(address, &own, vec![closed, node.local_addr().unwrap()]).await.unwrap();
        let mut client = TcpStream::connect(address).await.unwrap();
        node.accept().await.unwrap().0.write_all(b"hello").await.unwrap();
        let mut text = String::new();
        client.read_to_string(&mut text).await.unwrap();
        assert_eq!(text, "hello");
        assert!(
            ports
                .publish(address, &other, Vec::new())
                .await
                .unwrap_err()
                .contains("cluster default/a has it")
        );
        assert!(
            ports
                .publish(node.local_addr().unwrap(), &other, Vec::new())
                .await
                .unwrap_err()
                .contains("another program")
        );
    }

    #[test]
    fn load_balancer_outside_of_the_cluster_is_no_target() {
        let status = json!({"network": {"name": "a", "nodeCIDR": "10.64.0.0/24", "dnsDomain": "a"}});
        let cluster =
            serde_json::from_value(json!({"metadata": {}, "spec": {"version": "v1.35.4"}, "status": status}))
                .unwrap();
        let service = |ip: &str| {
            let service = json!({"spec": {"ports": [{"port": 80, "protocol": "TCP"}]}, "status": {"loadBalancer": {"ingress": [{"ip": ip}]}}});
            serde_json::from_value(service).unwrap()
        };
        let found = load_balancers(&cluster, &["127.0.0.1", "10.64.0.1", "10.64.0.206"].map(service));
        assert_eq!(found, ["10.64.0.206:80".parse().unwrap()]);
    }
}
