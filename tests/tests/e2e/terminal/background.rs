//! A command that runs beside the case.

use std::fs::File;
use std::process::Child;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::command_line::read;

/// Dropping it stops the command, also when the case fails.
#[must_use = "dropping it stops the command"]
pub struct Background {
    child: Child,
    screen: File,
}

impl Background {
    pub(super) fn new(child: Child, screen: File) -> Self {
        Self { child, screen }
    }

    /// Returns what the command has printed so far, on both outputs.
    pub fn screen(&self) -> String {
        read(&self.screen)
    }

    /// Waits for the end of the command. Both results contain what it has printed.
    pub fn wait(mut self) -> Result<String, String> {
        if self.child.wait().unwrap().success() { Ok(self.screen()) } else { Err(self.screen()) }
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        // The ID of a process that has been waited for can belong to another one.
        if let (Ok(None), Ok(pid)) = (self.child.try_wait(), i32::try_from(self.child.id())) {
            let _ = kill(Pid::from_raw(pid), Signal::SIGTERM);
            let _ = self.child.wait();
        }
    }
}
