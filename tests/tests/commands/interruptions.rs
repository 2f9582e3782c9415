//! Each command that changes objects is killed after each of its writes and run again, is interrupted with Ctrl-C, and runs twice at
//! once. The result always has to be that of one undisturbed run, and it has to be there when the command exits with 0.

use std::{
    collections::BTreeSet,
    fs,
    os::unix::process::ExitStatusExt as _,
    path::PathBuf,
    process::{Child, Command, Output, Stdio},
};

use nix::{sys::signal::Signal, unistd::Pid};
use seedbed_tests::{Case, Objects, TestContext, eventually, objects::condition, run_command};

use crate::{
    instance, is_slow_suite,
    relay::{Relay, Trap},
    simulated,
};

const CREATE: &str = "cluster create a --version 1.35 --workers 1 --zones 1 --no-default-addons";
const DELETE: &str = "cluster delete a";
const CREATE_POOL: &str = "pool create ci --version 1.35 --no-default-addons";
const DELETE_POOL: &str = "pool delete ci";

#[derive(Clone, Copy)]
struct Row {
    command: &'static str,
    /// Commands that run once, before each run of the command, and after each.
    setup: &'static [&'static str],
    before: &'static [&'static str],
    after: &'static [&'static str],
    /// What is compared besides the names of the objects: JSON pointers, and types of conditions.
    fields: &'static [&'static str],
    /// What the command says if another run has left it nothing to do. Without this, it has to succeed.
    refusal: Option<&'static str>,
}

const ON_CLUSTER: Row =
    Row { command: "", setup: &[CREATE], before: &[], after: &[], fields: &[], refusal: None };
const NEW: &[&str] = &["Ready", "/metadata/annotations/seedbed.dev~1unfinished-command", "/spec/expireAfter"];
const POWER: &[&str] = &["/status/powerState", "/status/hibernation/stage"];
const NETWORK: &[&str] = &["/spec/network"];
const VERSIONS: &[&str] = &["/spec/version", "VersionDrift"];
const EXISTS: Option<&str> = Some("already exists");

const ROWS: [Row; 26] = [
    Row {
        command: "upgrade start a --version 1.36 --soak 1s",
        setup: &[],
        before: &[CREATE],
        after: &[DELETE],
        fields: VERSIONS,
        refusal: None,
    },
    Row {
        command: "upgrade cancel a",
        before: &["upgrade start a --version 1.36 --soak 1h --timeout 0"],
        fields: &["/spec/version"],
        ..ON_CLUSTER
    },
    Row {
        command: "cluster clone a b",
        after: &["cluster delete b"],
        fields: NEW,
        refusal: EXISTS,
        ..ON_CLUSTER
    },
    Row {
        command: "cluster clone a b --keep-snapshot",
        after: &["cluster delete b"],
        fields: NEW,
        refusal: EXISTS,
        ..ON_CLUSTER
    },
    Row { command: CREATE, setup: &[], after: &[DELETE], fields: NEW, refusal: EXISTS, ..ON_CLUSTER },
    Row {
        command: DELETE,
        setup: &[],
        before: &[CREATE],
        refusal: Some("not found in namespace"),
        ..ON_CLUSTER
    },
    Row { command: "snapshot restore good", setup: &[CREATE, "snapshot create a good"], ..ON_CLUSTER },
    Row { command: "cluster hibernate a", after: &["cluster wake a"], fields: POWER, ..ON_CLUSTER },
    Row { command: "cluster wake a", before: &["cluster hibernate a"], fields: POWER, ..ON_CLUSTER },
    Row {
        command: "snapshot create a good",
        after: &["snapshot delete good"],
        fields: &["Ready"],
        refusal: EXISTS,
        ..ON_CLUSTER
    },
    Row { command: "snapshot create a", ..ON_CLUSTER },
    Row {
        command: "snapshot delete one two --ignore-not-found",
        before: &["snapshot create a one", "snapshot create a two"],
        ..ON_CLUSTER
    },
    Row {
        command: "node halt a-cp-0 a-workers-0",
        after: &["node start a-cp-0 a-workers-0"],
        fields: POWER,
        ..ON_CLUSTER
    },
    Row {
        command: "node start a-workers-0",
        before: &["node halt a-workers-0"],
        fields: POWER,
        ..ON_CLUSTER
    },
    Row {
        command: "node suspend a-workers-0",
        after: &["node resume a-workers-0"],
        fields: POWER,
        ..ON_CLUSTER
    },
    Row {
        command: "node resume a-workers-0",
        before: &["node suspend a-workers-0"],
        fields: POWER,
        ..ON_CLUSTER
    },
    Row {
        command: "node isolate a-workers-0",
        after: &["node rejoin a-workers-0"],
        fields: NETWORK,
        ..ON_CLUSTER
    },
    Row {
        command: "node rejoin a-workers-0",
        before: &["node isolate a-workers-0"],
        fields: NETWORK,
        ..ON_CLUSTER
    },
    Row { command: "zone halt a a", after: &["zone start a a"], fields: POWER, ..ON_CLUSTER },
    Row { command: "zone start a a", before: &["zone halt a a"], fields: POWER, ..ON_CLUSTER },
    Row { command: "zone isolate a a", after: &["zone rejoin a a"], fields: NETWORK, ..ON_CLUSTER },
    Row { command: "zone rejoin a a", before: &["zone isolate a a"], fields: NETWORK, ..ON_CLUSTER },
    Row { command: "node kill a-workers-0", ..ON_CLUSTER },
    Row { command: "node reboot a-workers-0", ..ON_CLUSTER },
    Row {
        command: CREATE_POOL,
        setup: &[],
        after: &[DELETE_POOL],
        fields: &["Ready", "/metadata/annotations/seedbed.dev~1unfinished-command", "/status/available"],
        refusal: EXISTS,
        ..ON_CLUSTER
    },
    Row {
        command: DELETE_POOL,
        setup: &[],
        before: &[CREATE_POOL],
        refusal: Some("not found in namespace"),
        ..ON_CLUSTER
    },
];

/// The rows of `make test`. `make e2e` runs all.
const QUICK: [&str; 4] = [CREATE, DELETE, "snapshot create a good", "snapshot restore good"];

/// Commands that change nothing, or only what the user's own program does.
const READERS: &str = "doctor, shell, run, status, check, version, completion, cluster list, cluster describe, cluster kubeconfig, \
    cluster audit-log, cluster forward, pool list, upgrade plan, snapshot list, node shell, node logs, node console, image list, release list, release serve, \
    remote kubeconfig, remote ingress-ca, kind get clusters, kind get nodes, kind get kubeconfig, kind version";

/// Commands that a unit test interrupts, or a case in `pools`, or an end-to-end case in `e2e/commands` or `e2e/snapshots`.
const ELSEWHERE: &str = "snapshot export, snapshot import, image load, image remove, addon load, release add, release build, \
    gitops init, support-bundle, cluster run";

/// `approve` makes one write that is the same each time, and `node copy` and `kind export` write the same files. The other commands of
/// `kind` call commands that are interrupted under their own names. The rest change the computer on which the test would run.
const NOT_INTERRUPTED: &str = "approve, host setup, trust, node copy, kind, kind create cluster, kind delete cluster, \
    kind delete clusters, kind export kubeconfig, kind export logs, kind load docker-image, kind load image-archive";

pub fn cases() -> Vec<Case> {
    let case = |(number, row): (usize, Row)| {
        Case::new(format!("interruptions: {}", row.command), move |ctx| survives(ctx, number, row))
            .only_if(is_slow_suite() || QUICK.contains(&row.command))
    };
    let complete =
        Case::new("interruptions: no command is forgotten", async |ctx| no_command_is_forgotten(&ctx, ""));
    ROWS.into_iter().enumerate().map(case).chain([complete]).collect()
}

fn no_command_is_forgotten(ctx: &TestContext, command: &str) {
    let help =
        run_command(Command::new(&ctx.env.programs.supervisor).args(command.split_whitespace()).arg("-h"))
            .unwrap();
    let Some((_, list)) = help.split_once("\nCommands:\n") else {
        let tested = ROWS.iter().map(|row| row.command).chain(instance::COMMANDS);
        let mut known =
            tested.chain([READERS, ELSEWHERE, NOT_INTERRUPTED].into_iter().flat_map(|list| list.split(", ")));
        assert!(
            known.any(|line| format!("{line} ").starts_with(&format!("{command} "))),
            "add `{command}` to this test"
        );
        return;
    };
    // A long description continues on lines that are indented further.
    let entries = list.lines().filter(|line| !line.starts_with("   "));
    for verb in entries.map_while(|line| line.split_whitespace().next()).filter(|verb| *verb != "help") {
        no_command_is_forgotten(ctx, format!("{command} {verb}").trim());
    }
}

struct Terminal {
    ctx: TestContext,
    objects: Objects,
    relay: Relay,
    kubeconfig: PathBuf,
    row: Row,
}

async fn survives(ctx: TestContext, number: usize, row: Row) {
    let namespace = format!("row{number}");
    let objects = simulated::namespace(&ctx, &namespace).await;
    let relay = Relay::start(ctx.env);
    let dir = ctx.env.instance().dir().join(&namespace);
    let config = format!(
        "{{apiVersion: v1, kind: Config, clusters: [{{name: relay, cluster: {{server: 'http://{}'}}}}], users: [{{name: relay, user: {{}}}}],
          contexts: [{{name: relay, context: {{cluster: relay, user: relay, namespace: {namespace}}}}}]}}",
        relay.address
    );
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join("config"), config).unwrap();
    let terminal = Terminal { ctx, objects, relay, kubeconfig: dir.join("config"), row };
    terminal.run_all(row.setup);

    terminal.run_all(row.before);
    *terminal.trap() = Trap::default();
    terminal.run_all(&[row.command]);
    let writes = terminal.trap().writes;
    let expected = terminal.state().await;
    assert!(writes > 0, "the relay has seen no write");
    terminal.run_all(row.after);

    for (write, signal) in (1..=writes).map(|write| (write, Signal::SIGKILL)).chain([(1, Signal::SIGINT)]) {
        terminal.run_all(row.before);
        let what = format!("{signal} after write {write} of {writes}");
        let first = {
            let mut trap = terminal.trap();
            let child = terminal.spawn(row.command);
            *trap = Trap {
                writes: 0,
                after: Some((write, signal, Pid::from_raw(child.id().try_into().unwrap()))),
            };
            child
        };
        let first = first.wait_with_output().unwrap();
        // Ctrl-C lets the writes end that belong together, and the command can be done by then.
        assert!(first.status.signal() == Some(signal as i32) || first.status.success(), "{what}: {first:?}");
        let was_done = std::mem::take(&mut *terminal.trap()).writes >= writes;
        terminal
            .check(&what, &[terminal.spawn(row.command).wait_with_output().unwrap()], was_done, &expected)
            .await;
        terminal.run_all(row.after);
    }

    terminal.run_all(row.before);
    let outputs =
        [(); 2].map(|()| terminal.spawn(row.command)).map(|child| child.wait_with_output().unwrap());
    let is_done = outputs.iter().any(|output| output.status.success());
    terminal.check("twice at once", &outputs, is_done, &expected).await;
    terminal.run_all(&["pool delete --all", "cluster delete --all"]);
}

impl Terminal {
    fn trap(&self) -> std::sync::MutexGuard<'_, Trap> {
        self.relay.trap.lock().unwrap()
    }

    fn spawn(&self, line: &str) -> Child {
        let mut plugin = Command::new(&self.ctx.env.programs.supervisor);
        plugin.env_clear().env("SEEDBED_STATE", "/nowhere").env("KUBECONFIG", &self.kubeconfig);
        plugin.args(line.split(' ')).args(["--context", "relay"]);
        if !line.contains("--timeout") {
            plugin.args(["--timeout", "4m"]);
        }
        plugin.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    fn run_all(&self, lines: &[&str]) {
        for line in lines {
            let output = self.spawn(line).wait_with_output().unwrap();
            assert!(output.status.success(), "{line}: {output:?}");
        }
    }

    async fn check(&self, what: &str, outputs: &[Output], may_refuse: bool, expected: &BTreeSet<String>) {
        for output in outputs.iter().filter(|output| !output.status.success()) {
            let is_refusal =
                self.row.refusal.is_some_and(|text| String::from_utf8_lossy(&output.stderr).contains(text));
            assert!(may_refuse && is_refusal, "{what}: {output:?}");
        }
        if outputs.iter().any(|output| output.status.success()) {
            assert_eq!(self.state().await, *expected, "{what}: {outputs:?}");
        } else {
            eventually(what, async || {
                Some(self.state().await)
                    .filter(|found| found != expected)
                    .map_or(Ok(()), |found| Err(format!("{found:?}")))
            })
            .await;
        }
    }

    /// Describes the objects. Names with a time or a hash count as one.
    async fn state(&self) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        for kind in ["DevCluster", "NodePool", "DevMachine", "ClusterSnapshot", "ClusterPool"] {
            for object in self.objects.list(kind, "").await {
                let full_name = object["metadata"]["name"].as_str().unwrap();
                let name = if full_name.starts_with("ci-") {
                    "of ci"
                } else {
                    full_name.split("-20").next().unwrap()
                };
                // The operator removes the temporary snapshot of a clone.
                if kind == "ClusterSnapshot"
                    && name != full_name
                    && object["metadata"]["deletionTimestamp"].is_string()
                {
                    continue;
                }
                let field = |field: &&str| match object.pointer(field) {
                    Some(value) => value.to_string(),
                    None if kind == "DevMachine" => String::new(),
                    None => condition(&object, field).map(|found| found.status).unwrap_or_default(),
                };
                lines.insert(format!(
                    "{kind} {name} {:?}",
                    self.row.fields.iter().map(field).collect::<Vec<_>>()
                ));
            }
        }
        lines
    }
}
