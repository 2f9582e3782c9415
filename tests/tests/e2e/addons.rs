//! Add-ons of the sample: load balancers, volumes and Ingresses.

use std::time::{Duration, Instant};

use seedbed_crds::BuiltInAddon;
use seedbed_tests::objects::{condition, describe_conditions};
use seedbed_tests::{Objects, TestContext, run_command};
use serde_json::json;

use super::environment::{
    CHANGE_TIMEOUT, CLUSTER, CONTROL_PLANE, child_cluster, hosts_file, machine_command, make_up,
    print_progress, seed_objects, wait_for,
};
use super::workloads::{SERVER, busybox_image, containers, users_kubectl};

/// Emulated machines install the four default add-ons one at a time.
const INSTALLATION_TIMEOUT: Duration = Duration::from_mins(45);

/// A Service must get an address that this machine reaches, and serve a file from a volume,
/// also by name over HTTPS.
pub async fn load_balancer_volume_and_ingress_work(ctx: TestContext) {
    // It gives the instance a hosts file.
    run_command(&mut make_up(&ctx)).unwrap();
    let child = child_cluster(&ctx, CLUSTER).await;
    assert_probes_allow_slow_cpus(&child).await;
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
    let created = Instant::now();
    let address = create_load_balancer(&ctx, &child, "web").await;
    print_progress(&format!("{address} after {} ms", created.elapsed().as_millis()));
    wait_for_web_server(&ctx, &address).await;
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

/// A probe that restarts an add-on again and again on an emulated CPU does no harm on other machines, so only its values show it.
async fn assert_probes_allow_slow_cpus(child: &Objects) {
    for addon in BuiltInAddon::DEFAULTS.map(BuiltInAddon::name) {
        let pods = Objects::new(child.client.clone(), addon).list("Pod", "").await;
        let containers = pods.iter().flat_map(|pod| pod["spec"]["containers"].as_array().unwrap());
        let probes: Vec<_> = containers.filter_map(|container| container.get("livenessProbe")).collect();
        assert!(!probes.is_empty(), "{addon} has no liveness probe");
        for probe in probes {
            let number = |field: &str| probe[field].as_u64().unwrap();
            assert!(number("timeoutSeconds") >= 10, "{addon}: {probe}");
            assert!(number("periodSeconds") * number("failureThreshold") >= 300, "{addon}: {probe}");
        }
    }
}

/// Installs a manifest with text that Helm and the kubelet could mistake for variables, and removes it again.
pub async fn manifest_is_installed_and_removed(ctx: TestContext) {
    let seed = seed_objects(&ctx);
    let child = child_cluster(&ctx, CLUSTER).await;
    let before = seed.get("DevCluster", CLUSTER).await["spec"]["addons"].as_array().unwrap().clone();
    let data = json!({"text": "{{ .Values }} $$ $(VALUES)"});
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "own"}, "data": data});
    let addon = json!({"name": "own", "namespace": "default", "manifest": object.to_string()});
    for (addons, expected) in [([&before[..], &[addon]].concat(), Some(data)), (before, None)] {
        seed.patch("DevCluster", CLUSTER, &json!({"spec": {"addons": addons}})).await.unwrap();
        wait_for_addons(&ctx).await;
        assert_eq!(child.find("ConfigMap", "own").await.map(|found| found["data"].clone()), expected);
    }
}

pub async fn wait_for_addons(ctx: &TestContext) {
    wait_for(ctx, INSTALLATION_TIMEOUT, "the add-ons are installed", async || {
        let cluster = seed_objects(ctx).get("DevCluster", CLUSTER).await;
        match condition(&cluster, "AddonsReady") {
            Some(ready)
                if ready.status == "True"
                    && cluster["metadata"]["generation"] == ready.observed_generation =>
            {
                Ok(())
            }
            _ => Err(describe_conditions(&cluster)),
        }
    })
    .await;
}

/// Creates a Service for the pod `web`, and returns its address.
async fn create_load_balancer(ctx: &TestContext, child: &Objects, name: &str) -> String {
    let service = json!({
        "kind": "Service", "metadata": {"name": name, "labels": {"app": "web"}},
        "spec": {
            "type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}],
        },
    });
    child.create(service).await.unwrap();
    wait_for(ctx, CHANGE_TIMEOUT, "the Service has an address", async || {
        let status = child.get("Service", name).await["status"].clone();
        let address = status["loadBalancer"]["ingress"][0]["ip"].as_str().map(str::to_owned);
        address.ok_or_else(|| status.to_string())
    })
    .await
}

/// Waits until this machine reaches the pod `web` at the address.
pub async fn wait_for_web_server(ctx: &TestContext, address: &str) {
    let url = format!("http://{address}/");
    wait_for(ctx, CHANGE_TIMEOUT, &format!("this machine reaches {url}"), async || {
        let answer = run_command(machine_command("curl").args(["--silent", "--max-time", "5", &url]));
        answer.and_then(|text| if text.trim() == "web" { Ok(()) } else { Err(text) })
    })
    .await;
}

/// Runs the pod `web` on the control plane, and returns the address of a load balancer for which this node answers.
pub async fn load_balancer_on(ctx: &TestContext, node: &str) -> String {
    let child = child_cluster(ctx, CLUSTER).await;
    let pod = json!({
        "kind": "Pod", "metadata": {"name": "web", "labels": {"app": "web"}},
        "spec": {
            "containers": containers(&busybox_image(&child).await, SERVER), "nodeName": CONTROL_PLANE,
            "terminationGracePeriodSeconds": 1,
        },
    });
    child.create(pod).await.unwrap();
    // MetalLB chooses the node by a hash of its name and the address.
    let mut addresses = Vec::new();
    for number in 0..16 {
        addresses.push(create_load_balancer(ctx, &child, &format!("web-{number}")).await);
    }
    let services = format!("--output=jsonpath={{.items[?(@.status.node=='{node}')].status.serviceName}}");
    let address = wait_for(ctx, CHANGE_TIMEOUT, &format!("{node} answers for a Service"), async || {
        let names = run_command(users_kubectl(ctx).args(["get", "servicel2statuses", "-A", &services]))?;
        let number =
            names.split_whitespace().find_map(|name| name.strip_prefix("web-")?.parse::<usize>().ok());
        number.map(|number| addresses[number].clone()).ok_or(names)
    })
    .await;
    wait_for_web_server(ctx, &address).await;
    address
}

/// Deletes what [`load_balancer_on`] created.
pub fn delete_load_balancers(ctx: &TestContext) {
    run_command(users_kubectl(ctx).args(["delete", "services,pods", "--selector=app=web"])).unwrap();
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
    let url = format!("https://{host}/");
    wait_for(ctx, CHANGE_TIMEOUT, &format!("{url} answers"), async || {
        let mut curl = ctx.env.plugin("run");
        curl.args(["curl", "--silent", "--show-error", "--max-time", "5", &url]);
        run_command(&mut curl).and_then(|text| if text.trim() == "web" { Ok(()) } else { Err(text) })
    })
    .await;
    wait_for(ctx, CHANGE_TIMEOUT, "the hosts file has the Ingress and the nodes", async || {
        let names = std::fs::read_to_string(hosts_file(ctx)).unwrap();
        if names.contains(&format!(".205 {host} ")) && names.contains(CONTROL_PLANE) {
            Ok(())
        } else {
            Err(names)
        }
    })
    .await;
}
