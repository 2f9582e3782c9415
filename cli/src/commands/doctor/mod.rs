//! The command `doctor`: checks whether this machine can run an instance, and says what to do if it cannot.

mod facts;
mod findings;

use std::process::{Command, ExitCode};

use seedbed_seed::{Instance, LibvirtMode, MachineType};

use self::{
    facts::Facts,
    findings::{Finding, Level},
};
use crate::{args::HostArgs, bundled, console::Console, error::Error};

/// Prints all findings. The exit code is 1 if `up` would fail.
pub(super) fn doctor(instance: &Instance, args: &HostArgs, console: &Console) -> Result<ExitCode, Error> {
    check_architecture(std::env::consts::ARCH)?;
    let facts = Facts::read(instance, args)?;
    let findings: Vec<Finding> = [programs(&facts)?].into_iter().chain(findings::all(&facts)).collect();
    for finding in &findings {
        let text = format!("{:<8} {:<10} {}", finding.level.as_str(), finding.topic, finding.text);
        console.print(&text.replace('\n', &format!("\n{:20}", "")));
    }
    Ok(if findings.iter().any(|finding| finding.level == Level::Error) {
        ExitCode::FAILURE
    } else {
        ExitCode::SUCCESS
    })
}

/// Prints the warnings, and fails on an error. Returns the options of `hack/install` for this instance.
pub(super) fn before_up(
    instance: &Instance,
    args: &HostArgs,
    console: &Console,
) -> Result<Vec<&'static str>, Error> {
    let facts = Facts::read(instance, args)?;
    for Finding { level, topic, text } in findings::all(&facts) {
        match level {
            Level::Error => return Err(Error::Finding { topic, text }),
            Level::Warning => console.print_step("doctor", &format!("warning, {topic}: {text}")),
            Level::Note | Level::Ok => {}
        }
    }
    Ok(install_options(&facts))
}

pub(super) fn check_architecture(architecture: &'static str) -> Result<(), Error> {
    if architecture == "x86_64" { Ok(()) } else { Err(Error::Architecture(architecture)) }
}

fn install_options(facts: &Facts) -> Vec<&'static str> {
    let machines = match (facts.mode, facts.machines) {
        (LibvirtMode::None, _) => "none",
        (_, Some(MachineType::Kvm)) => "kvm",
        (_, Some(MachineType::Container)) => "container",
        (_, Some(MachineType::Emulated)) => "emulated",
        (_, None) => "any",
    };
    vec!["--machines", machines]
}

fn programs(facts: &Facts) -> Result<Finding, Error> {
    let files = bundled::extract_temporarily()?;
    let mut install = Command::new(files.path().join("hack/install"));
    let output = install.args(["--check", "--no-build"]).args(install_options(facts)).output();
    let output = output.map_err(Error::run("hack/install"))?;
    let text =
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().replace("install: ", "");
    let level = match output.status.code() {
        Some(0) => Level::Ok,
        // `up` installs them.
        Some(3) => Level::Note,
        _ => Level::Error,
    };
    Ok(Finding { level, topic: "programs", text })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arm64_is_refused() {
        assert!(check_architecture("aarch64").unwrap_err().to_string().contains("does not support aarch64"));
    }
}
