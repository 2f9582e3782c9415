//! What a failed case leaves behind.

use std::path::Path;

use seedbed_instance::{Instance, MachineType};
use seedbed_tests::instances;

use crate::terminal::Terminal;

/// Writes the logs and a support bundle of an instance to a directory, and returns a sentence that says where they are.
pub fn collect(instance: &Instance, dir: &Path) -> String {
    // The logs are there even if the case has broken the seed cluster.
    instances::save_logs(instance, dir);
    let terminal = Terminal::new(instance, MachineType::Container);
    println!("{}", terminal.seed("get seedbed --all-namespaces --request-timeout 20s").outcome().1);
    if let Err(error) = save_virtual_machines(&terminal, dir) {
        println!("warning: the state of the virtual machines is not saved: {error}");
    }
    match terminal.seedbed("support-bundle --file").arg(dir.join("support-bundle.tar")).output() {
        Ok(_) => format!("The logs and a support bundle are in {}", dir.display()),
        Err(error) => {
            format!("The logs are in {}, but the support bundle has failed: {error}", dir.display())
        }
    }
}

/// A support bundle has nothing from a guest that hangs while it boots. The traffic of its disks and its network shows how far it
/// came, and its registers show whether it waits or spins.
fn save_virtual_machines(terminal: &Terminal, dir: &Path) -> Result<(), String> {
    let virsh = |words: &str| terminal.seedbed("run timeout 20 virsh --connect qemu:///system").words(words);
    for name in virsh("list --name").output()?.split_whitespace() {
        let commands = [
            virsh("domstats").arg(name),
            virsh("qemu-monitor-command --hmp").args([name, "info registers -a"]),
            virsh("dumpxml").arg(name),
            terminal.seedbed("run cat").arg(format!("/var/log/libvirt/qemu/{name}.log")),
        ];
        let sections = commands.map(|command| command.output().unwrap_or_else(|error| error));
        std::fs::write(dir.join(format!("{name}.txt")), sections.join("\n\n"))
            .map_err(|error| error.to_string())?;
    }
    Ok(())
}
