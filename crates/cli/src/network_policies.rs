//! Finds out whether the nodes of an instance can enforce `NetworkPolicy` objects.

use std::{fs, path::PathBuf, process::Command};

use seedbed_crds::{BuiltInAddon, CniType};
use seedbed_instance::{Instance, MachineType, find_system_program};
use serde_json::json;

use crate::{
    blueprint::{Blueprint, push},
    console::Console,
    error::Error,
};

/// Returns true if the kernel of the nodes has the queues of nftables. Only root can ask, so the answer is recorded for other commands.
pub(crate) fn probe(instance: &Instance) -> Result<bool, Error> {
    let is_supported = match instance.existing_settings()?.machines.map(|machines| machines.type_) {
        Some(MachineType::Container) => has_queues(),
        Some(_) => true,
        None => false,
    };
    let record = record(instance);
    if is_supported != record.exists() {
        let changed = if is_supported { fs::write(&record, "") } else { fs::remove_file(&record) };
        changed.map_err(Error::file("change", record))?;
    }
    Ok(is_supported)
}

fn has_queues() -> bool {
    let Some(nft) = find_system_program("nft") else { return false };
    let rule = "table inet seedbed-check { chain check { queue num 1; }; }";
    Command::new(nft).args(["--check", rule]).output().is_ok_and(|output| output.status.success())
}

fn record(instance: &Instance) -> PathBuf {
    instance.dir().join("supports-network-policies")
}

/// Gives the add-on to a cluster whose user relies on it, or says that the cluster lacks it.
pub(crate) fn add_if_expected(blueprint: &mut Blueprint, instance: Option<&Instance>, console: &Console) {
    let addon = BuiltInAddon::NetworkPolicies.name();
    let has_own_plugin =
        [CniType::Cilium, CniType::Calico, CniType::None].into_iter().any(|cni| blueprint.has_cni(cni));
    if !blueprint.expects_defaults_of_kind || has_own_plugin || blueprint.addons().any(|name| name == addon) {
        return;
    }
    if instance.is_some_and(|instance| record(instance).exists()) {
        push(&mut blueprint.spec["addons"], json!({"name": addon}));
    } else {
        console.print_error(&format!(
            "note: NetworkPolicies\n  unlike in kind, they are not enforced, because the kernel of the nodes is not known to have CONFIG_NFT_QUEUE; if it does, add --addon {addon}"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addon_needs_the_kernel_and_the_default_network() {
        let root = tempfile::tempdir().unwrap();
        let instance = Instance::with_root(root.path(), "a").unwrap();
        let gets_addon = |spec| {
            let mut blueprint = Blueprint { spec, expects_defaults_of_kind: true, ..Blueprint::default() };
            add_if_expected(&mut blueprint, Some(&instance), &Console::new(false));
            blueprint.addons().eq(["kube-network-policies"])
        };
        assert!(!gets_addon(json!({})));
        fs::create_dir(instance.dir()).unwrap();
        fs::write(record(&instance), "").unwrap();
        assert!(gets_addon(json!({})));
        assert!(!gets_addon(json!({"cni": {"type": "None"}})));
    }
}
