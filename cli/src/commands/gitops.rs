//! The command `gitops init`, and the repositories that `up --gitops` accepts.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
};

use crate::{bundled, console::Console, error::Error, privileges::as_invoking_user};

/// The files of a new repository, among those that come with the program.
const TEMPLATE: &str = "config/gitops";
/// The file that has the repository's URL, and that URL in the template.
const URL_FILE: &str = "argocd/repository.yaml";
const TEMPLATE_URL: &str = "https://git.example.com/team/clusters.git";

/// Writes the repository, and commits it.
pub(super) fn init(dir: &Path, url: Option<&str>, console: &Console) -> Result<(), Error> {
    let found = fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.file_name())
        .find(|name| name != ".git");
    if let Some(name) = found {
        return Err(Error::unexpected(
            dir.display().to_string(),
            format!("{}, and wrote nothing", name.display()),
            "a directory that does not exist or is empty",
        ));
    }
    url.map(check_url).transpose()?;
    // Without Git, nothing is to be written.
    git(Path::new("."), &["--version"])?;
    fs::create_dir_all(dir).map_err(Error::file("create the directory", dir))?;
    let url = url.map_or_else(|| url_of(dir), |url| Ok(url.to_owned()))?;
    for (path, content) in bundled::files_below(TEMPLATE) {
        let mut text = String::from_utf8_lossy(content).into_owned();
        if path == Path::new(URL_FILE) {
            text = text.replace(TEMPLATE_URL, &serde_json::json!(url).to_string());
        }
        let path = dir.join(path);
        fs::create_dir_all(path.parent().unwrap_or(dir))
            .and_then(|()| fs::write(&path, text))
            .map_err(Error::file("write", &path))?;
    }
    git(dir, &["init", "--quiet", "--initial-branch=main"])?;
    git(dir, &["add", "--all"])?;
    let has_author = git(dir, &["var", "GIT_AUTHOR_IDENT"]).is_ok();
    let author =
        if has_author { &[][..] } else { &["-c", "user.name=Seedbed", "-c", "user.email=seedbed@localhost"] };
    git(dir, &[author, &["commit", "--quiet", "--message=Add the cluster dev and an example"]].concat())?;
    console.print(&format!(
        "Created the repository {0}. To get its cluster, run:\n\nkubectl seedbed up --gitops {0}",
        dir.display()
    ));
    Ok(())
}

/// Returns the URL for the argument of `--gitops`.
pub(super) fn repository_url(argument: &str) -> Result<String, Error> {
    let dir = Path::new(argument.strip_prefix("file://").unwrap_or(argument));
    // `user@host:path` is a URL for Git.
    if dir == Path::new(argument) && argument.contains(':') && !dir.exists() {
        return check_url(argument).map(|()| argument.to_owned());
    }
    let url = url_of(dir)?;
    let is_repository = dir.join(".git").exists() || dir.join("HEAD").exists();
    let arguments = ["-c", "safe.directory=*", "ls-tree", "--name-only", "HEAD", "argocd/"];
    if is_repository && git(dir, &arguments).is_ok_and(|names| names.contains("/kustomization.y")) {
        return Ok(url);
    }
    Err(Error::unexpected(
        format!("--gitops {argument}"),
        "no commit with argocd/kustomization.yaml",
        "the top directory of a repository such as `kubectl seedbed gitops init DIR` creates",
    ))
}

/// Fails if the URL has credentials, which would be in objects, files and messages.
fn check_url(url: &str) -> Result<(), Error> {
    let authority = url
        .strip_prefix("https://")
        .or_else(|| url.strip_prefix("http://"))
        .and_then(|rest| rest.split('/').next());
    if authority.is_some_and(|authority| authority.contains('@')) {
        return Err(Error::unexpected(
            "the URL of the repository",
            "a user or password in it",
            "none: give Argo CD the credentials in a Secret with the label argocd.argoproj.io/secret-type=repository",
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
        assert!(repository_url(dir.join("clusters").to_str().unwrap()).is_err());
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
