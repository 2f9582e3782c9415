//! A directory of your computer, which a node mounts and a pod uses.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use serde_json::{Value, json};

use super::web;
use crate::terminal::{Terminal, ensure};

/// Creates the cluster `dev` with the directory at `/src`, and its pod `web`. Returns the path of `/src/file` on your computer.
pub fn create_cluster(t: &Terminal, security_context: &Value) -> PathBuf {
    // The name needs quoting in a shell and in XML.
    let dir = t.path("it's <here>");
    t.command("install -d -o 4321 -g 4322").arg(&dir).run();
    let create = t
        .seedbed("cluster create dev --no-default-addons")
        .args(["--mount", &format!("{}:/src", dir.display())])
        .args(["--mount", &format!("{}:/read only:ro", dir.display())]);
    t.check("a directory that the host does not allow is rejected", create.refuses("*allowedMountPaths*"));
    t.edit("hypervisorhost local", &json!({"allowedMountPaths": [t.files()]}).to_string()).run();
    create.run();

    web::start(t, "dev", json!({"hostPath": {"path": "/src"}}), security_context);
    let file = dir.join("file");
    for text in ["first", "edited"] {
        t.write(&file, format!("{text}\n"));
        t.check(
            &format!("the pod reads the {text} file"),
            web::exec(t, "dev", "cat /data/file").prints(text),
        );
    }
    web::exec(t, "dev", "touch /data/written").run();
    let written = fs::metadata(dir.join("written")).unwrap();
    let owner = (written.uid(), written.gid());
    t.check("a file that it writes belongs to the user", ensure(owner == (4321, 4322), owner));
    t.check(
        "a read-only mount cannot be written",
        t.on_node("dev-cp-0", "touch '/read only/a'").refuses("*Read-only*"),
    );
    t.seedbed("snapshot create dev good").run();
    file
}
