//! Names the tracked files that a rollback leaves otherwise than the old version had them. Changes
//! nothing.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use crate::report::{Outcome, ServiceReport};
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::targets::files::{git_wins, written_files};
use renew_base::problem::{Cause, Problem};
use renew_base::text::list::join_first;
use renew_base::text::sanitize::shell_word;
use renew_clients::git::{Move, Written};
use renew_core::decide::plan::ServiceKey;
use renew_core::state::host_files::HostFiles;
use renew_core::state::{Record, ServiceRecord};
use renew_stacks::source::target::short;

/// Warns of those files for the `returning` versions. It comes after the move, and before they start.
///
/// # Errors
/// When git fails.
pub fn tell(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    returning: &BTreeMap<ServiceKey, ServiceRecord>,
    known: &mut HostFiles,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    let (top, name) = (scope.top(), scope.name());
    for (key, version) in returning {
        let (commit, entry) = (version.files_commit(&record.commit), known.find(key, version));
        let is_back = |path: &str| {
            entry.as_ref().is_some_and(|it| it.is_restored && it.content(path).is_some())
        };
        let is_old = |path: &str| {
            let modified = top.join(path).symlink_metadata().and_then(|it| it.modified());
            let both = modified.ok().map(DateTime::<Utc>::from).zip(entry.as_ref());
            both.is_some_and(|(modified, entry)| modified <= entry.at)
        };
        let changes = written_files::differences(
            scope,
            commit,
            &written_files::writable_mounts(version, top),
        )?;
        let mut reset = entry.as_ref().map(|it| it.written.clone()).unwrap_or_default();
        reset.retain(|path| !is_back(path) && changes.iter().all(|it| it.path != *path));
        let is_changed = |it: &&Move| it.written != Some(Written::Kept) || !is_old(&it.path);
        let written = changes.iter().filter(|it| it.written.is_some() && !is_back(&it.path));
        let staying = Vec::from_iter(written.filter(is_changed));
        let mut warn = |paths: &[String], what: &str, advice: String| {
            let Some(first) = paths.first() else { return };
            let offer = git_wins::offer(&plan.target.stacks, top, first);
            let offer =
                if plan.target.git_wins.contains_key(first) { "" } else { &format!("; {offer}") };
            let message = format!("{} {what}; {advice}{offer}", join_first(paths, ", "));
            let repair = format!(
                "{first} did not go back; if it is mere configuration, push one commit with the old image, \
                 {} and any edit of that file; else the log has a way by hand",
                git_wins::line_for(&plan.target.stacks, top, first)
            );
            let warning = Problem::setup(Cause::FileNotRestored, message, repair);
            if !report.warnings.contains(&warning) {
                log::warn!("{name}: {}", warning.message);
                report.warn(warning);
            }
        };
        if let Some(first) = staying.first() {
            let paths = Vec::from_iter(staying.iter().map(|it| it.path.clone()));
            let what =
                "did not go back, since a container has written there after the change began";
            warn(&paths, what, way_back(scope, plan, first, commit));
        }
        let advice = "`renew status` shows the saved commit that has that".to_owned();
        warn(
            &Vec::from_iter(reset),
            "went back to git's content, and not to what this host had written",
            advice,
        );
    }
    Ok(())
}

/// Says how a `file` gets the content of the old `commit`. It is written in place, which keeps its owner.
fn way_back(scope: RunScope<'_>, plan: &Plan, file: &Move, commit: &str) -> String {
    let (name, top) = (scope.name(), scope.top());
    let users = written_files::users_of(&plan.target, &file.path).into_iter().map(|it| it.service);
    let users = Some(join_first(&Vec::from_iter(users), " and ")).filter(|it| !it.is_empty());
    let (place, blob) =
        (shell_word(top.join(&file.path)), format!("{}:{}", short(commit), file.path));
    let command = match file.to {
        Some(_) => {
            format!("git -C {} cat-file --filters {} >{place}", shell_word(top), shell_word(blob))
        }
        None => format!("rm {place}"),
    };
    format!(
        "to get git's content of that release, run `renew pause {name}`, stop {}, keep a copy, run \
         `{command}` and, if the new version is back, `renew rollback {name}`, and resume",
        users.as_deref().unwrap_or("its writers")
    )
}

/// Gives the advice of such a warning to the error of a rollback that has failed, since the file may well
/// be the cause. The longer message of the warning stays a note.
pub fn add_to_failure(outcome: Outcome, report: &mut ServiceReport) {
    if let Some(error) = report.error.as_mut().filter(|_| outcome == Outcome::Failed) {
        blame_file(error, &report.warnings);
        report.warnings.retain(|it| it.cause != Cause::FileNotRestored);
    }
}

/// Gives a `failure` the advice of the first of those `warnings`. Further ones mostly come from the way
/// forward again, and name the same file.
pub fn blame_file(failure: &mut Problem, warnings: &[Problem]) {
    if let Some(first) = warnings.iter().find(|it| it.cause == Cause::FileNotRestored) {
        failure.resolution.clone_from(&first.resolution);
    }
}
