//! Runs the tools that format, mount and grow file systems.

use std::process::{Command, Stdio};

use tonic::Status;

/// Returns what the program prints, or fails with its error messages.
pub fn run(program: &str, arguments: &[&str]) -> Result<String, Status> {
    run_accepting(&[0], program, arguments)
}

/// Does the same for a program that has several exit codes for success.
pub fn run_accepting(codes: &[i32], program: &str, arguments: &[&str]) -> Result<String, Status> {
    let output = Command::new(program).args(arguments).stdin(Stdio::null()).output();
    let output = output.map_err(|error| Status::internal(format!("cannot run {program}: {error}")))?;
    let [printed, errors] =
        [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes).trim().to_owned());
    if output.status.code().is_some_and(|code| codes.contains(&code)) {
        return Ok(printed);
    }
    Err(Status::internal(format!(
        "{program} {} failed ({}): {errors} {printed}",
        arguments.join(" "),
        output.status
    )))
}
