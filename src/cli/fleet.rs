//! `renew fleet`: the hosts and operators that belong together for `renew push`. Reads no renew.json.

mod list;
pub mod status;

use std::path::PathBuf;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;

use super::common::command::{Args, Command, Flag, JSON, Operands, Task, Usage};
use super::printing::output;
use super::printing::untrusted_text::one_line;
use super::push::results::fail;
use crate::push::invitation::InvitationCode;
use crate::push::pki::trust::is_name;
use crate::push::sender::enrolment::{self, NewHost};
use crate::push::sender::fleet::{Fleet, FleetDir};
use crate::push::sender::link::{HostAddress, is_host};
use crate::push::sender::upkeep::{for_each_host, gather, tell};
use renew_base::problem::Problem;
use renew_base::sys::env;

/// The `fleet` command.
pub(super) const COMMAND: Command = Command {
    name: "fleet",
    summary: "show the hosts of `renew push`, and enrol hosts and operators",
    task: Task::Fleet,
    help: HELP,
    options: &[ADDRESS, SAN, INVITATION, KEY, OUT_DIR, JSON],
    operands: Operands::Keyword(&["init", "add", "status", "list", "check", "remove", "operator"]),
    run: |_, args| run(args),
};

const ADDRESS: Flag = Flag::with_value(
    "--address",
    "ADDRESS",
    "an address",
    "where the host listens; the port is 8766 by default",
);
const SAN: Flag = Flag::with_value(
    "--san",
    "NAME",
    "a name",
    "another DNS name or IP address for the certificate; may be repeated",
);
const INVITATION: Flag = Flag::with_value(
    "--invitation",
    "CODE",
    "a code",
    "the code that `renew invite` printed on the host",
);
const KEY: Flag = Flag::with_value(
    "--key",
    "KEY",
    "a public key",
    "the public key that `renew fleet operator key` printed",
);
const OUT_DIR: Flag = Flag::with_value(
    "--out-dir",
    "DIR",
    "a new folder",
    "write the member's files into this new folder; without --key they include a private key",
);

const HELP: &str = "Usage: renew fleet init [OPERATOR]
       renew fleet add NAME --address ADDRESS [--san NAME]...
                       [--invitation CODE | --out-dir DIR]
       renew fleet status [HOST]... [--json]
       renew fleet list|check [--json]
       renew fleet remove NAME
       renew fleet operator key [NAME]
       renew fleet operator add NAME [--key KEY] [--out-dir DIR]
       renew fleet operator remove NAME

Manages the hosts to which `renew push` ships. Everything is kept in
~/.config/renew/fleet; whoever has that folder can deploy on all of them.

`status` asks all hosts at once, or the named ones, for their state, commit and
version, and lists what needs a human by cause.

`init` makes the certificate authority and your own key, once. `add` enrols a
host by its invitation, or replaces its key; with only --address it notes where
an enrolled host is. `list` asks nobody. `check` asks every host, renews the
certificates that are due and hands out the revocation list. `remove` revokes,
and tells all hosts.

A colleague joins by running `operator key` and sending you what it prints.

{options}

Exit codes: 0; 1 if anything failed, also on a single host. `status` exits with
2 if a host needs a human or gives no answer.

Example:
  renew fleet init
  renew fleet add web1 --address web1.example.org --invitation rnw1....
";

type Printed = Result<String, Problem>;

fn run(args: &Args) -> Usage<u8> {
    let words: Vec<&str> = args.operands.iter().map(String::as_str).collect();
    args.only(match words[..] {
        ["add", ..] => &[ADDRESS, SAN, INVITATION, OUT_DIR],
        ["operator", "add", ..] => &[KEY, OUT_DIR],
        ["list" | "check"] | ["status", ..] => &[JSON],
        _ => &[],
    })?;
    let printed = match words[..] {
        ["init"] => init(&user()),
        ["init", operator] => init(name(operator)?),
        ["add", host] => add(name(host)?, args)?,
        ["status", ..] => {
            return Ok(status::show(&args.operands[1..], args)
                .unwrap_or_else(|problem| fail(problem, args)));
        }
        ["list"] => return Ok(list::list(args)),
        ["check"] => return Ok(list::check(args)),
        ["remove", host] => remove(host),
        ["operator", "key"] => operator_key(&user()),
        ["operator", "key", operator] => operator_key(name(operator)?),
        ["operator", "add", operator] => add_operator(name(operator)?, args)?,
        ["operator", "remove", operator] => return Ok(remove_operator(operator, args)),
        _ => {
            return Err(
                "fleet needs init, add NAME, status, list, check, remove NAME, operator key, \
                        operator add NAME or operator remove NAME"
                    .to_owned(),
            );
        }
    };
    Ok(output::print_result(printed.map_err(|problem| vec![problem])))
}

fn init(operator: &str) -> Printed {
    let dir = FleetDir::of_user();
    dir.init(operator)?;
    Ok(format!(
        "Made a fleet with the operator {operator}. Keep a backup of this folder:\n  {}\n\
         Next, run `renew invite` on a host.\n",
        dir.0.display()
    ))
}

fn add(name: &str, args: &Args) -> Usage<Printed> {
    if super::push::RESERVED.contains(&name) {
        return Err(format!("`renew push {name}` is a command, so the host needs another name"));
    }
    let address = args.value(ADDRESS).and_then(|text| HostAddress::parse(&text));
    let address =
        address.ok_or("fleet add needs --address with a name or an IP address, like web1:8766")?;
    let names = [vec![address.host.clone()], args.values(SAN)].concat();
    if let Some(bad) = names.iter().find(|name| !is_host(name)) {
        return Err(format!("--san needs a DNS name or an IP address, not {}", one_line(bad)));
    }
    let code = args.value(INVITATION).map(|text| {
        InvitationCode::parse(&text).ok_or("--invitation needs the whole code of `renew invite`")
    });
    let (code, out_dir) = (code.transpose()?, args.value(OUT_DIR));
    if code.is_some() && out_dir.is_some() {
        return Err("fleet add takes --invitation or --out-dir, not both".to_owned());
    }
    Ok(Fleet::open_renewed().and_then(|fleet| {
        let host = NewHost { fleet: &fleet, name, address, names };
        if let Some(dir) = out_dir {
            host.bundle(dir.as_ref())?;
            tell_hosts();
            return Ok(format!(
                "Wrote {dir}/host.pem. A private key travels with it: copy it over a\n\
                 secure channel and delete it here. On {name}, as root:\n  \
                 install -D -m 0600 host.pem STATE_DIR/pki/host.pem\n"
            ));
        }
        let entry = code.map_or_else(|| host.locate(), |code| host.enrol(&code))?;
        tell_hosts();
        Ok(format!(
            "{name} is enrolled at {}.\nIts certificate ends on {}; a push in its last 30 days renews it.\n",
            entry.address,
            list::day(entry.certificate_until)
        ))
    }))
}

/// Gives the hosts that can be reached the new list of hosts, by which a stale copy is noticed.
fn tell_hosts() {
    if let Some(fleet) = Fleet::open().ok().filter(Fleet::has_authority) {
        gather(&fleet);
    }
}

/// A revocation counts for other operators once a host has the list, so all are told at once.
fn remove(name: &str) -> Printed {
    let before = Fleet::open()?;
    enrolment::remove_host(&before, name)?;
    if !before.has_authority() {
        return Ok(format!("{name} is removed here. Only the holder of ca.key can revoke it.\n"));
    }
    let after = Fleet::open()?;
    let names: Vec<String> = before.roster.hosts.keys().cloned().collect();
    let missed = for_each_host(&before, &names, |host| {
        tell(host, &after).err().map(|_| host.name.to_owned())
    });
    let missed: Vec<String> = missed.into_iter().flatten().filter(|other| other != name).collect();
    let mut text = format!(
        "{name} is removed and its certificate revoked. It trusts the fleet's operators\n\
         until pki/host.pem in its state directory is deleted.\n\
         Make the folders of CI jobs anew: `renew fleet operator add NAME --out-dir DIR`.\n"
    );
    if !missed.is_empty() {
        text += &format!("Not told yet: {}. Run `renew fleet check` later.\n", missed.join(", "));
    }
    Ok(text)
}

fn operator_key(name: &str) -> Printed {
    let key = BASE64.encode(FleetDir::of_user().operator_key()?);
    Ok(format!(
        "Your private key stays here. On the machine that ran `renew fleet init`:\n\n  \
         renew fleet operator add {name} --key {key}\n"
    ))
}

fn add_operator(name: &str, args: &Args) -> Usage<Printed> {
    let key = args.value(KEY).map(|text| BASE64.decode(text)).transpose();
    let key = key.map_err(|_| "--key needs the key that `renew fleet operator key` printed")?;
    let note = match (&key, args.has(OUT_DIR)) {
        (Some(_), _) => "They hold no secret.",
        (None, true) => {
            "A private key travels with them: use a secure channel, and delete them here."
        }
        (None, false) => {
            return Err(format!(
                "let {name} run `renew fleet operator key`, which prints this command with --key; \
                 or make a key here with --out-dir"
            ));
        }
    };
    let dir = PathBuf::from(args.value(OUT_DIR).unwrap_or_else(|| format!("renew-fleet-{name}")));
    let added = Fleet::open().and_then(|fleet| enrolment::add_operator(&fleet, name, key, &dir));
    Ok(added.map(|()| {
        format!(
            "Wrote {}. Copy its files to ~/.config/renew/fleet of {name}.\n{note}\n",
            dir.display()
        )
    }))
}

/// A revocation counts on a host once the host has the list, so all are told at once.
fn remove_operator(name: &str, args: &Args) -> u8 {
    if let Err(problem) = Fleet::open().and_then(|fleet| enrolment::remove_operator(&fleet, name)) {
        return output::print_text("", vec![problem]);
    }
    let text = format!(
        "{name} is revoked. A host that is not reached now learns that from the next\n\
         push or `renew fleet check`, and accepts {name} until then.\n"
    );
    output::print_text(&text, Vec::new()).max(list::check(args))
}

fn name(text: &str) -> Usage<&str> {
    match is_name(text) {
        true => Ok(text),
        false => Err(format!(
            "`{}` is not a name of up to 55 letters, digits, `.`, `_` and `-`",
            one_line(text)
        )),
    }
}

fn user() -> String {
    env::text("USER").filter(|user| is_name(user)).unwrap_or_else(|| "admin".to_owned())
}
