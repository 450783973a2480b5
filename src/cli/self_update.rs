//! `renew self-update`, and the part that other commands have in an update.

use std::time::Duration;

use semver::Version;
use serde_json::json;

use super::common::audit::Actor;
use super::common::command::{Args, Command, Flag, JSON, Operands, Task, Usage};
use super::common::signals::Signals;
use super::common::{audit, load};
use super::printing::output::EXIT_SETUP;
use super::printing::{logging, output};
use crate::update::process::Package;
use crate::update::trial::{self, TrialEvidence};
use crate::update::{Updater, poller, start, versions};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::exec::Cancel;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::{Config, ConfigFile, last_good};
use renew_core::state::history::StoredProblem;
use renew_core::state::self_update::slot_dir::SlotDir;
use renew_core::state::self_update::slots::Slots;
use renew_reconcile::{Outcome, Report};

/// The `self-update` command.
pub(super) const COMMAND: Command = Command {
    name: "self-update",
    summary: "put a newer renew on trial, or go back to the one before",
    task: Task::SetUp,
    help: HELP,
    options: &[CHECK, TO, BACK, JSON],
    operands: Operands::None,
    run,
};

const CHECK: Flag = Flag::switch("--check", "only say whether there is a newer version");
const TO: Flag = Flag::with_value(
    "--to",
    "VERSION",
    "a version like 1.2.3",
    "install this version; it may be lower, but not below the package",
);
const BACK: Flag = Flag::switch("--back", "return to the version before, and mark this one bad");

const HELP: &str = "Usage: renew [--config PATH] self-update [--check | --to VERSION | --back]
                                         [--json]

Installs the highest version of `self_update.source` beside the package, now:
it waits for no splay and no window, but it needs the lease. The version goes
on trial at the next `renew run` or `renew sync`; a supervised daemon restarts
by itself. If the trial fails, the version before returns. `renew status` shows
the progress. See docs/self-update.md.

{options}

Exit codes: 0, also if there is nothing newer; 1 if the update is not possible.

Examples:
  renew self-update --check
  renew self-update --to 1.4.2
";

/// Time for which a command waits for the poller of a daemon.
const LOCK_PATIENCE: Duration = Duration::from_secs(30);

/// The result of a command.
struct Answer {
    result: &'static str,
    version: Version,
    message: String,
}

impl Answer {
    fn new(result: &'static str, version: Version, predicate: &str) -> Answer {
        Answer { result, message: format!("renew {version} {predicate}"), version }
    }
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    if [CHECK, TO, BACK].into_iter().filter(|flag| args.has(*flag)).count() > 1 {
        return Err("self-update takes only one of --check, --to and --back".to_owned());
    }
    let to = args.value(TO).map(|text| {
        let tag = format!("v{}", text.strip_prefix('v').unwrap_or(&text));
        versions::of_tag(&tag).ok_or("--to needs a version like 1.2.3")
    });
    let to = to.transpose()?;
    if let Err(problem) = Updater::refuse_container() {
        return Ok(print(Err(vec![problem]), args));
    }
    let answer = match to {
        _ if args.has(BACK) => load::require(file).and_then(|file| back(file).map_err(|e| vec![e])),
        _ if args.has(CHECK) => with_updater(file, check),
        to => with_updater(file, |updater| update(updater, to)),
    };
    Ok(print(answer, args))
}

/// `renew retry --self`: allows bad versions again.
pub fn retry(file: Option<&ConfigFile>, args: &Args) -> u8 {
    print(with_updater(file, |updater| forgive(updater, Actor::Local)), args)
}

/// The same for an operator of the fleet. Returns the effect in words.
pub fn retry_remote(config: &Config, cancel: &Cancel, actor: Actor<'_>) -> Result<String, Problem> {
    Ok(forgive(&Updater::new(config, &SystemClock::default(), cancel), actor)?.message)
}

fn forgive(updater: &Updater<'_>, actor: Actor<'_>) -> Result<Answer, Problem> {
    updater.dir.change(Slots::forgive)?;
    actor.record(updater.config, "retry", None, "of renew itself");
    let version = Updater::in_use(&updater.dir.load()?);
    Ok(Answer::new("allowed", version, "is in use, and no version is marked bad any more"))
}

/// Judges a sync that ran on trial, and polls on a host without a daemon.
pub fn after_sync(config: &Config, report: &Report, signals: &Signals) {
    let clock = SystemClock::default();
    let updater = Updater::new(config, &clock, signals.stop.cancel());
    if !config.self_update.enabled && !updater.dir.is_trusted() {
        return;
    }
    let mut evidence = TrialEvidence::default();
    if report.problems.iter().any(|problem| problem.cause == Cause::Config) {
        evidence.fault = Some("it does not load the configuration".to_owned());
    }
    for service in config.here().map(|service| service.name.as_str()) {
        let own = report.services.iter().find(|entry| entry.name == service);
        let error = own.and_then(|own| own.error.as_ref()).or(report.problems.first());
        // A pass that could not begin has failed for all services.
        if own.is_some() || report.services.is_empty() && error.is_some() {
            let result = own.and_then(|own| own.result).unwrap_or(Outcome::Failed);
            evidence.add_run(service, result, error.map(|error| error.cause.clone()));
        }
    }
    let mut done = trial::judge_sync(&updater, &evidence);
    if !signals.stop.is_asked() && !updater.has_daemon() {
        done = done.and_then(|()| poller::poll(&updater));
    }
    if let Some(problem) = done.err().filter(|problem| problem.cause != Cause::Busy) {
        log::warn!("self-update: {problem}");
    }
}

/// Ends the trial at once if this process is on it. It has no configuration to work from.
pub fn give_up(file: &ConfigFile) {
    let dir = SlotDir::at(&last_good::find_state_dir(&file.path));
    if let Some(trial) = trial::own(&dir.load().unwrap_or_default())
        && let Err(problem) = start::reject(&dir, &trial.binary, "it rejects the configuration")
    {
        log::warn!("self-update: {problem}");
    }
}

/// Gives the try back if this process is on trial and a person has just mistyped its command. Only
/// a terminal shows that: a version that rejects the line of a unit or a crontab has to go.
pub fn excuse_mistake(file: &ConfigFile) {
    let dir = SlotDir::at(&last_good::find_state_dir(&file.path));
    if logging::has_terminal()
        && let Some(trial) = trial::own(&dir.load().unwrap_or_default())
    {
        // At worst the try stays spent.
        let _ = trial::refund(&dir, Duration::from_secs(trial.spent_s));
    }
}

fn check(updater: &Updater<'_>) -> Result<Answer, Problem> {
    let slots = updater.dir.load()?;
    let in_use = Updater::in_use(&slots);
    let Some(version) = updater.find_newer()? else {
        return Ok(Answer::new("current", in_use, "is up to date"));
    };
    Ok(match Updater::check_allowed(&slots, &version) {
        Ok(()) => Answer::new("available", version, &format!("is available; this is {in_use}")),
        Err(problem) => Answer { result: "blocked", version, message: problem.to_string() },
    })
}

fn update(updater: &Updater<'_>, to: Option<Version>) -> Result<Answer, Problem> {
    let wanted = if to.is_some() { to.clone() } else { updater.find_newer()? };
    let lock = updater.dir.lock_updates(LOCK_PATIENCE)?;
    let (slots, package) = (updater.dir.load()?, Package::find().version);
    let version = wanted.unwrap_or_else(|| Updater::in_use(&slots));
    Updater::check_allowed(&slots, &version)?;
    if version == Updater::in_use(&slots) {
        let predicate = if to.is_some() { "is in use already" } else { "is up to date" };
        return Ok(Answer::new("current", version, predicate));
    }
    if version < package {
        let message = format!("the package is renew {package}, and wins over a lower version");
        let resolution = format!("install the package of {version} instead");
        return Err(Problem::setup(Cause::NoRelease, message, resolution));
    }
    audit::record_for(updater.config, "self-update", None, &format!("to {version}"));
    if version == package {
        updater.dir.change(|slots| while slots.step_back(updater.clock.now()) {})?;
        return Ok(Answer::new("returned", version, "is in use again"));
    }
    if to.is_some() {
        updater.check_tag(&version)?;
    }
    let installed = poller::install(updater, &lock, &version);
    if let Some(problem) = installed.as_ref().err().filter(|e| e.cause == Cause::UpdateSignature) {
        updater.dir.change(|slots| slots.search.error = Some(problem.into()))?;
    }
    installed.and(updater.settle(&lock))?;
    Ok(Answer::new("installed", version, "is installed, and goes on trial at the next start"))
}

/// Runs in the package and needs no configuration, since a slot or the file may be the problem.
fn back(file: &ConfigFile) -> Result<Answer, Problem> {
    let dir = SlotDir::at(&last_good::find_state_dir(&file.path));
    let now = SystemClock::default().now();
    if dir.load()? == Slots::default() || !dir.change(|slots| slots.step_back(now))? {
        let message = "renew runs from its package, so there is no version to go back to";
        return Err(Problem::setup(Cause::BackAlready, message, "install another package"));
    }
    let version = Updater::in_use(&dir.load()?);
    if let Ok(usable) = load::load(Some(file)) {
        audit::record_for(&usable.config, "self-update", None, &format!("back to {version}"));
    }
    Ok(Answer::new("returned", version, "is in use again"))
}

fn with_updater(
    file: Option<&ConfigFile>,
    work: impl FnOnce(&Updater<'_>) -> Result<Answer, Problem>,
) -> Result<Answer, Vec<Problem>> {
    let (usable, clock, signals) = (load::load(file)?, SystemClock::default(), Signals::listen());
    work(&Updater::new(&usable.config, &clock, signals.stop.cancel()))
        .map_err(|problem| usable.errors_and(problem))
}

fn print(answer: Result<Answer, Vec<Problem>>, args: &Args) -> u8 {
    match answer {
        _ if !args.has(JSON) => output::print_result(answer.map(|answer| answer.message + "\n")),
        Ok(Answer { result, version, message }) => {
            let document =
                json!({ "result": result, "version": version, "message": message, "errors": [] });
            output::print_json(&document, 0)
        }
        Err(problems) => {
            let errors: Vec<StoredProblem> = problems.iter().map(StoredProblem::from).collect();
            output::print_json(&json!({ "result": "failed", "errors": errors }), EXIT_SETUP)
        }
    }
}
