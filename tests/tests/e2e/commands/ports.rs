//! The ports of your computer that an instance forwards to the cluster `dev`, which is the current context.

use serde_json::{Value, json};

use crate::terminal::{CommandLine, Terminal};

// These are below the ports that the kernel gives out, and above those of instances.
pub const PORT: u16 = 29080;
pub const OTHER_PORT: u16 = 29081;

/// Expects that the cluster publishes its port 80 as [`PORT`]. Afterwards, it also has [`OTHER_PORT`].
pub fn publish(t: &Terminal) {
    serve(t, "web", "hello");
    t.wait_for(120, "the port forwards to the load balancer", || fetch(t, PORT).prints("hello"));
    stays_with_its_service(t);

    let node_port = t.command("kubectl get service web").field("{.spec.ports[0].nodePort}").text();
    t.edit("devcluster dev", &format!("{{ports: [{{hostPort: {OTHER_PORT}, port: {node_port}}}]}}")).run();
    t.wait_for(30, "another port forwards to the node", || fetch(t, OTHER_PORT).prints("hello"));
    t.check("the first is closed", is_closed(t, PORT));

    let entry = t.on_node("dev-cp-0", "getent hosts host.seedbed.internal").text();
    let (computer, _) = entry.split_once(' ').unwrap();
    add(t, &json!({"hostPort": PORT, "port": 80, "address": computer}));
    t.wait_for(30, "a pod reaches your computer by name", || {
        t.command("kubectl exec web -- busybox wget -q -O -")
            .arg(format!("http://host.seedbed.internal:{PORT}"))
            .prints("hello")
    });
}

fn stays_with_its_service(t: &Terminal) {
    // This Service comes before `web` in a list.
    serve(t, "another", "other");
    add(t, &json!({"hostPort": PORT, "port": 80, "address": "127.0.0.2", "service": {"name": "another"}}));
    t.wait_for(120, "the same port of another address forwards to the Service that it names", || {
        t.command(&format!("curl --silent --show-error --max-time 5 http://127.0.0.2:{PORT}")).prints("other")
    });
    t.check("the first stays with its Service", fetch(t, PORT).prints("hello"));
    t.wait_for(10, "describe names that Service", || {
        t.seedbed("cluster describe dev")
            .prints(&format!("*127.0.0.1:{PORT} forwards to port 80 of Service default/web*"))
    });
    t.command("kubectl label pod web run-").run();
    t.wait_for(30, "without endpoints, no other Service responds", || fetch(t, PORT).refuses("*"));
    t.command("kubectl label pod web run=web").run();
    t.wait_for(30, "with endpoints, its own responds again", || fetch(t, PORT).prints("hello"));
}

pub fn is_closed(t: &Terminal, port: u16) -> Result<(), String> {
    fetch(t, port).refuses("*onnect*")
}

/// Starts a pod that responds with the text, behind a `LoadBalancer` of the same name.
fn serve(t: &Terminal, name: &str, text: &str) {
    t.command(&format!("kubectl run {name} --image registry.seedbed.invalid/seedbed/addons:v1"))
        .words("--command -- busybox sh -c")
        .arg(format!("echo {text} >/tmp/index.html && exec busybox httpd -f -p 8080 -h /tmp"))
        .run();
    t.command(&format!("kubectl expose pod {name} --type LoadBalancer --port 80 --target-port 8080")).run();
}

fn add(t: &Terminal, port: &Value) {
    let patch = json!([{"op": "add", "path": "/spec/ports/-", "value": port}]);
    t.seed("patch devcluster dev --type json --patch").arg(patch.to_string()).run();
}

fn fetch(t: &Terminal, port: u16) -> CommandLine {
    t.command(&format!("curl --silent --show-error --fail --max-time 5 http://127.0.0.1:{port}/"))
}
