//! `renew history`: lists the changes that runs made or attempted. Reads stored state only.

use serde::Serialize;

use super::command::{Command, JSON, Operands, SERVICE};
use super::last_output;
use super::load;
use super::output::{self, EXIT_SETUP};
use super::table::{Table, WIDTH};
use super::time::minute;
use super::untrusted_text::{fold_lines, one_line};
use crate::config::ConfigFile;
use crate::decide::plan::DetailKind;
use crate::problem::Problem;
use crate::reconcile::short;
use crate::state::History;
use crate::state::history::{HistoryEntry, PastAction, StoredProblem};

/// The `history` command.
pub(super) const COMMAND: Command = Command {
    name: "history",
    summary: "list past changes and their results",
    help: HELP,
    options: &[SERVICE, JSON],
    operands: Operands::Services,
    run: |file, args| Ok(run(file, &args.services(), args.has(JSON))),
};

const HELP: &str = "Usage: renew [--config PATH] history [NAME]... [--json]

Lists the changes that runs made or attempted, newest last: the time, the
commit, the action on each compose service, and the result. Runs that had
nothing to do are not listed. The last 20 entries of each service are kept.

{options}

Exit codes: 0; 1 if the configuration or the state cannot be read.

Example:
  renew history shop
";

/// Length at which the table cuts a message off.
const MESSAGE_CHARS_MAX: usize = 90;

#[derive(Serialize)]
struct Document {
    services: Vec<ServicePart>,
    errors: Vec<StoredProblem>,
}

#[derive(Serialize)]
struct ServicePart {
    name: String,
    entries: Vec<HistoryEntry>,
}

fn run(file: Option<&ConfigFile>, names: &[String], json: bool) -> u8 {
    let (services, problems) = read(file, names).unwrap_or_else(|problems| (Vec::new(), problems));
    if json {
        let errors: Vec<StoredProblem> = problems.iter().map(StoredProblem::from).collect();
        let code = if errors.is_empty() { 0 } else { EXIT_SETUP };
        return output::print_json(&Document { services, errors }, code);
    }
    let entries: usize = services.iter().map(|service| service.entries.len()).sum();
    let text = match entries {
        0 if problems.is_empty() => "nothing was changed yet\n".to_owned(),
        0 => String::new(),
        _ => table(&services) + &last_failures(&services),
    };
    output::print_text(&text, problems)
}

/// Returns the readable histories, and the problems with the others.
fn read(
    file: Option<&ConfigFile>,
    names: &[String],
) -> Result<(Vec<ServicePart>, Vec<Problem>), Vec<Problem>> {
    let usable = load::load(file)?;
    for name in names {
        usable.config.service_here(name).map_err(|problem| usable.errors_and(problem))?;
    }
    let state = usable.state().map_err(|problem| usable.errors_and(problem))?;
    let (mut parts, mut problems) = (Vec::new(), usable.file_errors);
    for service in load::selected(&usable.config, names) {
        let name = service.name.to_string();
        match History::read(&state, &name) {
            Ok(history) => parts.push(ServicePart { name, entries: history.entries.into() }),
            Err(problem) => problems.push(problem),
        }
    }
    Ok((parts, problems))
}

/// One table for all services, the newest entry last.
fn table(services: &[ServicePart]) -> String {
    let mut rows: Vec<(&str, &HistoryEntry)> = Vec::new();
    for service in services {
        rows.extend(service.entries.iter().map(|entry| (service.name.as_str(), entry)));
    }
    rows.sort_by_key(|(_, entry)| entry.last_at);
    let mut table = Table::new(&["SERVICE", "ID", "WHEN", "COMMIT", "WHAT", "RESULT"]);
    for (name, entry) in rows {
        let mut details: Vec<String> = entry.actions.iter().map(action).collect();
        details.extend(entry.error.as_ref().map(|error| truncate(&error.message)));
        if entry.times > 1 {
            details.push(format!("{} times, last {}", entry.times, minute(entry.last_at)));
        }
        table.row(&[
            name,
            &entry.id.to_string(),
            &minute(entry.at),
            short(&entry.commit),
            &details.join("\n"),
            &entry.result.to_string(),
        ]);
    }
    table.render(WIDTH)
}

/// The container output of the latest failure of each service. `--json` has that of all failures.
fn last_failures(services: &[ServicePart]) -> String {
    let mut lines = Vec::new();
    for service in services {
        let failure = service.entries.iter().rev().find(|entry| !entry.evidence.is_empty());
        let Some(entry) = failure else { continue };
        lines.push(format!("{}, {}:", service.name, minute(entry.at)));
        lines.extend(last_output::lines(&entry.evidence, "  "));
    }
    fold_lines(&lines)
}

/// The beginning of a message, for a column of a table; `renew why` has all of it.
fn truncate(message: &str) -> String {
    let line = one_line(message);
    match line.char_indices().nth(MESSAGE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", line[..end].trim_end()),
        None => line,
    }
}

/// Summarizes the action on one compose service.
fn action(done: &PastAction) -> String {
    let why = images(done).unwrap_or_else(|| done.reason.to_string());
    one_line(&format!("{} {}: {why}", done.action, done.compose_service))
}

/// Describes the change of image, if there was one.
pub fn images(done: &PastAction) -> Option<String> {
    let image = &done.image;
    let declared = image.declared.as_deref()?;
    // After a rollback, `now` is the old image again.
    let new = image.tried.as_ref().or(image.now.as_ref());
    match (&image.before, &image.running, new) {
        (Some(before), _, _) if before != declared => Some(format!("{before} -> {declared}")),
        (_, Some(running), Some(now)) if running != now => {
            let back = DetailKind::from_text(&done.detail) == DetailKind::WentBack;
            Some(if back { format!("back to {declared}") } else { format!("{declared} moved") })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::images;
    use crate::decide::plan::BACK;
    use crate::state::history::{ImageChange, PastAction};

    #[test]
    fn an_image_is_another_one_or_moved_or_came_back() {
        let some = |text: &str| Some(text.to_owned());
        let told = |before: &str, now: &str, detail: &str| {
            let (before, declared) = (some(before), some("web:2"));
            let image =
                ImageChange { before, declared, running: some("a"), now: some(now), tried: None };
            let (project, compose_service) = ("shop".to_owned(), "web".to_owned());
            let (action, reason) = ("recreate".into(), "image".into());
            let detail = detail.to_owned();
            let down_ms = None;
            images(&PastAction { project, compose_service, action, reason, detail, image, down_ms })
        };
        assert_eq!(told("web:1", "b", ""), some("web:1 -> web:2"));
        assert_eq!(told("web:2", "b", "another"), some("web:2 moved"));
        assert_eq!(told("web:2", "b", &format!("{BACK}; held")), some("back to web:2"));
        let stored_earlier = "back to what is in force; held";
        assert_eq!(told("web:2", "b", stored_earlier), some("back to web:2"));
        assert_eq!(told("web:2", "a", ""), None);
    }
}
