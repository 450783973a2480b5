//! `renew job`: runs a job now, shows its output and returns its result.

use std::io::{self, Write};

use super::common::clients::clients;
use super::common::command::{Args, Command, Operands, Task, Usage};
use super::common::signals::Signals;
use super::common::{audit, load};
use super::printing::output::{EXIT_SETUP, print_text};
use super::sync::EXIT_REFUSED;
use renew_base::problem::{Problem, Trouble};
use renew_base::sys::time::clock::SystemClock;
use renew_core::config::ConfigFile;
use renew_core::state::jobs::JobRun;

/// The `job` command.
pub(super) const COMMAND: Command = Command {
    name: "job",
    summary: "run a job now, and show its output",
    task: Task::Intervene,
    help: HELP,
    options: &[],
    operands: Operands::ServiceAndWord,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] job NAME JOB

Runs the job JOB of service NAME now, from the release that is deployed, and
shows its output with secrets hidden. The run counts like any other: a failure
needs a human, and a success ends that. If this command is interrupted, the job
goes on.

Exit codes: that of the job; 1 if there is no such job, or if it has failed
without a code of its own; 3 if it has to wait, as during a pause or a change.

Example:
  renew job shop dump
";

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let [service, job] = args.operands.as_slice() else {
        return Err("job needs the name of a service and that of a job".to_owned());
    };
    let signals = Signals::listen();
    let code = match run_job(file, service, job, &signals) {
        Ok(JobRun { failure: None, .. }) => 0,
        Ok(JobRun { failure: Some(why), exit_code, .. }) => {
            log::error!("{service}: the job {job} {why}");
            let own = exit_code.and_then(|code| u8::try_from(code).ok());
            own.filter(|code| *code != 0).unwrap_or(EXIT_SETUP)
        }
        Err(problems) => {
            let must_wait = problems.iter().any(|it| it.trouble == Trouble::Refused);
            let code = print_text("", problems);
            if must_wait { EXIT_REFUSED } else { code }
        }
    };
    Ok(signals.exit_code().unwrap_or(code))
}

fn run_job(
    file: Option<&ConfigFile>,
    service: &str,
    job: &str,
    signals: &Signals,
) -> Result<JobRun, Vec<Problem>> {
    let (usable, clock) = (load::load(file)?, SystemClock::default());
    let config = &usable.config;
    let clients = clients(&clock, config, signals.stop.clone());
    let started = || audit::record(config, "job", service, job);
    // The job goes on if nobody reads its output any more.
    let show = |text: &str| drop(io::stdout().write_all(text.as_bytes()));
    let found = usable.state().and_then(|_| load::service(config, service));
    found
        .and_then(|it| renew_reconcile::jobs::run_now(&clients, config, it, job, started, show))
        .map_err(|problem| vec![problem])
}
