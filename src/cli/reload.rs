//! `renew reload`: has the daemon load its configuration now. Starts no daemon.

use super::common::command::{Command, Operands, Task};
use super::common::load;
use super::printing::output;
use crate::control;
use renew_base::problem::Problem;
use renew_core::config::ConfigFile;

/// The `reload` command.
pub(super) const COMMAND: Command = Command {
    name: "reload",
    summary: "have the daemon load renew.json now",
    task: Task::Daemon,
    help: HELP,
    options: &[],
    operands: Operands::None,
    run: |file, _| Ok(output::print_result(reload(file))),
};

const HELP: &str = "Usage: renew [--config PATH] reload

Asks the daemon over its control socket to load renew.json, and waits for the
result. `systemctl reload renew` runs this. If the file does not load, the
daemon keeps using the last version that did.

Exit codes: 0 if the daemon uses the file; 1 if the file does not load, or no
daemon answers.

Example:
  renew --config /etc/renew/shop.json reload
";

fn reload(file: Option<&ConfigFile>) -> Result<String, Vec<Problem>> {
    control::reload(&load::load(file)?.config.control_socket)?;
    Ok("The daemon has loaded its configuration.\n".to_owned())
}
