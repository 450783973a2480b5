//! `docker compose build`, as a job that the caller attends.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use super::options::Scope;
use super::{Compose, naming};
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::disk::files::Files;
use renew_base::sys::exec::{Done, Job, Output};
use renew_base::text::yaml::Yaml;

/// The variables of renew's environment that a build gets: the choice of the classic builder, and
/// the agent for `ssh: [default]`.
const PASSED_ON: &[&str] = &["DOCKER_BUILDKIT", "SSH_AUTH_SOCK"];

impl Compose<'_> {
    /// The model of a stack with a key file in `build.ssh`, which compose can print only as YAML.
    /// Takes the keys from the YAML, and all else from the JSON of the stack without them. The two forms
    /// differ in their defaults, so a converted model would look like a change.
    pub(super) fn config_with_ssh_keys(
        &self,
        scope: &Scope,
        services: &BTreeSet<String>,
        deadline: Duration,
    ) -> Result<Done, Problem> {
        let job = naming(self.scoped(scope, deadline).arg("config"), services);
        let printed = self.run_config(&job, scope)?.text();
        let yaml = Yaml::read(&printed).map_err(|_| {
            let message = "cannot read the keys of `build.ssh` in the YAML that compose prints";
            Problem::setup(Cause::ComposeConfig, message, "use `ssh: [default]` and an agent")
        })?;
        let keys_of = |name: &str| yaml.values(&["services", name, "build", "ssh"]);
        let mut names = yaml.keys(&["services"]);
        names.retain(|name| !keys_of(name).is_empty());
        let resets: String = names
            .iter()
            .map(|name| format!("  {}:\n    build:\n      ssh: !reset []\n", json!(name)))
            .collect();
        let mut job = self.scoped(scope, deadline).args(["-f", "-", "config", "--format", "json"]);
        job.stdin = Some(format!("services:\n{resets}").into_bytes());
        let mut done = self.run_config(&naming(job, services), scope)?;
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

    /// The job that builds one compose service with the engine's own builder. Buildx keeps its
    /// files in the empty folder `scratch`.
    pub fn build(&self, scope: &Scope, name: &str, scratch: &Path, limit: Duration) -> Job {
        // Under the same id, the builder keeps one copy of a context and not one for each build
        // (docker/buildx, `TryNodeIdentifier`). Without the file buildx draws a new id.
        let _ = Files::OWN.write(&scratch.join(".buildNodeID"), b"renew");
        let mut job = self
            .scoped(scope, limit)
            .args(["build", "--", name])
            // No builder is selected there. One in a container would not see the local images.
            .env("BUILDX_CONFIG", scratch)
            // With an attestation, each build has a new id in the containerd store.
            .env("BUILDX_NO_DEFAULT_ATTESTATIONS", "1");
        for name in PASSED_ON {
            job.env.extend(sys::env::var(name).map(|value| (name.into(), value)));
        }
        Job { output: Output::Together, ..job }
    }
}
