//! The command `cluster create`.

use seedbed_crds::DevCluster;

use super::{
    creation::NewCluster,
    preparation::{dry_run, names},
    requested::requested,
};
use crate::{
    args::{CreateArgs, Target},
    commands::contexts,
    console::Console,
    error::Error,
    objects::Key,
    seed_cluster::SeedCluster,
    unfinished,
    waiting::Waiter,
};

pub(super) async fn create(target: &Target, args: &CreateArgs, console: &Console) -> Result<(), Error> {
    let stdout = console;
    let console = &if args.output.format.is_some() { console.on_standard_error() } else { console.clone() };
    let (blueprint, wanted) = requested(&args.template, target.selected_instance()?.as_ref(), console)?;
    let name =
        [&args.name, &args.name_flag, &blueprint.name].into_iter().find_map(Clone::clone).unwrap_or_default();
    let new = NewCluster::new(target.namespace.as_deref(), &name, blueprint, wanted)?;
    if args.dry_run {
        let objects = dry_run(target, wanted, &|version| new.objects(version), console).await?;
        if let Some(format) = args.output.format {
            return stdout.print_objects(format, &objects);
        }
        console.print_step("dry run", &format!("would create {}", names(&objects)));
        return Ok(());
    }
    let seed = SeedCluster::select(target).await?;
    let waiter = Waiter { seed: &seed, timeout: args.wait.timeout(), console };
    let created = new.create(&waiter).await?;
    if !waiter.timeout.is_none() {
        created.wait_for_nodes(&waiter).await?;
        console.print_step("context", &contexts::select(&seed, &Key::of(&created.cluster), console).await?);
        created.print_ports(&seed, console).await?;
        created.wait_for_addons(&waiter).await?;
    }
    unfinished::finish::<DevCluster>(&seed, &name).await?;
    args.output.format.map_or(Ok(()), |format| stdout.print_objects(format, &created.objects))
}
