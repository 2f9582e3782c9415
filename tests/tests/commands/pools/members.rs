//! What the commands for clusters do with claimed and unclaimed members.

use std::{fs, process::Command};

use seedbed_tests::{TestContext, eventually, run_command};
use serde_json::json;

use super::{SMALL, User};

const UNCLAIMED: &str = "!seedbed.dev/claim";

/// Creates a claim, and returns the name of its cluster when the pool has begun to replace it.
async fn claim(user: &User, name: &str) -> String {
    let claim =
        json!({"kind": "ClusterClaim", "metadata": {"name": name}, "spec": {"poolRef": {"name": "ci"}}});
    user.objects.create(claim).await.unwrap();
    user.objects.wait_for_condition("ClusterClaim", name, "Ready", "True", &[]).await;
    eventually("the pool has created another member", async || {
        user.names("DevCluster", UNCLAIMED).await.pop().ok_or("none".to_owned())
    })
    .await;
    user.objects.get("ClusterClaim", name).await["status"]["cluster"].as_str().unwrap().to_owned()
}

pub async fn commands_respect_owners(ctx: TestContext) {
    let user = User::new(ctx, "members").await;
    user.run(&format!("pool create ci {SMALL} --workers 1"));
    let claimed = claim(&user, "mine").await;
    let unclaimed = user.names("DevCluster", UNCLAIMED).await.remove(0);
    user.objects.wait_for_condition("DevCluster", &unclaimed, "Ready", "True", &[]).await;

    let list = user.run("cluster list");
    for (name, owner) in [(&claimed, "clusterclaim/mine"), (&unclaimed, "clusterpool/ci")] {
        assert!(list.lines().any(|line| line.contains(name) && line.ends_with(owner)), "{list}");
    }
    assert!(user.run(&format!("cluster describe {claimed}")).contains("ClusterClaim mine has claimed"));
    assert_eq!(user.run("pool list -o name"), "clusterpool.seedbed.dev/ci\n");
    assert_eq!(user.run("complete -- cluster run -n members --pool c"), "ci\n");
    user.run("support-bundle --file all.tar");
    let mut tar = Command::new("tar");
    tar.current_dir(&user.dir).args([
        "-xOf",
        "all.tar",
        "--wildcards",
        "*/cluster-pools.json",
        "*/claims.json",
    ]);
    let bundle = run_command(&mut tar).unwrap();
    assert!(bundle.contains("\"nodePools\"") && bundle.contains("\"poolRef\""), "{bundle}");

    user.run("contexts");
    let config = fs::read_to_string(user.dir.join("config")).unwrap();
    assert!(config.contains(&claimed) && !config.contains(&unclaimed), "the contexts are wrong");

    let error = run_command(&mut user.command(&format!("cluster hibernate {unclaimed}"))).unwrap_err();
    assert!(error.contains("spec.running"), "{error}");
    let output = user.run("cluster delete --all");
    assert!(output.contains("1 unclaimed member of ClusterPool ci"), "{output}");
    assert_eq!(user.names("DevCluster", "").await, [unclaimed.as_str()]);
    assert_eq!(user.names("NodePool", "").await, [format!("{unclaimed}-workers")]);
    assert!(user.names("ClusterClaim", "").await.is_empty(), "the claim has outlasted its cluster");

    let kept = claim(&user, "second").await;
    assert!(
        user.run("pool delete ci")
            .contains(&format!("DevCluster {kept}, which belongs to ClusterClaim second"))
    );
    assert_eq!(user.names("DevCluster", "").await, [kept.as_str()]);
    user.run("cluster delete --all");
}
