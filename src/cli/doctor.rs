//! `renew doctor`: checks the host and prints its findings by cause. Repairs nothing.

use std::path::Path;

use serde::Serialize;

use super::common::clients::{clients, default_clients};
use super::common::command::{Args, Command, JSON, Operands, Task, Usage, VERBOSE};
use super::common::load;
use super::common::signals::Signals;
use super::printing::diagnostics::HOW_TO_SILENCE;
use super::printing::group::{Detail, Item, Line, by_cause};
use super::printing::output;
use super::printing::screen::{Screen, Tone};
use crate::doctor::{self, Finding, Severity};
use renew_base::sys::time::clock::SystemClock;
use renew_core::config::checks::risks;
use renew_core::config::value::warning;
use renew_core::config::{ConfigFile, SYSTEM_FILE};

/// The `doctor` command.
pub(super) const COMMAND: Command = Command {
    name: "doctor",
    summary: "check this host, and say how to fix what is wrong",
    task: Task::SetUp,
    help: HELP,
    options: &[JSON, VERBOSE],
    operands: Operands::None,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] doctor [--json] [--verbose]

Checks what renew needs: git, the engine, compose, the working tree and its
remote, each stack with its external networks and volumes, the state directory,
free space, env files, peers, the clock, the unit and the registries. Also looks
for what would work against it: other updaters, an old timer, override files
that renew.json does not list. Each line is ok, warn or fail; the last two come
with a way to fix it. Changes nothing.

Run it as the user that renew runs as. On the machine of an operator of
`renew push`, it checks git, the fleet's files and every host.

{options}

Exit codes: 0, also with warnings; 1 if a check fails.

Example:
  sudo renew doctor
";

#[derive(Serialize)]
struct Document<'f> {
    /// False if a check fails.
    ok: bool,
    /// The findings.
    checks: Vec<Check<'f>>,
}

#[derive(Serialize)]
struct Check<'f> {
    /// The [check](reference/doctor.md). A name can occur several times.
    name: &'f str,
    /// The service; `None` for the host as a whole.
    service: Option<&'f str>,
    /// `ok`, `warn` or `fail`.
    status: &'f str,
    /// The key of the [error](errors.md); `None` if all is well.
    reason: Option<&'f str>,
    /// What was found.
    message: &'f str,
    /// What to do; `None` if all is well.
    resolution: Option<&'f str>,
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let signals = Signals::listen();
    let (mut findings, mut printed) = (Vec::new(), 0);
    let mut print_new = |findings: &[Finding]| {
        if !args.has(JSON) {
            // The summary fails in the same way, and sets the exit code.
            output::print_text(&text(&findings[printed..], Detail::from(args)), Vec::new());
        }
        printed = findings.len();
    };
    examine(file, &signals, &mut |finding| {
        // Any other finding waits for those that are like it.
        let stands_alone = finding.severity == Severity::Ok && finding.service.is_none();
        findings.push(finding);
        if stands_alone {
            print_new(&findings);
        }
    });
    print_new(&findings);
    if let Some(code) = signals.exit_code() {
        return Ok(code);
    }
    let [ok, warn, fail] = [Severity::Ok, Severity::Warn, Severity::Fail]
        .map(|severity| findings.iter().filter(|one| one.severity == severity).count());
    let code = u8::from(fail > 0);
    if args.has(JSON) {
        let document = Document { ok: fail == 0, checks: findings.iter().map(json).collect() };
        return Ok(output::print_json(&document, code));
    }
    let advice = match findings.iter().any(can_be_silenced) {
        true => format!("{HOW_TO_SILENCE}\n"),
        false => String::new(),
    };
    let summary = format!("\n{advice}{ok} ok, {warn} warn, {fail} fail\n");
    Ok(output::print_text(&summary, Vec::new()).max(code))
}

fn can_be_silenced(finding: &Finding) -> bool {
    finding.severity == Severity::Warn && json(finding).reason.is_some_and(warning::can_be_silenced)
}

fn examine(file: Option<&ConfigFile>, signals: &Signals, report: &mut dyn FnMut(Finding)) {
    let (config, errors) = match load::load(file) {
        Ok(usable) => (Some(usable.config), usable.file_errors),
        Err(errors) => (None, errors),
    };
    let (clock, stop) = (SystemClock::default(), signals.stop.clone());
    // A file that was named, or that is the system's, belongs to a host.
    let is_of_host = file.is_some_and(|file| {
        config.is_none() || file.is_named || file.path == Path::new(SYSTEM_FILE)
    });
    if !is_of_host && doctor::is_operators_machine(config.as_ref()) {
        return doctor::examine_operator(&default_clients(&clock, stop))
            .into_iter()
            .for_each(report);
    }
    if let (Some(config), []) = (&config, errors.as_slice()) {
        let risks = risks::list(config).into_iter().map(|(_, risk)| risk).collect();
        let loads = format!("{} loads", config.path.display());
        Finding::warnings("config", risks, &loads).into_iter().for_each(&mut *report);
    }
    for mut problem in errors {
        if problem.resolution.is_empty() {
            problem.resolution = "correct the file, and run `renew validate`".to_owned();
        }
        report(Finding::fail("config", problem));
    }
    let clients = match &config {
        Some(config) => clients(&clock, config, stop),
        None => default_clients(&clock, stop),
    };
    let config = config.map(|config| renew_reconcile::with_incoming_folders(&clients, config));
    doctor::examine(&clients, config.as_ref(), report);
}

fn json(finding: &Finding) -> Check<'_> {
    Check {
        name: finding.check,
        service: finding.service.as_deref(),
        status: finding.severity.name(),
        reason: finding.remedy.as_ref().map(|(cause, _)| cause.key()),
        message: &finding.message,
        resolution: finding.remedy.as_ref().map(|(_, resolution)| resolution.as_str()),
    }
}

fn item(finding: &Finding) -> Item<'_> {
    let Check { name, service, status, reason, message, resolution } = json(finding);
    Item {
        cause: format!("{status} {name} {}", reason.unwrap_or_default()),
        service,
        message: reason.map_or_else(|| message.to_owned(), |key| format!("{message} ({key})")),
        remedy: resolution.unwrap_or_default(),
    }
}

fn text(findings: &[Finding], detail: Detail) -> String {
    let items: Vec<Item<'_>> = findings.iter().map(item).collect();
    let (screen, mut text) = (Screen::of_stdout(), String::new());
    for group in by_cause(&items, detail) {
        let Finding { severity, check, remedy, .. } = &findings[group.first_index];
        let lead = format!("{:<5} {check:<10} ", severity.name());
        let behind = |mark: &str, line: &str| screen.item(&format!("{mark:>0$}", lead.len()), line);
        let mut lines = String::new();
        for Line { item_index, services: names } in &group.lines {
            let colon = if names.is_empty() { "" } else { ": " };
            lines += &screen
                .item(&lead, &format!("{}{colon}{}", names.join(", "), items[*item_index].message));
        }
        let Some((_, resolution)) = remedy else {
            text += &lines;
            text.extend(
                group
                    .omitted
                    .map(|omitted| behind("", &format!("and {} more like it", omitted.count))),
            );
            continue;
        };
        text += &screen
            .paint(&lines, if *severity == Severity::Fail { Tone::Bad } else { Tone::Waiting });
        text.extend(group.omitted.map(|omitted| behind("", &omitted.line())));
        text += &behind("-> ", resolution);
    }
    text
}
