//! Halts, kills, suspends or isolates nodes, and brings them back.
//!
//! The command changes the `DevMachine`, and waits until the operator has done the rest.

use std::time::{Duration, Instant};

use kube::{
    ResourceExt as _,
    api::{Patch, PatchParams},
};
use seedbed_crds::{
    DesiredPowerState, DevMachine, NetworkConnection, PowerState,
    conditions::{Reason, condition},
};
use seedbed_instance::Outcome;
use seedbed_planner::names::RESTART_ANNOTATION;
use serde_json::{Value, json};

use super::lookup;
use crate::{
    args::{PowerArgs, PowerCommand, Timeout},
    console::Console,
    error::Error,
    interrupt,
    objects::{HasState as _, Key},
    seed_cluster::SeedCluster,
};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Changes the specs of the nodes' machines, or requests their restart.
pub(super) async fn change(
    seed: &SeedCluster,
    command: &PowerCommand,
    console: &Console,
) -> Result<(), Error> {
    let (step, args, change) = action(command);
    let api = seed.api::<DevMachine>();
    let timeout = args.wait.timeout();
    let mut patches = Vec::new();
    let qualified = |name: &str| format!("{}/{name}", seed.namespace());
    for name in &args.names {
        let machine = lookup::machine(seed, name).await?;
        patches.push((machine.name_any(), change.patch(&machine)?));
    }
    // Nodes that fail together are another experiment than nodes that fail one after the other.
    let hold = interrupt::hold();
    for (name, patch) in patches.iter().filter_map(|(name, patch)| Some((name, patch.as_ref()?))) {
        api.patch(name, &PatchParams::default(), &Patch::Merge(patch))
            .await
            .map_err(seed.failed("change the machine"))?;
    }
    interrupt::explain(console, "the operator continues without this command");
    drop(hold);
    console.go_live();
    for (name, patch) in &patches {
        if timeout.is_none() {
            console.print_step("requested", &qualified(name));
        } else {
            wait(seed, name, change, timeout, console).await?;
            console.print_outcome(step, &Outcome::new(patch.is_some(), qualified(name)));
        }
    }
    Ok(())
}

async fn wait(
    seed: &SeedCluster,
    name: &str,
    change: Change,
    timeout: Timeout,
    console: &Console,
) -> Result<(), Error> {
    let deadline = timeout.deadline();
    loop {
        let machine: DevMachine = seed.get(name).await?;
        let state = machine.state();
        let (reason, message) =
            state.condition(condition::READY).map_or(("", ""), |found| (&found.reason, &found.message));
        let unfinished = |message| Err(Error::Unfinished { object: state.key.for_kubectl(), message });
        if state.is_current {
            if change.is_done(&machine) {
                return Ok(());
            }
            if [Reason::Paused, Reason::Hibernated].iter().any(|later| later.as_str() == reason) {
                return unfinished(format!("the change was requested, but takes effect later: {message}"));
            }
            // A restart changes no spec, so the condition can be from before it.
            if state.is(condition::STALLED) && !matches!(change, Change::Restart(_)) {
                return unfinished(message.to_owned());
            }
        }
        if Instant::now() > deadline {
            return unfinished(format!("not done after {timeout}, and the operator keeps trying: {message}"));
        }
        console.activity("waiting", message);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// A change of a `DevMachine`.
#[derive(Clone, Copy)]
enum Change {
    Power(DesiredPowerState),
    Network(NetworkConnection),
    Restart(&'static str),
}

/// Returns the past tense of the command, its arguments and its change.
fn action(command: &PowerCommand) -> (&'static str, &PowerArgs, Change) {
    match command {
        PowerCommand::Halt(args) => ("halted", args, Change::Power(DesiredPowerState::Halted)),
        PowerCommand::Start(args) => ("started", args, Change::Power(DesiredPowerState::Running)),
        PowerCommand::Kill(args) => ("killed", args, Change::Restart("PowerCut")),
        PowerCommand::Reboot(args) => ("rebooted", args, Change::Restart("Clean")),
        PowerCommand::Suspend(args) => ("suspended", args, Change::Power(DesiredPowerState::Suspended)),
        PowerCommand::Resume(args) => ("resumed", args, Change::Power(DesiredPowerState::Running)),
        PowerCommand::Isolate(args) => ("isolated", args, Change::Network(NetworkConnection::Isolated)),
        PowerCommand::Rejoin(args) => ("rejoined", args, Change::Network(NetworkConnection::Connected)),
    }
}

impl Change {
    fn is_done(self, machine: &DevMachine) -> bool {
        let power = machine.status.as_ref().and_then(|status| status.power_state);
        let state = machine.state();
        let is_isolated = state
            .condition(condition::INFRASTRUCTURE_READY)
            .is_some_and(|found| found.reason == Reason::Isolated.as_str());
        match self {
            Self::Power(DesiredPowerState::Running) => power == Some(PowerState::Running),
            Self::Power(DesiredPowerState::Halted) => power == Some(PowerState::Off),
            // A machine that is off is not started for a suspension.
            Self::Power(DesiredPowerState::Suspended) => {
                matches!(power, Some(PowerState::Paused | PowerState::Off))
            }
            Self::Network(NetworkConnection::Isolated) => {
                is_isolated || machine.spec.power_state != DesiredPowerState::Running
            }
            Self::Network(NetworkConnection::Connected) => !is_isolated,
            // The operator removes it when the machine is off.
            Self::Restart(_) => !machine.annotations().contains_key(RESTART_ANNOTATION),
        }
    }

    /// Returns the merge patch, or `None` if the machine has the change.
    fn patch(self, machine: &DevMachine) -> Result<Option<Value>, Error> {
        let spec = &machine.spec;
        let key = Key::of(machine);
        Ok(match self {
            Self::Power(state) => (spec.power_state != state).then(|| json!({"spec": {"powerState": state}})),
            Self::Network(state) => (spec.network != state).then(|| json!({"spec": {"network": state}})),
            // The operator would not start the machine again.
            Self::Restart(_) if spec.power_state != DesiredPowerState::Running => {
                let state = format!("{:?}", spec.power_state).to_lowercase();
                return Err(Error::NodeIsDown {
                    node: key.qualified(),
                    name: key.name,
                    namespace: key.namespace,
                    state,
                });
            }
            Self::Restart(how) => (machine.annotations().get(RESTART_ANNOTATION).map(String::as_str)
                != Some(how))
            .then(|| json!({"metadata": {"annotations": {RESTART_ANNOTATION: how}}})),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(name: &str, power: &str) -> DevMachine {
        let spec = json!({
            "clusterRef": {"name": "demo"}, "hostRef": {"name": "local"}, "role": "Worker", "version": "v1.35.4",
            "machine": {"cpus": 1, "memory": "1Gi", "disk": "8Gi"}, "templateHash": "a", "powerState": power,
        });
        serde_json::from_value(json!({"metadata": {"name": name, "namespace": "default"}, "spec": spec}))
            .unwrap()
    }

    #[test]
    fn halted_node_cannot_be_restarted() {
        let restart = Change::Restart("Clean");
        assert!(restart.patch(&machine("demo-cp-0", "Running")).unwrap().is_some());
        let message = restart.patch(&machine("demo-workers-0", "Halted")).unwrap_err().to_string();
        assert!(
            message.contains("is halted: start it first") && message.contains("start demo-workers-0"),
            "{message}"
        );
    }

    #[test]
    fn node_is_halted_only_when_it_is_off() {
        let with = |power| DevMachine {
            status: serde_json::from_value(json!({"powerState": power})).unwrap(),
            ..machine("demo-workers-0", "Halted")
        };
        let halt = Change::Power(DesiredPowerState::Halted);
        assert!(!halt.is_done(&with("Running")) && halt.is_done(&with("Off")));
    }

    #[test]
    fn repeated_command_changes_nothing() {
        let patch = |change: Change| change.patch(&machine("demo-workers-0", "Halted")).unwrap();
        assert_eq!(patch(Change::Power(DesiredPowerState::Halted)), None);
        assert_eq!(
            patch(Change::Power(DesiredPowerState::Running)),
            Some(json!({"spec": {"powerState": "Running"}}))
        );
        assert_eq!(patch(Change::Network(NetworkConnection::Connected)), None);
    }
}
