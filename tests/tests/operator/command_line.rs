//! The kubectl plugin as a client of a seed cluster that it knows only from a kubeconfig.

use std::process::Command;

use seedbed_tests::fixtures::{cluster, namespace_with_host, wait_until_capacity_blocked};
use seedbed_tests::{Case, TestContext, eventually, run_command};

/// Returns the case of this module.
pub fn case() -> Case {
    Case::new("command line: works with kubectl's flags, and without an instance", works_with_any_seed)
}

async fn works_with_any_seed(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "remote", "10.228.0.0/16").await;
    objects.create(cluster("a", "remote")).await.unwrap();
    wait_until_capacity_blocked(&objects, "a").await;
    let file = ctx.env.instance().dir().join("remote.kubeconfig");
    let kubeconfig = std::fs::read_to_string(ctx.env.instance().admin_kubeconfig()).unwrap();
    std::fs::write(&file, kubeconfig).unwrap();
    let plugin = |line: &str| {
        let mut plugin = Command::new(&ctx.env.programs.supervisor);
        // Without a PATH, it finds neither kubectl nor sudo.
        run_command(
            plugin
                .env_clear()
                .env("SEEDBED_STATE", "/nowhere")
                .env("KUBECONFIG", &file)
                .args(line.split(' ')),
        )
    };
    assert!(plugin("status --context seed -n remote").unwrap().contains("devcluster/a "));
    assert!(!plugin("status --context seed -n default").unwrap().contains("devcluster/a "));
    assert!(plugin("check a --context typo").unwrap_err().contains("typo"));
    assert!(plugin("approve next -n remote").unwrap_err().contains(r#""next" not found"#));

    // The namespace of the context is the default.
    ctx.env
        .kubectl(&[
            "--kubeconfig",
            file.to_str().unwrap(),
            "config",
            "set-context",
            "seed",
            "--namespace=remote",
        ])
        .unwrap();
    assert_eq!(plugin("check a").unwrap(), "remote/a: not checked, because its control plane is not ready\n");
    eventually("the machine is halted", async || plugin("node halt a-cp-0")).await;
    assert_eq!(objects.get("DevMachine", "a-cp-0").await["spec"]["powerState"], "Halted");
    objects.delete("DevCluster", "a").await;
    objects.wait_until_deleted(seedbed_tests::TIMEOUT, "DevCluster", "a").await;
}
