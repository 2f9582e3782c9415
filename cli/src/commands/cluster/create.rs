//! The command `cluster create`.

use kube::ResourceExt as _;
use seedbed_crds::{BuiltInAddon, CniType, DevCluster, NodePool, conditions::condition};
use seedbed_planner::upgrade::Version;
use seedbed_seed::LOCAL_HOST;
use serde_json::{Value, json};

use super::requested::{create_directories, from_file, with_flags};
use crate::{
    args::{CreateArgs, Target},
    blueprint::Blueprint,
    bundled,
    commands::{addon, contexts, versions},
    console::Console,
    daemons::publish_ports,
    error::Error,
    interrupt,
    objects::Key,
    releases::{Wanted, choose, warn_if_untested},
    seed_cluster::SeedCluster,
    unfinished::{self, Request},
    waiting::{Waiter, after_deletion},
};

pub(super) async fn create(target: &Target, args: &CreateArgs, console: &Console) -> Result<(), Error> {
    let (stdout, console) =
        (console, &if args.output.format.is_some() { console.on_standard_error() } else { console.clone() });
    let blueprint = match &args.config {
        Some(file) => from_file(file, args, console)?,
        None => Blueprint {
            spec: json!({"addons": BuiltInAddon::DEFAULTS.map(|addon| json!({"name": addon.name()}))}),
            ..Blueprint::default()
        },
    };
    let blueprint = with_flags(blueprint, args, console)?;
    let name = blueprint.name.clone().unwrap_or_default();
    let wanted = match (args.version, &blueprint.version) {
        (None, Some(text)) => Some(text.parse().map_err(|expected: String| {
            Error::message(format!("invalid Kubernetes version \"{text}\" in the config file: {expected}; choose another version with --version"))
        })?),
        (wanted, _) => wanted,
    };
    let objects_of =
        |version: Version| blueprint.objects(target.namespace.as_deref(), &name, &version.to_string());
    if args.dry_run {
        let objects = dry_run(target, wanted, &objects_of, console).await?;
        if let Some(format) = args.output.format {
            return stdout.print_objects(format, &objects);
        }
        console.print_step("dry run", &format!("would create {}", names(&objects)));
        return Ok(());
    }
    let seed = SeedCluster::select(target).await?;
    let (timeout, unversioned) = (args.wait.timeout(), objects_of(Version { major: 1, minor: 0, patch: 0 }));
    let request = Request::of(&json!([unversioned, wanted.map(|wanted| wanted.to_string())]));
    // Getting a release can take minutes, after which no typo should appear. A refused pool must not leave a cluster behind either.
    check_objects(&seed, &unversioned).await?;
    after_deletion(&seed, &name, timeout.for_prerequisite(), console).await?;
    let begun = check_names(&seed, &request, &name, &unversioned).await?;
    check_mounts(&seed, &blueprint).await?;
    let version = match begun.and_then(|cluster| Version::parse(&cluster.spec.version)) {
        Some(version) => version,
        None => versions::provide(&seed, wanted, console).await?,
    };
    warn_if_untested(version, console);
    create_directories(&blueprint, console)?;
    let objects = objects_of(version);
    let step = if create_objects(&seed, &request, &name, &objects, console).await? {
        "created"
    } else {
        "continuing"
    };
    console.print_step(step, &names(&objects));
    if args.output.format.is_none() {
        console.go_live();
    }
    let cluster: DevCluster = seed.get(&name).await?;
    load_images(&seed, &cluster, console).await?;
    if !timeout.is_none() {
        wait(&Waiter { seed: &seed, timeout, console }, &cluster, &objects).await?;
    }
    unfinished::finish(&seed, &name).await?;
    args.output.format.map_or(Ok(()), |format| stdout.print_objects(format, &objects))
}

/// Lets the API server validate the objects, whether or not their names are free.
async fn check_objects(seed: &SeedCluster, objects: &[Value]) -> Result<(), Error> {
    for object in objects {
        match seed.create_as_applied(object, true).await {
            Err(Error::Exists { .. }) => {}
            result => result?,
        }
    }
    Ok(())
}

/// Fails unless the names of the objects are free, or the same command has taken them. Returns the cluster in that case.
async fn check_names(
    seed: &SeedCluster,
    request: &Request,
    name: &str,
    objects: &[Value],
) -> Result<Option<DevCluster>, Error> {
    // The pools are read first, because a command that runs at the same time creates them last.
    let pools = seed.in_own_namespace().list::<NodePool>().await?;
    let begun = request.begun(seed, name).await?;
    let is_needed =
        |pool: &&NodePool| objects.iter().skip(1).any(|object| object["metadata"]["name"] == pool.name_any());
    for pool in pools.iter().filter(is_needed) {
        let object = Key::of(pool).described();
        if pool.spec.cluster_ref.name != name {
            return Err(Error::Exists { object });
        }
        if begun.is_none() {
            let message = format!(
                "it is left over from an earlier cluster, so nothing was created: remove it with `kubectl seedbed cluster delete {name}`"
            );
            return Err(Error::Unfinished { object, message });
        }
    }
    Ok(begun)
}

/// Creates the cluster and its pools. Returns false if the same command has already created the cluster.
async fn create_objects(
    seed: &SeedCluster,
    request: &Request,
    name: &str,
    objects: &[Value],
    console: &Console,
) -> Result<bool, Error> {
    let (_hold, mut is_new) = (interrupt::hold(), true);
    for object in objects {
        let is_cluster = object["kind"] == "DevCluster";
        let mark = |object: &mut _| {
            if is_cluster {
                request.mark(object);
            }
        };
        match seed.create_changed(object, false, mark).await {
            Err(Error::Exists { .. }) if is_cluster => {
                is_new = request.begun(seed, name).await.map(|_| false)?;
            }
            Err(Error::Exists { .. }) => {}
            result => result?,
        }
    }
    interrupt::explain_waiting(console);
    Ok(is_new)
}

/// Fails unless the machines run on this computer, and may mount their directories.
async fn check_mounts(seed: &SeedCluster, blueprint: &Blueprint) -> Result<(), Error> {
    let mounts = blueprint.mounts();
    if mounts.is_empty() {
        return Ok(());
    }
    let refused = |message| Error::Unfinished { object: "nothing was created".to_owned(), message };
    if seed.instance.is_none()
        || blueprint.spec["hostRef"]["name"].as_str().is_some_and(|name| name != LOCAL_HOST)
    {
        return Err(refused("the nodes do not run on this computer, so they cannot mount its directories. To mount a directory from their host, set machine.mounts in the manifest".to_owned()));
    }
    let host =
        kube::Api::all(seed.client.clone()).get(LOCAL_HOST).await.map_err(seed.failed("read the host"))?;
    seedbed_planner::mounts::check(&mounts, &host).map_err(refused)
}

/// Returns the objects. If a seed cluster answers, it has checked them.
async fn dry_run(
    target: &Target,
    wanted: Option<Wanted>,
    objects_of: &dyn Fn(Version) -> Vec<Value>,
    console: &Console,
) -> Result<Vec<Value>, Error> {
    let connected = async {
        let seed = SeedCluster::select(target).await?;
        Ok::<_, Error>((versions::available(&seed).await?, seed))
    };
    let connected = connected.await.inspect_err(|error| {
        console.print_error(&format!("warning: the objects were not validated: {error}"));
    });
    let (available, seed) = connected.map_or((Vec::new(), None), |(available, seed)| (available, Some(seed)));
    let bundled = Vec::from_iter(Version::parse(bundled::default_version()));
    let version = choose(wanted, &available).or_else(|| wanted?.exact()).or_else(|| choose(wanted, &bundled));
    let version = version.ok_or_else(|| {
        Error::message("the seed cluster does not have this minor version, and a dry run does not download it: specify a full version with --version, such as 1.35.4")
    })?;
    warn_if_untested(version, console);
    let objects = objects_of(version);
    if let Some(seed) = &seed {
        check_objects(seed, &objects).await?;
    }
    Ok(objects)
}

fn names(objects: &[Value]) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    objects
        .iter()
        .map(|object| format!("{} {}", text(&object["kind"]), text(&object["metadata"]["name"])))
        .collect::<Vec<_>>()
        .join(", ")
}

/// Loads the images that `up` has not loaded. Nodes can also pull them, so a failure does not end the command.
async fn load_images(seed: &SeedCluster, cluster: &DevCluster, console: &Console) -> Result<(), Error> {
    let Some(instance) = &seed.instance else { return Ok(()) };
    let policies = cluster
        .spec
        .addons
        .iter()
        .map(|addon| addon.name.as_str())
        .find(|name| *name == BuiltInAddon::NetworkPolicies.name());
    let flannel = (cluster.spec.cni.type_ == CniType::Flannel).then_some(BuiltInAddon::Flannel.name());
    let names: Vec<String> = flannel.into_iter().chain(policies).map(str::to_owned).collect();
    if !names.is_empty()
        && instance.existing_settings()?.mode != seedbed_seed::LibvirtMode::None
        && let Err(error) = addon::load(instance, &names, console).await
    {
        console.print_step("warning", &error.to_string());
    }
    Ok(())
}

async fn wait(waiter: &Waiter<'_>, cluster: &DevCluster, objects: &[Value]) -> Result<(), Error> {
    let (Waiter { seed, console, .. }, key) = (waiter, Key::of(cluster));
    let has_network = cluster.spec.cni.type_ != CniType::None;
    if has_network {
        let pools = objects.iter().skip(1).filter_map(|pool| pool["metadata"]["name"].as_str());
        let keys: Vec<Key> =
            pools.map(|name| Key::new::<NodePool>(&key.namespace, name)).chain([key.clone()]).collect();
        waiter.until(&keys, condition::READY).await?;
        console.print_step("ready", &key.qualified());
    } else {
        waiter.until(std::slice::from_ref(&key), condition::CONTROL_PLANE_INITIALIZED).await?;
        console.print_step("started", "the nodes become Ready when you have installed a pod network");
    }
    console.print_step("context", &contexts::select(seed, &key, console).await?);
    for line in publish_ports::describe(&seed.get(&key.name).await?, seed.instance.is_some()) {
        console.print_step("port", &line);
    }
    if has_network && !cluster.spec.addons.is_empty() {
        waiter.until_addons_run(&key).await?;
    }
    Ok(())
}
