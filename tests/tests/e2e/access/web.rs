//! The pod `web`, which responds with the name of its cluster, and in which the cases run commands.

use serde_json::{Value, json};

use crate::terminal::{CommandLine, Terminal};

/// Starts the pod with a volume at `/data`. `volume` is an entry of `volumes` without its name.
pub fn start(t: &Terminal, cluster: &str, mut volume: Value, security_context: &Value) {
    t.wait_for(60, &format!("{cluster} accepts pods"), || {
        t.child(cluster, "get serviceaccount default").output()
    });
    volume["name"] = "data".into();
    let script = format!(
        "ln -s sh /bin/busybox; mkdir /www; echo {cluster} >/www/index.html; exec httpd -f -p 80 -h /www"
    );
    let pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "web", "labels": {"app": "web"}},
        "spec": {
            "terminationGracePeriodSeconds": 1,
            "securityContext": security_context,
            "volumes": [volume],
            "containers": [{
                "name": "web",
                "image": "registry.seedbed.invalid/seedbed/volume-helper:v1",
                "command": ["sh", "-c", script],
                "volumeMounts": [{"name": "data", "mountPath": "/data"}],
            }],
        },
    });
    t.child(cluster, "apply --filename -").input(pod.to_string()).run();
    t.wait_for(120, &format!("a pod runs in {cluster}"), || exec(t, cluster, "true").output());
}

/// Returns a command of busybox that runs in the pod.
pub fn exec(t: &Terminal, cluster: &str, words: &str) -> CommandLine {
    t.child(cluster, "exec web -- busybox").words(words)
}
