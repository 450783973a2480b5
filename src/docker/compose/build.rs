//! `docker compose build`, as a job that the caller attends.

use std::path::Path;
use std::time::Duration;

use super::Compose;
use super::options::Scope;
use crate::sys;
use crate::sys::exec::{Job, Output};
use crate::sys::files::Files;

/// The variables of renew's environment that a build gets: the choice of the classic builder, and
/// the agent for `ssh: [default]`.
const PASSED_ON: &[&str] = &["DOCKER_BUILDKIT", "SSH_AUTH_SOCK"];

impl Compose<'_> {
    /// The job that builds one compose service with the engine's own builder. Buildx keeps its
    /// files in the empty folder `scratch`.
    pub(crate) fn build(&self, scope: &Scope, name: &str, scratch: &Path, limit: Duration) -> Job {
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
