//! `renew doctor`: checks the host and prints a line for each finding. Repairs nothing.

use serde::Serialize;

use super::clients::{clients, default_clients};
use super::command::{Args, Command, JSON, Operands, Usage};
use super::screen::{Screen, Tone};
use super::signals::Signals;
use super::{load, output};
use crate::config::{ConfigFile, risks};
use crate::doctor::{self, Finding, Severity};
use crate::reconcile;
use crate::sys::clock::SystemClock;

/// The `doctor` command.
pub(super) const COMMAND: Command = Command {
    name: "doctor",
    summary: "check this host, and say how to fix what is wrong",
    help: HELP,
    options: &[JSON],
    operands: Operands::None,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] doctor [--json]

Checks what renew needs: git, the engine, compose, the working tree and its
remote, each stack, the state directory, free space, env files, peers, the
clock and the unit. Also looks for what would work against it: other updaters,
an old timer, override files that renew.json does not list. Each line is ok,
warn or fail; the last two come with a way to fix it. Changes nothing.

Run it as the user that renew runs as.

{options}

Exit codes: 0, also with warnings; 1 if a check fails.

Example:
  sudo renew doctor
";

#[derive(Serialize)]
struct Document<'f> {
    ok: bool,
    checks: Vec<Check<'f>>,
}

#[derive(Serialize)]
struct Check<'f> {
    name: &'f str,
    service: Option<&'f str>,
    status: &'f str,
    reason: Option<&'f str>,
    message: &'f str,
    resolution: Option<&'f str>,
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let signals = Signals::listen();
    let mut findings = Vec::new();
    examine(file, &signals, &mut |finding| {
        if !args.has(JSON) {
            // The summary fails in the same way, and sets the exit code.
            output::print_text(&text(&finding), Vec::new());
        }
        findings.push(finding);
    });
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
    Ok(output::print_text(&format!("\n{ok} ok, {warn} warn, {fail} fail\n"), Vec::new()).max(code))
}

fn examine(file: Option<&ConfigFile>, signals: &Signals, report: &mut dyn FnMut(Finding)) {
    let (config, errors) = match load::load(file) {
        Ok(usable) => (Some(usable.config), usable.file_errors),
        Err(errors) => (None, errors),
    };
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
    let (clock, stop) = (SystemClock::default(), signals.stop.clone());
    let clients = match &config {
        Some(config) => clients(&clock, config, stop),
        None => default_clients(&clock, stop),
    };
    let config = config.map(|config| reconcile::with_incoming_folders(&clients, config));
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

fn text(finding: &Finding) -> String {
    let lead = format!("{:<5} {:<10} ", finding.severity.name(), finding.check);
    let service = finding.service.as_ref().map(|name| format!("{name}: ")).unwrap_or_default();
    let (screen, message) = (Screen::of_stdout(), service + &finding.message);
    let Some((cause, resolution)) = &finding.remedy else { return screen.item(&lead, &message) };
    let tone = if finding.severity == Severity::Fail { Tone::Bad } else { Tone::Waiting };
    let arrow = format!("{:>1$}", "-> ", lead.len());
    screen.paint(&screen.item(&lead, &format!("{message} ({cause})")), tone)
        + &screen.item(&arrow, resolution)
}
