//! Installs Seedbed in each of its ways, and starts the sample outside of the checkout, with an empty cache and without a compiler.
//!
//! Packages go to a directory of the case, and local servers replace the official sources. `SEEDBED_TEST_DIST` can name a directory that
//! `hack/dist` has filled, which is then tested instead of a new build.

mod dist;
mod mirror;
mod user;

use seedbed_tests::{repository_root, target_dir};

use self::dist::Dist;
use self::mirror::{FILES, Mirror};
use self::user::User;
use crate::harness::Computer;
use crate::terminal::{CommandLine, Terminal, ensure, like};

pub fn debian_package(computer: &mut Computer) {
    on_new_computer(computer, |t, user, dist| {
        let dpkg = || t.command("dpkg --log /dev/null --force-depends --root").arg(t.here("root"));
        let install = dpkg().arg("--install").arg(dist.file_ending_with(".deb"));
        // Its warnings about the dependencies, which the empty directory does not have, are not shown.
        show(&install);
        user.seedbed("doctor").run();
        let log = show(&user.seedbed("up --contexts"));
        let is_source = |line| like(line, "*kubernetes *: downloading the official binaries*").is_ok();
        t.check("`up` names the source of Kubernetes", ensure(log.lines().any(is_source), &log));
        t.check(
            "kubectl can complete the plugin",
            user.command("kubectl_complete-seedbed node ha").prints("halt"),
        );
        t.check("a second `up` changes nothing", up_changes_nothing(user));

        let before = t.check("`status` lists the processes", processes(user));
        show(&install);
        dpkg().words("--purge seedbed").run();
        user.command("").arg(repository_root().join("scripts/clean-cache")).run();
        t.check(
            "the upgrade and the removal of the package restart no process",
            processes(user).and_then(|after| ensure(after == before, (&before, &after))),
        );
        user.seedbed("stop").run();
        user.seedbed("start").run();
        user.seed("scale nodepool/demo-workers --replicas 2").run();
        user.seed("wait --for jsonpath=.status.readyReplicas=2 nodepool/demo-workers --timeout 10m").run();
        wait_for_nodes(user);
    });
}

pub fn tarball(computer: &mut Computer) {
    on_new_computer(computer, |t, user, dist| {
        let mut in_dist = t.clone();
        in_dist.cd(&dist.dir);
        t.check("the checksums match", in_dist.command("sha256sum --check --quiet SHA256SUMS").output());
        let tarball = dist.file_ending_with(".tar.gz");
        t.command("tar --extract --directory root/usr --file").arg(&tarball).run();
        let line = t.command("sha256sum").arg(&tarball).text();
        let (checksum, _file) = line.split_once(' ').unwrap();
        t.check(
            "the krew manifest has the checksum of the tarball",
            in_dist.read("seedbed.yaml").and_then(|manifest| like(&manifest, &format!("*{checksum}*"))),
        );
        user.seedbed("up --contexts --pack").arg(format!("http://{FILES}/{}", dist.pack)).run();
        wait_for_nodes(user);
        t.check("a second `up` keeps the packed release", up_changes_nothing(user));
    });
}

/// Installs the last commit. Without optimization, that takes a third of the time.
pub fn cargo_install(computer: &mut Computer) {
    on_new_computer(computer, |t, user, dist| {
        t.command("cargo install --quiet --locked --debug --root root/usr --target-dir")
            .arg(target_dir().join("dist/install"))
            .args(["--git", &format!("file://{}", repository_root().display())])
            .words("seedbed-cli seedbed-operator seedbed-csi")
            .run();
        user.seedbed("up --contexts --no-addons --pack").arg(dist.dir.join(&dist.pack)).run();
        wait_for_nodes(user);
    });
}

/// Calls `install` with a developer's terminal in the user's directory, and then removes the instance as the user does.
fn on_new_computer(computer: &mut Computer, install: impl FnOnce(&Terminal, &User<'_>, &Dist)) {
    // The user's cache grows to several gigabytes, and /tmp can be in memory.
    let dir = tempfile::Builder::new().prefix("seedbed-install.").tempdir_in("/var/tmp").unwrap();
    let mut terminal = computer.terminal.clone();
    terminal.cd(dir.path());
    println!("the user's files are in {}", dir.path().display());
    // The removal of the instance needs the hosts file in that directory.
    computer.finally(move || dir.close().map_err(|error| error.to_string()));
    terminal.allow_proxy();

    let t = &terminal;
    let dist = Dist::provide(t);
    let _mirror = Mirror::serve(t, &dist);
    let user = User::new(t);
    install(t, &user, &dist);
    user.seedbed("down").run();
    for file in ["hosts", "home/.kube/config"] {
        // A file that does not exist has no entries either.
        let content = t.read(file).unwrap_or_default();
        let left: Vec<&str> = content.lines().filter(|line| line.contains("seedbed")).collect();
        t.check(&format!("`down` leaves nothing in {file}"), ensure(left.is_empty(), left));
    }
}

/// Runs a command, and prints and returns its standard output.
fn show(command: &CommandLine) -> String {
    println!("$ {command}");
    let text = command.text();
    println!("{text}");
    text
}

fn up_changes_nothing(user: &User<'_>) -> Result<(), String> {
    let log = show(&user.seedbed("up"));
    let steps = log.lines().filter_map(|line| line.split_once(" s  ")?.1.split_whitespace().next());
    ensure(steps.eq(["unchanged", "done"]), &log)
}

/// Returns the lines of `status` with the IDs of the processes.
fn processes(user: &User<'_>) -> Result<Vec<String>, String> {
    let status = user.seedbed("status").output()?;
    let lines: Vec<String> =
        status.lines().filter(|line| line.starts_with("process")).map(str::to_owned).collect();
    ensure(!lines.is_empty(), &status).map(|()| lines)
}

fn wait_for_nodes(user: &User<'_>) {
    user.command("kubectl wait --for condition=Ready nodes/demo-cp-0 nodes/demo-workers-0 --timeout 10m")
        .run();
    user.seed("wait --for condition=Ready devcluster/demo --timeout 10m").run();
}
