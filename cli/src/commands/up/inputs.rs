//! Gets what `up` needs before it starts the instance: packages, releases and Seedbed's own programs.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use seedbed_crds::KubernetesRelease;
use seedbed_seed::{Instance, LibvirtMode, installed_registry};

use crate::{
    args::UpArgs,
    bundled,
    console::Console,
    error::Error,
    privileges::{as_invoking_user, find_on_path},
    script::{self, Script, run_recipe},
};

/// Where the images of the sample's add-ons come from.
#[derive(Clone)]
pub(super) enum AddonImages {
    /// The instance needs none, or has them.
    None,
    /// A directory of archives.
    Packed(PathBuf),
    /// `images/addons` provides them.
    Recipe,
}

pub(super) struct Inputs {
    /// The Kubernetes version of the sample.
    pub(super) version: String,
    /// Whether that version comes from a packed release.
    pub(super) is_packed: bool,
    /// The directories of releases.
    pub(super) releases: Vec<PathBuf>,
    /// The directory of the seed's programs.
    pub(super) bin_dir: PathBuf,
    pub(super) addons: AddonImages,
    pub(super) operator: Option<PathBuf>,
    pub(super) simulator: Option<PathBuf>,
    pub(super) registry: Option<PathBuf>,
}

/// What the inputs depend on.
pub(super) struct Request<'a> {
    pub(super) instance: &'a Instance,
    pub(super) args: &'a UpArgs,
    /// The directory of the files that come with the program.
    pub(super) files: &'a Path,
    /// The path of this program.
    pub(super) plugin: &'a Path,
    pub(super) console: &'a Console,
}

impl Request<'_> {
    pub(super) fn gather(&self, install_options: &[&str]) -> Result<Inputs, Error> {
        let Self { args, console, .. } = self;
        let mode =
            self.instance.settings()?.map(|settings| settings.mode).or(args.host.libvirt).unwrap_or_default();
        let pack = args.pack.as_deref().filter(|pack| !pack.is_empty());
        let mut versions: Vec<&str> = listed(&args.releases);
        // An instance keeps the packed release that it got, so that a later `up` builds nothing.
        let kept = fs::read_to_string(pack_record(self.instance))
            .ok()
            .filter(|_| pack.is_none() && versions.is_empty());
        if versions.is_empty() && pack.is_none() && kept.is_none() && !args.no_release {
            versions.push(bundled::default_version());
        }
        self.install(install_options, !versions.is_empty())?;
        // Getting a release leaves a core idle at times, so build the operator meanwhile.
        let wants_own_operator = !args.no_operator && args.operator_binary.is_none();
        let operator = wants_own_operator.then(|| self.program("seedbed-operator")).transpose()?;

        let unpacked = pack.map(|pack| self.recipe("unpack", &[pack])).transpose()?;
        let mut releases: Vec<PathBuf> = unpacked.iter().map(|dir| dir.join("release")).collect();
        let packed = releases.first().map(|dir| version_of(dir)).transpose()?.or(kept.clone());
        for version in versions.iter().filter(|version| Some(**version) != packed.as_deref()) {
            let others = listed(&args.preloaded_releases).into_iter().filter(|other| other != version);
            releases.push(self.recipe("release", &[*version].into_iter().chain(others).collect::<Vec<_>>())?);
        }
        let bin_dir = match releases.first() {
            Some(release) => release.join("bin"),
            None if kept.is_some() => self.instance.programs_dir(),
            None => self.recipe("seed-tools", &[])?.join("bin"),
        };
        let addons = match unpacked {
            // Without a release there are no clusters, and simulated ones pull no images.
            _ if args.no_addons || releases.is_empty() || mode == LibvirtMode::None => AddonImages::None,
            Some(dir) => AddonImages::Packed(dir.join("addons")),
            None => AddonImages::Recipe,
        };
        let needs_registry = mode != LibvirtMode::None && installed_registry().is_none();
        let registry = needs_registry.then(|| self.recipe("registry", &[])).transpose()?;
        console.activity("build", "waiting for the operator");
        let operator = match (operator, &args.operator_binary) {
            (Some(own), _) => Some(own.path()?),
            (None, path) => path
                .as_deref()
                .map(|path| path.canonicalize().map_err(Error::file("read", path)))
                .transpose()?,
        };
        Ok(Inputs {
            is_packed: packed.is_some(),
            version: packed.unwrap_or_else(|| versions.first().unwrap_or(&"").to_string()),
            releases,
            bin_dir,
            addons,
            operator,
            simulator: (mode == LibvirtMode::None)
                .then(|| self.program("seedbed-simulator")?.path())
                .transpose()?,
            registry: registry.map(|dir| dir.join("bin/registry")),
        })
    }

    fn recipe(&self, name: &str, arguments: &[&str]) -> Result<PathBuf, Error> {
        self.console.activity("images", name);
        run_recipe(self.files, name, arguments, self.console)
    }

    fn install(&self, options: &[&str], builds_images: bool) -> Result<(), Error> {
        let mut options = options.to_vec();
        options.extend(self.checkout().is_none().then_some("--no-build"));
        options.extend((!builds_images).then_some("--no-images"));
        script::install(self.files, &options, self.console)
    }

    /// Returns the checkout that `make up` names, or that cargo has built this program in.
    fn checkout(&self) -> Option<PathBuf> {
        let above = || {
            self.plugin.ancestors().nth(3).filter(|dir| dir.join("hack/build").is_file()).map(Path::to_owned)
        };
        env::var_os("SEEDBED_CHECKOUT").map(PathBuf::from).or_else(above)
    }

    /// Starts to build one of Seedbed's programs in the checkout. Without one, finds the program that was installed with this one.
    fn program(&self, name: &str) -> Result<Program, Error> {
        if let Some(checkout) = self.checkout() {
            let mut command = as_invoking_user(&checkout.join("hack/build"));
            return Script::start(&format!("the build of {name}"), command.arg(name), self.console)
                .map(Program::Built);
        }
        let beside = Some(self.plugin.with_file_name(name)).filter(|path| path.is_file());
        beside.or_else(|| find_on_path(name)).map(Program::Installed).ok_or_else(|| {
            Error::unexpected(
                name,
                format!("no such program beside {} or on the PATH", self.plugin.display()),
                format!("one: install Seedbed's package, or add {name} to your `cargo install`"),
            )
        })
    }
}

enum Program {
    Built(Script),
    Installed(PathBuf),
}

impl Program {
    fn path(self) -> Result<PathBuf, Error> {
        match self {
            Self::Built(script) => script.finish_with_path(),
            Self::Installed(path) => Ok(path),
        }
    }
}

/// Returns the file with the version of the instance's packed release.
pub(super) fn pack_record(instance: &Instance) -> PathBuf {
    instance.dir().join("packed-release")
}

/// An empty variable gives an empty entry.
fn listed(versions: &[String]) -> Vec<&str> {
    versions.iter().map(String::as_str).filter(|version| !version.is_empty()).collect()
}

fn version_of(release: &Path) -> Result<String, Error> {
    let file = release.join("kubernetesrelease.json");
    let text = fs::read(&file).map_err(Error::file("read", &file))?;
    let release: KubernetesRelease = serde_json::from_slice(&text).map_err(|error| {
        Error::unexpected(file.display().to_string(), error.to_string(), "a KubernetesRelease")
    })?;
    Ok(release.spec.version)
}
