//! The GitHub Action, which the case runs as GitHub's runner does. `action/test` covers wrong inputs and failures.

use std::path::{Path, PathBuf};

use seedbed_instance::{Instance, ProcessId};
use seedbed_tests::{pinned_version, repository_root};
use serde_json::json;

use crate::harness::Computer;
use crate::terminal::{CommandLine, Terminal, ensure};

const KIND_CONFIG: &str = "\
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes: [{role: control-plane, labels: {from: config}}]
";

/// One job. Its steps tell later steps about variables, directories for `PATH`, outputs and state through one file each.
struct Job {
    /// The environment of the Action's main step.
    runner: Terminal,
    dir: PathBuf,
}

impl Job {
    fn new(runner: &Terminal, name: &str, inputs: &[(&str, &str)]) -> Self {
        let dir = runner.path(name);
        let mut runner = runner.clone();
        for file in ["ENV", "PATH", "OUTPUT", "STATE"] {
            let path = runner.write(dir.join(file), "");
            runner.export(&format!("GITHUB_{file}"), path);
        }
        runner.export("RUNNER_TEMP", &dir);
        for (input, value) in inputs {
            runner.export(&format!("INPUT_{}", input.to_uppercase()), value);
        }
        Self { runner, dir }
    }

    fn values(&self, file: &str) -> Vec<(String, String)> {
        let text = self.runner.read(self.dir.join(file)).unwrap();
        let pairs = text.lines().map(|line| line.split_once('=').unwrap());
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    fn value(&self, file: &str, name: &str) -> Result<String, String> {
        let found = self.values(file).into_iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value).ok_or_else(|| format!("GITHUB_{file} has no {name}"))
    }

    /// Runs the main step of a job that starts an instance, and makes the harness responsible for that instance.
    fn start_instance(&self, computer: &mut Computer) -> Instance {
        let step = entry_point(&self.runner, "main").start();
        let name = self.runner.wait_for(120, "the Action names its instance", || {
            self.value("STATE", "instance").map_err(|error| format!("{error}: {}", step.screen()))
        });
        let root = self.runner.instance().root();
        // If this program is killed, the next one deletes the instance.
        ProcessId::current().unwrap().write(&root.join(".owners").join(&name)).unwrap();
        let instance = computer.adopt(Instance::with_root(root, &name).unwrap());
        println!("{}", self.runner.check("the main step succeeds", step.wait()));
        instance
    }

    fn later_step(&self) -> Terminal {
        let mut step = self.runner.clone();
        for (name, value) in self.values("ENV") {
            step.export(&name, value);
        }
        for dir in self.runner.read(self.dir.join("PATH")).unwrap().lines() {
            step.add_to_path(Path::new(dir));
        }
        step
    }

    fn post_step(&self) -> CommandLine {
        let mut step = self.later_step();
        for (name, value) in self.values("STATE") {
            step.export(&format!("STATE_{name}"), value);
        }
        entry_point(&step, "post")
    }

    fn run_post_step(&self) {
        self.post_step().run();
        let kubeconfig = self.value("OUTPUT", "kubeconfig").unwrap();
        self.runner.check("the kubeconfig is deleted", ensure(!Path::new(&kubeconfig).exists(), &kubeconfig));
    }
}

/// Returns the command that `action.yml` names for the step `main` or `post`.
fn entry_point(t: &Terminal, step: &str) -> CommandLine {
    let action: serde_json::Value = serde_saphyr::from_str(include_str!("../../../action.yml")).unwrap();
    t.command("node").arg(repository_root().join(action["runs"][step].as_str().unwrap()))
}

/// Returns the terminal of a runner that has the tarball `seedbed.tar`.
fn runner(computer: &Computer) -> Terminal {
    let mut t = computer.terminal.clone();
    t.check("Node.js is installed", t.command("node --version").output());
    t.unset("SEEDBED_INSTANCE");
    t.unset("SEEDBED_CHECKOUT");
    // The plugin in the checkout would build the operator again.
    t.command("tar --create --file seedbed.tar --transform s,^,bin/, --directory")
        .arg(t.programs().operator.parent().unwrap())
        .words("kubectl-seedbed seedbed-operator")
        .run();
    t
}

pub fn jobs_get_clusters(computer: &mut Computer) {
    let mut t = runner(computer);
    let own_kubeconfig = t.write("own-kubeconfig", "# the runner's own");
    t.export("KUBECONFIG", &own_kubeconfig);
    t.write("kind.yaml", KIND_CONFIG);

    let first =
        Job::new(&t, "first", &[("package", "seedbed.tar"), ("config", "kind.yaml"), ("addons", "none")]);
    let instance = first.start_instance(computer);
    let step = first.later_step();
    t.check(
        "a later step finds the node of the config file",
        step.command("kubectl get nodes --selector from=config --output name")
            .prints("node/chart-testing-cp-0"),
    );
    let registry = first.value("OUTPUT", "LOCAL_REGISTRY").unwrap();
    t.check(
        "the registry of the output responds",
        step.command("curl --silent --show-error --fail").arg(format!("http://{registry}/v2/")).output(),
    );
    step.command("kubectl create configmap stack --from-literal installed=yes").run();
    step.seedbed("snapshot create chart-testing stack").run();

    // The member starts while the snapshot is exported.
    let mut self_hosted = t.clone();
    self_hosted.select(&instance);
    create_pool(&self_hosted);
    step.seedbed("snapshot export stack stack.tar").run();
    claim_from_pool(&self_hosted);
    t.check("the other job's cluster still runs", step.command("kubectl get configmap stack").output());
    first.run_post_step();
    t.check("the instance is removed", ensure(!instance.dir().exists(), instance.dir()));

    start_from_snapshot(computer, &t);
    t.check(
        "the runner's kubeconfig is unchanged",
        t.command("cat").arg(own_kubeconfig).prints("# the runner's own"),
    );
}

pub fn replaces_the_action_of_kind(computer: &mut Computer) {
    let mut t = runner(computer);
    t.export("KUBECONFIG", t.path("of-job"));
    let job = Job::new(&t, "job", &[("package", "seedbed.tar"), ("as_kind", "true"), ("wait", "1s")]);
    let instance = job.start_instance(computer);
    let step = job.later_step();
    t.check(
        "a later step finds kind",
        step.command("kind get nodes --name chart-testing").prints("chart-testing-control-plane"),
    );
    t.check(
        "the job's kubeconfig has the cluster",
        step.command("kubectl --kubeconfig of-job --context kind-chart-testing get storageclass standard")
            .output(),
    );
    job.post_step().run();
    t.check("the instance is removed", ensure(!instance.dir().exists(), instance.dir()));
    t.check("its context is removed", t.command("grep --count chart-testing of-job").refuses("0*"));
}

fn create_pool(t: &Terminal) {
    let pool = json!({
        "apiVersion": "seedbed.dev/v1alpha1", "kind": "ClusterPool", "metadata": {"name": "ci"},
        "spec": {"size": 1, "maxSize": 1, "template": {"spec": {"version": pinned_version("KUBERNETES")}}},
    });
    t.seed("create --filename -").input(pool.to_string()).run();
}

fn claim_from_pool(t: &Terminal) {
    let job = Job::new(t, "claim", &[("pool", "ci"), ("seed_context", "seed"), ("lifetime", "30m")]);
    entry_point(&job.runner, "main").run();
    let cluster = job.value("OUTPUT", "cluster_name").unwrap();
    t.check(
        "a later step finds the node of the member",
        job.later_step().command("kubectl get nodes --output name").prints(&format!("node/{cluster}-cp-0")),
    );
    t.check(
        "the claim expires without its runner",
        t.seed("get clusterclaims")
            .field("{.items[*].spec.lifetime} {.items[*].status.expiresAt}")
            .prints("30m *Z"),
    );
    // Otherwise, it would create the next member.
    t.seed("delete clusterpool ci").run();
    job.run_post_step();
    t.wait_for(120, "only the claim and its cluster are deleted", || {
        t.seed("get clusterclaims,devclusters --output name").prints("devcluster.seedbed.dev/chart-testing")
    });
}

fn start_from_snapshot(computer: &mut Computer, t: &Terminal) {
    let inputs = [("package", "seedbed.tar"), ("snapshot", "stack.tar"), ("cluster_name", "copy")];
    let job = Job::new(t, "second", &inputs);
    let instance = job.start_instance(computer);
    t.check(
        "the cluster has the objects of the snapshot",
        job.later_step().command("kubectl get configmap stack").field("{.data.installed}").prints("yes"),
    );
    job.run_post_step();
    t.check("its instance is removed", ensure(!instance.dir().exists(), instance.dir()));
}
