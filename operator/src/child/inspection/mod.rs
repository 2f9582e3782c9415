//! Collects what can block an upgrade. It changes nothing.

mod budgets;
mod custom_kinds;
mod dns;
mod metrics;
mod pods;
mod secrets;
mod webhooks;

use std::time::Duration;

use http::Request;
use kube::Client;
use seedbed_crds::RequestCounts;
use seedbed_planner::Observed;
use seedbed_planner::upgrade::preflight::{ClusterInspection, ControlPlanePod, RefusedSecret};

use crate::child::{ChildClusterError, ClusterKey};
use crate::kube_ext::client::RequestTimeout;

/// Timeout of each part of the inspection, including all pages of a list. The metrics of an API server have
/// several megabytes, and an API server on an emulated processor needs tens of seconds to write them.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Inspects all parts concurrently.
pub(super) async fn inspect(client: &Client, cluster: &ClusterKey) -> ClusterInspection {
    let (pods, metrics, dns_image, custom_kinds, webhooks, budgets) = futures::join!(
        control_plane_pods(client, cluster),
        with_timeout(cluster, "read /metrics", api_metrics(client)),
        with_timeout(cluster, "read the image of CoreDNS", dns::image(client)),
        with_timeout(cluster, "list CustomResourceDefinitions", custom_kinds::list_unserved(client)),
        with_timeout(cluster, "list webhooks", webhooks::list_required(client)),
        with_timeout(cluster, "list PodDisruptionBudgets", budgets::list(client)),
    );
    let (deprecated_requests, gates) = match metrics {
        Observed::Known(metrics) => (Observed::Known(metrics.deprecated_requests), metrics.gates),
        Observed::Unknown(why) => (Observed::Unknown(why.clone()), Observed::Unknown(why)),
    };
    ClusterInspection { pods, deprecated_requests, gates, dns_image, custom_kinds, webhooks, budgets }
}

pub(super) async fn control_plane_pods(
    client: &Client,
    cluster: &ClusterKey,
) -> Observed<Vec<ControlPlanePod>> {
    with_timeout(cluster, "list the control plane's pods", pods::list(client)).await
}

pub(super) async fn refused_secrets(client: &Client, cluster: &ClusterKey) -> Observed<Vec<RefusedSecret>> {
    with_timeout(cluster, "update each Secret with a dry run", secrets::list_refused(client)).await
}

/// Returns the number of requests that the API server has handled since it started.
pub(super) async fn request_counts(client: &Client, cluster: &ClusterKey) -> Observed<RequestCounts> {
    match with_timeout(cluster, "read /metrics", metrics_text(client)).await {
        Observed::Known(text) => metrics::request_counts(&text),
        Observed::Unknown(why) => Observed::Unknown(why),
    }
}

async fn api_metrics(client: &Client) -> Result<metrics::ApiMetrics, kube::Error> {
    Ok(metrics::parse(&metrics_text(client).await?))
}

async fn metrics_text(client: &Client) -> Result<String, kube::Error> {
    let request = Request::get("/metrics")
        .extension(RequestTimeout(TIMEOUT))
        .body(Vec::new())
        .map_err(kube::Error::HttpError)?;
    client.request_text(request).await
}

/// Returns the result of `work`, or an unknown observation if it fails or times out.
async fn with_timeout<T>(
    cluster: &ClusterKey,
    operation: &str,
    work: impl Future<Output = Result<T, kube::Error>>,
) -> Observed<T> {
    match tokio::time::timeout(TIMEOUT, work).await {
        Ok(Ok(value)) => Observed::Known(value),
        Ok(Err(error)) => Observed::unknown(ChildClusterError::new(cluster, operation, &error).to_string()),
        Err(_) => Observed::unknown(format!(
            "cluster {cluster}: {operation}: not complete after {} s",
            TIMEOUT.as_secs()
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use serde_json::{Value, json};

    use super::*;
    use crate::testing::{ReceivedRequest, client, error_response};

    fn key() -> ClusterKey {
        ClusterKey { namespace: "default".into(), name: "demo".into() }
    }

    fn list(items: &Value) -> (u16, Value) {
        (200, json!({"metadata": {}, "items": items}))
    }

    #[tokio::test(start_paused = true)]
    async fn failed_part_does_not_affect_others() {
        let methods = Arc::new(Mutex::new(Vec::new()));
        let recorded = methods.clone();
        let client = client(move |request: ReceivedRequest| {
            recorded.lock().unwrap().push(request.method.clone());
            let forbidden = request.path.ends_with("/poddisruptionbudgets");
            std::future::ready(if forbidden {
                error_response(403, "Forbidden", "not for you")
            } else {
                list(&json!([]))
            })
        });
        let inspection = Box::pin(inspect(&client, &key())).await;
        assert_eq!(inspection.pods, Observed::Known(Vec::new()));
        assert_eq!(inspection.webhooks, Observed::Known(Vec::new()));
        let Observed::Unknown(why) = &inspection.budgets else {
            panic!("{inspection:?}");
        };
        assert!(why.contains("list PodDisruptionBudgets") && why.contains("not for you"), "{why}");
        let Observed::Unknown(why) = &inspection.gates else {
            panic!("{inspection:?}");
        };
        assert!(why.contains("kubernetes_feature_enabled"), "{why}");
        let methods = methods.lock().unwrap();
        assert!(methods.iter().all(|method| method == "GET"), "{methods:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn all_pages_of_a_list_are_read() {
        let client = client(|request: ReceivedRequest| {
            assert!(request.query.contains("limit="), "{}", request.query);
            let pod = |name: &str| json!([{"metadata": {"name": name}}]);
            std::future::ready(if request.query.contains("continue=more") {
                list(&pod("b"))
            } else {
                (200, json!({"metadata": {"continue": "more"}, "items": pod("a")}))
            })
        });
        let pods = pods::list(&client).await.unwrap();
        let names: Vec<_> = pods.iter().map(|pod| pod.name.as_str()).collect();
        assert_eq!(names, ["a", "b"]);
    }

    #[tokio::test(start_paused = true)]
    async fn inspection_times_out_without_a_response() {
        let client = client(|_| std::future::pending());
        let inspection = Box::pin(inspect(&client, &key())).await;
        let Observed::Unknown(why) = &inspection.pods else {
            panic!("{inspection:?}");
        };
        assert!(why.contains("not complete after 60 s"), "{why}");
    }
}
