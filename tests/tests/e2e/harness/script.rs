//! Runs the cases whose bodies are shell scripts.

use std::path::Path;
use std::process::Command;

use seedbed_tests::repository_root;

/// A script that hangs must leave time for the later cases.
const LIMIT_MINUTES: u32 = 180;

/// Runs a script in `tests`, whose output goes to that of the harness. `tests/lib.sh` writes support bundles to `evidence`.
pub fn run(line: &str, evidence: &Path) -> Result<(), String> {
    let mut words = line.split(' ');
    let name = words.next().unwrap();
    let script = repository_root().join("tests").join(name);
    let minute: u32 = std::env::var("SEEDBED_TEST_MINUTE").map_or(60, |seconds| seconds.parse().unwrap());
    // In the foreground, the script still gets Ctrl-C.
    let mut command = Command::new("timeout");
    command.args(["--foreground", "--verbose", "--kill-after=10m", &(LIMIT_MINUTES * minute).to_string()]);
    // This script compiles in the checkout, which must not get files of root. `hack/test` names the user if it has used sudo.
    if let ("takeover", Ok(user)) = (name, std::env::var("SEEDBED_TEST_USER")) {
        command.args(["runuser", "--preserve-environment", "--user", &user, "--"]);
    }
    command.arg(script);
    command.args(words).current_dir(repository_root()).env("SEEDBED_TEST_EVIDENCE", evidence);
    let status = command.status().map_err(|error| format!("cannot run tests/{line}: {error}"))?;
    if status.success() {
        Ok(())
    } else {
        Err(format!("tests/{line} failed ({status}); its output is above"))
    }
}
