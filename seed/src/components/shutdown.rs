//! Shuts the guests of an instance down in the order of hibernation, without the operator.

use std::{
    thread,
    time::{Duration, Instant},
};

use crate::{
    components::{
        libvirt::{virsh, virsh_list},
        libvirt_cleanup::domains_in_pool,
    },
    error::Result,
    instance::{Instance, LibvirtMode, Settings},
    progress::ProgressReporter,
};

/// How long the workers, and then the control planes, have. The operator gives a guest the same time.
const TIMEOUT: Duration = Duration::from_mins(2);

/// Asks the running machines to shut down, workers first, and waits for them. The caller cuts the power of those that still run.
pub(crate) fn shut_down(
    instance: &Instance,
    settings: &Settings,
    progress: &mut dyn ProgressReporter,
) -> Result<()> {
    let running =
        || virsh_list(instance, settings, "list the running domains", &["list", "--name", "--state-running"]);
    let mut machines = running()?;
    // Retained machines end with the instance's own libvirt, and keep running in that of the machine.
    if settings.mode == LibvirtMode::System {
        let owned = domains_in_pool(instance, settings)?.owned;
        machines.retain(|domain| owned.contains(domain));
    }
    let (control_planes, workers): (Vec<_>, Vec<_>) =
        machines.into_iter().partition(|domain| is_control_plane(domain));
    for mut group in [workers, control_planes].into_iter().filter(|group| !group.is_empty()) {
        progress.update("machines", &format!("shutting down {}", group.join(", ")));
        group.retain(|domain| request(instance, settings, domain).is_ok());
        let deadline = Instant::now() + TIMEOUT;
        while !group.is_empty() && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(200));
            let found = running()?;
            group.retain(|domain| found.contains(domain));
        }
        if !group.is_empty() {
            progress.update(
                "machines",
                &format!(
                    "powering off {}, which did not shut down within {} s",
                    group.join(", "),
                    TIMEOUT.as_secs()
                ),
            );
        }
    }
    Ok(())
}

fn request(instance: &Instance, settings: &Settings, domain: &str) -> Result<String> {
    // With this signal, systemd powers off. libvirt's own request reaches only other init systems.
    let arguments = if settings.has_containers() {
        vec!["send-process-signal", domain, "1", "rt6"]
    } else {
        vec!["shutdown", domain]
    };
    virsh(instance, settings, "shut a machine down", &arguments)
}

fn is_control_plane(domain: &str) -> bool {
    domain.rsplit_once("-cp-").is_some_and(|(_, index)| index.parse::<u32>().is_ok())
}
