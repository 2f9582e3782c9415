//! Clusters with `cni.type: Cilium`.

use std::net::TcpListener;

use serde_json::json;

use super::policies::Policies;
use super::steps::{api_address, connect, create, curl, wait_for_addons};
use crate::harness::Computer;
use crate::terminal::{Terminal, ensure};
use crate::versions;

const NODES: [&str; 2] = ["dev-workers-0", "dev-cp-0"];

/// It compares the kernel's eBPF programs, so no other cluster may start meanwhile.
pub fn replaces_kube_proxy(computer: &mut Computer) {
    let t = &computer.terminal;
    let parameters = t.command("sysctl kernel.unprivileged_bpf_disabled kernel.timer_migration");
    let programs_before = programs(t);
    let parameters_before = parameters.text();
    t.seedbed("addon load cilium").run();
    let spec = json!({
        "cni": {"type": "Cilium", "values": {"kubeProxyReplacement": true}},
        "kubeadm": {"patches": [{"target": "InitConfiguration", "patch": "skipPhases: [addon/kube-proxy]"}]},
        "addons": [{"name": "metallb"}, {"name": "traefik"}],
    });
    create(t, &spec, 1);
    wait_for_addons(t, "dev");
    t.check(
        "there is no kube-proxy",
        t.child("dev", "-n kube-system get daemonset kube-proxy").refuses("*NotFound*"),
    );
    if !t.has_virtual_machines() {
        t.check("the kernel has Cilium's programs", ensure(programs(t) != programs_before, &programs_before));
        host_is_not_redirected(t);
    }
    t.check("the host keeps its parameters", parameters.prints(&parameters_before));
    let policies = Policies::apply(t, NODES);
    publish(t);

    t.seedbed("snapshot create dev good").run();
    t.seedbed("cluster hibernate dev").run();
    t.seedbed("cluster wake dev").run();
    policies.are_enforced(t, "dev");
    t.child("dev", "delete networkpolicies,ciliumnetworkpolicies --all").run();
    t.seedbed("snapshot restore good").run();
    policies.are_enforced(t, "dev");
    t.seedbed("cluster clone snapshot/good try").run();
    wait_for_addons(t, "try");
    policies.are_enforced(t, "try");
    is_reachable(t, "try");

    // Both clusters have the same Service addresses.
    t.child("try", "set selector service db app=web").run();
    t.wait_for(60, "the clone's Service leads elsewhere", || connect(t, "try", "web", "db 80").output());
    policies.are_enforced(t, "dev");
    t.seedbed("cluster delete try").run();
    is_reachable(t, "dev");
    t.seedbed("cluster delete dev").run();
    t.wait_for(120, "no eBPF program is left", || {
        let left: Vec<_> = programs(t).into_iter().filter(|id| !programs_before.contains(id)).collect();
        ensure(left.is_empty(), left)
    });
}

/// Small enough for two emulating CPUs. A virtual machine brings its own kernel, and cgroup v2.
pub fn works_on_one_node(computer: &mut Computer) {
    let t = &computer.terminal;
    t.seedbed("addon load cilium").run();
    create(t, &json!({"cni": {"type": "Cilium"}}), 0);
    wait_for_addons(t, "dev");
    Policies::apply(t, ["dev-cp-0"; 2]);
}

pub fn survives_upgrades(computer: &mut Computer) {
    let t = &computer.terminal;
    t.seedbed("addon load cilium").run();
    t.seedbed("release add").arg(versions::previous()).run();
    let addons = json!([{"name": "metallb"}, {"name": "traefik"}]);
    create(
        t,
        &json!({"version": versions::previous(), "cni": {"type": "Cilium"}, "addons": addons, "upgrade": {"approval": "Manual"}}),
        1,
    );
    wait_for_addons(t, "dev");
    let policies = Policies::apply(t, NODES);
    publish(t);

    let start = t.seedbed("upgrade start dev --soak 5s --version").arg(versions::default());
    start.run();
    t.check("the new control plane runs", t.child("dev", "").has_server_version(&versions::default()));
    t.seedbed("upgrade cancel dev").run();
    t.check("the old one is back", t.child("dev", "").has_server_version(&versions::previous()));
    policies.are_enforced(t, "dev");
    t.edit("devcluster dev", &json!({"upgrade": {"approvedVersion": versions::default()}}).to_string()).run();
    wait_for_addons(t, "dev");
    start.run();
    let kubelet = t.child("dev", "get node dev-workers-0").field("{.status.nodeInfo.kubeletVersion}");
    t.check("the upgrade is complete", kubelet.prints(&versions::default()));
    policies.are_enforced(t, "dev");
    is_reachable(t, "dev");
}

pub fn survives_a_control_plane_node(computer: &mut Computer) {
    let t = &computer.terminal;
    t.seedbed("addon load cilium").run();
    create(t, &json!({"cni": {"type": "Cilium"}, "controlPlane": {"replicas": 3}}), 0);
    wait_for_addons(t, "dev");
    let address = api_address(t, "dev");
    let mut nodes = ["dev-cp-0", "dev-cp-1", "dev-cp-2"];
    let has_address =
        |node: &str| t.on_node(node, "ip -oneline address show to").arg(&address).prints("*inet*");
    nodes.sort_by_cached_key(|node| has_address(node).is_err());
    let [holder, others @ ..] = nodes;
    let policies = Policies::apply(t, others);
    t.check("the node has the API address", has_address(holder));
    t.seedbed("node kill").arg(holder).run();
    // The operator would start it again at once.
    t.seedbed("node halt").arg(holder).run();
    t.wait_for(60, "another node has it", || has_address(others[0]).or_else(|_| has_address(others[1])));
    // Both pods of CoreDNS can have been on that node, and Kubernetes would move them only after five minutes.
    t.wait_for(120, "the API server responds", || t.child("dev", "cordon").arg(holder).output());
    t.child("dev", "-n kube-system delete pods --selector k8s-app=kube-dns --wait=false").run();
    policies.are_enforced(t, "dev");
    t.child("dev", "delete networkpolicy db").run();
    t.wait_for(180, "the other agents follow a change", || connect(t, "dev", "web", "db 80").output());
    t.seedbed("node start").arg(holder).run();
    wait_for_addons(t, "dev");
}

/// Gives `web` a load balancer, an Ingress and a port on your computer.
fn publish(t: &Terminal) {
    t.child("dev", "expose deployment web --name outside --type LoadBalancer --port 81 --target-port 80")
        .run();
    t.child("dev", "create ingress web --rule web.dev.default.seedbed.test/*=web:80,tls").run();
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    t.edit("devcluster dev", &json!({"ports": [{"hostPort": port, "port": 81}]}).to_string()).run();
    is_reachable(t, "dev");
    t.wait_for(60, "the published port responds", || {
        t.command(&format!("curl --silent --show-error --max-time 3 http://127.0.0.1:{port}")).prints("web")
    });
}

fn is_reachable(t: &Terminal, cluster: &str) {
    t.wait_for(120, &format!("the load balancer of {cluster} responds"), || {
        let address =
            t.child(cluster, "get service outside").field("{.status.loadBalancer.ingress[0].ip}").output()?;
        curl(t, &format!("http://{address}:81")).prints("web")
    });
    t.wait_for(120, &format!("the Ingress of {cluster} responds"), || {
        curl(t, &format!("https://web.{cluster}.default.seedbed.test")).prints("web")
    });
}

/// Cilium's load balancer redirects the connections of all processes in the cgroup that it is attached to.
fn host_is_not_redirected(t: &Terminal) {
    let mounts = t.command("findmnt --types cgroup2 --first-only --noheadings --output TARGET").text();
    let groups = t.command("bpftool --json cgroup tree").arg(mounts).json().unwrap();
    let redirected =
        groups.as_array().unwrap().iter().filter(|group| group["programs"].to_string().contains("cil_sock"));
    let paths: Vec<_> = redirected.map(|group| group["cgroup"].to_string()).collect();
    let are_machines = paths.len() >= NODES.len() && paths.iter().all(|path| path.contains("lxc"));
    t.check("each machine redirects only its own connections", ensure(are_machines, paths));
}

/// Returns the IDs of the kernel's eBPF programs for packets and sockets.
fn programs(t: &Terminal) -> Vec<u64> {
    let all = t.command("bpftool --json prog show").json().unwrap();
    // systemd and runc load these for any unit or container of the computer.
    let own = all
        .as_array()
        .unwrap()
        .iter()
        .filter(|found| found["type"] != "cgroup_device" && found["type"] != "cgroup_skb");
    own.map(|found| found["id"].as_u64().unwrap()).collect()
}
