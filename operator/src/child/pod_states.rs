//! Counts the pods of a child cluster by their state.

use std::collections::BTreeMap;

use kube::Client;
use serde_json::Value;

use crate::kube_ext::list::for_each_at;

/// All states. They are values of a label, so the list is fixed.
const STATES: [&str; 7] = ["Running", "Succeeded", "Failed", "ImagePull", "CrashLoop", "Pending", "NotReady"];

pub(super) async fn count(client: &Client) -> Result<BTreeMap<&'static str, u32>, kube::Error> {
    let mut counts = BTreeMap::from(STATES.map(|state| (state, 0)));
    for_each_at(client, "/api/v1/pods", |pod| *counts.entry(state(&pod["status"])).or_default() += 1).await?;
    Ok(counts)
}

fn state(status: &Value) -> &'static str {
    let items = |key: &str| status[key].as_array().into_iter().flatten();
    let containers = || items("initContainerStatuses").chain(items("containerStatuses"));
    let waits = |part: &str| {
        containers()
            .any(|found| found["state"]["waiting"]["reason"].as_str().is_some_and(|r| r.contains(part)))
    };
    // Between two restarts, a container has ended and does not wait yet.
    let has_crashed =
        |found: &Value| found["state"]["terminated"]["exitCode"].as_i64().is_some_and(|code| code != 0);
    match status["phase"].as_str() {
        Some("Succeeded") => "Succeeded",
        Some("Failed") => "Failed",
        _ if items("conditions").any(|c| c["type"] == "Ready" && c["status"] == "True") => "Running",
        _ if waits("Image") => "ImagePull",
        _ if waits("CrashLoop") || containers().any(has_crashed) => "CrashLoop",
        Some("Pending") => "Pending",
        _ => "NotReady",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn phase_running_is_not_enough() {
        let waiting = |reason: &str| json!([{"state": {"waiting": {"reason": reason}}}]);
        for (status, expected) in [
            (json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}), "Running"),
            (json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]}), "NotReady"),
            (json!({"phase": "Running", "containerStatuses": waiting("CrashLoopBackOff")}), "CrashLoop"),
            (json!({"phase": "Pending", "initContainerStatuses": waiting("ErrImagePull")}), "ImagePull"),
            (json!({"phase": "Pending", "containerStatuses": waiting("ContainerCreating")}), "Pending"),
            (json!({"phase": "Succeeded"}), "Succeeded"),
        ] {
            assert_eq!(state(&status), expected, "{status}");
        }
    }
}
