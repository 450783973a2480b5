//! Chooses the binary before anything else runs: the slot on trial, a kept slot, or this package.
//! Loads no configuration and cannot fail, so a version that does not boot is still replaced.

use std::io::{self, IsTerminal, Write};

use lexopt::{Arg, Parser};

use super::common::command::Command;
use crate::update::process::{Package, SLOT_VARIABLE, own_version};
use crate::update::start::{self, StartKind};
use renew_base::problem::Problem;
use renew_base::sys::{container, env};
use renew_core::config::{ConfigFile, last_good};
use renew_core::state::self_update::slot_dir::SlotDir;
use renew_core::state::self_update::slots::Installed;

/// Replaces this process with the binary of a slot. Returns if the package is the one to run.
pub fn launch(commands: &[Command]) {
    if env::text(SLOT_VARIABLE).is_some() || container::is_inside() {
        return;
    }
    let Some((file, kind)) = scan(commands, Parser::from_env()) else { return };
    let dir = SlotDir::at(&last_good::find_state_dir(&file.path));
    if !dir.is_trusted() {
        return;
    }
    if let Some(kind) = kind {
        if let Some(binary) = or_warn(start::take_try(&dir, &file.path, kind)) {
            or_warn(start::reject(&dir, &binary, &execute(&dir, &binary)));
        }
        or_warn(start::finish_return(&dir));
    }
    for binary in or_warn(dir.load()).kept().filter(|kept| kept.version > own_version()) {
        let why = execute(&dir, binary);
        // Commands like `status` promise to write nothing.
        if kind.is_some() {
            or_warn(start::reject(&dir, binary, &why));
        }
    }
}

/// Finds the configuration file and the kind of start; `None` if the command is for this very
/// binary. Skips unknown words, which a newer version may know.
pub fn scan(commands: &[Command], mut parser: Parser) -> Option<(ConfigFile, Option<StartKind>)> {
    let (mut file, mut words, mut only_prints) = (None, Vec::new(), false);
    while let Ok(Some(arg)) = parser.next() {
        match arg {
            Arg::Short('c') | Arg::Long("config") => file = parser.value().ok(),
            Arg::Short('V') | Arg::Long("version" | "back") => return None,
            Arg::Long(name) if name.starts_with("helper-") => return None,
            Arg::Short('h') | Arg::Long("help" | "dry-run") => only_prints = true,
            Arg::Long(name) if takes_value(commands, name) => drop(parser.value()),
            Arg::Short(_) | Arg::Long(_) => drop(parser.optional_value()),
            // The rest of `renew compose NAME …` belongs to compose.
            Arg::Value(_) if words.len() == 2 && words[0] == "compose" => break,
            Arg::Value(word) => words.push(word),
        }
    }
    let kind = match words.first().map(|word| word.to_str()) {
        _ if only_prints => None,
        None if !io::stdout().is_terminal() => Some(StartKind::Daemon),
        Some(Some("run")) => Some(StartKind::Daemon),
        Some(Some("sync")) => Some(StartKind::Sync),
        _ => None,
    };
    Some((file.map(ConfigFile::named).or_else(|| ConfigFile::find(&env::current_dir()))?, kind))
}

fn takes_value(commands: &[Command], name: &str) -> bool {
    let mut flags = commands.iter().flat_map(|command| command.options);
    flags.any(|flag| flag.value.is_some() && flag.name.strip_prefix("--") == Some(name))
}

/// Returns only if the binary cannot run, with the reason.
fn execute(dir: &SlotDir, binary: &Installed) -> String {
    let Err(cause) = Package::find().launch(dir, binary);
    format!("{} cannot be executed: {cause}", dir.binary(binary.slot).display())
}

fn or_warn<T: Default>(result: Result<T, Problem>) -> T {
    result.unwrap_or_else(|problem| {
        let _ = writeln!(io::stderr(), "renew: self-update: {problem}");
        T::default()
    })
}
