//! The build that is running, for the status. No run decides by it.

use std::path::PathBuf;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::state::StateDir;
use crate::state::storage::file;
use renew_base::sys::process::child_record::ChildRecord;

/// A build that has not ended.
#[derive(Debug, Serialize, Deserialize)]
pub struct RunningBuild {
    /// The compose service whose image is being built.
    pub compose_service: String,
    /// The beginning of the build.
    pub since: DateTime<Utc>,
}

#[derive(Serialize, Deserialize)]
struct Posted {
    service: String,
    by: ChildRecord,
    build: RunningBuild,
}

/// The file that tells of a build, until this is dropped.
pub struct BuildNotice(PathBuf);

impl BuildNotice {
    /// Writes the file. A failure is only logged.
    pub fn post(state: &StateDir, service: &str, name: &str, since: DateTime<Utc>) -> BuildNotice {
        let build = RunningBuild { compose_service: name.to_owned(), since };
        let posted = Posted { service: service.to_owned(), by: ChildRecord::own(), build };
        ChildRecord::note(&path(state), &serde_json::to_vec(&posted).unwrap_or_default());
        BuildNotice(path(state))
    }
}

impl Drop for BuildNotice {
    fn drop(&mut self) {
        ChildRecord::clear(&self.0);
    }
}

impl RunningBuild {
    /// The build of a service, if a living process attends one.
    pub fn of(state: &StateDir, service: &str) -> Option<RunningBuild> {
        let posted: Posted = serde_json::from_slice(&file::read(&path(state)).ok()??).ok()?;
        (posted.service == service && posted.by.is_alive()).then_some(posted.build)
    }
}

fn path(state: &StateDir) -> PathBuf {
    state.running_build().with_extension("json")
}
