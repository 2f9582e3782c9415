//! Checks that a command can be interrupted, repeated and run concurrently with itself.

use super::{CommandLine, like};

impl CommandLine {
    /// Interrupts the command at several moments and repeats it, and then runs two at a time. `undo` takes its effect back in between, and
    /// has to succeed. If another run has done the work, the command may fail with a message that is like one of `refusals`.
    pub fn survives(
        &self,
        refusals: &[&str],
        undo: impl Fn() -> Result<String, String>,
    ) -> Result<(), String> {
        let is_done = || match self.outcome() {
            (Some(0), _) => Ok(()),
            (_, screen) if refusals.iter().any(|pattern| like(&screen, pattern).is_ok()) => Ok(()),
            (_, screen) => Err(format!("`{self}` failed: {screen}")),
        };
        for seconds in [0.05, 0.3, 1.0] {
            self.clone().interrupted_after(seconds).outcome();
            is_done()?;
            undo()?;
        }
        std::thread::scope(|scope| {
            let first = scope.spawn(is_done);
            is_done().and(first.join().unwrap())
        })
    }
}
