//! Tests of the copies of disks, from which clusters are restored and cloned.

use super::{Failure, Fixture, Report, equal};
use crate::{DISK_COPY_SUFFIX, DiskCopies, DomainSpec, Hypervisor};

pub(super) async fn run(host: &dyn Hypervisor, fixture: &Fixture, report: &mut Report) {
    report.add("the disk of a started domain is copied", copied(host, fixture).await);
}

async fn copied(host: &dyn Hypervisor, fixture: &Fixture) -> Result<(), Failure> {
    let disk = fixture.disk("copied");
    let spec = fixture.domain("copied", &disk.name);
    let copy = format!("{}{DISK_COPY_SUFFIX}", disk.name);
    host.create_volume(&disk).await?;
    host.define_domain(&spec).await?;
    let found = copy_while_started(host, fixture, &spec, (&disk.name, &copy)).await;
    host.destroy_domain(&spec.name, &spec.owner).await?;
    host.undefine_domain(&spec.name, &spec.owner).await?;
    host.delete_volume(&disk.name).await?;
    let kept = host.volume(&copy).await?.map(|info| (info.complete, info.capacity_bytes));
    host.delete_volume(&copy).await?;
    found?;
    equal("the copy after its machine was deleted", &kept, &Some((true, disk.capacity_bytes)))
}

async fn copy_while_started(
    host: &dyn Hypervisor,
    fixture: &Fixture,
    spec: &DomainSpec,
    (disk, copy): (&str, &str),
) -> Result<(), Failure> {
    host.start_domain(&spec.name, &spec.owner).await?;
    fixture.wait_for_guest(host, spec).await?;
    // A running domain needs a guest that freezes its file systems.
    if fixture.image.is_none() {
        host.suspend_domain(&spec.name, &spec.owner).await?;
    }
    let volumes = vec![(disk.to_owned(), copy.to_owned())];
    let machines = [DiskCopies {
        domain: spec.name.clone(),
        owner: spec.owner.clone(),
        volumes,
        lacks_root: false,
        freezes_only: None,
        keeps_memory: false,
    }];
    host.copy_disks(&machines).await?;
    Ok(host.copy_disks(&machines).await?)
}
