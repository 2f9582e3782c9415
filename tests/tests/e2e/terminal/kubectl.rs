//! The commands that most cases type.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::{CommandLine, Terminal, ensure};

impl Terminal {
    /// Returns a command of the plugin.
    pub fn seedbed(&self, words: &str) -> CommandLine {
        self.command("kubectl seedbed").words(words)
    }

    /// Returns `up` with the operator of this checkout and these flags.
    pub fn up(&self, flags: &str) -> CommandLine {
        self.seedbed("up --no-contexts --operator-binary").arg(&self.programs.operator).words(flags)
    }

    /// Returns a kubectl command for the seed cluster.
    pub fn seed(&self, words: &str) -> CommandLine {
        self.command("kubectl --context seed").words(words)
    }

    /// Returns a kubectl command for a child cluster in the namespace `default`.
    pub fn child(&self, cluster: &str, words: &str) -> CommandLine {
        let seconds = 20 * self.patience();
        self.command(&format!("kubectl --context default-{cluster} --request-timeout {seconds}s"))
            .words(words)
    }

    /// Returns a merge patch for an object of the seed cluster. `spec` is YAML.
    pub fn edit(&self, object: &str, spec: &str) -> CommandLine {
        self.seed("patch").words(object).words("--type merge --patch").arg(format!("spec: {spec}"))
    }

    /// Returns a command that runs on a node, through `node shell`.
    pub fn on_node(&self, node: &str, words: &str) -> CommandLine {
        self.seedbed("node shell").args([node, "--"]).words(words)
    }

    /// Returns a command that runs in a container machine of the namespace `default`, without the help of the operator or the guest.
    pub fn in_machine(&self, machine: &str, words: &str) -> CommandLine {
        let domain =
            self.seedbed("run virsh --connect lxc:///system domid").arg(format!("default.{machine}"));
        // The machine's process 1 is the child of the domain's process.
        let init = self.command("pgrep --parent").words(&domain.text()).text();
        self.command(&format!("nsenter --target {init} --all --wdns=/ --")).words(words)
    }

    /// Adds the contexts of clusters that were not created with the plugin to the kubeconfig of the instance.
    pub fn update_contexts(&self) {
        self.seedbed("status").text();
    }
}

impl CommandLine {
    /// Runs `kubectl get` for a Secret, and returns the data with this key.
    #[track_caller]
    pub fn secret_data(self, key: &str) -> Vec<u8> {
        STANDARD.decode(self.field(&format!("{{.data.{key}}}")).text()).unwrap()
    }

    /// Succeeds if the API server of this kubectl command, which has no verb yet, has the version.
    pub fn has_server_version(self, version: &str) -> Result<(), String> {
        let found = &self.words("version --output json").json()?["serverVersion"]["gitVersion"];
        ensure(found == version, found)
    }

    /// Makes `kubectl get` print a `JSONPath`.
    pub fn field(self, path: &str) -> Self {
        self.arg("--output").arg(format!("jsonpath={path}"))
    }

    /// Makes `kubectl get` print the status, the reason and the message of a condition, with spaces between them.
    pub fn condition(self, type_: &str) -> Self {
        self.field(&format!(
            "{{range .status.conditions[?(@.type=='{type_}')]}}{{.status}} {{.reason}} {{.message}}{{end}}"
        ))
    }
}
