//! Makes mistakes in the repository of `gitops init`, and checks that Argo CD deletes nothing.
//!
//! The instance has no release, so its clusters never get a machine.

use std::fs;

use seedbed_tests::repository_root;

use super::argocd::{application, argocd, follows};
use super::git;
use crate::harness::Computer;
use crate::terminal::{CommandLine, Terminal, like};

/// Shells, YAML and JSON would each read a part of this name as syntax.
const BRANCH: &str = r##"team/it's-"$HOME"#1"##;

const CLUSTERS: &str = "dev from-base from-cluster";

pub fn mistakes_delete_nothing(computer: &mut Computer) {
    let t = &mut computer.terminal;
    start(t);
    let before = identities(t).text();
    switch_branch(t, &before);
    move_file(t, &before);
    copy_directory(t, &before);
    lose_application_set(t, &before);
    change_repository(t);
    change_branch(t);
}

fn up(t: &Terminal, flags: &str) -> CommandLine {
    t.up("--no-release --no-sample").words(flags)
}

fn clusters(t: &Terminal) -> CommandLine {
    t.seed("get devclusters").field("{.items[*].metadata.name}")
}

/// An object that was deleted, or is being deleted, changes this output, also if Argo CD has created it again.
fn identities(t: &Terminal) -> CommandLine {
    t.seed("get devclusters,nodepools")
        .field("{range .items[*]}{.metadata.uid} {.metadata.deletionTimestamp}{end}")
}

/// Succeeds if this application may delete the object.
fn has_owner(t: &Terminal, object: &str, owner: &str) -> Result<(), String> {
    let annotation = r"{.metadata.annotations.argocd\.argoproj\.io/tracking-id}";
    let id = t.seed("get").arg(object).field(annotation).output()?;
    like(id.split(':').next().unwrap(), owner)
}

/// Succeeds if the command does, and both outputs together are like the pattern.
fn says(command: &CommandLine, pattern: &str) -> Result<(), String> {
    like(&command.screen()?, pattern)
}

/// Succeeds if the command does, and its warnings together are like the pattern.
fn warns(command: &CommandLine, pattern: &str) -> Result<(), String> {
    let screen = command.screen()?;
    let warnings: Vec<_> = screen.lines().filter_map(|line| line.strip_prefix("warning: ")).collect();
    like(&warnings.join("\n"), pattern)
}

/// Writes the cluster of `gitops init` with another name.
fn write_cluster(t: &Terminal, file: &str, name: &str) {
    t.write(file, fs::read(repository_root().join("config/gitops/clusters/dev/cluster.yaml")).unwrap());
    git::replace(t, file, "name: dev", &format!("name: {name}"));
}

fn start(t: &mut Terminal) {
    git::init(t, "first");
    t.command("git switch --quiet --create").arg(BRANCH).run();
    write_cluster(t, "base/cluster.yaml", "base");
    t.write("base/kustomization.yaml", "resources: [cluster.yaml]\n");
    t.write("clusters/kustomize/kustomization.yaml", "resources: [../../base]\nnamePrefix: from-\n");
    t.write("clusters/helm/Chart.yaml", "apiVersion: v2\nname: cluster\nversion: 1.0.0\n");
    write_cluster(t, "clusters/helm/templates/cluster.yaml", "from-{{ .Chart.Name }}");
    t.command("cp clusters/dev/workers.yaml clusters/dev/data.yaml").run();
    git::replace(t, "clusters/dev/data.yaml", "dev-workers", "dev-data");
    git::commit(t, "Add a pool, and clusters from Kustomize and Helm");
    t.check("a branch needs a repository", up(t, "--gitops-branch main").refuses("*add --gitops*"));
    t.check(
        "a branch that does not exist is refused",
        up(t, "--gitops --gitops-branch mian").refuses("*branch mian*"),
    );
    t.check("a new repository gets no warning", warns(&up(t, "--gitops"), ""));
    for name in ["cluster-dev", "cluster-helm", "cluster-kustomize"] {
        t.wait_for(180, &format!("{name} is Synced"), || follows(t, name, "HEAD"));
    }
    t.check("each directory has created its cluster", clusters(t).prints(CLUSTERS));
}

/// The branch `main` does not have two of the clusters and a pool.
fn switch_branch(t: &Terminal, before: &str) {
    t.command("git switch --quiet main").run();
    let warning = format!("*follows the branch {BRANCH}, which is not checked out*");
    t.check("up keeps its branch, and says so", says(&up(t, ""), &warning));
    t.check("so does up --gitops", says(&up(t, "--gitops"), &warning));
    // A commit on the first branch shows that Argo CD has looked again since the switch.
    t.command("git worktree add --quiet").arg(t.path("tree")).arg(BRANCH).run();
    let mut tree = t.clone();
    tree.cd(t.path("tree"));
    tree.write("clusters/marker/empty", "");
    git::commit(&tree, "Add a directory");
    for name in ["root", "cluster-marker", "cluster-dev"] {
        t.wait_for(120, &format!("{name} follows the first branch"), || follows(t, name, BRANCH));
    }
    t.check("git switch has deleted nothing", identities(t).prints(before));
    t.command("git worktree remove").arg(t.path("tree")).run();
    t.command("git switch --quiet").arg(BRANCH).run();
}

fn move_file(t: &Terminal, before: &str) {
    fs::create_dir(t.here("clusters/dev/pools")).unwrap();
    t.command("git mv clusters/dev/workers.yaml clusters/dev/pools").run();
    git::replace(t, "clusters/dev/pools/workers.yaml", "replicas: 1", "replicas: 2");
    git::commit(t, "Move a pool into a subdirectory, and scale it");
    t.wait_for(120, "Argo CD reads the subdirectory", || {
        t.seed("get nodepool dev-workers").field("{.spec.replicas}").prints("2")
    });
    t.check("the move has deleted nothing", identities(t).prints(before));
}

fn copy_directory(t: &Terminal, before: &str) {
    t.command("cp -r clusters/dev clusters/copy").run();
    git::commit(t, "Copy a cluster, and forget to rename its objects");
    t.wait_for(120, "the copy is rejected", || {
        application(t, "cluster-copy", "{.status.operationState.message}").prints("*Shared resource found*")
    });
    t.check("the cluster belongs to its own application", has_owner(t, "devcluster/dev", "cluster-dev"));
    // This is what the button Terminate does. Argo CD would repeat the sync for minutes, and delete the application only afterwards.
    argocd(t, "patch application cluster-copy --type merge --patch")
        .arg(r#"{"status": {"operationState": {"phase": "Terminating"}}}"#)
        .run();
    git::revert(t);
    t.wait_for(300, "the copy's application is deleted", || {
        argocd(t, "get application cluster-copy --ignore-not-found --output name").prints("")
    });
    t.check("it has deleted nothing", identities(t).prints(before));
}

fn lose_application_set(t: &Terminal, before: &str) {
    git::remove_lines(t, "argocd/kustomization.yaml", "- clusters.yaml");
    git::commit(t, "Lose the ApplicationSet in a merge");
    t.wait_for(120, "root does not prune it", || {
        let status = r#"{.status.operationState.syncResult.resources[?(@.name=="clusters")].status}"#;
        application(t, "root", status).prints("PruneSkipped")
    });
    git::revert(t);
    t.wait_for(120, "root is Synced after the revert", || follows(t, "root", "HEAD"));
    // The web page and `argocd app delete` add this finalizer.
    argocd(t, "patch application root --type merge --patch")
        .arg(r#"{"metadata": {"finalizers": ["resources-finalizer.argocd.argoproj.io"]}}"#)
        .run();
    argocd(t, "delete application root --timeout 2m").run();
    t.check(
        "of the ApplicationSets, only that of the clusters outlasts root",
        argocd(t, "get applicationsets")
            .field("{range .items[*]}{.metadata.name}{.metadata.deletionTimestamp}{end}")
            .prints("clusters"),
    );
    up(t, "").run();
    t.wait_for(120, "up brings root back", || follows(t, "root", "HEAD"));
    t.check("nothing was deleted", identities(t).prints(before));
}

/// Leaves the repository as Seedbed 0.2.0 has generated it.
fn remove_safeguards(t: &Terminal) {
    fs::remove_file(t.here("clusters/dev/.argocd-source.yaml")).unwrap();
    git::remove_lines(t, "clusters/dev/cluster.yaml", "deletionPolicy");
    git::remove_lines(t, "argocd/repository.yaml", "revision:");
    git::remove_lines_from(t, "argocd/kustomization.yaml", "data.revision");
    git::replace(t, "argocd/clusters.yaml", "revision: set-by-kustomization", "revision: HEAD");
    for file in ["argocd/clusters.yaml", "argocd/example.yaml"] {
        git::replace(t, file, "targetRevision: set-by-kustomization", "targetRevision: HEAD");
    }
    for text in ["annotations:", "sync-options", "FailOnSharedResource"] {
        git::remove_lines(t, "argocd/clusters.yaml", text);
    }
}

/// In the new repository, the directory `dev` does not have the pool `dev-data`.
fn change_repository(t: &mut Terminal) {
    up(t, "--no-gitops").run();
    t.check("no application owns the pool", has_owner(t, "nodepool/dev-data", ""));
    git::init(t, "older");
    remove_safeguards(t);
    write_cluster(t, "clusters/extra/cluster.yaml", "extra");
    git::remove_lines(t, "clusters/extra/cluster.yaml", "deletionPolicy");
    git::commit(t, "Be a repository of an earlier Seedbed version");
    t.check(
        "up names what the repository is missing",
        warns(&up(t, "--gitops"), "*follow HEAD*default/extra*deletionPolicy: Snapshot*"),
    );
    for name in ["root", "cluster-dev", "cluster-extra"] {
        t.wait_for(180, &format!("{name} is Synced"), || follows(t, name, "HEAD"));
    }
    t.check("it has adopted the cluster", has_owner(t, "devcluster/dev", "cluster-dev"));
    t.check(
        "the pool that it does not have stays",
        t.seed("get nodepool dev-data")
            .field("{.metadata.name}{.metadata.deletionTimestamp}")
            .prints("dev-data"),
    );
    t.check(
        "check warns, and succeeds",
        warns(&t.seedbed("check extra"), "Argo CD manages the cluster default/extra*"),
    );
}

fn change_branch(t: &Terminal) {
    t.command("cp -r").arg(repository_root().join("config/gitops/argocd")).arg(".").run();
    git::commit(t, "Update the repository");
    t.wait_for(120, "its applications follow the branch", || {
        application(t, "cluster-extra", "{.spec.source.targetRevision}").prints("refs/heads/main")
    });
    t.command("git switch --quiet --create next").run();
    t.command("git rm --quiet -r clusters/extra").run();
    git::commit(t, "Remove a cluster on another branch");
    t.command("git switch --quiet main").run();
    t.check(
        "up follows another branch on request",
        says(&up(t, "--gitops-branch next"), "*follows the branch next of*"),
    );
    t.wait_for(120, "root is Synced", || follows(t, "root", "next"));
    t.wait_for(120, "the cluster that this branch does not have is deleted", || clusters(t).prints(CLUSTERS));
}
