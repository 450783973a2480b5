//! `renew push`: ships the working tree or a commit to enrolled hosts. Reads no renew.json.

pub mod results;

use std::time::Duration;

use serde_json::json;

use super::command::{ALL, Args, Command, Flag, JSON, Operands, Usage};
use super::untrusted_text::one_line;
use super::{history, output};
use crate::config::value::duration;
use crate::git::outgoing::LocalRepository;
use crate::problem::{Cause, Problem};
use crate::push::pki::authority::random;
use crate::push::pki::trust::is_name;
use crate::push::protocol::{FollowRequest, RollbackRequest};
use crate::push::sender::delivery::{Errand, Shipment};
use crate::push::sender::fleet::Fleet;
use crate::push::sender::rollout::Rollout;
use crate::push::sender::upkeep::{FleetMember, HOSTS_AT_ONCE_MAX};
use crate::reconcile::{bytes, short};
use crate::sys::exec::SystemExec;
use crate::sys::sha256::hex;
use crate::sys::{env, temp};

/// The `push` command.
pub(super) const COMMAND: Command = Command {
    name: "push",
    summary: "ship this working tree to enrolled hosts, and deploy it",
    help: HELP,
    options: &[
        ALL.described("every enrolled host, in the order of their names"),
        COMMIT,
        BATCH,
        INCLUDE_SELF,
        DRY_RUN,
        PLAN,
        TIMEOUT,
        TO,
        JSON,
    ],
    operands: Operands::KeywordOrHosts(KEYWORDS),
    run: |_, args| run(args),
};

/// The words after `push` that do not name a host.
pub const KEYWORDS: &[&str] = &["rollback", "follow", "releases", "result"];

const COMMIT: Flag = Flag::with_value(
    "--commit",
    "REV",
    "a revision",
    "ship this commit instead of the working tree",
);
const BATCH: Flag = Flag::with_value(
    "--batch",
    "N",
    "a number",
    "hosts at a time after the first one; 1 by default",
);
const INCLUDE_SELF: Flag = Flag::switch(
    "--include-self",
    "after a good run, have the host update renew; waits for the end of the trial",
);
const DRY_RUN: Flag = Flag::switch("--dry-run", "list what would ship, and ask no host");
const PLAN: Flag = Flag::switch("--plan", "ask each host what it would do, and change nothing");
const TIMEOUT: Flag = Flag::with_value(
    "--timeout",
    "DURATION",
    "a duration like 2m",
    "how long to keep asking a host that stopped answering; 2m by default",
);
const TO: Flag =
    Flag::with_value("--to", "ID", "the number of a release", "the release to roll back to");

const TIMEOUT_DEFAULT: Duration = Duration::from_secs(120);

const HELP: &str = "Usage: renew push (HOST... | --all) [--commit REV] [--batch N] [--include-self]
                  [--dry-run | --plan] [--timeout DURATION] [--json]
       renew push rollback HOST SERVICE [--to ID] [--json]
       renew push follow HOST SERVICE [--json]
       renew push releases HOST [--json]
       renew push result HOST RUN [--json]

Ships the git working tree that you are in: staged, unstaged and untracked
files, but no ignored ones and none that look like private keys. Each host
deploys it like a fetched commit, verifies it, and rolls back if it fails.

One host goes first, and none follows one that is not good. A host finishes its
run even if this command is interrupted; `result` asks for it later. `rollback`,
`follow` and `releases` are `renew rollback`, `renew follow` and `renew history`
on the host. `renew fleet --help` says how to enrol hosts.

{options}

Exit codes:
  0  every host runs the commit, or keeps it pending on purpose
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
    let done = match words[..] {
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
        ["result", host, run] if is_name(run) => {
            args.only(&[TIMEOUT, JSON])?;
            request.ask_one(host, Errand::Recall, Some(run))
        }
        ["releases", host] => args.only(&[JSON]).map(|()| releases(host, args))?,
        [word, ..] if KEYWORDS.contains(&word) => {
            return Err("push takes rollback HOST SERVICE, follow HOST SERVICE, releases HOST \
                        or result HOST RUN"
                .into());
        }
        _ if words.is_empty() != args.has(ALL) => {
            return Err("push needs either the names of hosts or --all".into());
        }
        _ if args.has(DRY_RUN) && args.has(PLAN) => {
            return Err("push takes --dry-run or --plan, not both".into());
        }
        _ => args
            .only(&[ALL, COMMIT, BATCH, INCLUDE_SELF, DRY_RUN, PLAN, TIMEOUT, JSON])
            .map(|()| request.ship())?,
    };
    Ok(done.unwrap_or_else(|problem| results::fail(problem, args)))
}

impl Request<'_> {
    fn ship(&self) -> Result<u8, Problem> {
        let (args, fleet) = (self.args, Fleet::open_renewed()?);
        let hosts = chosen_hosts(&fleet, &args.operands)?;
        temp::sweep_shared();
        let exec = SystemExec::default();
        let repository = LocalRepository::open(&env::current_dir(), &exec)?;
        let shipment =
            Shipment::prepare(repository, args.value(COMMIT).as_deref(), &fleet.operator)?;
        if args.has(DRY_RUN) {
            return dry_run(&fleet, &hosts, &shipment, args);
        }
        let errand =
            if args.has(PLAN) { Errand::Plan(&shipment) } else { Errand::Deploy(&shipment) };
        self.roll_out(&fleet, &hosts, errand, None)
    }

    fn ask_one(&self, host: &str, errand: Errand<'_>, run: Option<&str>) -> Result<u8, Problem> {
        let fleet = Fleet::open_renewed()?;
        self.roll_out(&fleet, &chosen_hosts(&fleet, &[host.to_owned()])?, errand, run)
    }

    fn roll_out(
        &self,
        fleet: &Fleet,
        hosts: &[String],
        errand: Errand<'_>,
        run: Option<&str>,
    ) -> Result<u8, Problem> {
        let fresh = hex(&random::<8>()?);
        let Request { args, batch, patience } = *self;
        let includes_self = args.has(INCLUDE_SELF);
        let rollout =
            Rollout { fleet, errand, run: run.unwrap_or(&fresh), batch, patience, includes_self };
        Ok(results::print(&rollout, &rollout.carry_out(hosts), args))
    }
}

/// The named hosts in their order and each once; all hosts if none is named.
fn chosen_hosts(fleet: &Fleet, named: &[String]) -> Result<Vec<String>, Problem> {
    let mut hosts = Vec::new();
    for name in named.iter().chain(fleet.roster.hosts.keys().filter(|_| named.is_empty())) {
        fleet.host(name)?;
        if !hosts.contains(name) {
            hosts.push(name.clone());
        }
    }
    if hosts.is_empty() {
        let resolution = "run `renew invite` on a host";
        return Err(Problem::setup(Cause::UnknownMember, "the fleet has no host", resolution));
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
    let releases = FleetMember { fleet: &Fleet::open_renewed()?, name }.releases()?;
    if args.has(JSON) {
        return Ok(output::print_json(&releases, 0));
    }
    let text = history::text_of_host(name, &releases).ok_or_else(|| {
        let message = format!("{name} sent a history that this version of renew cannot read");
        Problem::engine(Cause::NoAnswer, message, "--json prints it as it came")
    })?;
    Ok(output::print_text(&text, Vec::new()))
}
