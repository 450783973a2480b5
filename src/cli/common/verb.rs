//! The common parts of the commands that store an operator's decision.

use serde::Serialize;
use serde_json::{Value, json};

use super::clients::clients;
use super::command::{Args, JSON, Usage};
use super::load::{self, UsableConfig};
use super::signals::Signals;
use crate::cli::printing::output;
use crate::cli::printing::output::EXIT_SETUP;
use crate::cli::printing::screen::Screen;
use crate::cli::sync;
use crate::cli::sync::{SyncArgs, incoming, load_config, pass_request};
use renew_base::problem::Problem;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_clients::connections::Clients;
use renew_core::config::{Config, ConfigFile, Service};
use renew_core::decide::plan::Step;
use renew_core::state::history::StoredProblem;
use renew_core::state::releases::destination::Destination;
use renew_core::state::{OrderStage, StateDir};
use renew_reconcile::{PassRequest, Report, Restart};
use renew_stacks::source::target::short;

#[derive(Serialize)]
struct Document<T> {
    services: Vec<T>,
    errors: Vec<StoredProblem>,
}

/// Prints the effect of a command on each service: as JSON, or as the lines of `describe`. Returns
/// the exit code.
pub fn answer<T: Serialize>(
    args: &Args,
    result: Result<Vec<T>, Vec<Problem>>,
    describe: fn(&[T]) -> Vec<String>,
) -> u8 {
    match result {
        Ok(services) => answer_in_part(args, services, Vec::new(), describe),
        Err(problems) => answer_in_part(args, Vec::<T>::new(), problems, |_| Vec::new()),
    }
}

/// The same for a command that has worked for some `services`, and has `problems` with others.
pub fn answer_in_part<T: Serialize>(
    args: &Args,
    services: Vec<T>,
    problems: Vec<Problem>,
    describe: fn(&[T]) -> Vec<String>,
) -> u8 {
    if !args.has(JSON) {
        return output::print_text(&text(&describe(&services)), problems);
    }
    let code = if problems.is_empty() { 0 } else { EXIT_SETUP };
    let errors = problems.iter().map(StoredProblem::from).collect();
    output::print_json(&Document { services, errors }, code)
}

/// The document of [`answer`] for an operator on another machine, with its lines as `effect`.
pub fn remote_answer<T: Serialize>(services: Vec<T>, describe: fn(&[T]) -> Vec<String>) -> Value {
    let effect = describe(&services);
    json!({ "services": services, "errors": [], "effect": effect })
}

/// The place that a decision sends a service to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// An earlier release, which the confirmation names.
    Back,
    /// The target in git, which takes a plan to name.
    Forward,
}

/// Stores a decision about the named service by calling `record`, prints the confirmation that it
/// returns, and syncs the service. With `--json`, only the document of the sync is printed.
///
/// # Errors
/// Fails if no service was named.
pub fn record_and_sync(
    file: Option<&ConfigFile>,
    args: &Args,
    direction: Direction,
    record: impl FnOnce(&Config, &str) -> Result<String, Problem>,
) -> Usage<u8> {
    let name = args.service()?;
    let signals = Signals::listen();
    let args = SyncArgs { attended: true, trigger: Some(args.command), ..SyncArgs::from(args) };
    let recorded = load::load(file).and_then(|usable| {
        check_and_record(&usable, name, record).map_err(|problem| vec![problem])
    });
    let mut code = 0;
    match recorded {
        Err(problems) => return Ok(sync::refuse(problems, &args)),
        Ok(_) if args.json => {}
        Ok(effect) => {
            code = output::print_text(&text(&effect), Vec::new());
            if direction == Direction::Forward
                && let Some(plan) = sync::preview(file, &args, &signals)
            {
                code = code.max(output::print_text(&text(&deployment(name, &plan)), Vec::new()));
            }
        }
    }
    Ok(sync::run(file, &args, &signals).max(code))
}

/// Stores a decision, and returns the lines that confirm it.
fn check_and_record(
    usable: &UsableConfig,
    name: &str,
    record: impl FnOnce(&Config, &str) -> Result<String, Problem>,
) -> Result<Vec<String>, Problem> {
    load::service(&usable.config, name)?;
    usable.state()?;
    let mut lines = vec![format!("{name}: {}", record(&usable.config, name)?)];
    let state = StateDir::at(&usable.config.state_dir);
    // A rollback that has begun was confirmed before.
    let ordered = state.record(name).ok().filter(|it| it.order_stage() == Some(&OrderStage::Open));
    if let Some(destination) = ordered.and_then(|it| Destination::of_order(&state, name, &it)) {
        lines.extend(destination.describe().iter().map(|sentence| format!("  {sentence}")));
    }
    Ok(lines)
}

/// Announces the changes of a plan. The sync that follows reports its problems.
fn deployment(name: &str, plan: &Report) -> Vec<String> {
    let mut lines = Vec::new();
    let actions = plan.services.iter().flat_map(|service| &service.actions);
    for action in actions.filter(|action| action.step != Step::Nothing) {
        let image = action.image.declared.as_ref().map(|image| format!(" with {image}"));
        let (step, member, image) =
            (action.verb(), &action.compose_service, image.unwrap_or_default());
        lines.push(format!("  {step} {member}{image} ({})", action.reason));
    }
    if let Some(commit) = plan.commit.as_ref().filter(|_| !lines.is_empty()) {
        lines.insert(0, format!("{name}: deploying commit {}:", short(&commit.target)));
    }
    lines
}

fn text(lines: &[String]) -> String {
    Screen::unwrapped_in_pipes().say(lines)
}

/// Does some `work` on services as the newest commit has them, if all `names` are known. Also returns that
/// configuration.
pub fn with_incoming<T>(
    file: &ConfigFile,
    names: &[String],
    stop: &Stop,
    work: impl FnOnce(&Clients<'_>, &PassRequest<'_>, &[&Service]) -> Result<T, Problem>,
) -> Result<(T, UsableConfig), Vec<Problem>> {
    let args = SyncArgs { services: names.to_vec(), dry_run: true, ..SyncArgs::default() };
    let first = load_config(file, &args)?;
    let clock = SystemClock::default();
    let clients = clients(&clock, &first.config, stop.clone());
    let usable = incoming(&clients, first, &args);
    let services: Result<Vec<_>, _> =
        names.iter().map(|it| load::service(&usable.config, it)).collect();
    let services = services.map_err(|problem| usable.errors_and(problem))?;
    let request = pass_request(&usable.config, &args, Restart::Done);
    let done = work(&clients, &request, &services).map_err(|problem| vec![problem])?;
    Ok((done, usable))
}
