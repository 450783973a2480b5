//! Plans a draft, and lets the changes that it finds pending wait for approval.

use super::draft::Draft;
use super::sops;
use renew_base::problem::{Cause, Owner, Problem};
use renew_clients::connections::Clients;
use renew_clients::docker::own_container::CANNOT_SEE;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Action, Reason, Step};
use renew_core::state::StateDir;
use renew_reconcile::ServiceReport;
use renew_reconcile::{PassRequest, Report};

/// Leaves out the services that cannot be planned, and notes what the others have pending.
///
/// # Errors
/// Fails if no plan can be made for a reason that is not a stack's own.
pub fn review(clients: &Clients<'_>, draft: &mut Draft) -> Result<(), Problem> {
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
    let mut undecrypted = None;
    for report in first.services {
        let name = &report.name;
        note_findings(&report, draft);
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
    }
    if let Some((problem, names)) = undecrypted {
        draft.notes.push(format!(
            "not compared with git yet: {}. See `renew plan` once this is solved: {problem}",
            names.join(", ")
        ));
    }
    Ok(())
}

/// Notes the same of the stacks of a new clone that run from another directory. The others are new to
/// this host, and the first sync starts them.
///
/// # Errors
/// Fails if renew is asked to stop.
pub fn review_running(clients: &Clients<'_>, draft: &mut Draft) -> Result<(), Problem> {
    let mut projects = draft.running.iter().map(|container| &container.project);
    if projects.any(|project| draft.projects.values().any(|own| own == project)) {
        for report in plan(clients, draft)?.services {
            if report.actions.iter().any(|action| action.image.running.is_some()) {
                note_findings(&report, draft);
            }
        }
    }
    Ok(())
}

/// Notes the remarks of a plan, and the changes in it.
fn note_findings(report: &ServiceReport, draft: &mut Draft) {
    let (name, lead) = (&report.name, format!("{}: ", report.name));
    // The compose file of renew gets the mounts that `init` lacks.
    let notes = report.notes.iter().filter(|note| !note.contains(CANNOT_SEE));
    draft.notes.extend(notes.map(|note| lead.clone() + note.trim_start_matches(&lead)));
    let mut pending = Vec::new();
    for action @ Action { compose_service, detail, .. } in &report.actions {
        if is_pending(action) {
            draft.pending.entry(name.clone()).or_default().insert(action.key());
            pending.push(format!("{compose_service} ({detail})"));
        } else if !action.is_quiet() {
            draft.notes.push(format!("{lead}{compose_service}: {detail}"));
        }
    }
    if !pending.is_empty() {
        draft.notes.push(format!(
            "{lead}a sync would change {}. That waits for {}, and what runs is healed meanwhile",
            pending.join(", "),
            NextCommand::Approve.command(name)
        ));
    }
}

/// Stores the changes that are to wait in the records of their services.
///
/// # Errors
/// Fails if the state cannot be written.
pub fn store_pending(draft: &Draft) -> Result<(), Problem> {
    let state = StateDir::at(&draft.load()?.config.state_dir);
    for (name, keys) in &draft.pending {
        state.prepare()?;
        let lock = state.lock(name)?;
        let mut record = state.record(name)?;
        record.approvals.inherited.extend(keys.iter().cloned());
        state.store(&lock, &record)?;
    }
    Ok(())
}

fn plan(clients: &Clients<'_>, draft: &Draft) -> Result<Report, Problem> {
    if draft.services.is_empty() {
        return Ok(Report::default());
    }
    let config = renew_reconcile::with_incoming_folders(clients, draft.load()?.config);
    let report = renew_reconcile::plan(clients, &PassRequest::for_all(&config));
    if clients.cancel.is_set() { Err(Problem::interrupted()) } else { Ok(report) }
}

/// Returns true for work beyond a restart, also if something stands in its way for now.
fn is_pending(action: &Action) -> bool {
    action.step != Step::Nothing && !action.starts_again()
        || [Reason::Blocked, Reason::Refused].contains(&action.reason)
}
