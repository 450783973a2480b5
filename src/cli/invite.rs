//! `renew invite`: lets one fleet enrol this host, once.

use std::time::Duration;

use chrono::TimeDelta;

use super::common::command::{Args, Command, Flag, Operands, Task, Usage};
use super::common::{audit, load};
use super::printing::output;
use crate::push::host::keys::HostKeys;
use crate::push::pki::trust::{FleetRole, name_in};
use crate::status::time::minute;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::env::hostname;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::value::duration;
use renew_core::config::{Config, ConfigFile};
use renew_core::state::StateDir;

/// The `invite` command.
pub(super) const COMMAND: Command = Command {
    name: "invite",
    summary: "let a fleet enrol this host, so that it can push here",
    task: Task::Fleet,
    help: HELP,
    options: &[TTL],
    operands: Operands::None,
    run,
};

const TTL: Flag = Flag::with_value(
    "--ttl",
    "DURATION",
    "a duration like 15m",
    "how long the invitation is valid: 15m by default, 24h at most",
);
const TTL_DEFAULT: Duration = Duration::from_mins(15);
const TTL_MAX: Duration = Duration::from_hours(24);

const HELP: &str = "Usage: renew [--config PATH] invite [--ttl DURATION]

Prints the command that enrols this host, to be typed on the machine that will
push. Its code holds the fingerprint of a new key and a secret that works once.
Whoever uses it can deploy anything here, so treat it like a root password.

The daemon has to run, with `push.listen` set. A new invitation replaces a
pending one. Using it replaces the host's present key and fleet.

{options}

Exit codes: 0; 1 without push.listen, or if the state cannot be written.

Example:
  sudo renew invite
";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let ttl = args.value(TTL).map_or(Some(TTL_DEFAULT), |text| duration::parse(&text).ok());
    let ttl = ttl.filter(|ttl| !ttl.is_zero() && *ttl <= TTL_MAX);
    let ttl = ttl.ok_or("--ttl needs a duration like 15m, of at most 24h")?;
    let ttl = TimeDelta::from_std(ttl).unwrap_or_default();
    Ok(output::print_result(load::load(file).and_then(|usable| {
        invite(&usable.config, ttl).map_err(|problem| usable.errors_and(problem))
    })))
}

fn invite(config: &Config, ttl: TimeDelta) -> Result<String, Problem> {
    let listen = config.push.listen.ok_or_else(|| {
        let path = config.path.display();
        let resolution = format!(r#"add "push": {{"listen": "0.0.0.0:8766"}} to {path}"#);
        Problem::setup(Cause::PushListener, "push.listen is not set", resolution)
    })?;
    StateDir::at(&config.state_dir).prepare()?;
    let (keys, now) = (HostKeys::at(&config.state_dir), SystemClock::default().now());
    let code = keys.invite(now, ttl)?.reveal();
    let until = minute(now + ttl);
    audit::record_for(config, "invite", None, &format!("valid until {until}"));
    let enrolled = keys.membership().unwrap_or_default();
    let name = enrolled
        .and_then(|own| name_in(&own.certificate, FleetRole::Host))
        .unwrap_or_else(hostname);
    let address = match listen.ip().is_unspecified() {
        true => format!("{}:{}", hostname(), listen.port()),
        false => listen.to_string(),
    };
    Ok(format!(
        "On the machine that will push, before {until}:\n\n  \
         renew fleet add {name} --address {address} --invitation {code}\n\n\
         The code works once. Whoever has it can take over this host.\n"
    ))
}
