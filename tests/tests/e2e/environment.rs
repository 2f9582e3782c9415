//! The cluster of the end-to-end tests, and helpers to observe its machines.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kube::config::Kubeconfig;
use seedbed_instance::MachineType;
pub use seedbed_tests::machine_command;
use seedbed_tests::objects::{condition, describe_conditions};
use seedbed_tests::{
    OPERATOR_LOG_FILTER, Objects, POLL_INTERVAL, TestContext, poll_every, poll_until, repository_root,
    run_command,
};
use serde_json::{Value, json};

/// The cluster in the sample manifest.
pub const CLUSTER: &str = "demo";
pub const POOL: &str = "demo-workers";
pub const CONTROL_PLANE: &str = "demo-cp-0";
/// The machine of the cluster's first worker.
pub const WORKER: &str = "demo-workers-0";

/// The timeout for the creation of a cluster or a machine. An emulated machine takes five minutes on an idle computer
/// with two CPUs.
pub const CREATION_TIMEOUT: Duration = Duration::from_mins(30);
/// The timeout for pods, nodes and objects that only have to start or be deleted. That takes a minute or two, and
/// several times as long on a busy host.
pub const CHANGE_TIMEOUT: Duration = Duration::from_mins(25);
/// Emulated machines use all CPUs, so each request slows down what the case waits for.
const EMULATED_POLL_INTERVAL: Duration = Duration::from_secs(3);

/// Returns the path of the manifest that users apply.
pub fn sample_manifest() -> PathBuf {
    repository_root().join("config/samples/devcluster.yaml")
}

/// Returns the file that gets the names of nodes and Ingresses instead of the machine's `/etc/hosts`.
pub fn hosts_file(ctx: &TestContext) -> PathBuf {
    ctx.env.instance().dir().join("hosts")
}

/// Returns the command of `make up RELEASES=VERSION`. It finds the operator as the environment has started it.
pub fn make_up(ctx: &TestContext) -> Command {
    std::fs::File::options().create(true).append(true).open(hosts_file(ctx)).unwrap();
    let mut up = ctx.env.plugin("up");
    up.arg("--hosts-file").arg(hosts_file(ctx));
    up.args(["--no-addons", "--release", &crate::versions::default()]).env("RUST_LOG", OPERATOR_LOG_FILTER);
    up.arg("--operator-binary").arg(&ctx.env.programs.operator);
    up
}

/// Returns the seed cluster's objects in the namespace of the sample.
pub fn seed_objects(ctx: &TestContext) -> Objects {
    Objects::new(ctx.client.clone(), "default")
}

pub async fn child_cluster(ctx: &TestContext, cluster: &str) -> Objects {
    let kubeconfig = kubeconfig(ctx, cluster).await;
    Objects::new(seedbed_tests::client(kubeconfig).await, "default")
}

/// Returns a child cluster's kubeconfig from its Secret, as users get it.
pub async fn kubeconfig(ctx: &TestContext, cluster: &str) -> Kubeconfig {
    let secret = seed_objects(ctx).get("Secret", &format!("{cluster}-kubeconfig")).await;
    let bytes = STANDARD.decode(secret["data"]["value"].as_str().unwrap()).unwrap();
    Kubeconfig::from_yaml(&String::from_utf8(bytes).unwrap()).unwrap()
}

/// Calls `check` until it succeeds, and prints the progress of the machines meanwhile. After the timeout, panics with
/// the conditions of all objects and the end of each guest's log.
pub async fn wait_for<T>(
    ctx: &TestContext,
    timeout: Duration,
    condition: &str,
    mut check: impl AsyncFnMut() -> Result<T, String>,
) -> T {
    // The timeouts are for emulated machines. With containers, a failed test should not take as long as all others together.
    let timeout = if ctx.env.has_container_machines() { timeout / 3 } else { timeout };
    let pause =
        if ctx.env.machine_type() == MachineType::Emulated { EMULATED_POLL_INTERVAL } else { POLL_INTERVAL };
    let result = poll_every(pause, timeout, async || {
        print_machine_changes(ctx).await;
        check().await
    })
    .await;
    match result {
        Ok(value) => {
            print_progress(condition);
            value
        }
        Err(error) => {
            let state = describe_objects(ctx).await;
            panic!("timed out after {} s waiting until {condition}: {error}\n{state}", timeout.as_secs())
        }
    }
}

/// The last printed state of each machine.
static PRINTED: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
/// The time of the first output.
static START: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Prints a line with the seconds since the first one.
pub fn print_progress(message: &str) {
    println!("  {:4} s  {message}", START.elapsed().as_secs());
}

/// Prints a line for each machine whose Ready condition changed.
async fn print_machine_changes(ctx: &TestContext) {
    for machine in seed_objects(ctx).list("DevMachine", "").await {
        let name = name(&machine);
        let Some(ready) = condition(&machine, "Ready") else {
            continue;
        };
        let line = if ready.status == "True" {
            "Ready".to_owned()
        } else {
            format!("{}: {}", ready.reason, ready.message)
        };
        // kubeadm's error is at the end of the message.
        let length = if ready.reason == "BootstrapFailed" { line.len() } else { 140 };
        let line: String = line.chars().take(length).collect();
        let before = PRINTED.lock().unwrap().insert(name.clone(), line.clone());
        if before.as_ref() != Some(&line) {
            print_progress(&format!("{name}: {line}"));
        }
    }
}

/// Returns the conditions of all objects and the end of each guest's bootstrap log.
async fn describe_objects(ctx: &TestContext) -> String {
    let objects = seed_objects(ctx);
    let mut lines = Vec::new();
    for kind in ["HypervisorHost", "KubernetesRelease", "DevCluster", "NodePool", "DevMachine"] {
        for object in objects.list(kind, "").await {
            lines.push(format!("{kind} {}: {}", name(&object), describe_conditions(&object)));
            if kind == "DevMachine" {
                lines.push(format!("  bootstrap: {}", object["status"]["bootstrap"]));
                lines.push(bootstrap_log(ctx, &object).await);
            }
        }
    }
    lines.join("\n")
}

/// Returns the last lines of the bootstrap job's log from a machine's guest.
async fn bootstrap_log(ctx: &TestContext, machine: &Value) -> String {
    let Some(token) = machine["status"]["bootstrap"]["token"].as_str() else {
        return "  no bootstrap job was started".to_owned();
    };
    let file = format!("/var/lib/seedbed/jobs/{token}/log");
    match run_in_guest(ctx, &name(machine), "/usr/bin/tail", &["-n", "25", &file]).await {
        Ok(text) => text.lines().map(|line| format!("  | {line}")).collect::<Vec<_>>().join("\n"),
        Err(error) => format!("  cannot read the log: {error}"),
    }
}

/// Runs a program in a container machine. The machine's process 1 is the child of the process whose ID is the domain's
/// ID. (`virsh lxc-enter-namespace` fails with cgroup v2.)
const ENTER_CONTAINER: &str = r#"init=$(pgrep -P "$(virsh --connect lxc:///system domid "$0")")
exec nsenter --target "$init" --all --wdns=/ -- "$@""#;

/// Runs a program in a machine's guest and returns its output. virsh cannot reach the guest agents of container
/// machines, so the program starts directly there.
pub async fn run_in_guest(
    ctx: &TestContext,
    machine: &str,
    program: &str,
    arguments: &[&str],
) -> Result<String, String> {
    let domain = format!("default.{machine}");
    if is_container(ctx) {
        let mut shell = ctx.env.seed_cluster.command("sh");
        return run_command(shell.args(["-c", ENTER_CONTAINER, &domain, program]).args(arguments));
    }
    let agent_command = |command: Value| {
        let output =
            ctx.env.virsh(&["qemu-agent-command", "--timeout", "20", &domain, &command.to_string()])?;
        serde_json::from_str::<Value>(&output).map_err(|error| error.to_string())
    };
    let started = agent_command(json!({
        "execute": "guest-exec",
        "arguments": {"path": program, "arg": arguments, "capture-output": true},
    }))?;
    let pid = started["return"]["pid"].clone();
    let status = poll_until(Duration::from_mins(1), async || {
        let status = agent_command(json!({"execute": "guest-exec-status", "arguments": {"pid": pid}}))?;
        if status["return"]["exited"] != true {
            return Err("the program is still running".to_owned());
        }
        Ok(status["return"].clone())
    })
    .await?;
    let text = |field: &str| {
        let bytes = STANDARD.decode(status[field].as_str().unwrap_or_default()).unwrap();
        String::from_utf8_lossy(&bytes).into_owned()
    };
    if status["exitcode"] != 0 {
        return Err(format!("{program} failed: {}{}", text("out-data"), text("err-data")));
    }
    Ok(text("out-data"))
}

pub fn is_container(ctx: &TestContext) -> bool {
    ctx.env.libvirt_uri() == MachineType::Container.uri()
}

/// Checks that kubeadm's job ran once for each attempt in the machine's status, and that only failed attempts were
/// repeated.
pub async fn assert_one_job_per_attempt(ctx: &TestContext, machine: &str) {
    const RESULTS: &str =
        "cd /var/lib/seedbed/jobs && for job in $(ls -tr); do cat $job/result || echo no result; done";
    let output = run_in_guest(ctx, machine, "/bin/sh", &["-c", RESULTS]).await.unwrap();
    let results: Vec<&str> = output.lines().collect();
    let status = &seed_objects(ctx).get("DevMachine", machine).await["status"];
    assert_eq!(
        status["bootstrap"]["attempt"],
        results.len(),
        "{machine}: the exit codes of its jobs are {results:?}"
    );
    let (last, failed) = results.split_last().unwrap();
    assert_eq!(*last, "0", "{machine}: the exit codes of its jobs are {results:?}");
    assert!(
        failed.iter().all(|result| result.parse::<u8>().is_ok_and(|code| code != 0)),
        "{machine}: a successful attempt was repeated; the exit codes of its jobs are {results:?}"
    );
}

pub fn name(object: &Value) -> String {
    object["metadata"]["name"].as_str().unwrap_or_default().to_owned()
}

/// Waits until an object is Ready for its current generation.
pub async fn wait_until_ready(ctx: &TestContext, timeout: Duration, kind: &str, name: &str) {
    let objects = seed_objects(ctx);
    wait_for(ctx, timeout, &format!("{kind} {name} is Ready"), async || {
        let object = objects.find(kind, name).await.ok_or("the object does not exist")?;
        let ready = condition(&object, "Ready").filter(|c| c.status == "True");
        let current =
            ready.is_some_and(|c| Some(c.observed_generation) == object["metadata"]["generation"].as_i64());
        if current { Ok(()) } else { Err(describe_conditions(&object)) }
    })
    .await;
}

/// Returns the names of all domains on the host, running or not.
pub fn list_domains(ctx: &TestContext) -> Vec<String> {
    let text = ctx.env.virsh(&["list", "--all", "--name"]).unwrap();
    text.lines().map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect()
}
