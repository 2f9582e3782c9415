//! The add-ons `acme` and `cert-manager`.

use serde_json::json;

use super::steps::{create, curl, deploy, wait_for_addons};
use crate::harness::Computer;
use crate::terminal::{Terminal, ensure};
use crate::versions;

pub fn ingress_gets_its_certificate(computer: &mut Computer) {
    let t = &computer.terminal;
    t.seedbed("addon load acme cert-manager").run();
    t.seedbed("release add").arg(versions::previous()).run();
    let addons = ["acme", "metallb", "traefik", "cert-manager"].map(|name| json!({"name": name}));
    create(t, &json!({"version": versions::previous(), "addons": addons}), 0);
    wait_for_addons(t, "dev");
    deploy(t, "dev", "web", "dev-cp-0");
    t.child("dev", "expose deployment web --port 80").run();
    request(t, "dev", "web");
    let log = t.child("dev", "--namespace acme logs deployment/pebble --container pebble");
    t.check(
        "Pebble has fetched the challenge",
        log.prints("*http://web.dev.default.seedbed.test:80/.well-known/acme-challenge/*set VALID*"),
    );

    let before = authorities(t, "dev");
    t.on_node("dev-cp-0", "sh -c").arg(KILL_PEBBLE).run();
    t.wait_for(120, "a restarted Pebble publishes its new CA", || {
        ensure(authorities(t, "dev") != before, "the old one")
    });
    t.child("dev", "--namespace acme wait --for=condition=Ready pods --all").run();
    request(t, "dev", "second");
    is_trusted(t, "dev", "web");

    t.seedbed("snapshot create dev good").run();
    t.seedbed("cluster hibernate dev").run();
    t.seedbed("cluster clone snapshot/good try").run();
    wait_for_addons(t, "try");
    is_trusted(t, "try", "web");
    t.seedbed("upgrade start try --soak 5s --version").arg(versions::default()).run();
    wait_for_addons(t, "try");
    request(t, "try", "third");
    is_trusted(t, "try", "web");
}

const KILL_PEBBLE: &str = r#"ctr -n k8s.io tasks kill --signal SIGKILL "$(ctr -n k8s.io containers ls -q 'labels."io.kubernetes.container.name"==pebble')""#;

fn request(t: &Terminal, cluster: &str, name: &str) {
    t.child(
        cluster,
        &format!("create ingress {name} --annotation cert-manager.io/cluster-issuer=acme --rule"),
    )
    .arg(format!("{name}.{cluster}.default.seedbed.test/*=web:80,tls={name}-tls"))
    .run();
    is_trusted(t, cluster, name);
}

fn authorities(t: &Terminal, cluster: &str) -> String {
    t.child(cluster, "--namespace acme get configmap acme-ca").field(r"{.data.ca\.crt}").text()
}

fn is_trusted(t: &Terminal, cluster: &str, name: &str) {
    t.wait_for(240, &format!("the Ingress {name} of {cluster} has a certificate from Pebble"), || {
        let file = t.write("acme-ca.crt", authorities(t, cluster));
        curl(t, &format!("https://{name}.{cluster}.default.seedbed.test"))
            .arg("--cacert")
            .arg(file)
            .prints("web")
    });
}
