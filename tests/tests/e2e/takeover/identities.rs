//! What a takeover must not change.

use serde_json::Value;

use super::plugin::Plugin;
use crate::terminal::ensure;

pub struct Identities {
    machines: String,
    domains: String,
    /// The data of all Secrets, which no message may show.
    keys: Vec<Value>,
    addon_jobs: String,
}

impl Identities {
    pub fn read(plugin: &Plugin) -> Self {
        let machines = r#"{range .items[*]}{.metadata.name} {.metadata.uid} {.status.providerID}{"\n"}{end}"#;
        let data = |secrets: Value| {
            secrets["items"].as_array().unwrap().iter().map(|secret| secret["data"].clone()).collect()
        };
        Self {
            machines: plugin.seed("get devmachines").field(machines).text(),
            domains: plugin.command("run virsh --quiet list").text(),
            keys: data(plugin.seed("get secrets --output json").json().unwrap()),
            addon_jobs: plugin.get_addon_jobs().field("{.items[*].metadata.uid}").text(),
        }
    }

    pub fn has_addon_jobs(&self) -> Result<(), String> {
        ensure(!self.addon_jobs.is_empty(), "no Job")
    }

    pub fn has_same_machines_and_keys(&self, later: &Self) -> Result<(), String> {
        same(&self.machines, &later.machines)?;
        same(&self.domains, &later.domains)?;
        ensure(self.keys == later.keys, "other data in the Secrets")
    }

    pub fn has_same_addon_jobs(&self, later: &Self) -> Result<(), String> {
        same(&self.addon_jobs, &later.addon_jobs)
    }
}

fn same(before: &str, after: &str) -> Result<(), String> {
    if before == after { Ok(()) } else { Err(format!("found\n{after}\nexpected\n{before}")) }
}
