//! Plans a draft, and holds back whatever its first sync would touch.

use super::draft::{Draft, DraftService};
use crate::decide::plan::{Action, Reason, Step};
use crate::problem::{Owner, Problem};
use crate::reconcile::{self, Clients, PassRequest, Report};

const OBSERVE: &str = "observe";

/// Leaves out the services that cannot be planned, and sets `mode: observe` where a plan has work.
///
/// # Errors
/// Fails if no plan can be made for a reason that is not a stack's own.
pub fn until_quiet(clients: &Clients<'_>, draft: &mut Draft) -> Result<(), Problem> {
    let first = plan(clients, draft)?;
    draft.note_all(first.problems);
    let mut has_work = false;
    for report in first.services {
        let name = &report.name;
        match report.error {
            Some(problem) if !report.actions.is_empty() => {
                draft.notes.push(format!("{name}: {problem}"))
            }
            Some(problem) if [Owner::Stack, Owner::Host].contains(&problem.cause.owner()) => {
                draft.notes.push(format!("{name} is left out: {problem}"));
                draft.services.retain(|service| service.name != *name);
            }
            Some(problem) => return Err(problem),
            None => {}
        }
        let lead = format!("{name}: ");
        draft
            .notes
            .extend(report.notes.iter().map(|note| lead.clone() + note.trim_start_matches(&lead)));
        for service in draft.services.iter_mut().filter(|service| service.name == *name) {
            draft
                .notes
                .extend(report.actions.iter().filter_map(|action| hold_back(service, action)));
        }
        has_work |= report.actions.iter().any(touches);
    }
    if !has_work {
        return Ok(());
    }
    for report in
        plan(clients, draft)?.services.iter().filter(|one| one.actions.iter().any(touches))
    {
        for service in draft.services.iter_mut().filter(|service| service.name == report.name) {
            service.mode = Some(OBSERVE);
            draft.notes.push(format!("{} is only observed: see `renew plan`", service.name));
        }
    }
    Ok(())
}

fn plan(clients: &Clients<'_>, draft: &Draft) -> Result<Report, Problem> {
    if draft.services.is_empty() {
        return Ok(Report::default());
    }
    let report = reconcile::plan(clients, &PassRequest::for_all(&draft.load()?.config));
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
        let is_plain =
            detail == Action::ADOPTED || [Reason::Settled, Reason::Completed].contains(reason);
        return (!is_plain).then(|| format!("{}: {name}: {detail}", service.name));
    }
    service.per_service.entry(name.clone()).or_default().insert("mode", OBSERVE.to_owned());
    Some(format!(
        "{}: {name} is only observed, since a sync would change it ({}: {detail}). Remove its \
         \"mode\" to let renew update and heal it",
        service.name,
        reason.name()
    ))
}
