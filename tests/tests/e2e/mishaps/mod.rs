//! Everyday mistakes in a cluster of one container machine, and what the operator and the plugin say about them.

mod pods;
mod services;

use crate::harness::Computer;
use crate::terminal::{CommandLine, Terminal, ensure, like};

pub fn are_explained(computer: &mut Computer) {
    let t = &computer.terminal;
    missing_installer_is_named(t);
    pods::do_not_delay_hibernation(t);
    services::issuer_is_reported(t);
    services::fixed_addresses_are_checked_and_cloned(t);
    last_control_plane_node_is_replaced(t);
}

pub fn sealed_secret_blocks_encryption(computer: &mut Computer) {
    let t = &computer.terminal;
    t.seedbed("cluster create dev --no-default-addons").run();
    t.child("dev", "create secret generic sealed").run();
    t.child("dev", "apply --filename -").input(include_str!("seal.yaml")).run();
    t.wait_for(30, "the policy rejects updates", || {
        t.child("dev", "label secret sealed --dry-run=server a=b").refuses("*")
    });
    let plan = t.seedbed("upgrade plan dev --patch").arg("spec: {apiServer: {encryptionAtRest: {}}}");
    t.check("the plan of an encryption names the Secret", plan.refuses("*Secret default/sealed*'seal'*"));
    t.child("dev", "delete validatingadmissionpolicybinding seal").run();
    t.wait_for(30, "without the policy, the plan succeeds", || plan.output());
}

/// Creates the cluster `dev` in an instance that does not have the images of add-ons yet.
fn missing_installer_is_named(t: &Terminal) {
    t.seedbed("cluster create dev --no-default-addons").run();
    t.edit("devcluster dev", "{upgrade: {soak: 1s}, addons: [{name: metallb}, {name: traefik}]}").run();
    t.wait_for(120, "add-ons name their common problem once", || {
        let found = condition(t, "AddonsReady").output()?;
        like(
            &found,
            "False InstallingAddons installing metallb, traefik: Job *; \
             the add-on installer image *: run `kubectl seedbed up` to load it",
        )?;
        ensure(found.matches(';').count() == 1, &found)
    });
    t.up("--no-sample").run();
    t.seedbed("addon load metallb traefik").run();
    t.wait_for(600, "the remedy installs them", || condition(t, "AddonsReady").prints("True *"));
}

/// Expects that the cluster has an OIDC issuer behind its Ingress.
fn last_control_plane_node_is_replaced(t: &Terminal) {
    t.child("dev", "create configmap precious").run();
    t.seed("delete devmachine dev-cp-0 --wait=false").run();
    t.wait_for(30, "the cluster says why the machine stays", || {
        condition(t, "Ready").prints("False WaitingForReplacement *dev-cp-1*")
    });
    t.seed("wait --for delete devmachine/dev-cp-0 --timeout 10m").run();
    t.wait_for(300, "the cluster is Ready with another control plane node", || {
        condition(t, "Ready").prints("True *")
    });
    t.check("it has its objects", t.child("dev", "get configmap precious").output());
    // The drain has evicted the issuer's pod. Only an API server that trusts the Ingress gets its response.
    t.wait_for(300, "the new API server trusts the Ingress", || {
        let found = condition(t, "OIDCReady").output()?;
        like(&found, "False *: 404 *").or_else(|_| like(&found, "False *: 503 *"))
    });
}

fn condition(t: &Terminal, type_: &str) -> CommandLine {
    t.seed("get devcluster dev").condition(type_)
}
