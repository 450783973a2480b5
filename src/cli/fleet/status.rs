//! `renew fleet status`: all hosts on one screen, and below them what needs a human, by cause.

use std::str::FromStr;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cli::common::command::{Args, JSON};
use crate::cli::printing::output;
use crate::cli::printing::screen::{Screen, Tone};
use crate::cli::printing::table::Table;
use crate::cli::printing::untrusted_text::one_line;
use crate::cli::push::chosen_hosts;
use crate::cli::push::commands::Origin;
use crate::cli::sync::EXIT_ENGINE;
use crate::push::sender::fleet::Fleet;
use crate::push::sender::upkeep::{FleetMember, for_each_host};
use renew_base::problem::{Cause, Problem};
use renew_core::decide::answers::{AgainstGit, CommitResult, Health};
use renew_core::decide::outcome::Outcome;
use renew_core::state::history::StoredProblem;
use renew_stacks::source::target::short;

/// The key beside a host's status document which says that none of its conditions needs a person.
pub const ALL_CLEAR: &str = "all_clear";

/// One host, as it answered.
#[derive(Serialize)]
struct HostPart {
    /// The name of the host.
    name: String,
    /// Its state, as in the table.
    state: String,
    /// The gravest [answer against git](monitoring.md#two-answers) of its services; `None` if it gives none.
    git: Option<&'static str>,
    /// Their gravest health.
    health: Option<&'static str>,
    /// Its commit.
    commit: Option<String>,
    /// Its version of renew.
    version: Option<String>,
    /// What somebody should look at there.
    needs_human: Vec<Need>,
    /// The reason why it gave no status.
    error: Option<StoredProblem>,
    /// Its document of `status --json`.
    status: Value,
    #[serde(skip)]
    is_all_clear: bool,
}

/// A condition of a host that needs an operator.
#[derive(Serialize, Deserialize)]
struct Need {
    /// The service; `None` for the host as a whole.
    service: Option<String>,
    #[serde(flatten)]
    problem: StoredProblem,
}

/// Asks the named hosts, or all, and returns the exit code.
pub fn show(names: &[String], args: &Args) -> Result<u8, Problem> {
    let fleet = Fleet::open_renewed()?;
    let hosts = for_each_host(&fleet, &chosen_hosts(&fleet, names, &[])?, ask);
    let code = if hosts.iter().all(|host| host.needs_human.is_empty()) { 0 } else { EXIT_ENGINE };
    if args.has(JSON) {
        return Ok(output::print_json(
            &json!({ "hosts": hosts, "errors": [], "exit_code": code }),
            code,
        ));
    }
    let screen = Screen::unwrapped_in_pipes();
    let text = format!("{}\n{}", table(&hosts, screen), needs(&fleet, &hosts, screen));
    Ok(output::print_text(&text, Vec::new()).max(code))
}

fn ask(host: FleetMember<'_>) -> HostPart {
    let answer = host.status();
    let error = answer.as_ref().err().map(StoredProblem::from);
    let mut status = answer.unwrap_or_default();
    let is_all_clear = match status.as_object_mut().and_then(|keys| keys.remove(ALL_CLEAR)) {
        Some(said) => said == true,
        None => seems_all_clear(&status),
    };
    let listed =
        ["needs_human", "errors"].into_iter().flat_map(|key| status[key].as_array()).flatten();
    let mut needs_human: Vec<Need> = listed.flat_map(Need::deserialize).collect();
    needs_human.extend(error.clone().map(|problem| Need { service: None, problem }));
    let [commit, version] =
        ["commit", "version"].map(|key| status["health"][key].as_str().map(str::to_owned));
    let state = match error.as_ref().map(|error| Cause::from_key(&error.reason)) {
        Some(Cause::Unreachable | Cause::NoAnswer) => "unreachable",
        Some(_) => "unknown",
        None => state(&status, &needs_human),
    };
    // A commit that changes no service makes no release, and yet the host is in step with it.
    let target = status["target"].as_str().filter(|_| state == Outcome::Ok.name());
    let commit = target.map(str::to_owned).or(commit);
    HostPart {
        name: host.name.to_owned(),
        state: state.to_owned(),
        git: answers(&status, "git").min().map(AgainstGit::name),
        health: Health::gravest(answers(&status, "health")).map(Health::name),
        commit,
        version,
        needs_human,
        error,
        status,
        is_all_clear,
    }
}

/// Judges the document of an earlier renew, which does not say it.
fn seems_all_clear(status: &Value) -> bool {
    let mut services = status["services"].as_array().into_iter().flatten();
    status["result"] != CommitResult::Failure.name() && services.all(|it| it["approval"].is_null())
}

/// The answers of a host's services under a `key`. One that this version does not know is not good.
fn answers<T: FromStr + Default>(status: &Value, key: &str) -> impl Iterator<Item = T> {
    let services = status["services"].as_array().into_iter().flatten();
    services.filter_map(move |service| Some(service[key].as_str()?.parse().unwrap_or_default()))
}

/// The worst state of a host's services.
fn state(status: &Value, needs: &[Need]) -> &'static str {
    let services = status["services"].as_array().into_iter().flatten();
    let mut results = services.filter_map(|it| it["state"].as_str()?.parse().ok()).peekable();
    let has_run = results.peek().is_some();
    match Outcome::worst(results) {
        Outcome::Ok if !needs.is_empty() => "needs_human",
        Outcome::Ok if !has_run => "never_run",
        worst => worst.name(),
    }
}

fn table(hosts: &[HostPart], screen: Screen) -> String {
    let mut table = Table::new(&["HOST", "STATE", "COMMIT", "VERSION", "GIT", "HEALTH"]);
    for HostPart { name, state, commit, version, git, health, .. } in hosts {
        let (commit, version) =
            (commit.as_deref().map_or("-", short), version.as_deref().unwrap_or("-"));
        let [git, health] = [git, health].map(|answer| answer.unwrap_or("-").replace('_', " "));
        table.row(&[name, &state.replace('_', " "), commit, version, &git, &health].map(one_line));
    }
    let mut blocks = table.blocks(screen.width);
    for (block, host) in blocks.iter_mut().skip(1).zip(hosts) {
        let tone = match (host.state.parse(), result(host)) {
            (_, Some(CommitResult::Failure)) => Tone::Bad,
            _ if !host.needs_human.is_empty() => Tone::Bad,
            (Ok(Outcome::Ok), None | Some(CommitResult::Success)) => Tone::Good,
            _ => Tone::Waiting,
        };
        *block = screen.paint(block, tone);
    }
    blocks.concat()
}

/// Whether the newest commit runs on a host. An earlier renew does not say.
fn result(host: &HostPart) -> Option<CommitResult> {
    Some(host.status["result"].as_str()?.parse().unwrap_or(CommitResult::Pending))
}

/// Lists each cause once, with the words of the first host that has it.
fn needs(fleet: &Fleet, hosts: &[HostPart], screen: Screen) -> String {
    let mut groups: Vec<(&Need, Vec<&str>)> = Vec::new();
    for host in hosts {
        for need in &host.needs_human {
            let is_alike = |other: &Need| {
                (&other.service, &other.problem.reason) == (&need.service, &need.problem.reason)
            };
            // Two conditions of one host are two causes.
            match groups
                .iter_mut()
                .find(|(other, names)| is_alike(other) && !names.contains(&&*host.name))
            {
                Some((_, names)) => names.push(&host.name),
                None => groups.push((need, vec![&host.name])),
            }
        }
    }
    if groups.is_empty() {
        let is_all_clear = hosts.iter().all(|host| host.is_all_clear);
        return screen
            .paint(if is_all_clear { "Nothing needs a human.\n" } else { "" }, Tone::Good);
    }
    let mut lines = Vec::new();
    for (Need { service, problem }, names) in groups {
        let origin = Origin::of(fleet, names[0]);
        let here = |text: &str| origin.translate(&text.replace('\n', "; "), service.as_deref());
        let subject = service.as_ref().map(|name| format!("{name} on ")).unwrap_or_default();
        lines.push(format!("  {subject}{} ({})", names.join(", "), problem.reason));
        let example = if names.len() > 1 { format!("{}: ", origin.name) } else { String::new() };
        lines.push(format!("    {example}{}", here(&problem.message)));
        lines.extend(
            (!problem.resolution.is_empty())
                .then(|| format!("    -> {}", here(&problem.resolution))),
        );
    }
    screen.paint("Needs a human:\n", Tone::Bad) + &screen.quote(&lines)
}
