//! The plugin under the name `kind`, as the scripts of a project use it.

use std::net::TcpListener;

use super::images::write_archive;
use crate::harness::Computer;
use crate::terminal::Terminal;

const CONFIG: &str = r#"
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
containerdConfigPatches: ['plugins.cri.registry.mirrors."REGISTRY".endpoint = ["http://kind-registry:5000"]']
nodes:
- extraPortMappings: [{containerPort: 30053, protocol: UDP}]
- role: worker
"#;

const WITHOUT_NETWORK: &str = "{kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4, networking: {disableDefaultCNI: true}, nodes: [{}, {role: worker}]}";

pub fn replaces_kind(computer: &mut Computer) {
    let mut t = computer.terminal.clone();
    t.shell(r#"mkdir bin && ln -s "$(type -P kubectl-seedbed)" bin/kind"#).run();
    t.add_to_path(&t.path("bin"));
    t.export("KUBECONFIG", t.path("config"));
    let t = &t;
    let registry = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();

    t.check("no cluster is listed", t.command("kind get clusters").prints(""));
    t.check("a missing cluster can be deleted", t.command("kind delete cluster").prints(""));
    let create =
        t.command("kind create cluster --config=- --wait 1s").input(CONFIG.replace("REGISTRY", &registry));
    t.check("a short wait is no limit", create.prints(""));
    t.check("the name is taken", create.refuses("*node(s) already exist*"));
    t.command("rm config").run();
    t.command("kind export kubeconfig").run();
    has_names_of_kind(t);
    images_reach_the_nodes(t, &registry);
    udp_port_is_chosen(t);
    files_reach_the_nodes(t);
    second_cluster_is_a_peer(t);
    t.seed("delete devmachine kind-workers-0").env("KUBECONFIG", t.instance().kubeconfig()).run();
    t.wait_for(200, "a replacement has the same name", || {
        t.command("kubectl get node kind-worker").condition("Ready").prints("True *")
    });

    t.seedbed("snapshot create kind before").run();
    t.seedbed("snapshot restore before").run();
    has_names_of_kind(t);
    t.seedbed("cluster clone snapshot/before copy").run();
    t.check(
        "a node's name does not mean the clone",
        t.seedbed("node halt kind-worker").prints("*kind-workers-0*"),
    );
    t.command("kind delete cluster --name copy").run();
    t.command("kind delete clusters --all").run();
    t.check(
        "only its own clusters are deleted",
        t.seedbed("cluster list --output name").prints("devcluster.seedbed.dev/copy"),
    );
    t.check("their contexts are gone", t.command("kubectl config get-contexts --output name").prints(""));
}

fn has_names_of_kind(t: &Terminal) {
    t.check(
        "the file has only its context",
        t.command("kubectl config get-contexts --output name").prints("kind-kind"),
    );
    t.check("kind lists the nodes", t.command("kind get nodes").prints("kind-control-plane\nkind-worker"));
    t.check(
        "Kubernetes has the same",
        t.command("kubectl get nodes --output name").prints("node/kind-control-plane\nnode/kind-worker"),
    );
    t.check(
        "the default class is standard",
        t.command("kubectl get storageclass").prints("*standard (default)*"),
    );
    let health = "curl --silent --show-error --cacert /etc/kubernetes/pki/ca.crt https://kind-control-plane:6443/livez";
    t.wait_for(60, "the node's name leads to the API server", || {
        t.on_node("kind-worker", health).prints("ok")
    });
}

fn images_reach_the_nodes(t: &Terminal, registry: &str) {
    let archive = std::fs::read(write_archive(t)).unwrap();
    t.command("kind load image-archive /dev/stdin").input(archive.clone()).run();
    t.check(
        "crictl lists the image",
        t.on_node("kind-worker", "'crictl images | grep web'").prints("docker.io/library/web *"),
    );

    let storage = t.path("registry");
    t.write("registry.yaml", format!("{{version: 0.1, http: {{addr: '{registry}'}}, storage: {{filesystem: {{rootdirectory: '{}'}}}}}}", storage.display()));
    let _server = t.command("docker-registry serve registry.yaml").start();
    t.write("web.tar", archive);
    t.wait_for(30, "the user's registry gets an image", || {
        t.command(&format!("skopeo --insecure-policy copy --dest-tls-verify=false docker-archive:web.tar docker://{registry}/own:1")).output()
    });
    t.check("a node pulls it", t.on_node("kind-worker", &format!("crictl pull {registry}/own:1")).output());
    t.edit("devcluster kind", "{containerd: null}").env("KUBECONFIG", t.instance().kubeconfig()).run();
    t.check(
        "without the mirror, it cannot",
        t.on_node("kind-worker", &format!("crictl pull {registry}/own:1")).refuses("*"),
    );
}

fn udp_port_is_chosen(t: &Terminal) {
    t.on_node("kind-worker", "systemd-run socat UDP4-RECVFROM:30053,fork PIPE").run();
    let port = t
        .seed("get devcluster kind")
        .env("KUBECONFIG", t.instance().kubeconfig())
        .field("{.spec.ports[0].hostPort}")
        .text();
    t.wait_for(60, "a datagram finds the node that has the port", || {
        t.shell(r#"exec 3<>"/dev/udp/127.0.0.1/$1" && echo hello >&3 && timeout 2 head -n 1 <&3"#)
            .arg(&port)
            .prints("hello")
    });
}

fn files_reach_the_nodes(t: &Terminal) {
    t.write("sent/a b", "content");
    t.seedbed("node cp sent kind-worker:/srv").run();
    t.check(
        "another user reads the copy",
        t.seedbed("node exec -u 1234 -w /srv/sent kind-worker 'id -u; cat a*'").prints("1234\ncontent"),
    );
    t.seedbed("node cp 'kind-worker:/srv/sent/a b' received").run();
    t.check("it comes back", t.command("cat received").prints("content"));
    t.check("a missing file is named", t.seedbed("node cp kind-worker:/absent .").refuses("*absent*"));
    t.check("logs are exported", t.command("kind export logs logs").prints("logs"));
    t.check(
        "they include those of pods",
        t.shell(
            "test -s logs/kind-worker/kubelet.log && test -s logs/kind-control-plane/pods/*etcd*/etcd/0.log",
        )
        .output(),
    );
}

fn second_cluster_is_a_peer(t: &Terminal) {
    let kind = |words| t.command("kind").words(words).env("KIND_CLUSTER_NAME", "v1.x");
    kind("create cluster --config - --kubeconfig second").input(WITHOUT_NETWORK).run();
    t.check("both are listed", kind("get clusters").prints("kind\nv1.x"));
    t.write("internal", kind("get kubeconfig --internal").text());
    t.seedbed("node cp internal kind-worker:/root").run();
    t.wait_for(30, "the first reaches the second, whose worker has joined", || {
        t.on_node("kind-worker", "kubectl --kubeconfig internal --request-timeout 5s get node v1-x-worker")
            .prints("*NotReady*")
    });
    kind("delete cluster").run();
}
