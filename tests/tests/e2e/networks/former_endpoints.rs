//! The addresses and names of a source's API server, as the pods of its clones see them.

use serde_json::json;

use super::steps::{address, api_address, connect, create, deploy, exec, wait_for_addons};
use crate::harness::Computer;
use crate::terminal::{Terminal, ensure};

const NAME: &str = "api.example.test";

pub fn lead_to_the_clone(computer: &mut Computer) {
    let t = &computer.terminal;
    t.seedbed("addon load flannel").run();
    create(t, &json!({"cni": {"type": "Flannel"}, "controlPlaneEndpoint": NAME}), 1);
    wait_for_addons(t, "dev");
    deploy(t, "dev", "client", "dev-workers-0");
    deploy(t, "dev", "web", "dev-cp-0");
    t.child("dev", "expose deployment web --port 80").run();
    t.child("dev", "create rolebinding view --clusterrole view --serviceaccount default:default").run();
    let first = api_address(t, "dev");
    lead_to(t, "dev", &[&first, NAME], "dev");
    t.seedbed("snapshot create dev good").run();

    t.seedbed("cluster clone snapshot/good try").run();
    lead_to(t, "try", &[&first, NAME], "try");
    let pods = t
        .child("try", "get pods --all-namespaces --field-selector status.phase=Running")
        .field("{.items[*].status.podIP}")
        .text();
    t.check(
        "no pod has an address of the source",
        ensure(!pods.contains(first.trim_end_matches('2')), &pods),
    );
    let source_node = connect(t, "try", "client", &format!("{} 10250", address(t, "dev", 10)));
    t.check("the clone does not reach its source", source_node.refuses("*nc: *"));
    t.edit("devcluster dev", "{network: {peers: [{name: try}]}}").run();
    t.edit("devcluster try", "{network: {peers: [{name: dev}]}}").run();
    lead_to(t, "try", &[&first, NAME], "dev");
    t.check("as a peer, it does", source_node.output());
    t.edit("devcluster dev", "{network: {peers: null}}").run();
    lead_to(t, "try", &[&first, NAME], "try");
    // It keeps its range, so that the next clone gets a third one.
    t.seedbed("cluster hibernate dev").run();
    t.seedbed("snapshot restore good --cluster try").run();
    lead_to(t, "try", &[&first, NAME], "try");

    let second = api_address(t, "try");
    let all = [&first, &second, NAME];
    t.seedbed("snapshot create try copy").run();
    t.seedbed("cluster hibernate try").run();
    t.seedbed("cluster clone snapshot/copy third").run();
    lead_to(t, "third", &all, "third");
    t.seedbed("node isolate third-workers-0").run();
    t.seedbed("node rejoin third-workers-0").run();
    pod_reaches(t, "third", "client", &all, "third");
    // The successor has neither the disk nor the certificate of the snapshot.
    t.seed("delete devmachine third-cp-0 --timeout 10m").run();
    pod_reaches(t, "third", "client", &all, "third");
}

fn lead_to(t: &Terminal, cluster: &str, hosts: &[&str], target: &str) {
    t.wait_for(180, &format!("Flannel connects the nodes of {cluster}"), || {
        connect(t, cluster, "client", "web 80").output()
    });
    for pod in ["client", "web"] {
        pod_reaches(t, cluster, pod, hosts, target);
    }
}

/// The request verifies the certificate. The endpoints of the Service `kubernetes` tell which cluster responds.
fn pod_reaches(t: &Terminal, cluster: &str, pod: &str, hosts: &[&str], target: &str) {
    let network = api_address(t, target).trim_end_matches('2').to_owned();
    for host in hosts {
        let request = format!(
            "busybox env KUBERNETES_SERVICE_HOST={host} KUBERNETES_SERVICE_PORT=6443 busybox timeout 10 kubectl get endpointslice kubernetes"
        );
        t.wait_for(120, &format!("for {pod} in {cluster}, {host} is the API server of {target}"), || {
            exec(t, cluster, pod, &request)
                .field("{.endpoints[0].addresses[0]}")
                .prints(&format!("{network}*"))
        });
    }
}
