//! Records what an earlier Seedbed version has stored, for the tests in `docs/contributing/compatibility-tests.md`.

use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::plugin::Plugin;
use crate::terminal::CommandLine;

const OBJECTS: &str = "get devclusters,nodepools,devmachines,clusterupgrades,configmaps,secrets";

pub struct Recorder<'a> {
    plugin: &'a Plugin,
    dir: PathBuf,
}

impl<'a> Recorder<'a> {
    pub fn new(plugin: &'a Plugin, dir: PathBuf) -> Self {
        for dir in [&dir, &dir.join("instance")] {
            fs::create_dir_all(dir).unwrap();
            hand_over(dir);
        }
        Self { plugin, dir }
    }

    pub fn ready_cluster(&self) {
        let (plugin, t) = (self.plugin, &self.plugin.terminal);
        self.save_objects("ready.json", items(plugin.seed(OBJECTS)));
        self.save_objects("addon-jobs.json", items(plugin.get_addon_jobs()));
        self.save(
            "domain.xml",
            &plugin.command("run virsh dumpxml --inactive default.demo-workers-0").text(),
        );
        self.save("network.xml", &plugin.command("run virsh net-dumpxml --inactive default.demo").text());
        for (name, source) in [
            ("instance/instance.json", "instance.json"),
            ("instance/operator.json", "pids/operator.json"),
            ("instance/unit.json", "units/operator.json"),
        ] {
            self.save(name, &t.read(t.instance().dir().join(source)).unwrap());
        }
    }

    /// Records an exported snapshot. Its disks are emptied first, so that the file is small.
    pub fn snapshot(&self) {
        let plugin = self.plugin;
        plugin.command("snapshot create demo emptied").run();
        for entry in fs::read_dir(plugin.terminal.instance().dir().join("pool")).unwrap() {
            let entry = entry.unwrap();
            if entry.file_name().to_string_lossy().starts_with("snapshot-") {
                let disk = File::create(entry.path()).unwrap();
                disk.set_len(1 << 20).unwrap();
            }
        }
        let exported = self.dir.join("exported.tar");
        if exported.exists() {
            fs::remove_file(&exported).unwrap();
        }
        plugin.command("snapshot export emptied").arg(&exported).run();
        hand_over(&exported);
        let mut objects = items(plugin.seed("get clustersnapshots,secrets"));
        objects.retain(|object| object["kind"] != "Secret" || object["data"]["snapshot.json"].is_string());
        self.save_objects("snapshot.json", objects);
        plugin.command("snapshot delete emptied").run();
    }

    pub fn upgrade(&self) {
        self.save_objects("upgrading.json", items(self.plugin.seed(OBJECTS)));
    }

    /// Writes objects without the resource versions that the API server adds.
    fn save_objects(&self, name: &str, mut objects: Vec<Value>) {
        for object in &mut objects {
            object["metadata"].as_object_mut().unwrap().remove("resourceVersion");
        }
        self.save(name, &serde_json::to_string_pretty(&objects).unwrap());
    }

    /// Writes a file without the path of the user's cache.
    fn save(&self, name: &str, text: &str) {
        let t = &self.plugin.terminal;
        let cache = t.programs().release.parent().unwrap().to_str().unwrap();
        hand_over(&t.write(self.dir.join(name), text.replace(cache, "/var/cache/seedbed") + "\n"));
    }
}

fn items(get: CommandLine) -> Vec<Value> {
    serde_json::from_value(get.words("--output json").json().unwrap()["items"].take()).unwrap()
}

/// Gives a path to the owner of its directory, because the checkout must not get files of root.
fn hand_over(path: &Path) {
    let dir = fs::metadata(path.parent().unwrap()).unwrap();
    chown(path, Some(dir.uid()), Some(dir.gid())).unwrap();
}
