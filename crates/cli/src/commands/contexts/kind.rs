//! The contexts `kind-NAME`. A user's file gets one only from the command `kind`, and loses it with the cluster.

use std::path::PathBuf;

use seedbed_crds::DevCluster;
use seedbed_instance::{
    Instance,
    kubeconfig::{ClusterAccess, ContextSelection},
};

use super::{links, refresh, wait_for_turn};
use crate::{
    console::Console, error::Error, kind_name::KindName, seed_cluster::SeedCluster,
    user_kubeconfig::KindContexts,
};

pub(crate) async fn access(
    seed: &SeedCluster,
    name: &KindName,
    cluster: &DevCluster,
) -> Result<ClusterAccess, Error> {
    let access = seed.access(cluster).await?.ok_or_else(|| {
        Error::message(format!(
            "the cluster {name} has no kubeconfig yet; `kubectl seedbed cluster describe {}` shows why",
            name.object()
        ))
    })?;
    Ok(ClusterAccess { context: name.context(), ..access })
}

/// Fails if one of the files that kubectl reads has the cluster's context for another cluster.
pub(crate) fn check_name(seed: &SeedCluster, name: &KindName) -> Result<(), Error> {
    seed.search_path()
        .users_files()
        .try_for_each(|file| KindContexts { seed: &seed.address, file }.check_name(&name.context()))
}

/// Adds the context to the file from which kubectl takes the current one, and selects it.
pub(crate) async fn export(
    seed: &SeedCluster,
    access: &ClusterAccess,
    console: &Console,
) -> Result<(), Error> {
    let search = seed.search_path();
    let Some((instance, file)) = seed.instance.as_ref().zip(search.deciding_file()) else { return Ok(()) };
    match Instance::of_kubeconfig(file) {
        Some(owner) if owner.dir() != instance.dir() => {
            return Err(Error::message(format!(
                "{} belongs to the instance {owner}: choose another file with --kubeconfig",
                file.display()
            )));
        }
        Some(_) => {
            refresh(seed, ContextSelection::Set(&access.context), None, console).await?;
        }
        None => {
            refresh(seed, ContextSelection::Keep, None, console).await?;
            let _turn = wait_for_turn(seed, None).await;
            links::link_for_kind(instance, file)?;
            KindContexts { seed: &seed.address, file }.add(access)?;
        }
    }
    console.print_step("context", &format!("selected {} in {}", access.context, file.display()));
    Ok(())
}

/// Removes the contexts of deleted clusters from the user's files. Returns those of the others, for the instance's own file.
pub(super) async fn update(
    seed: &SeedCluster,
    instance: &Instance,
    console: &Console,
) -> Result<Vec<ClusterAccess>, Error> {
    let mut names = Vec::new();
    let mut accesses = Vec::new();
    for cluster in seed.in_all_namespaces().list::<DevCluster>().await? {
        let Some(name) = KindName::of(&cluster) else { continue };
        names.push(name.context());
        // The cluster's other context has already caused a warning or an error.
        accesses.extend(access(seed, &name, &cluster).await.ok());
    }
    retain(&seed.address, &links::files_of_kind(instance), &names, console);
    Ok(accesses)
}

/// Keeps only the contexts with these names. A file that cannot be changed fails no command.
pub(crate) fn retain(seed: &str, files: &[PathBuf], names: &[String], console: &Console) {
    for file in files.iter().filter(|file| file.is_file()) {
        if let Err(error) = (KindContexts { seed, file }).retain(names) {
            console.print_error(&format!("warning: some contexts are out of date: {error}"));
        }
    }
}
