//! The command `upgrade`. It only writes objects: the operator does the rest, also if the command is interrupted.

mod plan;

use std::time::{Duration, Instant};

use kube::{
    ResourceExt as _,
    api::{Patch, PatchParams},
};
use seedbed_crds::{
    ClusterUpgrade, DevCluster, UpgradeStepState,
    conditions::{Reason, condition},
};
use seedbed_planner::upgrade::Version;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::versions;
use crate::{
    args::{ClusterArgs, UpgradeArgs, UpgradeCommand},
    console::Console,
    error::Error,
    interrupt,
    objects::{HasState as _, Key, State},
    output::itemized,
    releases::{choose, warn_if_untested},
    seed_cluster::SeedCluster,
    waiting::GracePeriod,
};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a problem may last before the command ends. The operator needs a moment to notice that one is gone.
const GRACE_PERIOD: Duration = Duration::from_secs(30);

pub(super) async fn upgrade(
    seed: &SeedCluster,
    command: &UpgradeCommand,
    console: &Console,
) -> Result<(), Error> {
    let seed = &seed.in_own_namespace();
    match command {
        UpgradeCommand::Plan { upgrade, patch, output } => {
            plan::plan(seed, upgrade, patch.as_ref(), *output, console).await
        }
        UpgradeCommand::Start { upgrade, soak } => start(seed, upgrade, *soak, console).await,
        UpgradeCommand::Cancel(args) => cancel(seed, args, console).await,
    }
}

/// Returns the cluster and the version to upgrade it to.
async fn target(
    seed: &SeedCluster,
    args: &UpgradeArgs,
    console: &Console,
) -> Result<(DevCluster, Version), Error> {
    let cluster: DevCluster = seed.get(&args.name).await?;
    let version = versions::provide(seed, args.version, console).await?;
    let running =
        cluster.status.as_ref().and_then(|status| status.version.as_deref()).unwrap_or(&cluster.spec.version);
    // The restore of a snapshot from the middle of an upgrade brings back a new API server with old kubelets.
    let kubelets = cluster.status.iter().flat_map(|status| &status.control_planes);
    let is_halfway = Version::parse(running) == Some(version)
        && kubelets.filter_map(|found| Version::parse(found.version.as_ref()?)).any(|found| found < version);
    if Version::parse(running).is_some_and(|running| running >= version)
        && !is_halfway
        && !has_upgrade(seed, &cluster).await?
    {
        return Err(problem(
            &cluster,
            format!("it runs {running}, and {version} is not newer: choose a version with --version"),
        ));
    }
    Ok((cluster, version))
}

/// Returns the version of the cluster, if that is the one in `--version` and nothing is left to do.
async fn reached(seed: &SeedCluster, args: &UpgradeArgs) -> Result<Option<Version>, Error> {
    let cluster: DevCluster = seed.get(&args.name).await?;
    let state = cluster.state();
    let version = Version::parse(&cluster.spec.version);
    if args.version.is_none() || !state.is_current || !state.has(condition::VERSION_DRIFT, "False") {
        return Ok(None);
    }
    let known: Vec<_> =
        versions::available(seed).await.unwrap_or_default().into_iter().chain(version).collect();
    Ok(version.filter(|_| choose(args.version, &known) == version))
}

async fn has_upgrade(seed: &SeedCluster, cluster: &DevCluster) -> Result<bool, Error> {
    Ok(running(seed, cluster).await?.is_some())
}

fn problem(cluster: &DevCluster, message: String) -> Error {
    Error::Unfinished { object: Key::of(cluster).for_kubectl(), message }
}

/// Returns the oldest upgrade of the cluster that has not ended.
async fn running(seed: &SeedCluster, cluster: &DevCluster) -> Result<Option<ClusterUpgrade>, Error> {
    let is_running = |upgrade: &ClusterUpgrade| {
        upgrade.spec.cluster_ref.name == cluster.name_any()
            && !upgrade.spec.dry_run
            && !has_ended(&upgrade.state())
    };
    Ok(seed
        .list::<ClusterUpgrade>()
        .await?
        .into_iter()
        .filter(is_running)
        .min_by_key(kube::ResourceExt::creation_timestamp))
}

fn has_ended(upgrade: &State) -> bool {
    let ends = [Reason::RolledBack, Reason::RestoredFromSnapshot, Reason::Cancelled];
    upgrade
        .condition(condition::SUCCEEDED)
        .is_some_and(|found| found.status == "True" || ends.iter().any(|end| end.as_str() == found.reason))
}

fn message<'a>(state: &'a State, type_: &str) -> &'a str {
    state.condition(type_).map_or("", |found| &found.message)
}

fn has_reason(state: &State, type_: &str, reasons: &[Reason]) -> bool {
    state.is_current
        && state
            .condition(type_)
            .is_some_and(|found| reasons.iter().any(|reason| reason.as_str() == found.reason))
}

fn waits_for_release(upgrade: &ClusterUpgrade) -> bool {
    upgrade
        .status
        .iter()
        .flat_map(|status| &status.findings)
        .any(|found| found.check == seedbed_crds::PreflightCheck::Release)
}

/// Returns true if the upgrade lacks a release that the operator is copying to a host.
async fn waits_for_transfer(seed: &SeedCluster, upgrade: &ClusterUpgrade) -> bool {
    if !waits_for_release(upgrade) {
        return false;
    }
    // A user who may not list releases gets the finding instead.
    let releases = versions::releases(seed).await.unwrap_or_default();
    releases.iter().any(|release| {
        release.spec.version == upgrade.spec.version
            && has_reason(&release.state(), condition::RELEASE_AVAILABLE, &[Reason::ReleaseTransferring])
    })
}

fn findings(upgrade: &ClusterUpgrade) -> String {
    let all = upgrade.status.iter().flat_map(|status| &status.findings);
    all.map(|found| {
        format!(
            "\n\n{:?}, {:?}: {}\n  {}",
            found.severity,
            found.check,
            found.object,
            itemized(&found.message)
        )
    })
    .collect::<Vec<_>>()
    .concat()
}

async fn set_version(seed: &SeedCluster, cluster: &DevCluster, version: &str) -> Result<(), Error> {
    if cluster.spec.version == version {
        return Ok(());
    }
    if cluster.annotations().contains_key("argocd.argoproj.io/tracking-id") {
        return Err(problem(
            cluster,
            format!("Argo CD would revert the change: set spec.version to {version} in Git"),
        ));
    }
    // The release has to match the version.
    let patch = Patch::Merge(json!({"spec": {"version": version, "releaseRef": Value::Null}}));
    seed.api::<DevCluster>()
        .patch(&cluster.name_any(), &PatchParams::default(), &patch)
        .await
        .map_err(seed.failed("set spec.version"))?;
    Ok(())
}

async fn patch_spec(seed: &SeedCluster, upgrade: &ClusterUpgrade, spec: Value) -> Result<(), Error> {
    let api = seed.api::<ClusterUpgrade>();
    let patch = Patch::Merge(json!({"spec": spec}));
    api.patch(&upgrade.name_any(), &PatchParams::default(), &patch)
        .await
        .map(drop)
        .map_err(seed.failed("change the upgrade"))
}

async fn start(
    seed: &SeedCluster,
    args: &UpgradeArgs,
    soak: Option<kube::core::Duration>,
    console: &Console,
) -> Result<(), Error> {
    if let Some(version) = reached(seed, args).await? {
        console.print_step("unchanged", &format!("{}/{} runs {version}", seed.namespace(), args.name));
        return Ok(());
    }
    let (cluster, version) = target(seed, args, console).await?;
    // A plan has this warning among its findings.
    warn_if_untested(version, console);
    set_version(seed, &cluster, &version.to_string()).await?;
    console
        .print_step("started", &format!("to roll back, run `kubectl seedbed upgrade cancel {}`", args.name));
    interrupt::explain_waiting(console);
    let timeout = args.wait.timeout();
    if timeout.is_none() && soak.is_none() {
        return Ok(());
    }
    console.go_live();
    let deadline = timeout.for_prerequisite().deadline();
    let mut shown = Vec::new();
    let mut grace_period = GracePeriod::new(GRACE_PERIOD);
    loop {
        let cluster: DevCluster = seed.get(&args.name).await?;
        let state = cluster.state();
        let upgrade = running(seed, &cluster).await?;
        if state.is_current && state.has(condition::VERSION_DRIFT, "False") && upgrade.is_none() {
            if cluster.spec.version != version.to_string() {
                return Err(problem(
                    &cluster,
                    format!("spec.version was changed to {}", cluster.spec.version),
                ));
            }
            console.print_step("upgraded", &format!("{} runs {version}", state.key.qualified()));
            return Ok(());
        }
        let ends = [
            Reason::UpgradeFailed,
            Reason::UpgradeCancelled,
            Reason::NoUpgradePath,
            Reason::NewerThanSpec,
            Reason::Restored,
        ];
        let mut obstacle = has_reason(&state, condition::VERSION_DRIFT, &ends)
            .then(|| message(&state, condition::VERSION_DRIFT).to_owned());
        if let Some(upgrade) = &upgrade {
            if let Some(soak) = soak.filter(|soak| *soak != upgrade.spec.soak) {
                patch_spec(seed, upgrade, json!({"soak": soak})).await?;
            }
            if timeout.is_none() {
                return Ok(());
            }
            show_progress(upgrade, &mut shown, console);
            let state = upgrade.state();
            if has_reason(&state, condition::SUCCEEDED, &[Reason::WaitingForApproval]) {
                console.print_step("waiting", message(&state, condition::SUCCEEDED));
                return Ok(());
            }
            let is_blocked = state.is(condition::STALLED) && !waits_for_transfer(seed, upgrade).await;
            obstacle = is_blocked.then(|| obstacle_of(upgrade, message(&state, condition::STALLED)));
        }
        grace_period.observe(obstacle.is_some());
        if let Some(obstacle) = obstacle
            && grace_period.is_over()
        {
            return Err(problem(&cluster, obstacle));
        }
        if Instant::now() > deadline {
            return Err(problem(
                &cluster,
                format!("not upgraded after {}, and the operator keeps trying", timeout.for_prerequisite()),
            ));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Says why an upgrade is stalled. The message of the condition repeats its findings, if they are the reason.
fn obstacle_of(upgrade: &ClusterUpgrade, message: &str) -> String {
    let mut all = upgrade.status.iter().flat_map(|status| &status.findings);
    let start =
        if all.any(|found| message.contains(&found.message)) { "the upgrade cannot start" } else { message };
    format!("{start}{}", findings(upgrade))
}

/// Prints each step once it has ended. `shown` has those that were printed.
fn show_progress(upgrade: &ClusterUpgrade, shown: &mut Vec<(String, String)>, console: &Console) {
    for step in upgrade
        .status
        .iter()
        .flat_map(|status| &status.steps)
        .filter(|step| step.state == UpgradeStepState::Succeeded)
    {
        let id = (upgrade.name_any(), step.id.clone());
        if !shown.contains(&id) {
            console.print_step(&format!("{:?}", step.phase), &step.target.name);
            shown.push(id);
        }
    }
    console.activity("upgrade", message(&upgrade.state(), condition::SUCCEEDED));
}

/// Returns the latest upgrade of the cluster, if it was cancelled and the spec has not got a third version since.
async fn last_if_cancelled(
    seed: &SeedCluster,
    cluster: &DevCluster,
) -> Result<Option<ClusterUpgrade>, Error> {
    let mut all = seed.list::<ClusterUpgrade>().await?;
    all.retain(|found| found.spec.cluster_ref.name == cluster.name_any() && !found.spec.dry_run);
    let running = cluster.status.as_ref().and_then(|status| status.version.as_ref());
    Ok(all.into_iter().max_by_key(kube::ResourceExt::creation_timestamp).filter(|last| {
        let from = last.status.as_ref().and_then(|status| status.from.as_ref()).or(running);
        last.spec.cancel
            && !last.state().has(condition::SUCCEEDED, "True")
            && from == running
            && [Some(&last.spec.version), from].contains(&Some(&cluster.spec.version))
    }))
}

async fn cancel(seed: &SeedCluster, args: &ClusterArgs, console: &Console) -> Result<(), Error> {
    let cluster: DevCluster = seed.get(&args.name).await?;
    let upgrade = match running(seed, &cluster).await? {
        Some(upgrade) => upgrade,
        // The command may have been interrupted before it could set the version back.
        None => last_if_cancelled(seed, &cluster)
            .await?
            .ok_or_else(|| problem(&cluster, "it has no upgrade in progress".to_owned()))?,
    };
    let too_late = || {
        problem(
            &cluster,
            format!(
                "{} has passed its point of no return: you can go back only by restoring a snapshot",
                upgrade.name_any()
            ),
        )
    };
    if upgrade.state().has(condition::POINT_OF_NO_RETURN_PASSED, "True") {
        return Err(too_late());
    }
    // Unlike a change of the cluster's version, this does no harm if the point of no return comes first.
    if !upgrade.spec.cancel {
        patch_spec(seed, &upgrade, json!({"cancel": true})).await?;
    }
    interrupt::explain_waiting(console);
    if args.wait.timeout().is_none() {
        console.print_step("requested", &upgrade.name_any());
        return Ok(());
    }
    console.go_live();
    let deadline = args.wait.timeout().deadline();
    while let Some(state) = seed
        .api::<ClusterUpgrade>()
        .get_opt(&upgrade.name_any())
        .await
        .map_err(seed.failed("read the upgrade"))?
        .map(|found| found.state())
    {
        if state.has(condition::POINT_OF_NO_RETURN_PASSED, "True") {
            return Err(too_late());
        }
        if has_ended(&state) {
            break;
        }
        if Instant::now() > deadline {
            return Err(problem(
                &cluster,
                format!(
                    "not rolled back after {}: {}",
                    args.wait.timeout(),
                    message(&state, condition::SUCCEEDED)
                ),
            ));
        }
        console.activity("rollback", message(&state, condition::SUCCEEDED));
        sleep(POLL_INTERVAL).await;
    }
    if upgrade.annotations().contains_key(seedbed_planner::names::FOR_SETTINGS_ANNOTATION) {
        console
            .print_step("rolled back", "the cluster has its old settings; now revert the edit of its spec");
        return Ok(());
    }
    let from = upgrade
        .status
        .as_ref()
        .and_then(|status| status.from.as_ref())
        .or(cluster.status.as_ref().and_then(|status| status.version.as_ref()));
    console.print_step(
        "rolled back",
        &format!("{} runs {}", Key::of(&cluster).qualified(), from.map_or("its old version", String::as_str)),
    );
    match from.filter(|_| upgrade.owner_references().iter().any(|owner| owner.kind == "DevCluster")) {
        Some(from) => set_version(seed, &cluster, from).await,
        None => Ok(()),
    }
}
