//! Opens the terminal of a container machine's guest agent without libvirtd.
//!
//! Each container machine has a process `libvirt_lxc`, whose PID is the domain's ID. It connects each console of the machine to a
//! pseudo-terminal of the host, whose master it gets as `--console FD` (`virLXCProcessBuildControllerCmd`). `virDomainOpenConsole` only opens
//! the other end and copies between it and a stream. An operator on the same computer can open that end itself. The guest has no
//! influence on any of the paths.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use super::agent::{AgentError, Terminal};

pub(super) struct LocalTerminal(File);

impl LocalTerminal {
    /// Returns `None` if the machine is off, or if this process cannot see or access its process, as in a pod.
    pub(super) fn open(domain: &str, id: u32) -> Option<Self> {
        let process = Path::new("/proc").join(id.to_string());
        let number = terminal_number(&process, domain)?;
        let file = File::options()
            .read(true)
            .write(true)
            .custom_flags(libc::O_NOCTTY | libc::O_NONBLOCK)
            .open(process.join(format!("root/dev/pts/{number}")))
            .ok()?;
        // If the machine went off meanwhile, the number can belong to somebody's shell. Linux does not reuse that of an open terminal.
        (terminal_number(&process, domain)? == number).then_some(Self(file))
    }
}

/// Returns the number in `/dev/pts` of the second console, if the process runs this domain.
fn terminal_number(process: &Path, domain: &str) -> Option<u32> {
    let command = fs::read_to_string(process.join("cmdline")).ok()?;
    let words: Vec<&str> = command.split('\0').collect();
    let values = |flag| words.windows(2).filter(move |pair| pair[0] == flag).map(|pair| pair[1]);
    if !words.first()?.ends_with("/libvirt_lxc") || values("--name").next()? != domain {
        return None;
    }
    let descriptor: u32 = values("--console").nth(1)?.parse().ok()?;
    let facts = fs::read_to_string(process.join(format!("fdinfo/{descriptor}"))).ok()?;
    facts.lines().find_map(|line| line.strip_prefix("tty-index:")?.trim().parse().ok())
}

impl Terminal for LocalTerminal {
    fn send(&mut self, bytes: &[u8]) -> Result<usize, AgentError> {
        transferred(self.0.write(bytes))
    }

    fn receive(&mut self, buffer: &mut [u8]) -> Result<usize, AgentError> {
        transferred(self.0.read(buffer))
    }
}

fn transferred(result: io::Result<usize>) -> Result<usize, AgentError> {
    match result {
        // The master is closed.
        Ok(0) => Err(AgentError::machine_is_off()),
        Err(error) if error.raw_os_error() == Some(libc::EIO) => Err(AgentError::machine_is_off()),
        Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => Ok(0),
        result => result.map_err(|error| AgentError::Unresponsive(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(command: &str) -> Option<u32> {
        let process = tempfile::tempdir().unwrap();
        fs::write(process.path().join("cmdline"), command.replace(' ', "\0")).unwrap();
        fs::create_dir(process.path().join("fdinfo")).unwrap();
        fs::write(process.path().join("fdinfo/27"), "pos:\t0\ntty-index:\t3\n").unwrap();
        fs::write(process.path().join("fdinfo/28"), "pos:\t0\ntty-index:\t4\n").unwrap();
        terminal_number(process.path(), "default.a-cp-0")
    }

    #[test]
    fn only_the_process_of_this_machine_is_used() {
        let consoles = "--console 27 --console 28 --security=none ";
        let program = "/usr/libexec/libvirt_lxc";
        assert_eq!(number(&format!("{program} --name default.a-cp-0 {consoles}")), Some(4));
        assert_eq!(number(&format!("{program} --name default.b-cp-0 {consoles}")), None);
        assert_eq!(number(&format!("/usr/bin/vim --name default.a-cp-0 {consoles}")), None);
        assert_eq!(number(&format!("{program} --name default.a-cp-0 --console 27 ")), None);
        // A process that has ended has no command line.
        assert_eq!(number(""), None);
    }
}
