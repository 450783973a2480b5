//! Creates several compose services of a wave with one call of compose, and keeps their failures
//! apart.
//!
//! Compose abandons the whole call if one container is refused, as when the port of `web` is taken.
//! The compose services that are still incomplete are then tried one by one, so that `web` does not
//! fail `worker`.

use std::collections::{BTreeMap, BTreeSet};

use super::compose_up::{check_result, up};
use super::from_worktree::scope;
use super::work::StackWork;
use crate::preflight::handover_sequence::rounds;
use crate::verify::Verdict;
use renew_base::maps::IntoMap;
use renew_base::problem::foreign::hints::{VANISHED, diagnose};
use renew_base::problem::{Cause, Problem, Trouble};
use renew_clients::docker::compose::Existing;
use renew_clients::docker::engine::{Container, Outgoing, State};
use renew_clients::docker::temporary_name::is_temporary;
use renew_core::decide::plan::Action;
use renew_core::decide::waves::Condition;

/// Compose services that must be created by the same `up`.
type Unit<'n> = Vec<&'n str>;

/// The compose services to create, each with its action and the treatment of its old containers.
type Wanted<'n, 'a> = BTreeMap<&'n str, (&'a Action, Existing)>;

/// Compose's error messages, by compose service. An empty message means success.
pub(super) type Complaints = BTreeMap<String, String>;

/// Lets compose create the `wanted` services. A complaint is not yet a failure: the state of the
/// containers decides that.
///
/// # Errors
/// When renew is asked to stop, or the engine does not answer.
pub(super) fn create<'n>(
    work: &StackWork<'_>,
    wanted: &Wanted<'n, '_>,
) -> Result<Complaints, Problem> {
    let mut complaints = Complaints::new();
    let planned = work.to_create();
    let units = units(work, wanted.keys().copied());
    // If one compose service takes over something from another, such as a port, the two go in
    // separate rounds.
    for round in rounds(units, work.apply.handovers, work.stack.project()) {
        let mut batches: BTreeMap<_, Vec<Unit<'n>>> = BTreeMap::new();
        for unit in round {
            // Only units that need the same flags of compose can share a call.
            let flags = (work.has_pre_start(&unit), existing_for(&unit, wanted));
            batches.entry(flags).or_default().push(unit);
        }
        for ((_, existing), units) in &batches {
            let names = units.concat();
            let result = match names.iter().all(|name| planned.contains(name)) {
                true => up(work, &names, &work.scope, *existing),
                // A stopped container that cannot be started may need compose after all.
                // `work.scope` was chosen without its compose service, so the files are chosen
                // again.
                false => scope(work, &[planned.clone(), names.clone()].concat())
                    .and_then(|scope| up(work, &names, &scope, *existing)),
            };
            match result {
                // Compose abandons all services when one is refused.
                Ok(complaint) if !complaint.is_empty() && units.len() > 1 => {
                    let names = names.join(", ");
                    log::info!("compose did not create all of {names}, trying them one by one");
                    create_each(work, units, wanted, &mut complaints)?;
                }
                result => complaints.extend(blame(&names, result)?),
            }
        }
    }
    Ok(complaints)
}

/// Lists the `wanted` services whose containers [`create`] does not start.
pub(super) fn left_unstarted<'n>(work: &StackWork<'_>, wanted: &Wanted<'n, '_>) -> Vec<&'n str> {
    let units = units(work, wanted.keys().copied()).into_iter();
    units.filter(|unit| work.has_pre_start(unit)).flatten().collect()
}

/// Creates the units one after the other, except those that are complete already.
fn create_each<'n>(
    work: &StackWork<'_>,
    units: &[Unit<'n>],
    wanted: &Wanted<'n, '_>,
    complaints: &mut Complaints,
) -> Result<(), Problem> {
    let containers = work.apply.clients.engine()?.containers(work.stack.project())?;
    for unit in units {
        // A unit is complete if the failed call has created all its containers as planned, and
        // started them.
        let is_complete = unit.iter().all(|name| {
            let Some((action, existing)) = wanted.get(name) else { return true };
            let own = containers_of(&containers, name);
            own.iter().all(|container| container.state != State::Created)
                && check_result(work, action, *existing, &own).is_none()
        });
        if !is_complete {
            let existing = existing_for(unit, wanted);
            let result = scope(work, unit).and_then(|scope| up(work, unit, &scope, existing));
            complaints.extend(blame(unit, result)?);
        }
    }
    Ok(())
}

/// The treatment of the old containers of a unit. All members have the same, so the first decides.
fn existing_for(unit: &[&str], wanted: &Wanted<'_, '_>) -> Existing {
    let first = unit.first().and_then(|name| wanted.get(*name));
    first.map_or(Existing::Replace, |(_, existing)| *existing)
}

/// Groups the services that share a namespace or volumes. Every other service is a unit by itself.
fn units<'n>(work: &StackWork<'_>, names: impl Iterator<Item = &'n str>) -> Vec<Unit<'n>> {
    let together = |a: &str, b: &str| {
        work.depends(a, b, Condition::Together) || work.depends(b, a, Condition::Together)
    };
    let mut units: Vec<Unit<'n>> = Vec::new();
    for name in names {
        let (joined, mut apart): (Vec<Unit<'n>>, Vec<Unit<'n>>) =
            units.into_iter().partition(|unit| unit.iter().any(|other| together(name, other)));
        let unit: BTreeSet<&str> = joined.into_iter().flatten().chain([name]).collect();
        apart.push(unit.into_iter().collect());
        units = apart;
    }
    units
}

/// Attributes the result of one `up` to each service that it named.
fn blame(names: &[&str], result: Result<String, Problem>) -> Result<Complaints, Problem> {
    let complaint = match result {
        Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
        Err(problem) => problem.into_parts().message,
        Ok(complaint) => complaint,
    };
    Ok(names.iter().map(|name| ((*name).to_owned(), complaint.clone())).into_map())
}

/// Selects the containers of a compose service. Leaves out the half-made replacements of compose,
/// and the old containers that `start_first` has renamed.
pub(super) fn containers_of<'c>(containers: &'c [Container], name: &str) -> Vec<&'c Container> {
    let own = containers.iter().filter(|container| container.compose_service == name);
    own.filter(|c| !is_temporary(&c.name) && Outgoing::of(c).is_none()).collect()
}

/// Adds compose's complaints to the bad verdicts that do not quote them yet, with a resolution if
/// one is known. Nothing else explains a container that was never created or started.
///
/// If a container is missing although compose has succeeded, somebody else has removed it. The
/// cause then becomes `Vanished`, which is not held against the new version.
pub(super) fn add_complaints(verdicts: &mut BTreeMap<String, Verdict>, complaints: &Complaints) {
    for (name, complaint) in complaints {
        let Some(Verdict::Bad(problem)) = verdicts.get_mut(name) else { continue };
        if complaint.is_empty() && problem.cause == Cause::NotCreated {
            (problem.cause, problem.resolution) = (Cause::Vanished, VANISHED.to_owned());
        }
        if problem.message.contains(complaint) {
            continue;
        }
        problem.message = match problem.cause {
            Cause::NotReplaced | Cause::NotCreated => {
                format!("{name} could not be created: {complaint}")
            }
            Cause::NotStarted => format!("{name} was not started: {complaint}"),
            _ => {
                problem.message = format!("{}; compose said: {complaint}", problem.message);
                continue;
            }
        };
        match diagnose(complaint) {
            Some(hint) => (problem.cause, problem.resolution) = hint,
            None => problem.resolution = "fix that in the compose file, or on this host".to_owned(),
        }
    }
}
