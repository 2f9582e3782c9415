//! The cluster `dev` with the pod in `application.yaml`.

use crate::terminal::{CommandLine, Terminal};

pub struct Application<'a> {
    t: &'a Terminal,
    /// The Service at the control plane node, so that a request also needs the pod network.
    url: String,
}

impl<'a> Application<'a> {
    pub fn create(t: &'a Terminal, flags: &str) -> Self {
        t.seedbed("cluster create dev --timeout 60 --memory 2Gi --no-default-addons --addon seedbed-csi")
            .words(flags)
            .run();
        t.wait_for(300, "the add-on is Ready", || {
            t.seed("get devcluster dev").condition("AddonsReady").prints("True *")
        });
        t.child("dev", "apply --filename -").input(include_str!("application.yaml")).run();
        let address = t.seed("get devmachine dev-cp-0").field("{.status.addresses[0].address}").text();
        let application = Self { t, url: format!("http://{address}:30080/") };
        t.wait_for(120, "the application answers", || application.page().output());
        application
    }

    pub fn page(&self) -> CommandLine {
        self.t.command("curl --silent --show-error --fail --connect-timeout 1 --max-time 10").arg(&self.url)
    }

    pub fn shell(&self, line: &str) -> CommandLine {
        self.t.child("dev", "exec web -- busybox sh -ec").arg(line)
    }
}
