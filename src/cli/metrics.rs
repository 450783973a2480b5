//! `renew metrics`: the status in the text format of Prometheus. Writes no file.

use super::common::command::{Command, Operands, Task};
use super::common::load;
use super::printing::output;
use super::status;
use crate::status::metrics;
use renew_core::config::ConfigFile;

/// The `metrics` command.
pub(super) const COMMAND: Command = Command {
    name: "metrics",
    summary: "print the state of each service for Prometheus",
    task: Task::Daemon,
    help: HELP,
    options: &[],
    operands: Operands::None,
    run: |file, _| Ok(run(file)),
};

const HELP: &str = "Usage: renew [--config PATH] metrics

Prints the status as Prometheus metrics, for the textfile directory of
node_exporter. It needs no daemon, and asks docker but not git. A daemon
serves the same and more with `listen.metrics`; see docs/monitoring.md.

Exit codes: 0, also if the metrics report trouble; 1 if there is no usable
configuration.

Example:
  cd /var/lib/prometheus/node-exporter
  renew metrics > renew.tmp && mv renew.tmp renew.prom
";

fn run(file: Option<&ConfigFile>) -> u8 {
    output::print_result(load::load(file).and_then(|usable| {
        let status = status::engine::overview(status::scan(&usable, &[])?);
        Ok(metrics::text(&usable.config, &status))
    }))
}
