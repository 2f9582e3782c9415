//! The instance's image registry. An image that is loaded into it is available to all clusters of the instance.

use std::{
    collections::BTreeMap,
    fs,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};

use crate::{
    command,
    error::{Error, Result},
    files,
    instance::{Instance, LibvirtMode, Settings},
    supervisor::{Unit, revision_of},
};

/// The name of the registry's unit, pid file and log.
const UNIT: &str = "registry";

const PROGRAM: &str = "/usr/bin/docker-registry";

/// The network interface of the registry's address.
const INTERFACE: &str = "lo";

impl Settings {
    /// Returns the port of the instance's registry, on this machine's loopback interface and for machines of clusters.
    pub fn registry_port(&self) -> u16 {
        self.port(5)
    }

    /// Returns the URL at which machines of clusters reach the registry.
    pub(crate) fn registry_url(&self) -> String {
        format!("http://{}:{}", self.registry_address(), self.registry_port())
    }

    /// Returns the address of the registry. It is the same for all clusters, because machines send packets to unknown
    /// networks to the host. No real network has this range; see RFC 2544.
    pub(crate) fn registry_address(&self) -> Ipv4Addr {
        Ipv4Addr::new(198, 18, 1, self.slot + 1)
    }

    /// Returns the address on which the registry listens. In its own network namespace, it may listen on all. On the
    /// machine, the supervisor forwards connections from the loopback address.
    pub(crate) fn registry_listener(&self) -> SocketAddr {
        let address = match self.mode {
            LibvirtMode::Namespace => Ipv4Addr::UNSPECIFIED,
            LibvirtMode::System | LibvirtMode::None => self.registry_address(),
        };
        (address, self.registry_port()).into()
    }

    /// Returns where the supervisor finds the registry.
    pub(crate) fn registry_target(&self) -> SocketAddr {
        (self.registry_address(), self.registry_port()).into()
    }
}

/// Returns the registry's unit.
pub(crate) fn unit(instance: &Instance, settings: &Settings) -> Result<Unit> {
    registry_unit(settings, UNIT, &instance.path("registry"), settings.registry_listener(), None)
}

/// Returns the unit of a registry with this directory and address. It is a cache of `upstream`, if there is one.
pub(crate) fn registry_unit(
    settings: &Settings,
    name: &str,
    data: &Path,
    address: SocketAddr,
    upstream: Option<&str>,
) -> Result<Unit> {
    files::create_dir(data)?;
    let configuration = data.join("config.json");
    files::write_json(&configuration, &configuration_of(data, address, upstream))?;
    Ok(Unit {
        name: name.to_owned(),
        order: 15,
        program: PROGRAM.to_owned(),
        arguments: vec!["serve".to_owned(), configuration.display().to_string()],
        environment: BTreeMap::new(),
        in_namespace: settings.mode == LibvirtMode::Namespace,
        revision: revision_of(&[Path::new(PROGRAM), &configuration])?,
        stop_timeout_seconds: 5,
    })
}

fn configuration_of(data: &Path, address: SocketAddr, upstream: Option<&str>) -> Value {
    let mut configuration = json!({
        "version": "0.1",
        "log": {"level": "warn", "accesslog": {"disabled": true}},
        "storage": {"filesystem": {"rootdirectory": data}, "delete": {"enabled": true}},
        "http": {"addr": address},
    });
    if let Some(url) = upstream {
        configuration["proxy"] = json!({"remoteurl": url});
    }
    configuration
}

/// Adds the registry's address to the loopback interface.
pub(crate) fn add_address(instance: &Instance, settings: &Settings) -> Result<()> {
    change_address(instance, settings, "replace").map(drop)
}

/// Removes the registry's address from this machine.
pub(crate) fn remove_address(instance: &Instance, settings: &Settings) -> Result<()> {
    let address = settings.registry_address().to_string();
    let addresses =
        command::run("list the machine's addresses", Command::new("ip").args(["-brief", "address"]))?;
    if addresses.contains(&format!("{address}/32")) {
        change_address(instance, settings, "delete")?;
    }
    Ok(())
}

fn change_address(instance: &Instance, settings: &Settings, verb: &str) -> Result<String> {
    let address = format!("{}/32", settings.registry_address());
    let mut ip = instance.command(settings, "ip");
    command::run("set the registry's address", ip.args(["address", verb, &address, "dev", INTERFACE]))
}

/// An image in an archive.
#[derive(Debug, PartialEq, Eq)]
struct ArchivedImage {
    name: String,
    /// The image as an argument of skopeo.
    source: String,
}

impl Instance {
    /// Copies the images of an archive to the instance's registry. `docker save` and `podman save` write such archives.
    /// Returns the names of the images.
    pub fn load_images(&self, settings: &Settings, archive: &Path) -> Result<Vec<String>> {
        let images = images_in(archive)?;
        for image in &images {
            let mut skopeo = self.command(settings, "skopeo");
            skopeo.args(["copy", "--insecure-policy", "--dest-tls-verify=false", &image.source]);
            skopeo.arg(format!("docker://{}/{}", settings.registry_target(), repository_of(&image.name)));
            command::run("copy the image to the registry", &mut skopeo)?;
        }
        Ok(images.into_iter().map(|image| image.name).collect())
    }

    /// Copies the images of all archives in a directory, unless the registry has the result of an earlier call with the same
    /// directory. Returns the names of the copied images.
    pub fn load_archives(&self, settings: &Settings, dir: &Path) -> Result<Vec<String>> {
        let record = self.path("registry/loaded.json");
        if files::read_json::<PathBuf>(&record)?.is_some_and(|loaded| loaded == dir) {
            return Ok(Vec::new());
        }
        let mut archives = Vec::new();
        for entry in fs::read_dir(dir).map_err(Error::file("read", dir))? {
            archives.push(entry.map_err(Error::file("read", dir))?.path());
        }
        archives.sort();
        let mut names = Vec::new();
        for archive in archives {
            names.extend(self.load_images(settings, &archive)?);
        }
        files::write_json(&record, &dir)?;
        Ok(names)
    }
}

/// Returns the images of an archive in Docker's format or, with one image, in that of the Open Container Initiative.
fn images_in(archive: &Path) -> Result<Vec<ArchivedImage>> {
    let docker = read_index(archive, "manifest.json")?;
    let images = docker.as_array().into_iter().flatten();
    let names = images.flat_map(|image| image["RepoTags"].as_array().into_iter().flatten());
    let mut found: Vec<_> = names
        .filter_map(Value::as_str)
        .map(|name| ArchivedImage {
            name: name.to_owned(),
            source: format!("docker-archive:{}:{name}", archive.display()),
        })
        .collect();
    if found.is_empty() {
        let oci = read_index(archive, "index.json")?;
        let name = oci["manifests"][0]["annotations"]["io.containerd.image.name"].as_str();
        let source = format!("oci-archive:{}", archive.display());
        found.extend(name.map(|name| ArchivedImage { name: name.to_owned(), source }));
    }
    if found.is_empty() {
        return Err(Error::unexpected(
            archive.display().to_string(),
            "no named image",
            "an archive with named images, as `docker save NAME` and `podman save NAME` write it",
        ));
    }
    Ok(found)
}

/// Reads a JSON file in the archive. Returns `null` if the archive does not contain it.
fn read_index(archive: &Path, file: &str) -> Result<Value> {
    let list = command::run("read the archive", Command::new("tar").arg("-tf").arg(archive))?;
    let Some(path) = list.lines().find(|path| path.trim_start_matches("./") == file) else {
        return Ok(Value::Null);
    };
    let text = command::run("read the archive", Command::new("tar").arg("-xOf").arg(archive).arg(path))?;
    serde_json::from_str(&text).map_err(|error| {
        Error::unexpected(format!("{file} in {}", archive.display()), error.to_string(), "JSON")
    })
}

/// Returns the repository and tag under which containerd looks for the image in a mirror. It omits the name of the registry.
fn repository_of(name: &str) -> String {
    match name.split_once('/') {
        Some((registry, rest)) if registry.contains(['.', ':']) || registry == "localhost" => {
            if registry == "docker.io" { repository_of(rest) } else { rest.to_owned() }
        }
        Some(_) => name.to_owned(),
        None => format!("library/{name}"),
    }
}

#[cfg(test)]
mod tests {
    use std::{net::TcpListener, process::Stdio};

    use super::*;
    use crate::testing::temp_dir;

    #[test]
    fn images_are_stored_where_containerd_looks_for_them() {
        for (name, expected) in [
            ("web:dev", "library/web:dev"),
            ("docker.io/library/web:dev", "library/web:dev"),
            ("team/web:dev", "team/web:dev"),
            ("ghcr.io/team/web:dev", "team/web:dev"),
            ("localhost:5000/web:dev", "web:dev"),
            ("localhost/web:dev", "web:dev"),
        ] {
            assert_eq!(repository_of(name), expected, "{name}");
        }
    }

    /// A registry process that ends with this value.
    struct Process(std::process::Child);

    impl Drop for Process {
        fn drop(&mut self) {
            self.0.kill().unwrap();
            self.0.wait().unwrap();
        }
    }

    /// Starts a registry on a free port and returns its URL.
    fn start(dir: &Path, upstream: Option<&str>) -> (Process, String) {
        fs::create_dir_all(dir).unwrap();
        let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let configuration = dir.join("config.json");
        files::write_json(&configuration, &configuration_of(dir, address, upstream)).unwrap();
        let process = Command::new(PROGRAM).arg("serve").arg(configuration).stderr(Stdio::null()).spawn();
        let url = format!("http://{address}");
        let ready = ["--silent", "--retry", "50", "--retry-delay", "1", "--retry-connrefused", &url];
        let process = Process(process.unwrap());
        assert!(command::succeeds(Command::new("curl").args(ready)).unwrap());
        (process, url)
    }

    #[test]
    fn cache_serves_what_it_pulled_before() {
        let dir = temp_dir("registry-cache");
        let (upstream, upstream_url) = start(&dir.join("upstream"), None);
        let archive = dir.join("image.tar");
        // An image without layers.
        fs::write(
            dir.join("config"),
            r#"{"architecture":"amd64","os":"linux","rootfs":{"type":"layers","diff_ids":[]}}"#,
        )
        .unwrap();
        fs::write(dir.join("manifest.json"), r#"[{"Config":"config","RepoTags":["web:1"],"Layers":[]}]"#)
            .unwrap();
        let mut tar = Command::new("tar");
        command::run(
            "pack",
            tar.arg("-cf").arg(&archive).arg("-C").arg(&*dir).args(["config", "manifest.json"]),
        )
        .unwrap();
        let copy = |source: &str, target: &str| {
            let flags =
                ["copy", "--quiet", "--insecure-policy", "--src-tls-verify=false", "--dest-tls-verify=false"];
            command::succeeds(Command::new("skopeo").args(flags).args([source, target])).unwrap()
        };
        let image = |url: &str| url.replace("http:", "docker:") + "/team/web:1";
        assert!(copy(&format!("docker-archive:{}:web:1", archive.display()), &image(&upstream_url)));
        let (_cache, cache_url) = start(&dir.join("cache"), Some(&upstream_url));
        let pulled = |name: &str| format!("dir:{}", dir.join(name).display());
        assert!(copy(&image(&cache_url), &pulled("first")));
        // The cache stores what it serves in the background.
        let blobs = "find \"$0\" -path '*/blobs/*' -name data | wc -l | grep -qx 2";
        let stored = format!("for _ in $(seq 300); do if {blobs}; then exit; fi; sleep 0.1; done; exit 1");
        assert!(command::succeeds(Command::new("sh").args(["-c", &stored]).arg(dir.join("cache"))).unwrap());
        drop(upstream);
        assert!(copy(&image(&cache_url), &pulled("second")), "the upstream registry is gone");
    }

    #[test]
    fn instances_have_their_own_registry() {
        let url = |slot| Settings { mode: LibvirtMode::Namespace, slot, machines: None }.registry_url();
        assert_eq!([url(0), url(1)], ["http://198.18.1.1:26405", "http://198.18.1.2:26413"]);
    }
}
