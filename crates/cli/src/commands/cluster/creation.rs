//! Creates the objects of a new cluster, and waits for them.

use kube::ResourceExt as _;
use seedbed_crds::{DevCluster, NodePool, conditions::condition};
use seedbed_planner::upgrade::Version;
use serde_json::{Value, json};

use super::{
    preparation::{ANY_VERSION, check_mounts, check_objects, load_images, names},
    requested::create_directories,
};
use crate::{
    blueprint::Blueprint,
    commands::versions,
    console::Console,
    daemons::publish_ports,
    error::Error,
    free_ports, interrupt,
    objects::Key,
    releases::{Wanted, warn_if_untested},
    seed_cluster::SeedCluster,
    unfinished::Request,
    waiting::{Waiter, after_deletion},
};

pub(crate) struct NewCluster<'a> {
    namespace: Option<&'a str>,
    name: &'a str,
    blueprint: Blueprint,
    wanted: Option<Wanted>,
    request: Request,
}

pub(crate) struct Created {
    pub(crate) cluster: DevCluster,
    /// The manifests of the cluster and its pools.
    pub(crate) objects: Vec<Value>,
    /// False if an earlier run of the same command has created the cluster.
    pub(crate) is_new: bool,
    /// What the user has to install before the cluster can become Ready.
    pub(crate) missing: Option<&'static str>,
}

impl<'a> NewCluster<'a> {
    pub(crate) fn new(
        namespace: Option<&'a str>,
        name: &'a str,
        mut blueprint: Blueprint,
        wanted: Option<Wanted>,
    ) -> Result<Self, Error> {
        // A second run of the command chooses other ports, and still has to recognize its cluster.
        let unversioned = blueprint.objects(namespace, name, &ANY_VERSION.to_string());
        let request = Request::of(&json!([unversioned, wanted.map(|wanted| wanted.to_string())]));
        free_ports::choose(&mut blueprint)?;
        Ok(Self { namespace, name, blueprint, wanted, request })
    }

    pub(super) fn objects(&self, version: Version) -> Vec<Value> {
        self.blueprint.objects(self.namespace, self.name, &version.to_string())
    }

    pub(crate) async fn create(&self, waiter: &Waiter<'_>) -> Result<Created, Error> {
        let Waiter { seed, timeout, console } = waiter;
        let Self { name, blueprint, request, .. } = self;
        let unversioned = self.objects(ANY_VERSION);
        // Getting a release can take minutes, after which no typo should appear. A refused pool must not leave a cluster behind either.
        check_objects(seed, &unversioned).await?;
        after_deletion(seed, name, timeout.for_prerequisite(), console).await?;
        let begun = check_names(seed, request, name, &unversioned).await?;
        check_mounts(seed, blueprint).await?;
        let version = match begun.and_then(|cluster| Version::parse(&cluster.spec.version)) {
            Some(version) => version,
            None => versions::provide(seed, self.wanted, console).await?,
        };
        warn_if_untested(version, console);
        create_directories(blueprint, console)?;
        let objects = self.objects(version);
        let is_new = create_objects(seed, request, name, &objects, console).await?;
        console.print_step(if is_new { "created" } else { "continuing" }, &names(&objects));
        console.go_live();
        let cluster = seed.get(name).await?;
        load_images(seed, blueprint, console).await?;
        Ok(Created { cluster, objects, is_new, missing: blueprint.left_to_user() })
    }
}

impl Created {
    pub(crate) async fn wait_for_nodes(&self, waiter: &Waiter<'_>) -> Result<(), Error> {
        let key = Key::of(&self.cluster);
        if let Some(missing) = self.missing {
            waiter.until(&[key], condition::CONTROL_PLANE_INITIALIZED).await?;
            waiter.console.print_step(
                "started",
                &format!("the cluster becomes Ready when you have installed {missing}"),
            );
            return Ok(());
        }
        let pools = self.objects.iter().skip(1).filter_map(|pool| pool["metadata"]["name"].as_str());
        let keys: Vec<Key> =
            pools.map(|name| Key::new::<NodePool>(&key.namespace, name)).chain([key.clone()]).collect();
        waiter.until(&keys, condition::READY).await?;
        waiter.console.print_step("ready", &key.qualified());
        Ok(())
    }

    pub(crate) async fn print_ports(&self, seed: &SeedCluster, console: &Console) -> Result<(), Error> {
        let latest = seed.get(&self.cluster.name_any()).await?;
        for line in publish_ports::describe(&latest, seed.instance.is_some()) {
            console.print_step("port", &line);
        }
        Ok(())
    }

    pub(crate) async fn wait_for_addons(&self, waiter: &Waiter<'_>) -> Result<(), Error> {
        if self.missing.is_some() || self.cluster.spec.addons.is_empty() {
            return Ok(());
        }
        waiter.until_addons_run(&Key::of(&self.cluster)).await
    }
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
    let _hold = interrupt::hold();
    let mut is_new = true;
    for object in objects {
        let is_cluster = object["kind"] == "DevCluster";
        let mark = |object: &mut _| {
            if is_cluster {
                request.mark(object);
            }
        };
        match seed.create_changed(object, false, mark).await {
            Err(Error::Exists { .. }) if is_cluster => {
                is_new = request.begun::<DevCluster>(seed, name).await.map(|_| false)?;
            }
            Err(Error::Exists { .. }) => {}
            result => result?,
        }
    }
    interrupt::explain_waiting(console);
    Ok(is_new)
}
