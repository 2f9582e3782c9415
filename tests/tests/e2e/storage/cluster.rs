//! Claims and pods in a child cluster.

use std::time::Duration;

use seedbed_tests::repository_root;
use serde_json::{Value, json};

use crate::terminal::{CommandLine, Terminal};

/// Every node with the add-on has this image, which contains busybox.
const BUSYBOX: &str = "registry.seedbed.invalid/seedbed/seedbed-csi:v1";
/// `PostgreSQL` and fio.
pub const TOOLS: &str = "localhost/storage-tests:v1";
pub const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute";

#[derive(Clone, Copy)]
pub struct Cluster<'a> {
    pub t: &'a Terminal,
    pub name: &'static str,
}

pub fn load_tools(t: &Terminal) {
    let archive = t.program(repository_root().join("tests/storage-image")).text();
    t.seedbed("image load").arg(archive).run();
}

/// Returns a claim. Without a class, it gets the default one.
pub fn claim(name: &str, class: Option<&str>, size: &str) -> Value {
    let mode = if class == Some("seedbed-shared") { "ReadWriteMany" } else { "ReadWriteOnce" };
    json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
        "spec": {"storageClassName": class, "accessModes": [mode], "resources": {"requests": {"storage": size}}},
    })
}

/// Returns a pod that has each claim in a directory of that name.
pub fn pod(name: &str, node: &str, claims: &[&str]) -> Value {
    let each = |entry: fn(&&str) -> Value| claims.iter().map(entry).collect::<Value>();
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {
        "nodeSelector": {"kubernetes.io/hostname": node},
        "tolerations": [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}],
        "containers": [{
            "name": "main", "image": BUSYBOX, "command": ["busybox", "sh", "-c", "trap exit TERM; sleep 1d & wait"],
            "volumeMounts": each(|claim| json!({"name": claim, "mountPath": format!("/{claim}")})),
        }],
        "volumes": each(|claim| json!({"name": claim, "persistentVolumeClaim": {"claimName": claim}})),
    }})
}

impl<'a> Cluster<'a> {
    /// Creates the cluster `dev` with the add-on.
    pub fn create(t: &'a Terminal, flags: &str) -> Self {
        t.seedbed("cluster create dev --timeout 60 --no-default-addons --addon seedbed-csi")
            .words(flags)
            .run();
        let cluster = Self { t, name: "dev" };
        cluster.wait_for_condition("AddonsReady", "True *");
        cluster
    }

    pub fn kubectl(self, words: &str) -> CommandLine {
        self.t.child(self.name, words)
    }

    pub fn apply(self, objects: &[Value]) {
        self.kubectl("apply --filename -")
            .input(json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string())
            .run();
    }

    /// Applies the objects, and waits until the pods among them are Ready.
    #[track_caller]
    pub fn start(self, objects: &[Value]) {
        self.apply(objects);
        for name in objects
            .iter()
            .filter(|object| object["kind"] == "Pod")
            .filter_map(|pod| pod["metadata"]["name"].as_str())
        {
            let ready = self.kubectl("wait --for=condition=Ready --timeout=20s pod").arg(name);
            self.t.wait_every(Duration::from_millis(200), 300, &format!("pod {name} is Ready"), || {
                ready.output()
            });
        }
    }

    pub fn shell(self, pod: &str, line: &str) -> CommandLine {
        self.kubectl("exec").arg(pod).words("-- busybox sh -ec").arg(line)
    }

    #[track_caller]
    pub fn expand(self, claim: &str, size: &str) {
        self.kubectl("patch pvc")
            .args([
                claim,
                "--patch",
                &json!({"spec": {"resources": {"requests": {"storage": size}}}}).to_string(),
            ])
            .run();
        self.t.wait_for(300, &format!("claim {claim} has {size}"), || {
            self.kubectl("get pvc").arg(claim).field("{.status.capacity.storage}").prints(size)
        });
    }

    #[track_caller]
    pub fn wait_for_event(self, text: &str) {
        self.t.wait_for(240, &format!("an event says: {text}"), || {
            self.kubectl("get events").prints(&format!("*{text}*"))
        });
    }

    #[track_caller]
    pub fn wait_for_condition(self, type_: &str, pattern: &str) {
        self.t.wait_for(300, &format!("{type_} is {pattern}"), || {
            self.t.seed("get devcluster").arg(self.name).condition(type_).prints(pattern)
        });
    }

    #[track_caller]
    pub fn wait_until_empty(self) {
        self.t.wait_for(180, "no volume is left", || {
            self.kubectl("get persistentvolumes --output name").prints("")?;
            self.t.seed("get devcluster").arg(self.name).field("{.status.volumes}").prints("")
        });
    }
}
