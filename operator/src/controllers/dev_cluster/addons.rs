//! Installs, updates and removes the pod network and the add-ons of a cluster, and gives its ingress controller a certificate.

mod status;

use std::time::Duration;

use seedbed_crds::Addon;
use seedbed_pki::{IssuedCertificate, Lifetime};
use seedbed_planner::addons::{self, AddonChange, AddonJob, AddonObservation, Addons, DesiredAddon};
use seedbed_planner::names::ingress_domain;
use seedbed_planner::pod_network::{self, ClusterFacts};
use seedbed_planner::upgrade::Version;
use seedbed_planner::{Observed, format, ipam};
pub use status::{condition, is_installed, is_working};

use super::scope::ClusterScope;
use crate::child::{self, ChildCluster, ExistingAddonJob};
use crate::cluster_state::access::api_server_address;
use crate::error::{ReconcileError, StepKind};
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::render::ClusterConfig;
use crate::resources::cluster::{has_addons, is_initialized};
use crate::resources::{machine, timing_profile};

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
    version: Version,
}

/// The state of a cluster's add-ons; none if it neither has nor had any.
pub type ObservedAddons = Option<Observed<AddonState>>;

/// Observes the add-ons once the cluster has nodes. They need not be Ready if Helm installs the pod network.
pub async fn observe(
    scope: &ClusterScope,
    ctx: &ControllerContext,
) -> Result<ObservedAddons, ReconcileError> {
    if !has_addons(&scope.cluster) {
        return Ok(None);
    }
    Ok(Some(match (&scope.child, requirements(scope)) {
        (Some(child), Ok(requirements)) => match read(requirements, &domain(scope), &**child, ctx).await {
            Err(error) if error.is_newer_format() => return Err(error),
            result => Observed::from(result),
        },
        (None, _) => Observed::unknown("the address of the API server is unknown"),
        (_, Err(why)) => Observed::unknown(why),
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
            format!("the API server reports an invalid version {text:?}: expected a version such as v1.35.4")
        }),
        Observed::Unknown(why) => Err(why.to_string()),
    }
}

async fn read(
    (node_ready, version): (bool, Version),
    domain: &str,
    child: &dyn ChildCluster,
    ctx: &ControllerContext,
) -> Result<AddonState, ReconcileError> {
    let now = ctx.clock.now().as_second();
    // If somebody deleted the authority, there is a new one, which nobody trusts for the old certificate.
    let ca = ctx.cluster_state.ingress_ca(&ctx.settings.namespace).await?;
    let has_certificate = child.ingress_certificate().await?.is_some_and(|certificate| {
        // A certificate that cannot be read is replaced, too.
        let lifetime = Lifetime::of_certificate("the ingress certificate", &certificate.cert_pem);
        // A clone starts with the certificate of its source.
        let is_for_domain = IssuedCertificate::dns_names(&certificate.cert_pem)
            .is_ok_and(|names| names.iter().any(|name| name == domain));
        is_for_domain
            && certificate.ca_pem == ca.cert_pem
            && lifetime.is_ok_and(|lifetime| !lifetime.needs_renewal(now))
    });
    let jobs = child.addon_jobs().await?;
    for ExistingAddonJob { job, .. } in &jobs {
        format::ADDON_REVISION.check_hash(&format!("the Job of add-on {}", job.addon), &job.revision)?;
    }
    Ok(AddonState { jobs, has_certificate, node_ready, version })
}

fn desired(scope: &ClusterScope, version: Version) -> Vec<DesiredAddon> {
    addons::desired(&scope.cluster.spec, version, scope.allocations().map(|found| found.node_cidr))
}

fn domain(scope: &ClusterScope) -> String {
    ingress_domain(&metadata::namespace(&scope.cluster), &metadata::name(&scope.cluster))
}

pub fn for_planner(scope: &ClusterScope, state: &ObservedAddons) -> Option<Addons> {
    let state = state.as_ref()?.known()?;
    let spec = &scope.cluster.spec;
    let (host, _) = scope.host.as_ref()?;
    Some(Addons {
        desired: desired(scope, state.version),
        oversized: addons::oversized(spec).into_iter().map(|(name, _)| name.to_owned()).collect(),
        timing: timing_profile::for_cluster(&scope.cluster, host),
        observed: AddonObservation {
            jobs: state.jobs.iter().map(|existing| existing.job.clone()).collect(),
            has_certificate: state.has_certificate,
            node_ready: state.node_ready,
        },
    })
}

/// Returns the chart and the values of an add-on or of the pod network.
fn find_addon(scope: &ClusterScope, name: &str) -> Option<Addon> {
    let spec = &scope.cluster.spec;
    if let Some(addon) = spec.addons.iter().find(|addon| addon.name == name) {
        return Some(addon.clone());
    }
    let address = api_server_address(&metadata::name(&scope.cluster), scope.stored.as_ref())?;
    let endpoint = ClusterConfig::endpoint(address);
    let facts = ClusterFacts {
        pod_cidr: &spec.network.pod_cidr,
        api_server: (&endpoint.host, endpoint.port),
        gateway: ipam::gateway(&scope.allocations()?.node_cidr)?,
        shares_kernel: scope.config.as_ref()?.shares_kernel,
    };
    pod_network::addon(&spec.cni, facts).filter(|network| network.name == name)
}

/// `state` is the observation that the change follows from. It has the UIDs of the Jobs.
pub async fn execute(
    change: AddonChange,
    state: &ObservedAddons,
    scope: &ClusterScope,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let (Some(stored), Some(child), Some(Observed::Known(state))) = (&scope.stored, &scope.child, state)
    else {
        return Ok(());
    };
    match change {
        AddonChange::IssueCertificate => issue_certificate(scope, &**child, ctx).await?,
        AddonChange::Install { addon: desired, sequence } => {
            if let Some(addon) = find_addon(scope, &desired.name) {
                let node_cidr = &stored.allocations.node_cidr;
                let containerd = scope.cluster.spec.containerd.as_ref();
                let proxy =
                    scope.config.as_ref().and_then(|config| config.containerd(containerd, *node_cidr).proxy);
                let all = &scope.cluster.spec.addons;
                let job = child::install_addon(&addon, all, &desired.revision, sequence, node_cidr, proxy);
                child.create_job(&job).await?;
            }
        }
        AddonChange::Remove { name, namespace, sequence } => {
            child.create_job(&child::remove_addon(&name, sequence, &namespace)).await?;
        }
        AddonChange::DeleteJob { name, revision } => {
            let is_meant = |job: &AddonJob| job.addon == name && job.revision == revision;
            if let Some(existing) = state.jobs.iter().find(|existing| is_meant(&existing.job)) {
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
    let domain = domain(scope);
    let names = [format!("*.{domain}"), domain];
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let lifetime = Lifetime::starting(ctx.clock.now().as_second(), CERTIFICATE_LIFETIME);
    let certificate = ca
        .server_certificate("seedbed ingress", &names, &[], lifetime)
        .map_err(|error| ReconcileError::step(StepKind::Pki, error))?;
    Ok(child.write_ingress_certificate(&certificate, &ca.cert_pem).await?)
}
