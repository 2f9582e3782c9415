//! Webhooks whose outage makes requests fail, and whether they have a ready endpoint.

use std::collections::BTreeMap;

use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, RuleWithOperations, ValidatingWebhookConfiguration, WebhookClientConfig,
};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::ListParams;
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_planner::Observed;
use seedbed_planner::upgrade::preflight::{ServiceName, Webhook};

use crate::kube_ext::list::for_each;
use crate::kube_ext::response::api_message;

/// Label of `EndpointSlice`s with the name of their Service.
const SERVICE_LABEL: &str = "kubernetes.io/service-name";
/// API groups that kubeadm, kubelets and drained pods write to during an upgrade.
const UPGRADE_GROUPS: [&str; 5] = ["*", "", "apps", "coordination.k8s.io", "rbac.authorization.k8s.io"];

/// The common fields of validating and mutating webhooks.
struct Entry<'a> {
    name: &'a str,
    failure_policy: Option<&'a str>,
    client: &'a WebhookClientConfig,
    rules: Option<&'a Vec<RuleWithOperations>>,
}

/// Adds the webhooks of all configurations of this kind. A macro, because the two kinds have different types
/// with the same fields.
macro_rules! add_webhooks {
    ($kind:ty, $client:expr, $webhooks:expr) => {
        for_each(&Api::<$kind>::all($client.clone()), ListParams::default(), |object| {
            let configuration = format!("{} {}", <$kind>::kind(&()), object.name_any());
            $webhooks.extend(object.webhooks.iter().flatten().filter_map(|w| {
                let entry = Entry {
                    name: &w.name,
                    failure_policy: w.failure_policy.as_deref(),
                    client: &w.client_config,
                    rules: w.rules.as_ref(),
                };
                webhook(&configuration, &entry)
            }));
        })
        .await?
    };
}

pub(super) async fn list_required(client: &Client) -> Result<Vec<Webhook>, kube::Error> {
    let mut webhooks = Vec::new();
    add_webhooks!(ValidatingWebhookConfiguration, client, webhooks);
    add_webhooks!(MutatingWebhookConfiguration, client, webhooks);
    check_endpoints(client, &mut webhooks).await;
    Ok(webhooks)
}

/// Returns none if requests succeed without the webhook, or if the webhook has a URL instead of a Service,
/// because a URL cannot be checked from here.
fn webhook(configuration: &str, entry: &Entry<'_>) -> Option<Webhook> {
    if entry.failure_policy.is_some_and(|policy| policy != "Fail") {
        return None;
    }
    let service = entry.client.service.as_ref()?;
    let groups = entry.rules.into_iter().flatten();
    let groups = groups.flat_map(|rule| rule.api_groups.iter().flatten());
    let mut groups = groups.map(String::as_str);
    Some(Webhook {
        configuration: configuration.to_owned(),
        name: entry.name.to_owned(),
        service: ServiceName { namespace: service.namespace.clone(), name: service.name.clone() },
        affects_upgrade: groups.any(|group| UPGRADE_GROUPS.contains(&group)),
        has_endpoint: Observed::NOT_READ,
    })
}

/// Sets `has_endpoint` of all webhooks. Checks each Service once.
async fn check_endpoints(client: &Client, webhooks: &mut [Webhook]) {
    let mut known: BTreeMap<ServiceName, Observed<bool>> = BTreeMap::new();
    for webhook in webhooks {
        if !known.contains_key(&webhook.service) {
            let found = has_endpoint(client, &webhook.service).await;
            known.insert(webhook.service.clone(), found);
        }
        if let Some(found) = known.get(&webhook.service) {
            webhook.has_endpoint = found.clone();
        }
    }
}

async fn has_endpoint(client: &Client, service: &ServiceName) -> Observed<bool> {
    let api = Api::<EndpointSlice>::namespaced(client.clone(), &service.namespace);
    let params = ListParams::default().labels(&format!("{SERVICE_LABEL}={}", service.name));
    let mut found = false;
    let result = for_each(&api, params, |slice| found |= is_ready(&slice)).await;
    match result {
        Ok(()) => Observed::Known(found),
        Err(error) => Observed::unknown(api_message(&error)),
    }
}

/// Returns true if an endpoint is ready. An endpoint without this condition counts as ready.
fn is_ready(slice: &EndpointSlice) -> bool {
    slice.endpoints.iter().any(|endpoint| {
        let conditions = endpoint.conditions.as_ref();
        conditions.and_then(|c| c.ready).unwrap_or(true)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::{ReceivedRequest, client};

    fn configuration(name: &str, policy: &str, groups: &[&str], to: &Value) -> Value {
        json!({"metadata": {"name": name}, "webhooks": [{
            "name": format!("{name}.example.com"), "failurePolicy": policy, "clientConfig": to, "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            "rules": [{"apiGroups": groups, "apiVersions": ["*"], "operations": ["*"], "resources": ["*"]}],
        }]})
    }

    fn service(name: &str) -> Value {
        json!({"service": {"namespace": "hooks", "name": name}})
    }

    fn slice(ready: &Value) -> Value {
        let endpoint = json!({"addresses": ["10.0.0.1"], "conditions": {"ready": ready}});
        json!({"metadata": {"name": "s"}, "addressType": "IPv4", "endpoints": [endpoint]})
    }

    #[tokio::test]
    async fn required_webhooks_are_listed_with_their_endpoints() {
        let validating = json!([
            configuration("up", "Fail", &[""], &service("up")),
            configuration("down", "Fail", &["example.com"], &service("down")),
            configuration("lenient", "Ignore", &[""], &service("down")),
            configuration("elsewhere", "Fail", &[""], &json!({"url": "https://hook.example.com"})),
        ]);
        let mutating = json!([configuration("mutating", "Fail", &["*"], &service("down"))]);
        let client = client(move |request: ReceivedRequest| {
            let items = match request.path.rsplit('/').next().unwrap_or_default() {
                "validatingwebhookconfigurations" => validating.clone(),
                "mutatingwebhookconfigurations" => mutating.clone(),
                _ if request.query.contains("service-name%3Dup") => {
                    json!([slice(&json!(false)), slice(&Value::Null)])
                }
                _ => json!([slice(&json!(false))]),
            };
            std::future::ready((200, json!({"metadata": {}, "items": items})))
        });
        let webhooks = list_required(&client).await.unwrap();
        let found: Vec<_> = webhooks
            .iter()
            .map(|w| (w.configuration.as_str(), w.affects_upgrade, w.has_endpoint.clone()))
            .collect();
        assert_eq!(
            found,
            [
                ("ValidatingWebhookConfiguration up", true, Observed::Known(true)),
                ("ValidatingWebhookConfiguration down", false, Observed::Known(false)),
                ("MutatingWebhookConfiguration mutating", true, Observed::Known(false)),
            ]
        );
    }
}
