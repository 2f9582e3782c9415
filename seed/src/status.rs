//! Reads and changes the state of an instance's processes.

use std::{thread, time::Duration};

use nix::sys::signal::Signal;

use crate::{
    error::Result,
    instance::{Instance, Settings},
    machine_network,
    process::ProcessId,
    supervisor::{SupervisorHandle, Unit},
};

impl Instance {
    /// Returns the names and process IDs of the running processes, including `supervisor`.
    pub fn processes(&self) -> Result<Vec<(String, i32)>> {
        SupervisorHandle::new(self).processes()
    }

    /// Returns a unit's process if it is running.
    pub fn process(&self, unit: &str) -> Result<Option<ProcessId>> {
        Ok(ProcessId::read(&self.pid_file(unit))?.filter(ProcessId::is_running))
    }

    /// Stops a unit until the next `up`. Returns true if it was running.
    pub fn stop_unit(&self, unit: &str) -> Result<bool> {
        let running = self.process(unit)?;
        if let (true, Some(supervisor)) = (Unit::remove(self, unit)?, SupervisorHandle::new(self).running()?)
        {
            supervisor.signal(Signal::SIGHUP)?;
            while running.as_ref().is_some_and(ProcessId::is_running) {
                thread::sleep(Duration::from_millis(20));
            }
        }
        Ok(running.is_some())
    }

    /// Returns the environment variables, except `PATH`, for the user's shell and commands.
    pub fn environment(&self, settings: &Settings) -> Vec<(&'static str, std::ffi::OsString)> {
        let no_proxy = settings.no_proxy();
        vec![
            // The commands run as root and must not create files in the user's home directory.
            ("HELM_CACHE_HOME", self.path("helm-cache").into()),
            ("KUBECACHEDIR", self.path("kubectl-cache").into()),
            ("KUBECONFIG", self.internal_kubeconfig().into()),
            ("LIBVIRT_DEFAULT_URI", settings.libvirt_uri().into()),
            ("SEEDBED_INSTANCE", self.name().into()),
            ("SEEDBED_STATE", self.root().into()),
            ("NO_PROXY", no_proxy.clone().into()),
            ("no_proxy", no_proxy.into()),
        ]
    }
}

impl Settings {
    /// Returns the user's `NO_PROXY` with the instance's addresses, because the user's proxy cannot reach them.
    pub fn no_proxy(&self) -> String {
        add_instance(&machine_network::proxy_variable("NO_PROXY").unwrap_or_default(), self)
    }
}

/// Adds the instance's addresses to the value of `NO_PROXY`.
fn add_instance(no_proxy: &str, settings: &Settings) -> String {
    let separator = if no_proxy.is_empty() { "" } else { "," };
    format!("{no_proxy}{separator}localhost,127.0.0.1,.seedbed.test,{}", settings.node_address_range())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::instance::LibvirtMode;

    #[test]
    fn instance_is_reached_without_proxy() {
        let settings = Settings { mode: LibvirtMode::System, slot: 0, machines: None };
        assert_eq!(add_instance("", &settings), "localhost,127.0.0.1,.seedbed.test,10.64.0.0/16");
        assert_eq!(add_instance("corp", &settings), "corp,localhost,127.0.0.1,.seedbed.test,10.64.0.0/16");
    }
}
