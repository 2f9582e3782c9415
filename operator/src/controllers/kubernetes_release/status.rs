//! Builds the status of a `KubernetesRelease` from its state on each host, without I/O.

use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{KubernetesRelease, KubernetesReleaseStatus, ReleaseHostStatus};
use seedbed_planner::conditions::{self, ConditionUpdate, ReadySummary, Status};

use super::execute::HostState;

pub fn build(
    release: &KubernetesRelease,
    hosts: &[(String, HostState)],
    now: jiff::Timestamp,
) -> KubernetesReleaseStatus {
    let old = release.status.clone().unwrap_or_default();
    let summary = summary(hosts);
    let mut updates = summary.conditions();
    updates.push(match &summary {
        ReadySummary::Ready => {
            ConditionUpdate::new(condition::RELEASE_AVAILABLE, true, Reason::ReleasePresent, "")
        }
        ReadySummary::Unknown(reason, message) => {
            ConditionUpdate::new(condition::RELEASE_AVAILABLE, Status::Unknown, *reason, message.clone())
        }
        ReadySummary::Progressing(reason, message)
        | ReadySummary::Degraded(reason, message)
        | ReadySummary::Stalled(reason, message) => {
            ConditionUpdate::new(condition::RELEASE_AVAILABLE, false, *reason, message.clone())
        }
    });
    let generation = release.metadata.generation;
    KubernetesReleaseStatus {
        observed_generation: generation,
        conditions: conditions::merge_conditions(&old.conditions, updates, generation, now),
        hosts: hosts
            .iter()
            .map(|(name, state)| ReleaseHostStatus {
                name: name.clone(),
                present: matches!(state, HostState::Present),
                message: match state {
                    HostState::Present => None,
                    HostState::Uploading(m) | HostState::Failed(m) | HostState::Unknown(m) => Some(m.clone()),
                },
            })
            .collect(),
    }
}

fn summary(hosts: &[(String, HostState)]) -> ReadySummary {
    let first = |pick: fn(&HostState) -> Option<&String>| {
        hosts.iter().find_map(|(host, state)| pick(state).map(|m| format!("host {host}: {m}")))
    };
    // An unreadable file or a wrong checksum needs a user's attention. The upload is still retried, because
    // the server may have been down.
    if let Some(message) = first(|s| if let HostState::Failed(m) = s { Some(m) } else { None }) {
        return ReadySummary::Stalled(Reason::ReleaseInvalid, message);
    }
    if let Some(message) = first(|s| if let HostState::Uploading(m) = s { Some(m) } else { None }) {
        return ReadySummary::Progressing(Reason::ReleaseTransferring, message);
    }
    if let Some(message) = first(|s| if let HostState::Unknown(m) = s { Some(m) } else { None }) {
        return ReadySummary::Unknown(Reason::HostUnreachable, message);
    }
    ReadySummary::Ready
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::kstatus::{Kstatus, assert_phases};
    use crate::testing::objects::new_object;

    #[test]
    fn kstatus_reads_every_phase() {
        let on_host = |state: HostState| {
            let release: KubernetesRelease = new_object(&json!({
                "version": "v1.35.4", "components": {"containerd": "2", "coredns": "1", "etcd": "3"},
                "guestImage": {"disk": {"url": "file:///disk", "sha256": "0"}},
            }));
            let status = build(&release, &[("local".to_owned(), state)], jiff::Timestamp::UNIX_EPOCH);
            KubernetesRelease { status: Some(status), ..release }
        };
        assert_phases([
            ("present", on_host(HostState::Present), Kstatus::Current),
            ("uploading", on_host(HostState::Uploading("m".to_owned())), Kstatus::InProgress),
            ("broken", on_host(HostState::Failed("m".to_owned())), Kstatus::Failed),
            ("host unreachable", on_host(HostState::Unknown("m".to_owned())), Kstatus::InProgress),
        ]);
    }
}
