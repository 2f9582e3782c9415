//! The command `contexts`: gives kubectl a context for each cluster.

pub(super) mod kind;
mod links;

use std::{
    fs::File,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use kube::ResourceExt;
use seedbed_instance::{
    DEFAULT_NAME, Instance, Outcome,
    kubeconfig::{self, ClusterAccess, ContextSelection},
};

pub(super) use self::links::{files_of_kind, linked_files};
use crate::{
    args::ContextsArgs,
    console::Console,
    error::Error,
    members,
    objects::Key,
    seed_cluster::SeedCluster,
    user_kubeconfig::{Contexts, SearchPath, Written, has_contexts},
};

/// How long a command waits for another one that updates the contexts. That one may be suspended.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// Adds, updates or removes the contexts.
pub(super) async fn contexts(
    seed: &SeedCluster,
    args: &ContextsArgs,
    console: &Console,
) -> Result<(), Error> {
    let search = seed.search_path();
    if args.remove {
        if !remove(&seed.address, &known_files(seed, &search), console)? {
            console.print_outcome(
                "contexts",
                &Outcome::Unchanged("your kubeconfig has no contexts to remove".to_owned()),
            );
        }
        return seed.instance.as_ref().map_or(Ok(()), links::unlink_all);
    }
    let instance_file = seed.instance.as_ref().map(Instance::kubeconfig);
    let file = search.users_file().or(instance_file.as_deref()).ok_or_else(|| {
        Error::message("cannot find a kubeconfig file for the contexts: set KUBECONFIG, or use --kubeconfig")
    })?;
    let names = refresh(seed, ContextSelection::Keep, search.users_file(), console).await?;
    let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    console.print_step("contexts", &format!("{} has {names}", file.display()));
    Ok(())
}

/// Brings the contexts that the user has up to date with the clusters that exist. No file gets them for the first time.
pub(super) async fn update(seed: &SeedCluster, console: &Console) -> Result<(), Error> {
    if seed.instance.is_some() {
        return refresh(seed, ContextSelection::Keep, None, console).await.map(drop);
    }
    let files = known_files(seed, &seed.search_path());
    if let Some(file) = files.iter().find(|file| has_contexts(file, &seed.address)) {
        let _turn = wait_for_turn(seed, Some(file)).await;
        // Without the list of all namespaces, nothing shows which contexts are stale.
        if let Ok(wanted) = children(&seed.in_all_namespaces(), &[], console).await {
            update_files(seed, &wanted, None, console);
        }
    }
    Ok(())
}

/// Does the same, but `target` gets the contexts in any case, and the selection. Returns the names of the contexts that it has, or
/// without one, those of the instance's kubeconfig.
pub(super) async fn refresh(
    seed: &SeedCluster,
    current: ContextSelection<'_>,
    target: Option<&Path>,
    console: &Console,
) -> Result<Vec<String>, Error> {
    let _turn = wait_for_turn(seed, target).await;
    let mut select = if let ContextSelection::Set(name) = current { Some(name.to_owned()) } else { None };
    let mut wanted = wanted(seed, console).await?;
    let mut names = wanted.iter().map(|access| access.context.clone()).collect::<Vec<_>>();
    if let Some(instance) = &seed.instance {
        let mut of_kind = kind::update(seed, instance, console).await?;
        // The clusters in a namespace `kind` have such names too.
        of_kind.retain(|access| !names.contains(&access.context));
        kubeconfig::write_children(instance, &[wanted.clone(), of_kind].concat(), current)?;
        wanted.insert(0, kubeconfig::read_seed(instance)?.0);
        names.insert(0, wanted[0].context.clone());
        for name in wanted.iter_mut().map(|access| &mut access.context).chain(&mut select) {
            *name = name_for_user(instance, name);
        }
        target.map_or(Ok(()), |file| links::link(instance, file))?;
    }
    update_files(seed, &wanted, target, console);
    let Some(file) = target else { return Ok(names) };
    let taken = write(seed, &wanted, select.as_deref(), file, console)?;
    for name in &taken {
        let text = format!(
            "did not change the context {name}, because it belongs to another cluster; rename it and run `kubectl seedbed contexts`"
        );
        console.print_step("contexts", &text);
    }
    Ok(wanted.into_iter().map(|access| access.context).filter(|name| !taken.contains(name)).collect())
}

/// Returns the contexts of all child clusters that the user can see.
pub(super) async fn wanted(seed: &SeedCluster, console: &Console) -> Result<Vec<ClusterAccess>, Error> {
    let existing = seed.instance.as_ref().map(kubeconfig::read_contexts).transpose()?.unwrap_or_default();
    // `--namespace` must not hide the other clusters, whose contexts would be removed.
    match children(&seed.in_all_namespaces(), &existing, console).await {
        // The user may be limited to one namespace.
        Err(_) if seed.instance.is_none() => children(&seed.in_own_namespace(), &[], console).await,
        all => all,
    }
}

/// Returns the user's file in which a command selects a context. That is the one which kubectl uses now, unless the user wants no contexts
/// of the instance in their own files.
pub(super) fn file_for_selection(seed: &SeedCluster) -> Option<PathBuf> {
    let search = seed.search_path();
    let is_welcome = seed.instance.as_ref().is_none_or(|instance| !linked_files(instance).is_empty());
    search.users_file().filter(|file| is_welcome && search.deciding_file() == Some(file)).map(Path::to_owned)
}

/// Adds the context of a cluster to the files that have the others. Returns how the user gets to it.
pub(super) async fn add(seed: &SeedCluster, cluster: &Key, console: &Console) -> Result<String, Error> {
    update(seed, console).await?;
    let search = seed.search_path();
    let name = context_of(seed, cluster, console).await?;
    let for_user = name_in_users_file(seed, &name);
    Ok(if uses_instance_file(seed, &search) {
        format!("its context is {name}")
    } else if search.users_files().any(|file| has_contexts(file, &seed.address)) {
        format!("its context is {for_user}")
    } else {
        format!("`kubectl seedbed contexts` adds the context {for_user}")
    })
}

async fn context_of(seed: &SeedCluster, cluster: &Key, console: &Console) -> Result<String, Error> {
    let has_other_name =
        wanted(seed, console).await?.iter().any(|access| access.context == cluster.qualified());
    Ok(if has_other_name { cluster.qualified() } else { cluster.context() })
}

/// Returns true if kubectl takes its current context from the instance's own kubeconfig.
fn uses_instance_file(seed: &SeedCluster, search: &SearchPath) -> bool {
    let deciding = search.deciding_file().and_then(Instance::of_kubeconfig);
    seed.instance.as_ref().zip(deciding).is_some_and(|(own, deciding)| own.dir() == deciding.dir())
}

/// Adds the context of a cluster and selects it. Returns what the user has to know about that.
pub(super) async fn select(seed: &SeedCluster, cluster: &Key, console: &Console) -> Result<String, Error> {
    let name = context_of(seed, cluster, console).await?;
    let target = file_for_selection(seed);
    let search = seed.search_path();
    let names = refresh(seed, ContextSelection::Set(&name), target.as_deref(), console).await?;
    let instance = seed.instance.as_ref();
    let for_user = name_in_users_file(seed, &name);
    if target.is_some() && names.contains(&for_user) {
        return Ok(format!("selected {for_user}"));
    }
    if uses_instance_file(seed, &search) {
        return Ok(format!("selected {name}"));
    }
    let current =
        search.current_context().map_or("has no context".to_owned(), |name| format!("still uses {name}"));
    let remedy = instance.map_or("kubectl seedbed contexts --kubeconfig FILE".to_owned(), |instance| {
        format!("export KUBECONFIG={}", instance.kubeconfig().display())
    });
    Ok(format!("not selected, and kubectl {current}. To use {name}, run:\n{remedy}"))
}

/// Lets one command at a time list the clusters and write their contexts. An older list would remove the context of a new cluster.
async fn wait_for_turn(seed: &SeedCluster, file: Option<&Path>) -> Option<File> {
    let dir = seed.instance.as_ref().map(Instance::user_dir);
    let dir = File::open(dir.as_deref().or_else(|| file?.parent())?).ok()?;
    let deadline = Instant::now() + TURN_TIMEOUT;
    while matches!(dir.try_lock(), Err(std::fs::TryLockError::WouldBlock)) && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Some(dir)
}

/// Returns the user's files that may have contexts of this seed cluster.
fn known_files(seed: &SeedCluster, search: &SearchPath) -> Vec<PathBuf> {
    let mut files: Vec<_> =
        seed.instance.iter().flat_map(linked_files).chain(search.users_files().map(Path::to_owned)).collect();
    files.sort();
    files.dedup();
    files
}

/// Updates the files that have the contexts. A file that the user has deleted or emptied does not get them back, and one that cannot be
/// changed fails no command that is about something else.
fn update_files(seed: &SeedCluster, wanted: &[ClusterAccess], except: Option<&Path>, console: &Console) {
    let files = seed.instance.as_ref().map_or_else(|| known_files(seed, &seed.search_path()), linked_files);
    for file in
        files.iter().filter(|file| Some(file.as_path()) != except && has_contexts(file, &seed.address))
    {
        if let Err(error) = write(seed, wanted, None, file, console) {
            console.print_error(&format!("warning: some contexts are out of date: {error}"));
        }
    }
}

/// Returns the name of a context in the user's kubeconfig, which can have those of several instances.
pub(super) fn name_for_user(instance: &Instance, context: &str) -> String {
    if instance.name() == DEFAULT_NAME { context.to_owned() } else { format!("{instance}-{context}") }
}

/// Does the same for any seed cluster. Only the contexts of an instance get a prefix.
fn name_in_users_file(seed: &SeedCluster, context: &str) -> String {
    seed.instance.as_ref().map_or_else(|| context.to_owned(), |instance| name_for_user(instance, context))
}

/// Returns the contexts of the child clusters. `existing` are the names of those that the instance has now.
async fn children(
    seed: &SeedCluster,
    existing: &[String],
    console: &Console,
) -> Result<Vec<ClusterAccess>, Error> {
    let mut clusters = members::lasting(seed, seed.list().await?).await;
    clusters.sort_by_key(ResourceExt::creation_timestamp);
    let keys: Vec<_> = clusters.iter().map(Key::of).collect();
    let mut children = Vec::new();
    for (cluster, context) in clusters.iter().zip(context_names(&keys, existing)) {
        match seed.access(cluster).await {
            Ok(access) => children.extend(access.map(|access| ClusterAccess { context, ..access })),
            // One damaged Secret must not take the other clusters away.
            Err(error @ Error::InvalidKubeconfigSecret { .. }) => {
                console.print_error(&format!("warning: skipped the context {context}: {error}"));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(children)
}

/// Names the contexts of clusters, which are in the order of their age. `team/a-dev` and `team-a/dev` would both be `team-a-dev`, so the
/// later one is `team-a/dev`. It keeps that name: scripts for the other cluster must not reach it when that one is deleted.
fn context_names(clusters: &[Key], existing: &[String]) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for key in clusters {
        let usual = key.context();
        let other = key.qualified();
        names.push(if names.contains(&usual) || existing.contains(&other) { other } else { usual });
    }
    names
}

/// Returns the wanted names that the user has given to other contexts.
fn write(
    seed: &SeedCluster,
    wanted: &[ClusterAccess],
    select: Option<&str>,
    file: &Path,
    console: &Console,
) -> Result<Vec<String>, Error> {
    let search = seed.search_path();
    let (same, others): (Vec<_>, Vec<_>) = search.users_files().partition(|found| *found == file);
    let Written { taken, was_exposed } = Contexts { seed: &seed.address, wanted, select }
        .write(file, if same.is_empty() { &[] } else { &others })?;
    if was_exposed {
        console.print_error(&format!(
            "warning: other users could read {}, which contains the keys of your clusters; now only you can. Keep it out of Git",
            file.display()
        ));
    }
    Ok(taken)
}

/// Removes the contexts of the seed cluster at this address from the files. Returns true if one had any.
pub(super) fn remove(seed: &str, files: &[PathBuf], console: &Console) -> Result<bool, Error> {
    let mut result = Ok(false);
    // One file that cannot be changed must not leave the keys in the others.
    for file in files.iter().filter(|file| has_contexts(file, seed)) {
        let removed = Contexts { seed, wanted: &[], select: None }.write(file, &[]);
        if removed.is_ok() {
            console.print_outcome("contexts", &Outcome::Changed(format!("removed from {}", file.display())));
        }
        result = result.and(removed.map(|_| true));
    }
    result
}

#[cfg(test)]
mod tests {
    use seedbed_crds::DevCluster;

    use super::*;

    #[test]
    fn only_colliding_contexts_get_another_name() {
        let keys = [("team", "a-dev"), ("default", "demo"), ("team-a", "dev")]
            .map(|(namespace, name)| Key::new::<DevCluster>(namespace, name));
        let names = context_names(&keys, &[]);
        assert_eq!(names, ["team-a-dev", "default-demo", "team-a/dev"]);
        assert_eq!(context_names(&keys[1..], &names), ["default-demo", "team-a/dev"]);
    }
}
