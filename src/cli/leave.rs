//! `renew leave`: gives services back to plain docker compose. Their containers keep running.

use std::collections::BTreeMap;

use super::common::clients::clients;
use super::common::command::{Args, Command, Operands, Task, Usage};
use super::common::signals::Signals;
use super::common::{audit, load};
use super::printing::output;
use super::printing::screen::Screen;
use crate::doctor::{self, Host};
use renew_base::problem::Problem;
use renew_base::sys::container;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_base::text::sanitize;
use renew_base::text::size::bytes;
use renew_core::config::{Config, ConfigFile};
use renew_core::events::{self, Event};
use renew_core::state::{DataCopy, Pause, StateDir};
use renew_reconcile::Handback;

/// The `leave` command.
pub(super) const COMMAND: Command = Command {
    name: "leave",
    summary: "give services back to plain docker compose",
    task: Task::SetUp,
    help: HELP,
    options: &[],
    operands: Operands::Service,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] leave [NAME]

Gives service NAME, or every service, back to you. Removes its state, with its
history and earlier releases, and the stopped containers that keep old images
for a rollback. Prints the `docker compose up` that carries on without
recreating anything. Running containers, volumes, images, the working tree and
renew.json stay as they are. So do copies of data, which it lists.

Turn off the daemon or timer first. If one is still on, the service stays
paused, so that it is not taken over again.

Exit codes: 0; 1 if a run is in progress, or something cannot be removed.

Example:
  systemctl disable --now renew && renew leave
";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let signals = Signals::listen();
    let code = output::print_result(load::load(file).and_then(|usable| {
        usable.file_errors.iter().for_each(|problem| log::warn!("{problem}"));
        leave(&usable.config, args.operand(), &signals).map_err(|problem| vec![problem])
    }));
    Ok(signals.exit_code().unwrap_or(code))
}

fn leave(config: &Config, name: Option<&str>, signals: &Signals) -> Result<String, Problem> {
    let only = name.map(|name| config.service_here(name)).transpose()?;
    let clock = SystemClock::default();
    let clients = clients(&clock, config, signals.stop.clone());
    let runner = doctor::runner_of(Host { config, clients: &clients });
    let pause = Pause::new(clock.now(), None, Some("given back by `renew leave`".to_owned()));
    let state = StateDir::at(&config.state_dir);
    let mut copies = copies_by_service(&state);
    let stacks = renew_reconcile::leave(&clients, config, only, runner.as_ref().map(|_| &pause))?;
    let recorded = state.recorded();
    copies.retain(|service, _| !recorded.contains(service));
    if config.state_dir.exists() {
        for service in load::selected(config, name.map(str::to_owned).as_slice()) {
            audit::record(config, "leave", service.name.as_str(), "");
            events::publish(config, clock.now(), None, Event::GivenBack(service.name.as_str()));
        }
    }
    let (subject, path) = (name.unwrap_or("every service"), config.path.display());
    let program = container::own().map_or("renew".to_owned(), |own| {
        own.script().unwrap_or_else(|| own.command_in_new(&[], "renew"))
    });
    let again = [program.as_str(), "leave"].into_iter().chain(name).collect::<Vec<_>>().join(" ");
    let mut end = match &runner {
        Some(runner) => format!(
            "{subject} stays paused, so that {runner} does not take it over again. To finish, stop \
             {runner} and run `{again}` again, or remove the service from {path}."
        ),
        None => format!("A later sync takes {subject} over again, as long as it is in {path}."),
    };
    if name.is_none() && runner.is_none() && config.state_dir.exists() {
        end += &format!(
            " {} stays, with the event log and any file that a command above names.",
            config.state_dir.display()
        );
    }
    let mut text: String = stacks.iter().map(describe).collect();
    text.extend(copies.iter().map(|(service, copies)| describe_copies(service, copies)));
    Ok(text + &Screen::of_stdout().item("", &end))
}

/// The copies of data on the disk, of each service that has some.
fn copies_by_service(state: &StateDir) -> BTreeMap<String, Vec<DataCopy>> {
    let mut all = BTreeMap::new();
    for service in state.recorded() {
        let mut copies = state.record(&service).unwrap_or_default().data.copies;
        copies.retain(|copy| !copy.is_gone());
        all.extend((!copies.is_empty()).then_some((service, copies)));
    }
    all
}

fn describe_copies(service: &str, copies: &[DataCopy]) -> String {
    let sentence = format!(
        "{service}: these copies of data stay on the disk, and renew no longer knows them. Delete \
         those that you do not need:"
    );
    let mut text = Screen::of_stdout().item("", &sentence);
    for copy in copies {
        let kind = match copy.set_aside_at() {
            Some(_) => "set aside, with writes that are nowhere else",
            None => "a snapshot",
        };
        let line = format!("{} ({}, {kind})", copy.path.display(), bytes(copy.bytes));
        text += &format!("  {}\n", sanitize::one_line(&line));
    }
    text + "\n"
}

fn describe(stack: &Handback) -> String {
    let mut text = how_to_carry_on(stack);
    for command in &stack.retags {
        let warning = "On this host, a tag names an image that failed and was rolled back. The next \
                       `up` by hand would start that image, unless you put the good one back:";
        text += &paragraph(warning, command);
    }
    text
}

fn how_to_carry_on(stack: &Handback) -> String {
    let Handback { service, command, recreates, instead, encrypted, .. } = stack;
    let limit = match container::is_inside() {
        true => " with the compose of renew's image; another version may recreate containers once",
        false => "",
    };
    let given_back = format!("{service}: given back. This command recreates nothing{limit}:");
    let Some(instead) = instead else { return paragraph(&given_back, command) };
    let warning = match recreates {
        _ if !encrypted.is_empty() => format!(
            "Compose decrypts nothing. Before you follow the working tree, put the plain text of {} \
             where compose reads it:",
            Vec::from_iter(encrypted.iter().map(|file| sanitize::one_line(file))).join(", ")
        ),
        Some(names) => format!(
            "The working tree or the images behind its tags differ from what runs, as after a \
             rollback or with a pending change. Following them would recreate {}:",
            names.join(", ")
        ),
        None => "Compose could not tell what following the working tree would recreate:".to_owned(),
    };
    paragraph(&given_back, instead) + &paragraph(&warning, command)
}

/// A sentence and its command. The command comes from renew.json alone, and must stay as it is.
fn paragraph(sentence: &str, command: &str) -> String {
    format!("{}  {}\n\n", Screen::of_stdout().item("", sentence), sanitize::one_line(command))
}
