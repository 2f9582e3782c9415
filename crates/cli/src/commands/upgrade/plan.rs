//! The command `upgrade plan`, which lets the operator check an upgrade without running it.

use std::time::Duration;

use kube::{
    ResourceExt as _,
    api::{DeleteParams, Patch, PatchParams, PostParams},
};
use seedbed_crds::{
    ClusterUpgrade, DevCluster, UpgradePhase,
    conditions::{Reason, condition},
};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    GRACE_PERIOD, POLL_INTERVAL, findings, has_reason, message, problem, target, waits_for_release,
    waits_for_transfer,
};
use crate::{
    args::{OutputArgs, UpgradeArgs},
    console::Console,
    error::Error,
    objects::HasState as _,
    output::{headings, table},
    seed_cluster::SeedCluster,
    waiting::GracePeriod,
};

/// After this time without a result, the command says what it waits for.
const QUIET_TIME: Duration = Duration::from_secs(10);

pub(super) async fn plan(
    seed: &SeedCluster,
    args: &UpgradeArgs,
    patch: Option<&Value>,
    output: OutputArgs,
    console: &Console,
) -> Result<(), Error> {
    let (cluster, version) = if let Some(patch) = patch {
        // The API server finds misspelled and immutable fields.
        let api = seed.api::<DevCluster>();
        let params = PatchParams::default().dry_run().validation_strict();
        let edited = api
            .patch(&args.name, &params, &Patch::Merge(patch))
            .await
            .map_err(seed.failed("check the edit"))?;
        let version = edited.spec.version.clone();
        (edited, version)
    } else {
        target(seed, args, &console.on_standard_error())
            .await
            .map(|(cluster, version)| (cluster, version.to_string()))?
    };
    let edit = patch.map_or(json!({}), |patch| patch["spec"].clone());
    let object = json!({
        "metadata": {"generateName": format!("{}-plan-", args.name)},
        "spec": {"clusterRef": {"name": args.name}, "version": version, "dryRun": true, "edit": edit},
    });
    let api = seed.api::<ClusterUpgrade>();
    let object = serde_json::from_value(object).map_err(|error| Error::api("describe the plan", &error))?;
    let name =
        api.create(&PostParams::default(), &object).await.map_err(seed.failed("create the plan"))?.name_any();
    let deadline = args.wait.timeout().for_prerequisite().deadline();
    let plan = tokio::select! {
        plan = wait_for_checks(seed, &name, deadline.into(), console) => plan,
        _ = tokio::signal::ctrl_c() => Err(problem(&cluster, "interrupted".to_owned())),
    };
    api.delete(&name, &DeleteParams::default()).await.map_err(seed.failed("delete the plan"))?;
    let plan = plan?;
    if let Some(format) = output.format {
        console.print_objects(format, &[&plan])?;
    } else {
        console.print(&if patch.is_some() { actions(&plan) } else { steps(&plan) });
        findings(&plan).strip_prefix('\n').inspect(|text| console.print_paragraph(text));
    }
    let state = plan.state();
    if has_reason(&state, condition::SUCCEEDED, &[Reason::PreflightPassed]) {
        return Ok(());
    }
    Err(problem(
        &cluster,
        match message(&state, condition::SUCCEEDED) {
            "" => "the operator did not create the plan in time: check that it is running, and try again"
                .to_owned(),
            why => format!("the upgrade to {version} would not start: {why}"),
        },
    ))
}

/// Returns the plan when its checks have a result, when something has kept them from running for a while, or at the deadline.
async fn wait_for_checks(
    seed: &SeedCluster,
    name: &str,
    deadline: Instant,
    console: &Console,
) -> Result<ClusterUpgrade, Error> {
    let mut grace_period = GracePeriod::new(GRACE_PERIOD);
    let mut explain_at = Some(Instant::now() + QUIET_TIME);
    loop {
        let plan: ClusterUpgrade = seed.get(name).await?;
        let state = plan.state();
        let is_checked =
            has_reason(&state, condition::SUCCEEDED, &[Reason::PreflightPassed, Reason::PreflightFailed]);
        if is_checked && !waits_for_release(&plan) {
            return Ok(plan);
        }
        // The operator writes the first status only after it has asked all nodes, and a busy one can take minutes.
        let has_status = state.condition(condition::SUCCEEDED).is_some();
        grace_period.observe(has_status && !waits_for_transfer(seed, &plan).await);
        if grace_period.is_over() || Instant::now() > deadline {
            return Ok(plan);
        }
        if explain_at.take_if(|time| *time <= Instant::now()).is_some() {
            console
                .on_standard_error()
                .print_step("waiting", "for the operator to check the release and the nodes");
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn steps(upgrade: &ClusterUpgrade) -> String {
    let rows = upgrade.status.iter().flat_map(|status| &status.steps).map(|step| {
        let rollback = if upgrade.status.as_ref().is_some_and(|status| is_reversible(status, &step.id)) {
            "yes"
        } else {
            "no"
        };
        vec![
            format!("{:?}", step.phase),
            step.target.name.clone(),
            step.to.clone().unwrap_or_default(),
            rollback.to_owned(),
        ]
    });
    table([headings(&["STEP", "OF", "TO", "ROLLBACK"])].into_iter().chain(rows))
}

/// Returns what each step does, without those that are the same for every edit.
fn actions(upgrade: &ClusterUpgrade) -> String {
    let steps = upgrade.status.iter().flat_map(|status| &status.steps);
    let steps = steps.filter(|step| !matches!(step.phase, UpgradePhase::Preflight | UpgradePhase::Snapshot));
    steps.map(|step| format!("{:<14}{}", step.phase.as_str(), step.message)).collect::<Vec<_>>().join("\n")
}

fn is_reversible(status: &seedbed_crds::ClusterUpgradeStatus, id: &str) -> bool {
    status
        .steps
        .iter()
        .take_while(|step| Some(&step.id) != status.point_of_no_return.as_ref())
        .any(|step| step.id == id)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response};
    use kube::{Client, client::Body};

    use super::*;
    use crate::objects::state_with;

    const CHECKED_AFTER: Duration = Duration::from_mins(3);

    fn status(type_: &str, reason: Reason) -> Value {
        json!({"conditions": state_with("", type_, "False", reason.as_str(), "").conditions})
    }

    fn without_release() -> Value {
        let mut status = status(condition::SUCCEEDED, Reason::PreflightFailed);
        status["findings"] = json!([{"check": "Release", "object": "", "severity": "Error", "message": ""}]);
        status
    }

    /// Returns how many seconds the command waits for a plan that has `first_status` until it passes its checks.
    async fn seconds_waited(first_status: Value, release: Reason, timeout: Duration) -> u64 {
        let began = Instant::now();
        let releases = json!({"metadata": {}, "items": [{
            "metadata": {"name": "v1.36.3"},
            "spec": {
                "version": "v1.36.3",
                "guestImage": {"disk": {"url": "file:///disk", "sha256": "0".repeat(64)}},
                "components": {"containerd": "v2.3.7", "etcd": "v3.6.6", "coredns": "v1.13.1"},
            },
            "status": status(condition::RELEASE_AVAILABLE, release),
        }]});
        let server = tower::service_fn(move |request: Request<Body>| {
            let passed = status(condition::SUCCEEDED, Reason::PreflightPassed);
            let plan = json!({
                "metadata": {"name": "plan"},
                "spec": {"clusterRef": {"name": "dev"}, "version": "v1.36.3"},
                "status": if began.elapsed() < CHECKED_AFTER { &first_status } else { &passed },
            });
            let body = if request.uri().path().ends_with("/plan") { &plan } else { &releases };
            std::future::ready(Ok::<_, Infallible>(Response::new(Body::from(body.to_string().into_bytes()))))
        });
        let seed = SeedCluster::of_client(Client::new(server, "default"));
        wait_for_checks(&seed, "plan", began + timeout, &Console::new(false)).await.unwrap();
        began.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn slow_checks_get_the_whole_timeout() {
        assert_eq!(seconds_waited(Value::Null, Reason::ReleasePresent, Duration::from_hours(1)).await, 180);
        assert_eq!(seconds_waited(Value::Null, Reason::ReleasePresent, Duration::from_mins(1)).await, 60);
    }

    #[tokio::test(start_paused = true)]
    async fn missing_release_is_awaited_only_while_it_is_copied() {
        let timeout = Duration::from_hours(1);
        assert_eq!(seconds_waited(without_release(), Reason::ReleaseTransferring, timeout).await, 180);
        assert_eq!(seconds_waited(without_release(), Reason::ReleaseInvalid, timeout).await, 30);
    }
}
