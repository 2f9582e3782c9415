//! What `cluster run` passes on, and what it leaves behind.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    os::unix::process::{CommandExt as _, ExitStatusExt as _},
    process::{Child, Command, Stdio},
};

use nix::{
    sys::signal::{Signal, kill, killpg},
    unistd::Pid,
};
use seedbed_tests::{TestContext, eventually};

use super::{SMALL, User};

const CLAIMED: &str = "seedbed.dev/claim";

fn pid(child: &Child) -> Pid {
    Pid::from_raw(child.id().try_into().unwrap())
}

fn bundles(user: &User) -> usize {
    let files = fs::read_dir(&user.dir).unwrap().map(|file| file.unwrap().file_name());
    files.filter(|name| name.to_string_lossy().starts_with("seedbed-support-")).count()
}

pub async fn failure_leaves_only_evidence(ctx: TestContext) {
    let user = User::new(ctx, "run-fails").await;
    let before = fs::read(user.dir.join("config")).unwrap();
    let typo = user.command(&format!("cluster run {SMALL} -- no-such-program")).output().unwrap();
    assert_eq!(typo.status.code(), Some(127), "{typo:?}");
    assert!(user.names("DevCluster", "").await.is_empty(), "a typo has cost a cluster");

    let script = r#"set -e; read -r word; echo "$word"; stat -c %a "$KUBECONFIG"
        kubectl get nodes | grep -c "^$SEEDBED_CLUSTER-"
        kubectl seedbed cluster describe "$SEEDBED_CLUSTER" >/dev/null; exit 3"#;
    fs::write(user.dir.join("input"), "typed\n").unwrap();
    let mut command =
        user.command(&format!("cluster run {SMALL} --workers 1 --snapshot-on-failure -- sh -c"));
    let output = command.arg(script).stdin(fs::File::open(user.dir.join("input")).unwrap()).output().unwrap();
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(3), &b"typed\n600\n2\n"[..]), "{output:?}");
    assert_eq!(bundles(&user), 1, "{output:?}");
    assert_eq!(fs::read(user.dir.join("config")).unwrap(), before);
    assert!(!user.dir.join(".kube/cache").exists(), "the next cluster would get the discovery cache");
    assert_eq!(fs::read_dir(user.dir.join("tmp")).unwrap().count(), 0, "the kubeconfig is left");
    for kind in ["DevCluster", "NodePool"] {
        user.wait_until_none(kind, "").await;
    }

    let [snapshot] = <[String; 1]>::try_from(user.names("ClusterSnapshot", "").await).unwrap();
    assert_eq!(user.objects.get("ClusterSnapshot", &snapshot).await["spec"]["expireAfter"], "72h");
    let hint = format!("kubectl seedbed cluster clone snapshot/{snapshot} debug --namespace run-fails\n");
    assert!(String::from_utf8_lossy(&output.stderr).contains(&hint), "{output:?}");
    user.run(&format!("cluster run --from snapshot/{snapshot} -- true"));
    assert_eq!(bundles(&user), 1, "a success has written a bundle");
    for kind in ["DevCluster", "NodePool"] {
        user.wait_until_none(kind, "").await;
    }
}

pub async fn each_signal_reaches_the_command_once(ctx: TestContext) {
    let user = User::new(ctx, "run-signals").await;
    user.run(&format!("pool create ci {SMALL}"));
    let script = "trap 'echo INT' INT; trap 'echo TERM' TERM; echo started; until [ -e done ]; do sleep 0.1; done; exit 7";
    let mut child =
        user.command("cluster run --pool ci -- sh -c").arg(script).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.next().unwrap(), "started");
    // The plugin handles signals in their order, so a second INT would come before the last TERM.
    for (signal, is_for_group) in [(Signal::SIGTERM, false), (Signal::SIGINT, true), (Signal::SIGTERM, false)]
    {
        if is_for_group { killpg(pid(&child), signal) } else { kill(pid(&child), signal) }.unwrap();
        assert_eq!(format!("SIG{}", lines.next().unwrap()), signal.as_str());
    }
    fs::write(user.dir.join("done"), "").unwrap();
    assert_eq!((lines.next(), child.wait().unwrap().code()), (None, Some(7)));
    assert_eq!(bundles(&user), 0, "an interruption is no failure");

    // Two runs at a time get different clusters, and a command that a signal ends has the code of a shell.
    let start = |()| {
        let mut command = user.command("cluster run --pool ci -- sh -c");
        command.arg("echo $SEEDBED_CLUSTER; kill -9 $$").stdout(Stdio::piped()).spawn().unwrap()
    };
    let [first, second] = [(); 2].map(start).map(|child| child.wait_with_output().unwrap());
    assert_eq!([first.status.code(), second.status.code()], [Some(137); 2]);
    assert_ne!(first.stdout, second.stdout);
    assert!(user.names("ClusterClaim", "").await.is_empty());
    user.wait_until_none("DevCluster", CLAIMED).await;
    user.run("pool delete ci");
}

pub async fn abandoned_wait_leaves_no_claim(ctx: TestContext) {
    let user = User::new(ctx, "run-waits").await;
    user.run(&format!("pool create empty {SMALL} --size 0 --max-size 0"));
    let mut child =
        user.command("cluster run --pool empty -- touch ran").stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("number 1 in the queue")));
    killpg(pid(&child), Signal::SIGINT).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(130));

    for (flags, expected) in
        [("--pool empty --timeout 1s", "not Ready after 1s"), ("--pool typo", "has empty")]
    {
        let output = user.command(&format!("cluster run {flags} -- touch ran")).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(expected), "{output:?}");
    }
    assert!(user.names("ClusterClaim", "").await.is_empty() && !user.dir.join("ran").exists());
}

pub async fn claim_expires_after_sigkill(ctx: TestContext) {
    let user = User::new(ctx, "run-killed").await;
    user.run(&format!("pool create ci {SMALL}"));
    let mut child = user.command("cluster run --pool ci -- sleep 600").spawn().unwrap();
    eventually("the lifetime is extended", async || {
        let claims = user.objects.list("ClusterClaim", "").await;
        let lifetime = claims.first().and_then(|claim| claim["spec"]["lifetime"].as_str());
        lifetime.filter(|found| *found != "3m").map(drop).ok_or(format!("{lifetime:?}"))
    })
    .await;
    killpg(pid(&child), Signal::SIGKILL).unwrap();
    assert_eq!(child.wait().unwrap().signal(), Some(Signal::SIGKILL as i32));
    user.wait_until_none("ClusterClaim", "").await;
    user.wait_until_none("DevCluster", CLAIMED).await;
    user.run("pool delete ci");
}

/// Starts a command that ends with `sh -c`, and returns it with the first line of the script's output.
fn start_script(mut command: Command, script: &str) -> (Child, String) {
    let mut child = command.arg(script).stdout(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(child.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
    (child, line)
}

pub async fn hangup_leaves_nothing(ctx: TestContext) {
    let user = User::new(ctx, "run-hangup").await;
    user.run(&format!("pool create ci {SMALL}"));
    for (disposition, code) in [("--default-signal=HUP", 129), ("--ignore-signal=HUP", 0)] {
        let plugin = user.command("cluster run --pool ci -- sh -c");
        let mut command = Command::new("env");
        command.arg(disposition).arg(plugin.get_program()).args(plugin.get_args()).stdin(Stdio::piped());
        command.env_clear().envs(plugin.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command.current_dir(&user.dir).process_group(0);
        let (mut child, _) = start_script(command, "echo started; exec cat");
        killpg(pid(&child), Signal::SIGHUP).unwrap();
        // Waiting closes the input, which ends `cat` if it has survived.
        assert_eq!(child.wait().unwrap().code(), Some(code), "{disposition}");
        assert!(user.names("ClusterClaim", "").await.is_empty());
        assert_eq!(fs::read_dir(user.dir.join("tmp")).unwrap().count(), 0, "the kubeconfig is left");
    }
    user.run("pool delete ci");
}

pub async fn no_process_outlives_it(ctx: TestContext) {
    let user = User::new(ctx, "run-orphans").await;
    user.run(&format!("pool create ci {SMALL}"));
    let start = |script: &str| start_script(user.command("cluster run --pool ci -- sh -c"), script);

    // The outer shell ends at the signal, and does not pass it on.
    let tests =
        r#"sh -c 'trap "kubectl get nodes >cleaned; exit" TERM; echo started; sleep 60 & wait' && true"#;
    let (mut child, _) = start(tests);
    kill(pid(&child), Signal::SIGTERM).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(143));
    let cleaned = fs::read_to_string(user.dir.join("cleaned")).unwrap_or_default();
    assert!(cleaned.contains("Ready"), "the tests could not clean up in their cluster: {cleaned:?}");

    let (mut child, daemon) = start("trap '' TERM; setsid sleep 60 & echo $!");
    assert_eq!(child.wait().unwrap().code(), Some(0));
    assert!(!fs::exists(format!("/proc/{daemon}")).unwrap(), "a daemon is left");
    user.run("pool delete ci");
}
