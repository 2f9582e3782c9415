//! The cluster that the flags and the configuration file of a command describe.

use std::{
    fs::{self, File},
    io::{self, Read},
    path::Path,
};

use seedbed_crds::{BuiltInAddon, CniType};
use seedbed_instance::Instance;
use serde_json::{Value, json};

use crate::{
    args::TemplateArgs,
    blueprint::{Blueprint, push},
    console::Console,
    error::Error,
    network_policies,
    notation::have_same_host_port,
    releases::{Wanted, version_of_image},
    translate::{Computer, MAX_BYTES, NodeCounts, follow_mounts, is_of_k3s, translate},
};

/// Returns the cluster, and the version that the user wants for it.
pub(crate) fn requested(
    args: &TemplateArgs,
    instance: Option<&Instance>,
    console: &Console,
) -> Result<(Blueprint, Option<Wanted>), Error> {
    let (mut blueprint, wanted) = described(args, console)?;
    if blueprint.expects_defaults_of_kind {
        console.print_error("note: StorageClass\n  the default class is named local-path; with `kubectl seedbed kind create cluster`, it is named standard, as in kind");
    }
    network_policies::add_if_expected(&mut blueprint, instance, console);
    Ok((blueprint, wanted))
}

/// Does the same, without what depends on the seed cluster.
pub(crate) fn described(
    args: &TemplateArgs,
    console: &Console,
) -> Result<(Blueprint, Option<Wanted>), Error> {
    let blueprint = match &args.config {
        Some(file) => from_file(file, args, console)?,
        None => Blueprint {
            spec: json!({"addons": BuiltInAddon::DEFAULTS.map(|addon| json!({"name": addon.name()}))}),
            ..Blueprint::default()
        },
    };
    let blueprint = with_flags(blueprint, args, console)?;
    let wanted = match (args.version, &blueprint.version) {
        (None, Some(text)) => Some(text.parse().map_err(|expected: String| {
            Error::message(format!("invalid Kubernetes version \"{text}\" in the config file: {expected}; choose another version with --version"))
        })?),
        (wanted, _) => wanted,
    };
    Ok((blueprint, wanted))
}

fn from_file(file: &Path, args: &TemplateArgs, console: &Console) -> Result<Blueprint, Error> {
    let read = |source: &mut dyn Read| io::read_to_string(source.take(MAX_BYTES as u64 + 1));
    let text = if file == "-" {
        read(&mut io::stdin())
    } else {
        File::open(file).and_then(|mut file| read(&mut file))
    };
    let text = text.map_err(Error::file("read", file))?;
    let what = if file == "-" { "standard input".to_owned() } else { file.display().to_string() };
    if text.len() > MAX_BYTES {
        return Err(Error::message(format!(
            "{what} is not a kind or k3d config file: it is larger than 1 MiB"
        )));
    }
    let expected = "a single Cluster (kind.x-k8s.io/v1alpha4) or Simple (k3d.io/v1alpha4 or v1alpha5). To create Seedbed's own objects, use `kubectl apply`";
    let counts = NodeCounts { control_planes: args.control_planes, workers: args.workers };
    let (blueprint, mut findings) = translate(&text, &Computer::of(file), counts).map_err(|found| {
        Error::message(format!(
            "{what} is not a valid kind or k3d config file: found {found}, expected {expected}"
        ))
    })?;
    findings.sort_by_key(|finding| finding.is_lost);
    for finding in &findings {
        let level = if finding.is_lost { "unsupported" } else { "note" };
        console.print_error(&format!("{level}: {}\n  {}", finding.path, finding.text));
    }
    match findings.iter().filter(|finding| finding.is_lost).count() {
        lost if lost > 0 && !args.ignore_unsupported => Err(Error::Unfinished {
            object: what,
            message: format!(
                "Seedbed does not support {lost} of its settings, so nothing was created: change the file, or add --ignore-unsupported"
            ),
        }),
        _ => Ok(blueprint),
    }
}

/// Creates the directories of mounts that do not exist yet, as Docker does.
pub(crate) fn create_directories(blueprint: &Blueprint, console: &Console) -> Result<(), Error> {
    for path in blueprint.mounts().into_iter().map(|mount| mount.host_path) {
        if !Path::new(&path).is_dir() {
            fs::create_dir_all(&path).map_err(Error::file("create the directory", &path))?;
            console.print_step("created", &format!("the directory {path}"));
        }
    }
    Ok(())
}

/// Applies the flags, and says what the mounts mean for volumes.
fn with_flags(blueprint: Blueprint, args: &TemplateArgs, console: &Console) -> Result<Blueprint, Error> {
    let mut blueprint = apply_flags(blueprint, args)?;
    for path in args.mounts.iter().filter_map(|mount| mount["nodePath"].as_str()) {
        if is_of_k3s(Path::new(path)) {
            console.print_error(&format!(
                "note: --mount\n  nodes do not run k3s, so they do not read manifests or settings from {path}, and do not store their state there. To translate the contents, put this volume in a k3d config file and use --config"
            ));
        }
    }
    for note in follow_mounts(&mut blueprint) {
        console.print_error(&format!("note: PersistentVolumes\n  {note}"));
    }
    Ok(blueprint)
}

fn apply_flags(mut blueprint: Blueprint, args: &TemplateArgs) -> Result<Blueprint, Error> {
    if let Some(image) = &args.image {
        let refused = |text: String| Error::Finding { topic: "--image", text };
        let version = version_of_image(image).map_err(|text| refused(text.to_owned()))?;
        version.map(str::parse::<Wanted>).transpose().map_err(refused)?;
        blueprint.version = version.map(str::to_owned);
    }
    let in_file: u64 = blueprint.pools.iter().filter_map(|pool| pool["replicas"].as_u64()).sum();
    match (args.workers.filter(|count| u64::from(*count) != in_file), blueprint.pools.as_mut_slice()) {
        (None, _) => {}
        (Some(0), _) => blueprint.pools.clear(),
        (Some(count), []) => blueprint.pools.push(json!({"replicas": count})),
        (Some(count), [pool]) => pool["replicas"] = count.into(),
        (Some(_), _) => {
            return Err(Error::message(
                "cannot use --workers, because the worker nodes in the config file have different settings: change the number of workers in the file",
            ));
        }
    }
    let spec = &mut blueprint.spec;
    if args.no_default_addons {
        blueprint.expects_defaults_of_kind = false;
        let is_requested = |addon: &Value| {
            !addon["manifest"].is_null() || args.addons.iter().any(|name| addon["name"] == *name)
        };
        retain(spec, "addons", is_requested);
    }
    for name in &args.addons {
        if !spec["addons"].as_array().is_some_and(|addons| addons.iter().any(|addon| addon["name"] == *name))
        {
            push(&mut spec["addons"], json!({"name": name}));
        }
    }
    let ports = || args.ports.iter().flat_map(|ports| &ports.0);
    retain(spec, "ports", |other| ports().all(|port| !have_same_host_port(port, other)));
    ports().for_each(|port| push(&mut spec["ports"], port.clone()));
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
            retain(&mut machines["machine"], "mounts", |other| other["nodePath"] != mount["nodePath"]);
            push(&mut machines["machine"]["mounts"], mount.clone());
        }
    }
    if let Some(count) = args.zones {
        for machines in blueprint.pools.iter_mut().chain([&mut spec["controlPlane"]]) {
            machines["zones"] = ('a'..='z').take(count.into()).map(String::from).collect();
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

/// Removes entries from a list of an object, and the list if none is left.
fn retain(object: &mut Value, list: &str, keeps: impl Fn(&Value) -> bool) {
    let Some(entries) = object.get_mut(list).and_then(Value::as_array_mut) else { return };
    entries.retain(keeps);
    if entries.is_empty() {
        object.as_object_mut().and_then(|fields| fields.remove(list));
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, ClusterCommand, Command};

    fn with(blueprint: Blueprint, flags: &str) -> Result<Blueprint, Error> {
        let cli = Cli::parse_from(format!("x cluster create {flags}").split(' '));
        let Command::Cluster(ClusterCommand::Create(args)) = cli.command else { panic!("another command") };
        with_flags(blueprint, &args.template, &Console::new(false))
    }

    #[test]
    fn flags_take_precedence_over_the_file() {
        let spec = json!({"addons": [{"name": "a"}], "ports": [{"hostPort": 80, "port": 80}]});
        let file = Blueprint {
            name: Some("kind".to_owned()),
            version: None,
            spec,
            pools: vec![json!({"replicas": 1})],
            ..Blueprint::default()
        };
        let found =
            with(file, "dev --workers 3 --memory 4Gi --no-default-addons --addon b -p 80:81 --cni Flannel")
                .unwrap();
        let machine = json!({"memory": "4Gi"});
        assert_eq!(found.pools, [json!({"replicas": 3, "machine": machine})]);
        let expected = json!({
            "addons": [{"name": "b"}], "ports": [{"hostPort": 80, "port": 81}], "cni": {"type": "Flannel"}, "controlPlane": {"machine": machine},
        });
        assert_eq!(found.spec, expected);
    }

    #[test]
    fn all_nodes_get_the_zones() {
        let found = with(Blueprint::default(), "dev --workers 2 --zones 3").unwrap();
        assert_eq!(
            [&found.pools[0]["zones"], &found.spec["controlPlane"]["zones"]],
            [&json!(["a", "b", "c"]); 2]
        );
    }

    #[test]
    fn number_of_different_workers_is_refused() {
        let file = Blueprint { pools: vec![json!({"replicas": 1}); 2], ..Blueprint::default() };
        assert!(with(file, "dev --workers 3").is_err());
    }

    #[test]
    fn flags_of_kind_and_k3d_mean_the_same() {
        let own = "dev --workers 2 --control-planes 3 --memory 4Gi --port 8080:80 --mount .:/src:ro";
        let expected =
            Blueprint { version: Some("v1.35.0".to_owned()), ..with(Blueprint::default(), own).unwrap() };
        for flags in [
            "--name dev --agents 2 --servers 3 --memory 4g --publish 8080:80 --volume .:/src:ro,z --image kindest/node:v1.35.0",
            "dev -a 2 -s 3 --memory 4GB -p 8080:80@loadbalancer -v .:/src:ro@all -i rancher/k3s:v1.35.0-k3s1",
        ] {
            assert_eq!(with(Blueprint::default(), flags).unwrap(), expected, "{flags}");
        }
        for (image, expected) in [("example/node", "--version"), ("kindest/node:v1.27.3", "1.31 or later")] {
            let error = with(Blueprint::default(), &format!("dev --image {image}")).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn manifests_of_the_file_are_no_default_addons() {
        let own = json!({"name": "manifest-a", "manifest": "a"});
        let file = Blueprint { spec: json!({"addons": [{"name": "traefik"}, own]}), ..Blueprint::default() };
        assert_eq!(with(file, "dev --no-default-addons").unwrap().spec["addons"], json!([own]));
    }

    #[test]
    fn missing_directory_of_volumes_is_created_last() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("new/volumes");
        let flags = format!(
            "dev --addon local-path-provisioner -v {}:/var/lib/rancher/k3s/storage",
            directory.display()
        );
        let blueprint = with(Blueprint::default(), &flags).unwrap();
        let paths = &blueprint.spec["addons"][0]["values"]["nodePathMap"][0]["paths"];
        assert_eq!((paths, directory.exists()), (&json!(["/var/lib/rancher/k3s/storage"]), false));
        create_directories(&blueprint, &Console::new(false)).unwrap();
        assert!(directory.is_dir());
    }
}
