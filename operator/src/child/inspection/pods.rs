//! Pods of the control plane.

use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use seedbed_planner::upgrade::preflight::ControlPlanePod;

use crate::child::pod_problems::{is_ready, problem_of};
use crate::kube_ext::list::for_each;

/// Label that kubeadm sets on the pods.
const SELECTOR: &str = "tier=control-plane";

pub(super) async fn list(client: &Client) -> Result<Vec<ControlPlanePod>, kube::Error> {
    let api = Api::<Pod>::namespaced(client.clone(), "kube-system");
    let mut pods = Vec::new();
    for_each(&api, ListParams::default().labels(SELECTOR), |pod: Pod| {
        pods.push(ControlPlanePod {
            name: pod.name_any(),
            ready: is_ready(&pod),
            restarts: restarts(&pod),
            problem: problem_of(&pod),
        });
    })
    .await?;
    Ok(pods)
}

fn restarts(pod: &Pod) -> i64 {
    pod.status
        .iter()
        .flat_map(|status| status.container_statuses.iter().flatten())
        .map(|container| i64::from(container.restart_count))
        .sum()
}
