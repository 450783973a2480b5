//! Improves the error for a service that was deployed before, and whose compose file the newest
//! commit lacks. Git can tell whether the file was renamed; if it was not, the stack was probably
//! meant to be retired.

use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem};
use renew_core::state::Record;

/// Adds the new path to the problem of a missing compose file, or the way to retire its stack.
pub fn explain(scope: RunScope<'_>, record: &Record, mut problem: Problem) -> Problem {
    // The record (the state file) has no project if the service was never deployed.
    let Some(project) = record.projects.keys().next() else { return problem };
    if problem.cause != Cause::ComposeFileMissing {
        return problem;
    }
    let git = scope.cx.git;
    let renamed = git.renamed(&record.commit, &scope.cx.target.id).unwrap_or_default();
    let mut files = scope.service.stacks.iter().flatten();
    match files.find_map(|file| renamed.get(&git.base().join(file))) {
        Some(to) => problem.message.push_str(&format!(": it moved to {}", to.display())),
        // A stack that was discovered from its folder has no entry in the configuration to remove.
        None if scope.service.discovered.is_some() => {}
        None => problem.resolution.push_str(&format!(
            "; to retire the stack, remove its entry and run `docker compose -p {project} down`"
        )),
    }
    problem
}
