//! The command `node`: halts, kills, suspends or isolates nodes, and brings them back.
//!
//! The command only changes the `DevMachine`. The operator does the rest.

use seedbed_seed::{Instance, Kubectl, Outcome, ProgressReporter as _};
use serde_json::{Value, json};

use crate::{
    args::{NodeArgs, NodeCommand},
    console::Console,
    error::Error,
};

/// Changes the spec of the node's machine, or requests a restart.
pub(crate) fn node(instance: &Instance, command: &NodeCommand, console: &mut Console) -> Result<(), Error> {
    let kubectl = Kubectl::new(instance, &instance.existing_settings()?);
    let Action { step, args, patch, needs_power } = Action::of(command);
    let machines = kubectl.json("list the machines", &["get", "devmachines", "--all-namespaces"])?;
    let machine = find(&machines, args)?;
    if needs_power {
        check_power(machine, args)?;
    }
    let is_new = !contains(machine, &patch);
    if is_new {
        let (namespace, patch) = (&args.namespace, patch.to_string());
        let command =
            ["patch", "devmachine", &args.name, "--namespace", namespace, "--type", "merge", "--patch"];
        kubectl.run("change the machine", &[&command[..], &[&patch]].concat())?;
    }
    console.finish(step, &Outcome::new(is_new, format!("{}/{}", args.namespace, args.name)));
    Ok(())
}

/// What a command does.
struct Action<'a> {
    /// Past tense for the output.
    step: &'static str,
    args: &'a NodeArgs,
    /// The change of the `DevMachine`.
    patch: Value,
    /// Whether the command has no effect on a halted machine.
    needs_power: bool,
}

impl<'a> Action<'a> {
    fn of(command: &'a NodeCommand) -> Self {
        let power = |state: &str| json!({"spec": {"powerState": state}});
        let network = |state: &str| json!({"spec": {"network": state}});
        let restart = |how: &str| json!({"metadata": {"annotations": {"seedbed.dev/restart": how}}});
        let (step, args, patch) = match command {
            NodeCommand::Halt(args) => ("halted", args, power("Halted")),
            NodeCommand::Start(args) => ("started", args, power("Running")),
            NodeCommand::Kill(args) => ("killed", args, restart("PowerCut")),
            NodeCommand::Reboot(args) => ("rebooted", args, restart("Clean")),
            NodeCommand::Suspend(args) => ("suspended", args, power("Suspended")),
            NodeCommand::Resume(args) => ("resumed", args, power("Running")),
            NodeCommand::Isolate(args) => ("isolated", args, network("Isolated")),
            NodeCommand::Rejoin(args) => ("rejoined", args, network("Connected")),
        };
        let needs_power = matches!(command, NodeCommand::Kill(_) | NodeCommand::Reboot(_));
        Self { step, args, patch, needs_power }
    }
}

/// Returns the machine of the node. The error lists the nodes that exist.
fn find<'a>(machines: &'a Value, args: &NodeArgs) -> Result<&'a Value, Error> {
    let machines = machines["items"].as_array().map_or(&[][..], Vec::as_slice);
    let is = |machine: &Value, field: &str, value: &str| machine["metadata"][field] == value;
    let found = machines.iter().find(|m| is(m, "namespace", &args.namespace) && is(m, "name", &args.name));
    found.ok_or_else(|| {
        let name = |machine: &Value| {
            let of = |field: &str| machine["metadata"][field].as_str().unwrap_or_default();
            format!("{}/{}", of("namespace"), of("name"))
        };
        let names: Vec<String> = machines.iter().map(name).collect();
        Error::UnknownNode {
            node: format!("{}/{}", args.namespace, args.name),
            expected: match names.as_slice() {
                [] => "a node of a DevCluster, but no cluster has machines".to_owned(),
                [only] => only.clone(),
                all => format!("one of {}", all.join(", ")),
            },
        }
    })
}

/// Fails if the machine is off because of its spec: the operator would not start it again.
fn check_power(machine: &Value, args: &NodeArgs) -> Result<(), Error> {
    let state = machine["spec"]["powerState"].as_str().unwrap_or("Running");
    if state == "Running" {
        return Ok(());
    }
    Err(Error::NodeIsDown {
        node: format!("{}/{}", args.namespace, args.name),
        name: args.name.clone(),
        namespace: args.namespace.clone(),
        state: state.to_lowercase(),
    })
}

/// Returns true if the object already has all values of the merge patch.
fn contains(object: &Value, patch: &Value) -> bool {
    match patch.as_object() {
        Some(fields) => fields.iter().all(|(name, value)| contains(&object[name], value)),
        None => object == patch,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(name: &str) -> NodeArgs {
        NodeArgs { name: name.to_owned(), namespace: "default".to_owned() }
    }

    fn machines() -> Value {
        let machine = |name: &str, power: &str| {
            json!({
                "metadata": {"name": name, "namespace": "default"},
                "spec": {"powerState": power, "network": "Connected"},
            })
        };
        json!({"items": [machine("demo-cp-0", "Running"), machine("demo-workers-0", "Halted")]})
    }

    #[test]
    fn unknown_node_is_answered_with_the_existing_ones() {
        let machines = machines();
        assert!(find(&machines, &args("demo-cp-0")).is_ok());
        let message = |machines: &Value| find(machines, &args("demo-cp-1")).unwrap_err().to_string();
        assert_eq!(
            message(&machines),
            "found no node default/demo-cp-1, expected one of default/demo-cp-0, default/demo-workers-0"
        );
        assert!(message(&json!({"items": []})).ends_with("no cluster has machines"));
    }

    #[test]
    fn halted_node_cannot_be_restarted() {
        let machines = machines();
        let check = |name: &str| check_power(find(&machines, &args(name)).unwrap(), &args(name));
        assert!(check("demo-cp-0").is_ok());
        let message = check("demo-workers-0").unwrap_err().to_string();
        assert!(
            message.contains("is halted: start it first") && message.contains("start demo-workers-0"),
            "{message}"
        );
    }

    #[test]
    fn repeated_command_changes_nothing() {
        let machines = machines();
        let is_new = |command: NodeCommand| {
            let action = Action::of(&command);
            !contains(find(&machines, action.args).unwrap(), &action.patch)
        };
        assert!(!is_new(NodeCommand::Halt(args("demo-workers-0"))));
        assert!(is_new(NodeCommand::Start(args("demo-workers-0"))));
        assert!(is_new(NodeCommand::Kill(args("demo-cp-0"))));
        assert!(!is_new(NodeCommand::Rejoin(args("demo-cp-0"))));
    }
}
