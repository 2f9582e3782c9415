//! Reads the Grafana dashboards in `config/grafana`.

use std::fs;

use seedbed_tests::repository_root;
use serde_json::Value;

/// Returns the panels of the dashboard in this file.
pub fn panels(file: &str) -> Vec<Value> {
    let text = fs::read_to_string(repository_root().join("config/grafana").join(file)).unwrap();
    serde_json::from_str::<Value>(&text).unwrap()["panels"].as_array().unwrap().clone()
}

pub fn all_panels() -> Vec<Value> {
    let entries = fs::read_dir(repository_root().join("config/grafana")).unwrap();
    entries
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "json"))
        .flat_map(|path| panels(path.file_name().unwrap().to_str().unwrap()))
        .collect()
}

/// Returns the queries of a panel, with their options.
pub fn targets(panel: &Value) -> &[Value] {
    panel["targets"].as_array().unwrap()
}
