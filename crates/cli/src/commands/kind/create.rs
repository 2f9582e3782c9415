//! The command `kind create cluster`.

use std::{env, path::PathBuf};

use seedbed_crds::{BuiltInAddon, DevCluster, DevMachine, conditions::condition};
use seedbed_instance::Instance;
use seedbed_planner::names;

use super::{clusters::Cluster, defaults, delete_objects, startup};
use crate::{
    args::{TemplateArgs, Timeout, kind::CreateArgs},
    commands::{
        cluster::{
            creation::{Created, NewCluster},
            requested::described,
        },
        contexts,
    },
    console::Console,
    error::Error,
    kind_name::{DEFAULT, KindName, NAMESPACE},
    network_policies,
    objects::Key,
    unfinished,
    waiting::Waiter,
};

/// The value of `--wait` is no limit: it was chosen for Docker containers, and kind only warns when it has passed.
const TIMEOUT: Timeout = Timeout::minutes(45);

pub(super) async fn create(instance: &Instance, args: &CreateArgs, console: &Console) -> Result<(), Error> {
    // A mistake should not take the minutes of `up` to show.
    let (mut blueprint, wanted) = described(&template(args), console)?;
    let name = args.name.given().filter(|name| !name.is_empty()).or_else(|| blueprint.name.clone());
    let name: KindName = name.as_deref().unwrap_or(DEFAULT).parse().map_err(Error::Message)?;
    let network = env::var("KIND_EXPERIMENTAL_DOCKER_NETWORK").ok().filter(|name| !name.is_empty());
    defaults::apply(&mut blueprint, &name, network.as_deref().unwrap_or(DEFAULT));

    let seed = startup::complete(instance, wanted, console)?.with_kubeconfig(args.kubeconfig.get());
    contexts::kind::check_name(&seed, &name)?;
    network_policies::add_if_expected(&mut blueprint, Some(instance), console);
    let waiter = Waiter { seed: &seed, timeout: TIMEOUT, console };
    let object = name.object();
    let created = match NewCluster::new(None, &object, blueprint, wanted)?.create(&waiter).await {
        Err(Error::Exists { .. })
            if Cluster::list(&seed).await?.iter().any(|cluster| cluster.name == name) =>
        {
            // Scripts look for these words.
            return Err(Error::message(format!(
                "node(s) already exist for a cluster with the name \"{name}\""
            )));
        }
        result => result?,
    };
    if let Err(error) = wait(&created, args.wait, &waiter).await {
        // After any other error, the cluster is already gone, and its name can belong to another.
        let has_failed = matches!(error, Error::Stalled { .. } | Error::NotReady { .. });
        if has_failed && created.is_new && !args.retain {
            console.print_step("failed", &error.to_string());
            delete_objects(&seed, vec![object], console).await?;
            return Err(Error::message(
                "the cluster did not start, so it was deleted: to examine it, create it again with --retain",
            ));
        }
        return Err(error);
    }
    contexts::kind::export(&seed, &contexts::kind::access(&seed, &name, &created.cluster).await?, console)
        .await?;
    created.print_ports(&seed, console).await?;
    unfinished::finish::<DevCluster>(&seed, &object).await
}

fn template(args: &CreateArgs) -> TemplateArgs {
    let mut addons = vec![BuiltInAddon::LocalPathProvisioner.name().to_owned()];
    addons.extend(args.addons.iter().filter(|name| !name.is_empty()).cloned());
    TemplateArgs {
        config: args.config.as_ref().filter(|path| !path.is_empty()).map(PathBuf::from),
        image: args.image.clone().filter(|image| !image.is_empty()),
        cpus: args.cpus,
        memory: args.memory.clone(),
        ignore_unsupported: args.ignore_unsupported,
        no_default_addons: true,
        addons,
        ..TemplateArgs::default()
    }
}

async fn wait(created: &Created, patience: Timeout, waiter: &Waiter<'_>) -> Result<(), Error> {
    created.wait_for_nodes(waiter).await?;
    if created.missing.is_none() {
        return created.wait_for_addons(waiter).await;
    }
    // The next step of a script loads the images of its pod network onto all nodes.
    waiter.until(&first_machines(created), condition::BOOTSTRAPPED).await?;
    if !patience.is_none() {
        let patient = Waiter { timeout: patience, ..*waiter };
        match patient.until(&[Key::of(&created.cluster)], condition::READY).await {
            Err(Error::NotReady { .. } | Error::Stalled { .. }) => {
                waiter.console.print_step("warning", "the cluster is not Ready yet");
            }
            result => result?,
        }
    }
    Ok(())
}

/// Returns all workers and the first control plane machine. The others join only when that one is Ready.
fn first_machines(created: &Created) -> Vec<Key> {
    let mut machines = vec![names::control_plane(&Key::of(&created.cluster).name, 0)];
    for pool in created.objects.iter().skip(1) {
        let name = pool["metadata"]["name"].as_str().unwrap_or_default();
        let nodes = pool["spec"]["nodeNames"].as_array().into_iter().flatten();
        machines.extend(nodes.zip(0..).map(|(_, index)| names::worker(name, index)));
    }
    machines.iter().map(|name| Key::new::<DevMachine>(NAMESPACE, name)).collect()
}
