//! Executes the effects of a host, which delete its orphans.

use jiff::{SignedDuration, Timestamp};
use seedbed_crds::{HypervisorHost, HypervisorHostSpec, OrphanedResource};
use seedbed_hypervisor::{DomainInfo, Hypervisor, Inventory, Owner, PowerState};
use seedbed_planner::effect::HostEffect;
use seedbed_planner::{names, volumes};

use super::orphans::{DOMAIN, NETWORK};
use crate::capabilities;
use crate::error::ReconcileError;
use crate::runtime::effect;

/// Deletes orphans after their grace period, domains before networks. Volumes go only with their domain or
/// network, because a renamed domain
/// that was disowned may still use them.
pub async fn delete_expired(
    host: &HypervisorHost,
    orphans: &[OrphanedResource],
    inventory: &Inventory,
    hypervisor: &dyn Hypervisor,
    now: Timestamp,
) -> Result<(), ReconcileError> {
    let grace = SignedDuration::from_secs(host.spec.orphan_grace_period_seconds);
    for orphan in orphans.iter().filter(|o| now.duration_since(o.since.0) >= grace) {
        if orphan.kind == DOMAIN {
            let domain = inventory.domains.iter().find(|d| d.name == orphan.name);
            let Some((domain, owner)) = domain.and_then(|d| Some((d, d.owner.as_ref()?))) else {
                continue;
            };
            let work = delete_domain(&host.spec, domain, owner, inventory, hypervisor);
            effect::execute(&orphan.name, HostEffect::RemoveOrphanedDomain, work).await?;
        } else if orphan.kind == NETWORK {
            let network = inventory.networks.iter().find(|n| n.name == orphan.name);
            let Some(owner) = network.and_then(|n| n.owner.as_ref()) else {
                continue;
            };
            let work = async {
                let prefix = volumes::volume_prefix(&owner.cluster_uid);
                let is_unused = |name: &str| {
                    inventory.domains.iter().all(|domain| !domain.attached_volumes.contains_key(name))
                };
                let own: Vec<_> =
                    inventory.volumes.iter().filter(|volume| volume.name.starts_with(&prefix)).collect();
                // The network has to wait, because it is the only proof of their owner.
                if !own.iter().all(|volume| is_unused(&volume.name)) {
                    return Ok(());
                }
                for volume in own {
                    hypervisor.delete_volume(&volume.name).await?;
                }
                hypervisor.delete_network(&orphan.name, owner).await
            };
            effect::execute(&orphan.name, HostEffect::RemoveOrphanedNetwork, work).await?;
        }
    }
    Ok(())
}

async fn delete_domain(
    host: &HypervisorHostSpec,
    domain: &DomainInfo,
    owner: &Owner,
    inventory: &Inventory,
    hypervisor: &dyn Hypervisor,
) -> Result<(), ReconcileError> {
    if domain.power != PowerState::Off {
        hypervisor.destroy_domain(&domain.name, owner).await?;
    }
    // The definition is deleted last, because only its metadata names the owner of the volumes if this is
    // interrupted.
    if let (Some(machine), Some(uid)) = (&owner.machine, &owner.machine_uid) {
        hypervisor
            .delete_volume(&names::root_volume(
                &owner.namespace,
                machine,
                uid,
                capabilities::of(host).needs_short_volume_names,
            ))
            .await?;
        hypervisor.delete_volume(&names::cidata_volume(&owner.namespace, machine, uid)).await?;
        for volume in inventory.volumes.iter().filter(|volume| names::is_volume_of(&volume.name, uid)) {
            hypervisor.delete_volume(&volume.name).await?;
        }
    }
    hypervisor.undefine_domain(&domain.name, owner).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::hypervisor_host::orphans::tests::{MACHINE_UID, domain, owner};
    use crate::testing::empty_host;
    use crate::testing::objects::new_host;

    #[tokio::test]
    async fn orphaned_domain_is_deleted_with_its_extra_disks() {
        let host = empty_host();
        let owner = owner(Some("ours"));
        let volumes = names::extra_volumes("default", "demo-cp-0", MACHINE_UID, false, 2);
        for name in volumes.iter().chain([&"other.vdc.raw".to_owned()]) {
            host.make_foreign_volume(name);
        }
        let inventory = host.inventory().await.unwrap();
        let spec = new_host().spec;
        delete_domain(&spec, &domain("default.demo-cp-0", Some("ours")), &owner, &inventory, &host)
            .await
            .unwrap();
        let left: Vec<_> = host.inventory().await.unwrap().volumes.into_iter().map(|v| v.name).collect();
        assert_eq!(left, ["other.vdc.raw"]);
    }
}
