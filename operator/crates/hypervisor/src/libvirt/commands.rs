//! Runs short shell scripts in guests.

use std::thread::sleep;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use virt::domain::Domain;

use super::session::Session;
use crate::HypervisorError;

/// Time limit for short commands in a machine.
pub(super) const COMMAND_TIMEOUT: Duration = Duration::from_secs(20);

impl Session {
    /// Runs a short shell script as root in the machine and waits until it ends.
    pub(super) fn run_in_guest(
        &self,
        name: &str,
        domain: &Domain,
        script: &str,
        arguments: &[&str],
    ) -> Result<(), HypervisorError> {
        let pid = self.start_in_guest(name, domain, script, arguments)?;
        self.wait_in_guest(name, domain, &pid, Instant::now() + COMMAND_TIMEOUT)
    }

    pub(super) fn start_in_guest(
        &self,
        name: &str,
        domain: &Domain,
        script: &str,
        arguments: &[&str],
    ) -> Result<Value, HypervisorError> {
        let arguments: Vec<&str> =
            ["-c", script, "sh"].into_iter().chain(arguments.iter().copied()).collect();
        let command = json!({
            "execute": "guest-exec",
            "arguments": {"path": "/bin/sh", "arg": arguments, "capture-output": true},
        });
        let answer = self.guest_agent_return(name, domain, &command)?;
        Ok(answer["pid"].clone())
    }

    pub(super) fn wait_in_guest(
        &self,
        name: &str,
        domain: &Domain,
        pid: &Value,
        deadline: Instant,
    ) -> Result<(), HypervisorError> {
        let command = json!({"execute": "guest-exec-status", "arguments": {"pid": pid}});
        loop {
            let status = self.guest_agent_return(name, domain, &command)?;
            if status["exited"] == true {
                return match status["exitcode"].as_i64() {
                    Some(0) => Ok(()),
                    code => Err(self.operation_failed(format!(
                        "a command in machine {name} exited with status {}: {}",
                        code.unwrap_or(-1),
                        String::from_utf8_lossy(
                            &STANDARD.decode(status["err-data"].as_str().unwrap_or("")).unwrap_or_default()
                        )
                        .trim()
                    ))),
                };
            }
            if Instant::now() >= deadline {
                return Err(HypervisorError::TimedOut {
                    operation: self.operation.clone(),
                    timeout: COMMAND_TIMEOUT,
                });
            }
            sleep(Duration::from_millis(20));
        }
    }

    fn guest_agent_return(
        &self,
        name: &str,
        domain: &Domain,
        command: &Value,
    ) -> Result<Value, HypervisorError> {
        let answer =
            (self.machine_type.agent_command)(self, name, domain, &command.to_string(), COMMAND_TIMEOUT)?;
        let answer: Value = serde_json::from_str(&answer).unwrap_or_default();
        Ok(answer["return"].clone())
    }
}
