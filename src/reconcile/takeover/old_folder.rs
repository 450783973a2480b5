//! Finds the commit of another folder from which containers were started. Changes nothing.
//!
//! After `renew init URL` the working tree is a new clone. What is checked out there says nothing
//! about containers that came from an older one.

use std::path::Path;
use std::time::Duration;

use crate::context::Context;
use renew_base::problem::{Problem, Trouble};
use renew_base::sys::disk::fs::real;
use renew_clients::docker::engine::Container;
use renew_clients::git::{self, Commit};

/// The time for git to read `HEAD`. It only matters on a network mount that hangs.
const GIT_DEADLINE: Duration = Duration::from_secs(30);

/// The place from which a container was started.
pub enum StartedFrom {
    /// The working tree. A container whose labels name no folder counts as such.
    WorkingTree,
    /// Another clone, which has this commit checked out.
    OtherClone(Commit),
    /// A folder that is gone, cannot be read, or has no commit of this repository.
    Unknown,
}

impl StartedFrom {
    /// Goes by the folder in the labels of a container.
    ///
    /// # Errors
    /// Fails if git cannot read the working tree, or renew is asked to stop.
    pub fn of(cx: &Context<'_>, container: &Container) -> Result<StartedFrom, Problem> {
        let Some(folder) = container.working_dir.as_deref().map(Path::new) else {
            return Ok(StartedFrom::WorkingTree);
        };
        let head = match git::open(folder, GIT_DEADLINE, cx.clients.exec.as_ref()) {
            Ok(other) if other.top() == cx.git.top() => return Ok(StartedFrom::WorkingTree),
            // A commit has moved or removed the folder.
            Err(_) if real(folder).starts_with(cx.git.top()) => {
                return Ok(StartedFrom::WorkingTree);
            }
            other => other.and_then(|other| other.commit("HEAD")),
        };
        let commit = match head {
            Ok(Some(head)) => cx.git.commit(&head.id)?,
            Ok(None) => None,
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            Err(problem) => {
                log::debug!("cannot tell the commit of {}: {problem}", folder.display());
                None
            }
        };
        Ok(commit.map_or(StartedFrom::Unknown, StartedFrom::OtherClone))
    }
}
