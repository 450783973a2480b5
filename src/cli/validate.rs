//! `renew validate`: checks the configuration offline and shows how renew reads it. Needs neither
//! the engine nor the network, and leaves nothing but its report.

mod compose;
mod overlaps;
mod privileges;
mod settings;
mod snapshots;

use std::io;
use std::path::Path;

use chrono::{DateTime, Local, SecondsFormat, TimeZone, Utc};
use serde::Serialize;

use super::common::clients::{clients, default_clients};
use super::common::command::{Args, Command, Flag, JSON, Operands, Task, VERBOSE};
use super::common::load::NO_CONFIG;
use super::common::signals::Signals;
use super::printing::diagnostics::{HOW_TO_SILENCE, Paragraph, paragraphs};
use super::printing::group::{Detail, SERVICES_LISTED_MAX, partition};
use super::printing::output::{EXIT_SETUP, exit_after};
use super::printing::screen::Screen;
use super::printing::table::Table;
use super::printing::untrusted_text::one_line;
use crate::cli::printing::output;
use compose::ComposeCheck;
use renew_base::sys::env;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_base::sys::time::zone;
use renew_core::config;
use renew_core::config::checks::disk;
use renew_core::config::value::{ValueError, warning};
use renew_core::config::{ConfigFile, Diagnostic, LoadError, Loaded, Service};
use renew_stacks::source::choices::folders_in_working_tree;
use renew_stacks::stack::dry_run::DryRun;

/// The `validate` command.
pub(super) const COMMAND: Command = Command {
    name: "validate",
    summary: "check renew.json or the stacks, offline",
    task: Task::SetUp,
    help: HELP,
    options: &[COMPOSE, JSON, SCHEMA, STACK_SCHEMA, VERBOSE],
    operands: Operands::Services,
    run: |file, args| Ok(run_on_stdio(file, args)),
};

const COMPOSE: Flag = Flag::switch("--compose", "have compose read the stacks of this clone");
const SCHEMA: Flag = Flag::switch("--schema", "print the JSON Schema of renew.json");
const STACK_SCHEMA: Flag =
    Flag::switch("--stack-schema", "print the JSON Schema of x-renew in a compose file");

const HELP: &str = "Usage: renew [--config PATH] validate [NAME]... [OPTIONS]

Checks renew.json offline, and works without git or docker. Shows how compose
files group into stacks, each schedule with its next five times, and the
warnings and errors by cause, with file, line and column. Also checks the
x-renew of each stack; --verbose, or the NAME of a service, shows where each
of its settings comes from.

With --compose it checks the clone that you are in, uncommitted edits included.
That needs git and compose, but no renew.json, engine, key or network. Compose
reads the stacks that `renew init` would find, or those of the configuration.
Missing variables and env files get stand-ins, and an error that one of those
may have caused is a warning. So is a port, container name or Traefik router
that two stacks claim. It runs no script of the repository, and writes nothing
there.

{options}

Exit codes: 0, or 1 if there is an error.
";

/// Number of upcoming ticks that are shown.
const FIRES: usize = 5;

/// The arguments of `validate`.
#[derive(Debug, Clone, Default)]
pub struct ValidateOptions {
    /// The configuration file, if one was named or found.
    pub config: Option<ConfigFile>,
    /// `--json`
    pub json: bool,
    /// `--schema`: print the JSON Schema and nothing else.
    pub schema: bool,
}

/// The document that `--json` prints. Its keys are a public format.
#[derive(Debug, Clone, Default, Serialize)]
pub struct ValidationReport {
    /// One entry per service, in the order of the file; empty if the file does not load.
    pub services: Vec<ValidatedService>,
    /// Findings that do not keep renew from working.
    pub warnings: Vec<Diagnostic>,
    /// Findings that must be fixed.
    pub errors: Vec<Diagnostic>,
}

/// The document that `--compose --json` prints.
#[derive(Serialize)]
struct ComposeReport {
    #[serde(flatten)]
    report: ValidationReport,
    /// What compose has read; only with `--compose`, and if the check could begin.
    #[serde(skip_serializing_if = "Option::is_none")]
    compose: Option<ComposeCheck>,
}

/// One service in the report.
#[derive(Debug, Clone, Serialize)]
pub struct ValidatedService {
    /// Its name.
    pub name: String,
    /// Its stacks: compose files relative to `repo.dir`.
    pub stacks: Vec<Vec<String>>,
    /// Its schedule as written.
    pub schedule: String,
    /// Its next fire times, RFC 3339 with the local UTC offset.
    pub next: Vec<String>,
    /// The privileges its stacks ask for, spelled as in `contained.allow`; only with `contained`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub asks: Option<Vec<String>>,
    /// The origin of each setting that `x-renew` may have, if any place gives one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<settings::SettingOrigin>,
    /// The compose project of each stack, as far as the files show it. Text output only.
    #[serde(skip)]
    pub projects: Vec<String>,
    /// True if the service runs on this host. Text output only.
    #[serde(skip)]
    pub here: bool,
}

fn run_on_stdio(file: Option<&ConfigFile>, args: &Args) -> u8 {
    if args.has(STACK_SCHEMA) {
        return output::print_text(&config::schema::of_stack_settings(), Vec::new());
    }
    let options =
        ValidateOptions { config: file.cloned(), json: args.has(JSON), schema: args.has(SCHEMA) };
    let detail = if args.operands.is_empty() { Detail::from(args) } else { Detail::Full };
    let layout = Layout { screen: Screen::of_stdout(), detail };
    if args.has(COMPOSE) && !options.schema {
        return run_compose(layout, &args.operands, &options);
    }
    let (out, err) = (&mut io::stdout().lock(), &mut io::stderr().lock());
    run(layout, &args.operands, &options, SystemClock::default().now(), out, err)
}

fn run_compose(layout: Layout, names: &[String], options: &ValidateOptions) -> u8 {
    let (clock, signals) = (SystemClock::default(), Signals::listen());
    // The docker settings of a configuration could name a plugin in the repository.
    let clients = default_clients(&clock, signals.stop.clone());
    let compose::Checked { compose, services, errors, warnings } =
        compose::check(&clients, options.config.as_ref());
    if let Some(code) = signals.exit_code() {
        return code;
    }
    let services =
        services.into_iter().map(|(it, projects)| described(&it, projects, clock.now(), &Local));
    let mut report = ValidationReport { services: services.collect(), warnings, errors };
    let clone = Path::new(compose.as_ref().map_or(".", |it| &it.clone));
    select(&mut report, names, clone);
    let code = if report.errors.is_empty() { 0 } else { EXIT_SETUP };
    if options.json {
        return output::print_json(&ComposeReport { report, compose }, code);
    }
    let mut text = listed_stacks(&report, layout);
    if let Some(ComposeCheck { version, left_out, .. }) = &compose {
        if !left_out.is_empty() {
            let files = one_line(&left_out.join(", "));
            text += &layout
                .screen
                .item("", &format!("in no stack, so checked only for their form: {files}"));
        }
        let stand_ins = DryRun::take_stand_ins(&mut report.warnings);
        text.extend(stand_ins.map(|line| one_line(&line) + "\n"));
        text += &format!("read by compose {version}\n\n");
    }
    text += &findings(&report, layout);
    text += &totals(&report, clone);
    output::print_text(&text, Vec::new()).max(code)
}

/// The form of the text.
#[derive(Clone, Copy)]
pub struct Layout {
    pub screen: Screen,
    pub detail: Detail,
}

/// Runs the command and returns its exit code: 0, or 1 if there is an error or the report cannot be
/// written.
pub fn run(
    layout: Layout,
    names: &[String],
    options: &ValidateOptions,
    now: DateTime<Utc>,
    out: &mut dyn io::Write,
    err: &mut dyn io::Write,
) -> u8 {
    if options.schema {
        return exit_after(out.write_all(config::schema::text().as_bytes()), 0);
    }
    let Some(file) = &options.config else {
        return exit_after(not_found(options, out, err), EXIT_SETUP);
    };
    let path = &file.path;
    let mut report = report(file, now, &Local, &[env::hostname()]);
    select(&mut report, names, path);
    if let Err(bad) = zone::check() {
        // Otherwise the report would silently show times in UTC.
        report.errors.push(Diagnostic::of_file(path, ValueError::from(bad.to_string())));
    }
    let written = match options.json {
        true => write_json(&report, out),
        false => out.write_all(as_text(&report, path, layout).as_bytes()),
    };
    exit_after(written, if report.errors.is_empty() { 0 } else { EXIT_SETUP })
}

/// Keeps only the named services and their warnings, if any are named. Errors stay.
fn select(report: &mut ValidationReport, names: &[String], file: &Path) {
    if names.is_empty() || report.services.is_empty() {
        return;
    }
    for name in names.iter().filter(|name| report.services.iter().all(|it| it.name != **name)) {
        let problem = ValueError::new(
            format!("has no service {name:?}"),
            "`renew validate --verbose` lists them; another file is named with --config",
        );
        report.errors.push(Diagnostic::of_file(file, problem));
    }
    report.services.retain(|it| names.contains(&it.name));
    report.warnings.retain(|it| it.service.as_ref().is_none_or(|name| names.contains(name)));
}

/// Resolves one configuration file into a report.
pub fn report<Z: TimeZone>(
    file: &ConfigFile,
    now: DateTime<Utc>,
    zone: &Z,
    own_hostnames: &[String],
) -> ValidationReport
where
    Z::Offset: std::fmt::Display,
{
    let path = &file.path;
    let mut loaded = match config::load(file) {
        Ok(loaded) => with_discovered(loaded, path),
        Err(LoadError { errors }) => return ValidationReport { errors, ..Default::default() },
    };
    let checked = disk::check(&loaded, path);
    let settings = settings::apply(&mut loaded, path);
    let mut warnings = [checked.warnings, settings.warnings].concat();
    warnings.extend(loaded.warnings.iter().cloned());
    warnings.extend(config::unreachable_peers(&loaded, path, own_hostnames));
    warnings.extend(config::missed_windows(&loaded, path, now, zone));
    let asked = privileges::check(&loaded, path);
    warnings.extend(asked.warnings);
    warnings.extend(overlaps::check(&loaded, path));
    warnings.extend(snapshots::check(&loaded, path));
    let errors = [checked.errors, settings.errors].concat();
    warnings.retain(|Diagnostic { service, reason, .. }| {
        !reason.as_ref().is_some_and(|key| loaded.config.acknowledges_key(service.as_deref(), key))
    });
    warnings.sort_by_key(|warning| (warning.line, warning.column));
    let mut services = Vec::new();
    let details = checked.projects.into_iter().zip(asked.by_service).zip(settings.by_service);
    for (service, ((projects, asks), settings)) in loaded.config.services.iter().zip(details) {
        let here = service.runs_on(own_hostnames);
        services.push(ValidatedService {
            asks,
            settings,
            here,
            ..described(service, projects, now, zone)
        });
    }
    ValidationReport { services, warnings, errors }
}

fn described(
    service: &Service,
    projects: Vec<String>,
    now: DateTime<Utc>,
    zone: &impl TimeZone,
) -> ValidatedService {
    let mut stacks = Vec::new();
    for files in &service.stacks {
        stacks.push(files.iter().map(|file| file.display().to_string()).collect());
    }
    ValidatedService {
        name: service.name.to_string(),
        stacks,
        schedule: service.schedule_text.clone(),
        next: next_ticks(service, now, zone),
        asks: None,
        settings: Vec::new(),
        projects,
        here: true,
    }
}

/// Adds the services that `discover` finds in the working tree.
fn with_discovered(loaded: Loaded, path: &Path) -> Loaded {
    let clock = SystemClock::default();
    let clients = clients(&clock, &loaded.config, Stop::default());
    let folders = folders_in_working_tree(&clients, &loaded.config);
    config::discover::with_working_tree(loaded, path, &folders)
}

fn next_ticks(service: &Service, now: DateTime<Utc>, zone: &impl TimeZone) -> Vec<String> {
    let mut next = Vec::with_capacity(FIRES);
    let mut after = now;
    while next.len() < FIRES {
        let Some(fire) = service.schedule.next_after(after, zone, now) else { break };
        next.push(fire.with_timezone(zone).to_rfc3339_opts(SecondsFormat::Secs, false));
        after = fire;
    }
    next
}

fn not_found(
    options: &ValidateOptions,
    out: &mut dyn io::Write,
    err: &mut dyn io::Write,
) -> io::Result<()> {
    let (message, hint) = NO_CONFIG;
    if !options.json {
        return writeln!(err, "renew: {message}\n  -> {hint}");
    }
    let error = Diagnostic::of_file(Path::new("renew.json"), ValueError::new(message, hint));
    write_json(&ValidationReport { errors: vec![error], ..Default::default() }, out)
}

fn write_json(report: &ValidationReport, out: &mut dyn io::Write) -> io::Result<()> {
    serde_json::to_writer(&mut *out, report)?;
    out.write_all(b"\n")
}

/// The report as text: stacks, schedules, then warnings and errors.
fn as_text(report: &ValidationReport, path: &Path, layout: Layout) -> String {
    let mut text = listed_stacks(report, layout);
    if !report.services.is_empty() {
        text += &format!(
            "\n{}\n",
            schedules(report, layout.detail).render(layout.screen.table_width())
        );
        text.extend(
            partition(&report.services, |a, b| a.asks == b.asks)
                .iter()
                .map(|it| asks(it, layout.screen)),
        );
    }
    if layout.detail == Detail::Full && report.services.iter().any(|it| !it.settings.is_empty()) {
        text += &(origins(report).render(layout.screen.table_width()) + "\n");
    }
    text += &findings(report, layout);
    if !report.services.is_empty() {
        text += "compose has not read the files for errors: add --compose\n";
    }
    text + &totals(report, path)
}

fn listed_stacks(ValidationReport { services, .. }: &ValidationReport, layout: Layout) -> String {
    if services.is_empty() {
        return String::new();
    }
    let is_cut = layout.detail.only_counts(services.len());
    let (shown, rest) =
        services.split_at(if is_cut { SERVICES_LISTED_MAX } else { services.len() });
    let mut text = stacks(shown).render(layout.screen.table_width());
    if !rest.is_empty() {
        text += &format!("not listed without --verbose: {} more services\n", rest.len());
    }
    text
}

fn findings(report: &ValidationReport, layout: Layout) -> String {
    section("warnings", &report.warnings, layout)
        + &section("errors", &report.errors, Layout { detail: Detail::Full, ..layout })
}

fn totals(report: &ValidationReport, path: &Path) -> String {
    format!(
        "{}: {}, {}, {}\n",
        path.display(),
        count(report.services.len(), "service"),
        count(report.warnings.len(), "warning"),
        count(report.errors.len(), "error"),
    )
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

fn stacks(services: &[ValidatedService]) -> Table {
    let mut table = Table::new(&["SERVICE", "STACK", "PROJECT", "FILES"]);
    for service in services {
        let note = if service.here { "" } else { "\n(other hosts)" };
        for (index, files) in service.stacks.iter().enumerate() {
            let name = if index == 0 { format!("{}{note}", service.name) } else { String::new() };
            let project = service.projects.get(index).cloned().unwrap_or_default();
            table.row(&[name, (index + 1).to_string(), project, files.join("\n")]);
        }
    }
    table
}

fn origins(report: &ValidationReport) -> Table {
    let mut table = Table::new(&["SERVICE", "SETTING", "VALUE", "FROM"]);
    for service in &report.services {
        for setting in &service.settings {
            table.row(&[&service.name, &setting.key, &setting.value, &setting.from]);
        }
    }
    table
}

/// A row for each schedule. Of many schedules only the first time is shown.
fn schedules(report: &ValidationReport, detail: Detail) -> Table {
    let mut table = Table::new(&["SERVICE", "SCHEDULE", "NEXT"]);
    let rows = partition(&report.services, |a, b| a.schedule == b.schedule);
    let fires = if detail == Detail::Brief
        && (rows.len() > SERVICES_LISTED_MAX
            || rows.len() > 1 && detail.only_counts(report.services.len()))
    {
        1
    } else {
        FIRES
    };
    for services in rows {
        // A name beside a later time would seem to have that time for itself.
        let subject = if let [only] = services[..] {
            only.name.clone()
        } else {
            count(services.len(), "service")
        };
        let ValidatedService { schedule, next, .. } = services[0];
        let next = match next.is_empty() {
            true => "never".to_owned(),
            false => next[..next.len().min(fires)].join("\n"),
        };
        table.row(&[subject.as_str(), schedule.as_str(), next.as_str()]);
        if (2..report.services.len()).contains(&services.len()) && !detail.folds(services.len(), 1)
        {
            table.row(&[&format!("({})", names(&services).join(", ")), "", ""]);
        }
    }
    table
}

fn names<'r>(services: &[&'r ValidatedService]) -> Vec<&'r str> {
    services.iter().map(|service| service.name.as_str()).collect()
}

/// The privileges that each of `services` asks for, ready to be copied into the configuration.
fn asks(services: &[&ValidatedService], screen: Screen) -> String {
    let Some(asks) = &services[0].asks else { return String::new() };
    let verb = if services.len() == 1 { "asks" } else { "ask" };
    let say = |what| {
        screen.item("", &format!("{} {verb} this host for {what}", names(services).join(", ")))
    };
    if asks.is_empty() {
        return say("nothing that must be allowed") + "\n";
    }
    let all: Vec<String> = asks.iter().map(|ask| format!("  {ask:?}")).collect();
    format!("{}\"allow\": [\n{}\n]\n\n", say("this:"), all.join(",\n"))
}

/// Findings by cause: their headlines unbroken for tools, the rest wrapped for people.
fn section(title: &str, findings: &[Diagnostic], Layout { screen, detail }: Layout) -> String {
    if findings.is_empty() {
        return String::new();
    }
    let mut text = format!("{title}:\n");
    for Paragraph { headlines, rest, hint } in paragraphs(findings, detail) {
        text += &(headlines.join("\n") + "\n");
        text.extend(rest.map(|rest| screen.item("  ", &rest)));
        if !hint.is_empty() {
            text += &screen.item("  hint: ", hint);
        }
    }
    if findings.iter().filter_map(|it| it.reason.as_deref()).any(warning::can_be_silenced) {
        text += &format!("{HOW_TO_SILENCE}\n");
    }
    text + "\n"
}
