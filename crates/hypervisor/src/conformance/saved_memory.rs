//! Tests of the saved memory of virtual machines.

use super::extra_disks::{remove, start};
use super::{Failure, Fixture, Report, ensure, equal};
use crate::{
    AttachedVolume, DISK_COPY_SUFFIX, DiskCopies, DomainSpec, Hypervisor, OwnedDomain, PowerState,
    VolumeFormat, VolumeSpec, memory_volume,
};

pub(super) async fn run(host: &dyn Hypervisor, fixture: &Fixture, report: &mut Report) {
    let domain = fixture.domain("saved", &fixture.disk("saved").name);
    let volume = VolumeSpec { format: VolumeFormat::Raw, ..fixture.volume("remembered") };
    let mut result = fits_only_its_disks(host, fixture, &domain, &volume).await;
    result = result.and(remove(host, &domain).await);
    result = result.and(host.delete_volume(&volume.name).await.map_err(Failure::from));
    report.add("saved memory is loaded once, and only with unchanged disks", result);

    let copy = fixture.name("saved") + DISK_COPY_SUFFIX;
    let mut result = follows_the_copy(host, fixture, &domain, &copy).await;
    result = result.and(remove(host, &domain).await);
    for name in [memory_volume(&copy), copy] {
        result = result.and(host.delete_volume(&name).await.map_err(Failure::from));
    }
    report.add("saved memory belongs to one copy of the disks", result);
}

async fn fits_only_its_disks(
    host: &dyn Hypervisor,
    fixture: &Fixture,
    domain: &DomainSpec,
    volume: &VolumeSpec,
) -> Result<(), Failure> {
    let DomainSpec { name, owner, .. } = domain;
    let machines = [OwnedDomain { name: name.clone(), owner: owner.clone() }];
    create(host, fixture, domain).await?;
    host.save_memory(&machines).await?;
    host.start_domain(name, owner).await?;
    host.destroy_domain(name, owner).await?;
    ensure(host.load_memory(name, owner).await.is_err(), || "memory was loaded after a boot".to_owned())?;

    start(host, fixture, domain).await?;
    host.create_volume(volume).await?;
    let attached =
        AttachedVolume { volume: volume.name.clone(), serial: "remembered".to_owned(), shared: false };
    host.attach_volume(name, owner, &attached).await?;
    for _ in 0..2 {
        host.save_memory(&machines).await?;
    }
    equal("the saved domain", &power(host, name).await?, &Some(PowerState::Off))?;
    for _ in 0..2 {
        host.load_memory(name, owner).await?;
    }
    let found =
        host.domain(name).await?.map(|info| (info.power, info.attached_volumes.len(), info.clock_is_behind));
    equal("the loaded domain", &found, &Some((PowerState::Paused, 1, true)))?;

    host.save_memory(&machines).await?;
    host.grow_volume(&volume.name, 2 * volume.capacity_bytes).await?;
    ensure(host.load_memory(name, owner).await.is_err(), || {
        "memory was loaded with a changed volume".to_owned()
    })?;
    equal("the domain after the refusal", &power(host, name).await?, &Some(PowerState::Off))?;

    // The suite checks at its end that the deletion of the domain has taken this memory with it.
    start(host, fixture, domain).await?;
    Ok(host.save_memory(&machines).await?)
}

async fn follows_the_copy(
    host: &dyn Hypervisor,
    fixture: &Fixture,
    domain: &DomainSpec,
    copy: &str,
) -> Result<(), Failure> {
    let DomainSpec { name, owner, .. } = domain;
    let disk = fixture.disk("saved");
    let copies = |keeps_memory| DiskCopies {
        domain: name.clone(),
        owner: owner.clone(),
        volumes: vec![(disk.name.clone(), copy.to_owned())],
        lacks_root: false,
        freezes_only: None,
        keeps_memory,
    };
    create(host, fixture, domain).await?;
    host.copy_disks(&[copies(true)]).await?;
    equal("the copied domain", &power(host, name).await?, &Some(PowerState::Running))?;

    remove(host, domain).await?;
    host.create_volume(&VolumeSpec { backing: Some(copy.to_owned()), ..disk.clone() }).await?;
    host.define_domain(&DomainSpec { saved_memory: Some(memory_volume(copy)), ..domain.clone() }).await?;
    host.load_memory(name, owner).await?;
    equal("the restored domain", &power(host, name).await?, &Some(PowerState::Paused))?;
    host.destroy_domain(name, owner).await?;
    ensure(host.load_memory(name, owner).await.is_err(), || "memory was loaded twice".to_owned())?;

    remove(host, domain).await?;
    host.delete_volume(copy).await?;
    host.create_volume(&disk).await?;
    host.copy_disks(&[copies(false)]).await?;
    equal("the memory of an earlier copy", &host.volume(&memory_volume(copy)).await?, &None)
}

async fn create(host: &dyn Hypervisor, fixture: &Fixture, domain: &DomainSpec) -> Result<(), Failure> {
    // A host that cannot save memory says so here, before a guest has booted.
    host.save_memory(&[]).await?;
    host.create_volume(&fixture.disk("saved")).await?;
    host.define_domain(domain).await?;
    start(host, fixture, domain).await?;
    Ok(())
}

async fn power(host: &dyn Hypervisor, name: &str) -> Result<Option<PowerState>, Failure> {
    Ok(host.domain(name).await?.map(|info| info.power))
}
