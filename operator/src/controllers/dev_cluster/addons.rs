//! Installs, updates and removes the pod network and the add-ons of a cluster, and gives its ingress controller a certificate.

mod status;

use std::time::Duration;

use seedbed_crds::conditions::condition;
use seedbed_crds::{Addon, DevCluster};
use seedbed_pki::Lifetime;
use seedbed_planner::addons::{self, AddonAction, AddonJob, AddonObservation, desired};
use seedbed_planner::names::ingress_domain;
use seedbed_planner::pod_network::{self, ClusterAddresses};
use seedbed_planner::upgrade::Version;
use seedbed_planner::{Observed, format, ipam};

use super::scope::ClusterScope;
use crate::child::{self, ChildCluster, ExistingAddonJob};
use crate::cluster_state::access::api_server_address;
use crate::error::{ReconcileError, StepKind};
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::render::ClusterPlan;
use crate::resources::cluster::is_initialized;
use crate::resources::conditions::HasConditions;
use crate::resources::machine;
pub use status::{condition, is_installed, is_working};

/// The lifetime of the ingress certificate. Apple's systems reject certificates that are valid for more than 825 days; see
/// <https://support.apple.com/103769>.
const CERTIFICATE_LIFETIME: Duration = Duration::from_hours(800 * 24);

/// What a cluster has of its add-ons.
pub struct AddonState {
    /// The Jobs that installed or removed add-ons, or are doing so.
    jobs: Vec<ExistingAddonJob>,
    /// Whether the certificate for ingresses exists and is valid for long enough.
    has_certificate: bool,
    /// Whether a node of the control plane is Ready.
    node_ready: bool,
    /// The version of the API server.
    version: Version,
}

/// The state of a cluster's add-ons; none if it neither has nor had any.
pub type ObservedAddons = Option<Observed<AddonState>>;

/// Returns true if the cluster has add-ons or had any, or if Helm installs its pod network.
pub fn exist(cluster: &DevCluster) -> bool {
    // The condition remembers add-ons that the spec no longer has.
    let had_addons = cluster.condition(condition::ADDONS_READY).is_some();
    !cluster.spec.addons.is_empty() || had_addons || pod_network::release(cluster.spec.cni.type_).is_some()
}

/// Observes the add-ons once the cluster has nodes. They need not be Ready if Helm installs the pod network.
pub async fn observe(
    scope: &ClusterScope,
    ctx: &ControllerContext,
) -> Result<ObservedAddons, ReconcileError> {
    if !exist(&scope.cluster) {
        return Ok(None);
    }
    Ok(Some(match (&scope.child, requirements(scope)) {
        (Some(child), Ok(requirements)) => match read(requirements, &**child, ctx).await {
            Err(error) if error.is_newer_format() => return Err(error),
            result => Observed::from(result),
        },
        (None, _) => Observed::Unknown("the address of the API server is unknown".to_owned()),
        (_, Err(why)) => Observed::Unknown(why),
    }))
}

/// Returns whether a node of the control plane is Ready, and the version of the API server. The error says what Helm still
/// waits for.
fn requirements(scope: &ClusterScope) -> Result<(bool, Version), String> {
    let cluster = &scope.cluster;
    let node_ready = scope.control_planes().into_iter().any(machine::is_working);
    let installs_network = pod_network::release(cluster.spec.cni.type_).is_some();
    if !(node_ready || installs_network && is_initialized(cluster, scope.allocations())) {
        return Err("the control plane is not ready".to_owned());
    }
    match &scope.view.api_version {
        Observed::Known(text) => Version::parse(text).map(|version| (node_ready, version)).ok_or_else(|| {
            format!("cannot parse the API server's version: found {text:?}, expected for example v1.35.4")
        }),
        Observed::Unknown(why) => Err(why.clone()),
    }
}

async fn read(
    (node_ready, version): (bool, Version),
    child: &dyn ChildCluster,
    ctx: &ControllerContext,
) -> Result<AddonState, ReconcileError> {
    let now = ctx.clock.now().as_second();
    // If somebody deleted the authority, there is a new one, which nobody trusts for the old certificate.
    let ca = ctx.cluster_state.ingress_ca(&ctx.settings.namespace).await?;
    let has_certificate = child.ingress_certificate().await?.is_some_and(|certificate| {
        // A certificate that cannot be read is replaced, too.
        let lifetime = Lifetime::of_certificate("the ingress certificate", &certificate.cert_pem);
        certificate.ca_pem == ca.cert_pem && lifetime.is_ok_and(|lifetime| !lifetime.needs_renewal(now))
    });
    let jobs = child.addon_jobs().await?;
    for ExistingAddonJob { job, .. } in &jobs {
        format::ADDON_REVISION.check_hash(&format!("the Job of add-on {}", job.addon), &job.revision)?;
    }
    Ok(AddonState { jobs, has_certificate, node_ready, version })
}

/// Returns the next change, or `None` if there is nothing to do but wait.
pub fn next_action(scope: &ClusterScope, state: &ObservedAddons) -> Option<AddonAction> {
    let state = state.as_ref()?.known()?;
    let observed = AddonObservation {
        jobs: state.jobs.iter().map(|existing| existing.job.clone()).collect(),
        has_certificate: state.has_certificate,
        node_ready: state.node_ready,
    };
    let action = addons::next(&desired(&scope.cluster.spec, state.version), &observed)?;
    let is_oversized =
        |name: &str| addons::oversized(&scope.cluster.spec).iter().any(|(found, _)| *found == name);
    (!matches!(&action, AddonAction::Install(name) if is_oversized(name))).then_some(action)
}

/// Returns the chart and the values of an add-on or of the pod network.
fn find_addon(scope: &ClusterScope, name: &str) -> Option<Addon> {
    let spec = &scope.cluster.spec;
    if let Some(addon) = spec.addons.iter().find(|addon| addon.name == name) {
        return Some(addon.clone());
    }
    let address = api_server_address(&metadata::name(&scope.cluster), scope.stored.as_ref())?;
    let endpoint = ClusterPlan::endpoint(address);
    let addresses = ClusterAddresses {
        pod_cidr: &spec.network.pod_cidr,
        api_server: (&endpoint.host, endpoint.port),
        gateway: ipam::gateway(&scope.allocations()?.node_cidr)?,
    };
    pod_network::addon(&spec.cni, addresses).filter(|network| network.name == name)
}

/// Executes the next change.
pub async fn execute(scope: &ClusterScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let (Some(stored), Some(child)) = (&scope.stored, &scope.child) else {
        return Ok(());
    };
    let Ok(requirements) = requirements(scope) else {
        return Ok(());
    };
    let state = read(requirements, &**child, ctx).await?;
    let (existing, version) = (state.jobs.clone(), state.version);
    let sequence = addons::next_sequence(existing.iter().map(|existing| &existing.job));
    match next_action(scope, &Some(Observed::Known(state))) {
        None => {}
        Some(AddonAction::IssueCertificate) => issue_certificate(scope, &**child, ctx).await?,
        Some(AddonAction::Install(name)) => {
            let desired = desired(&scope.cluster.spec, version).into_iter().find(|addon| addon.name == name);
            if let (Some(addon), Some(desired)) = (find_addon(scope, &name), desired) {
                let node_cidr = &stored.allocations.node_cidr;
                let containerd = scope.cluster.spec.containerd.as_ref();
                let proxy =
                    scope.plan.as_ref().and_then(|plan| plan.containerd(containerd, *node_cidr).proxy);
                let job = child::install_addon(&addon, &desired.revision, sequence, node_cidr, proxy);
                child.create_job(&job).await?;
            }
        }
        Some(AddonAction::Remove(name, namespace)) => {
            child.create_job(&child::remove_addon(&name, sequence, &namespace)).await?;
        }
        Some(AddonAction::DeleteJob(name, revision)) => {
            let is_meant = |job: &AddonJob| job.addon == name && job.revision == revision;
            if let Some(existing) = existing.iter().find(|existing| is_meant(&existing.job)) {
                child.delete_job(&existing.reference).await?;
            }
        }
    }
    Ok(())
}

/// Issues a certificate for all names in the cluster's ingress domain.
async fn issue_certificate(
    scope: &ClusterScope,
    child: &dyn ChildCluster,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let ca = ctx.cluster_state.ingress_ca(&ctx.settings.namespace).await?;
    let domain = ingress_domain(&metadata::namespace(&scope.cluster), &metadata::name(&scope.cluster));
    let names = [format!("*.{domain}"), domain];
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let lifetime = Lifetime::starting(ctx.clock.now().as_second(), CERTIFICATE_LIFETIME);
    let certificate = ca
        .server_certificate("seedbed ingress", &names, &[], lifetime)
        .map_err(|error| ReconcileError::step(StepKind::Pki, error))?;
    Ok(child.write_ingress_certificate(&certificate, &ca.cert_pem).await?)
}
