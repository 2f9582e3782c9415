//! Queries the Prometheus of the instance.

use serde_json::Value;

use crate::terminal::{CommandLine, Terminal, ensure};

/// Returns the addresses that `status` shows for the web page with this name.
pub fn pages(t: &Terminal, name: &str) -> Vec<String> {
    let status = t.seedbed("status").text();
    status.lines().filter_map(|line| Some(line.strip_prefix(name)?.trim_start().to_owned())).collect()
}

/// Like [`pages`], for a web page that the instance must have.
pub fn page(t: &Terminal, name: &str) -> String {
    let mut found = pages(t, name);
    assert_eq!(found.len(), 1, "`status` shows these addresses of {name}: {found:?}");
    found.remove(0)
}

pub struct Prometheus {
    t: Terminal,
    pub url: String,
}

/// One series in the result of a query.
#[derive(Debug)]
pub struct Sample(Value);

impl Prometheus {
    pub fn of(t: &Terminal) -> Self {
        Self { t: t.clone(), url: page(t, "Prometheus") }
    }

    /// Returns the data at a path of the API.
    pub fn get(&self, path: &str) -> Result<Value, String> {
        Ok(self.curl(path).json()?["data"].take())
    }

    pub fn query(&self, expression: &str) -> Result<Vec<Sample>, String> {
        let response =
            self.curl("query").arg("--data-urlencode").arg(format!("query={expression}")).json()?;
        let result = response["data"]["result"].as_array().ok_or_else(|| format!("found {response}"))?;
        Ok(result.iter().cloned().map(Sample).collect())
    }

    /// Returns the first series, or an error if the query finds none.
    pub fn first(&self, expression: &str) -> Result<Sample, String> {
        self.query(expression)?.into_iter().next().ok_or_else(|| "found no series".to_owned())
    }

    pub fn finds_nothing(&self, expression: &str) -> Result<(), String> {
        let samples = self.query(expression)?;
        ensure(samples.is_empty(), samples)
    }

    fn curl(&self, path: &str) -> CommandLine {
        self.t
            .command("curl --silent --show-error --fail-with-body")
            .arg(format!("{}/api/v1/{path}", self.url))
    }
}

impl Sample {
    /// Returns the value of a label. As in Prometheus, a missing label is empty.
    pub fn label(&self, name: &str) -> &str {
        self.0["metric"][name].as_str().unwrap_or_default()
    }

    pub fn value(&self) -> &str {
        self.0["value"][1].as_str().unwrap_or_default()
    }
}
