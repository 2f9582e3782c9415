//! Configures the instance's libvirtd, or uses the machine's, and creates a storage pool in it.

use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use crate::{
    command, dns,
    error::{Error, Result},
    files,
    instance::{Instance, LibvirtMode, Settings},
    supervisor::{Unit, revision_of},
};

/// The URI used to check whether the machine's libvirt answers.
const URI: &str = "qemu:///system";

/// The name of libvirtd's unit, pid file and log.
pub(crate) const UNIT: &str = "libvirtd";

const READY_TIMEOUT: Duration = Duration::from_mins(1);

/// The configuration of libvirt's QEMU driver in the instance's namespaces. Guests run as root. There is no
/// security driver, and libvirt changes neither cgroups nor file owners, because these belong to the
/// machine's own libvirt. Guests write their logs to files, so that they do not depend on another daemon.
const QEMU_CONF: &str = "user = \"root\"
group = \"root\"
dynamic_ownership = 0
remember_owner = 0
security_driver = \"none\"
namespaces = []
cgroup_controllers = []
stdio_handler = \"file\"
";

/// The configuration of libvirt's LXC driver in the instance's namespaces.
const LXC_CONF: &str = "security_driver = \"none\"\n";

/// The configuration of libvirtd: only root can connect, without further authentication.
const LIBVIRTD_CONF: &str = "auth_unix_ro = \"none\"
auth_unix_rw = \"none\"
unix_sock_group = \"root\"
unix_sock_ro_perms = \"0700\"
unix_sock_rw_perms = \"0700\"
log_level = 3
log_outputs = \"3:stderr\"
";

/// The configuration of libvirt's network driver. [`dns::HOOK`] expects rules of iptables.
const NETWORK_CONF: &str = "firewall_backend = \"iptables\"\n";

/// Returns the mode to use by default: the machine's libvirt if it answers, else one for the instance.
pub(crate) fn detect() -> Result<LibvirtMode> {
    let sockets = ["/run/libvirt/libvirt-sock", "/run/libvirt/virtqemud-sock"];
    if !sockets.iter().any(|socket| Path::new(socket).exists()) {
        return Ok(LibvirtMode::Namespace);
    }
    let answers = command::succeeds(Command::new("virsh").args(["--connect", URI, "version"]))?;
    Ok(if answers { LibvirtMode::System } else { LibvirtMode::Namespace })
}

/// Returns the unit of the instance's libvirtd.
pub(crate) fn unit(instance: &Instance) -> Result<Unit> {
    let dir = instance.path("libvirt/etc");
    files::create_dir(&dir)?;
    let qemu = dir.join("qemu.conf");
    let libvirtd = dir.join("libvirtd.conf");
    files::write(&qemu, QEMU_CONF.as_bytes(), files::PUBLIC)?;
    files::write(&dir.join("lxc.conf"), LXC_CONF.as_bytes(), files::PUBLIC)?;
    files::write(&libvirtd, LIBVIRTD_CONF.as_bytes(), files::PUBLIC)?;
    let network = dir.join("network.conf");
    files::write(&network, NETWORK_CONF.as_bytes(), files::PUBLIC)?;
    let hook = dir.join("hooks/network");
    files::create_dir(&dir.join("hooks"))?;
    files::write(&hook, dns::HOOK.as_bytes(), files::EXECUTABLE)?;
    let program = "/usr/sbin/libvirtd";
    let args = ["--config", "/etc/libvirt/libvirtd.conf", "--pid-file", "/run/libvirtd.pid"];
    Ok(Unit {
        name: UNIT.to_owned(),
        order: 10,
        program: program.to_owned(),
        arguments: args.map(str::to_owned).to_vec(),
        environment: BTreeMap::new(),
        in_namespace: true,
        revision: revision_of(&[Path::new(program), &qemu, &libvirtd, &network, &hook])?,
        stop_timeout_seconds: 5,
    })
}

/// Waits until libvirt answers.
pub(crate) fn wait_until_ready(instance: &Instance, settings: &Settings) -> Result<()> {
    let deadline = Instant::now() + READY_TIMEOUT;
    loop {
        let found = match virsh(instance, settings, "read libvirt's version", &["version"]) {
            Ok(_) => return Ok(()),
            Err(error @ Error::Command { .. }) => error.to_string(),
            Err(error) => return Err(error),
        };
        if Instant::now() > deadline {
            return Err(Error::TimedOut {
                what: "libvirt did not answer".to_owned(),
                timeout: READY_TIMEOUT,
                found,
                log: instance.log(UNIT),
            });
        }
        thread::sleep(Duration::from_millis(50));
    }
}

/// Runs virsh on the instance's libvirt and returns its output.
pub(crate) fn virsh(
    instance: &Instance,
    settings: &Settings,
    purpose: &str,
    arguments: &[&str],
) -> Result<String> {
    let mut command = instance.command(settings, "virsh");
    command::run(purpose, command.args(["--quiet", "--connect", settings.libvirt_uri()]).args(arguments))
}

/// Runs a listing command of virsh and returns the names in its output.
pub(crate) fn virsh_list(
    instance: &Instance,
    settings: &Settings,
    purpose: &str,
    arguments: &[&str],
) -> Result<Vec<String>> {
    let text = virsh(instance, settings, purpose, arguments)?;
    Ok(text.lines().map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect())
}

/// Returns the names and the XML of the machines in the instance's own libvirt. Reads its configuration files, because its
/// libvirtd does not run after a reboot.
pub(crate) fn defined_machines(instance: &Instance) -> Result<BTreeMap<String, String>> {
    let mut machines = BTreeMap::new();
    for driver in ["qemu", "lxc"] {
        let dir = instance.path("libvirt/etc").join(driver);
        let entries = match fs::read_dir(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            entries => entries.map_err(Error::file("read", &dir))?,
        };
        for entry in entries {
            let path = entry.map_err(Error::file("read", &dir))?.path();
            if path.extension().is_some_and(|extension| extension == "xml") {
                let xml = match fs::read_to_string(&path) {
                    // The operator has just removed the machine.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    xml => xml.map_err(Error::file("read", &path))?,
                };
                machines.extend(path.file_stem().map(|name| (name.to_string_lossy().into_owned(), xml)));
            }
        }
    }
    Ok(machines)
}

/// Returns the directory of the machines' volumes.
pub(crate) fn pool_dir(instance: &Instance) -> PathBuf {
    instance.path("pool")
}

/// Defines and starts the storage pool, unless it is active. Returns true if it changed something.
pub(crate) fn ensure_pool(instance: &Instance, settings: &Settings) -> Result<bool> {
    let pool = settings.storage_pool(instance);
    let dir = pool_dir(instance);
    files::create_dir(&dir)?;
    // QEMU needs access to its disks even if it does not run as root.
    fs::set_permissions(&dir, fs::Permissions::from_mode(0o711))
        .map_err(Error::file("set the mode of", &dir))?;
    let list =
        |which: &'static [&'static str]| virsh_list(instance, settings, "list the storage pools", which);
    let run = |purpose, arguments: &[&str]| virsh(instance, settings, purpose, arguments);
    let defined = list(&["pool-list", "--all", "--name"])?.contains(&pool);
    if !defined {
        let target = dir.display().to_string();
        run("define the storage pool", &["pool-define-as", &pool, "dir", "--target", &target])?;
        run("define the storage pool", &["pool-autostart", &pool])?;
    }
    let active = list(&["pool-list", "--name"])?.contains(&pool);
    if !active {
        run("start the storage pool", &["pool-start", &pool])?;
    }
    Ok(!defined || !active)
}
