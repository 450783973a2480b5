//! Finds the compose services that neither git nor renew.json has dropped, but a file on the host. The
//! planner refuses their removal. Changes nothing.
//!
//! Suppose that `git clean` deletes the `.env` that has `COMPOSE_PROFILES=prod`, and that a commit arrives
//! too. To tell which of them has turned `db` off, compose resolves the commit that last ran `db` again,
//! with today's files of the host. If `db` is off there as well, the commit is not the cause.

use std::collections::BTreeMap;

use crate::run::scope::RunScope;
use crate::takeover::origin::{resolve_at, without_later_files};
use renew_base::problem::{Problem, Trouble};
use renew_base::text::list::join_first;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::{Record, Resolved};
use renew_stacks::model::Model;
use renew_stacks::stack::{Stacks, selection};

/// How much of a compose service the stacks of its project have.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Presence {
    Undeclared,
    /// Its profile is off, or it has no replicas.
    Off,
    Running,
}

/// Returns those compose services of the release, each with the change on the host in words.
pub fn find(scope: RunScope<'_>, stacks: &Stacks, record: &Record) -> BTreeMap<ServiceKey, String> {
    let mut dropped = dropped(stacks, record);
    if dropped.is_empty() {
        return BTreeMap::new();
    }
    let changes = match &record.selection {
        Some(old) if selection::is_narrowed(old, scope.configured) => Vec::new(),
        Some(old) => selection::host_changes(old, stacks),
        // Nothing has noted the host's files, so any of them may have turned a compose service off.
        None => {
            dropped.retain(|_, now| *now == Presence::Off && record.is_release());
            vec![possible_change(stacks)]
        }
    };
    if changes.is_empty() {
        return BTreeMap::new();
    }
    let (mut found, mut older_by_commit) = (BTreeMap::new(), BTreeMap::new());
    for (key, now) in dropped {
        // A rollback may have brought back a compose service that the selection lacks.
        let selection = record.selection.as_ref().filter(|old| old.services.contains(&key));
        let commit = selection.map_or(&record.commit, |old| &old.commit);
        let older =
            older_by_commit.entry(commit).or_insert_with(|| resolve_all_at(scope, stacks, commit));
        let is_by_git = match older {
            Ok(Some(older)) => presence(older.iter(), &key) > now,
            // The old commit may need a file that was deleted since git has dropped its only user.
            Ok(None) => now == Presence::Undeclared,
            Err(problem) => {
                log::warn!("{}: cannot resolve commit {commit}: {problem}", scope.name());
                false
            }
        };
        if !is_by_git {
            found.insert(key, join_first(&changes, ", "));
        }
    }
    found
}

/// The compose services that have containers in the release and none in the target, without those of a
/// project that is renamed or taken down.
fn dropped(stacks: &Stacks, record: &Record) -> BTreeMap<ServiceKey, Presence> {
    let mut found = BTreeMap::new();
    if stacks.resolve_error.is_some() || stacks.leaving.is_some() {
        return found;
    }
    for (key, _) in record.services().filter(|(_, recorded)| recorded.replicas > 0) {
        let now = presence(stacks.list.iter().map(|stack| &stack.resolved), &key);
        if now != Presence::Running && !stacks.renamed.iter().any(|renamed| renamed.leaves(&key)) {
            found.insert(key, now);
        }
    }
    found
}

fn presence<'r>(stacks: impl Iterator<Item = &'r Resolved>, key: &ServiceKey) -> Presence {
    let mut most = Presence::Undeclared;
    for resolved in stacks {
        let model = Model::new(&resolved.model);
        if model.project() == key.project && resolved.services.contains(&key.service) {
            let runs = model.service(&key.service).is_some_and(|service| service.replicas() > 0);
            most = most.max(if runs { Presence::Running } else { Presence::Off });
        }
    }
    most
}

/// Resolves the `stacks` at another commit. Returns `None` if that is gone, or compose rejects it.
fn resolve_all_at(
    scope: RunScope<'_>,
    stacks: &Stacks,
    commit: &str,
) -> Result<Option<Vec<Resolved>>, Problem> {
    if commit == scope.cx.target.id {
        return Ok(Some(stacks.list.iter().map(|stack| stack.resolved.clone()).collect()));
    }
    let Some(commit) = scope.cx.git.commit(commit)? else { return Ok(None) };
    let mut all = Vec::new();
    for stack in &stacks.list {
        let older = without_later_files(scope.cx, stack, &commit)?;
        match resolve_at(scope.cx, scope.service, &older, &stacks.env, &commit) {
            Ok(resolved) => all.push(resolved),
            Err(problem) if problem.trouble == Trouble::Setup => return Ok(None),
            Err(problem) => return Err(problem),
        }
    }
    Ok(Some(all))
}

/// Names the likeliest cause where the earlier files of the host are unknown.
fn possible_change(stacks: &Stacks) -> String {
    match selection::read_from_host(stacks).find(|path| path.ends_with(".env") && !path.exists()) {
        Some(path) => format!("{} is missing", path.display()),
        None => "a file outside git may have changed".to_owned(),
    }
}
