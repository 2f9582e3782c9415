//! The command `cluster create`.

use std::{
    fs::{self, File},
    io::{self, Read},
    path::Path,
};

use seedbed_crds::{CniType, DevCluster, Mount, NodePool, conditions::condition};
use seedbed_planner::upgrade::Version;
use seedbed_seed::LOCAL_HOST;
use serde_json::{Value, json};

use crate::{
    args::{CreateArgs, Target},
    blueprint::{Blueprint, push},
    bundled,
    commands::{addon, contexts, publish_ports, versions},
    console::Console,
    error::Error,
    objects::Key,
    releases::{Wanted, choose, warn_if_untested},
    seed_cluster::SeedCluster,
    translate::{Mounted, translate},
    waiting::Waiter,
};

const DEFAULT_ADDONS: [&str; 4] = ["metallb", "local-path-provisioner", "metrics-server", "traefik"];
const MAX_CONFIG_BYTES: u64 = 1 << 20;
/// The limit of `content` in `spec.files`.
const MAX_FILE_BYTES: u64 = 64 << 10;

pub(super) async fn create(target: &Target, args: &CreateArgs, console: &Console) -> Result<(), Error> {
    let (stdout, console) =
        (console, &if args.output.format.is_some() { console.on_standard_error() } else { console.clone() });
    let blueprint = match &args.config {
        Some(file) => from_file(file, args, console)?,
        None => Blueprint {
            spec: json!({"addons": DEFAULT_ADDONS.map(|name| json!({"name": name}))}),
            ..Blueprint::default()
        },
    };
    let blueprint = with_flags(blueprint, args)?;
    let name = blueprint.name.clone().unwrap_or_default();
    let wanted = match (args.version, &blueprint.version) {
        (None, Some(text)) => Some(text.parse().map_err(|expected: String| {
            Error::unexpected(
                "the version in the file",
                text,
                format!("{}: choose another with --version", expected.replace("expected ", "")),
            )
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
    // Getting a release can take minutes, after which no typo should appear. A refused pool must not leave a cluster behind either.
    for object in objects_of(Version { major: 1, minor: 0, patch: 0 }) {
        seed.create_as_applied(&object, true).await?;
    }
    check_mounts(&seed, &blueprint).await?;
    let version = versions::provide(&seed, wanted, console).await?;
    warn_if_untested(version, console);
    let objects = objects_of(version);
    for object in &objects {
        seed.create_as_applied(object, false).await?;
    }
    console.print_step("created", &names(&objects));
    if args.output.format.is_none() {
        console.go_live();
    }
    let cluster: DevCluster = seed.get(&name).await?;
    load_images(&seed, &cluster, console).await?;
    if args.timeout > 0 {
        let waiter = Waiter { seed: &seed, minutes: args.timeout.into(), console };
        wait(&waiter, target, &cluster, &objects).await?;
    }
    args.output.format.map_or(Ok(()), |format| stdout.print_objects(format, &objects))
}

/// Fails unless the machines run on this computer, and may mount their directories.
async fn check_mounts(seed: &SeedCluster, blueprint: &Blueprint) -> Result<(), Error> {
    let machines = blueprint.pools.iter().chain([&blueprint.spec["controlPlane"]]);
    let mounts = machines.filter_map(|machines| machines["machine"]["mounts"].as_array()).flatten();
    let mounts: Vec<Mount> = mounts.filter_map(|mount| serde_json::from_value(mount.clone()).ok()).collect();
    if mounts.is_empty() {
        return Ok(());
    }
    let refused = |message| Error::Unfinished { object: "nothing was created".to_owned(), message };
    if seed.instance.is_none()
        || blueprint.spec["hostRef"]["name"].as_str().is_some_and(|name| name != LOCAL_HOST)
    {
        return Err(refused("the machines do not run on this computer, so they cannot mount its directories: for one of their host, set machine.mounts in YAML".to_owned()));
    }
    let host =
        kube::Api::all(seed.client.clone()).get(LOCAL_HOST).await.map_err(seed.failed("read the host"))?;
    seedbed_planner::mounts::check(&mounts, &host).map_err(refused)
}

fn from_file(file: &Path, args: &CreateArgs, console: &Console) -> Result<Blueprint, Error> {
    let read = |source: &mut dyn Read| io::read_to_string(source.take(MAX_CONFIG_BYTES + 1));
    let text = if file == "-" {
        read(&mut io::stdin())
    } else {
        File::open(file).and_then(|mut file| read(&mut file))
    };
    let text = text.map_err(Error::file("read", file))?;
    let what = if file == "-" { "standard input".to_owned() } else { file.display().to_string() };
    if text.len() as u64 > MAX_CONFIG_BYTES {
        return Err(Error::unexpected(what, "more than 1 MiB", "a configuration of kind or k3d"));
    }
    let expected = "one Cluster of kind.x-k8s.io/v1alpha4, or one Simple of k3d.io/v1alpha4 or v1alpha5; Seedbed's own objects are for `kubectl apply`";
    let (blueprint, mut findings) =
        translate(&text, &read_mounted).map_err(|found| Error::unexpected(&what, found, expected))?;
    findings.sort_by_key(|finding| finding.is_lost);
    for finding in &findings {
        let level = if finding.is_lost { "unsupported" } else { "note" };
        console.print_error(&format!("{level}: {}\n  {}", finding.path, finding.text));
    }
    match findings.iter().filter(|finding| finding.is_lost).count() {
        lost if lost > 0 && !args.ignore_unsupported => Err(Error::Unfinished {
            object: what,
            message: format!(
                "the cluster would lack {lost} of its settings, so nothing was created: change the file, or add --ignore-unsupported"
            ),
        }),
        _ => Ok(blueprint),
    }
}

fn read_mounted(path: &Path) -> Mounted {
    match fs::metadata(path) {
        Err(_) => Mounted::Other("missing or not readable"),
        Ok(found) if found.is_dir() => {
            path.canonicalize().map_or(Mounted::Other("not readable"), Mounted::Directory)
        }
        Ok(found) if !found.is_file() => Mounted::Other("a device or a socket"),
        Ok(found) if found.len() > MAX_FILE_BYTES => Mounted::Other("too large"),
        Ok(_) => fs::read_to_string(path).map_or(Mounted::Other("no readable text"), Mounted::Text),
    }
}

fn with_flags(mut blueprint: Blueprint, args: &CreateArgs) -> Result<Blueprint, Error> {
    blueprint.name = args.name.clone().or(blueprint.name);
    match (args.workers, blueprint.pools.as_mut_slice()) {
        (None, _) => {}
        (Some(0), _) => blueprint.pools.clear(),
        (Some(count), []) => blueprint.pools.push(json!({"replicas": count})),
        (Some(count), [pool]) => pool["replicas"] = count.into(),
        (Some(_), _) => {
            return Err(Error::unexpected(
                "--workers",
                "a file with different workers",
                "equal ones: change the file",
            ));
        }
    }
    let spec = &mut blueprint.spec;
    if let Some(fields) = spec.as_object_mut().filter(|_| args.no_default_addons) {
        fields.remove("addons");
    }
    args.addons.iter().for_each(|name| push(&mut spec["addons"], json!({"name": name})));
    for port in &args.ports {
        spec["ports"].as_array_mut().into_iter().for_each(|ports| {
            ports.retain(|other| other["hostPort"] != port["hostPort"] || args.ports.contains(other));
        });
        push(&mut spec["ports"], port.clone());
    }
    if let Some(count) = args.control_planes {
        spec["controlPlane"]["replicas"] = count.into();
    }
    if let Some(cni) = args.cni {
        spec["cni"]["type"] = json!(CniType::from(cni));
    }
    if let Some(host) = &args.host {
        spec["hostRef"] = json!({"name": host});
    }
    for mount in &args.mounts {
        for machines in blueprint.pools.iter_mut().chain([&mut spec["controlPlane"]]) {
            push(&mut machines["machine"]["mounts"], mount.clone());
        }
    }
    let sizes = [("cpus", json!(args.cpus)), ("memory", json!(args.memory)), ("disk", json!(args.disk))];
    for (field, size) in sizes.into_iter().filter(|(_, size)| !size.is_null()) {
        for machines in blueprint.pools.iter_mut().chain([&mut spec["controlPlane"]]) {
            machines["machine"][field] = size.clone();
        }
    }
    Ok(blueprint)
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
    let connected = connected
        .await
        .inspect_err(|error| console.print_error(&format!("warning: the objects are not checked: {error}")));
    let (available, seed) = connected.map_or((Vec::new(), None), |(available, seed)| (available, Some(seed)));
    let bundled = Vec::from_iter(Version::parse(bundled::default_version()));
    let version = choose(wanted, &available).or_else(|| wanted?.exact()).or_else(|| choose(wanted, &bundled));
    let version = version.ok_or_else(|| {
        Error::unexpected(
            "--version",
            "a minor version that the seed lacks",
            "a patch version, because a dry run gets no release",
        )
    })?;
    warn_if_untested(version, console);
    let objects = objects_of(version);
    for (seed, object) in seed.iter().flat_map(|seed| objects.iter().map(move |object| (seed, object))) {
        match seed.create_as_applied(object, true).await {
            Err(Error::Exists { .. }) => {}
            result => result?,
        }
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
        .find(|name| *name == seedbed_artifacts::Addon::NetworkPolicies.name());
    let flannel = (cluster.spec.cni.type_ == CniType::Flannel).then_some("flannel");
    let names: Vec<String> = flannel.into_iter().chain(policies).map(str::to_owned).collect();
    if !names.is_empty()
        && instance.existing_settings()?.mode != seedbed_seed::LibvirtMode::None
        && let Err(error) = addon::load(instance, &names, console).await
    {
        console.print_step("warning", &error.to_string());
    }
    Ok(())
}

async fn wait(
    waiter: &Waiter<'_>,
    target: &Target,
    cluster: &DevCluster,
    objects: &[Value],
) -> Result<(), Error> {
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
    console
        .print_step("context", &contexts::select(seed, &key, target.kubeconfig.as_deref(), console).await?);
    for line in publish_ports::describe(&seed.get(&key.name).await?, seed.instance.is_some()) {
        console.print_step("port", &line);
    }
    if has_network && !cluster.spec.addons.is_empty() {
        waiter.until_addons_run(&key).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, ClusterCommand, Command};

    fn with(blueprint: Blueprint, flags: &str) -> Result<Blueprint, Error> {
        let cli = Cli::parse_from(format!("x cluster create {flags}").split(' '));
        let Command::Cluster(ClusterCommand::Create(args)) = cli.command else { panic!("another command") };
        with_flags(blueprint, &args)
    }

    #[test]
    fn flags_take_precedence_over_the_file() {
        let spec = json!({"addons": [{"name": "a"}], "ports": [{"hostPort": 80, "port": 80}]});
        let file = Blueprint {
            name: Some("kind".to_owned()),
            version: None,
            spec,
            pools: vec![json!({"replicas": 1})],
        };
        let found =
            with(file, "dev --workers 3 --memory 4Gi --no-default-addons --addon b -p 80:81 --cni Flannel")
                .unwrap();
        let machine = json!({"memory": "4Gi"});
        assert_eq!(
            (found.name.as_deref(), &found.pools),
            (Some("dev"), &vec![json!({"replicas": 3, "machine": machine})])
        );
        let expected = json!({
            "addons": [{"name": "b"}], "ports": [{"hostPort": 80, "port": 81}], "cni": {"type": "Flannel"}, "controlPlane": {"machine": machine},
        });
        assert_eq!(found.spec, expected);
    }

    #[test]
    fn number_of_different_workers_is_refused() {
        let file = Blueprint { pools: vec![json!({}), json!({})], ..Blueprint::default() };
        assert!(with(file, "dev --workers 3").is_err());
    }
}
