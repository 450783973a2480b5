//! `renew accept`: allows the next run to make a change that the data guard refuses.

use serde::Serialize;
use serde_json::Value;

use super::common::audit::Actor;
use super::common::command::{Args, Command, JSON, Operands, Task, Usage};
use super::common::signals::Signals;
use super::common::{load, next_command, verb};
use renew_base::problem::Problem;
use renew_base::secrets::hide;
use renew_base::sys::threads::stop::Stop;
use renew_core::config::ConfigFile;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Refusal, RefusalKind};
use renew_reconcile::Accepted;

/// The `accept` command.
pub(super) const COMMAND: Command = Command {
    name: "accept",
    summary: "let the next run make a change that renew refuses",
    task: Task::GoOn,
    help: HELP,
    options: &[JSON],
    operands: Operands::Services,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] accept NAME... [--json]

Lets the next run make a change of service NAME that renew refuses to make by
itself (`refused` in `renew plan`): a mount that would point elsewhere, a
project that belongs to another directory, a changed network or volume, a first
start with a blank password or mount path. It lists what it accepts, and changes
nothing itself. It covers exactly what is refused now, until that change is made
or git declares something else. Volumes are never removed: a changed one is kept
as it is.

It also lets git replace a tracked file that was written in a writable mount.
The host's content is saved first, and `renew status` says where.

After a restore of data, a branch that has moved back waits for it too.
Accepting that lets all services follow the branch.

It lets renew delete a container that has a database outside every mount. That
consent holds for good, for that path of that compose service.

It allows a start on an empty volume in place of one that has vanished, the
start of a stack whose folder already runs under another project name, and the
changes that wait after a loss of the state.

A consent to move data ends if the old container starts again before the change.

It forgets the lost sites of the service, until they answer again.

A commit can accept an edited mount, a renamed project, a changed network, such
a file or such a database too. `renew status` gives the line.

A writable mount of the git directory or the state directory (such as .:/app)
lets that container take over this host. Once accepted, it stays accepted for
as long as the compose service has such a mount.

{options}

Exit codes: 0, also if nothing is refused; 1 if a name is unknown, or no plan
could be made for a service.

Example:
  renew plan; renew accept shop && renew sync
";

#[derive(Serialize)]
struct AcceptedPart {
    /// The name of the service.
    name: String,
    /// The refusals that this call has lifted.
    accepted: Vec<RefusalPart>,
    /// Those that an earlier call has lifted.
    accepted_before: Vec<RefusalPart>,
    /// The lost sites that it has forgotten.
    forgotten_sites: Vec<String>,
}

#[derive(Serialize)]
struct RefusalPart {
    /// The key of the refusal, such as `mount_moved`.
    reason: &'static str,
    /// Its compose project.
    project: String,
    /// What was refused.
    message: String,
}

impl From<&Refusal> for RefusalPart {
    fn from(refusal: &Refusal) -> RefusalPart {
        let (project, message) = (refusal.project.clone(), hide(&refusal.describe()));
        RefusalPart { reason: refusal.kind.name(), project, message }
    }
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    args.service()?;
    let signals = Signals::listen();
    let accepted = load::require(file)
        .and_then(|file| accept(file, &args.operands, &signals.stop, Actor::Local));
    let (accepted, problems) = accepted.unwrap_or_else(|problems| (Vec::new(), problems));
    let code = verb::answer_in_part(args, accepted, problems, |all| {
        let mut lines = summary(all);
        let has_any =
            all.iter().any(|it| !it.accepted.is_empty() || !it.accepted_before.is_empty());
        lines.extend(has_any.then(|| "The next `renew sync` makes the change.".to_owned()));
        lines
    });
    let code = next_command::name_others(file, args, NextCommand::Accept, code);
    Ok(signals.exit_code().unwrap_or(code))
}

/// Carries the command out for an operator of the fleet.
pub fn remote(
    file: &ConfigFile,
    name: &str,
    stop: &Stop,
    actor: Actor<'_>,
) -> Result<Value, Problem> {
    let accepted = accept(file, &[name.to_owned()], stop, actor);
    let (accepted, mut problems) = accepted.unwrap_or_else(|problems| (Vec::new(), problems));
    // The errors of the file come first, and the one that stopped the command last.
    problems.pop().map_or_else(|| Ok(verb::remote_answer(accepted, summary)), Err)
}

/// Returns what was accepted for each service, and the problems of those that have no plan.
fn accept(
    file: &ConfigFile,
    names: &[String],
    stop: &Stop,
    actor: Actor<'_>,
) -> Result<(Vec<AcceptedPart>, Vec<Problem>), Vec<Problem>> {
    let (mut parts, mut problems) = (Vec::new(), Vec::new());
    verb::with_incoming(file, names, stop, |clients, request, services| {
        for (name, service) in names.iter().zip(services) {
            let Accepted { now, before, forgotten } =
                match renew_reconcile::accept(clients, request, service, None) {
                    Ok(accepted) => accepted,
                    Err(problem) => {
                        problems.push(problem);
                        continue;
                    }
                };
            for refusal in &now {
                actor.record(request.config, "accept", Some(name), &refusal.describe());
            }
            for site in &forgotten {
                actor.record(request.config, "accept", Some(name), &format!("{site} is gone"));
            }
            let [accepted, accepted_before] =
                [&now, &before].map(|all| all.iter().map(RefusalPart::from).collect());
            parts.push(AcceptedPart {
                name: name.clone(),
                accepted,
                accepted_before,
                forgotten_sites: forgotten,
            });
            // Nobody has seen yet what the older branch would refuse for the others.
            if now.iter().any(|refusal| refusal.kind == RefusalKind::BranchMovedBack) {
                break;
            }
        }
        Ok(())
    })?;
    Ok((parts, problems))
}

fn summary(services: &[AcceptedPart]) -> Vec<String> {
    let mut lines = Vec::new();
    for AcceptedPart { name, accepted, accepted_before, forgotten_sites } in services {
        for (label, refusals) in [("accepted", accepted), ("accepted before", accepted_before)] {
            lines.extend(
                refusals.iter().map(|refusal| format!("{name}: {label}: {}", refusal.message)),
            );
        }
        let forgotten = forgotten_sites.iter();
        lines.extend(
            forgotten.map(|site| format!("{name}: forgotten until it answers again: {site}")),
        );
        if accepted.is_empty() && accepted_before.is_empty() && forgotten_sites.is_empty() {
            lines.push(format!("{name}: nothing is refused that could be accepted"));
        }
    }
    lines
}
