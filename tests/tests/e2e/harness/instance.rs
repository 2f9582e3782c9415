//! The instance in which the cases run. It is kept from one case to the next, as long as they leave it usable.

use std::path::Path;

use seedbed_tests::{EnvironmentOptions, TestEnvironment, run_command};

use super::case::{Body, Leaves, Needs};
use super::sample;

pub struct SharedInstance {
    options: EnvironmentOptions,
    /// The running instance, and what the last case has left in it.
    running: Option<(&'static TestEnvironment, Leaves)>,
}

impl SharedInstance {
    pub fn new(options: EnvironmentOptions) -> Self {
        Self { options, running: None }
    }

    /// Provides what a case needs, and runs its body. After a failure, `evidence` has a support bundle and the instance's logs.
    pub fn run(&mut self, needs: Needs, leaves: Leaves, body: Body, evidence: &Path) -> Result<(), String> {
        if needs == Needs::NewInstance || matches!(self.running, Some((_, Leaves::ChangedInstance))) {
            self.remove()?;
        }
        let options = self.options;
        // Threads that a failed case has left behind can still refer to its environment.
        let (env, left) = self.running.get_or_insert_with(|| {
            (Box::leak(Box::new(TestEnvironment::start("e2e", options))), Leaves::AsFound)
        });
        let as_found = *left == Leaves::AsFound;
        let result = env.run_in_network(move |ctx| {
            Box::pin(async move {
                sample::prepare(&ctx, needs, as_found).await;
                body(ctx).await;
            })
        });
        *left = if result.is_ok() { leaves } else { Leaves::ChangedInstance };
        result.map_err(|error| format!("{error}\n{}", collect_evidence(env, evidence)))
    }

    pub fn remove(&mut self) -> Result<(), String> {
        let Some((env, _)) = self.running.take() else {
            return Ok(());
        };
        env.stop().map_err(|error| format!("cannot delete the instance of the tests: {error}"))
    }
}

/// Returns a sentence that says where the files are.
fn collect_evidence(env: &TestEnvironment, dir: &Path) -> String {
    // The logs are there even if the case has broken the seed cluster.
    env.save_logs(dir);
    let bundle = run_command(env.plugin("support-bundle").arg("--file").arg(dir.join("support-bundle.tar")));
    match bundle {
        Ok(_) => format!("The logs and a support bundle are in {}", dir.display()),
        Err(error) => {
            format!("The logs are in {}, but the support bundle has failed: {error}", dir.display())
        }
    }
}
