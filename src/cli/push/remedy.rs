//! `renew push why`, and the remedies that need no run on the host.

use serde::Deserialize;
use serde_json::Value;

use super::commands::Origin;
use super::flags::TIMEOUT;
use crate::cli::common::command::{Args, JSON, Usage};
use crate::cli::pause::{FOR, REASON, positive_duration};
use crate::cli::printing::output;
use crate::cli::printing::output::EXIT_SETUP;
use crate::cli::printing::screen::Screen;
use crate::cli::unlock::HOLDER;
use crate::cli::why::text::{Passage, render};
use crate::push::protocol::Remedy;
use crate::push::sender::fleet::Fleet;
use crate::push::sender::upkeep::FleetMember;
use renew_base::problem::{Cause, Problem};
use renew_core::state::history::StoredProblem;

/// Reads the remedy that a verb names, and checks its options.
pub fn named(verb: &str, service: &str, args: &Args) -> Usage<Option<Remedy>> {
    let service = service.to_owned();
    let (remedy, options) = match verb {
        "retry" => (Remedy::Retry { service }, &[TIMEOUT, JSON][..]),
        "accept" => (Remedy::Accept { service }, &[TIMEOUT, JSON][..]),
        "resume" => (Remedy::Resume { service }, &[TIMEOUT, JSON][..]),
        "unlock" => (Remedy::Unlock { service, holder: args.value(HOLDER) }, &[HOLDER, JSON][..]),
        "pause" => {
            let (duration, reason) = (args.value(FOR), args.value(REASON));
            duration.as_deref().map(positive_duration).transpose()?;
            (Remedy::Pause { service, duration, reason }, &[FOR, REASON, JSON][..])
        }
        _ => return Ok(None),
    };
    args.only(options).map(|()| Some(remedy))
}

/// Applies a remedy without a run, and prints its effect.
pub fn apply(name: &str, remedy: &Remedy, args: &Args) -> Result<u8, Problem> {
    let fleet = Fleet::open_renewed()?;
    fleet.host(name)?;
    let (host, origin) = (FleetMember { fleet: &fleet, name }, Origin::of(&fleet, name));
    let answer = host.send_remedy(remedy, "").and_then(|answer| answer.success::<Value>());
    let document = answer.map_err(|problem| of_host(host, problem))?;
    if args.has(JSON) {
        return Ok(output::print_json(&document, 0));
    }
    let lines = Vec::<String>::deserialize(&document["effect"]).unwrap_or_default();
    let lines: Vec<String> =
        lines.iter().map(|line| format!("{name}: {}", origin.translate(line, None))).collect();
    Ok(output::print_text(&Screen::unwrapped_in_pipes().quote(&lines), Vec::new()))
}

/// Prints a host's explanation of a service.
pub fn why(name: &str, service: &str, args: &Args) -> Result<u8, Problem> {
    let fleet = Fleet::open_renewed()?;
    fleet.host(name)?;
    let (host, origin) = (FleetMember { fleet: &fleet, name }, Origin::of(&fleet, name));
    let service = service.split('/').next().unwrap_or_default();
    let document = host.why(service).map_err(|problem| of_host(host, problem))?;
    let errors = Vec::<StoredProblem>::deserialize(&document["errors"]).unwrap_or_default();
    if args.has(JSON) {
        return Ok(output::print_json(&document, if errors.is_empty() { 0 } else { EXIT_SETUP }));
    }
    let passages = Vec::<Passage>::deserialize(&document["text"]).unwrap_or_default();
    let screen = Screen::of_stdout();
    let say = |lines: &[String]| {
        screen.quote(
            &lines.iter().map(|line| origin.translate(line, Some(service))).collect::<Vec<_>>(),
        )
    };
    let problems = errors
        .into_iter()
        .map(|it| Problem::setup(Cause::from_key(&it.reason), it.message, it.resolution));
    Ok(output::print_text(
        &render(&passages, screen, say),
        problems.map(|it| of_host(host, it)).collect(),
    ))
}

/// Names the host of a problem, and rewrites its commands.
fn of_host(host: FleetMember<'_>, problem: Problem) -> Problem {
    let resolution = Origin::of(host.fleet, host.name).translate(&problem.resolution, None);
    host.named(problem).with_resolution(resolution)
}
