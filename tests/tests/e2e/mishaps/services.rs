//! Mistakes with Ingresses and load balancers, in the cluster `dev` with the add-ons `traefik` and `metallb`.

use serde_json::json;

use super::{condition, pods};
use crate::terminal::Terminal;

const ISSUER_HOST: &str = "login.dev.default.seedbed.test";

/// Gives the API server an OIDC issuer that does not run yet, and then starts the issuer in the cluster.
pub fn issuer_is_reported(t: &Terminal) {
    let issuer = format!("https://{ISSUER_HOST}");
    let spec = json!({"apiServer": {"oidc": [{"issuerURL": issuer, "audiences": ["dev"]}]}});
    t.edit("devcluster dev", &spec.to_string()).run();
    t.wait_for(600, "an issuer that does not run is reported", || {
        condition(t, "OIDCReady").prints(&format!("False IssuerUnavailable *{issuer}: 404 *"))
    });

    let discovery = json!({"issuer": issuer, "jwks_uri": format!("{issuer}/keys")});
    let server = [
        "cd /tmp",
        "busybox mkdir -p .well-known",
        r#"echo "$DISCOVERY" >.well-known/openid-configuration"#,
        r#"echo "{}" >keys"#,
        "exec busybox httpd -f -p 8080",
    ];
    pods::run(t, "login", 1)
        .args(["--env", &format!("DISCOVERY={discovery}")])
        .words("--command -- busybox sh -c")
        .arg(server.join(" && "))
        .run();
    t.child("dev", "expose pod login --port 8080").run();
    t.child("dev", "create ingress login --rule").arg(format!("{ISSUER_HOST}/*=login:8080,tls")).run();
    t.wait_for(180, "behind the cluster's Ingress, it is trusted", || {
        condition(t, "OIDCReady").prints("True *")
    });
}

pub fn fixed_addresses_are_checked_and_cloned(t: &Terminal) {
    let inside = fixed_address(t, "dev");
    for name in ["inside", "outside"] {
        t.child("dev", &format!("create service loadbalancer {name} --tcp 80")).run();
    }
    t.child("dev", &format!("annotate service inside metallb.io/loadBalancerIPs={inside}")).run();
    t.child("dev", "annotate service outside metallb.io/loadBalancerIPs=192.0.2.1").run();
    t.check(
        "check names an address outside of the range",
        t.seedbed("check dev").refuses("*Service default/outside*192.0.2.1*"),
    );
    t.child("dev", "delete service outside").run();

    t.seedbed("cluster hibernate dev").run();
    t.seedbed("cluster clone dev try").run();
    t.update_contexts();
    let moved = fixed_address(t, "try");
    t.wait_for(300, "a fixed address moves to the clone's range", || {
        t.child("try", "get service inside").field("{.status.loadBalancer.ingress[0].ip}").prints(&moved)
    });
    t.wait_for(300, "its add-ons are installed", || {
        t.seed("get devcluster try").condition("AddonsReady").prints("True *")
    });
    t.seedbed("cluster delete try").run();
    t.seedbed("cluster wake dev").run();
}

/// Returns an address that the cluster has for load balancers.
fn fixed_address(t: &Terminal, cluster: &str) -> String {
    let range = t.seed("get devcluster").arg(cluster).field("{.status.network.nodeCIDR}").text();
    format!("{}.240", range.rsplit_once('.').unwrap().0)
}
