//! Which addresses and names change in the objects of a clone, and which stay.

use serde_json::json;

use crate::terminal::Terminal;

const HOST: &str = "route.demo.default.seedbed.test";
pub const OBJECTS: &str = "service/fixed httproute/fixed";

fn address(t: &Terminal, cluster: &str) -> String {
    let range = t.seed("get devcluster").arg(cluster).field("{.status.network.nodeCIDR}").text();
    format!("{}.199", range.rsplit_once('.').unwrap().0)
}

pub fn create_objects(t: &Terminal) {
    let address = address(t, "demo");
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "fixed", "annotations": {"note": address}},
        "spec": {"externalIPs": [address], "ports": [{"port": 80}]},
    });
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"name": "fixed", "annotations": {"note": HOST}},
        "spec": {"hostnames": [HOST]},
    });
    t.child("demo", "create --filename -").input(format!("{service}{route}")).run();
}

pub fn check_clone(t: &Terminal) {
    let get = |fields| t.child("try", "get").words(OBJECTS).field(fields);
    t.check(
        "a Service and an HTTPRoute have the address and the name of the clone",
        get("{..externalIPs[0]} {..hostnames[0]}")
            .prints(&format!("{} route.try.default.seedbed.test", address(t, "try"))),
    );
    t.check(
        "their annotations are unchanged",
        get("{..note}").prints(&format!("{} {HOST}", address(t, "demo"))),
    );
}
