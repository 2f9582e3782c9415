//! Keeps `down` from deleting machines that a user retained on purpose. Their disks are in the instance's directory.

use serde_json::Value;

use crate::{
    components::{libvirt, libvirt_cleanup},
    error::{Error, Result},
    instance::{Instance, LibvirtMode, Settings, kubectl::qualified_name},
    progress::ProgressReporter,
};

impl Instance {
    /// Fails if `down` would stop halfway, after it has deleted the clusters: because machines were retained, or because these clusters
    /// would retain theirs.
    pub(crate) fn check_nothing_is_retained(&self, settings: &Settings, clusters: &[Value]) -> Result<()> {
        let retained = match settings.mode {
            LibvirtMode::Namespace => {
                let machines = libvirt::defined_machines(self)?.into_iter();
                machines.filter(|(_, xml)| !libvirt_cleanup::has_owner(xml)).map(|(name, _)| name).collect()
            }
            LibvirtMode::System => libvirt_cleanup::domains_in_pool(self, settings)?.retained,
            LibvirtMode::None => return Ok(()),
        };
        if !retained.is_empty() {
            return Err(self.machines_without_cluster(settings, &retained));
        }
        let retaining = clusters.iter().filter(|cluster| cluster["spec"]["deletionPolicy"] == "Retain");
        let retaining: Vec<String> = retaining.map(qualified_name).collect();
        if retaining.is_empty() {
            return Ok(());
        }
        Err(Error::unexpected(
            format!("the instance {self}"),
            format!("clusters with `deletionPolicy: Retain` ({}), and deleted nothing", retaining.join(", ")),
            "none, because `kubectl seedbed down` would delete their disks. Set the policy to `Delete`, or keep everything with `kubectl seedbed stop`",
        ))
    }

    /// Fails if machines are left that the instance's removal would destroy. With `force`, only reports the machines that the instance's own
    /// libvirt loses.
    pub(crate) fn check_no_machine_is_left(
        &self,
        settings: &Settings,
        force: bool,
        progress: &mut dyn ProgressReporter,
    ) -> Result<()> {
        let machines: Vec<String> = match settings.mode {
            LibvirtMode::Namespace => libvirt::defined_machines(self)?.into_keys().collect(),
            LibvirtMode::System => libvirt_cleanup::domains_in_pool(self, settings)?.retained,
            LibvirtMode::None => return Ok(()),
        };
        if machines.is_empty() {
            return Ok(());
        }
        if force && settings.mode == LibvirtMode::Namespace {
            progress.update("machines", &format!("destroying {}, with all disks", machines.join(", ")));
            return Ok(());
        }
        Err(self.machines_without_cluster(settings, &machines))
    }

    fn machines_without_cluster(&self, settings: &Settings, machines: &[String]) -> Error {
        let remedy = if settings.mode == LibvirtMode::Namespace {
            "`kubectl seedbed run virsh undefine …`, or run `kubectl seedbed down --force`"
        } else {
            "`virsh undefine …`"
        };
        Error::unexpected(
            format!("libvirt of the instance {self}"),
            format!("machines without a cluster: {}", machines.join(", ")),
            format!(
                "none, because `kubectl seedbed down` would delete their disks. Clusters with `deletionPolicy: Retain` leave such machines. Remove them with {remedy}"
            ),
        )
    }
}
