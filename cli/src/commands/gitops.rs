//! The command `gitops init`, and the repositories that `up --gitops` accepts.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use seedbed_seed::Repository;

use crate::{args::branch_name, bundled, console::Console, error::Error, privileges::as_invoking_user};

/// The files of a new repository, among those that come with the program.
const TEMPLATE: &str = "config/gitops";
/// The file that has the repository's URL, and that URL in the template.
const URL_FILE: &str = "argocd/repository.yaml";
const TEMPLATE_URL: &str = "https://git.example.com/team/clusters.git";

/// Writes the repository, and commits it. Continues what an interrupted run has begun.
pub(super) fn init(dir: &Path, url: Option<&str>, console: &Console) -> Result<(), Error> {
    url.map(check_url).transpose()?;
    // Without Git, nothing is to be written.
    git(Path::new("."), &["--version"])?;
    fs::create_dir_all(dir).map_err(Error::file("create the directory", dir))?;
    // Two runs of Git would fail on each other's lock of the index. NFS cannot lock a directory, which must not stop a single run.
    let _turn = fs::File::open(dir).and_then(|dir| dir.lock().map(|()| dir)).ok();
    let files = template(dir, &url.map_or_else(|| url_of(dir), |url| Ok(url.to_owned()))?);
    if let Some(found) = foreign_entry(dir, &files)? {
        return Err(Error::message(format!(
            "{}: the directory already contains {}, so nothing was written; choose a new or empty directory",
            dir.display(),
            found.strip_prefix(dir).unwrap_or(&found).display()
        )));
    }
    for (path, text) in files.iter().filter(|(path, _)| !has_content(path)) {
        fs::create_dir_all(path.parent().unwrap_or(dir))
            .and_then(|()| fs::write(path, text))
            .map_err(Error::file("write", path))?;
    }
    git(dir, &["init", "--quiet", "--initial-branch=main"])?;
    git(dir, &["add", "--all"])?;
    let has_author = git(dir, &["var", "GIT_AUTHOR_IDENT"]).is_ok();
    let author =
        if has_author { &[][..] } else { &["-c", "user.name=Seedbed", "-c", "user.email=seedbed@localhost"] };
    if !git(dir, &["status", "--porcelain"])?.is_empty() {
        git(dir, &[author, &["commit", "--quiet", "--message=Add the cluster dev and an example"]].concat())?;
    }
    console.print(&format!(
        "Created the repository {0}. To create its cluster, run:\n\nkubectl seedbed up --gitops {0}",
        dir.display()
    ));
    Ok(())
}

/// Returns the files of a new repository in this directory.
fn template(dir: &Path, url: &str) -> BTreeMap<PathBuf, String> {
    let file = |(path, content): (PathBuf, &[u8])| {
        let mut text = String::from_utf8_lossy(content).into_owned();
        if path == Path::new(URL_FILE) {
            text = text.replace(TEMPLATE_URL, &serde_json::json!(url).to_string());
        }
        (dir.join(path), text)
    };
    bundled::files_below(TEMPLATE).map(file).collect()
}

fn has_content(file: &Path) -> bool {
    file.metadata().is_ok_and(|found| found.len() > 0)
}

/// Returns an entry of the directory, unless an earlier `init` can have left all of them as they are.
fn foreign_entry(dir: &Path, files: &BTreeMap<PathBuf, String>) -> Result<Option<PathBuf>, Error> {
    // After a commit, a missing file is one that the user has removed.
    let is_edited = dir.join(".git").exists()
        && git(dir, &["rev-parse", "--verify", "HEAD"]).is_ok()
        && !files.keys().all(|path| has_content(path));
    let mut pending = vec![dir.to_owned()];
    while let Some(next) = pending.pop() {
        for entry in fs::read_dir(&next).map_err(Error::file("read", &next))? {
            let path = entry.map_err(Error::file("read", &next))?.path();
            if path == dir.join(".git") {
                continue;
            }
            let is_ours = match files.get(&path) {
                Some(text) => fs::read_to_string(&path).is_ok_and(|found| found.is_empty() || found == *text),
                None => path.is_dir() && files.keys().any(|file| file.starts_with(&path)),
            };
            if is_edited || path.is_symlink() || !is_ours {
                return Ok(Some(path));
            }
            pending.extend(path.is_dir().then_some(path));
        }
    }
    Ok(None)
}

/// Returns the URL for the argument of `--gitops`.
pub(super) fn repository_url(argument: &str) -> Result<String, Error> {
    let dir = Path::new(argument.strip_prefix("file://").unwrap_or(argument));
    // `user@host:path` is a URL for Git.
    if dir == Path::new(argument) && argument.contains(':') && !dir.exists() {
        return check_url(argument).map(|()| argument.to_owned());
    }
    url_of(dir)
}

/// Gives a directory without a branch the one that is checked out, so that a later `git switch` changes no cluster.
pub(super) fn with_branch(repository: Repository) -> Result<Repository, Error> {
    let (None, Some(branch)) = (&repository.branch, checked_out_branch(&repository)) else {
        return Ok(repository);
    };
    let branch = branch_name(&branch).map_err(|_| {
        Error::message(format!("Argo CD cannot follow the branch \"{branch}\" of {}: rename the branch, or choose another with --gitops-branch", repository.url))
    })?;
    Ok(Repository { branch: Some(branch), ..repository })
}

/// Fails if Argo CD would find nothing to sync in a directory. Only Argo CD has the credentials for a URL.
pub(super) fn check_content(repository: &Repository) -> Result<(), Error> {
    let names = read(repository, &["ls-tree", "--name-only", &repository.revision(), "argocd/"]);
    if repository.dir().is_none() || names.is_some_and(|names| names.contains("/kustomization.y")) {
        return Ok(());
    }
    Err(Error::message(format!(
        "{repository} has no commit with argocd/kustomization.yaml: specify the top directory of a repository that `kubectl seedbed gitops init DIR` created, or choose another branch with --gitops-branch"
    )))
}

/// Returns a warning if Argo CD does not follow the commits that the user of a directory would expect.
pub(super) fn branch_warning(repository: &Repository) -> Option<String> {
    let dir = repository.dir()?.display();
    if let Err(error) = check_content(repository) {
        return Some(format!("Argo CD cannot sync: {error}"));
    }
    let Some(branch) = &repository.branch else {
        return Some(format!(
            "no branch is checked out in {dir}, so Argo CD follows whatever you check out, and deletes the clusters that are not in it. \
             To follow one branch, run `kubectl seedbed up --gitops-branch NAME`."
        ));
    };
    let has = |text| {
        read(repository, &["grep", "--quiet", "-F", text, &repository.revision(), "--", "argocd/"]).is_some()
    };
    if has("revision: HEAD") && !has("data.revision") {
        return Some(format!(
            "the ApplicationSets in {dir}/argocd follow HEAD instead of the branch {branch}, so `git switch` deletes the clusters \
             that are not on the other branch. \"Update an older repository\" in docs/guides/gitops.md has the lines to add."
        ));
    }
    (checked_out_branch(repository).as_ref() != Some(branch)).then(|| {
        format!(
            "Argo CD follows the branch {branch}, which is not checked out in {dir}. Commits on other branches have no effect. \
             To follow another branch, run `kubectl seedbed up --gitops-branch NAME`."
        )
    })
}

/// Returns the committed files in `clusters` of a directory, with their paths. Those of Kustomize and Helm are left out, because they
/// need not have the final spec.
pub(super) fn plain_cluster_files(repository: &Repository) -> Vec<(String, String)> {
    let revision = repository.revision();
    let list =
        read(repository, &["ls-tree", "-r", "-z", "--name-only", &revision, "clusters/"]).unwrap_or_default();
    let paths = || list.split('\0').map(Path::new);
    let markers = ["kustomization.yaml", "kustomization.yml", "Kustomization", "Chart.yaml"];
    let rendered: Vec<_> = paths()
        .filter(|path| markers.iter().any(|name| path.ends_with(name)))
        .filter_map(Path::parent)
        .collect();
    paths()
        .filter(|path| path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml"))
        .filter(|path| !rendered.iter().any(|folder| path.starts_with(folder)))
        .filter_map(|path| {
            let path = path.display().to_string();
            let text = read(repository, &["cat-file", "blob", &format!("{revision}:{path}")])?;
            Some((path, text))
        })
        .collect()
}

fn checked_out_branch(repository: &Repository) -> Option<String> {
    let reference = read(repository, &["symbolic-ref", "--quiet", "HEAD"])?;
    Some(reference.strip_suffix('\n')?.strip_prefix("refs/heads/")?.to_owned())
}

/// Returns the output of Git, if the repository is a directory and the command succeeds there.
fn read(repository: &Repository, arguments: &[&str]) -> Option<String> {
    // In a subdirectory, Git would find the repository above it, and Argo CD would not.
    let dir = repository.dir().filter(|dir| dir.join(".git").exists() || dir.join("HEAD").exists())?;
    git(dir, &[&["-c", "safe.directory=*"], arguments].concat()).ok()
}

/// Fails if the URL has credentials, which would be in objects, files and messages.
fn check_url(url: &str) -> Result<(), Error> {
    let authority = url
        .strip_prefix("https://")
        .or_else(|| url.strip_prefix("http://"))
        .and_then(|rest| rest.split('/').next());
    if authority.is_some_and(|authority| authority.contains('@')) {
        return Err(Error::message(
            "the repository URL must not contain a username or password: give Argo CD the credentials in a Secret with the label argocd.argoproj.io/secret-type=repository",
        ));
    }
    Ok(())
}

fn url_of(dir: &Path) -> Result<String, Error> {
    Ok(format!("file://{}", dir.canonicalize().map_err(Error::file("find the repository", dir))?.display()))
}

fn git(dir: &Path, arguments: &[&str]) -> Result<String, Error> {
    let mut git: Command = as_invoking_user(Path::new("git"));
    let output =
        git.current_dir(dir).args(arguments).stdin(Stdio::null()).output().map_err(Error::run("git"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let cause = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(Error::Api { purpose: format!("run `git {}` in {}", arguments.join(" "), dir.display()), cause })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_repository_is_one_that_up_accepts() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().canonicalize().unwrap().join("my: clusters");
        init(&dir, None, &Console::new(false)).unwrap();
        let url = repository_url(dir.to_str().unwrap()).unwrap();
        let object: serde_json::Value =
            serde_saphyr::from_str(&fs::read_to_string(dir.join(URL_FILE)).unwrap()).unwrap();
        assert_eq!(object["data"]["url"], url);
        assert_eq!(repository_url(&url).unwrap(), url);
        assert_eq!(git(&dir, &["status", "--porcelain"]).unwrap(), "");
        let cluster = fs::read_to_string(dir.join("clusters/dev/cluster.yaml")).unwrap();
        assert!(cluster.contains(&format!("version: {}\n", bundled::default_version())));
        check_content(&following(&dir, None)).unwrap();
        assert!(check_content(&following(&dir.join("clusters"), None)).is_err());
    }

    fn following(dir: &Path, branch: Option<&str>) -> Repository {
        with_branch(Repository { url: url_of(dir).unwrap(), branch: branch.map(str::to_owned) }).unwrap()
    }

    fn new_repository() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        init(dir.path(), None, &Console::new(false)).unwrap();
        dir
    }

    #[test]
    fn first_branch_is_kept_when_another_is_checked_out() {
        let dir = new_repository();
        let first = following(dir.path(), None);
        assert_eq!((first.revision().as_str(), branch_warning(&first)), ("refs/heads/main", None));
        git(dir.path(), &["switch", "--quiet", "--orphan", "empty"]).unwrap();
        assert_eq!(with_branch(first.clone()).unwrap(), first);
        check_content(&first).unwrap();
        assert!(branch_warning(&first).unwrap().contains("follows the branch main"));
        git(dir.path(), &["branch", "--move", "main", "trunk"]).unwrap();
        assert!(branch_warning(&first).unwrap().contains("cannot sync"));
    }

    #[test]
    fn detached_head_and_url_have_no_branch() {
        let dir = new_repository();
        git(dir.path(), &["switch", "--quiet", "--detach"]).unwrap();
        let detached = following(dir.path(), None);
        check_content(&detached).unwrap();
        assert!(branch_warning(&detached).unwrap().contains("no branch is checked out"));
        let url = "https://git.example.com/a.git".to_owned();
        let remote = with_branch(Repository { url, branch: None }).unwrap();
        check_content(&remote).unwrap();
        assert_eq!((remote.revision().as_str(), branch_warning(&remote)), ("HEAD", None));
    }

    #[test]
    fn branch_that_argo_cd_would_evaluate_is_refused() {
        let dir = new_repository();
        git(dir.path(), &["switch", "--quiet", "--create", "a{{.path}}"]).unwrap();
        assert!(with_branch(Repository { url: url_of(dir.path()).unwrap(), branch: None }).is_err());
        for name in ["", "HEAD", "refs/heads/main", "main~1", "main@{1}", "a b"] {
            assert!(branch_name(name).is_err(), "{name}");
        }
    }

    #[test]
    fn files_of_the_user_stay() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("README.md"), "mine").unwrap();
        let error = init(dir.path(), None, &Console::new(false)).unwrap_err().to_string();
        assert!(error.contains("README.md"), "{error}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn interrupted_init_continues_also_concurrently() {
        let dir = tempfile::tempdir().unwrap();
        let files = template(dir.path(), &url_of(dir.path()).unwrap());
        for (number, (path, text)) in files.iter().take(3).enumerate() {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, if number < 2 { text.as_str() } else { "" }).unwrap();
        }
        std::thread::scope(|scope| {
            for _ in 0..2 {
                scope.spawn(|| init(dir.path(), None, &Console::new(false)).unwrap());
            }
        });
        assert!(files.iter().all(|(path, text)| fs::read_to_string(path).unwrap() == *text));
        assert_eq!(git(dir.path(), &["rev-list", "--count", "HEAD"]).unwrap(), "1\n");
        assert_eq!(git(dir.path(), &["status", "--porcelain"]).unwrap(), "");
    }

    #[test]
    fn removed_cluster_does_not_come_back() {
        let dir = new_repository();
        git(dir.path(), &["rm", "--quiet", "-r", "clusters"]).unwrap();
        init(dir.path(), None, &Console::new(false)).unwrap_err();
        assert!(!dir.path().join("clusters").exists());
    }

    #[test]
    fn password_in_a_url_is_refused_and_not_repeated() {
        let error = repository_url("https://me:hunter2@git.example.com/a.git").unwrap_err().to_string();
        assert!(!error.contains("hunter2"), "{error}");
        for url in
            ["git@git.example.com:a.git", "ssh://git@git.example.com/a.git", "https://git.example.com/a@b"]
        {
            assert_eq!(repository_url(url).unwrap(), url);
        }
    }
}
