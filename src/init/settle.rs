//! Plans a draft, and holds back whatever its first sync would touch.

use super::draft::Draft;
use super::entry::{DraftService, OBSERVE};
use super::sops;
use crate::clients::Clients;
use crate::decide::plan::{Action, Reason, Step};
use crate::docker::own_container::CANNOT_SEE;
use crate::problem::{Cause, Owner, Problem};
use crate::reconcile;
use crate::reconcile::{PassRequest, Report};

/// Leaves out the services that cannot be planned, and sets `mode: observe` where a plan has work.
///
/// # Errors
/// Fails if no plan can be made for a reason that is not a stack's own.
pub fn until_quiet(clients: &Clients<'_>, draft: &mut Draft) -> Result<(), Problem> {
    let mut first = plan(clients, draft)?;
    let mut errors = first.services.iter().filter_map(|report| report.error.as_ref());
    if let Some(problem) = errors.find(|problem| problem.cause == Cause::DecryptCommand)
        && sops::postpone(problem, draft)
    {
        first = plan(clients, draft)?;
    }
    for problem in first.problems {
        let problem = match problem.cause {
            Cause::GitAuth if !draft.keys.has_secret() => problem.with_resolution(format!(
                "start over with {} or {}",
                draft.selection.offer("--ssh-key", &["FILE"]),
                draft.selection.offer("--token-file", &["FILE"])
            )),
            _ => problem,
        };
        draft.note_all([problem]);
    }
    let (mut has_work, mut undecrypted) = (false, None);
    for report in first.services {
        let name = &report.name;
        if !draft.has_service(name) {
            exclude_pushed(name, draft);
            has_work = true;
            continue;
        }
        match report.error {
            Some(problem) if !report.actions.is_empty() => {
                draft.notes.push(format!("{name}: {problem}"))
            }
            Some(problem) if problem.cause == Cause::PathUnseen => return Err(problem),
            // The key may well come after the configuration.
            Some(problem) if problem.cause == Cause::DecryptCommand => {
                undecrypted.get_or_insert((problem, Vec::new())).1.push(name.clone());
            }
            Some(problem) if [Owner::Stack, Owner::Host].contains(&problem.cause.owner()) => {
                draft.notes.push(format!("{name} is left out: {problem}"));
                draft.services.retain(|service| service.name != *name);
            }
            Some(problem) => return Err(problem),
            None => {}
        }
        let lead = format!("{name}: ");
        // The compose file of renew gets the mounts that `init` lacks.
        let notes = report.notes.iter().filter(|note| !note.contains(CANNOT_SEE));
        draft.notes.extend(notes.map(|note| lead.clone() + note.trim_start_matches(&lead)));
        for service in draft.services.iter_mut().filter(|service| service.name == *name) {
            draft
                .notes
                .extend(report.actions.iter().filter_map(|action| hold_back(service, action)));
        }
        has_work |= report.actions.iter().any(touches);
    }
    if let Some((problem, names)) = undecrypted {
        draft.notes.push(format!(
            "not compared with git yet: {}. See `renew plan` once this is solved: {problem}",
            names.join(", ")
        ));
    }
    if has_work { observe_the_rest(clients, draft) } else { Ok(()) }
}

/// Plans again, and has each service observed that still has work.
fn observe_the_rest(clients: &Clients<'_>, draft: &mut Draft) -> Result<(), Problem> {
    let second = plan(clients, draft)?;
    if !second.services.iter().all(|report| draft.has_service(&report.name)) {
        // The folder has another name than its service, and is still found.
        draft.patterns.clear();
    }
    for report in second.services.iter().filter(|one| one.actions.iter().any(touches)) {
        for service in draft.services.iter_mut().filter(|service| service.name == report.name) {
            service.mode = Some(OBSERVE);
            draft.notes.push(format!("{} is only observed: see `renew plan`", service.name));
        }
    }
    Ok(())
}

/// Excludes a stack that a pattern finds in a newer commit than the one that is checked out.
fn exclude_pushed(name: &str, draft: &mut Draft) {
    draft.notes.push(format!("left out {name}: it was pushed, and does not run here yet"));
    for pattern in &mut draft.patterns {
        pattern.pushed.push(name.to_owned());
    }
}

fn plan(clients: &Clients<'_>, draft: &Draft) -> Result<Report, Problem> {
    if draft.services.is_empty() {
        return Ok(Report::default());
    }
    let config = reconcile::with_incoming_folders(clients, draft.load()?.config);
    let report = reconcile::plan(clients, &PassRequest::for_all(&config));
    if clients.cancel.is_set() { Err(Problem::interrupted()) } else { Ok(report) }
}

/// Returns true for work, also if something stands in its way for now.
fn touches(action: &Action) -> bool {
    action.step != Step::Nothing || [Reason::Blocked, Reason::Refused].contains(&action.reason)
}

/// Has a compose service only observed if the action touches it. Returns the note on the action.
fn hold_back(service: &mut DraftService, action: &Action) -> Option<String> {
    let Action { compose_service: name, detail, reason, .. } = action;
    if !touches(action) {
        return (!action.is_quiet()).then(|| format!("{}: {name}: {detail}", service.name));
    }
    service.per_service.entry(name.clone()).or_default().insert("mode", OBSERVE.to_owned());
    Some(format!(
        "{}: {name} is only observed, since a sync would change it ({}: {detail}). Remove its \
         \"mode\" to let renew update and heal it",
        service.name,
        reason.name()
    ))
}
