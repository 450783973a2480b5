//! `renew pause`: makes runs leave services alone. Touches no container.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde::Serialize;
use serde_json::Value;

use super::common::audit::Actor;
use super::common::command::{
    ALL, Args, Command, Flag, JSON, Operands, ServiceChoice, Task, Usage,
};
use super::common::load::UsableConfig;
use super::common::{load, verb};
use crate::status::PausePart;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::ConfigFile;
use renew_core::config::value::duration;
use renew_core::events::PAUSE;
use renew_core::state::{Pause, StateDir, pause};
use renew_reconcile::pause_in_words;

/// The `pause` command.
pub(super) const COMMAND: Command = Command {
    name: "pause",
    summary: "leave a service alone for a while",
    task: Task::Intervene,
    help: HELP,
    options: &[FOR, REASON, ALL, JSON],
    operands: Operands::Services,
    run,
};

/// Limits a pause.
pub const FOR: Flag = Flag::with_value(
    "--for",
    "DURATION",
    "a duration like 2h",
    "end the pause after this time (90s, 1h30m, 2d); otherwise it lasts until `renew resume`",
);
/// Explains a pause.
pub const REASON: Flag = Flag::with_value(
    "--reason",
    "TEXT",
    "some words",
    "a note that `renew status` shows with the pause",
);

const HELP: &str = "Usage: renew [--config PATH] pause NAME... [--for 2h] [--reason TEXT] [--json]
       renew [--config PATH] pause --all [--for 2h] [--reason TEXT] [--json]

Leaves service NAME alone: until the pause ends no run pulls, moves a file,
changes a container, or starts one that is down. A run that is in progress
finishes. The pause survives restarts. Pausing again sets a new end.

{options}

Exit codes: 0; 1 if there is no such service or the pause cannot be saved.

Example:
  renew pause shop --for 2h --reason 'moving the database'
";

/// The arguments of `pause`.
#[derive(Debug, PartialEq, Eq)]
pub struct PauseArgs<'a> {
    /// The services to pause.
    pub choice: ServiceChoice<'a>,
    /// The length of the pause; `None` until `renew resume`.
    pub duration: Option<Duration>,
    /// The operator's note.
    pub reason: Option<String>,
}

impl PauseArgs<'_> {
    /// Checks the arguments.
    ///
    /// # Errors
    /// Fails without a choice of services, or with an invalid duration.
    pub fn new(args: &Args) -> Usage<PauseArgs<'_>> {
        Ok(PauseArgs {
            choice: args.service_or_all()?,
            duration: args.value(FOR).as_deref().map(positive_duration).transpose()?,
            reason: args.value(REASON),
        })
    }
}

/// A service that was paused.
#[derive(Serialize)]
struct Paused<'p> {
    /// The name of the service.
    name: String,
    /// The pause.
    paused: PausePart<'p>,
    /// The run that was in progress, and will still finish.
    busy: Option<String>,
    #[serde(skip)]
    pause: &'p Pause,
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let PauseArgs { choice, duration, reason } = PauseArgs::new(args)?;
    let pause = from_now(duration, reason);
    let paused = load::with_config(file, |usable| pause_all(usable, choice, &pause, Actor::Local));
    Ok(verb::answer(args, paused, describe))
}

/// Carries the command out for an operator of the fleet.
pub fn remote(
    usable: &UsableConfig,
    args: PauseArgs<'_>,
    actor: Actor<'_>,
) -> Result<Value, Problem> {
    let pause = from_now(args.duration, args.reason);
    Ok(verb::remote_answer(pause_all(usable, args.choice, &pause, actor)?, describe))
}

fn from_now(duration: Option<Duration>, reason: Option<String>) -> Pause {
    let now = SystemClock::default().now();
    Pause::new(now, duration.and_then(|duration| end_of(now, duration)), reason)
}

fn describe(services: &[Paused<'_>]) -> Vec<String> {
    let mut lines = Vec::new();
    for Paused { name, busy, pause, .. } in services {
        lines.push(format!("{name}: paused {}", pause_in_words(pause)));
        lines.extend(busy.iter().map(|busy| format!("  -> {busy}: that run will still finish")));
    }
    lines
}

/// The end of a pause; `None` (never) if it lies beyond the calendar.
fn end_of(now: DateTime<Utc>, duration: Duration) -> Option<DateTime<Utc>> {
    now.checked_add_signed(TimeDelta::from_std(duration).ok()?)
}

fn pause_all<'p>(
    usable: &UsableConfig,
    choice: ServiceChoice<'_>,
    pause: &'p Pause,
    actor: Actor<'_>,
) -> Result<Vec<Paused<'p>>, Problem> {
    let names: Vec<&str> = match choice {
        ServiceChoice::All => usable.config.here().map(|service| service.name.as_str()).collect(),
        ServiceChoice::Named(names) => names.iter().map(String::as_str).collect(),
    };
    for name in &names {
        load::service(&usable.config, name)?;
    }
    let state = state(usable)?;
    let mut services = Vec::new();
    for name in names {
        pause::begin(&state, name, pause, &SystemClock::default())?;
        actor.record(&usable.config, PAUSE, Some(name), &pause_in_words(pause));
        // The lock is taken for an instant, only to detect a run in progress.
        let busy = state.lock(name).err().filter(|error| error.trouble == Trouble::Busy);
        let busy = busy.map(|busy| busy.message.clone());
        services.push(Paused { name: name.to_owned(), paused: pause.into(), busy, pause });
    }
    Ok(services)
}

/// Prepares the state directory for writing. It is not created for a missing repository, since that
/// could create a mistyped `repo.dir`.
fn state(usable: &UsableConfig) -> Result<StateDir, Problem> {
    let (config, state) = (&usable.config, StateDir::at(&usable.config.state_dir));
    if !state.root().exists() && !config.repo.dir.exists() {
        return Err(Problem::setup(
            Cause::RepoMissing,
            format!("{} does not exist", config.repo.dir.display()),
            "correct repo.dir, or let `renew sync` clone it first",
        ));
    }
    state.prepare()?;
    Ok(state)
}

/// Reads the value of `--for`.
pub fn positive_duration(text: &str) -> Usage<Duration> {
    match duration::parse(text) {
        Ok(Duration::ZERO) => Err(format!("--for needs more than {text}")),
        Ok(duration) => Ok(duration),
        Err(problem) => {
            let hint = problem.hint.map(|hint| format!("; {hint}")).unwrap_or_default();
            Err(format!("--for: {}{hint}", problem.message))
        }
    }
}
