//! New clusters for test runs: from a config file, and from a pool whose members hibernate.

use super::is_deleted;
use crate::harness::Computer;
use crate::terminal::{Terminal, ensure};

const KIND_CONFIG: &str = "{kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4, nodes: [{role: control-plane, labels: {from: file}}]}\n";

/// The other steps fill the minutes in which the cluster of the killed run expires.
pub fn killed_run_expires_and_claim_wakes_a_member(computer: &mut Computer) {
    let t = &computer.terminal;
    let abandoned = kill_a_run(t);
    run_with_config_file(t);
    claim_wakes_a_member(t);
    t.wait_for(600, "the cluster of the killed run expires", || is_deleted(t, &abandoned));

    t.seedbed("down --yes").run();
    t.check(
        "`down` removes an instance that has a pool",
        ensure(!t.instance().dir().exists(), t.instance().dir()),
    );
}

/// Returns the name of the run's cluster.
fn kill_a_run(t: &Terminal) -> String {
    let run = t.seedbed("cluster run --no-default-addons --memory 2Gi -- sh -c").env("TMPDIR", t.files());
    let (_, screen) = run.arg(r#"echo "$SEEDBED_CLUSTER" >killed; kill -9 $PPID"#).outcome();
    let cluster = t.check("the command of a run starts", t.read("killed").map_err(|_| screen));
    t.check(
        "the cluster of the killed run is left with an expiry, and without a warning",
        t.seed("get devcluster")
            .arg(&cluster)
            .field("{.status.expiresAt},{.status.expiryWarnedAt},{.metadata.deletionTimestamp}")
            .prints("2*Z,,"),
    );
    cluster
}

fn run_with_config_file(t: &Terminal) {
    t.write("kind.yaml", KIND_CONFIG);
    // Only KUBECONFIG selects the instance, and the run replaces that variable.
    let mut plain = t.clone();
    plain.unset("SEEDBED_INSTANCE");
    plain.unset("SEEDBED_STATE");
    let script = r#"echo "$SEEDBED_CLUSTER" >from-file
        kubectl get nodes --selector from=file --output name
        kubectl get storageclasses --output name
        kubectl seedbed image list --cluster "$SEEDBED_CLUSTER""#;
    let run =
        plain.seedbed("cluster run --config kind.yaml --no-default-addons --addon local-path-provisioner");
    t.check(
        "the command has the node of the file, the add-on, and the plugin",
        run.words("--memory 2Gi -- sh -ec").arg(script).prints("node/run-*\nstorageclass.*\nNAME*"),
    );
    let cluster = t.read("from-file").unwrap();
    t.wait_for(300, "its cluster is deleted", || is_deleted(t, &cluster));
}

fn claim_wakes_a_member(t: &Terminal) {
    t.seedbed("pool create sleepy --no-default-addons --memory 2Gi --running 0 --max-size 1").run();
    let member = t.seed("get devclusters --selector seedbed.dev/cluster-pool=sleepy");
    t.check(
        "the member hibernates",
        member.clone().field("{.items[*].status.hibernation.stage}").prints("Hibernated"),
    );
    let name = member.field("{.items[*].metadata.name}").text();
    t.check(
        "a claim wakes that member",
        t.seedbed("cluster run --pool sleepy -- kubectl get nodes --no-headers")
            .prints(&format!("{name}-cp-0 * Ready *")),
    );
}
