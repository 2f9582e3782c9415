//! The seed cluster into which the charts are installed. It is a child cluster of the case's instance.

use serde_json::Value;

use super::inside;
use crate::terminal::{CommandLine, Terminal, ensure};
use crate::versions;

pub const CONTEXT: &str = "default-seed";
pub const NAMESPACE: &str = "seedbed-system";

#[derive(Clone, Copy)]
pub struct Seed<'a> {
    t: &'a Terminal,
}

impl<'a> Seed<'a> {
    /// Creates the cluster, without waiting for it.
    pub fn create(t: &'a Terminal) -> Self {
        let manifest = include_str!("seed.yaml").replace("VERSION", &versions::default());
        t.seed("apply -f -").input(manifest).run();
        Self { t }
    }

    pub fn kubectl(self, words: &str) -> CommandLine {
        self.t.command(&format!("kubectl --context {CONTEXT} --request-timeout 30s")).words(words)
    }

    /// Returns a kubectl command for the operator's namespace.
    pub fn system(self, words: &str) -> CommandLine {
        self.kubectl("--namespace").arg(NAMESPACE).words(words)
    }

    pub fn apply(self, manifest: &str) {
        self.kubectl("apply -f -").input(manifest).run();
    }

    /// Sends a merge patch. `spec` is YAML.
    pub fn edit(self, object: &str, spec: &str) {
        self.kubectl("patch").words(object).words("--type merge --patch").arg(format!("spec: {spec}")).run();
    }

    /// Returns a command of the plugin, as a user without an instance runs it.
    pub fn plugin(self, words: &str) -> CommandLine {
        let t = self.t;
        let kubeconfig = t.path("remote.kubeconfig");
        // The plugin adds contexts to the file, which the later commands must find.
        if !kubeconfig.exists() {
            t.write(&kubeconfig, self.kubectl("config view --minify --flatten").text() + "\n");
        }
        inside(t, "env --unset=SEEDBED_INSTANCE")
            .arg(format!("SEEDBED_STATE={}", t.path("none").display()))
            .arg(format!("KUBECONFIG={}", kubeconfig.display()))
            .arg(&t.programs().supervisor)
            .words(words)
    }

    /// Waits until one of its clusters is Ready, and saves the kubeconfig for [`Self::child`].
    pub fn wait_until_ready(self, cluster: &str) {
        self.t.wait_for(900, &format!("cluster {cluster} is Ready"), || {
            self.kubectl("get devcluster").arg(cluster).condition("Ready").prints("True*")
        });
        let kubeconfig = self.kubectl(&format!("get secret {cluster}-kubeconfig")).secret_data("value");
        self.t.write(format!("{cluster}.kubeconfig"), kubeconfig);
    }

    /// Returns a kubectl command for one of its clusters. Only the instance's network has routes to them.
    pub fn child(self, cluster: &str, words: &str) -> CommandLine {
        inside(self.t, "kubectl --request-timeout 10s --kubeconfig")
            .arg(self.t.here(format!("{cluster}.kubeconfig")))
            .words(words)
    }

    /// Succeeds if the audit log has many requests of the operator, and none that got a 403.
    pub fn has_allowed_all_requests(self) -> Result<(), String> {
        let log = self.kubectl("--namespace kube-system logs kube-apiserver-seed-cp-0").output()?;
        let requests: Vec<Value> = log
            .lines()
            .filter(|line| line.starts_with(r#"{"kind":"Event""#))
            .map(|line| serde_json::from_str(line).map_err(|error| format!("{error}: {line}")))
            .collect::<Result<_, _>>()?;
        ensure(requests.len() >= 100, format!("only {} requests", requests.len()))?;
        let forbidden: Vec<String> = requests
            .iter()
            .filter(|request| request["responseStatus"]["code"] == 403)
            .map(|request| format!("{} {}", request["verb"], request["requestURI"]))
            .collect();
        ensure(forbidden.is_empty(), forbidden)
    }
}
