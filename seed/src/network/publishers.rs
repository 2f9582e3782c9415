//! The hidden commands of `kubectl seedbed` that follow the clusters, and publish their names and ports on this machine.

use crate::{
    error::Result,
    instance::{
        Instance, programs,
        unit::{Unit, revision_of},
    },
};

/// Returns the unit that publishes `spec.ports` of all clusters.
pub(crate) fn ports_unit(instance: &Instance) -> Result<Unit> {
    plugin_unit(instance, "ports", "publish-ports")
}

pub(super) fn plugin_unit(instance: &Instance, name: &str, command: &str) -> Result<Unit> {
    let program = instance.programs_dir().join(programs::PLUGIN);
    Ok(Unit {
        name: name.to_owned(),
        order: 50,
        program: program.display().to_string(),
        arguments: ["--instance", instance.name(), command].map(str::to_owned).to_vec(),
        environment: [("SEEDBED_STATE".to_owned(), instance.root().display().to_string())].into(),
        in_namespace: false,
        revision: revision_of(&[&program])?,
        stop_timeout_seconds: 5,
    })
}
