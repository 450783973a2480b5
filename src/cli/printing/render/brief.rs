//! Chooses the rows and notes of a plan, so that its length follows what changes and not the
//! number of stacks. Every action with a step has its row.

use crate::cli::printing::diagnostics::key_behind;
use crate::cli::printing::group::{Detail, Item, Line, by_cause, distinct, partition, some_names};
use renew_base::problem::Problem;
use renew_core::decide::plan::{Action, Gist, Reason, Step};
use renew_reconcile::{Report, ServiceReport};

/// Notes beyond this number are counted.
const NOTES_MAX: usize = 8;

/// The compose services that the table of a plan leaves out.
#[derive(Default)]
pub struct Omitted<'r> {
    actions: Vec<&'r Action>,
    counts: Vec<String>,
}

impl<'r> Omitted<'r> {
    /// Leaves out the actions without a step of which there are many alike. The first of a kind
    /// stays as an example, unless there is nothing to say about it.
    pub fn of(report: &'r Report, detail: Detail) -> Omitted<'r> {
        let mut idle = Vec::new();
        for service in &report.services {
            let actions = service.actions.iter().filter(|action| action.step == Step::Nothing);
            idle.extend(actions.map(|action| (service.name.as_str(), action)));
        }
        let mut omitted = Omitted::default();
        for class in partition(idle, |a, b| kind(a.1) == kind(b.1)) {
            let (names, actions): (Vec<&str>, Vec<&Action>) = class.into_iter().unzip();
            if !detail.folds(distinct(names.clone()).len(), actions.len()) {
                continue;
            }
            let Some((reason, cause)) = kind(actions[0]) else {
                for same in partition(&actions, |a, b| a.reason == b.reason) {
                    omitted.counts.push(format!("{} {}", same.len(), same[0].reason));
                }
                omitted.actions.extend(actions);
                continue;
            };
            let cause = if cause.is_empty() { String::new() } else { format!(" ({cause})") };
            let (count, names) = (actions.len() - 1, some_names(&distinct(names[1..].to_vec())));
            omitted.counts.push(format!("{count} more {reason}{cause} in {names}"));
            omitted.actions.extend(&actions[1..]);
        }
        omitted
    }

    /// Returns true if the action gets no row.
    pub fn has(&self, action: &Action) -> bool {
        self.actions.iter().any(|other| std::ptr::eq(*other, action))
    }

    /// The line that counts them, if there are any.
    pub fn line(&self) -> Option<String> {
        let counts = self.counts.join("; ");
        (!counts.is_empty()).then(|| format!("not listed without --verbose: {counts}"))
    }
}

/// The reason of an action without a step, and the key of its obstacle. `None` if all is well with
/// its compose service.
fn kind(action: &Action) -> Option<(Reason, &str)> {
    let cause = match &action.gist {
        Gist::Obstacle(key) if action.reason.needs_operator() => key,
        _ => "",
    };
    (!action.is_quiet()).then_some((action.reason, cause))
}

/// The lines below the table: the warnings by cause, then the other notes.
pub fn notes(report: &Report, detail: Detail) -> Vec<String> {
    let mut lines = warnings(report, detail);
    let changes =
        |service: &&ServiceReport| service.actions.iter().any(|it| it.step != Step::Nothing);
    // The notes on what changes are the last to be left out.
    let (changing, others): (Vec<_>, Vec<_>) = report.services.iter().partition(changes);
    let mut notes: Vec<&str> = changing.into_iter().flat_map(plain_notes).collect();
    notes.extend(report.notes.iter().map(String::as_str));
    notes.extend(others.into_iter().flat_map(plain_notes));
    let notes = distinct(notes);
    let is_cut = notes.len() > NOTES_MAX + 1 && detail.folds(report.services.len(), notes.len());
    let (shown, rest) = notes.split_at(if is_cut { NOTES_MAX } else { notes.len() });
    lines.extend(shown.iter().map(|note| format!("note: {note}")));
    if is_cut {
        lines.push(format!("not listed without --verbose: {} more notes", rest.len()));
    }
    lines
}

/// The notes of a service that are not among its warnings.
fn plain_notes(service: &ServiceReport) -> Vec<&str> {
    let is_warning = |note: &str| service.warnings.iter().any(|it| note.starts_with(&it.message));
    service.notes.iter().map(String::as_str).filter(|note| !is_warning(note)).collect()
}

fn warnings(report: &Report, detail: Detail) -> Vec<String> {
    let mut items = Vec::new();
    for service in &report.services {
        items.extend(service.warnings.iter().map(|warning| item(Some(&service.name), warning)));
    }
    let mut lines = Vec::new();
    for group in by_cause(&items, detail) {
        for Line { item_index, services: names } in &group.lines {
            let (Item { cause, message, .. }, names) =
                (&items[*item_index], names.join(", ") + ": ");
            // Some begin with their compose project, which often has the name of the service.
            let text = message.strip_prefix(names.as_str()).unwrap_or(message);
            lines.push(format!("note: {names}{text}{}", key_behind(message, cause)));
        }
        lines.extend(group.omitted.map(|omitted| format!("    {}", omitted.line())));
        let remedy = items[group.first_index].remedy;
        let mut errors = report.services.iter().filter_map(|service| service.error.as_ref());
        if errors.all(|error| error.resolution != remedy) {
            lines.push(format!("  -> {remedy}"));
        }
    }
    lines
}

/// A problem of a service or of the whole pass, ready for grouping.
pub fn item<'r>(service: Option<&'r str>, problem: &'r Problem) -> Item<'r> {
    let (cause, message) = (problem.cause.to_string(), problem.message.clone());
    Item { cause, service, message, remedy: &problem.resolution }
}
