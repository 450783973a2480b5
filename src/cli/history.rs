//! `renew history`: lists the changes that runs made or attempted. Reads stored state only.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::common::command::{Command, JSON, Operands, SERVICE, Task};
use super::common::load;
use super::printing::output::EXIT_SETUP;
use super::printing::screen::Screen;
use super::printing::table::Table;
use super::printing::untrusted_text::one_line;
use super::printing::{last_output, output, releases};
use crate::status::KeptRelease;
use crate::status::time::minute;
use renew_base::problem::Problem;
use renew_core::config::value::name::ServiceName;
use renew_core::config::{Config, ConfigFile};
use renew_core::state::history::{HistoryEntry, PastAction, StoredProblem};
use renew_core::state::snapshots::without_commands;
use renew_core::state::{History, StateDir, known_services};
use renew_stacks::source::target::short;

/// The `history` command.
pub(super) const COMMAND: Command = Command {
    name: "history",
    summary: "list past changes and their results",
    task: Task::Everyday,
    help: HELP,
    options: &[SERVICE, JSON],
    operands: Operands::Services,
    run: |file, args| Ok(run(file, &args.services(), args.has(JSON))),
};

const HELP: &str = "Usage: renew [--config PATH] history [NAME]... [--json]

Lists the changes that runs made or attempted, newest last: the time, the
cause, the action on each compose service, the result, and the release that ran
afterwards. Then it lists the releases that `renew rollback` can go back to.
Runs that had nothing to do are not listed. Each service keeps 20 entries.

{options}

Exit codes: 0; 1 if the configuration or the state cannot be read.

Example:
  renew history shop
";

/// Length at which a message is cut off.
const MESSAGE_CHARS_MAX: usize = 200;

#[derive(Serialize)]
struct Document {
    /// One entry for each service of this host, or for those that were named.
    services: Vec<ServicePart>,
    /// Why the configuration or some state cannot be read. The exit code is 1 then.
    errors: Vec<StoredProblem>,
}

#[derive(Serialize, Deserialize)]
struct ServicePart {
    /// The name of the service.
    name: String,
    /// The number of the current release; 0 before the first.
    release: u64,
    /// The releases that `renew rollback NAME --to ID` can go to, the oldest first.
    releases: Vec<KeptRelease>,
    /// The runs that changed something or tried to, the oldest first.
    entries: Vec<HistoryEntry>,
}

impl ServicePart {
    fn read(state: &StateDir, name: &str) -> Result<ServicePart, Problem> {
        let (history, record) = (History::read(state, name)?, state.record(name)?);
        Ok(ServicePart {
            name: name.to_owned(),
            release: record.release,
            releases: KeptRelease::list(state, name, &record, &history),
            entries: history.entries.into(),
        })
    }

    /// The history of a stack that was taken down, if there is one.
    fn of_taken_down(state: &StateDir, name: &str) -> Option<ServicePart> {
        let kept = known_services::kept_name(ServiceName::parse(name).ok()?.as_str());
        let entries: Vec<HistoryEntry> = History::read(state, &kept).ok()?.entries.into();
        let part = ServicePart { name: name.to_owned(), release: 0, releases: Vec::new(), entries };
        (!part.entries.is_empty()).then_some(part)
    }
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
        _ => text(&services, Screen::of_stdout()),
    };
    output::print_text(&text, problems)
}

/// Returns the readable histories, and the problems with the others.
fn read(
    file: Option<&ConfigFile>,
    names: &[String],
) -> Result<(Vec<ServicePart>, Vec<Problem>), Vec<Problem>> {
    let usable = load::load(file)?;
    let state = usable.state().map_err(|problem| usable.errors_and(problem))?;
    let mut parts = Vec::new();
    for name in names {
        if let Err(problem) = load::service(&usable.config, name) {
            let part = ServicePart::of_taken_down(&state, name);
            parts.push(part.ok_or_else(|| usable.errors_and(problem))?);
        }
    }
    let mut problems = usable.file_errors;
    for service in load::selected(&usable.config, names) {
        match ServicePart::read(&state, service.name.as_str()) {
            Ok(part) => parts.push(part),
            Err(problem) => problems.push(problem),
        }
    }
    Ok((parts, problems))
}

fn text(services: &[ServicePart], screen: Screen) -> String {
    let mut text = table(services, screen) + "\n" + &screen.quote(&last_failures(services));
    for ServicePart { name, release, releases, .. } in services {
        text.push_str(&screen.say(&releases::lines(name, *release, releases)));
    }
    text
}

/// Returns the document of `history --json` for all services.
///
/// # Errors
/// Fails if the state of a service cannot be read.
pub fn document(config: &Config) -> Result<Value, Problem> {
    let state = StateDir::at(&config.state_dir);
    let services = config.here().map(|service| ServicePart::read(&state, service.name.as_str()));
    Ok(json!(Document { services: services.collect::<Result<_, _>>()?, errors: Vec::new() }))
}

/// Renders the [`document`] of the host `host`; `None` if it is not one.
pub fn text_of_host(host: &str, document: &Value) -> Option<String> {
    let (screen, mut lines) = (Screen::of_stdout(), Vec::new());
    let services = Vec::<ServicePart>::deserialize(&document["services"]).ok()?;
    lines.extend(table(&services, screen).lines().chain([""]).map(str::to_owned));
    for ServicePart { name, release, releases, .. } in &services {
        let command = format!("renew push rollback {host}");
        let local = releases::lines(name, *release, releases);
        lines.extend(local.iter().map(|line| line.replace("renew rollback", &command)));
    }
    Some(screen.quote(&lines))
}

/// One table for all services, the newest entry last. The details of an entry follow its row.
fn table(services: &[ServicePart], screen: Screen) -> String {
    let mut rows: Vec<(&str, &HistoryEntry)> = Vec::new();
    for service in services {
        rows.extend(service.entries.iter().map(|entry| (service.name.as_str(), entry)));
    }
    rows.sort_by_key(|(_, entry)| entry.last_at);
    let mut table = Table::new(&["WHEN", "SERVICE", "RESULT", "COMMIT", "RELEASE"]);
    for (name, entry) in &rows {
        let (result, id) = (entry.result.to_string(), entry.id.to_string());
        table.row(&[minute(entry.at).as_str(), *name, &result, short(&entry.commit), &id]);
    }
    let mut blocks = table.blocks(screen.table_width());
    for (block, (_, entry)) in blocks.iter_mut().skip(1).zip(rows) {
        block.push_str(&screen.say(&details(entry)));
    }
    blocks.concat()
}

/// The causes, the actions and the error of an entry.
fn details(entry: &HistoryEntry) -> Vec<String> {
    let mut lines: Vec<String> = entry.all_causes().iter().map(|cause| truncate(cause)).collect();
    lines.extend(entry.actions.iter().map(action));
    lines.extend(entry.set_aside.iter().map(|line| truncate(without_commands(line))));
    lines.extend(entry.error.as_ref().map(|error| truncate(&error.message)));
    if entry.times > 1 {
        lines.push(format!("{} times, last {}", entry.times, minute(entry.last_at)));
    }
    lines.iter().map(|line| format!("  {line}")).collect()
}

/// The container output of the latest failure of each service. `--json` has that of all failures.
fn last_failures(services: &[ServicePart]) -> Vec<String> {
    let mut lines = Vec::new();
    for service in services {
        let failure = service.entries.iter().rev().find(|entry| !entry.evidence.is_empty());
        let Some(entry) = failure else { continue };
        lines.push(format!("{}, {}:", service.name, minute(entry.at)));
        lines.extend(last_output::lines(&entry.evidence, "  "));
    }
    lines
}

/// The beginning of a message; `renew why` has all of it.
fn truncate(message: &str) -> String {
    let line = one_line(message);
    match line.char_indices().nth(MESSAGE_CHARS_MAX) {
        Some((end, _)) => {
            // Half a command is of no use.
            let open = line[..end].rfind('`').filter(|_| line[..end].matches('`').count() % 2 == 1);
            format!("{}…", line[..open.unwrap_or(end)].trim_end())
        }
        None => line,
    }
}

/// Summarizes the action on one compose service.
fn action(done: &PastAction) -> String {
    let why = images(done).unwrap_or_else(|| done.reason.to_string());
    let order = match (&done.stopped_first, done.down_ms) {
        (Some(_), _) => ", stopped first",
        (None, Some(0)) => ", started first",
        (None, _) => "",
    };
    one_line(&format!("{} {}: {why}{order}", done.action, done.compose_service))
}

/// Describes the change of image, if there was one.
pub fn images(done: &PastAction) -> Option<String> {
    let image = &done.image;
    // A rollback names the image by its id if the tag has moved on.
    let declared = image.declared.as_deref()?;
    let declared =
        if declared.starts_with("sha256:") { image.before.as_deref()? } else { declared };
    // After a rollback, `now` is the old image again.
    let new = image.tried.as_ref().or(image.now.as_ref());
    match (&image.before, &image.running, new) {
        (Some(before), _, _) if before != declared => Some(format!("{before} -> {declared}")),
        (_, Some(running), Some(now)) if running != now => {
            let back = done.has_gone_back();
            Some(if back {
                format!("back to {declared}")
            } else {
                image.step().map_or_else(
                    || format!("{declared} moved"),
                    |step| format!("{step} ({declared})"),
                )
            })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::images;
    use renew_core::decide::plan::BACK;
    use renew_core::state::history::{ImageChange, PastAction};

    #[test]
    fn an_image_is_another_one_or_moved_or_came_back() {
        let some = |text: &str| Some(text.to_owned());
        let told = |before: &str, now: &str, detail: &str| {
            let (before, declared) = (some(before), some("web:2"));
            let image = ImageChange {
                before,
                declared,
                running: some("a"),
                now: some(now),
                tried: None,
                versions: None,
            };
            let (project, compose_service) = ("shop".to_owned(), "web".to_owned());
            let (action, reason) = ("recreate".into(), "image".into());
            let detail = detail.to_owned();
            let (down_ms, stopped_first) = (None, None);
            images(&PastAction {
                project,
                compose_service,
                action,
                reason,
                detail,
                image,
                down_ms,
                stopped_first,
                went_back: None,
                changed_keys: None,
            })
        };
        assert_eq!(told("web:1", "b", ""), some("web:1 -> web:2"));
        assert_eq!(told("web:2", "b", "another"), some("web:2 moved"));
        assert_eq!(told("web:2", "b", &format!("{BACK}; held")), some("back to web:2"));
        let stored_earlier = "back to what is in force; held";
        assert_eq!(told("web:2", "b", stored_earlier), some("back to web:2"));
        assert_eq!(told("web:2", "a", ""), None);
    }
}
