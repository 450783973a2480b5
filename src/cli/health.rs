//! `renew health`: asks the daemon whether it works. Starts no daemon.

use super::common::command::{Command, Operands, Task};
use super::common::load;
use super::printing::output;
use crate::control;
use renew_base::problem::Problem;
use renew_core::config::ConfigFile;

/// The `health` command.
pub(super) const COMMAND: Command = Command {
    name: "health",
    summary: "ask the daemon whether it works, for a health check",
    task: Task::Daemon,
    help: HELP,
    options: &[],
    operands: Operands::None,
    run: |file, _| Ok(output::print_result(health(file))),
};

const HELP: &str = "Usage: renew [--config PATH] health

Asks the daemon for GET /health over its control socket. This is the health
check of renew's image. It is about the daemon alone: for the services, use
`renew status --check`.

Exit codes: 0 if the daemon works; 1 if it does not, or none answers.

Example:
  renew health
";

fn health(file: Option<&ConfigFile>) -> Result<String, Vec<Problem>> {
    control::health(&load::load(file)?.config.control_socket).map_err(|problem| vec![problem])?;
    Ok("The daemon is healthy.\n".to_owned())
}
