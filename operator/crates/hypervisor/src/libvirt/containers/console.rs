//! Talks to the guest agent of a container machine through the machine's second console.
//!
//! The protocol is that of virtual machines (<https://qemu-project.gitlab.io/qemu/interop/qemu-ga-ref.html>),
//! but libvirt implements it only for those. A terminal keeps unread output, so every command starts with a
//! synchronization that skips old responses.

use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use virt::domain::Domain;
use virt::stream::Stream;
use virt::sys;

use crate::HypervisorError;
use crate::libvirt::session::Session;

/// Alias of the console that the agent listens on.
const CONSOLE: &str = "console1";
/// Time limit for the synchronization; libvirt uses the same value for virtual machines.
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which the synchronization is repeated: the first message is lost if the agent has not opened
/// its terminal yet.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// The agent sends this byte before its response to `guest-sync-delimited`.
const DELIMITER: u8 = 0xff;
/// First and longest interval between reads of a stream without data.
const POLL_INTERVALS: (Duration, Duration) = (Duration::from_micros(200), Duration::from_millis(10));
/// Maximum number of bytes per write.
const CHUNK: usize = 64 << 10;

impl Session {
    /// Sends a command to the guest agent of a container machine and returns the response.
    pub fn container_agent(
        &self,
        name: &str,
        domain: &Domain,
        command: &str,
        timeout: Duration,
    ) -> Result<String, HypervisorError> {
        let deadline = Instant::now() + SYNC_TIMEOUT + timeout;
        let console = self.consoles.of(name);
        let mut last_id = console.lock();
        if Instant::now() >= deadline {
            return Err(HypervisorError::Busy {
                operation: self.operation.clone(),
                message: "other commands are waiting for this guest agent; nothing was sent".to_owned(),
            });
        }
        let unresponsive = |message: String| HypervisorError::AgentUnresponsive {
            operation: self.operation.clone(),
            domain: name.to_owned(),
            message,
        };
        let stream =
            Stream::new(&self.connect, sys::VIR_STREAM_NONBLOCK).map_err(|error| self.map_error(&error))?;
        domain
            .open_console(Some(CONSOLE), &stream, 0)
            .map_err(|error| unresponsive(error.message().to_owned()))?;
        let mut channel = Channel { session: self, stream: &stream, unread: Vec::new() };
        let answer = channel.synchronize(&mut last_id).and_then(|is_synchronized| {
            if !is_synchronized {
                return Err(unresponsive("no response to the synchronization".to_owned()));
            }
            channel
                .execute(command, Instant::now() + timeout)?
                .ok_or_else(|| HypervisorError::TimedOut { operation: self.operation.clone(), timeout })
        });
        if let Err(error) = stream.abort() {
            tracing::debug!(domain = name, %error, "failed to close the console's stream");
        }
        answer
    }
}

/// An open console.
struct Channel<'a> {
    session: &'a Session,
    stream: &'a Stream,
    unread: Vec<u8>,
}

impl Channel<'_> {
    /// Skips everything before the response to a new synchronization message. Returns false on timeout.
    fn synchronize(&mut self, last_id: &mut u32) -> Result<bool, HypervisorError> {
        let deadline = Instant::now() + SYNC_TIMEOUT;
        while Instant::now() < deadline {
            *last_id = last_id.wrapping_add(1);
            // The process ID avoids collisions with messages of an earlier operator process, which also
            // counted from one.
            let id = u64::from(*last_id) << 20 | u64::from(std::process::id() & 0xf_ffff);
            let command = json!({"execute": "guest-sync-delimited", "arguments": {"id": id}});
            let until = deadline.min(Instant::now() + SYNC_INTERVAL);
            if !self.send(format!("{command}\n").as_bytes(), until)? {
                continue;
            }
            while let Some(line) = self.line(until)? {
                let answer = line.rsplit(|byte| *byte == DELIMITER).next().unwrap_or_default();
                let answer = serde_json::from_slice::<Value>(answer).unwrap_or_default();
                if answer.get("return").and_then(Value::as_u64) == Some(id) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Sends the command and returns the response, or `None` on timeout.
    fn execute(&mut self, command: &str, deadline: Instant) -> Result<Option<String>, HypervisorError> {
        if !self.send(format!("{}\n", command.trim()).as_bytes(), deadline)? {
            return Ok(None);
        }
        while let Some(line) = self.line(deadline)? {
            let Ok(answer) = serde_json::from_slice::<Value>(&line) else {
                continue;
            };
            if let Some(error) = answer.get("error") {
                let message = error.get("desc").and_then(Value::as_str).unwrap_or("no reason given");
                return Err(self.session.operation_failed(format!("the guest agent: {message}")));
            }
            if answer.get("return").is_some() {
                return Ok(Some(answer.to_string()));
            }
        }
        Ok(None)
    }

    /// Sends all bytes. Returns false if the machine did not accept them in time.
    fn send(&mut self, mut bytes: &[u8], deadline: Instant) -> Result<bool, HypervisorError> {
        let mut pause = POLL_INTERVALS.0;
        while !bytes.is_empty() {
            let chunk = &bytes[..bytes.len().min(CHUNK)];
            let sent = self.stream.send(chunk).map_err(|error| self.session.map_error(&error))?;
            // Negative if the stream would block.
            match usize::try_from(sent).unwrap_or_default() {
                0 if Instant::now() >= deadline => return Ok(false),
                0 => sleep_with_backoff(&mut pause),
                sent => {
                    pause = POLL_INTERVALS.0;
                    bytes = bytes.get(sent..).unwrap_or_default();
                }
            }
        }
        Ok(true)
    }

    /// Returns the next line without its line feed, or `None` on timeout.
    fn line(&mut self, deadline: Instant) -> Result<Option<Vec<u8>>, HypervisorError> {
        let mut pause = POLL_INTERVALS.0;
        let mut buffer = vec![0; CHUNK];
        let mut searched = 0;
        loop {
            if let Some(end) = self.unread[searched..].iter().position(|byte| *byte == b'\n') {
                let rest = self.unread.split_off(searched + end + 1);
                let mut line = std::mem::replace(&mut self.unread, rest);
                line.pop();
                return Ok(Some(line));
            }
            searched = self.unread.len();
            let received = self.stream.recv(&mut buffer).map_err(|error| self.session.map_error(&error))?;
            match usize::try_from(received) {
                // The machine was powered off.
                Ok(0) => return Ok(None),
                Ok(received) => {
                    pause = POLL_INTERVALS.0;
                    self.unread.extend_from_slice(buffer.get(..received).unwrap_or_default());
                }
                Err(_) if Instant::now() >= deadline => return Ok(None),
                Err(_) => sleep_with_backoff(&mut pause),
            }
        }
    }
}

fn sleep_with_backoff(pause: &mut Duration) {
    sleep(*pause);
    *pause = (*pause * 2).min(POLL_INTERVALS.1);
}
