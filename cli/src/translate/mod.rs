//! Translates the configuration files of kind and k3d. Every setting in them is translated or reported.

mod containerd;
mod draft;
mod k3d;
mod kind;
mod kubeadm;
mod source;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use serde_json::Value;

pub(crate) use self::source::Finding;
use self::source::Report;
use crate::blueprint::Blueprint;

/// What a path on this computer is.
pub(crate) enum Mounted {
    Text(String),
    /// A directory, with its absolute path.
    Directory(PathBuf),
    /// Anything else, such as `too large`.
    Other(&'static str),
}

/// Reads what the file mounts into nodes.
pub(crate) type ReadMounted<'a> = &'a dyn Fn(&Path) -> Mounted;

/// Returns the cluster that the file describes, and what differs in it. Fails with what it has found instead of such a file.
pub(crate) fn translate(text: &str, read: ReadMounted) -> Result<(Blueprint, Vec<Finding>), String> {
    let mut documents = parse_yaml(text).map_err(|error| format!("invalid YAML ({error})"))?;
    documents.retain(|document| !document.is_null());
    let [document] =
        <[Value; 1]>::try_from(documents).map_err(|all| format!("{} YAML documents", all.len()))?;
    let field = |name: &str| document[name].as_str().unwrap_or("none").to_owned();
    let (kind, version) = (field("kind"), field("apiVersion"));
    let report = Report::default();
    let mut fields = report.root(document).fields();
    fields.ignore(&["kind", "apiVersion"]);
    let draft = match (kind.as_str(), version.as_str()) {
        ("Cluster", "kind.x-k8s.io/v1alpha4") => kind::read(fields, read),
        ("Simple", "k3d.io/v1alpha4" | "k3d.io/v1alpha5") => k3d::read(fields, read),
        _ => return Err(format!("kind {kind} and apiVersion {version}")),
    };
    let blueprint = draft.finish();
    Ok((blueprint, report.findings()))
}

fn parse_yaml(text: &str) -> Result<Vec<Value>, serde_saphyr::Error> {
    // A snippet could contain a password.
    let options = serde_saphyr::options! { with_snippet: false };
    serde_saphyr::from_multiple_with_options(text.trim_start_matches('\u{feff}'), options)
}
