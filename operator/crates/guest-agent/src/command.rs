//! Runs short commands in a guest.

use std::fmt;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use crate::{Guest, GuestError};

/// First delay before the command's status is polled; doubles up to [`MAX_DELAY`].
const INITIAL_DELAY: Duration = Duration::from_millis(25);
const MAX_DELAY: Duration = Duration::from_millis(400);
/// Maximum size of a command's input. libvirt writes each message to the agent's socket at once; a message
/// larger than the socket's buffer (Linux: 208 KiB by default) is corrupted and never answered. This many
/// bytes take less than 128 KiB as base64.
pub(crate) const MAX_INPUT_BYTES: usize = 90_000;

/// A short command. Pass secrets as `input`: arguments are visible to all processes in the guest and in its
/// journal.
#[derive(Clone)]
pub struct GuestCommand {
    pub description: String,
    /// Path of the program in the guest.
    pub path: String,
    /// Arguments of the program.
    pub arguments: Vec<String>,
    /// Standard input, at most 90,000 bytes.
    pub input: Vec<u8>,
    /// How long to wait until the command ends.
    pub timeout: Duration,
}

impl fmt::Debug for GuestCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GuestCommand")
            .field("description", &self.description)
            .field("path", &self.path)
            .field("input", &format_args!("{} bytes", self.input.len()))
            .finish_non_exhaustive()
    }
}

/// The result of a short command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandOutput {
    /// Exit code, or 128 plus the signal's number if a signal ended the command.
    pub exit_code: i32,
    /// Standard output.
    pub stdout: Vec<u8>,
    /// Standard error.
    pub stderr: Vec<u8>,
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct ExecArguments<'a> {
    path: &'a str,
    arg: &'a [String],
    #[serde(skip_serializing_if = "Option::is_none")]
    input_data: Option<String>,
    capture_output: bool,
}

#[derive(Deserialize)]
struct Started {
    pid: i64,
}

#[derive(Serialize)]
struct Pid {
    pid: i64,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Status {
    exited: bool,
    exitcode: Option<i32>,
    signal: Option<i32>,
    out_data: Option<String>,
    err_data: Option<String>,
}

impl Guest {
    /// Runs a short command in the guest and waits until it ends.
    pub async fn exec(&self, command: &GuestCommand) -> Result<CommandOutput, GuestError> {
        if command.input.len() > MAX_INPUT_BYTES {
            return Err(GuestError::Invalid {
                description: format!("input of {}", command.description),
                found: format!("{} bytes", command.input.len()),
                expected: format!("at most {MAX_INPUT_BYTES} bytes"),
            });
        }
        let arguments = ExecArguments {
            path: &command.path,
            arg: &command.arguments,
            input_data: (!command.input.is_empty()).then(|| STANDARD.encode(&command.input)),
            capture_output: true,
        };
        let started: Started = self.command("guest-exec", arguments).await?;
        let mut delay = INITIAL_DELAY;
        let mut waited = Duration::ZERO;
        loop {
            self.sleep.sleep(delay).await;
            waited += delay;
            let status: Status = self.command("guest-exec-status", Pid { pid: started.pid }).await?;
            if status.exited {
                return self.output(status);
            }
            if waited >= command.timeout {
                return Err(GuestError::Unfinished {
                    domain: self.domain.clone(),
                    description: command.description.clone(),
                    timeout: command.timeout,
                });
            }
            delay = (delay * 2).min(MAX_DELAY);
        }
    }

    fn output(&self, status: Status) -> Result<CommandOutput, GuestError> {
        let malformed = |reason: String| GuestError::Malformed {
            domain: self.domain.clone(),
            command: "guest-exec-status".to_owned(),
            reason,
        };
        let decode = |data: Option<String>| {
            STANDARD.decode(data.unwrap_or_default()).map_err(|error| malformed(error.to_string()))
        };
        let exit_code = match (status.exitcode, status.signal) {
            (Some(code), _) => code,
            (None, Some(signal)) => 128 + signal,
            (None, None) => {
                return Err(malformed("the response has neither an exit code nor a signal".to_owned()));
            }
        };
        Ok(CommandOutput { exit_code, stdout: decode(status.out_data)?, stderr: decode(status.err_data)? })
    }
}
