//! `renew resume`: ends the pause of services. Touches no container.

use serde::Serialize;
use serde_json::Value;

use super::common::audit::Actor;
use super::common::command::{ALL, Args, Command, JSON, Operands, ServiceChoice, Task, Usage};
use super::common::load::UsableConfig;
use super::common::{load, next_command, verb};
use renew_base::problem::Problem;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::ConfigFile;
use renew_core::decide::next_command::NextCommand;
use renew_core::state::pause;

/// The `resume` command.
pub(super) const COMMAND: Command = Command {
    name: "resume",
    summary: "end a pause",
    task: Task::GoOn,
    help: HELP,
    options: &[
        ALL.described("every paused service, even one that is no longer in renew.json"),
        JSON,
    ],
    operands: Operands::Services,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] resume NAME... [--json]
       renew [--config PATH] resume --all [--json]

Ends the pause of service NAME. Changes nothing itself: the next `renew sync`
looks after the service again.

{options}

Exit codes: 0, also if it was not paused; 1 if there is no such service.

Example:
  renew resume shop && renew sync shop
";

#[derive(Serialize)]
struct Resumed {
    /// The name of the service.
    name: String,
    /// False if there was no pause to end.
    was_paused: bool,
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let choice = args.service_or_all()?;
    let resumed = load::with_config(file, |usable| resume(usable, choice, Actor::Local));
    let code = verb::answer(args, resumed, describe);
    Ok(next_command::name_others(file, args, NextCommand::Resume, code))
}

/// Carries the command out for an operator of the fleet.
pub fn remote(
    usable: &UsableConfig,
    choice: ServiceChoice<'_>,
    actor: Actor<'_>,
) -> Result<Value, Problem> {
    Ok(verb::remote_answer(resume(usable, choice, actor)?, describe))
}

fn resume(
    usable: &UsableConfig,
    choice: ServiceChoice<'_>,
    actor: Actor<'_>,
) -> Result<Vec<Resumed>, Problem> {
    let (state, clock) = (usable.state()?, &SystemClock::default());
    let paused = pause::services(&state)?;
    let names = match choice {
        ServiceChoice::All => paused,
        ServiceChoice::Named(names) => {
            for name in names.iter().filter(|name| !paused.contains(name)) {
                load::service(&usable.config, name)?;
            }
            names.to_vec()
        }
    };
    let mut services = Vec::new();
    for name in names {
        let before = pause::end(&state, &name, clock)?;
        if before.is_some() {
            actor.record(&usable.config, "resume", Some(&name), "");
        }
        let was_paused = before.is_some_and(|pause| pause.is_active(clock.now()));
        services.push(Resumed { name, was_paused });
    }
    Ok(services)
}

fn describe(services: &[Resumed]) -> Vec<String> {
    let mut lines = Vec::new();
    for Resumed { name, was_paused } in services {
        lines.push(match was_paused {
            true => format!("{name}: resumed; its next run looks after it"),
            false => format!("{name}: was not paused"),
        });
    }
    if lines.is_empty() {
        lines.push("nothing was paused".to_owned());
    }
    lines
}
