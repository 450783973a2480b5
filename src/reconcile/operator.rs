//! What a person decides about releases: to try a failed target once more, or to go back to an earlier
//! release and stay there. Only the record is written; the next run does the rest.

pub mod accept;

use std::collections::BTreeMap;
use std::path::Path;

use chrono::{DateTime, Utc};

use crate::config::value::choice::FilesAction;
use crate::config::{Config, tree_top};
use crate::decide::plan::ServiceKey;
use crate::problem::{Cause, Problem};
use crate::reconcile::pass::removed_services::carry_over;
use crate::reconcile::stack::upgrade::{PresentService, complete};
use crate::state::{
    Attempt, Delays, Hold, Projects, Record, Release, ServiceLock, ServiceRecord, StateDir,
    releases,
};

/// Lifts what keeps a service from following git: what failed is tried again, and it is no longer held on
/// a release. Returns whether there was anything.
///
/// # Errors
/// When another run works on the service, or the state cannot be read or written.
pub fn retry(config: &Config, service: &str) -> Result<bool, Problem> {
    let (state, lock) = take(config, service)?;
    let before = state.record(service)?;
    let mut record = before.clone();
    try_again(&mut record);
    record.quarantine.clear();
    record.delays = Delays::default();
    record.hold = None;
    state.store(&lock, &record)?;
    Ok(record != before)
}

/// The state with the lock of a service, of which all is there that was known under another name.
fn take(config: &Config, service: &str) -> Result<(StateDir, ServiceLock), Problem> {
    let state = StateDir::at(&config.state_dir);
    state.prepare()?;
    if let Some(problem) = carry_over(config, &state).remove(service) {
        return Err(problem);
    }
    let lock = state.lock(service)?;
    Ok((state, lock))
}

/// Notes what failed as a change that was begun. Where its undo did not succeed, its containers still run:
/// then the next run sees to its end what became of it, instead of taking it for what is in force. How often
/// anything was cut off is forgotten.
fn try_again(record: &mut Record) {
    for (project, services) in &record.quarantine {
        for (name, failed) in services {
            let Some(last) = failed.last().filter(|one| !one.absent) else { continue };
            let known = record.projects.get(project).and_then(|past| past.services.get(name));
            let before = known.map(|known| known.containers.clone()).unwrap_or_default();
            let attempt = Attempt {
                goal: last.target.clone(),
                before,
                cut_off: 0,
                ended: false,
                excused: true,
                begun_now: false,
            };
            let attempts = record.attempts.entry(project.clone()).or_default();
            // What was begun last is of the undo, or a later change that was cut off: that one goes on.
            let restores = |one: &Attempt| known.is_some_and(|known| is_for(one, known));
            if !attempts.get(name).is_some_and(|one| !one.ended && !restores(one)) {
                attempts.insert(name.clone(), attempt);
            }
        }
    }
    let begun = record.attempts.values_mut().flat_map(BTreeMap::values_mut);
    begun.for_each(Attempt::begin_anew);
}

/// Has a service go back to an earlier release, the one before if none is named, and stay there.
/// Returns which one.
///
/// # Errors
/// When there is no such release, another run works on the service, or the state cannot be written.
pub fn rollback(
    config: &Config,
    service: &str,
    to: Option<u64>,
    now: DateTime<Utc>,
) -> Result<Release, Problem> {
    let (state, lock) = take(config, service)?;
    let record = state.record(service)?;
    let releases = releases::load(&state, service);
    if to.is_none() && record.went_back {
        return Err(back_already(service, &record, &releases));
    }
    // What came last is bad and was left as it is: the one before it is still in force. It was kept when that
    // change began, and is not where the rest of the change has become a release.
    let is_kept = releases.iter().any(|release| release.id == record.release);
    let to = to.or_else(|| (is_kept && left_bad(&record)).then_some(record.release));
    let kept =
        || releases::load(&state, service).into_iter().find(|release| release.id == record.release);
    let in_force = match to == Some(record.release) && !record.projects.is_empty() {
        true => {
            releases::add(&state, &lock, &record, releases.len() + 1)?;
            kept()
        }
        false => None,
    };
    let Some(release) = in_force.as_ref().or(choose(&releases, &record, to)) else {
        let known: Vec<String> = releases.iter().map(|release| release.id.to_string()).collect();
        let (message, resolution) = match (to, known.is_empty()) {
            (_, true) => (
                format!("no earlier release of {service} is kept"),
                "one is kept from the first change on; `git revert` and a push go back as well"
                    .to_owned(),
            ),
            (Some(id), false) => (
                format!("release {id} of {service} is not kept"),
                format!("kept are: {}; keep_releases says how many are", known.join(", ")),
            ),
            (None, false) => (
                format!("{service} is on its earliest kept release already"),
                format!("`renew retry {service}` lets it follow git again"),
            ),
        };
        return Err(Problem::setup(Cause::NoRelease, message, resolution));
    };
    let n_kept = releases.len().max(1);
    if !releases.iter().any(|known| known.id == record.release) {
        releases::add(&state, &lock, &record, n_kept + 1)?;
    }
    let signals = |name: &str| {
        let known = config.services.iter().find(|one| one.name.as_str() == service);
        let action = known.map(|one| one.for_compose_service(name).files_action);
        matches!(action, Some(FilesAction::Signal(_)))
    };
    let held = Record {
        projects: gone_back(
            &record.projects,
            &release.projects,
            &tree_top(&config.repo.dir),
            signals,
        ),
        commit: release.commit.clone(),
        behind: false,
        at: Some(now),
        release: release.id,
        newest_release: record.newest_release.max(record.release),
        hold: Some(Hold { release: release.id, since: now }),
        probation: None,
        attempts: BTreeMap::new(),
        delays: Delays::default(),
        went_back: false,
        ..record
    };
    state.store(&lock, &held)?;
    Ok(release.clone())
}

/// Whether something was begun that is no part of what is in force: it went bad and stays, or was cut off.
fn left_bad(record: &Record) -> bool {
    let begun = record.attempts.iter();
    let mut begun = begun.flat_map(|(project, all)| all.iter().map(move |one| (project, one)));
    begun.any(|(project, (name, attempt))| {
        record.service(&ServiceKey::new(project, name)).is_none_or(|known| !is_for(attempt, known))
    })
}

/// Whether an attempt was to make what is `known`. Its image is not when it begins.
fn is_for(attempt: &Attempt, known: &ServiceRecord) -> bool {
    let mut goal = attempt.goal.clone();
    if goal.image_id.is_empty() {
        goal.image_id.clone_from(&known.image_id);
    }
    goal.runs_as(known)
}

/// What failed was undone: one release further back is hardly what is meant.
fn back_already(service: &str, record: &Record, releases: &[Release]) -> Problem {
    let earlier = releases.iter().map(|release| release.id).filter(|id| *id != record.release);
    let earlier: Vec<String> = earlier.map(|id| id.to_string()).collect();
    let others = match earlier.is_empty() {
        true => "no earlier one is kept".to_owned(),
        false => format!("earlier ones are {}", earlier.join(", ")),
    };
    let now = record.release;
    Problem::setup(
        Cause::BackAlready,
        format!(
            "{service} went back to release {now} by itself, and what failed is not tried again"
        ),
        format!(
            "`renew rollback {service} --to {now}` holds it there whatever is pushed; {others}"
        ),
    )
}

/// What was in force, with what is now where the very same would run: its containers stay. One that was
/// told of other files by a signal has read them: it is none of the earlier release any more.
fn gone_back(
    is: &Projects,
    was: &Projects,
    top: &Path,
    signals: impl Fn(&str) -> bool,
) -> Projects {
    let mut back = was.clone();
    for (project, past) in &mut back {
        for (name, one) in &mut past.services {
            let now = is.get(project).and_then(|now| now.services.get(name));
            if let Some(now) = now.filter(|now| now.whole) {
                complete(
                    one,
                    PresentService { definition: &now.definition, files: &now.files, top },
                );
            }
            if let Some(now) = now.filter(|now| now.runs_as(one) && now.replicas == one.replicas) {
                one.clone_from(now);
            } else if signals(name) && now.is_some_and(|now| now.files != one.files) {
                one.containers.clear();
            }
        }
    }
    back
}

fn choose<'r>(releases: &'r [Release], record: &Record, to: Option<u64>) -> Option<&'r Release> {
    match to {
        Some(id) => releases.iter().find(|release| release.id == id),
        None => releases.iter().rev().find(|release| release.id < record.release),
    }
}

#[cfg(test)]
mod tests {
    use crate::decide::plan::ServiceKey;
    use std::collections::{BTreeMap, BTreeSet};

    use chrono::DateTime;

    use super::try_again;
    use crate::state::{Attempt, Quarantine, Record, ServiceRecord};

    /// Whose containers renew takes for proven depends on what it believes to have begun last.
    #[test]
    fn what_failed_is_begun_anew_unless_something_newer_was_cut_off() {
        let of = |text: &str| ServiceRecord {
            definition_sha256: text.to_owned(),
            containers: BTreeSet::from([text.to_owned()]),
            ..ServiceRecord::default()
        };
        for (begun, ended, expected) in [
            (None, false, "failed"),
            // Its undo, which came to no good end, or was cut off itself.
            (Some("good"), true, "failed"),
            (Some("good"), false, "failed"),
            (Some("failed"), true, "failed"),
            (Some("newer"), false, "newer"),
            (Some("newer"), true, "failed"),
        ] {
            let mut record = Record::default();
            let project = record.projects.entry("p".to_owned()).or_default();
            let good = ServiceRecord { image_id: "sha256:aa".to_owned(), ..of("good") };
            project.services.insert("web".to_owned(), good);
            record.quarantine(
                &ServiceKey::new("p", "web"),
                Quarantine {
                    target: of("failed"),
                    absent: false,
                    commit: String::new(),
                    since: DateTime::UNIX_EPOCH,
                    reason: "exited".to_owned(),
                    message: String::new(),
                    with: None,
                    until: None,
                    tries: 1,
                    checked_locally: false,
                },
            );
            if let Some(begun) = begun {
                let attempt = Attempt {
                    goal: of(begun),
                    before: BTreeSet::from(["failed".to_owned()]),
                    cut_off: 2,
                    ended,
                    excused: false,
                    begun_now: false,
                };
                let attempts = BTreeMap::from([("web".to_owned(), attempt)]);
                record.attempts.insert("p".to_owned(), attempts);
            }
            try_again(&mut record);
            let attempt = &record.attempts["p"]["web"];
            assert_eq!(attempt.goal.definition_sha256, expected, "{begun:?} {ended}");
            assert_eq!(attempt.cuts(), 0);
            assert_eq!(attempt.before.contains("good"), expected == "failed", "{begun:?}");
        }
    }
}
