//! `renew rollback`: puts a hold on an earlier release, then syncs the service to that release.

use super::audit;
use super::command::{Args, Command, Flag, Operands, Usage};
use super::load::{self, UsableConfig};
use super::output;
use super::signals::Signals;
use super::sync::{self, SyncArgs};
use super::untrusted_text::one_line;
use crate::config::{Config, ConfigFile};
use crate::problem::Problem;
use crate::reconcile::{self, short};
use crate::state::pause;
use crate::sys::clock::{Clock, SystemClock};

/// The `rollback` command.
pub(super) const COMMAND: Command = Command {
    name: "rollback",
    summary: "go back to an earlier release, and stay there",
    help: HELP,
    options: &[TO],
    operands: Operands::Service,
    run,
};

const TO: Flag = Flag::with_value(
    "--to",
    "ID",
    "the number of a release",
    "this release, as `renew history` lists it; by default the one before the running version",
);

const HELP: &str = "Usage: renew [--config PATH] rollback NAME [--to ID]

Rolls service NAME back to an earlier good release: same images, environment,
mounts and mounted files. renew keeps that release running, whatever is pushed,
until `renew retry NAME`. Data in volumes is not touched.

{options}

`keep_releases` in renew.json sets how many releases are kept.

Exit codes: as `renew sync`; 1 if no such release is kept.

Example:
  renew rollback shop
";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let name = args.service()?;
    let to = args.value(TO).as_deref().map(release_number).transpose()?;
    let now = SystemClock::default().now();
    Ok(record_and_sync(file, name, |config| {
        let release = reconcile::rollback(config, name, to, now)?;
        let (id, commit) = (release.id, short(&release.commit));
        audit::record(config, "rollback", name, &format!("to release {id} ({commit})"));
        Ok(format!(
            "{name}: back to release {id} ({commit}), and held there until `renew retry {name}`\n"
        ))
    }))
}

/// Stores an operator's decision by calling `record`, prints the confirmation that it returns, and
/// syncs the service. Returns the exit code.
pub fn record_and_sync(
    file: Option<&ConfigFile>,
    name: &str,
    record: impl FnOnce(&Config) -> Result<String, Problem>,
) -> u8 {
    let signals = Signals::listen();
    let confirmation = load::load(file).and_then(|usable| {
        check_and_record(&usable, name, record).map_err(|problem| vec![problem])
    });
    let code = match confirmation {
        Ok(text) => output::print_text(&text, Vec::new()),
        Err(problems) => return output::print_text("", problems),
    };
    let args = SyncArgs { services: vec![name.to_owned()], attended: true, ..SyncArgs::default() };
    sync::run(file, &args, &signals).max(code)
}

fn check_and_record(
    usable: &UsableConfig,
    name: &str,
    record: impl FnOnce(&Config) -> Result<String, Problem>,
) -> Result<String, Problem> {
    usable.config.service_here(name)?;
    let state = usable.state()?;
    let mut text = record(&usable.config)?;
    if pause::active(&state, name, SystemClock::default().now())?.is_some() {
        let note = format!("  -> {name} is paused: nothing is done until `renew resume {name}`\n");
        text.push_str(&note);
    }
    Ok(text)
}

fn release_number(text: &str) -> Usage<u64> {
    text.parse().map_err(|_| format!("--to needs the number of a release, not {}", one_line(text)))
}
