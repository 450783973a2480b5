//! `renew why`: explains the last change of a service, and later incidents that renew did not
//! cause. Reads stored state, and asks docker if it is reachable.

mod explanation;
pub mod text;

use serde::Serialize;
use serde_json::{Value, json};

use super::common::clients::clients;
use super::common::command::{Args, Command, JSON, Operands, Task, Usage};
use super::common::load;
use super::common::load::UsableConfig;
use super::common::signals::Signals;
use super::printing::output;
use super::printing::output::EXIT_SETUP;
use super::printing::screen::Screen;
use super::status;
use crate::status::{HostStatus, Overview, ServicePart, ServiceStatus};
use explanation::Explanation;
use renew_base::problem::Problem;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::ConfigFile;
use renew_core::state::StateDir;
use renew_core::state::history::StoredProblem;
use renew_reconcile::find_incidents;

/// The `why` command.
pub(super) const COMMAND: Command = Command {
    name: "why",
    summary: "explain the last change of a service",
    task: Task::Everyday,
    help: HELP,
    options: &[JSON],
    operands: Operands::Service,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] why NAME [--json]

Explains the last change of service NAME: its time and its cause, the
action on each compose service and its reason, the old and the new image, the
keys that changed (never their values), the downtime, the health of the
other hosts, and the result. Above that it shows the last error and pending
changes. If docker is reachable, it also reports containers that have exited or
disappeared since then, and whether renew had a part in that.

Of a container that failed it shows the last 20 lines of the output and of the
health check. Last come the releases that `renew rollback` can go back to.

{options}

Exit codes: 0; 1 if the configuration or the state cannot be read.

Example:
  renew why shop
";

#[derive(Serialize)]
struct Document<'s> {
    #[serde(flatten)]
    service: Option<ServicePart<'s>>,
    #[serde(flatten)]
    explanation: Option<Explanation<'s>>,
    /// Why the configuration or some state cannot be read. The exit code is 1 then.
    errors: Vec<StoredProblem>,
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    // `renew status` names a compose service as SERVICE/COMPOSE-SERVICE.
    let name = args.service()?;
    let names = [name.split_once('/').map_or(name, |(service, _)| service).to_owned()];
    let signals = Signals::listen();
    let code = match load::load(file).and_then(|it| Ok((read(&it, &names, args)?, it))) {
        Ok((host, usable)) => print(args, explanation(&usable, &host, &signals.stop), &host),
        Err(problems) => print(args, None, &status::or_errors(Err(problems))),
    };
    Ok(signals.exit_code().unwrap_or(code))
}

/// Only the JSON form has the health.
fn read(usable: &UsableConfig, names: &[String], args: &Args) -> Result<Overview, Vec<Problem>> {
    match status::scan(usable, names) {
        Ok(scan) if args.has(JSON) => Ok(status::engine::overview(scan)),
        Ok(scan) => Ok(scan.overview()),
        Err(unknown) => of_removed(usable, &names[0]).ok_or(unknown),
    }
}

fn of_removed(usable: &UsableConfig, name: &str) -> Option<Overview> {
    let state =
        Some(StateDir::at(&usable.config.state_dir)).filter(|state| state.check().is_ok())?;
    let services = vec![ServiceStatus::of_removed(&state, name)?];
    let status = HostStatus { services, at: SystemClock::default().now(), ..HostStatus::default() };
    Some(Overview { status, ..Overview::default() })
}

/// The explanation of the one service of `host`; `None` if its state cannot be read.
fn explanation<'s>(
    usable: &UsableConfig,
    host: &'s HostStatus,
    stop: &Stop,
) -> Option<Explanation<'s>> {
    let service = host.services.first()?;
    let clock = SystemClock::default();
    let clients = clients(&clock, &usable.config, stop.clone());
    let found = find_incidents(&clients, &service.record);
    Some(Explanation::new(&StateDir::at(&usable.config.state_dir), service, found))
}

/// The document for an operator of the fleet, with the explanation in words as `text`.
pub fn remote(usable: &UsableConfig, host: &Overview) -> Value {
    let explanation = explanation(usable, host, &Stop::default());
    let text = explanation.as_ref().map(|explanation| text::explain(explanation, host));
    let mut document = json!(document(explanation, host));
    document["text"] = json!(text.unwrap_or_default());
    document
}

fn print(args: &Args, explanation: Option<Explanation<'_>>, host: &Overview) -> u8 {
    if args.has(JSON) {
        let code = if host.problems.is_empty() { 0 } else { EXIT_SETUP };
        return output::print_json(&document(explanation, host), code);
    }
    let passages = explanation.map(|it| text::explain(&it, host)).unwrap_or_default();
    let screen = Screen::of_stdout();
    output::print_text(
        &text::render(&passages, screen, |lines| screen.say(lines)),
        host.problems.clone(),
    )
}

fn document<'s>(explanation: Option<Explanation<'s>>, host: &'s HostStatus) -> Document<'s> {
    let service = explanation.as_ref().map(|it| it.service.part(host.next_of(it.service)));
    Document {
        service,
        explanation,
        errors: host.problems.iter().map(StoredProblem::from).collect(),
    }
}
