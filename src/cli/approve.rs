//! `renew approve`: lets the next run make a change that waits for a person.

use serde::Serialize;
use serde_json::Value;

use super::common::audit::Actor;
use super::common::command::{Args, Command, JSON, Operands, Task, Usage};
use super::common::signals::Signals;
use super::common::{load, next_command, verb};
use renew_base::problem::Problem;
use renew_base::sys::threads::stop::Stop;
use renew_core::config::ConfigFile;
use renew_core::decide::next_command::NextCommand;
use renew_core::state::record::approvals::ApprovalRequest;

/// The `approve` command.
pub(super) const COMMAND: Command = Command {
    name: "approve",
    summary: "let the next run make a change that waits for approval",
    task: Task::GoOn,
    help: HELP,
    options: &[JSON],
    operands: Operands::Services,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] approve NAME [ID] [--json]

Approves the change of service NAME that `approval` keeps waiting. The notice,
`renew status` and `renew plan` show its ID. Without an ID it is the change
that the last run has asked for. The next run makes it.

An approval is for one exact target: definition, image, files and env file.
Any other target asks anew. Windows, `peer_urls` and the lease still apply,
and a refused change still needs `renew accept`. A commit can approve too: see
docs/updates.md.

{options}

Exit codes: 0, also if nothing waits; 1 if that change is no longer the target.

Example:
  renew approve shop 3f9c1a07be && renew sync shop
";

#[derive(Serialize)]
struct ApprovedPart {
    /// The name of the service.
    name: String,
    /// The change that this call has approved; `None` if none was waiting.
    approved: Option<ApprovalRequest>,
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let ([name] | [name, _]) = &args.operands[..] else {
        return Err("approve needs the name of a service, and at most one ID".to_owned());
    };
    let (signals, id) = (Signals::listen(), args.operands.get(1).map(String::as_str));
    let approved =
        load::require(file).and_then(|file| approve(file, name, id, &signals.stop, Actor::Local));
    let code = verb::answer(args, approved, |all| {
        let next = all
            .iter()
            .filter(|it| it.approved.is_some())
            .map(|it| format!("The next run makes the change, or `renew sync {}` now.", it.name));
        summary(all).into_iter().chain(next).collect()
    });
    let code = next_command::name_others(file, args, NextCommand::Approve, code);
    Ok(signals.exit_code().unwrap_or(code))
}

/// Carries the command out for an operator of the fleet.
pub fn remote(
    file: &ConfigFile,
    name: &str,
    id: Option<&str>,
    stop: &Stop,
    actor: Actor<'_>,
) -> Result<Value, Problem> {
    let approved = approve(file, name, id, stop, actor)
        .map_err(|mut all| all.pop().unwrap_or_else(Problem::interrupted))?;
    Ok(verb::remote_answer(approved, summary))
}

fn approve(
    file: &ConfigFile,
    name: &str,
    id: Option<&str>,
    stop: &Stop,
    actor: Actor<'_>,
) -> Result<Vec<ApprovedPart>, Vec<Problem>> {
    let (approved, usable) =
        verb::with_incoming(file, &[name.to_owned()], stop, |clients, request, services| {
            renew_reconcile::approve(clients, request, services[0], id, &actor.name(), None)
        })?;
    if let Some(ApprovalRequest { id, changes, .. }) = &approved {
        actor.record(
            &usable.config,
            "approve",
            Some(name),
            &format!("{id}: {}", changes.join("; ")),
        );
    }
    Ok(vec![ApprovedPart { name: name.to_owned(), approved }])
}

fn summary(services: &[ApprovedPart]) -> Vec<String> {
    let line = |ApprovedPart { name, approved }: &ApprovedPart| match approved {
        Some(ApprovalRequest { id, changes, .. }) => {
            format!("{name}: approved {id}: {}", changes.join("; "))
        }
        None => format!("{name}: nothing waits for approval"),
    };
    services.iter().map(line).collect()
}
