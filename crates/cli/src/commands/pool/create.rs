//! The command `pool create`.

use std::slice;

use seedbed_crds::{BuiltInAddon, ClusterPool, ClusterSnapshot, CniType, lifetime};
use seedbed_planner::{message::count, upgrade::Version};
use serde_json::{Value, json};

use super::seed_with_pools;
use crate::{
    args::{PoolCreateArgs, Target, TemplateArgs},
    blueprint::{Blueprint, manifest},
    commands::{
        cluster::{
            preparation::{ANY_VERSION, check_mounts, check_objects, dry_run, load_images, names},
            requested::{create_directories, requested},
        },
        saved_memory, versions,
    },
    console::Console,
    error::Error,
    interrupt,
    releases::{Wanted, warn_if_untested},
    seed_cluster::SeedCluster,
    unfinished::{self, Request},
    waiting::until_ready,
};

/// What the members start from.
enum Origin<'a> {
    Snapshot(&'a str),
    Template(Blueprint, Option<Wanted>),
}

pub(super) async fn create(target: &Target, args: &PoolCreateArgs, console: &Console) -> Result<(), Error> {
    let stdout = console;
    let console = &if args.output.format.is_some() { console.on_standard_error() } else { console.clone() };
    let origin = if let Some(snapshot) = &args.from {
        Origin::Snapshot(snapshot)
    } else {
        let (blueprint, wanted) = requested(&args.template, target.selected_instance()?.as_ref(), console)?;
        Origin::Template(for_members(blueprint, &args.template, console)?, wanted)
    };
    let pool_of = |version| pool(target.namespace.as_deref(), args, &origin, version);
    let objects = if args.dry_run {
        let objects = dry_run(target, origin.wanted(), &|version| vec![pool_of(version)], console).await?;
        if args.output.format.is_none() {
            console.print_step("dry run", &format!("would create {}", names(&objects)));
        }
        objects
    } else {
        vec![create_and_wait(&seed_with_pools(target).await?, args, &origin, &pool_of, console).await?]
    };
    args.output.format.map_or(Ok(()), |format| stdout.print_objects(format, &objects))
}

/// Returns the manifest of the pool.
async fn create_and_wait(
    seed: &SeedCluster,
    args: &PoolCreateArgs,
    origin: &Origin<'_>,
    pool_of: &dyn Fn(Version) -> Value,
    console: &Console,
) -> Result<Value, Error> {
    let name = &args.name;
    let unversioned = pool_of(ANY_VERSION);
    let request = Request::of(&json!([unversioned, origin.wanted().map(|wanted| wanted.to_string())]));
    // Getting a release can take minutes, after which no typo should appear.
    check_objects(seed, slice::from_ref(&unversioned)).await?;
    if args.keep_memory {
        saved_memory::check(seed, None).await?;
    }
    let begun = request.begun::<ClusterPool>(seed, name).await?;
    let begun_version = begun.and_then(|pool| Version::parse(&pool.spec.template?.spec.version));
    let pool = pool_of(origin.prepare(seed, begun_version, console).await?);
    let step = match seed.create_changed(&pool, false, |object| request.mark(object)).await {
        Err(Error::Exists { .. }) => request.begun::<ClusterPool>(seed, name).await.map(|_| "continuing")?,
        result => result.map(|()| "created")?,
    };
    interrupt::explain_waiting(console);
    console.print_step(step, &format!("ClusterPool {name}"));
    let timeout = args.wait.timeout();
    if !timeout.is_none() {
        let full: ClusterPool = until_ready(seed, name, timeout, console).await.map_err(|error| {
            Error::message(format!(
                "{error}\nAs long as the cluster pool exists, the operator keeps trying; `kubectl seedbed pool delete {name}` deletes it"
            ))
        })?;
        let members = count(full.status.map_or(0, |status| status.available), "member");
        console.print_step("ready", &format!("{}/{name}: {members} can be claimed", seed.namespace()));
    }
    unfinished::finish::<ClusterPool>(seed, name).await?;
    Ok(pool)
}

impl Origin<'_> {
    fn wanted(&self) -> Option<Wanted> {
        match self {
            Self::Snapshot(_) => None,
            Self::Template(_, wanted) => *wanted,
        }
    }

    /// Makes sure that what the members need exists. Returns the version of a template, which is `begun` if an earlier run has chosen one.
    async fn prepare(
        &self,
        seed: &SeedCluster,
        begun: Option<Version>,
        console: &Console,
    ) -> Result<Version, Error> {
        match self {
            Self::Snapshot(name) => {
                if let Some(age) = seed.get::<ClusterSnapshot>(name).await?.spec.expire_after {
                    let text = format!(
                        "the snapshot {name} expires when it is {} old, and the pool then cannot create members",
                        lifetime::display(age)
                    );
                    console.print_step("warning", &text);
                }
                Ok(ANY_VERSION)
            }
            Self::Template(blueprint, wanted) => {
                check_mounts(seed, blueprint).await?;
                let version = match begun {
                    Some(version) => version,
                    None => versions::provide(seed, *wanted, console).await?,
                };
                warn_if_untested(version, console);
                create_directories(blueprint, console)?;
                load_images(seed, blueprint, console).await?;
                Ok(version)
            }
        }
    }
}

fn pool(namespace: Option<&str>, args: &PoolCreateArgs, origin: &Origin<'_>, version: Version) -> Value {
    let mut spec = match origin {
        Origin::Snapshot(name) => json!({"snapshotRef": {"name": name}}),
        Origin::Template(blueprint, _) => json!({"template": blueprint.template(&version.to_string())}),
    };
    for (field, number) in [("size", Some(args.size)), ("running", args.running), ("maxSize", args.max_size)]
    {
        if let Some(number) = number {
            spec[field] = number.into();
        }
    }
    if args.keep_memory {
        spec["keepMemory"] = true.into();
    }
    manifest("ClusterPool", namespace, &args.name, &spec)
}

/// Rejects, removes or points out what works for one cluster, but not for the members of a pool.
fn for_members(mut blueprint: Blueprint, args: &TemplateArgs, console: &Console) -> Result<Blueprint, Error> {
    const ONE_PORT: &str = "the members of a cluster pool cannot publish ports, because only one cluster can have a port of this computer";
    if !args.ports.is_empty() {
        return Err(Error::message(format!(
            "cannot use --port: {ONE_PORT}. Add spec.ports to the DevCluster after you have claimed it"
        )));
    }
    if blueprint.spec.as_object_mut().and_then(|fields| fields.remove("ports")).is_some() {
        if !args.ignore_unsupported {
            return Err(Error::message(format!(
                "{ONE_PORT}: remove the ports from the config file, or add --ignore-unsupported"
            )));
        }
        console.print_error(&format!("unsupported: the ports in the config file\n  {ONE_PORT}"));
    }
    // An add-on of the user's own can be a pod network.
    if blueprint.has_cni(CniType::None) && blueprint.addons().all(|name| BuiltInAddon::named(name).is_some())
    {
        return Err(Error::message(
            "a member without a pod network would never become Ready: choose one with --cni, or install yours in a cluster, take a snapshot, and use --from",
        ));
    }
    for mount in blueprint.mounts().iter().filter(|mount| !mount.read_only) {
        console.print_error(&format!(
            "note: the mount of {}\n  all members write to this one directory, and it keeps their files",
            mount.host_path
        ));
    }
    Ok(blueprint)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, Command, PoolCommand};

    fn arguments(flags: &str) -> Box<PoolCreateArgs> {
        let cli = Cli::parse_from(format!("x pool create ci {flags}").split_whitespace());
        let Command::Pool(PoolCommand::Create(args)) = cli.command else { panic!("another command") };
        args
    }

    fn members(spec: Value, flags: &str) -> Result<Value, String> {
        let blueprint = Blueprint { spec, ..Blueprint::default() };
        let result = for_members(blueprint, &arguments(flags).template, &Console::new(false));
        result.map(|blueprint| blueprint.spec).map_err(|error| error.to_string())
    }

    #[test]
    fn manifest_has_only_what_the_user_has_chosen() {
        let args = arguments("--from snapshot/platform --size 2 --running 0");
        let manifest = pool(None, &args, &Origin::Snapshot("platform"), ANY_VERSION);
        assert_eq!(manifest["spec"], json!({"snapshotRef": {"name": "platform"}, "size": 2, "running": 0}));
        assert!(serde_json::from_value::<ClusterPool>(manifest).is_ok());
    }

    #[test]
    fn ports_of_a_file_are_dropped_only_on_request() {
        let spec = || json!({"ports": [{"hostPort": 80, "port": 80}]});
        assert!(members(spec(), "-c kind.yaml").unwrap_err().ends_with("--ignore-unsupported"));
        assert_eq!(members(spec(), "-c kind.yaml --ignore-unsupported"), Ok(json!({})));
        let error = members(spec(), "-c kind.yaml --ignore-unsupported --port 80:80").unwrap_err();
        assert!(error.starts_with("cannot use --port"), "{error}");
    }

    #[test]
    fn members_need_a_pod_network() {
        let spec = |addon: &str| json!({"cni": {"type": "None"}, "addons": [{"name": addon}]});
        assert!(members(spec("traefik"), "").unwrap_err().contains("never become Ready"));
        assert!(members(spec("manifest-weave"), "").is_ok());
    }
}
