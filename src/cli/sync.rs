//! `renew sync`: runs one pass, or plans it, and prints the report as text or JSON.

use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::sync::Arc;

use super::common::clients::clients;
use super::common::command::{Args, Command, Flag, JSON, Operands, SERVICE, Task, VERBOSE};
use super::common::load::{UsableConfig, problems_of};
use super::common::signals::Signals;
use super::common::{load, notices, splay, starter};
use super::printing::group::Detail;
use super::printing::output::{EXIT_SETUP, exit_after, print_json, print_text};
use super::printing::quiet::{Audience, SyncOutput, choose_output, has_news};
use super::printing::{diagnostics, logging, progress, render};
use super::self_update;
use renew_base::problem::{Problem, Trouble};
use renew_base::sys;
use renew_base::sys::container;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_clients::connections::{Clients, Urgency};
use renew_core::config::{self, Config, ConfigFile, LoadResult, Loaded, Service};
use renew_core::decide::plan::Step;
use renew_core::events::{self, Event};
use renew_core::state::StateDir;
use renew_core::state::runs::last_run::Runner;
use renew_reconcile::{PassRequest, Report, Restart, Synced, jobs};
use renew_stacks::source::target::incoming_config;

/// The `sync` command.
pub(super) const COMMAND: Command = Command {
    name: "sync",
    summary: "bring the stacks in step with the repository, once",
    task: Task::Everyday,
    help: HELP,
    options: &[
        SERVICE,
        DRY_RUN,
        NOW,
        WAIT,
        JSON,
        VERBOSE.described("list every service; with --dry-run, everything"),
    ],
    operands: Operands::Services,
    run: |file, args| Ok(run(file, &SyncArgs::from(args), &Signals::listen())),
};

const DRY_RUN: Flag =
    Flag::switch("--dry-run", "show what would be done, change nothing (as `renew plan`)");

const WAIT: Flag =
    Flag::switch("--wait", "wait for another run of a service to end, instead of skipping it");

/// Acts past windows and back-offs.
pub const NOW: Flag = Flag::switch(
    "--now",
    "wait for no window, back-off or image_min_age, and stop a job that is in the way; a pause, a hold, a quarantine and the health of other hosts still count",
);

const HELP: &str = "Usage: renew [--config PATH] sync [NAME]... [--dry-run] [--now] [--wait]
                                  [--json] [--verbose]

Brings the stacks in step with the repository, once: fetches, compares what
runs with what git declares, and changes only what differs. All other
containers are left alone. Then it starts the jobs that are due, and judges
those that have ended. Run it from cron or a systemd timer.

{options}

Without a terminal it prints nothing when there was nothing to do. On a
terminal, and beside the daemon in its container, it always answers, and does
not wait for the back-off of a pull or a start that failed before.

Exit codes:
  0    every service is now as declared, or its changes are pending on
       purpose: because of a window, a pause, a hold or another run
  1    a problem with the configuration, git, an env file or a compose file
  2    the engine or compose failed, or a change failed verification, also
       when it was rolled back and while it is quarantined
  3    refused: the change would not be safe now
  130, 143   interrupted by INT or TERM; a change that has begun is finished
             first (75 s at most), a second signal ends it too

Examples:
  renew sync
  renew sync shop --json
  */3 * * * * root renew --config /etc/renew/renew.json sync
";

/// Exit code of `plan --exit-code` if something would change.
const EXIT_CHANGES: u8 = 2;
/// Exit code for a failure of the engine or compose.
pub const EXIT_ENGINE: u8 = 2;
/// Exit code for a refused change.
pub const EXIT_REFUSED: u8 = 3;

/// The arguments of `sync` and `plan`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct SyncArgs {
    /// The selected services; empty for all.
    pub services: Vec<String>,
    /// Print the plan and change nothing.
    pub dry_run: bool,
    /// Print one JSON document.
    pub json: bool,
    /// The length of a plan.
    pub detail: Detail,
    /// Act past windows and back-offs.
    pub now: bool,
    /// Wait for other runs.
    pub wait: bool,
    /// Report by the exit code whether something would change.
    pub exit_code: bool,
    /// Report known problems again even without a terminal, because an operator caused this sync.
    pub attended: bool,
    /// The starter that `renew status` names; by default that of this process.
    pub runner: Option<Runner>,
    /// The command that the history names as the trigger, if it is not `sync`.
    pub trigger: Option<&'static str>,
}

impl From<&Args> for SyncArgs {
    fn from(args: &Args) -> SyncArgs {
        SyncArgs {
            services: args.services(),
            dry_run: args.has(DRY_RUN),
            now: args.has(NOW),
            wait: args.has(WAIT),
            json: args.has(JSON),
            detail: Detail::from(args),
            ..SyncArgs::default()
        }
    }
}

/// Runs the command and returns the exit code.
pub fn run(config_file: Option<&ConfigFile>, args: &SyncArgs, signals: &Signals) -> u8 {
    let passed = load::require(config_file).and_then(|file| pass(file, args, signals));
    let code = match &passed {
        Ok(result) if args.dry_run => plan_code(&result.report, args),
        Ok(result) => exit_code(&result.report),
        Err(_) => EXIT_SETUP,
    };
    let result = passed.unwrap_or_else(|problems| PassReport {
        report: Report { problems, ..Report::default() },
        config: None,
    });
    let state_dir = match &result.config {
        Some(config) => Some(config.state_dir.clone()),
        None => config_file.map(|file| config::last_good::find_state_dir(&file.path)),
    };
    let code = signals.exit_code().unwrap_or(code);
    let code = print(&result.report, result.config.as_ref(), state_dir.as_deref(), code, args);
    // An operator's `rollback` or `retry` is no time for an update.
    if let Some(config) = result.config.as_ref().filter(|_| !args.dry_run && !args.attended) {
        self_update::after_sync(config, &result.report, signals);
    }
    if let Some(config) = result.config.as_ref().filter(|_| !args.dry_run) {
        notices::catch_up(config);
    }
    code
}

/// Reports the problems that prevent a sync, and returns the exit code.
pub fn refuse(problems: Vec<Problem>, args: &SyncArgs) -> u8 {
    if !args.json {
        return print_text("", problems);
    }
    print_json(&render::document(&Report { problems, ..Report::default() }, EXIT_SETUP), EXIT_SETUP)
}

/// Returns the plan of a sync without printing it; `None` if there is no configuration.
pub fn preview(file: Option<&ConfigFile>, args: &SyncArgs, signals: &Signals) -> Option<Report> {
    let args = SyncArgs { dry_run: true, services: args.services.clone(), ..*args };
    Some(pass(file?, &args, signals).ok()?.report)
}

/// The report of a pass, and the configuration that it ended with.
pub struct PassReport {
    /// The report.
    pub report: Report,
    config: Option<Config>,
}

/// The report of a pass, or the problems that prevented the pass.
type PassResult = Result<PassReport, Vec<Problem>>;

/// Makes the pass of a sync or a plan, and prints nothing.
pub(super) fn pass(file: &ConfigFile, args: &SyncArgs, signals: &Signals) -> PassResult {
    let load = || load_config(file, args).inspect_err(|_| self_update::give_up(file));
    let mut first = load()?;
    if !(args.dry_run || args.now || args.attended)
        && let Some(delay) = splay::delay(&first.config)
    {
        let healed = splay::heal(pass_request(&first.config, args, Restart::Done), signals);
        if let Some(report) = healed.filter(|_| !args.json) {
            let config = &first.config;
            print(&report, Some(config), Some(&config.state_dir), exit_code(&report), args);
        }
        signals.sleep(delay);
        first = load()?;
    }
    sys::disk::temp::sweep_shared();
    let clock = SystemClock::default();
    let mut clients = clients(&clock, &first.config, signals.stop.clone());
    clients.trigger = args.trigger.unwrap_or(clients.trigger);
    let is_asked_for = args.now || args.attended || logging::is_typed();
    clients.urgency = Urgency {
        asked_at: is_asked_for.then(|| clock.now()),
        ignores_windows: args.now,
        awaits_other_runs: args.wait,
    };
    match args.dry_run {
        true => plan(&clients, first, args),
        false => {
            let state = StateDir::at(&first.config.state_dir);
            let passed = progress::around(&state, || sync(&clients, first, file, args));
            // This comes last, so that a change which has waited goes first. It needs no forge.
            if let Ok(PassReport { config: Some(config), .. }) = &passed
                && !container::is_helper()
            {
                jobs::tend_all(&clients, config, &load::selected(config, &args.services));
            }
            passed.inspect_err(|_| self_update::excuse_mistake(file))
        }
    }
}

/// Completes a report by putting the errors of the configuration file first.
fn finish(usable: UsableConfig, mut report: Report, args: &SyncArgs) -> PassReport {
    if shows_warnings(args) {
        warn_of_other_hosts(&usable.config, args);
    }
    // The helper may be older than the file, so the daemon judges that.
    if !args.dry_run && !container::is_helper() {
        let event = Event::Config(&usable.file_errors);
        events::publish(&usable.config, SystemClock::default().now(), None, event);
    }
    if !args.dry_run {
        let by = args.runner.unwrap_or_else(starter::of_this_process);
        for service in &report.services {
            starter::note_run(&usable.config.state_dir, &service.name, by);
        }
    }
    report.problems.splice(0..0, usable.file_errors);
    PassReport { report, config: Some(usable.config) }
}

/// Loads the configuration or its last good copy, and applies its log format. Except in a dry run,
/// a file that loads becomes the last good copy.
pub fn load_config(file: &ConfigFile, args: &SyncArgs) -> Result<UsableConfig, Vec<Problem>> {
    let result = config::load_or_last_good(file);
    match &result {
        LoadResult::Good(loaded) => {
            if !args.dry_run {
                keep_last_good(&loaded.config, &file.path, &loaded.text);
            }
            logging::format(loaded.config.log_format);
            warn(loaded, args);
        }
        LoadResult::LastGood { loaded, .. } => {
            logging::format(loaded.config.log_format);
            if shows_warnings(args) {
                let path = file.path.display();
                log::warn!("{path} does not load: working from a copy of the last one that did");
            }
        }
        LoadResult::Bad(_) => {}
    }
    UsableConfig::new(result)
}

/// Stores the text of the configuration as the last good copy. Does nothing without a repository,
/// since that could create a mistyped `repo.dir`. The pass itself reports a state directory that is
/// unwritable or insecure. While renew's container is updated, only the helper keeps the copy, so that
/// the old version can load it.
pub fn keep_last_good(config: &Config, path: &Path, text: &str) {
    if config.repo.dir.ancestors().any(|dir| dir.join(".git").exists())
        && !renew_reconcile::may_roll_back(&StateDir::at(&config.state_dir))
        && StateDir::at(&config.state_dir).check().is_ok()
        && let Err(cause) = config::last_good::store(&config.state_dir, path, text)
    {
        log::debug!("cannot keep a copy of {}: {cause}", path.display());
    }
}

/// Returns true if warnings are shown. Cron would mail the same warning after every run.
fn shows_warnings(args: &SyncArgs) -> bool {
    args.dry_run || io::stderr().is_terminal()
}

/// Only a plan is cut short: a sync cannot be repeated to see the rest.
fn detail(args: &SyncArgs) -> Detail {
    if args.dry_run { args.detail } else { Detail::Full }
}

fn warn(loaded: &Loaded, args: &SyncArgs) {
    if shows_warnings(args) {
        diagnostics::log_warnings(&loaded.warnings, detail(args));
    }
}

/// Warns if selected services are left out because they belong to other hosts.
fn warn_of_other_hosts(config: &Config, args: &SyncArgs) {
    let host = sys::env::hostname();
    let here = |service: &Service| service.runs_on(std::slice::from_ref(&host));
    if args.services.is_empty() && !config.services.iter().any(here) {
        log::warn!("no service of {} is for this host ({host})", config.path.display());
    }
    for name in &args.services {
        if config.service(name).is_some_and(|service| !here(service)) {
            log::warn!("{name} is not for this host ({host}): see its `hosts`");
        }
    }
}

/// Syncs, and starts over once if the fetch brings a new configuration or other stack folders.
pub fn sync(
    clients: &Clients<'_>,
    first: UsableConfig,
    file: &ConfigFile,
    args: &SyncArgs,
) -> PassResult {
    let missing = unknown(&first.config, args);
    if let Some(problem) = &missing
        && !fetch_brings_services(clients, &first.config, args)
    {
        return Err(first.errors_and(problem.clone()));
    }
    let request = pass_request(&first.config, args, Restart::Allowed);
    let (moved, second) = match renew_reconcile::sync(clients, &request) {
        Synced::Done(mut report) => {
            report.problems.extend(missing);
            return Ok(finish(first, report, args));
        }
        Synced::ConfigMoved(moved) => {
            log::info!("{} came with the fetch: starting again with it", file.path.display());
            (moved, load_config(file, args)?)
        }
        Synced::FoldersChanged(moved) => {
            (moved, UsableConfig { config: first.config.with_known_folders(), ..first })
        }
    };
    let mut report = match renew_reconcile::sync(clients, &final_request(&second, args)?) {
        Synced::Done(report) => report,
        Synced::ConfigMoved(_) | Synced::FoldersChanged(_) => Report::default(),
    };
    // The report starts at the commit before the first attempt.
    if let Some(commit) = &mut report.commit {
        commit.current = moved.current;
    }
    Ok(finish(second, report, args))
}

/// A plan, from the configuration that the sync would work from.
fn plan(clients: &Clients<'_>, first: UsableConfig, args: &SyncArgs) -> PassResult {
    let usable = incoming(clients, first, args);
    let report = renew_reconcile::plan(clients, &final_request(&usable, args)?);
    Ok(finish(usable, report, args))
}

/// The configuration that the next sync would work from.
pub fn incoming(clients: &Clients<'_>, first: UsableConfig, args: &SyncArgs) -> UsableConfig {
    let usable = incoming_file(clients, first, args);
    UsableConfig {
        config: renew_reconcile::with_incoming_folders(clients, usable.config),
        ..usable
    }
}

fn incoming_file(clients: &Clients<'_>, first: UsableConfig, args: &SyncArgs) -> UsableConfig {
    let incoming = incoming_config(clients, &first.config).ok().flatten();
    match incoming.map(|text| config::parse_in_tree(&text, &first.config.path)) {
        None => first,
        Some(Ok(loaded)) => {
            warn(&loaded, args);
            UsableConfig { config: loaded.config, file_errors: Vec::new() }
        }
        Some(Err(errors)) => {
            let branch = &first.config.repo.branch;
            let mut file_errors = Vec::new();
            for problem in problems_of(&errors) {
                let message = format!("as {branch} has it now: {}", problem.message);
                file_errors.push(problem.with_message(message));
            }
            UsableConfig { file_errors, ..first }
        }
    }
}

/// Returns true if the configuration that the fetch will bring has every named service.
fn fetch_brings_services(clients: &Clients<'_>, config: &Config, args: &SyncArgs) -> bool {
    let incoming = incoming_config(clients, config).ok().flatten();
    let loaded = incoming.and_then(|text| config::parse(&text, &config.path).ok());
    let config = loaded.map_or_else(|| config.clone(), |loaded| loaded.config);
    unknown(&renew_reconcile::with_incoming_folders(clients, config), args).is_none()
}

/// The problem for the first named service that the configuration lacks.
fn unknown(config: &Config, args: &SyncArgs) -> Option<Problem> {
    args.services.iter().find_map(|name| load::unknown(config, name))
}

/// The request for the services of this host: the named ones, or all.
pub fn pass_request<'c>(config: &'c Config, args: &SyncArgs, restart: Restart) -> PassRequest<'c> {
    let services = load::selected(config, &args.services);
    PassRequest { config, services, restart, moved: Arc::default(), round: None }
}

/// The request for a pass that does not start over, so every named service must be known.
fn final_request<'c>(
    usable: &'c UsableConfig,
    args: &SyncArgs,
) -> Result<PassRequest<'c>, Vec<Problem>> {
    match unknown(&usable.config, args) {
        Some(problem) => Err(usable.errors_and(problem)),
        None => Ok(pass_request(&usable.config, args, Restart::Done)),
    }
}

/// The exit code of a plan: 1 if a service could not be planned, else 2 if something would change
/// and `--exit-code` was given.
pub fn plan_code(report: &Report, args: &SyncArgs) -> u8 {
    let unplanned = report.services.iter().any(render::is_unplanned);
    let stopped = report.commit.is_none() && !report.problems.is_empty();
    if stopped || unplanned {
        return EXIT_SETUP;
    }
    let mut actions = report.services.iter().flat_map(|service| &service.actions);
    let changes = actions.any(|action| action.step != Step::Nothing);
    if args.exit_code && changes { EXIT_CHANGES } else { 0 }
}

/// The exit code of a sync. Among several problems, 2 wins over 1, and 1 over 3.
pub fn exit_code(report: &Report) -> u8 {
    let troubles = report.troubles();
    let ranked = [
        (Trouble::Engine, EXIT_ENGINE),
        (Trouble::Setup, EXIT_SETUP),
        (Trouble::Refused, EXIT_REFUSED),
        (Trouble::Pending, EXIT_REFUSED),
    ];
    ranked.into_iter().find(|(trouble, _)| troubles.contains(trouble)).map_or(0, |(_, code)| code)
}

/// Prints the report: with `--json` one document and nothing else, on a terminal always, and
/// otherwise only if it has news, since cron mails all output. Returns the exit code.
fn print(
    report: &Report,
    config: Option<&Config>,
    state_dir: Option<&Path>,
    code: u8,
    args: &SyncArgs,
) -> u8 {
    let now = SystemClock::default().now();
    let attended = args.json || args.attended || logging::is_typed();
    let audience = if attended { Audience::Attended } else { Audience::Unattended };
    let output = match args.dry_run {
        true => SyncOutput::All(Vec::new()),
        false => {
            let ledger = config.map(events::own_problems).unwrap_or_default();
            choose_output(report, &args.services, state_dir, &ledger, audience, now)
        }
    };
    let SyncOutput::All(resolved) = output else { return code };
    if args.json {
        return print_json(&render::document(report, code), code);
    }
    let mut out = io::stdout().lock();
    let is_read = out.is_terminal() || container::own().is_some_and(|own| own.runs_daemon);
    // A pause is no news to a timer, but it is to whoever has just asked for a change.
    let meets_pause = args.attended
        && report.services.iter().any(|it| it.result == Some(renew_reconcile::Outcome::Paused));
    let written = if args.dry_run {
        render::plan(&mut out, report, args.detail)
    } else if is_read || meets_pause || !resolved.is_empty() || has_news(report) {
        render::sync(
            &mut out,
            report,
            logging::logged(),
            if args.services.is_empty() { args.detail } else { Detail::Full },
        )
        .and_then(|()| resolved.iter().try_for_each(|line| writeln!(out, "{line}")))
    } else {
        Ok(())
    };
    // Standard error may be open even if standard output is closed.
    exit_after(render::problems(&mut io::stderr().lock(), report, detail(args)).and(written), code)
}
