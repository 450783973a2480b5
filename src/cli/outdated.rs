//! `renew outdated`: the pinned images that have a newer tag. Edits no file.

use serde::Serialize;

use super::common::clients::clients;
use super::common::command::{Args, Command, JSON, Operands, SERVICE, Task};
use super::common::load;
use super::common::signals::Signals;
use super::printing::live_line::{LiveLine, can_redraw};
use super::printing::output;
use super::printing::screen::Screen;
use super::printing::table::Table;
use super::printing::untrusted_text::one_line;
use renew_base::problem::Problem;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::ConfigFile;
use renew_core::state::history::ProblemSince;
use renew_core::state::outdated::{CountedReport, TagReport, TagState};

/// The `outdated` command.
pub(super) const COMMAND: Command = Command {
    name: "outdated",
    summary: "list the pinned images that have a newer tag",
    task: Task::Everyday,
    help: HELP,
    options: &[SERVICE, JSON],
    operands: Operands::Services,
    run: |file, args| Ok(run(file, args)),
};

const HELP: &str = "Usage: renew [--config PATH] outdated [NAME]... [--json]

Lists each compose service whose tag in git has a successor in its registry:
the newest tag with the same major and variant, the newest of all, and the file
to edit. Only tags of the same shape are compared, so 17-alpine leads to
18-alpine, and 1.4.2 never to 1.5.0-rc1. It deploys nothing and edits no file.

{options}

`outdated.schedule` in renew.json has the daemon send a notice of new tags; see
docs/updates.md.

Exit codes: 0, also with outdated or unknown images; 1 if the configuration or
the newest commit cannot be read.
";

#[derive(Serialize)]
struct Document {
    #[serde(flatten)]
    report: CountedReport,
    /// Why the configuration or the newest commit cannot be read. The exit code is 1 then.
    errors: Vec<ProblemSince>,
}

fn run(file: Option<&ConfigFile>, args: &Args) -> u8 {
    let (signals, clock) = (Signals::listen(), SystemClock::default());
    let (report, problems) = match find(file, &args.services(), &signals, &clock) {
        Ok((report, problems)) => (Some(report), problems),
        Err(problems) => (None, problems),
    };
    if let Some(code) = signals.exit_code() {
        return code;
    }
    if !args.has(JSON) {
        return output::print_text(
            &report.map(|it| text(&it.counted())).unwrap_or_default(),
            problems,
        );
    }
    let now = clock.now();
    let report = report.unwrap_or(TagReport { checked_at: now, images: Vec::new() }).counted();
    let errors = problems.iter().map(|it| ProblemSince::new(it, now)).collect();
    output::print_json(&Document { report, errors }, u8::from(!problems.is_empty()))
}

fn find(
    file: Option<&ConfigFile>,
    names: &[String],
    signals: &Signals,
    clock: &SystemClock,
) -> Result<(TagReport, Vec<Problem>), Vec<Problem>> {
    let usable = load::load(file)?;
    let (clients, mut line) =
        (clients(clock, &usable.config, signals.stop.clone()), LiveLine::default());
    let config = &renew_reconcile::with_incoming_folders(&clients, usable.config.clone());
    for name in names {
        load::service(config, name).map_err(|problem| usable.errors_and(problem))?;
    }
    let mut progress = |topic: &str, text: &str| {
        if can_redraw() {
            line.show(topic, text);
        }
    };
    let services = load::selected(config, names);
    let query = renew_reconcile::TagQuery { services: &services, settled: &[] };
    let (report, fetch_error) =
        renew_reconcile::find_outdated(&clients, config, &query, &mut progress)
            .map_err(|problem| usable.errors_and(problem))?;
    Ok((report, usable.file_errors.iter().cloned().chain(fetch_error).collect()))
}

fn text(CountedReport { report, counts }: &CountedReport) -> String {
    let mut table = Table::new(&["SERVICE", "NOW", "SAME MAJOR", "NEWEST", "FILE"]);
    let (mut links, mut notes) = (Vec::new(), Vec::new());
    for entry in report.with(TagState::Outdated) {
        let tags = [&entry.tag, &entry.newest_same_major, &entry.newest];
        let [now, same_major, newest] = tags.map(|it| it.as_deref().unwrap_or("-"));
        table.row(&[&entry.name(), now, same_major, newest, &entry.place()].map(one_line));
        links.extend(entry.releases.iter().map(|it| format!("{}: {it}", entry.name())));
        notes.extend(entry.failures().map(|it| format!("{}: {it}", entry.name())));
        notes.extend(
            entry.reason.iter().map(|why| format!("{} is unconfirmed: {why}", entry.name())),
        );
    }
    for entry in report.with(TagState::Unknown) {
        notes.extend(entry.reason.iter().map(|why| format!("{} is unknown: {why}", entry.name())));
    }
    let table =
        (!table.is_empty()).then(|| table.render(Screen::unwrapped_in_pipes().table_width()));
    let [links, notes] =
        [links, notes].map(|all| String::from_iter(all.iter().map(|it| one_line(it) + "\n")));
    let paragraphs = table.into_iter().chain([links, notes, counts.in_words() + "\n"]);
    Vec::from_iter(paragraphs.filter(|it| !it.is_empty())).join("\n")
}
