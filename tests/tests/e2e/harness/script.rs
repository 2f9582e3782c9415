//! Runs the cases whose bodies are shell scripts.

use std::path::Path;
use std::process::Command;

use seedbed_tests::repository_root;

/// Runs a script in `tests`, whose output goes to that of the harness. `tests/lib.sh` writes support bundles to `evidence`.
pub fn run(line: &str, evidence: &Path) -> Result<(), String> {
    let mut words = line.split(' ');
    let name = words.next().unwrap();
    let script = repository_root().join("tests").join(name);
    let mut command = match std::env::var("SUDO_USER") {
        // This script compiles in the checkout, which must not get files of root.
        Ok(user) if name == "takeover" => {
            let mut command = Command::new("runuser");
            command.args(["--preserve-environment", "--user", &user, "--"]).arg(script);
            command
        }
        _ => Command::new(script),
    };
    command.args(words).current_dir(repository_root()).env("SEEDBED_TEST_EVIDENCE", evidence);
    let status = command.status().map_err(|error| format!("cannot run tests/{line}: {error}"))?;
    if status.success() {
        Ok(())
    } else {
        Err(format!("tests/{line} failed ({status}); its output is above"))
    }
}
