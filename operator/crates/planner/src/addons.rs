//! Decides which Jobs install, update and remove the add-ons of a cluster.
//!
//! A Job installs one add-on with one version of its settings. Its record stays in the cluster, so that the cluster itself
//! says what is installed, even after a snapshot was restored.

use crate::upgrade::execution::ChildJobState;

/// The revision of a Job that removes an add-on.
pub const REMOVAL: &str = "removal";

/// An add-on as the spec describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredAddon {
    /// The name.
    pub name: String,
    /// Identifies the settings and the minor version of Kubernetes; see [`addon_revision`](crate::names::addon_revision).
    pub revision: String,
    /// Whether it is the pod network, without which nodes are not Ready.
    pub is_network: bool,
}

impl DesiredAddon {
    /// Returns true if the Job has installed these settings, perhaps for an earlier version of Kubernetes.
    pub fn is_installed_by(&self, job: &AddonJob) -> bool {
        let settings = |revision: &str| revision.split('-').next().map(str::to_owned);
        job.addon == self.name
            && job.state == ChildJobState::Complete
            && settings(&job.revision) == settings(&self.revision)
    }
}

/// A Job in the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddonJob {
    /// The name of the add-on.
    pub addon: String,
    /// The revision of the settings that the Job installs, or [`REMOVAL`].
    pub revision: String,
    /// The state of the Job.
    pub state: ChildJobState,
}

impl AddonJob {
    /// Returns true if the Job installs the current settings of its add-on, or removes an add-on that is no longer desired.
    pub fn is_current(&self, desired: &[DesiredAddon]) -> bool {
        match desired.iter().find(|addon| addon.name == self.addon) {
            Some(addon) => self.revision == addon.revision,
            None => self.revision == REMOVAL,
        }
    }
}

/// A change of the Jobs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AddonAction {
    /// Issue the certificate for ingresses.
    IssueCertificate,
    /// Create the Job that installs this add-on with its current settings.
    Install(String),
    /// Create the Job that removes this add-on.
    Remove(String),
    /// Delete the Job of this add-on and revision.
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

/// Returns the next change, or `None` if there is nothing to do but wait.
pub fn next(desired: &[DesiredAddon], observed: &AddonObservation) -> Option<AddonAction> {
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

/// One Job runs at a time, so that add-ons take little memory and processor time from workloads.
fn next_job(desired: &[DesiredAddon], jobs: &[AddonJob]) -> Option<AddonAction> {
    let wanted = |job: &AddonJob| job.is_current(desired);
    let delete = |job: &AddonJob| AddonAction::DeleteJob(job.addon.clone(), job.revision.clone());
    // A Job that cannot finish, for example because its chart does not exist, must not block the one with the correction.
    if let Some(job) = jobs.iter().find(|job| job.state == ChildJobState::Running && !wanted(job)) {
        return Some(delete(job));
    }
    if jobs.iter().any(|job| job.state == ChildJobState::Running) {
        return None;
    }
    for addon in desired {
        let mut own = jobs.iter().filter(|job| job.addon == addon.name);
        match own.clone().find(|job| wanted(job)) {
            None => return Some(AddonAction::Install(addon.name.clone())),
            Some(current) if current.state == ChildJobState::Complete => {
                if let Some(old) = own.find(|job| !wanted(job)) {
                    return Some(delete(old));
                }
            }
            Some(_) => {}
        }
    }
    let is_removed = |name: &str| desired.iter().all(|addon| addon.name != name);
    jobs.iter().filter(|job| is_removed(&job.addon)).find_map(|job| {
        let removal = jobs.iter().find(|other| other.addon == job.addon && wanted(other));
        match removal.map(|removal| &removal.state) {
            None => Some(AddonAction::Remove(job.addon.clone())),
            // The record of the removal is deleted last. Otherwise, the add-on would be removed again.
            Some(ChildJobState::Complete) => {
                let installation = jobs.iter().find(|other| other.addon == job.addon && !wanted(other));
                installation.or(removal).map(delete)
            }
            Some(_) => None,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addon(name: &str, revision: &str) -> DesiredAddon {
        DesiredAddon { name: name.to_owned(), revision: revision.to_owned(), is_network: false }
    }

    /// Returns the observation of a cluster with a Ready node.
    fn with_jobs(jobs: &[AddonJob]) -> AddonObservation {
        AddonObservation { jobs: jobs.to_vec(), has_certificate: true, node_ready: true }
    }

    /// Lets the operator act and every Job succeed, until nothing is left to do. Returns the changes.
    fn settle(desired: &[DesiredAddon], jobs: &mut Vec<AddonJob>) -> Vec<AddonAction> {
        let mut actions = Vec::new();
        loop {
            let Some(action) = next(desired, &with_jobs(jobs)) else {
                let Some(running) = jobs.iter_mut().find(|job| job.state == ChildJobState::Running) else {
                    return actions;
                };
                running.state = ChildJobState::Complete;
                continue;
            };
            let mut create = |addon: &String, revision: &str| {
                let (addon, revision) = (addon.clone(), revision.to_owned());
                jobs.push(AddonJob { addon, revision, state: ChildJobState::Running });
            };
            match &action {
                AddonAction::Install(name) => {
                    let addon = desired.iter().find(|addon| addon.name == *name).unwrap();
                    create(name, &addon.revision);
                }
                AddonAction::Remove(name) => create(name, REMOVAL),
                AddonAction::IssueCertificate => panic!("it exists"),
                AddonAction::DeleteJob(name, revision) => {
                    jobs.retain(|job| (&job.addon, &job.revision) != (name, revision));
                }
            }
            actions.push(action);
            assert!(actions.len() < 100, "never settles: {actions:?}");
        }
    }

    #[test]
    fn addons_are_installed_updated_and_removed() {
        let (install, remove) =
            (|n: &str| AddonAction::Install(n.into()), |n: &str| AddonAction::Remove(n.into()));
        let delete = |name: &str, revision: &str| AddonAction::DeleteJob(name.into(), revision.into());
        let mut jobs = Vec::new();
        let both = [addon("a", "1"), addon("b", "1")];
        assert_eq!(settle(&both, &mut jobs), [install("a"), install("b")]);
        assert_eq!(settle(&both, &mut jobs), []);
        assert_eq!(settle(&[addon("a", "2"), addon("b", "1")], &mut jobs), [install("a"), delete("a", "1")]);
        assert_eq!(
            settle(&[addon("b", "1")], &mut jobs),
            [remove("a"), delete("a", "2"), delete("a", REMOVAL)]
        );
        assert_eq!(jobs.len(), 1);
    }

    #[test]
    fn failed_removal_does_not_block_other_removals() {
        let job = |addon: &str, revision: &str, state| AddonJob {
            addon: addon.into(),
            revision: revision.into(),
            state,
        };
        let jobs =
            [job("a", REMOVAL, ChildJobState::Failed(String::new())), job("b", "1", ChildJobState::Complete)];
        assert_eq!(next(&[], &with_jobs(&jobs)), Some(AddonAction::Remove("b".into())));
    }

    #[test]
    fn certificate_is_issued_before_the_first_addon_is_installed() {
        let observed = AddonObservation { has_certificate: false, ..with_jobs(&[]) };
        assert_eq!(next(&[addon("a", "1")], &observed), Some(AddonAction::IssueCertificate));
        assert_eq!(next(&[], &observed), None, "nothing uses it");
    }

    /// Nodes become Ready only with the pod network, so its Job must not wait for them.
    #[test]
    fn pod_network_is_installed_before_the_node_is_ready() {
        let desired = [DesiredAddon { is_network: true, ..addon("flannel", "1") }, addon("a", "1")];
        let not_ready = |jobs: &[AddonJob]| AddonObservation { node_ready: false, ..with_jobs(jobs) };
        assert_eq!(next(&desired, &not_ready(&[])), Some(AddonAction::Install("flannel".into())));
        let job = |addon: &str| AddonJob {
            addon: addon.into(),
            revision: "1".into(),
            state: ChildJobState::Complete,
        };
        assert_eq!(next(&desired, &not_ready(&[job("flannel")])), None);
        assert_eq!(next(&desired, &with_jobs(&[job("flannel")])), Some(AddonAction::Install("a".into())));
        let removed = [job("flannel"), job("removed")];
        assert_eq!(next(&desired, &not_ready(&removed)), None, "its removal needs a Ready node");
    }

    #[test]
    fn addon_stays_installed_while_kubernetes_is_upgraded() {
        let old = AddonJob { addon: "a".into(), revision: "1-35".into(), state: ChildJobState::Complete };
        assert!(addon("a", "1-36").is_installed_by(&old));
        assert!(!addon("a", "2-35").is_installed_by(&old));
        let again = next(&[addon("a", "1-36")], &with_jobs(&[old]));
        assert_eq!(
            again,
            Some(AddonAction::Install("a".into())),
            "Helm renders the chart for the new version"
        );
    }

    #[test]
    fn upgrade_waits_only_for_updates_of_installed_addons() {
        use ChildJobState::{Complete, Failed, Running};
        let job = |revision: &str, state| AddonJob { addon: "a".into(), revision: revision.into(), state };
        for (jobs, expected) in [
            (vec![job("1-35", Complete)], Some("a")),
            (vec![job("1-35", Complete), job("1-36", Running)], Some("a")),
            (vec![job("1-35", Complete), job("1-36", Complete)], None),
            (vec![job("1-35", Complete), job("1-36", Failed(String::new()))], None),
            (vec![job("1-35", Complete), job(REMOVAL, Complete)], None),
            (vec![job("1-35", Running)], None),
        ] {
            assert_eq!(pending_update(&jobs, 36), expected, "{jobs:?}");
        }
    }

    #[test]
    fn corrected_addon_replaces_the_job_that_cannot_finish() {
        let job = |state| AddonJob { addon: "a".into(), revision: "1".into(), state };
        let corrected = [addon("a", "2")];
        let delete = Some(AddonAction::DeleteJob("a".into(), "1".into()));
        assert_eq!(next(&corrected, &with_jobs(&[job(ChildJobState::Running)])), delete);
        let failed = job(ChildJobState::Failed(String::new()));
        assert_eq!(
            next(&[addon("a", "1")], &with_jobs(std::slice::from_ref(&failed))),
            None,
            "the same settings fail again"
        );
        assert_eq!(next(&corrected, &with_jobs(&[failed])), Some(AddonAction::Install("a".into())));
    }
}
