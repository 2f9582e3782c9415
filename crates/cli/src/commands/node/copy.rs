//! The command `node copy`. One side packs the files and the other unpacks them, with the same scripts in both directions.

use std::{
    env,
    fs::File,
    io::{self, Seek as _},
    path::Path,
    process::{Command, Stdio},
};

use super::access::Node;
use crate::{error::Error, seed_cluster::SeedCluster};

/// tar exits with 1 if a file grows meanwhile, as logs do.
const PACK: &str = r#"tar --create --warning=no-file-changed --no-unquote --directory "$(dirname -- "$1")" -- "$(basename -- "$1")" || [ $? = 1 ]"#;
/// Whatever else an archive has stays in the temporary directory.
const UNPACK: &str = r#"set -e
tree=$(mktemp -d -p "${TMPDIR:-/var/tmp}")
trap 'chmod -R u+w "$tree"; rm -rf "$tree"' EXIT
tar --extract --no-same-owner --touch --directory "$tree"
cp --recursive -- "$tree/$(basename -- "$1")" "$2""#;

pub(super) async fn copy(seed: &SeedCluster, source: &str, destination: &str) -> Result<(), Error> {
    let name = source.trim_end_matches('/').rsplit(['/', ':']).next();
    if matches!(name, Some("" | "..")) {
        return Err(Error::message(format!(
            "cannot copy \"{source}\": end the source with the name of a file or directory"
        )));
    }
    match (on_node(source), on_node(destination)) {
        (Some((node, path)), None) => {
            download(&Node::find(seed, node).await?, &path, Path::new(destination)).await
        }
        (None, Some((node, path))) => upload(&Node::find(seed, node).await?, source, &path).await,
        _ => Err(Error::message(
            "exactly one of the paths must be on a node, as in demo-cp-0:/etc/hosts. If a path on this computer has a colon, start it with ./",
        )),
    }
}

/// Returns the node and the absolute path in `NODE:PATH`.
fn on_node(argument: &str) -> Option<(&str, String)> {
    let (node, path) = argument.split_once(':')?;
    let is_name = !node.is_empty() && node.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    is_name.then(|| (node, format!("/{}", path.trim_start_matches('/'))))
}

pub(crate) async fn download(node: &Node<'_>, source: &str, destination: &Path) -> Result<(), Error> {
    let archive = Archive::new()?;
    node.stream(&script(PACK, &[source]), Stdio::null(), archive.at_start()?).await?;
    run_here(&script(UNPACK, &[source, &destination.to_string_lossy()]), archive.at_start()?, Stdio::null())
}

async fn upload(node: &Node<'_>, source: &str, destination: &str) -> Result<(), Error> {
    let archive = Archive::new()?;
    run_here(&script(PACK, &[source]), Stdio::null(), archive.at_start()?)?;
    node.stream(&script(UNPACK, &[source, destination]), archive.at_start()?, Stdio::null()).await
}

fn script(text: &str, paths: &[&str]) -> Vec<String> {
    ["sh", "-c", text, "sh"].iter().chain(paths).map(|&word| word.to_owned()).collect()
}

fn run_here(program: &[String], input: Stdio, output: Stdio) -> Result<(), Error> {
    let status =
        Command::new("env").args(program).stdin(input).stdout(output).status().map_err(Error::run("env"))?;
    if status.success() {
        Ok(())
    } else {
        Err(Error::Step { what: "copying".to_owned(), status: status.to_string() })
    }
}

/// A file without a name, so that an interrupted command leaves none behind.
struct Archive(File);

impl Archive {
    fn new() -> Result<Self, Error> {
        tempfile::tempfile().map(Self).map_err(Error::file("create a file in", env::temp_dir()))
    }

    fn at_start(&self) -> Result<Stdio, Error> {
        let open = || -> io::Result<Stdio> {
            let mut file = self.0.try_clone()?;
            file.rewind()?;
            Ok(file.into())
        };
        open().map_err(Error::file("read a file in", env::temp_dir()))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn destinations_follow_the_rules_of_docker() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| format!("{}/{name}", dir.path().display());
        fs::create_dir(path("-a $b")).unwrap();
        fs::write(path("-a $b/file"), [0, 255]).unwrap();
        for (source, destination, result) in [
            ("-a $b", "new", "new/file"),
            ("-a $b/", "new", "new/-a $b/file"),
            ("-a $b/.", "", "file"),
            ("-a $b/file", "renamed", "renamed"),
        ] {
            let archive = Archive::new().unwrap();
            run_here(&script(PACK, &[&path(source)]), Stdio::null(), archive.at_start().unwrap()).unwrap();
            run_here(
                &script(UNPACK, &[&path(source), &path(destination)]),
                archive.at_start().unwrap(),
                Stdio::null(),
            )
            .unwrap();
            assert_eq!(fs::read(path(result)).unwrap(), [0, 255], "{source}");
        }
        assert!(run_here(&script(PACK, &[&path("missing")]), Stdio::null(), Stdio::null()).is_err());
    }
}
