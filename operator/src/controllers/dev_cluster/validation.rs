//! Validates what the schema of a `DevCluster` cannot check.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use kube::ResourceExt;
use seedbed_crds::conditions::Reason;
use seedbed_crds::{DevCluster, DevClusterSpec, HypervisorHost, LocalReference};
use seedbed_guest_jobs::config::Conflict;
use seedbed_planner::cluster::SpecError;
use seedbed_planner::placement::admits_namespace;
use seedbed_planner::{ipam, names};

use super::network::used_cidrs;
use super::scope::ClusterScope;
use crate::cache::ObjectCaches;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::file_contents::Files;
use crate::reconcile::{ControllerContext, demand};
use crate::render::ClusterConfig;
use crate::resources::cluster::{evaluate_schedules, is_initialized};
use crate::resources::{release, timing_profile};

/// Returns the first error, or else warnings about settings that only a cluster which already runs may have.
/// `lacks_network` is true if the host has answered that it has no network of the cluster.
pub async fn validate(
    scope: &ClusterScope,
    files: &Files,
    lacks_network: bool,
    ctx: &ControllerContext,
) -> Result<Result<Vec<String>, SpecError>, ReconcileError> {
    let spec = &scope.cluster.spec;
    let problem = |reason, message: String| Ok(Err(SpecError { reason, message }));
    let Some((host, _)) = &scope.host else {
        let name = scope.cluster.host().unwrap_or_default();
        let message = match scope.cluster.assigned_host() {
            None => format!(
                "spec.hostRef: HypervisorHost \"{name}\" not found: create it, or reference an existing one"
            ),
            Some(_) => {
                format!(
                    "the cluster is on HypervisorHost {name}, which no longer exists: create that host again"
                )
            }
        };
        return problem(Reason::HostNotFound, message);
    };
    // What a cluster already runs with is no error, which would stop it.
    let is_running = is_initialized(&scope.cluster, scope.allocations());
    let mut warnings = Vec::from_iter(files.warning.clone());
    match other_host_in_spec(spec, host) {
        Some(message) if spec.host_ref.is_some() && !is_running => {
            return problem(Reason::InvalidSpec, message);
        }
        message => warnings.extend(message),
    }
    match seedbed_planner::mounts::check(&spec.control_plane.machine.mounts, host) {
        Err(message) if !is_running => {
            return problem(Reason::InvalidSpec, format!("spec.controlPlane.{message}"));
        }
        result => warnings.extend(result.err()),
    }
    if spec.keeps_memory()
        && let Err(why) = host.spec.machine_type().check_keep_memory()
    {
        return problem(Reason::InvalidSpec, format!("spec.hibernation.keepMemory: {why}: remove the field"));
    }
    if let Some(message) = super::dns_records::invalid_alias(spec) {
        return problem(Reason::InvalidSpec, message);
    }
    if lacks_network && let Some(message) = refusal(scope, host, ctx).await? {
        return problem(Reason::HostRefusesCluster, message);
    }
    if host.spec.simulated.is_some() && spec.control_plane.replicas > 1 {
        let message = format!(
            "spec.controlPlane.replicas is {}, but must be 1 on simulated host {}, which has no etcd",
            spec.control_plane.replicas,
            host.name_any()
        );
        return problem(Reason::InvalidSpec, message);
    }
    if let Err(message) = evaluate_schedules(&scope.cluster, ctx.clock.now()) {
        return problem(Reason::InvalidSpec, message);
    }
    if let Some((reason, message)) = validate_release(spec, &ctx.caches) {
        return problem(reason, message);
    }
    let validation =
        ClusterConfig::new(&scope.cluster, timing_profile::for_cluster(&scope.cluster, host), &host.spec)
            .and_then(|config| config.check().map(|conflicts| (config, conflicts)));
    let (config, conflicts) = match validation {
        Ok(valid) => valid,
        Err(error) => return problem(error.reason(), error.to_string()),
    };
    if let Some((reason, message)) = validate_cidrs(scope, host, &config, ctx).await? {
        return problem(reason, message);
    }
    let contents = match &files.contents {
        Ok(contents) => contents,
        Err(message) => return problem(Reason::SecretNotFound, message.clone()),
    };
    match super::settings::problem(scope, &config, contents)
        .map_or_else(|| tolerate(conflicts, scope, &config), Err)
    {
        Ok(tolerated) => warnings.extend(tolerated),
        Err(message) => return problem(Reason::InvalidPatch, message),
    }
    match endpoint_conflict(&scope.cluster, &ctx.caches) {
        Some(message) if !is_running => problem(Reason::NameConflict, message),
        conflict => Ok(Ok(warnings.into_iter().chain(conflict).collect())),
    }
}

/// Returns the conflicts that the cluster already runs with, or fails with a new one.
fn tolerate(
    conflicts: Vec<Conflict>,
    scope: &ClusterScope,
    config: &ClusterConfig,
) -> Result<Vec<String>, String> {
    let runs_with = |conflict: &Conflict| match scope.applied_settings() {
        Some(applied) => config.with(applied).check().is_ok_and(|old| old.contains(conflict)),
        None => is_initialized(&scope.cluster, scope.allocations()),
    };
    let harmful = conflicts
        .into_iter()
        .filter(|conflict| !conflict.needs_single_control_plane || scope.desired_control_planes() > 1);
    harmful
        .map(|conflict| {
            let is_old = runs_with(&conflict)
                && (!conflict.needs_single_control_plane || scope.control_planes().len() > 1);
            if is_old { Ok(conflict.to_string()) } else { Err(conflict.to_string()) }
        })
        .collect()
}

/// Returns the problem if the spec asks for another host than the one that the cluster is on.
fn other_host_in_spec(spec: &DevClusterSpec, host: &HypervisorHost) -> Option<String> {
    let name = host.name_any();
    let found = match (&spec.host_ref, &spec.host_selector) {
        (Some(asked), _) if asked.name != name => format!("spec.hostRef names {}", asked.name),
        (_, Some(selector)) if !selector.matches(host.labels()) => {
            "spec.hostSelector selects other hosts".to_owned()
        }
        _ => return None,
    };
    Some(format!(
        "{found}, but the cluster is on host {name} and cannot move: revert the field, or delete the cluster and create it again"
    ))
}

/// Returns why the host does not take a cluster that has no network there.
async fn refusal(
    scope: &ClusterScope,
    host: &HypervisorHost,
    ctx: &ControllerContext,
) -> Result<Option<String>, ReconcileError> {
    let cluster = &scope.cluster;
    let name = host.name_any();
    // Only the status counts: whoever can write ConfigMaps in the namespace can make up allocations.
    if is_initialized(cluster, None) {
        return Ok(None);
    }
    let labels =
        demand::namespace_labels(&metadata::namespace(cluster), std::slice::from_ref(host), ctx).await?;
    let cause = if !admits_namespace(&host.spec, &labels) {
        format!(
            "its namespaceSelector does not match the labels of namespace {}",
            metadata::namespace(cluster)
        )
    } else if host.spec.unschedulable && cluster.assigned_host().is_none() {
        "it is unschedulable".to_owned()
    } else {
        return Ok(None);
    };
    let remedy = match cluster.assigned_host() {
        None => "reference another host, or remove spec.hostRef so that the operator chooses one",
        Some(_) => "delete the cluster and create it again",
    };
    Ok(Some(format!("HypervisorHost {name} does not accept this cluster, because {cause}: {remedy}")))
}

/// Returns the problem if `spec.controlPlaneEndpoint` belongs to another cluster. Of two clusters, the older one keeps it.
fn endpoint_conflict(cluster: &DevCluster, caches: &ObjectCaches) -> Option<String> {
    let endpoint = cluster.spec.control_plane_endpoint.as_ref()?;
    let namespace = metadata::namespace(cluster);
    let name = metadata::name(cluster);
    let is_in = |zone: &str| format!(".{endpoint}").ends_with(&format!(".{zone}"));
    let own = [names::dns_zone(&namespace, &name), names::ingress_domain(&namespace, &name)];
    if (is_in("seedbed") || is_in(names::INGRESS_ZONE)) && !own.iter().any(|zone| is_in(zone)) {
        return Some(format!(
            "spec.controlPlaneEndpoint: {endpoint} is in a DNS domain that is reserved for other clusters: create the cluster with another endpoint, such as api.{}",
            own[1]
        ));
    }
    let rank = |cluster: &DevCluster| {
        (!is_initialized(cluster, None), cluster.creation_timestamp(), metadata::describe(cluster))
    };
    let clusters = caches.clusters.state();
    let owner = clusters.iter().filter_map(|other| other.0.as_ref().ok()).find(|other| {
        // Hosts can use the same private addresses.
        let is_same_place = endpoint.parse::<Ipv4Addr>().is_err() || other.host() == cluster.host();
        other.spec.control_plane_endpoint.as_ref() == Some(endpoint)
            && is_same_place
            && other.uid() != cluster.uid()
            && rank(other) < rank(cluster)
    })?;
    Some(format!(
        "spec.controlPlaneEndpoint: {endpoint} is the endpoint of {}: delete one of the two, or create this cluster with another endpoint",
        metadata::describe(owner)
    ))
}

/// Returns the problem if no release has the cluster's version, or if the cluster cannot use its `releaseRef`.
fn validate_release(spec: &DevClusterSpec, caches: &ObjectCaches) -> Option<(Reason, String)> {
    let version = &spec.version;
    if let Some(LocalReference { name }) = &spec.release_ref {
        let Some(release) = caches.release(name) else {
            let message = format!(
                "spec.releaseRef: KubernetesRelease \"{name}\" not found: create it, reference an existing one, or remove the field to use any release of {version}"
            );
            return Some((Reason::ReleaseNotFound, message));
        };
        let mismatch = release::mismatch(&release, version)?;
        let message = format!(
            "spec.releaseRef: KubernetesRelease {name} {mismatch}: reference a matching one, or remove the field to use any release of {version}"
        );
        return Some((Reason::InvalidSpec, message));
    }
    let known = caches.release_versions();
    if known.contains(version) {
        return None;
    }
    let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
    let message = format!(
        "spec.version: no KubernetesRelease has version {version} (available: {known}): create it, or choose an available version"
    );
    Some((Reason::ReleaseNotFound, message))
}

/// Returns the problem if the CIDRs overlap those of the host, or if the host has none left. An unreachable
/// host is not a problem.
async fn validate_cidrs(
    scope: &ClusterScope,
    host: &HypervisorHost,
    config: &ClusterConfig,
    ctx: &ControllerContext,
) -> Result<Option<(Reason, String)>, ReconcileError> {
    let network = &scope.cluster.spec.network;
    let parse = |text: &str| text.parse::<Ipv4Net>().ok();
    let Some(pool) = parse(&host.spec.node_address_range) else {
        return Ok(None);
    };
    let requested = network.node_cidr.as_deref().and_then(parse);
    if requested.is_none() {
        for (field, cidr) in
            [("podCIDR", Some(config.pod_cidr)), ("serviceCIDR", parse(&network.service_cidr))]
        {
            if let Some(cidr) = cidr.filter(|cidr| ipam::overlaps(cidr, &pool)) {
                let message = format!(
                    "spec.network.{field} {cidr} overlaps nodeAddressRange {pool} of the host, which contains the addresses of machines: choose another CIDR, or set spec.network.nodeCIDR"
                );
                return Ok(Some((Reason::CIDRInUse, message)));
            }
        }
    }
    let allocated = scope.stored.as_ref().map(|s| s.allocations.node_cidr);
    if allocated.is_some_and(|allocated| requested.is_none_or(|requested| requested == allocated)) {
        return Ok(None);
    }
    let is_simulated = host.spec.simulated.is_some();
    if let Some(requested) = requested.filter(|cidr| cidr.network().is_loopback() != is_simulated) {
        let expected = if is_simulated { "within" } else { "outside of" };
        let message = format!(
            "spec.network.nodeCIDR {requested} must be {expected} 127.0.0.0/8 for the machines of host {}: choose another CIDR, or omit nodeCIDR to get a free one",
            host.name_any()
        );
        return Ok(Some((Reason::InvalidSpec, message)));
    }
    let mut host_cidrs = ctx.cluster_state.node_cidrs.lock(&host.name_any()).await;
    let used = match used_cidrs(scope, &mut host_cidrs, ctx).await {
        Ok(used) => used,
        Err(ReconcileError::Host(_)) => return Ok(None),
        Err(error) => return Err(error),
    };
    let name = host.name_any();
    Ok(match requested {
        Some(requested) => used.iter().find(|used| ipam::overlaps(used, &requested)).map(|used| {
            let message = format!("spec.network.nodeCIDR {requested} overlaps {used}, which is in use on host {name}: choose another CIDR, or omit nodeCIDR to get a free one");
            (Reason::CIDRInUse, message)
        }),
        None if ipam::next_free_subnet(&pool, &used).is_none() => {
            let message = format!("no /{} is free in nodeAddressRange {pool} of HypervisorHost {name}: delete clusters, or set a larger nodeAddressRange", ipam::NODE_PREFIX_LEN);
            Some((Reason::AddressesExhausted, message))
        }
        None => None,
    })
}
