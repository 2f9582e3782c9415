//! Runs the cases whose commands are typed inside another system, where the harness does not exist.

use std::process::Command;

use seedbed_tests::repository_root;

/// A script that hangs must leave time for the later cases.
const LIMIT_MINUTES: u32 = 180;

/// Runs a script in `tests`, whose output goes to that of the harness.
pub fn run(line: &str) -> Result<(), String> {
    let mut words = line.split(' ');
    let script = repository_root().join("tests").join(words.next().unwrap());
    let minute: u32 = std::env::var("SEEDBED_TEST_MINUTE").map_or(60, |seconds| seconds.parse().unwrap());
    // In the foreground, the script still gets Ctrl-C.
    let mut command = Command::new("timeout");
    command.args(["--foreground", "--verbose", "--kill-after=10m", &(LIMIT_MINUTES * minute).to_string()]);
    command.arg(script).args(words).current_dir(repository_root());
    let status = command.status().map_err(|error| format!("cannot run tests/{line}: {error}"))?;
    if status.success() {
        Ok(())
    } else {
        Err(format!("tests/{line} failed ({status}); its output is above"))
    }
}
