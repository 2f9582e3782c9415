//! The command `down`: removes an instance, and its contexts from the user's kubeconfig.

use std::path::PathBuf;

use seedbed_instance::{DownOptions, Instance, Outcome, ProgressReporter};

use super::contexts;
use crate::{args::DownArgs, console::Console, error::Error};

pub(super) fn down(instance: &Instance, options: &DownArgs, console: &Console) -> Result<(), Error> {
    let options =
        DownOptions { force: options.force, asks: !options.yes, timeout: options.timeout.duration() };
    let seed = instance.settings()?.map(|settings| format!("127.0.0.1:{}", settings.api_port()));
    let mut progress = RemovingContexts {
        console: console.clone(),
        seed,
        files: contexts::linked_files(instance),
        files_of_kind: contexts::files_of_kind(instance),
        result: Ok(()),
    };
    instance.down(options, &mut progress)?;
    progress.result
}

/// Removes the contexts as soon as the seed has stopped. Deleting the directory takes a while, and after an interruption there, nothing
/// would know the files any more.
struct RemovingContexts {
    console: Console,
    seed: Option<String>,
    files: Vec<PathBuf>,
    files_of_kind: Vec<PathBuf>,
    result: Result<(), Error>,
}

impl ProgressReporter for RemovingContexts {
    fn update(&mut self, step: &str, message: &str) {
        self.console.update(step, message);
    }

    fn finish(&mut self, step: &str, outcome: &Outcome) {
        self.console.finish(step, outcome);
        if let Some(seed) = self.seed.take_if(|_| ["processes", "instance"].contains(&step)) {
            contexts::kind::retain(&seed, &self.files_of_kind, &[], &self.console);
            self.result = contexts::remove(&seed, &self.files, &self.console).map(drop);
        }
    }

    fn may_continue(&mut self, question: &str) -> bool {
        self.console.may_continue(question)
    }
}
