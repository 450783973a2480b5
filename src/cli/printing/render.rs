//! Renders the report of a pass as one JSON document, or as text that fits the terminal.

mod brief;

use std::collections::BTreeSet;
use std::io::{self, IsTerminal, Write};

use serde::Serialize;

use super::group::{Detail, Explained, Item, Line, SERVICES_LISTED_MAX, by_cause, partition};
use super::last_output;
use super::screen::Screen;
use super::table::Table;
use super::untrusted_text::{self, one_line};
use crate::status::time;
use brief::Omitted;
use renew_base::problem::Cause;
use renew_clients::lease::SlotForecast;
use renew_core::config::hints;
use renew_core::decide::plan::{Action, Reason, Step};
use renew_core::state::history::{self, ContainerEvidence};
use renew_reconcile::{Outcome, Report, ServiceReport, bytes};
use renew_stacks::source::target::short;

#[derive(Serialize)]
struct Document<'r> {
    /// The commits, which are `None` if the run ended before it knew them.
    commit: CommitPart<'r>,
    /// The services of this host, or those that were named, in the order of `renew.json`.
    services: Vec<ServicePart<'r>>,
    /// Problems of the whole pass: git, or the configuration, also if its last good copy was used.
    errors: Vec<history::StoredProblem>,
    /// The exit code of the process.
    exit_code: u8,
}

#[derive(Serialize)]
struct CommitPart<'r> {
    /// The commit that was checked out before.
    current: Option<&'r str>,
    /// The commit of the target.
    target: Option<&'r str>,
}

#[derive(Serialize)]
struct ServicePart<'r> {
    /// The name of the service.
    name: &'r str,
    /// The [result](reference/reasons.md#results); `None` in a plan.
    result: Option<&'static str>,
    /// [Whether the other hosts could spare this one](reference/reasons.md#the-gate).
    gate: &'static str,
    /// The first thing that went wrong.
    error: Option<history::StoredProblem>,
    /// One entry for each compose service and each orphan.
    actions: Vec<ActionPart<'r>>,
    /// The last output of the containers that failed in this run.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    evidence: &'r [ContainerEvidence],
    /// Remarks for people, such as why something was not rolled back.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    notes: &'r [String],
    /// The state of its lease, only in the answer to `renew push --plan`.
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<&'r SlotForecast>,
}

#[derive(Serialize)]
struct ActionPart<'r> {
    /// Its compose project.
    project: &'r str,
    /// Its name in the compose file.
    compose_service: &'r str,
    /// The [action](reference/reasons.md#actions).
    action: &'static str,
    /// True if the image is pulled first.
    pull: bool,
    /// True if the image has yet to be built; false once a sync has built it.
    build: bool,
    /// Its [reason](reference/reasons.md#reasons).
    reason: &'static str,
    /// The evidence, for people. Its wording may change.
    detail: &'r str,
    /// The image of the compose service.
    image: ImagePart<'r>,
}

#[derive(Serialize)]
struct ImagePart<'r> {
    /// The id of the image of its container; `None` without a container.
    running: Option<&'r str>,
    /// The reference in the compose file; `None` for an orphan.
    declared: Option<&'r str>,
}

/// The JSON document of `sync` and `plan`.
pub fn document(report: &Report, exit_code: u8) -> impl Serialize {
    Document {
        commit: CommitPart {
            current: report.commit.as_ref().map(|c| c.current.as_str()),
            target: report.commit.as_ref().map(|c| c.target.as_str()),
        },
        services: report.services.iter().map(service_part).collect(),
        errors: report.problems.iter().map(history::StoredProblem::from).collect(),
        exit_code,
    }
}

fn service_part(service: &ServiceReport) -> ServicePart<'_> {
    ServicePart {
        name: &service.name,
        result: service.result.map(Outcome::name),
        gate: service.gate.name(),
        error: service.error.as_ref().map(history::StoredProblem::from),
        actions: service.actions.iter().map(action_part).collect(),
        evidence: &service.evidence,
        notes: &service.notes,
        lease: service.lease.as_ref(),
    }
}

fn action_part(action: &Action) -> ActionPart<'_> {
    ActionPart {
        project: &action.project,
        compose_service: &action.compose_service,
        action: action.verb(),
        pull: action.pulls(),
        build: action.builds(),
        reason: action.reason.name(),
        detail: &action.detail,
        image: ImagePart {
            running: action.image.running.as_deref(),
            declared: action.image.declared.as_deref(),
        },
    }
}

/// Writes a plan as text: a line per compose service, as far as `detail` asks for it, and the
/// totals. Services without a plan are only counted; [`problems`] reports them.
///
/// # Errors
/// Fails if `out` cannot be written.
pub fn plan(out: &mut impl Write, report: &Report, detail: Detail) -> io::Result<()> {
    if report.services.iter().all(is_unplanned) {
        return Ok(());
    }
    commit_line(out, report)?;
    let omitted = Omitted::of(report, detail);
    let table = table(report, |action| !omitted.has(action), |_, action| planned_step(action));
    if !table.is_empty() {
        write!(out, "{}", table.render(Screen::of_stdout().table_width()))?;
    }
    for line in omitted.line().into_iter().chain(brief::notes(report, detail)) {
        write_line(out, &line)?;
    }
    writeln!(out, "{}{}", left_undone(report), totals(report))
}

/// Returns true if no plan could be made for the service.
pub fn is_unplanned(service: &ServiceReport) -> bool {
    service.error.is_some() && service.actions.is_empty()
}

fn planned_step(action: &Action) -> String {
    let first = match action.pull {
        true if action.builds() => "build+",
        true => "pull+",
        false => "",
    };
    format!("{first}{}", action.verb())
}

fn table(
    report: &Report,
    is_shown: impl Fn(&Action) -> bool,
    action_column: impl Fn(&ServiceReport, &Action) -> String,
) -> Table {
    let mut table = Table::new(&["SERVICE", "COMPOSE SERVICE", "ACTION", "REASON", "DETAIL"]);
    for service in &report.services {
        let mut explained = Explained::default();
        for action in service.actions.iter().filter(|action| is_shown(action)) {
            table.row(&[
                service.name.as_str(),
                &action.compose_service,
                &action_column(service, action),
                action.reason.name(),
                &one_line(&for_reader(&explained.once(&action.compose_service, &action.detail))),
            ]);
        }
    }
    table
}

fn commit_line(out: &mut impl Write, report: &Report) -> io::Result<()> {
    let Some(commit) = &report.commit else { return Ok(()) };
    let [current, target] = [&commit.current, &commit.target].map(|id| short(id));
    if current == target {
        writeln!(out, "at commit {current}")
    } else {
        writeln!(out, "from commit {current} to {target}")
    }
}

/// Counts the changes that wait and the services without a plan, as the start of the last line.
fn left_undone(report: &Report) -> String {
    let mut parts = Vec::new();
    for reason in Reason::ALL.iter().filter(|reason| reason.is_pending()) {
        let actions = report.services.iter().flat_map(|service| &service.actions);
        if let count @ 1.. = actions.filter(|action| action.reason == *reason).count() {
            parts.push(format!("{count} {reason}"));
        }
    }
    if let count @ 1.. = report.services.iter().filter(|service| is_unplanned(service)).count() {
        parts.push(format!("no plan for {count} of {} services", report.services.len()));
    }
    if parts.is_empty() { String::new() } else { parts.join(", ") + "; " }
}

fn totals(report: &Report) -> String {
    let actions: Vec<&Action> =
        report.services.iter().flat_map(|service| &service.actions).collect();
    let count = |step: Step| actions.iter().filter(|action| action.verb() == step.name()).count();
    let [recreate, start, remove] = [Step::Recreate, Step::Start, Step::Remove].map(count);
    let mut line = format!("{recreate} recreate, {start} start, {remove} remove");
    if let count @ 1.. = actions.iter().filter(|action| action.only_stops()).count() {
        line.push_str(&format!(", {count} stop"));
    }
    if count(Step::Signal) > 0 {
        line.push_str(&format!(", {} signal", count(Step::Signal)));
    }
    let built =
        actions.iter().filter(|action| action.builds()).map(|action| &action.image.declared);
    if let count @ 1.. = built.collect::<BTreeSet<_>>().len() {
        line.push_str(&format!("; build {count}"));
    }
    if actions.iter().any(|action| action.pulls()) {
        let size = report.pull_bytes.map_or_else(|| "?".to_owned(), bytes);
        line.push_str(&format!("; pull {size}"));
        if let Some(free) = report.free_bytes {
            line.push_str(&format!(", free {}", bytes(free)));
        }
    }
    line + ". Nothing changed."
}

/// The detail that the reader of a report has already seen in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoggedDetail {
    /// Progress lines at most.
    Progress,
    /// Every step with its reason.
    Steps,
}

/// Writes the result of a sync as text.
///
/// # Errors
/// Fails if `out` cannot be written.
pub fn sync(
    out: &mut impl Write,
    report: &Report,
    logged: LoggedDetail,
    detail: Detail,
) -> io::Result<()> {
    let table = table(report, |action| needs_row(action, logged), attempted_step);
    if logged == LoggedDetail::Progress {
        commit_line(out, report)?;
    }
    if !table.is_empty() {
        write!(out, "{}", table.render(Screen::of_stdout().table_width()))?;
    }
    let is_well = |it: &&ServiceReport| {
        it.result == Some(Outcome::Ok)
            && it.unchecked_images().is_empty()
            && !it.actions.iter().any(is_news)
    };
    let n_well =
        Some(report.services.iter().filter(is_well).count()).filter(|n| detail.only_counts(*n));
    if let Some(count) = n_well {
        writeln!(out, "{count} services: ok (--verbose lists them)")?;
    }
    for service in report.services.iter().filter(|it| n_well.is_none() || !is_well(it)) {
        let result = service.result.map_or("not run", Outcome::name);
        let mut line = format!("{}: {result}", service.name);
        if service.result == Some(Outcome::Quarantined) && !service.tried.is_empty() {
            let names: Vec<&str> = service.tried.iter().map(|it| &*it.compose_service).collect();
            line += &format!(" in part; done without a failure: {}", names.join(", "));
        }
        match service.unchecked_images().len() {
            0 => {}
            1 => line += ", but 1 image is not followed",
            count => line += &format!(", but {count} images are not followed"),
        }
        write_line(out, &line)?;
        if service.needs_notes() || service.actions.iter().any(is_news) {
            for note in &service.notes {
                write_line(out, &format!("  -> {note}"))?;
            }
        }
    }
    Ok(())
}

/// Returns true if the table of a sync lists the action.
fn needs_row(action: &Action, logged: LoggedDetail) -> bool {
    let notable = is_news(action) || action.reason.is_kept_back_by_policy();
    notable && (logged == LoggedDetail::Progress || action.step == Step::Nothing)
}

/// The name of the step, negated if the run never attempted it.
fn attempted_step(service: &ServiceReport, action: &Action) -> String {
    let tried = service.tried.iter().any(|tried| tried.key() == action.key());
    let text = match action.step {
        _ if tried => action.verb(),
        Step::Nothing => action.step.name(),
        Step::Recreate => "not recreated",
        Step::Start => "not started",
        Step::Remove if action.only_stops() => "not stopped",
        Step::Remove => "not removed",
        Step::Signal => "not signalled",
    };
    text.to_owned()
}

/// Returns true if the action changes or adopts something, or if it cannot be carried out.
pub fn is_news(action: &Action) -> bool {
    action.step != Step::Nothing
        || action.reason == Reason::Adopted
        || action.reason.needs_operator()
}

/// Writes the problems by cause, each resolution once.
///
/// # Errors
/// Fails if `err` cannot be written.
pub fn problems(err: &mut impl Write, report: &Report, detail: Detail) -> io::Result<()> {
    let of_pass: Vec<Item<'_>> = report.problems.iter().map(|it| brief::item(None, it)).collect();
    write_groups(err, &of_pass, Detail::Full, |_| "renew".to_owned())?;
    let mut items = Vec::new();
    for service in &report.services {
        let all = service.error.iter().chain(&service.obstacles);
        for same in partition(all, |a, b| a.cause == b.cause && a.resolution == b.resolution) {
            let mut item = brief::item(Some(&service.name), same[0]);
            if !service.evidence.is_empty() {
                item.remedy = same[0].resolution_above_output(&service.name);
            }
            items.push(item);
        }
    }
    let stops_all = items.len() == report.services.len()
        && items.iter().all(|item| item.message == items[0].message);
    match stops_all {
        true => write_groups(err, &items, Detail::Full, subject)?,
        false => write_groups(err, &items, detail, |names| names.join(", "))?,
    }
    write_groups(err, &unasked(report), Detail::Full, subject)?;
    let quoted = Vec::from_iter(report.services.iter().filter(|it| !it.evidence.is_empty()));
    for service in &quoted {
        if quoted.len() > 1 {
            writeln!(err, "{}:", service.name)?;
        }
        for line in last_output::lines(&service.evidence, "  ") {
            writeln!(err, "{line}")?;
        }
    }
    Ok(())
}

/// The images whose tags could not be checked: one item for each service and cause.
fn unasked(report: &Report) -> Vec<Item<'_>> {
    let mut items = Vec::new();
    for service in &report.services {
        for same in partition(service.unchecked_images(), |a, b| a.1 == b.1) {
            let images: Vec<&str> = same.iter().map(|(image, _)| image.as_str()).collect();
            let (cause, failure) = (Cause::ImageUnknown.to_string(), &same[0].1);
            let message = format!("cannot ask for {}: {}", images.join(", "), failure.why);
            let (service, remedy) = (Some(service.name.as_str()), failure.resolution);
            items.push(Item { cause, service, message, remedy });
        }
    }
    items
}

/// Names the services that share a problem, or counts them.
pub fn subject(names: &[&str]) -> String {
    match names.len() {
        0..=SERVICES_LISTED_MAX => names.join(", "),
        count => format!("{count} services"),
    }
}

/// On a terminal, puts the times of a message into the local zone and completes its commands. A log
/// gets the words that the JSON document and the events have.
fn for_reader(message: &str) -> String {
    if !io::stderr().is_terminal() {
        return hints::for_host(message);
    }
    hints::with_config(&time::localize(message))
}

/// Writes a line, which a terminal gets wrapped between words.
fn write_line(out: &mut impl Write, line: &str) -> io::Result<()> {
    match io::stderr().is_terminal() {
        true => write!(out, "{}", Screen::unwrapped_in_pipes().say(&[line.to_owned()])),
        false => writeln!(out, "{}", one_line(&hints::for_host(line))),
    }
}

/// Writes problems by cause.
fn write_groups(
    err: &mut impl Write,
    items: &[Item<'_>],
    detail: Detail,
    name_services: fn(&[&str]) -> String,
) -> io::Result<()> {
    for group in by_cause(items, detail) {
        for Line { item_index, services: names } in &group.lines {
            let mut lines = untrusted_text::lines(&items[*item_index].message);
            write_line(
                err,
                &format!("{}: {}", name_services(names), lines.next().unwrap_or_default()),
            )?;
            for line in lines {
                write_line(err, &format!("    {line}"))?;
            }
        }
        if let Some(omitted) = group.omitted {
            write_line(err, &format!("    {}", omitted.line()))?;
        }
        let remedy = items[group.first_index].remedy;
        if !remedy.is_empty() {
            write_line(err, &format!("  -> {remedy}"))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Detail, plan, problems};
    use renew_base::problem::{Cause, Problem, ask_for_output, look_at_logs};
    use renew_core::decide::plan::{Action, ImagePair, Reason, Step};
    use renew_core::state::history::ContainerEvidence;
    use renew_reconcile::{Report, ServiceReport};

    fn stopped(names: &[&str]) -> Report {
        let problem = Problem::setup(Cause::GitFailed, "fatal: \u{1b}[31ma\n\n\tb\n", "mend it");
        let service = |name: &&str| ServiceReport::stopped(name, problem.clone());
        Report { services: names.iter().map(service).collect(), ..Report::default() }
    }

    #[test]
    fn a_problem_of_all_services_is_printed_once() {
        for (names, subject) in [
            (["a"].as_slice(), "a"),
            (&["a", "b"], "a, b"),
            (&["a", "b", "c", "d", "e"], "5 services"),
        ] {
            let mut output = Vec::new();
            problems(&mut output, &stopped(names), Detail::Brief).unwrap();
            let expected = format!("{subject}: fatal: \\u{{1b}}[31ma\n     b\n  -> mend it\n");
            assert_eq!(String::from_utf8(output).unwrap(), expected);
        }
    }

    #[test]
    fn no_advice_leads_to_output_that_is_quoted() {
        for (evidence, advice, is_shown) in [
            (vec![], ask_for_output("a"), true),
            (vec![ContainerEvidence::default()], ask_for_output("a"), false),
            (vec![ContainerEvidence::default()], look_at_logs("web"), true),
        ] {
            let problem = Problem::engine(Cause::Exited, "exited", format!("mend it; {advice}"));
            let services = vec![ServiceReport { evidence, ..ServiceReport::stopped("a", problem) }];
            let mut output = Vec::new();
            problems(&mut output, &Report { services, ..Report::default() }, Detail::Brief)
                .unwrap();
            let output = String::from_utf8(output).unwrap();
            assert!(output.contains("-> mend it"), "{output}");
            assert_eq!(output.contains(&advice), is_shown, "{output}");
        }
    }

    #[test]
    fn no_plan_is_not_shown_as_an_empty_one() {
        let mut output = Vec::new();
        plan(&mut output, &stopped(&["a"]), Detail::Brief).unwrap();
        assert!(output.is_empty());
    }

    /// Sixty stacks of which one changes, and the others have all that can be said about them.
    fn sixty() -> Report {
        let service = |n: usize| {
            let name = format!("app{n:02}");
            let action = |compose_service: &str, step, reason, detail: &str| Action {
                project: name.clone(),
                compose_service: compose_service.to_owned(),
                step,
                pull: false,
                reason,
                detail: detail.to_owned(),
                gist: Default::default(),
                image: ImagePair::default(),
                containers: Vec::new(),
            };
            let blocked = |key: &str, why| Action {
                gist: renew_core::decide::plan::Gist::Obstacle(key.to_owned()),
                ..action("web", Step::Nothing, Reason::Blocked, &format!("{key}: {why}"))
            };
            let mut report = ServiceReport::new(&name);
            report.actions.push(action("db", Step::Nothing, Reason::Settled, ""));
            report.actions.push(match n {
                0..20 => blocked("network_missing", "no lan"),
                20 => blocked("port_taken", "80"),
                21..40 => action("web", Step::Nothing, Reason::Unknown, "cannot ask"),
                59 => action("web", Step::Recreate, Reason::Image, "another image"),
                _ => action("web", Step::Nothing, Reason::Completed, "exited with code 0"),
            });
            let unset = format!("{name}: nothing sets V{n}");
            report.warn(Problem::setup(Cause::UnsetVariable, unset, "set them"));
            report.notes.push(format!("{name}.conf was edited"));
            report
        };
        let mut services: Vec<ServiceReport> = (0..60).map(service).collect();
        services.extend(stopped(&["broken"]).services);
        Report { services, ..Report::default() }
    }

    #[test]
    fn a_plan_of_sixty_stacks_shows_the_change_and_counts_the_rest() {
        let text = |detail| {
            let mut output = Vec::new();
            plan(&mut output, &sixty(), detail).unwrap();
            String::from_utf8(output).unwrap()
        };
        let flat = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        let brief = text(Detail::Brief);
        assert!(brief.lines().count() <= 40, "{brief}");
        for part in [
            "app59 web recreate image",
            "app20 web none blocked port_taken",
            "60 settled; 19 completed; 19 more blocked (network_missing) in app01, app02",
            "note: app00: nothing sets V0 (unset_variable) and 59 more like it",
            "-> set them note: app59.conf was edited",
            "52 more notes",
            "21 blocked, no plan for 1 of 61 services; 1 recreate, 0 start, 0 remove.",
        ] {
            assert!(flat(&brief).contains(part), "{part} is not in\n{brief}");
        }
        let full = flat(&text(Detail::Full));
        for (part, count) in [(" db none ", 60), ("nothing sets", 60), ("edited", 60), ("->", 1)] {
            assert_eq!(full.matches(part).count(), count, "{part} in {full}");
        }
    }
}
