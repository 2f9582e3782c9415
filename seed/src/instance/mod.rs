//! An instance: one embedded seed with its name, settings, paths and lock.

pub(crate) mod credentials;
pub(crate) mod directory;
pub mod kubeconfig;
pub(crate) mod kubectl;
pub(crate) mod machines;
pub(crate) mod namespace;
pub(crate) mod programs;
pub(crate) mod releases;
pub(crate) mod slots;
pub(crate) mod unit;

use std::{
    env, fmt,
    fs::File,
    io::ErrorKind::{DirectoryNotEmpty, NotFound, ResourceBusy},
    path::{Path, PathBuf},
    str::FromStr,
};

use serde::{Deserialize, Serialize};

use crate::{
    error::{Error, Result},
    instance::{
        machines::{MachineChoice, MachineType},
        slots::{SlotRegistry, first_port, second_octet},
    },
    progress::ProgressReporter,
    system::files,
};

pub const DEFAULT_NAME: &str = "default";
/// The default directory of instances; `SEEDBED_STATE` overrides it.
pub const DEFAULT_ROOT: &str = "/var/lib/seedbed";
/// The version of the layout and the files of an instance's directory. Settings without one have version 1.
const FORMAT_VERSION: u64 = 1;
const SETTINGS_FILE: &str = "instance.json";
/// A file that exists from the creation of an instance until that of its sample cluster.
const SAMPLE_PENDING_FILE: &str = "sample-pending";

/// The libvirt that an instance uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LibvirtMode {
    /// The libvirt of this machine. Seed and operator listen on the machine's loopback interface.
    System,
    /// A libvirtd of the instance. It runs in a network namespace and a mount namespace, together with seed
    /// and operator, and is therefore independent of the machine's firewall, Docker and security modules.
    #[default]
    Namespace,
    /// No libvirt: hosts are simulated. Seed, simulator and operator listen on the machine's loopback
    /// interface.
    None,
}

impl fmt::Display for LibvirtMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::System => "system",
            Self::Namespace => "namespace",
            Self::None => "none",
        })
    }
}

impl FromStr for LibvirtMode {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        match text {
            "system" => Ok(Self::System),
            "namespace" => Ok(Self::Namespace),
            "none" => Ok(Self::None),
            _ => Err(Error::message(format!(
                "invalid libvirt mode \"{text}\" (--libvirt or SEEDBED_LIBVIRT): expected `system`, `namespace` or `none`"
            ))),
        }
    }
}

/// Settings of an instance that do not change after its creation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The libvirt that the instance uses.
    pub mode: LibvirtMode,
    /// The instance's number on this machine, which determines its ports and addresses.
    pub slot: u8,
    /// The machine type of the instance's clusters; `None` until the instance has a release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machines: Option<MachineChoice>,
}

/// The settings in their file.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct StoredSettings<'a> {
    format_version: u64,
    #[serde(flatten)]
    settings: &'a Settings,
}

/// What the file of the settings has in all versions.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredVersion {
    format_version: Option<u64>,
}

impl Settings {
    pub fn libvirt_uri(&self) -> &'static str {
        let type_ = self.machines.as_ref().map(|machines| machines.type_);
        type_.unwrap_or(MachineType::Kvm).uri()
    }

    /// Returns the loopback port of the seed's kube-apiserver.
    pub fn api_port(&self) -> u16 {
        self.port(0)
    }

    /// Returns the loopback port on which the seed's etcd serves clients.
    pub fn etcd_port(&self) -> u16 {
        self.port(1)
    }

    /// Returns the loopback port of the seed's etcd for peers. It has none, but etcd requires a port.
    pub fn etcd_peer_port(&self) -> u16 {
        self.port(2)
    }

    /// Returns the loopback port of the operator's metrics and health checks.
    pub fn metrics_port(&self) -> u16 {
        self.port(4)
    }

    /// Returns the loopback port of Argo CD's web page and API.
    pub fn argocd_port(&self) -> u16 {
        self.port(3)
    }

    pub fn prometheus_port(&self) -> u16 {
        self.port(6)
    }

    pub fn grafana_port(&self) -> u16 {
        self.port(7)
    }

    pub(crate) fn port(&self, number: u16) -> u16 {
        first_port(self.slot) + number
    }

    /// Returns the IPv4 range from which clusters get their node CIDRs.
    pub fn node_address_range(&self) -> String {
        let first = match self.mode {
            LibvirtMode::System | LibvirtMode::Namespace => 10,
            // API servers of simulated clusters listen on the machine's loopback interface.
            LibvirtMode::None => 127,
        };
        format!("{first}.{}.0.0/16", second_octet(self.slot))
    }

    /// Returns the name of the storage pool for the machines' volumes.
    pub fn storage_pool(&self, instance: &Instance) -> String {
        match self.mode {
            LibvirtMode::Namespace => "seedbed".to_owned(),
            LibvirtMode::System | LibvirtMode::None => format!("seedbed-{instance}"),
        }
    }
}

/// An embedded seed, identified by its name and the directory of instances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    name: String,
    root: PathBuf,
}

impl fmt::Display for Instance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl Instance {
    /// Returns the instance of this name in `SEEDBED_STATE`, or in `/var/lib/seedbed` if that is not set.
    /// Creates nothing.
    ///
    /// A name consists of at most 32 lowercase letters, digits and inner hyphens, because names of namespaces
    /// and storage pools contain it.
    pub fn new(name: &str) -> Result<Self> {
        let root = env::var_os("SEEDBED_STATE").filter(|root| !root.is_empty());
        Self::with_root(Path::new(root.as_deref().unwrap_or(DEFAULT_ROOT.as_ref())), name)
    }

    /// Returns the instance of this name in the directory `root`. Creates nothing.
    pub fn with_root(root: &Path, name: &str) -> Result<Self> {
        let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if name.is_empty()
            || name.len() > 32
            || !name.chars().all(allowed)
            || name.starts_with('-')
            || name.ends_with('-')
        {
            return Err(Error::message(format!(
                "invalid instance name {name:?} (--instance or SEEDBED_INSTANCE): expected 1 to 32 lowercase letters, digits and hyphens, without a hyphen at the start or end"
            )));
        }
        if !root.is_absolute() {
            return Err(Error::message(format!(
                "invalid SEEDBED_STATE \"{}\": expected an absolute path",
                root.display()
            )));
        }
        Ok(Self { name: name.to_owned(), root: root.to_owned() })
    }

    /// Returns the instance that a kubeconfig of [`Self::kubeconfig`] belongs to, or `None` for other files.
    pub fn of_kubeconfig(path: &Path) -> Option<Self> {
        let path = path.read_link().unwrap_or_else(|_| path.to_owned());
        let dir = path.parent()?.parent()?;
        let instance = Self::with_root(dir.parent()?, dir.file_name()?.to_str()?).ok()?;
        (instance.kubeconfig() == path && instance.settings().ok()?.is_some()).then_some(instance)
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the directory of all instances.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the directory of this instance.
    pub fn dir(&self) -> PathBuf {
        self.root.join(&self.name)
    }

    /// Returns a path in the directory of this instance.
    pub(crate) fn path(&self, relative: &str) -> PathBuf {
        self.dir().join(relative)
    }

    /// Returns the directory that belongs to the user who started the instance.
    pub fn user_dir(&self) -> PathBuf {
        self.path("user")
    }

    /// Returns the path of the user's kubeconfig, which has a context for the seed and one for each cluster.
    pub fn kubeconfig(&self) -> PathBuf {
        self.user_dir().join("kubeconfig")
    }

    /// Returns the directory with the instance's copies of the programs that it runs.
    pub fn programs_dir(&self) -> PathBuf {
        self.path("programs")
    }

    /// Returns the directory with the instance's copy of the samples, charts and image recipes.
    pub fn share_dir(&self) -> PathBuf {
        self.path("share")
    }

    /// Returns the path of a socket through which the user's virsh reaches the instance's own libvirt.
    pub(crate) fn libvirt_socket(&self) -> PathBuf {
        self.path("libvirt.sock")
    }

    /// Returns the path of a kubeconfig that has only the seed's administrator.
    pub fn admin_kubeconfig(&self) -> PathBuf {
        self.path("admin.kubeconfig")
    }

    pub fn operator_kubeconfig(&self) -> PathBuf {
        self.path("operator.kubeconfig")
    }

    /// Returns the path of the seed's audit log, which has one JSON object per line.
    pub fn audit_log(&self) -> PathBuf {
        self.path("logs/audit.log")
    }

    pub fn log(&self, unit: &str) -> PathBuf {
        self.path(&format!("logs/{unit}.log"))
    }

    pub fn pid_file(&self, unit: &str) -> PathBuf {
        self.path(&format!("pids/{unit}.json"))
    }

    pub fn simulator_socket(&self) -> PathBuf {
        self.path("simulator.sock")
    }

    /// Returns the directory of the seed's programs, such as `kubectl`.
    pub fn bin_dir(&self) -> PathBuf {
        self.path("bin")
    }

    /// Reads the instance's settings. Returns `None` if the instance does not exist. Fails if a newer release has written them.
    pub fn settings(&self) -> Result<Option<Settings>> {
        let path = self.path(SETTINGS_FILE);
        match files::read_json::<StoredVersion>(&path)?.and_then(|stored| stored.format_version) {
            Some(found) if found > FORMAT_VERSION => Err(Error::message(format!(
                "{} has format version {found}, but this plugin supports at most {FORMAT_VERSION}, so nothing was changed: use the newer Seedbed version that wrote it",
                path.display()
            ))),
            _ => files::read_json(&path),
        }
    }

    fn write_settings(&self, settings: &Settings) -> Result<()> {
        let stored = StoredSettings { format_version: FORMAT_VERSION, settings };
        files::write_json(&self.path(SETTINGS_FILE), &stored).map(drop)
    }

    /// Returns true if the instance has never had its sample cluster.
    pub fn is_sample_pending(&self) -> bool {
        self.path(SAMPLE_PENDING_FILE).exists()
    }

    /// Records that the sample cluster was created. From now on, it is the user's.
    pub fn record_sample(&self) -> Result<()> {
        files::remove(&self.path(SAMPLE_PENDING_FILE))
    }

    /// Reads the instance's settings. Fails if the instance does not exist.
    pub fn existing_settings(&self) -> Result<Settings> {
        self.settings()?.ok_or_else(|| {
            Error::message(format!(
                "the instance {self} does not exist (there are no settings in {}): run `kubectl seedbed up` to create it",
                self.dir().display()
            ))
        })
    }

    /// Reads the settings, or creates them if the instance is new.
    pub(crate) fn load_or_create_settings(&self, requested: Option<LibvirtMode>) -> Result<Settings> {
        if let Some(settings) = self.settings()? {
            return match requested {
                Some(mode) if mode != settings.mode => Err(Error::message(format!(
                    "the instance {self} uses libvirt mode `{}`, which cannot be changed to `{mode}`: run `kubectl seedbed down` first, or use another instance",
                    settings.mode
                ))),
                _ => Ok(settings),
            };
        }
        files::create_dir(&self.dir())?;
        let settings = Settings {
            mode: requested.unwrap_or_default(),
            slot: SlotRegistry::open(&self.root)?.allocate(&self.name)?,
            machines: None,
        };
        files::write(&self.path(SAMPLE_PENDING_FILE), b"", files::PUBLIC)?;
        self.write_settings(&settings)?;
        Ok(settings)
    }

    /// Chooses the machine type, unless the settings contain one.
    pub(crate) fn load_or_choose_machines(
        &self,
        settings: Settings,
        requested: Option<MachineType>,
        choose: impl FnOnce() -> Result<MachineChoice>,
    ) -> Result<Settings> {
        match (&settings.machines, requested) {
            (Some(existing), Some(requested)) if existing.type_ != requested => Err(Error::message(format!(
                "the instance {self} uses {}, which cannot be changed to {requested}: run `kubectl seedbed down` first, or use another instance",
                existing.type_
            ))),
            (Some(_), _) => Ok(settings),
            (None, _) => {
                let settings = Settings { machines: Some(choose()?), ..settings };
                self.write_settings(&settings)?;
                Ok(settings)
            }
        }
    }

    /// Locks the instance against other commands that change it until the result is dropped. Reports if it has to wait for
    /// one.
    pub(crate) fn lock_and_report(&self, progress: &mut dyn ProgressReporter) -> Result<File> {
        self.lock(|| progress.update("lock", "waiting for another command that changes this instance"))
    }

    /// Like [`Self::lock_and_report`], but calls `on_wait` if another command holds the lock.
    fn lock(&self, mut on_wait: impl FnMut()) -> Result<File> {
        let dir = self.root.join(".locks");
        let path = dir.join(&self.name);
        loop {
            files::create_dir(&dir)?;
            let file = File::create(&path).map_err(Error::file("open", &path))?;
            match file.try_lock() {
                Ok(()) => {}
                Err(std::fs::TryLockError::WouldBlock) => {
                    on_wait();
                    file.lock().map_err(Error::file("lock", &path))?;
                }
                Err(std::fs::TryLockError::Error(error)) => return Err(Error::file("lock", &path)(error)),
            }
            // `down` removes the file. A run that waited for it then holds a lock that no other run sees.
            if files::is_at(&file, &path) {
                return Ok(file);
            }
        }
    }

    /// Removes the instance's lock file, and the default directory of instances if it is empty.
    pub(crate) fn remove_lock_file(&self) -> Result<()> {
        files::remove(&self.root.join(".locks").join(&self.name))?;
        let root = self.root_is_ours().then(|| self.root.clone());
        for dir in [self.root.join(".locks")].into_iter().chain(root) {
            match std::fs::remove_dir(&dir) {
                Ok(()) => {}
                Err(error) if matches!(error.kind(), NotFound | DirectoryNotEmpty | ResourceBusy) => {}
                Err(error) => return Err(Error::file("remove", dir)(error)),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::temp_dir;

    #[test]
    fn rejects_invalid_names() {
        for name in ["", "-a", "a-", "A", "a/b", "..", "a.b", &"a".repeat(33)] {
            let error = Instance::with_root(Path::new("/x"), name).unwrap_err().to_string();
            assert!(error.contains("SEEDBED_INSTANCE"), "{name}: {error}");
        }
        assert!(Instance::with_root(Path::new("/x"), "test-7").is_ok());
        assert!(Instance::with_root(Path::new("x"), "a").is_err());
    }

    #[test]
    fn kubeconfig_identifies_its_instance() {
        let root = temp_dir("of-kubeconfig");
        let instance = Instance::with_root(&root, "a").unwrap();
        assert_eq!(Instance::of_kubeconfig(&instance.kubeconfig()), None, "the instance does not exist");
        instance.load_or_create_settings(None).unwrap();
        let former = instance.path("kubeconfig");
        files::link(&instance.kubeconfig(), &former).unwrap();
        assert_eq!(Instance::of_kubeconfig(&instance.kubeconfig()), Some(instance.clone()));
        assert_eq!(Instance::of_kubeconfig(&former), Some(instance.clone()));
        assert_eq!(Instance::of_kubeconfig(&instance.admin_kubeconfig()), None);
        assert_eq!(Instance::of_kubeconfig(Path::new("/root/.kube/config")), None);
    }

    #[test]
    fn settings_do_not_change_after_creation() {
        let root = temp_dir("decide");
        let instance = Instance::with_root(&root, "a").unwrap();
        assert!(instance.existing_settings().is_err());
        let first = instance.load_or_create_settings(None).unwrap();
        let again = instance.load_or_create_settings(None).unwrap();
        assert_eq!(first, again);
        let error = instance.load_or_create_settings(Some(LibvirtMode::System)).unwrap_err();
        assert!(error.to_string().contains("seedbed down"), "{error}");
    }

    #[test]
    fn machine_type_does_not_change_after_creation() {
        let root = temp_dir("decide-machines");
        let instance = Instance::with_root(&root, "a").unwrap();
        let settings = instance.load_or_create_settings(None).unwrap();
        assert_eq!(settings.libvirt_uri(), "qemu:///system");
        let containers = || Ok(MachineChoice { type_: MachineType::Container, reason: "x".to_owned() });
        let decided = instance.load_or_choose_machines(settings, None, containers).unwrap();
        assert_eq!(instance.settings().unwrap(), Some(decided.clone()));
        assert_eq!(decided.libvirt_uri(), "lxc:///system");
        let again = |requested| {
            instance.load_or_choose_machines(decided.clone(), requested, || panic!("chose again"))
        };
        assert!(again(None).is_ok() && again(Some(MachineType::Container)).is_ok());
        let error = again(Some(MachineType::Kvm)).unwrap_err().to_string();
        assert!(error.contains("seedbed down"), "{error}");
    }

    #[test]
    fn files_of_releases_are_read() {
        for release in ["0.1.0", "0.2.0"] {
            let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released").join(release);
            let instance = Instance::with_root(&released, "instance").unwrap();
            let settings = instance.existing_settings().unwrap();
            assert_eq!((settings.mode, settings.libvirt_uri()), (LibvirtMode::Namespace, "lxc:///system"));
            assert!(!instance.is_sample_pending(), "its user may have deleted the sample");
            let unit: crate::instance::unit::Unit =
                files::read_json(&instance.path("unit.json")).unwrap().unwrap();
            assert!(unit.in_namespace && unit.program.ends_with("seedbed-operator"));
            assert!(!crate::ProcessId::read(&instance.path("operator.json")).unwrap().unwrap().is_running());
        }
    }

    #[test]
    fn instances_have_distinct_ports_and_addresses() {
        let [a, b] = [0, 1].map(|slot| Settings { mode: LibvirtMode::Namespace, slot, machines: None });
        assert!(a.metrics_port() < b.api_port());
        assert_ne!(a.node_address_range(), b.node_address_range());
        assert_eq!(a.node_address_range(), "10.64.0.0/16");
    }

    #[test]
    fn simulated_clusters_use_loopback_addresses() {
        let settings = Settings { mode: "none".parse().unwrap(), slot: 2, machines: None };
        assert_eq!(settings.node_address_range(), "127.66.0.0/16");
        assert_eq!(settings.mode.to_string(), "none");
        assert!("never".parse::<LibvirtMode>().unwrap_err().to_string().contains("`none`"));
    }

    #[test]
    fn lock_is_exclusive() {
        let root = temp_dir("lock");
        let instance = Instance::with_root(&root, "a").unwrap();
        let held = instance.lock(|| panic!("nobody else holds the lock")).unwrap();
        let (sender, receiver) = std::sync::mpsc::channel();
        let other = instance.clone();
        let waiter = std::thread::spawn(move || other.lock(|| sender.send(()).unwrap()).map(drop));
        receiver.recv().unwrap();
        drop(held);
        waiter.join().unwrap().unwrap();
    }

    #[test]
    fn lock_recreates_removed_file() {
        let root = temp_dir("lock-removed");
        let instance = Instance::with_root(&root, "a").unwrap();
        let held = instance.lock(|| panic!("nobody else holds the lock")).unwrap();
        let other = instance.clone();
        let (sender, receiver) = std::sync::mpsc::channel();
        let waiter = std::thread::spawn(move || other.lock(|| sender.send(()).unwrap()));
        receiver.recv().unwrap();
        instance.remove_lock_file().unwrap();
        drop(held);
        let taken = waiter.join().unwrap().unwrap();
        assert!(files::is_at(&taken, &root.join(".locks/a")));
    }
}
