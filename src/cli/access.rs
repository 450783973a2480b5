//! `renew access`: who may use the pages with a login.

use chrono::{DateTime, Utc};
use serde::Serialize;

use super::common::audit;
use super::common::command::{Args, Command, Flag, JSON, Operands, Task, Usage};
use super::common::load::{self, UsableConfig};
use super::printing::output;
use super::printing::table::{Table, WIDTH};
use super::printing::untrusted_text::one_line;
use crate::status::time::minute;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::ConfigFile;
use renew_core::state::access::{Access, Person, Reach, Right};
use renew_core::state::history::StoredProblem;

/// The `access` command.
pub(super) const COMMAND: Command = Command {
    name: "access",
    summary: "let a person use the pages with logs and buttons",
    task: Task::Daemon,
    help: HELP,
    options: &[ACT, JSON],
    operands: Operands::Keyword(&["grant", "list", "revoke"]),
    run,
};

const ACT: Flag =
    Flag::switch("--act", "also allow the buttons; otherwise the person can only look");

const HELP: &str = "Usage: renew [--config PATH] access grant PERSON [NAME...] [--act]
       renew [--config PATH] access list [--json]
       renew [--config PATH] access revoke PERSON

`grant` lets PERSON log in at web.url, and prints a random password. It is shown
only this once, since renew stores only its hash. The person sees the status,
history and container output of the services NAME, or else of all. A second
grant replaces the first, with its password and its sessions.

`revoke` ends the access and all its sessions at once. Neither needs a restart.

{options}

Exit codes: 0; 1 without web.url, or if there is no such service or person.

Example:
  renew access grant ann shop blog --act
";

/// The longest name. An e-mail address fits.
const NAME_CHARS_MAX: usize = 64;

#[derive(Serialize)]
struct Document {
    /// Everybody who has access.
    people: Vec<PersonPart>,
    /// Why the list cannot be read. The exit code is 1 then.
    errors: Vec<StoredProblem>,
}

#[derive(Serialize)]
struct PersonPart {
    /// The name for the login.
    name: String,
    /// True if the person may press buttons.
    may_act: bool,
    /// The services that the person may see; `None` for all.
    services: Option<Vec<String>>,
    /// The time of the grant.
    since: DateTime<Utc>,
    /// The login of each session that lasts, the oldest first.
    sessions: Vec<DateTime<Utc>>,
}

impl From<&Person> for PersonPart {
    fn from(person: &Person) -> PersonPart {
        PersonPart {
            name: person.name.clone(),
            may_act: person.right == Right::Act,
            services: match &person.services {
                Reach::All => None,
                Reach::Only(names) => Some(names.iter().cloned().collect()),
            },
            since: person.since,
            sessions: person.logins(SystemClock::default().now()),
        }
    }
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let words = Vec::from_iter(args.operands.iter().map(String::as_str));
    let text = match words[..] {
        ["grant", person, ref services @ ..] => {
            args.only(&[ACT])?;
            let (person, right) =
                (name(person)?, if args.has(ACT) { Right::Act } else { Right::Look });
            load::with_config(file, |usable| grant(usable, person, right, services))
        }
        ["revoke", person] => {
            args.only(&[])?;
            load::with_config(file, |usable| revoke(usable, person))
        }
        [] | ["list"] => {
            args.only(&[JSON])?;
            return Ok(list(file, args));
        }
        _ => return Err("access needs `grant PERSON`, `list` or `revoke PERSON`".to_owned()),
    };
    Ok(output::print_result(text))
}

/// Checks a name. Without a blank it cannot pass for `uid 0` in the history.
fn name(text: &str) -> Usage<&str> {
    let is_plain = text.chars().all(|c| c.is_alphanumeric() || "._-@+".contains(c));
    if is_plain && (1..=NAME_CHARS_MAX).contains(&text.chars().count()) {
        return Ok(text);
    }
    Err(format!(
        "\"{}\" cannot be the name of a person: use up to {NAME_CHARS_MAX} letters, digits and . _ - @ +",
        one_line(text)
    ))
}

fn grant(
    usable: &UsableConfig,
    name: &str,
    right: Right,
    services: &[&str],
) -> Result<String, Problem> {
    let config = &usable.config;
    let page = config.page_of(None).ok_or_else(|| {
        let resolution = "set web.url and web.listen first; docs/web.md has an example";
        Problem::setup(Cause::Config, "the pages with a login are off", resolution)
    })?;
    // Without this, a forgotten name would give access to everything.
    if config.service(name).is_some() {
        let message = format!("{name} is a service, and the person comes first");
        return Err(Problem::setup(
            Cause::Config,
            message,
            "name the person otherwise than any service",
        ));
    }
    for service in services {
        load::service(config, service)?;
    }
    let reach = match services {
        [] => Reach::All,
        names => Reach::Only(names.iter().map(|it| (*it).to_owned()).collect()),
    };
    let (had_access, password) = Access::update(&usable.state()?, |access| {
        let had_access = access.person(name).is_some();
        Ok((had_access, access.grant(name, right, reach, SystemClock::default().now())?))
    })?;
    let verb = if right == Right::Act { "look at and act on" } else { "look at" };
    let services =
        if services.is_empty() { "all services".to_owned() } else { services.join(", ") };
    let granted = format!("{name} may {verb} {services}");
    audit::record_for(config, "grant", None, &granted);
    let earlier =
        if had_access { " The earlier password and its sessions have ended." } else { "" };
    Ok(format!(
        "{granted}.{earlier}\n\n  Page:      {page}\n  Name:      {name}\n  Password:  {password}\n\n\
         The password is shown only this once.\n"
    ))
}

fn revoke(usable: &UsableConfig, name: &str) -> Result<String, Problem> {
    let Person { name, .. } = Access::update(&usable.state()?, |access| {
        access.revoke(name).ok_or_else(|| {
            let message = format!("nobody called {} has access", one_line(name));
            Problem::setup(Cause::Config, message, "`renew access list` has the names")
        })
    })?;
    audit::record_for(&usable.config, "revoke", None, &name);
    Ok(format!("{name} has no access any more, and is logged out.\n"))
}

fn list(file: Option<&ConfigFile>, args: &Args) -> u8 {
    let access = load::with_config(file, |usable| Access::of(&usable.state()?));
    let people = access.map(|access| Vec::from_iter(access.people.iter().map(PersonPart::from)));
    if !args.has(JSON) {
        return output::print_result(people.map(|people| table(&people)));
    }
    let errors =
        Vec::from_iter(people.as_ref().err().into_iter().flatten().map(StoredProblem::from));
    let code = if errors.is_empty() { 0 } else { output::EXIT_SETUP };
    output::print_json(&Document { people: people.unwrap_or_default(), errors }, code)
}

fn table(people: &[PersonPart]) -> String {
    let mut table = Table::new(&["PERSON", "MAY", "SERVICES", "SESSIONS", "LAST LOGIN"]);
    for PersonPart { name, may_act, services, sessions, .. } in people {
        table.row(&[
            name.clone(),
            if *may_act { "act" } else { "look" }.to_owned(),
            services.as_ref().map_or("all".to_owned(), |names| names.join(", ")),
            sessions.len().to_string(),
            sessions.last().copied().map_or("-".to_owned(), minute),
        ]);
    }
    if table.is_empty() { "Nobody has access.\n".to_owned() } else { table.render(WIDTH) }
}
