//! The scripts of `images` against a local server with the paths and layouts of the official sources.
#![allow(clippy::unwrap_used, reason = "tests may panic")]

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, Mutex},
    thread,
};

use tempfile::TempDir;

const COREDNS: &str = "github.com/coredns/coredns/releases/download/v1.2.3/coredns_1.2.3_linux_amd64.tgz";

#[derive(Default)]
struct Log {
    /// The first line of each request, with its range.
    requests: Vec<String>,
    /// How many more responses end after 100 bytes.
    breaks: usize,
}

/// A file server and an empty cache.
struct Mirror {
    dir: TempDir,
    url: String,
    log: Arc<Mutex<Log>>,
}

impl Mirror {
    fn start() -> Self {
        let (dir, listener) = (TempDir::new().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
        let mirror =
            Self { url: format!("http://{}", listener.local_addr().unwrap()), dir, log: Arc::default() };
        let (files, log) = (mirror.path("www"), Arc::clone(&mirror.log));
        thread::spawn(move || listener.incoming().for_each(|client| respond(&client.unwrap(), &files, &log)));
        mirror
    }

    fn path(&self, relative: &str) -> PathBuf {
        self.dir.path().join(relative)
    }

    /// Creates an archive with these files, and the file with its checksum that the command `sums` writes.
    fn publish(&self, path: &str, files: &str, sums: &str) {
        let script = format!(
            r#"for file in {files}; do mkdir -p "$(dirname "$file")"; seq 500 >"$file"; done
            mkdir -p "${{0%/*}}"; tar -caf "$0" {files}; cd "${{0%/*}}"; name=${{0##*/}}; {sums}"#
        );
        let mut shell = Command::new("bash");
        assert!(
            shell
                .current_dir(self.dir.path())
                .args(["-ec", &script])
                .arg(self.path("www").join(path))
                .status()
                .unwrap()
                .success()
        );
    }

    fn publish_coredns(&self) {
        self.publish(COREDNS, "coredns", "sha256sum $name >$name.sha256");
    }

    /// Runs a script. Returns the names in `bin` of its result, or its messages if it fails.
    fn run(&self, line: &str, variables: &[(&str, &str)]) -> (Result<String, ()>, String) {
        let mut words = line.split(' ');
        let mut script =
            Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../images").join(words.next().unwrap()));
        script.args(words).env_clear().env("PATH", "/usr/bin:/bin").env("SEEDBED_CACHE", self.path("cache"));
        script
            .env("SEEDBED_FILE_MIRROR", &self.url)
            .env("SEEDBED_SOURCES", "official")
            .envs(variables.iter().copied());
        let output = script.output().unwrap();
        let result = output.status.success().then(|| {
            let bin = Path::new(String::from_utf8_lossy(&output.stdout).trim()).join("bin");
            let mut names: Vec<_> = fs::read_dir(bin)
                .unwrap()
                .map(|file| file.unwrap().file_name().into_string().unwrap())
                .collect();
            names.sort();
            names.join(" ")
        });
        (result.ok_or(()), String::from_utf8(output.stderr).unwrap())
    }

    fn requests(&self) -> Vec<String> {
        std::mem::take(&mut self.log.lock().unwrap().requests)
    }
}

/// Serves a file, also as a proxy for `http://mirror.invalid`.
fn respond(mut client: &TcpStream, files: &Path, log: &Mutex<Log>) {
    let head: Vec<String> =
        BufReader::new(client).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let start: usize = head
        .iter()
        .find_map(|line| line.strip_prefix("Range: bytes=")?.strip_suffix('-')?.parse().ok())
        .unwrap_or(0);
    let path = head[0].split(' ').nth(1).unwrap().trim_start_matches("http://mirror.invalid");
    let mut log = log.lock().unwrap();
    log.requests.push(format!("{} from {start}", head[0]));
    let Ok(content) = fs::read(files.join(&path[1..])) else {
        return client.write_all(b"HTTP/1.0 404 Not Found\r\n\r\n").unwrap();
    };
    let (length, mut body) = (content.len(), &content[start..]);
    let status = if start == 0 {
        "200 OK".to_owned()
    } else {
        format!("206 Partial\r\nContent-Range: bytes {start}-{}/{length}", length - 1)
    };
    write!(client, "HTTP/1.0 {status}\r\nContent-Length: {}\r\n\r\n", body.len()).unwrap();
    if head[0].starts_with("GET") {
        if log.breaks > 0 && !path.ends_with(".sha256") {
            log.breaks -= 1;
            body = &body[..100];
        }
        client.write_all(body).unwrap();
    }
}

fn pinned(key: &str) -> &'static str {
    include_str!("../../images/versions.env")
        .lines()
        .find_map(|line| line.strip_prefix(key)?.strip_prefix('='))
        .unwrap()
}

#[test]
fn programs_come_from_their_official_releases_once() {
    let mirror = Mirror::start();
    let (bare, named) = ("sha256sum $name | cut -c1-64 >$name.sha256", "sha256sum $name >$name.sha256sum");
    let server = "kubernetes/server/bin/kube{adm,let,ctl,-apiserver,-apiserver.tar,-controller-manager,-scheduler,-proxy}";
    mirror.publish("dl.k8s.io/v1.2.3/kubernetes-server-linux-amd64.tar.gz", server, bare);
    let etcd = "github.com/etcd-io/etcd/releases/download/v1.2.3/etcd-v1.2.3-linux-amd64.tar.gz";
    mirror.publish(
        etcd,
        "etcd-v1.2.3-linux-amd64/{README.md,etcd,etcdctl,etcdutl}",
        "sha256sum /dev/null $name >SHA256SUMS",
    );
    let containerd = "github.com/containerd/containerd/releases/download/v1.2.3/containerd-static-1.2.3-linux-amd64.tar.gz";
    mirror.publish(containerd, "bin/{containerd,containerd-stress,containerd-shim-runc-v2,ctr}", named);
    mirror.publish(
        &format!("get.helm.sh/helm-{}-linux-amd64.tar.gz", pinned("HELM")),
        "linux-amd64/{LICENSE,helm}",
        bare,
    );
    let registry = pinned("REGISTRY");
    let registry = format!(
        "github.com/distribution/distribution/releases/download/{registry}/registry_{}_linux_amd64.tar.gz",
        &registry[1..]
    );
    mirror.publish(&registry, "LICENSE registry", bare);
    mirror.publish_coredns();
    for (line, programs) in [
        (
            "kubernetes v1.2.3",
            "kube-apiserver kube-controller-manager kube-proxy kube-scheduler kubeadm kubectl kubelet",
        ),
        ("etcd v1.2.3", "etcd etcdctl etcdutl"),
        ("containerd v1.2.3", "containerd containerd-shim-runc-v2 ctr"),
        ("coredns v1.2.3", "coredns"),
        ("helm", "helm"),
        ("registry", "registry"),
    ] {
        let (found, messages) = mirror.run(line, &[]);
        assert_eq!(found.as_deref(), Ok(programs), "{messages}");
        assert!(messages.trim_end().ends_with("downloading the official release"), "{messages}");
        mirror.requests();
        assert_eq!(mirror.run(line, &[]), (found, String::new()));
        assert_eq!(mirror.requests(), [""; 0], "{line} works offline from now on");
    }
}

#[test]
fn wrong_checksum_keeps_nothing() {
    let mirror = Mirror::start();
    mirror.publish(COREDNS, "coredns", "sha256sum $name >$name.sha256; echo >>$name");
    let (found, messages) = mirror.run("coredns v1.2.3", &[]);
    assert!(found.is_err() && messages.contains("found the SHA-256"), "{messages}");
    assert_eq!(fs::read_dir(mirror.path("cache/downloads")).unwrap().count(), 0);
    mirror.publish_coredns();
    assert!(mirror.run("coredns v1.2.3", &[]).0.is_ok());
}

#[test]
fn broken_download_continues_also_in_the_next_run() {
    let mirror = Mirror::start();
    mirror.publish_coredns();
    mirror.log.lock().unwrap().breaks = 6;
    let (found, messages) = mirror.run("coredns v1.2.3", &[]);
    assert!(found.is_err() && messages.contains("broke off five times"), "{messages}");
    assert!(mirror.run("coredns v1.2.3", &[]).0.is_ok());
    assert!(mirror.requests().last().unwrap().ends_with("from 600"));
}

#[test]
fn missing_release_leads_to_the_next_sources() {
    let (found, messages) = Mirror::start().run("etcd v1.2.3", &[]);
    let reasons = "does not have etcd-v1.2.3-linux-amd64.tar.gz; SEEDBED_SOURCES lacks 'conda-forge'; SEEDBED_SOURCES lacks 'source'";
    assert!(found.is_err() && messages.contains(reasons), "{messages}");
}

#[test]
fn downloads_use_the_proxy_and_show_no_password() {
    let mirror = Mirror::start();
    let variables =
        [("SEEDBED_FILE_MIRROR", "http://me:hunter2@mirror.invalid"), ("http_proxy", &mirror.url)];
    let (found, messages) = mirror.run("coredns v1.2.3", &variables);
    assert!(
        found.is_err() && messages.contains("mirror.invalid does not have") && !messages.contains("hunter2"),
        "{messages}"
    );
    mirror.publish_coredns();
    assert!(mirror.run("coredns v1.2.3", &variables).0.is_ok());
    assert!(mirror.requests().iter().all(|request| request.contains(" http://mirror.invalid/")));
}

#[test]
fn chart_with_other_content_is_refused() {
    let mirror = Mirror::start();
    let archive = format!("github.com/metallb/metallb/archive/refs/tags/{}.tar.gz", pinned("METALLB"));
    mirror.publish(&archive, "metallb-1/charts/metallb/Chart.yaml", "");
    let (found, messages) = mirror.run("chart metallb", &[]);
    assert!(found.is_err() && messages.contains("as in charts.txt"), "{messages}");
}

#[test]
fn only_complete_packs_of_this_format_are_unpacked() {
    let mirror = Mirror::start();
    let unpack = |pack: &str| mirror.run(&format!("unpack {pack}"), &[]).1;
    mirror.publish(
        "other.tar.zst",
        "notes",
        "sha256sum $name >$name.sha256; head -c 200 $name >short.tar.zst",
    );
    mirror.publish("later.tar.zst", "format", "");
    assert!(unpack(&format!("{}/other.tar.zst", mirror.url)).contains("is no packed release"));
    assert!(unpack(&format!("{}/later.tar.zst", mirror.url)).contains("cannot download the checksum"));
    for (file, message) in
        [("short", "expected a complete"), ("later", "has the format version"), ("typo", "cannot read")]
    {
        assert!(
            unpack(&format!("{}/{file}.tar.zst", mirror.path("www").display())).contains(message),
            "{file}"
        );
    }
}
