//! A pod that appends numbered lines to its volume, and the checks of what it wrote.
//!
//! After it has synced a line, it acknowledges it in a file of the host. That works on an isolated node too, and puts the writes of all
//! nodes in one order.

use std::collections::BTreeSet;

use serde_json::json;

use crate::storage::cluster::{Cluster, claim, pod};
use crate::terminal::{Terminal, ensure};

pub const POD: &str = "writer-0";
pub const ACKNOWLEDGEMENTS: &str = "acknowledgements/log";

/// Each line has its number, the node, and an ID of the container.
const SCRIPT: &str = r#"set -e
trap exit TERM
touch /data/log
number=$(wc -l </data/log)
container=$(cut -c 1-8 /proc/sys/kernel/random/uuid)
while :; do
  line="$((number += 1)) $NODE $container"
  echo "$line" | dd conv=fsync 2>/dev/null >>/data/log
  echo "$line" >>/host/log
  sleep 0.2
done"#;

pub fn start(dev: Cluster<'_>) {
    let mut spec = pod(POD, "", &["data", "host"])["spec"].take();
    spec["nodeSelector"] = json!({});
    spec["tolerations"] = json!([]);
    spec["volumes"][1] = json!({"name": "host", "hostPath": {"path": "/host"}});
    spec["containers"][0]["command"][3] = SCRIPT.into();
    spec["containers"][0]["env"] =
        json!([{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}]);
    let labels = json!({"app": "writer"});
    let set = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "writer"}, "spec": {
        "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec},
    }});
    dev.apply(&[claim("data", None, "64Mi"), set]);
}

#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Container {
    pub node: String,
    id: String,
}

impl Container {
    fn of_line(line: &str) -> Option<Self> {
        let mut words = line.split(' ').skip(1).map(str::to_owned);
        Some(Self { node: words.next()?, id: words.next()? })
    }
}

/// Waits until another container has acknowledged some lines, and returns it.
#[track_caller]
pub fn wait_for_successor(t: &Terminal, previous: &Container) -> Container {
    t.wait_for(480, "a new container writes", || {
        let acknowledged = t.read(ACKNOWLEDGEMENTS)?;
        let current =
            acknowledged.lines().nth_back(10).and_then(Container::of_line).ok_or("too few lines")?;
        ensure(current != *previous, &current)?;
        Ok(current)
    })
}

pub fn check(dev: Cluster<'_>) {
    let t = dev.t;
    let acknowledged = t.read(ACKNOWLEDGEMENTS).unwrap();
    let stored = t.wait_for(120, "the volume can be read", || dev.shell(POD, "cat /data/log").output());

    let misnumbered = stored.lines().zip(1..).find(|(line, number)| !line.starts_with(&format!("{number} ")));
    t.check("the volume has each number once", ensure(misnumbered.is_none(), misnumbered));
    let stored: BTreeSet<_> = stored.lines().collect();
    let lost = acknowledged.lines().find(|line| !stored.contains(line));
    t.check(
        &format!("it has all {} acknowledged lines", acknowledged.lines().count()),
        ensure(lost.is_none(), lost),
    );

    let mut turns: Vec<_> = acknowledged.lines().filter_map(Container::of_line).collect();
    turns.dedup();
    let containers = turns.iter().collect::<BTreeSet<_>>().len();
    t.check(
        &format!("{containers} containers wrote one after the other"),
        ensure(containers == turns.len(), &turns),
    );
}
