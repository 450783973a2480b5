//! What a person accepted: taken down for the next run, and forgotten as soon as it no longer
//! describes what would be done. Changes no container.

use std::collections::BTreeSet;

use crate::config::Service;
use crate::decide::plan::{
    Action, Danger, Desired, Kind, Reason, ServiceKey, dangers, wanted, withholds,
};
use crate::problem::Problem;
use crate::reconcile::observe::Observation;
use crate::reconcile::pass::Pass;
use crate::reconcile::run::Run;
use crate::reconcile::stack::Stacks;
use crate::reconcile::stack::containment::not_allowed;
use crate::secrets::hide;
use crate::state::Record;

/// What `accept` found of one service.
#[derive(Debug, Default)]
pub struct Accepted {
    /// Accepted now.
    pub now: Vec<Danger>,
    /// Accepted before, and waiting for the next run.
    pub before: Vec<Danger>,
}

impl Accepted {
    /// The same, fit to be said.
    #[must_use]
    pub fn without_secrets(mut self) -> Accepted {
        for danger in self.now.iter_mut().chain(&mut self.before) {
            danger.words = hide(&danger.words);
            danger.way_out = hide(&danger.way_out);
        }
        self
    }
}

/// Takes down that a person accepts exactly what renew refuses to do to a service now.
///
/// # Errors
/// When no plan can be made, another run works on the service, or the state cannot be written; `not_allowed` where
/// nothing is refused that a person could accept.
pub fn accept(pass: &Pass<'_>, service: &Service) -> Result<Accepted, Problem> {
    let lock = pass.state.lock(service.name.as_str())?;
    let mut run = Run::begin(pass, service, None)?;
    if let Some(problem) = &run.stacks.fallen_back {
        return Err(problem.clone());
    }
    let sight = run.look()?;
    let memory = run.stacks.memory(&sight.record);
    let actions = wanted(&run.desired, &memory, &sight.observed);
    let mut found = dangers(&run.desired, &memory, &sight.observed);
    let stands = |danger: &Danger| match danger.kind {
        Kind::ProjectMismatch => true,
        // It can be accepted before any change is refused for it.
        Kind::ExposesRepository if !memory.accepted.contains(&danger.fingerprint) => true,
        _ => actions.iter().any(|action| danger.lies_in(action)),
    };
    // What was made otherwise and needs no change is made anew only for somebody who has nothing else to accept.
    let only_otherwise = !found.iter().any(stands);
    found.retain(|one| stands(one) || only_otherwise && one.kind == Kind::MadeOtherwise);
    let (refused, found): (Vec<Danger>, Vec<Danger>) =
        found.into_iter().partition(|danger| danger.kind == Kind::NotAllowed);
    let of = refused
        .iter()
        .flat_map(|one| one.services.iter().map(move |name| ServiceKey::new(&one.project, name)));
    match not_allowed(&run.desired, of) {
        Some(problem) if found.is_empty() => return Err(problem),
        problem => problem.into_iter().for_each(|problem| log::warn!("{problem}")),
    }
    let found = found.into_iter();
    let (before, now): (Vec<Danger>, Vec<Danger>) =
        found.partition(|danger| run.record.accepted.contains(&danger.fingerprint));
    let mut record = run.record.clone();
    record.accepted.extend(now.iter().map(|danger| danger.fingerprint.clone()));
    pass.state.store(&lock, &record)?;
    Ok(Accepted { now, before })
}

/// Whether a plan refuses a change. Then no files move, be it that what stands still is started as
/// it was.
#[must_use]
pub fn refuses(
    actions: &[Action],
    stacks: &Stacks,
    desired: &Desired,
    sight: &Observation,
) -> bool {
    let memory = stacks.memory(&sight.record);
    actions.iter().any(|action| action.reason == Reason::Refused)
        || withholds(actions, desired, &memory, &sight.observed)
}

/// What stays accepted after a run: what is still to be done. The rest was used, or git or the
/// containers say something else now.
#[must_use]
pub fn still_accepted(
    record: &Record,
    stacks: &Stacks,
    desired: &Desired,
    sight: &Observation,
) -> BTreeSet<String> {
    if record.accepted.is_empty() || stacks.fallen_back.is_some() {
        return record.accepted.clone();
    }
    let found = dangers(desired, &stacks.memory(record), &sight.observed);
    let found: BTreeSet<String> = found.into_iter().map(|danger| danger.fingerprint).collect();
    record.accepted.intersection(&found).cloned().collect()
}
