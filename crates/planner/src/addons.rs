//! Decides which Jobs install, update and remove the add-ons of a cluster.
//!
//! A Job installs one add-on with one version of its settings. Its record stays in the cluster, so that the cluster itself
//! says what is installed, even after a snapshot was restored.

use ipnet::Ipv4Net;
use seedbed_crds::{Addon, BuiltInAddon, DevClusterSpec, TimingProfile};
use serde_json::{Value, json};

use crate::names::addon_revision;
use crate::pod_network;
use crate::upgrade::Version;
use crate::upgrade::execution::ChildJobState;

/// The revision of a Job that removes an add-on.
pub const REMOVAL: &str = "removal";

/// The add-ons that get addresses of the node CIDR, as every pod network does.
const WITH_ADDRESSES: [&str; 2] = [BuiltInAddon::MetalLb.name(), BuiltInAddon::Traefik.name()];

/// An add-on as the spec describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredAddon {
    pub name: String,
    /// The namespace of the Helm release.
    pub namespace: String,
    /// Identifies the settings and the minor version of Kubernetes; see [`addon_revision`](crate::names::addon_revision).
    pub revision: String,
    /// Whether it is the pod network, without which nodes are not Ready.
    pub is_network: bool,
    /// Whether it is one of Seedbed's charts without values of the user. It then needs no other add-on before it.
    pub is_independent: bool,
}

impl DesiredAddon {
    /// Returns true if the Job has installed these settings, perhaps for an earlier version of Kubernetes.
    pub fn is_installed_by(&self, job: &AddonJob) -> bool {
        let settings = |revision: &str| revision.split('-').next().map(str::to_owned);
        self.is_release_of(job)
            && job.state == ChildJobState::Complete
            && settings(&job.revision) == settings(&self.revision)
    }

    /// Returns true if the Job works on the release of this add-on. In another namespace, it is another release.
    fn is_release_of(&self, job: &AddonJob) -> bool {
        job.addon == self.name && job.namespace == self.namespace
    }
}

/// Returns the add-ons of a cluster that runs this version, after the pod network.
///
/// A revision of version 1 is a digest of the settings' JSON. If the serialization of the API's types changes, every add-on is
/// installed again; `tests/released.rs` pins it.
pub fn desired(cluster: &DevClusterSpec, version: Version, node_cidr: Option<Ipv4Net>) -> Vec<DesiredAddon> {
    let cni = &cluster.cni;
    // A clone has the Jobs of its source, which installed the source's addresses.
    let with_addresses = |settings: Value| match node_cidr.filter(|_| cluster.source.is_some()) {
        Some(node_cidr) => json!([settings, node_cidr.to_string()]),
        None => settings,
    };
    let desired = |(name, namespace): (&str, &str), settings: Value| DesiredAddon {
        name: name.to_owned(),
        namespace: namespace.to_owned(),
        revision: addon_revision(&settings.to_string(), version.minor),
        is_network: false,
        is_independent: false,
    };
    // A later operator may install another version of the chart, but not because of that alone.
    let network = pod_network::release(cni.type_)
        .map(|release| DesiredAddon { is_network: true, ..desired(release, with_addresses(json!(cni))) });
    // With cert-manager, acme has a ClusterIssuer, which the API server accepts only once cert-manager runs.
    let cert_manager = cluster.addons.iter().position(|addon| addon.name == BuiltInAddon::CertManager.name());
    let has_issuer = |addon: &Addon| cert_manager.is_some() && addon.built_in() == Some(BuiltInAddon::Acme);
    // seedbed-csi leaves the default StorageClass to these, also if they are added later.
    let has_default_class = cluster.addons.iter().any(|addon| {
        matches!(
            BuiltInAddon::named(&addon.name),
            Some(BuiltInAddon::LocalPathProvisioner | BuiltInAddon::Longhorn)
        )
    });
    let mut ordered: Vec<_> = cluster.addons.iter().enumerate().collect();
    ordered.sort_by_key(|(index, addon)| {
        (Some(*index).max(cert_manager.filter(|_| has_issuer(addon))), has_issuer(addon))
    });
    let addons = ordered.into_iter().map(|(_, addon)| DesiredAddon {
        is_independent: addon.built_in().is_some() && addon.values.is_empty() && !has_issuer(addon),
        ..desired(
            (&addon.name, addon.release_namespace()),
            if WITH_ADDRESSES.contains(&addon.name.as_str()) {
                with_addresses(json!(addon))
            } else if addon.built_in() == Some(BuiltInAddon::Csi) {
                json!([addon, has_default_class])
            } else if has_issuer(addon) {
                json!([addon, BuiltInAddon::CertManager.name()])
            } else {
                json!(addon)
            },
        )
    });
    network.into_iter().chain(addons).collect()
}

/// The limit of an add-on's values as JSON, in bytes. They reach Helm in an environment variable, which Linux limits to 128 KiB.
const MAX_VALUES: usize = 120 << 10;

/// Returns the add-ons whose values are too large, each with a message.
pub fn oversized(cluster: &DevClusterSpec) -> Vec<(&str, String)> {
    let network = pod_network::release(cluster.cni.type_).map(|(name, _)| (name, &cluster.cni.values));
    let all =
        network.into_iter().chain(cluster.addons.iter().map(|addon| (addon.name.as_str(), &addon.values)));
    let sizes = all.map(|(name, values)| (name, json!(values).to_string().len()));
    let describe = |(name, size): (_, usize)| {
        let found = size.div_ceil(1 << 10);
        let limit = MAX_VALUES >> 10;
        let message = format!(
            "{name}: the values have {found} KiB, but the limit is {limit} KiB: remove the values that equal the chart's defaults"
        );
        (name, message)
    };
    sizes.filter(|(_, size)| *size > MAX_VALUES).map(describe).collect()
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddonJob {
    pub addon: String,
    /// The namespace of the Helm release.
    pub namespace: String,
    /// The position among the existing Jobs; see [`next_sequence`].
    pub sequence: u64,
    /// The revision of the settings that the Job installs, or [`REMOVAL`].
    pub revision: String,
    pub state: ChildJobState,
}

impl AddonJob {
    /// Returns true if the Job installs the current settings of its add-on, or removes a release that is no longer desired.
    pub fn is_current(&self, desired: &[DesiredAddon]) -> bool {
        match desired.iter().find(|addon| addon.is_release_of(self)) {
            Some(addon) => self.revision == addon.revision,
            None => self.revision == REMOVAL,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum AddonAction {
    IssueCertificate,
    Install(String),
    Remove(String, String),
    DeleteJob(String, String),
}

/// What a cluster has of its add-ons.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AddonObservation {
    /// The Jobs that installed or removed add-ons, or are doing so.
    pub jobs: Vec<AddonJob>,
    /// Whether the certificate for ingresses exists and is valid for long enough.
    pub has_certificate: bool,
    /// Whether the node of the control plane is Ready, on which the Jobs run.
    pub node_ready: bool,
}

/// A change of the Jobs, with all that its execution needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AddonChange {
    IssueCertificate,
    Install { addon: DesiredAddon, sequence: u64 },
    Remove { name: String, namespace: String, sequence: u64 },
    DeleteJob { name: String, revision: String },
}

/// The desired and the observed add-ons of a cluster.
#[derive(Debug, Clone)]
pub struct Addons {
    pub desired: Vec<DesiredAddon>,
    /// Those that cannot be installed; see [`oversized`].
    pub oversized: Vec<String>,
    pub timing: TimingProfile,
    pub observed: AddonObservation,
}

impl Addons {
    /// Returns the next change, or `None` if there is nothing to do but wait.
    pub fn next_change(&self) -> Option<AddonChange> {
        let sequence = next_sequence(&self.observed.jobs);
        Some(match next(&self.desired, &self.observed)? {
            AddonAction::IssueCertificate => AddonChange::IssueCertificate,
            AddonAction::Install(name) if self.oversized.contains(&name) => return None,
            AddonAction::Install(name) => {
                let addon = self.desired.iter().find(|addon| addon.name == name)?.clone();
                if addon.is_independent && self.is_busy() {
                    return None;
                }
                AddonChange::Install { addon, sequence }
            }
            AddonAction::Remove(name, namespace) => AddonChange::Remove { name, namespace, sequence },
            AddonAction::DeleteJob(name, revision) => AddonChange::DeleteJob { name, revision },
        })
    }

    /// On emulated CPUs, several Jobs slow the API server down until Helm's requests time out.
    fn is_busy(&self) -> bool {
        self.timing == TimingProfile::Relaxed
            && self.observed.jobs.iter().any(|job| job.state == ChildJobState::Running)
    }
}

fn next(desired: &[DesiredAddon], observed: &AddonObservation) -> Option<AddonAction> {
    if !observed.node_ready {
        // Only the Job and the pods of a pod network start on such a node.
        let network: Vec<_> = desired.iter().filter(|addon| addon.is_network).cloned().collect();
        let is_of_network = |job: &&AddonJob| network.iter().any(|addon| addon.name == job.addon);
        let jobs: Vec<_> = observed.jobs.iter().filter(is_of_network).cloned().collect();
        return next_job(&network, &jobs);
    }
    // Any add-on may need the certificate.
    if !observed.has_certificate && desired.iter().any(|addon| !addon.is_network) {
        return Some(AddonAction::IssueCertificate);
    }
    next_job(desired, &observed.jobs)
}

/// Returns an add-on that was installed for another minor version of Kubernetes, and whose update has not finished.
pub fn pending_update(jobs: &[AddonJob], kubernetes_minor: u32) -> Option<&str> {
    let suffix = format!("-{kubernetes_minor}");
    let is_finished = |addon: &str| {
        let mut finished =
            jobs.iter().filter(|job| job.addon == addon && job.state != ChildJobState::Running);
        finished.any(|job| job.revision.ends_with(&suffix) || job.revision == REMOVAL)
    };
    let installed = jobs.iter().filter(|job| job.state == ChildJobState::Complete);
    installed.map(|job| job.addon.as_str()).find(|addon| !is_finished(addon))
}

/// Returns the number of a new Job, which is higher than those of all others. Clocks of guests can jump, so the times of creation
/// do not tell the order.
fn next_sequence<'a>(jobs: impl IntoIterator<Item = &'a AddonJob>) -> u64 {
    jobs.into_iter().map(|job| job.sequence).max().unwrap_or_default().saturating_add(1)
}

/// Independent add-ons that follow each other in the list are installed side by side. Every other Job runs alone, in the order of the list.
fn next_job(desired: &[DesiredAddon], jobs: &[AddonJob]) -> Option<AddonAction> {
    let wanted = |job: &AddonJob| job.is_current(desired);
    let is_removed = |job: &AddonJob| !desired.iter().any(|addon| addon.is_release_of(job));
    let of_addon = |name: &str| jobs.iter().filter(|job| job.addon == name).collect::<Vec<_>>();
    let delete = |job: &AddonJob| AddonAction::DeleteJob(job.addon.clone(), job.revision.clone());
    let remove = |job: &AddonJob| AddonAction::Remove(job.addon.clone(), job.namespace.clone());
    // The user reverted a change. The later Job may have changed the release, even if it failed, so the earlier one runs again.
    let is_superseded =
        |job: &AddonJob| of_addon(&job.addon).iter().any(|other| other.sequence > job.sequence);
    if let Some(job) = jobs.iter().find(|job| wanted(job) && is_superseded(job)) {
        return Some(delete(job));
    }
    // A Job that cannot finish, for example because its chart does not exist, must not block the one with the correction.
    if let Some(job) = jobs.iter().find(|job| job.state == ChildJobState::Running && !wanted(job)) {
        // Without another Job, nothing would remember what this one has installed so far.
        let is_last_record = is_removed(job) && of_addon(&job.addon).len() == 1;
        return Some(if is_last_record { remove(job) } else { delete(job) });
    }
    let running: Vec<_> = jobs.iter().filter(|job| job.state == ChildJobState::Running).collect();
    let is_independent =
        |job: &&AddonJob| desired.iter().any(|addon| addon.is_independent && addon.is_release_of(job));
    if !running.iter().all(is_independent) {
        return None;
    }
    for addon in desired {
        let own = of_addon(&addon.name);
        // The release in the old namespace is removed first, because both would own the same cluster-wide objects.
        if own.iter().any(|job| is_removed(job)) {
            continue;
        }
        match own.iter().find(|job| wanted(job)) {
            None if running.is_empty() || addon.is_independent => {
                return Some(AddonAction::Install(addon.name.clone()));
            }
            None => return None,
            Some(current) if current.state == ChildJobState::Complete => {
                if let Some(old) = own.iter().find(|job| !wanted(job)) {
                    return Some(delete(old));
                }
            }
            Some(_) => {}
        }
    }
    if !running.is_empty() {
        return None;
    }
    jobs.iter().filter(|job| is_removed(job)).find_map(|job| {
        let own = of_addon(&job.addon);
        match own.iter().find(|other| other.revision == REMOVAL) {
            None => Some(remove(job)),
            // The record of the removal is deleted last. Otherwise, the add-on would be removed again.
            Some(removal) if removal.state == ChildJobState::Complete => {
                let is_installation =
                    |other: &&&AddonJob| other.namespace == removal.namespace && other.revision != REMOVAL;
                Some(delete(own.iter().find(is_installation).unwrap_or(removal)))
            }
            Some(_) => None,
        }
    })
}

#[cfg(test)]
mod tests;
