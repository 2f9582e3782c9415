//! Gives a cluster what projects expect of one from kind, whatever its config file says.

use seedbed_crds::BuiltInAddon;
use serde_json::{Value, json};

use crate::{
    blueprint::{Blueprint, push},
    kind_name::{KindName, LABEL},
    local_registry,
};

/// The port in kind's recipe for a local registry. That recipe configures nodes with `docker exec`, which cannot reach ours.
const REGISTRY_PORT: u16 = 5001;

/// `network` is the Docker network that kind would use.
pub(super) fn apply(blueprint: &mut Blueprint, name: &KindName, network: &str) {
    blueprint.labels.insert(LABEL.to_owned(), name.to_string());
    blueprint.expects_defaults_of_kind = true;
    blueprint.spec["network"]["peerGroup"] = network.into();
    name_nodes(blueprint, name);
    add_local_registry(blueprint);
    let addons = blueprint.spec.get_mut("addons").and_then(Value::as_array_mut).into_iter().flatten();
    for addon in addons.filter(|addon| addon["name"] == BuiltInAddon::LocalPathProvisioner.name()) {
        addon["values"]["storageClass"]["name"] = "standard".into();
    }
}

fn name_nodes(blueprint: &mut Blueprint, name: &KindName) {
    let control_plane = &mut blueprint.spec["controlPlane"];
    let count = control_plane["replicas"].as_u64().unwrap_or(1);
    control_plane["nodeNames"] = (1..=count).map(|number| name.node("control-plane", number)).collect();
    for (pool, number) in blueprint.pools_of_workers.iter().zip(1..) {
        push(&mut blueprint.pools[*pool]["nodeNames"], name.node("worker", number).into());
    }
    // A replacement can take the name of a node only after that node is gone.
    for pool in &mut blueprint.pools {
        pool["strategy"] = json!({"maxSurge": 0, "maxUnavailable": 1});
    }
}

fn add_local_registry(blueprint: &mut Blueprint) {
    let registry = format!("localhost:{REGISTRY_PORT}");
    // The config file can have a mirror or a hosts.toml of its own for that name.
    let is_configured =
        blueprint.pools.iter().chain([&blueprint.spec]).any(|spec| spec.to_string().contains(&registry));
    if !is_configured {
        let mirror = json!({"registry": registry, "endpoints": [local_registry::endpoint(REGISTRY_PORT)]});
        push(&mut blueprint.spec["containerd"]["registryMirrors"], mirror);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::{Computer, NodeCounts, translate};

    #[test]
    fn nodes_are_numbered_in_the_order_of_the_file() {
        let file = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\nnodes: [{}, {role: worker}, {}, {role: worker, labels: {a: b}}, {role: worker}, {}]";
        let (mut blueprint, _) = translate(file, &Computer::default(), NodeCounts::default()).unwrap();
        apply(&mut blueprint, &"a".parse().unwrap(), "kind");
        assert_eq!(
            blueprint.spec["controlPlane"]["nodeNames"],
            json!(["a-control-plane", "a-control-plane2", "a-control-plane3"])
        );
        assert_eq!(blueprint.pools[0]["nodeNames"], json!(["a-worker", "a-worker3"]));
        assert_eq!(blueprint.pools[1]["nodeNames"], json!(["a-worker2"]));
    }
}
