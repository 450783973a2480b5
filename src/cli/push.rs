//! `renew push`: ships the working tree or a commit to enrolled hosts. Reads no renew.json.
//!
//! A line in which every word is the name of a host is a push, also if the first is named `why` or `pause`.

pub mod commands;
mod flags;
mod remedy;
pub mod results;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;

use super::common::command::{ALL, Args, Command, JSON, Operands, Task, Usage};
use super::common::signals::Signals;
use super::history;
use super::pause::{FOR, REASON};
use super::printing::output;
use super::printing::untrusted_text::one_line;
use super::unlock::HOLDER;
use crate::push::pki::authority::random;
use crate::push::pki::trust::is_name;
use crate::push::protocol::{FollowRequest, Remedy, RollbackRequest};
use crate::push::sender::delivery::{Errand, Shipment};
use crate::push::sender::fleet::Fleet;
use crate::push::sender::rollout::{HostChoice, Rollout};
use crate::push::sender::upkeep::{FleetMember, HOSTS_AT_ONCE_MAX, RosterGap, gather};
use flags::{BATCH, COMMIT, DRY_RUN, EXCEPT, EXIT_CODE, INCLUDE_SELF, PLAN, TIMEOUT, TO};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::temp;
use renew_base::sys::env;
use renew_base::sys::exec::SystemExec;
use renew_base::sys::sha256::hex;
use renew_base::sys::threads::mutex::locked;
use renew_clients::git::push::outgoing::LocalRepository;
use renew_core::config::value::duration;
use renew_reconcile::bytes;
use renew_stacks::source::target::short;

/// The `push` command.
pub(super) const COMMAND: Command = Command {
    name: "push",
    summary: "ship this working tree to enrolled hosts, and deploy it",
    task: Task::Fleet,
    help: HELP,
    options: &[
        ALL.described("every enrolled host, in the order of their names"),
        EXCEPT,
        COMMIT,
        BATCH,
        INCLUDE_SELF,
        DRY_RUN,
        PLAN,
        EXIT_CODE,
        TIMEOUT,
        TO,
        HOLDER.described("for `unlock`: free the slot of another host"),
        FOR.described("for `pause`: end it after this time"),
        REASON.described("for `pause`: a note that the status shows"),
        JSON,
    ],
    operands: Operands::KeywordOrHosts(VERBS),
    run: |_, args| run(args),
};

/// The words after `push` that are commands. A host may be named like one that is not reserved.
const VERBS: &[&str] = &[
    "rollback", "follow", "releases", "result", "why", "retry", "accept", "approve", "unlock",
    "pause", "resume",
];
/// Those of them that never name a host.
pub const RESERVED: &[&str] = VERBS.split_at(4).0;

const VERB_USAGE: &str =
    "push takes releases HOST, result HOST RUN, or else the command with HOST SERVICE";

const TIMEOUT_DEFAULT: Duration = Duration::from_mins(2);

const HELP: &str = "Usage: renew push (HOST... | --all [--except HOST]...) [--commit REV]
                  [--batch N] [--include-self] [--timeout DURATION] [--json]
                  [--dry-run | --plan [--exit-code]]
       renew push why|retry|accept|follow|resume HOST SERVICE [--json]
       renew push rollback HOST SERVICE [--to ID] [--json]
       renew push approve HOST SERVICE [ID] [--json]
       renew push unlock HOST SERVICE [--holder ID] [--json]
       renew push pause HOST SERVICE [--for 2h] [--reason TEXT] [--json]
       renew push releases HOST [--json]
       renew push result HOST RUN [--json]

Ships the git working tree that you are in: staged, unstaged and untracked
files, but no ignored ones and none that look like private keys. Each host
deploys it like a fetched commit, verifies it, and rolls back if it fails.

One host goes first, and none follows one that is not good. A host finishes its
run even if this command is interrupted; `result` asks for it later.

`releases` is `renew history` on the host, and the other words are the commands
of those names there. All but `why`, `unlock` and `pause` then run the service.
`renew fleet --help` says how to enrol hosts, and how to see them all.

{options}

Exit codes:
  0  every host runs the commit, or keeps it pending on purpose; with --plan,
     every host has made a plan
  1  a problem with the fleet, git, the configuration or a compose file
  2  a change failed or was rolled back; a host is unreachable or unknown
  3  a host refused, or was not tried

Examples:
  renew push web1 --plan
  renew push --all --batch 3 --commit v1.4
";

/// The settings of a rollout that come from the command line.
struct Request<'a> {
    args: &'a Args,
    batch: usize,
    patience: Duration,
}

fn run(args: &Args) -> Usage<u8> {
    let batch = args.value(BATCH).map_or(Some(1), |text| text.parse().ok());
    let batch = batch.filter(|batch| (1..=HOSTS_AT_ONCE_MAX).contains(batch));
    let batch = batch.ok_or(format!("--batch needs a number from 1 to {HOSTS_AT_ONCE_MAX}"))?;
    let patience = args.value(TIMEOUT).map_or(Ok(TIMEOUT_DEFAULT), |text| duration::parse(&text));
    let patience = patience.map_err(|_| "--timeout needs a duration like 2m")?;
    let request = Request { args, batch, patience };
    let words: Vec<&str> = args.operands.iter().map(String::as_str).collect();
    // A line of hosts means what it meant before the first of them became a verb.
    let are_hosts =
        || Fleet::open().is_ok_and(|fleet| words.iter().all(|word| fleet.host(word).is_ok()));
    let verb = words
        .first()
        .filter(|word| RESERVED.contains(word) || VERBS.contains(word) && !are_hosts());
    let done = match words[..] {
        _ if verb.is_none() => check_shipping(args).map(|()| request.ship())?,
        ["why", host, service] => args.only(&[JSON]).map(|()| remedy::why(host, service, args))?,
        ["rollback", host, service] => {
            args.only(&[TO, TIMEOUT, JSON])?;
            let to = args.value(TO).as_deref().map(super::rollback::release_number).transpose()?;
            let order = RollbackRequest { service: service.to_owned(), to };
            request.ask_one(host, Errand::Rollback(&order), None)
        }
        ["follow", host, service] => {
            args.only(&[TIMEOUT, JSON])?;
            let order = FollowRequest { service: service.to_owned() };
            request.ask_one(host, Errand::Follow(&order), None)
        }
        ["approve", host, service] | ["approve", host, service, _] => {
            args.only(&[TIMEOUT, JSON])?;
            let remedy =
                Remedy::Approve { service: service.to_owned(), id: args.operands.get(3).cloned() };
            request.ask_one(host, Errand::Remedy(&remedy), None)
        }
        ["result", host, run] if is_name(run) => {
            args.only(&[TIMEOUT, JSON])?;
            request.ask_one(host, Errand::Recall, Some(run))
        }
        ["releases", host] => args.only(&[JSON]).map(|()| releases(host, args))?,
        [verb, host, service] => match remedy::named(verb, service, args)?.ok_or(VERB_USAGE)? {
            remedy if remedy.has_run() => request.ask_one(host, Errand::Remedy(&remedy), None),
            remedy => remedy::apply(host, &remedy, args),
        },
        _ => return Err(VERB_USAGE.into()),
    };
    Ok(done.unwrap_or_else(|problem| results::fail(problem, args)))
}

fn check_shipping(args: &Args) -> Usage<()> {
    for (is_wrong, message) in [
        (
            args.operands.is_empty() != args.has(ALL),
            "push needs either the names of hosts or --all",
        ),
        (args.has(DRY_RUN) && args.has(PLAN), "push takes --dry-run or --plan, not both"),
        (args.has(EXCEPT) && !args.has(ALL), "--except needs --all"),
        (args.has(EXIT_CODE) && !args.has(PLAN), "--exit-code needs --plan"),
    ] {
        if is_wrong {
            return Err(message.to_owned());
        }
    }
    args.only(&[ALL, EXCEPT, COMMIT, BATCH, INCLUDE_SELF, DRY_RUN, PLAN, EXIT_CODE, TIMEOUT, JSON])
}

impl Request<'_> {
    fn ship(&self) -> Result<u8, Problem> {
        let (args, fleet) = (self.args, Fleet::open_renewed()?);
        let excepted = args.values(EXCEPT).join(",");
        let excepted: Vec<&str> =
            excepted.split(',').map(str::trim).filter(|it| !it.is_empty()).collect();
        let hosts = chosen_hosts(&fleet, &args.operands, &excepted)?;
        temp::sweep_shared();
        let exec = SystemExec::default();
        let repository = LocalRepository::open(&env::current_dir(), &exec)?;
        let mut shipment =
            Shipment::prepare(repository, args.value(COMMIT).as_deref(), &fleet.operator)?;
        if args.has(DRY_RUN) {
            return dry_run(&fleet, &hosts, &shipment, args);
        }
        // Only the holder of the authority knows by itself what was revoked.
        let gap = if args.has(ALL) || !fleet.has_authority() {
            gather(&fleet)
        } else {
            RosterGap::default()
        };
        let choice = if args.has(ALL) { HostChoice::All(&gap) } else { HostChoice::Named };
        shipment.reuse_signature(&fleet, &hosts)?;
        let errand =
            if args.has(PLAN) { Errand::Plan(&shipment) } else { Errand::Deploy(&shipment) };
        self.roll_out(&fleet, &hosts, choice, errand, None)
    }

    fn ask_one(&self, host: &str, errand: Errand<'_>, run: Option<&str>) -> Result<u8, Problem> {
        let fleet = Fleet::open_renewed()?;
        let hosts = chosen_hosts(&fleet, &[host.to_owned()], &[])?;
        self.roll_out(&fleet, &hosts, HostChoice::Named, errand, run)
    }

    fn roll_out(
        &self,
        fleet: &Fleet,
        hosts: &[String],
        choice: HostChoice<'_>,
        errand: Errand<'_>,
        run: Option<&str>,
    ) -> Result<u8, Problem> {
        let fresh = hex(&random::<8>()?);
        let Request { args, batch, patience } = *self;
        let includes_self = args.has(INCLUDE_SELF);
        let (run, asked) = (run.unwrap_or(&fresh), Arc::default());
        if !matches!(errand, Errand::Plan(_)) {
            let (run, asked) = (run.to_owned(), Arc::clone(&asked));
            Signals::exit_with(move || interruption(&run, &asked));
        }
        let rollout = Rollout { fleet, errand, run, batch, patience, includes_self, choice, asked };
        Ok(results::print(&rollout, &rollout.carry_out(hosts), args))
    }
}

/// Says how to get the results of the hosts that have been `asked`.
fn interruption(run: &str, asked: &Mutex<BTreeMap<String, String>>) -> String {
    let asked = locked(asked);
    let commands =
        asked.iter().map(|(host, run)| format!("\n  -> `renew push result {host} {run}`"));
    format!(
        "run {run} was interrupted; a host that has begun it finishes it{}",
        commands.collect::<String>()
    )
}

/// The named hosts in their order and each once; if none is named, all but the `excepted` ones.
pub fn chosen_hosts(
    fleet: &Fleet,
    named: &[String],
    excepted: &[&str],
) -> Result<Vec<String>, Problem> {
    excepted.iter().try_for_each(|name| fleet.host(name).map(drop))?;
    let mut hosts = Vec::new();
    for name in named.iter().chain(fleet.roster.hosts.keys().filter(|_| named.is_empty())) {
        fleet.host(name)?;
        if !hosts.contains(name) && !excepted.contains(&name.as_str()) {
            hosts.push(name.clone());
        }
    }
    if hosts.is_empty() {
        let (message, resolution) = match excepted {
            [] => ("the fleet has no host", "run `renew invite` on a host"),
            _ => ("--except leaves no host", "`renew fleet list` shows the hosts"),
        };
        return Err(Problem::setup(Cause::UnknownMember, message, resolution));
    }
    Ok(hosts)
}

/// Lists for each host the files that differ from its last push from here, or else all files.
fn dry_run(
    fleet: &Fleet,
    hosts: &[String],
    shipment: &Shipment<'_>,
    args: &Args,
) -> Result<u8, Problem> {
    let commit = &shipment.commit.id;
    let mut groups: Vec<(Option<String>, Vec<&str>)> = Vec::new();
    for name in hosts {
        let base = shipment.last_pushed(FleetMember { fleet, name })?;
        match groups.iter_mut().find(|(other, _)| *other == base) {
            Some((_, names)) => names.push(name),
            None => groups.push((base, vec![name])),
        }
    }
    let (mut text, mut parts) = (format!("Would ship {}.\n", short(commit)), Vec::new());
    for (base, names) in groups {
        let files = shipment.repository.changed_files(commit, base.as_deref())?;
        let length = shipment.pack(base.iter().cloned().collect())?.length;
        let what = base
            .as_deref()
            .map_or("all files".to_owned(), |id| format!("changes since {}", short(id)));
        text += &format!("To {}, in at most {}, {what}:\n", names.join(", "), bytes(length));
        text.extend(files.iter().map(|path| format!("  {}\n", one_line(path))));
        for name in names {
            parts.push(json!({ "name": name, "base": base, "pack_bytes": length, "files": files }));
        }
    }
    if args.has(JSON) {
        let document = json!({ "commit": commit, "hosts": parts, "errors": [], "exit_code": 0 });
        return Ok(output::print_json(&document, 0));
    }
    Ok(output::print_text(&(text + "No host was asked.\n"), Vec::new()))
}

fn releases(name: &str, args: &Args) -> Result<u8, Problem> {
    let fleet = Fleet::open_renewed()?;
    let releases = FleetMember { fleet: &fleet, name }.releases()?;
    if args.has(JSON) {
        return Ok(output::print_json(&releases, 0));
    }
    let text = history::text_of_host(name, &releases).ok_or_else(|| {
        let message = format!("{name} sent a history that this version of renew cannot read");
        Problem::engine(Cause::NoAnswer, message, "--json prints it as it came")
    })?;
    Ok(output::print_text(&text, Vec::new()))
}
