//! Observes the network plugin on a machine's node.

use seedbed_crds::CniType;

use super::scope::MachineScope;
use crate::resources::machine;

/// Returns why pods on the node get no network. `Bridge` has no pod that could fail.
pub async fn problem(scope: &MachineScope) -> Option<String> {
    let child = scope.child.as_ref().filter(|_| scope.config.cni != CniType::Bridge)?;
    // A failed request neither makes a machine Ready, nor ends that state.
    child.network_plugin_problem(scope.node_name()).await.unwrap_or_else(|error| {
        (!machine::is_ready(&scope.machine))
            .then(|| format!("the state of the network plugin is unknown: {error}"))
    })
}
