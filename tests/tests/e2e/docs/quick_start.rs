//! Runs the commands of the README's quick start, in a new home directory.

use std::env;
use std::path::PathBuf;

use super::page;
use crate::harness::Computer;
use crate::terminal::{Terminal, ensure};

pub fn works(computer: &mut Computer) {
    let t = &as_new_user(&computer.terminal);
    let mut steps = page::steps("README.md");
    steps.retain(|step| step.section == "Quick start");
    let commands: Vec<&str> = steps.iter().flat_map(|step| step.command.lines()).collect();
    t.check(
        "the README has a quick start",
        ensure(commands.iter().any(|line| line.starts_with("kubectl seedbed up")), &commands),
    );
    // The contexts of other instances than `default` start with the instance's name.
    let context = format!("--context {}-", t.instance().name());
    for step in &steps {
        t.shell(&step.command.replace("--context ", &context)).run();
    }
    let dir = t.instance().dir();
    t.check("the quick start removes its instance", ensure(!dir.exists(), &dir));
}

/// Returns a terminal with its own kubeconfig and hosts file, which still uses the caches of the real user.
fn as_new_user(t: &Terminal) -> Terminal {
    let mut user = t.clone();
    user.export("SEEDBED_CACHE", t.programs().release.parent().unwrap());
    // In a checkout, `up` builds the operator.
    let home = env::home_dir().unwrap();
    for (name, default) in [("CARGO_HOME", ".cargo"), ("RUSTUP_HOME", ".rustup")] {
        user.export(name, env::var_os(name).map_or_else(|| home.join(default), PathBuf::from));
    }
    user.export("HOME", t.files());
    user.export("SEEDBED_HOSTS_FILE", t.write("hosts", ""));
    user.unset("KUBECONFIG");
    user.unset("SEEDBED_STARTED");
    user
}
