//! The model of a stack with a key file in `build.ssh`, which compose can print only as YAML.

use std::time::Duration;

use serde_json::{Value, json};

use super::{Compose, Scope};
use crate::problem::Problem;
use crate::sys::exec::Done;
use crate::text::yaml::Yaml;

impl Compose<'_> {
    /// Takes the keys from the YAML, and all else from the JSON of the stack without them. The two forms
    /// differ in their defaults, so a converted model would look like a change.
    pub(super) fn config_with_ssh_keys(
        &self,
        scope: &Scope,
        deadline: Duration,
    ) -> Result<Done, Problem> {
        let yaml = Yaml::read(
            &self.run_config(&self.scoped(scope, deadline).arg("config"), scope)?.text(),
        );
        let keys_of = |name: &str| yaml.values(&["services", name, "build", "ssh"]);
        let mut names = yaml.keys(&["services"]);
        names.retain(|name| !keys_of(name).is_empty());
        let resets: String = names
            .iter()
            .map(|name| format!("  {}:\n    build:\n      ssh: !reset []\n", json!(name)))
            .collect();
        let mut job = self.scoped(scope, deadline).args(["-f", "-", "config", "--format", "json"]);
        job.stdin = Some(format!("services:\n{resets}").into_bytes());
        let mut done = self.run_config(&job, scope)?;
        let mut model: Value = serde_json::from_slice(&done.stdout).unwrap_or_default();
        for name in names {
            if let Some(Value::Object(build)) =
                model.pointer_mut(&format!("/services/{name}/build"))
            {
                let mut keys = keys_of(name);
                keys.sort_unstable();
                build.insert(
                    "ssh".to_owned(),
                    keys.iter().map(|key| key.replacen(": ", "=", 1)).collect(),
                );
            }
        }
        done.stdout = format!("{model:#}").into_bytes();
        Ok(done)
    }
}
