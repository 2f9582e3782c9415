//! Disruption budgets, and how many disruptions each of them can ever allow.

use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use seedbed_planner::upgrade::preflight::Budget;

use crate::kube_ext::list::for_each;

pub(super) async fn list(client: &Client) -> Result<Vec<Budget>, kube::Error> {
    let api = Api::<PodDisruptionBudget>::all(client.clone());
    let mut budgets = Vec::new();
    for_each(&api, ListParams::default(), |budget| budgets.extend(to_budget(&budget))).await?;
    Ok(budgets)
}

/// Returns none if the budget has no constraint.
fn to_budget(budget: &PodDisruptionBudget) -> Option<Budget> {
    let spec = budget.spec.as_ref()?;
    let (pods, allowed) =
        budget.status.as_ref().map_or((0, 0), |status| (status.expected_pods, status.disruptions_allowed));
    let (constraint, max_disruptions) = match (&spec.min_available, &spec.max_unavailable) {
        (Some(min), _) => (format!("minAvailable: {}", text(min)), pods - number(min, pods)),
        (None, Some(max)) => (format!("maxUnavailable: {}", text(max)), number(max, pods)),
        (None, None) => return None,
    };
    Some(Budget {
        namespace: budget.namespace().unwrap_or_default(),
        name: budget.name_any(),
        constraint,
        pods,
        // At least the number that the API server allows at the moment.
        max_disruptions: max_disruptions.max(allowed),
    })
}

/// Returns the number of pods. Percentages are rounded up, as in the disruption controller.
fn number(value: &IntOrString, pods: i32) -> i32 {
    match value {
        IntOrString::Int(number) => *number,
        IntOrString::String(text) => {
            let percent = text.trim_end_matches('%').parse().unwrap_or(0);
            let pods = i64::from(pods).saturating_mul(percent);
            i32::try_from((pods + 99) / 100).unwrap_or(i32::MAX)
        }
    }
}

fn text(value: &IntOrString) -> String {
    match value {
        IntOrString::Int(number) => number.to_string(),
        IntOrString::String(text) => text.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn max_disruptions(spec: &Value, pods: i32, allowed: i32) -> Option<(String, i32)> {
        let budget = serde_json::from_value(json!({
            "metadata": {"namespace": "shop", "name": "cart"},
            "spec": spec,
            "status": {
                "expectedPods": pods, "disruptionsAllowed": allowed, "currentHealthy": pods, "desiredHealthy": pods,
            },
        }));
        to_budget(&budget.unwrap()).map(|budget| (budget.constraint, budget.max_disruptions))
    }

    #[test]
    fn budget_allows_disruptions_of_spare_pods() {
        let expected = |constraint: &str, count: i32| Some((constraint.to_owned(), count));
        assert_eq!(max_disruptions(&json!({"minAvailable": 2}), 2, 0), expected("minAvailable: 2", 0));
        assert_eq!(max_disruptions(&json!({"minAvailable": 2}), 3, 0), expected("minAvailable: 2", 1));
        assert_eq!(
            max_disruptions(&json!({"minAvailable": "100%"}), 3, 0),
            expected("minAvailable: 100%", 0)
        );
        assert_eq!(max_disruptions(&json!({"minAvailable": "50%"}), 3, 0), expected("minAvailable: 50%", 1));
        assert_eq!(max_disruptions(&json!({"maxUnavailable": 0}), 3, 0), expected("maxUnavailable: 0", 0));
        assert_eq!(
            max_disruptions(&json!({"maxUnavailable": "1%"}), 3, 0),
            expected("maxUnavailable: 1%", 1)
        );
        assert_eq!(max_disruptions(&json!({"minAvailable": 3}), 2, 1), expected("minAvailable: 3", 1));
        assert_eq!(max_disruptions(&json!({}), 2, 0), None);
    }
}
