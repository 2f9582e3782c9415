//! The local servers that replace the official sources. `tests/install/mirror` builds their content.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use seedbed_tests::repository_root;
use serde_json::json;

use super::dist::Dist;
use crate::terminal::{Background, Terminal};

pub const FILES: &str = "127.0.0.1:26380";
pub const REGISTRY: &str = "127.0.0.1:26381";
/// The file with the digests that the images have in that registry.
pub const DIGESTS: &str = "digests";

/// Dropping it stops the servers.
pub struct Mirror {
    _servers: [Background; 2],
}

impl Mirror {
    /// Starts the servers, whose files are in the current directory.
    pub fn serve(t: &Terminal, dist: &Dist) -> Self {
        let content = PathBuf::from(t.program(repository_root().join("tests/install/mirror")).text());
        Self { _servers: [serve_files(t, &content, dist), serve_images(t, &content)] }
    }
}

fn serve_files(t: &Terminal, content: &Path, dist: &Dist) -> Background {
    let www = t.here("www");
    fs::create_dir(&www).unwrap();
    let official = fs::read_dir(content.join("files")).unwrap().map(|entry| entry.unwrap().path());
    let packed = ["", ".sha256"].map(|suffix| dist.dir.join(format!("{}{suffix}", dist.pack)));
    for path in official.chain(packed) {
        symlink(&path, www.join(path.file_name().unwrap())).unwrap();
    }
    t.program(t.provide("addons").join("bin/busybox")).words("httpd -f -h www -p").arg(FILES).start()
}

fn serve_images(t: &Terminal, content: &Path) -> Background {
    let config = json!({
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": "registry"}},
        "http": {"addr": REGISTRY},
    });
    t.write("registry.json", config.to_string());
    let server = t.command("docker-registry serve registry.json").start();
    t.wait_for(30, "the registry responds", || {
        let response = t.command("curl --silent --noproxy *").arg(format!("http://{REGISTRY}/v2/")).output();
        response.map_err(|error| format!("{error}\n{}", server.screen()))
    });
    let list = t.read(content.join("images.txt")).unwrap();
    let images = list.lines().filter_map(|line| line.split_whitespace().next());
    let digests: Vec<String> = images.map(|image| format!("{image} {}\n", push(t, content, image))).collect();
    t.write(DIGESTS, digests.concat());
    server
}

/// Returns the digest of the image in the registry.
fn push(t: &Terminal, content: &Path, image: &str) -> String {
    let name = image.rsplit('/').next().and_then(|last| last.split(':').next()).unwrap();
    t.command("skopeo --insecure-policy copy --quiet --dest-tls-verify=false --digestfile digest")
        .arg(format!("oci-archive:{}/images/{name}.tar", content.display()))
        .arg(format!("docker://{REGISTRY}/{image}"))
        .run();
    t.read("digest").unwrap()
}
