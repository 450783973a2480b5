//! The conditions of the host as a whole.

use super::circumstances::Circumstances;
use crate::status::condition_words::ConditionWords;
use renew_base::problem::Cause;
use renew_core::decide::outcome::Outcome;
use renew_core::state::StoredKey::Known;

pub(super) fn unreadable(at: &Circumstances<'_>) -> Vec<ConditionWords> {
    at.status.problems.iter().cloned().map(ConditionWords::from).collect()
}

/// A rejected configuration, panics, and failing components.
pub(super) fn daemon(at: &Circumstances<'_>) -> Vec<ConditionWords> {
    let Some(live) = &at.status.live else { return Vec::new() };
    let rejected = live.config.rejected_since.map(|since| {
        let message = format!("{} does not load: the one before it is in use", live.config.path);
        ConditionWords::new(None, "config", message, "`renew validate` says what is wrong")
            .began(since)
    });
    let broken = live.services.iter().filter_map(|service| {
        let end = service.last.as_ref().filter(|end| end.result == Known(Outcome::Panicked))?;
        Some(ConditionWords::from_stored(Some(&service.name), end.error.clone()?))
    });
    let unwell = live.components.iter().filter_map(|component| {
        let part = ConditionWords::from_stored(None, component.present_error()?.clone());
        let message = format!("{} is {}: {}", component.name, component.state, part.message);
        Some(ConditionWords { message, ..part }.began(component.since))
    });
    rejected.into_iter().chain(broken).chain(unwell).collect()
}

pub(super) fn no_engine(at: &Circumstances<'_>) -> Vec<ConditionWords> {
    let problem = at.doubt().filter(|it| it.cause == Cause::EngineNotRunning);
    Vec::from_iter(problem.cloned().map(ConditionWords::from))
}

pub(super) fn silent_engine(at: &Circumstances<'_>) -> Vec<ConditionWords> {
    let problem = at.doubt().filter(|it| it.cause != Cause::EngineNotRunning);
    Vec::from_iter(problem.cloned().map(ConditionWords::from))
}

/// The newest commit cannot arrive without a person, so that `renew wait` gives up.
pub(super) fn stuck_commit(at: &Circumstances<'_>) -> Vec<ConditionWords> {
    let answer = at.status.answer();
    Vec::from_iter(
        answer.needs_person.then(|| ConditionWords::new(None, "commit", answer.message, "")),
    )
}
