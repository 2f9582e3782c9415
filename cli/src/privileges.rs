//! Runs the command as root, and builds as the invoking user.
//!
//! Namespaces, libvirt and bridges need root. Builds do not, and must not create files of root in the user's
//! directories.

use std::{
    env,
    ffi::OsString,
    os::unix::process::CommandExt,
    process::{Command, Stdio},
};

use nix::unistd::geteuid;

use crate::error::Error;

/// The environment variable with the user's `PATH`. sudo replaces `PATH`, but Rust and Go may be in the
/// user's home directory.
const USER_PATH_VARIABLE: &str = "SEEDBED_USER_PATH";
/// Environment variables that sudo passes on.
const PRESERVED_VARIABLES: [&str; 35] = [
    "CARGO_HOME",
    "CARGO_TARGET_DIR",
    "CONTAINER_HOST",
    "DOCKER_CONFIG",
    "DOCKER_CONTEXT",
    "DOCKER_HOST",
    "GOCACHE",
    "GOFLAGS",
    "GOMODCACHE",
    "GOPATH",
    "GOPROXY",
    "GOSUMDB",
    "HOME",
    "HTTPS_PROXY",
    "HTTP_PROXY",
    "KUBECONFIG",
    "NO_PROXY",
    "RUSTUP_HOME",
    "RUST_LOG",
    "SEEDBED_CACHE",
    "SEEDBED_INSTANCE",
    "SEEDBED_LIBVIRT",
    "SEEDBED_MACHINES",
    "SEEDBED_PRELOAD",
    "SEEDBED_RELEASES",
    "SEEDBED_STARTED",
    "SEEDBED_STATE",
    "SHELL",
    "SSL_CERT_FILE",
    "XDG_CACHE_HOME",
    "XDG_RUNTIME_DIR",
    "http_proxy",
    "https_proxy",
    "no_proxy",
    USER_PATH_VARIABLE,
];

/// Replaces this process with the same command under sudo, unless it already runs as root.
pub(crate) fn become_root() -> Result<(), Error> {
    if geteuid().is_root() {
        return Ok(());
    }
    let failed = |source| Error::Run {
        program: "sudo (this command needs root; run it as root if sudo is not installed)".to_owned(),
        source,
    };
    let program = env::current_exe().map_err(failed)?;
    let mut command = Command::new("sudo");
    command.arg(format!("--preserve-env={}", PRESERVED_VARIABLES.join(",")));
    command.arg("--").arg(program).args(env::args_os().skip(1));
    if let Some(path) = env::var_os("PATH") {
        command.env(USER_PATH_VARIABLE, path);
    }
    Err(failed(command.exec()))
}

/// Returns the `PATH` of the user who started this program.
pub(crate) fn user_path() -> OsString {
    env::var_os(USER_PATH_VARIABLE).or_else(|| env::var_os("PATH")).unwrap_or_default()
}

/// Returns a command that runs as the user who started this program.
pub(crate) fn as_invoking_user(program: &str) -> Command {
    // Without the variable, the user ran sudo, and expects that everything runs as root.
    let mut command = match (env::var_os(USER_PATH_VARIABLE), env::var("SUDO_UID"), env::var("SUDO_GID")) {
        (Some(path), Ok(user), Ok(group)) => {
            // `CommandExt::uid` would drop the user's other groups, such as `docker`.
            let mut command = Command::new("/usr/bin/setpriv");
            command
                .args(["--reuid", &user, "--regid", &group, "--init-groups", "--", program])
                .env("PATH", path);
            command
        }
        _ => Command::new(program),
    };
    command.stdin(Stdio::null());
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sudo_keeps_proxy_variables() {
        for name in ["http_proxy", "https_proxy", "no_proxy"] {
            assert!(PRESERVED_VARIABLES.contains(&name), "{name}");
            assert!(PRESERVED_VARIABLES.contains(&name.to_uppercase().as_str()), "{name} in capitals");
        }
    }
}
