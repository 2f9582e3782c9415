//! Add-ons of the sample: load balancers, volumes and Ingresses.

use std::time::{Duration, Instant};

use seedbed_tests::objects::{condition, describe_conditions};
use seedbed_tests::{Objects, TestContext, run_command};
use serde_json::json;

use super::environment::{
    CHANGE_TIMEOUT, CLUSTER, child_cluster, machine_command, print_progress, seed_objects, wait_for,
};
use super::workloads::{SERVER, busybox_image, containers, users_kubectl};

/// Waits for the add-ons. A Service must then get an address that this machine reaches, and serve a file from a volume,
/// also by name over HTTPS.
pub async fn load_balancer_volume_and_ingress_work(ctx: TestContext) {
    let seed = seed_objects(&ctx);
    wait_for(&ctx, CHANGE_TIMEOUT, "the add-ons are installed", async || {
        let cluster = seed.get("DevCluster", CLUSTER).await;
        match condition(&cluster, "AddonsReady") {
            Some(ready) if ready.status == "True" => Ok(()),
            _ => Err(describe_conditions(&cluster)),
        }
    })
    .await;
    let child = child_cluster(&ctx, CLUSTER).await;
    let claim = json!({
        "kind": "PersistentVolumeClaim", "metadata": {"name": "www"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Mi"}}},
    });
    child.create(claim).await.unwrap();
    let mut containers = containers(&busybox_image(&child).await, SERVER);
    containers[0]["volumeMounts"] = json!([{"name": "www", "mountPath": "/www"}]);
    let pod = json!({
        "kind": "Pod", "metadata": {"name": "web", "labels": {"app": "web"}},
        "spec": {
            "containers": containers, "terminationGracePeriodSeconds": 1,
            "volumes": [{"name": "www", "persistentVolumeClaim": {"claimName": "www"}}],
        },
    });
    child.create(pod).await.unwrap();
    let service = json!({
        "kind": "Service", "metadata": {"name": "web"},
        "spec": {
            "type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}],
        },
    });
    let created = Instant::now();
    child.create(service).await.unwrap();
    let address = wait_for(&ctx, CHANGE_TIMEOUT, "the Service has an address", async || {
        let status = child.get("Service", "web").await["status"].clone();
        let address = status["loadBalancer"]["ingress"][0]["ip"].as_str().map(str::to_owned);
        address.ok_or_else(|| status.to_string())
    })
    .await;
    print_progress(&format!("{address} after {} ms", created.elapsed().as_millis()));
    let url = format!("http://{address}/");
    wait_for(&ctx, CHANGE_TIMEOUT, &format!("this machine reaches {url}"), async || {
        let answer = run_command(machine_command("curl").args(["--silent", "--max-time", "5", &url]));
        answer.and_then(|text| if text.trim() == "web" { Ok(()) } else { Err(text) })
    })
    .await;
    ingress_has_name_and_certificate(&ctx, &child).await;
    wait_for(&ctx, CHANGE_TIMEOUT, "all nodes have metrics", async || {
        let nodes = run_command(users_kubectl(&ctx).args(["top", "nodes", "--no-headers"]))?;
        if nodes.lines().count() == 2 { Ok(()) } else { Err(nodes) }
    })
    .await;
    for (kind, name) in
        [("Ingress", "web"), ("Service", "web"), ("Pod", "web"), ("PersistentVolumeClaim", "www")]
    {
        child.delete(kind, name).await;
        child.wait_until_deleted(Duration::from_mins(5), kind, name).await;
    }
}

/// Creates an Ingress for the Service, as a user does. curl must trust its certificate in the environment of `make shell`.
async fn ingress_has_name_and_certificate(ctx: &TestContext, child: &Objects) {
    let host = "web.demo.default.seedbed.test";
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    let ingress = json!({
        "kind": "Ingress", "metadata": {"name": "web"},
        "spec": {
            "tls": [{"hosts": [host]}],
            "rules": [{"host": host, "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}}],
        },
    });
    child.create(ingress).await.unwrap();
    let (instance, settings) = (ctx.env.instance(), &ctx.env.seed_cluster.settings);
    let url = format!("https://{host}/");
    wait_for(ctx, CHANGE_TIMEOUT, &format!("{url} answers"), async || {
        let mut curl = instance.command(settings, "curl");
        curl.envs(instance.ca_environment(settings).unwrap());
        curl.args(["--silent", "--show-error", "--max-time", "5", &url]);
        run_command(&mut curl).and_then(|text| if text.trim() == "web" { Ok(()) } else { Err(text) })
    })
    .await;
}
