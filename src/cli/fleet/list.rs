//! `renew fleet list` and `renew fleet check`: the hosts of a fleet, as noted and as they answer.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use serde_json::json;

use crate::cli::common::command::{Args, JSON};
use crate::cli::printing::output;
use crate::cli::printing::output::EXIT_SETUP;
use crate::cli::printing::screen::Screen;
use crate::cli::printing::table::Table;
use crate::cli::printing::untrusted_text::one_line;
use crate::cli::push::results::fail;
use crate::push::pki::encoding::Validity;
use crate::push::pki::trust::FleetRole;
use crate::push::sender::fleet::Fleet;
use crate::push::sender::upkeep::{FleetMember, check_clock, for_each_host};
use crate::status::time::minute;
use renew_core::state::history::StoredProblem;
use renew_stacks::source::target::short;

/// Prints the roster, and returns the exit code.
pub fn list(args: &Args) -> u8 {
    let fleet = match Fleet::open() {
        Ok(fleet) => fleet,
        Err(problem) => return fail(problem, args),
    };
    let mut table = Table::new(&["HOST", "ADDRESS", "CERTIFICATE ENDS", "LAST PUSH"]);
    let mut hosts = Vec::new();
    for (name, host) in &fleet.roster.hosts {
        let last = host.last_push.as_ref().map_or_else(
            || "never".to_owned(),
            |push| format!("{}\n{} {}", minute(push.at), short(&push.commit), push.result),
        );
        table.row(&[name, &host.address, &day(host.certificate_until), &last]);
        let mut part = json!(host);
        part["name"] = json!(name);
        hosts.push(part);
    }
    let mut people = Table::new(&["OPERATOR", "CERTIFICATE ENDS"]);
    let mut parts = Vec::new();
    for (name, until) in operators(&fleet) {
        people.row(&[name, &day(until)]);
        parts.push(json!({ "name": name, "certificate_until": until }));
    }
    if args.has(JSON) {
        return output::print_json(&json!({ "hosts": hosts, "operators": parts, "errors": [] }), 0);
    }
    output::print_text(
        &format!("{}\n{}", render_hosts(&table), people.render(Screen::of_stdout().table_width())),
        Vec::new(),
    )
}

/// The operators who are not revoked, with the end of their newest certificate.
fn operators(fleet: &Fleet) -> BTreeMap<&str, Option<DateTime<Utc>>> {
    let mut found = BTreeMap::new();
    for issued in fleet.roster.issued.iter().filter(|issued| !issued.revoked) {
        let name = issued.uri.strip_prefix(&FleetRole::Operator.uri(""));
        found.extend(name.map(|name| (name, issued.until)));
    }
    found.insert(&fleet.operator, Validity::of(&fleet.certificate).map(|own| own.until));
    found
}

/// Refreshes every host, prints what each one runs, and returns the exit code.
pub fn check(args: &Args) -> u8 {
    let fleet = match Fleet::open_renewed() {
        Ok(fleet) => fleet,
        Err(problem) => return fail(problem, args),
    };
    let names: Vec<String> = fleet.roster.hosts.keys().cloned().collect();
    let answers = for_each_host(&fleet, &names, |host| {
        host.refresh(host.connect()?)?;
        host.health().and_then(|health| check_clock(&health).map(|()| health))
    });
    let mut table = Table::new(&["HOST", "RESULT", "VERSION", "COMMIT", "SINCE"]);
    let (mut hosts, mut problems) = (Vec::new(), Vec::new());
    for (name, answer) in names.iter().zip(answers) {
        let error = answer.as_ref().err().map(StoredProblem::from);
        hosts.push(json!({ "name": name, "health": answer.as_ref().ok(), "error": error }));
        match answer {
            Ok(health) => {
                let since = health.since.map(minute).unwrap_or_default();
                let commit = health.commit.unwrap_or_default();
                table.row(&[name, "ok", &health.version, short(&commit), &since].map(one_line));
            }
            Err(problem) => {
                table.row(&[name, &one_line(problem.cause.key())]);
                problems.push(FleetMember { fleet: &fleet, name }.named(problem));
            }
        }
    }
    if args.has(JSON) {
        let code = if problems.is_empty() { 0 } else { EXIT_SETUP };
        return output::print_json(&json!({ "hosts": hosts, "errors": [] }), code);
    }
    output::print_text(&render_hosts(&table), problems)
}

fn render_hosts(table: &Table) -> String {
    match table.is_empty() {
        true => "No host is enrolled: run `renew invite` on one.\n".to_owned(),
        false => table.render(Screen::of_stdout().table_width()),
    }
}

/// Formats the end of a certificate.
pub fn day(at: Option<DateTime<Utc>>) -> String {
    at.map(|at| at.format("%F").to_string()).unwrap_or_default()
}
