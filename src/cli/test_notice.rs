//! `renew test-notice`: sends a notice to each receiver, and prints the answers. Stores nothing.

use serde::Serialize;

use super::common::command::{Args, Command, JSON, Operands, Task, Usage};
use super::common::load;
use super::common::load::UsableConfig;
use super::common::signals::Signals;
use super::printing::output;
use super::printing::output::EXIT_SETUP;
use super::printing::screen::Screen;
use crate::notices::{TestResult, test_receivers};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::exec::SystemExec;
use renew_base::sys::time::clock::SystemClock;
use renew_core::config::{ConfigFile, NotifyTarget};
use renew_core::state::history::StoredProblem;

/// The `test-notice` command.
pub(super) const COMMAND: Command = Command {
    name: "test-notice",
    summary: "send a test notice to each receiver, and show the answers",
    task: Task::SetUp,
    help: HELP,
    options: &[JSON],
    operands: Operands::None,
    run,
};

const HELP: &str = "Usage: renew [--config PATH] test-notice [--json]

Sends a notice to each receiver in `notify`, whatever its `on` selects, and says
what each answered. Each gets one try of 10 s. Forges, Alertmanager and
PagerDuty are skipped. A program gets the event `note` with the reason
`test_notice` and the `seq` 0. Nothing is stored, and a daemon can keep running.

Run it as the user that renew runs as. The notice is sent from your shell, so
the environment and the limits of a systemd unit do not apply.

{options}

Exit codes: 0 if no receiver failed; 1 if one did, if there is none, or if
renew.json does not load.

Example:
  sudo renew test-notice
";

#[derive(Serialize)]
struct Document {
    /// False if a receiver failed, or if there are `errors`.
    ok: bool,
    /// The receivers, in the order of `notify`.
    receivers: Vec<ReceiverPart>,
    /// The problems that kept the test from beginning.
    errors: Vec<StoredProblem>,
}

#[derive(Serialize)]
struct ReceiverPart {
    /// Its place in the configuration, such as `notify[0]`.
    name: String,
    /// Its `kind`, or `command`.
    kind: &'static str,
    /// `delivered`, `failed` or `skipped`.
    result: &'static str,
    /// What it answered, or why it got nothing.
    message: String,
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let signals = Signals::listen();
    let code = match test(file, &signals) {
        Ok(document) => print(&document, args),
        Err(problems) if args.has(JSON) => {
            let errors = problems.iter().map(StoredProblem::from).collect();
            print(&Document { ok: false, receivers: Vec::new(), errors }, args)
        }
        Err(problems) => output::print_text("", problems),
    };
    Ok(signals.exit_code().unwrap_or(code))
}

fn test(file: Option<&ConfigFile>, signals: &Signals) -> Result<Document, Vec<Problem>> {
    let UsableConfig { config, file_errors } = load::load(file)?;
    // The last good copy lacks the very edit that is to be tested.
    if !file_errors.is_empty() {
        return Err(file_errors);
    }
    if config.notify.is_empty() {
        let message = format!("{} has no receiver of notices", config.path.display());
        let resolution =
            r#"add one, such as "notify": [{"kind": "ntfy", "url": "https://HOST/TOPIC"}]"#;
        return Err(vec![Problem::setup(Cause::Config, message, resolution)]);
    }
    let exec = SystemExec::until(signals.stop.cancel().clone());
    let results = test_receivers(&config, &exec, &SystemClock::default());
    let ok = !results.iter().any(|result| matches!(result, TestResult::Failed(_)));
    let mut receivers = Vec::new();
    for (index, (receiver, outcome)) in config.notify.iter().zip(results).enumerate() {
        let kind = match receiver.target {
            NotifyTarget::Command(_) => "command",
            NotifyTarget::Url(_) | NotifyTarget::UrlFile(_) => receiver.kind.word(),
        };
        let (result, message) = match outcome {
            TestResult::Delivered(answer) => ("delivered", answer),
            TestResult::Failed(why) => ("failed", why),
            TestResult::Skipped(why) => ("skipped", why.to_owned()),
        };
        receivers.push(ReceiverPart { name: format!("notify[{index}]"), kind, result, message });
    }
    Ok(Document { ok, receivers, errors: Vec::new() })
}

fn print(document: &Document, args: &Args) -> u8 {
    let code = if document.ok { 0 } else { EXIT_SETUP };
    if args.has(JSON) {
        return output::print_json(document, code);
    }
    let mut lines = Vec::new();
    for ReceiverPart { name, kind, result, message } in &document.receivers {
        lines.push(format!("{name} ({kind}) {result}: {message}"));
    }
    output::print_text(&Screen::unwrapped_in_pipes().quote(&lines), Vec::new()).max(code)
}
