//! `renew wait`: follows the runs of others until a commit runs and works, or will not. Changes nothing.

mod awaited;

use std::time::Duration;

use serde::Serialize;

use super::common::command::{Args, Command, Flag, JSON, Operands, Task, Usage};
use super::common::load;
use super::common::signals::Signals;
use super::printing::live_line::LiveLine;
use super::printing::output::EXIT_SETUP;
use super::printing::screen::Screen;
use super::printing::{output, progress};
use super::status::{answers, engine};
use super::sync::{EXIT_ENGINE, EXIT_REFUSED};
use crate::status::{AnswersPart, Conditions, HeadPart, HostScan, Overview, ServiceStatus};
use awaited::{AwaitedCommit, absence};
use renew_base::problem::Problem;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::answers::CommitAnswer;
use renew_core::config::ConfigFile;
use renew_core::config::value::duration;
use renew_core::decide::answers::CommitResult;
use renew_core::state::StateDir;
use renew_core::state::history::StoredProblem;
use renew_core::state::repository::head::Head;
use renew_core::state::runs::compared::headline;
use renew_stacks::source::target::short;

/// The `wait` command.
pub(super) const COMMAND: Command = Command {
    name: "wait",
    summary: "wait until a commit runs and works",
    task: Task::Everyday,
    help: HELP,
    options: &[COMMIT, TIMEOUT, JSON],
    operands: Operands::Services,
    run,
};

const COMMIT: Flag = Flag::with_value(
    "--commit",
    "SHA",
    "the id of a commit",
    "this commit, or a later one that contains it; by default the head of the remote branch",
);
const TIMEOUT: Flag = Flag::with_value(
    "--timeout",
    "D",
    "a duration like 15m",
    "give up after this time; by default 10m",
);

const HELP: &str = "Usage: renew [--config PATH] wait [NAME]... [--commit SHA] [--timeout D]
                                  [--json]

Waits until all services, or the named ones, match a commit, are verified and
work. Meanwhile it shows what the runs are doing. It changes nothing and starts
no run: the daemon, a timer or `renew sync` has to deploy the commit. It ends at
once if the commit fails or needs a person, and for an older failure when
nothing else is on its way.

{options}

Exit codes:
  0    the commit runs and works
  1    the configuration, the state or the repository cannot be read
  2    it has failed, or a container does not work
  3    it waits for a person, as for an approval
  4    it is still pending, and the time is up
  130, 143   interrupted by INT or TERM

Example:
  git push && ssh node1 renew wait --commit $(git rev-parse HEAD)
";

const EXIT_TIMEOUT: u8 = 4;
const TIMEOUT_DEFAULT: Duration = Duration::from_mins(10);
/// The shortest time between two polls. On a large host they take at most a fifth of the time.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// The time that the engine gets for a poll, however little of the timeout is left.
const ENGINE_PATIENCE_MIN: Duration = Duration::from_secs(2);

#[derive(Serialize)]
struct Document<'s> {
    /// `success`, `pending` or `failure`; `None` after an error.
    result: Option<&'static str>,
    /// What has failed or waits. Its wording may change.
    message: &'s str,
    /// True if only a person can help.
    needs_human: bool,
    /// The commit that was waited for.
    commit: Option<&'s str>,
    /// The newest commit that a run has seen. The answers are about this one.
    head: Option<HeadPart>,
    /// The services that were named, or all.
    services: Vec<WaitedPart<'s>>,
    /// Why there is no result.
    errors: Vec<StoredProblem>,
    /// The exit code.
    exit_code: u8,
}

#[derive(Serialize)]
struct WaitedPart<'s> {
    /// The name of the service.
    name: &'s str,
    #[serde(flatten)]
    answers: AnswersPart<'s>,
}

/// The host at one moment.
struct Poll {
    status: Overview,
    answer: CommitAnswer,
}

fn run(file: Option<&ConfigFile>, args: &Args) -> Usage<u8> {
    let timeout = args.value(TIMEOUT).map_or(Ok(TIMEOUT_DEFAULT), |text| duration::parse(&text));
    let timeout = timeout
        .map_err(|error| format!("--timeout needs a duration like 15m: {}", error.message))?;
    let mut commit = AwaitedCommit::named(args.value(COMMIT))?;
    let (signals, clock) = (Signals::listen(), SystemClock::default());
    let mut shown = LiveLine::default();
    let last = loop {
        let began = clock.monotonic();
        let left = timeout.saturating_sub(began);
        let poll = match poll(file, &args.operands, &mut commit, &signals, left) {
            Ok(poll) => poll,
            Err(problems) => {
                let status = Overview::of_errors(problems, clock.now());
                break Poll { status, answer: CommitAnswer::pending("") };
            }
        };
        let now = clock.monotonic();
        if poll.answer.result == CommitResult::Success || poll.answer.needs_person || now >= timeout
        {
            break poll;
        }
        show(&mut shown, &poll, now);
        let pause = ((now - began) * 4).clamp(POLL_EVERY, engine::DEADLINE);
        if !signals.sleep(pause.min(timeout - now)) {
            break poll;
        }
    };
    drop(shown);
    let code = signals.exit_code().unwrap_or(exit_code(&last));
    Ok(if args.has(JSON) {
        print_json(&last, &commit, code)
    } else {
        print_text(last, &commit).max(code)
    })
}

/// The configuration is loaded each time, since the commit may bring another.
fn poll(
    file: Option<&ConfigFile>,
    names: &[String],
    commit: &mut AwaitedCommit,
    signals: &Signals,
    left: Duration,
) -> Result<Poll, Vec<Problem>> {
    let config = load::load(file)?.config;
    let mut scan = HostScan::read(&config, SystemClock::default().now(), None);
    if !scan.status.problems.is_empty() {
        return Err(scan.status.problems);
    }
    let head = match scan.status.services.is_empty() {
        true => Head::load(&StateDir::at(&config.state_dir), &config.path),
        false => scan.status.head().cloned(),
    };
    let has_come = commit.has_come(&config, head.as_ref(), &signals.stop);
    let has_come = has_come.map_err(|problem| vec![problem])?;
    for name in names {
        let may_come = !has_come || head.as_ref().is_some_and(|it| it.services.contains_key(name));
        if !may_come {
            load::service(&config, name).map_err(|problem| vec![problem])?;
        }
    }
    let lacking = names.iter().find(|name| config.service_here(name).is_err());
    let lacking =
        lacking.map(|name| CommitAnswer::pending(format!("{name} is not on this host yet")));
    scan.select(names);
    for service in &mut scan.status.services {
        service.answers.answer_for(commit.id().unwrap_or_default());
    }
    let host = engine::overview_within(scan, left.clamp(ENGINE_PATIENCE_MIN, engine::DEADLINE));
    let mut answer = match has_come {
        true => lacking.unwrap_or_else(|| host.answer_for(head.as_ref())),
        false => absence(&config, &host.conditions),
    };
    add_causes(&mut answer, &host.conditions);
    Ok(Poll { status: host, answer })
}

/// Names the folders that are passed over, and what keeps the host from its work if the commit is no success.
fn add_causes(answer: &mut CommitAnswer, conditions: &Conditions) {
    let hindrances = conditions.hindrances().filter(|_| answer.result != CommitResult::Success);
    for cause in Vec::from_iter(hindrances.chain(conditions.passed_over())) {
        let words = headline(&cause.message);
        if !answer.message.contains(&words) {
            answer.message += &format!("; {words}");
        }
    }
}

fn show(shown: &mut LiveLine, Poll { status, answer }: &Poll, waited: Duration) {
    let changes =
        status.services.iter().filter_map(|it| Some((&*it.name, it.answers.change.as_ref()?)));
    let steps = changes.clone().filter_map(|(_, change)| Some(change.steps.last()?.words()));
    match progress::of_all(changes, status.at) {
        Some(text) => shown.show(&String::from_iter(steps), &text),
        None => shown
            .show(&answer.message, &format!("after {} s: {}", waited.as_secs(), answer.message)),
    }
}

fn exit_code(Poll { status, answer }: &Poll) -> u8 {
    match answer.result {
        _ if !status.problems.is_empty() => EXIT_SETUP,
        CommitResult::Success => 0,
        CommitResult::Failure => EXIT_ENGINE,
        CommitResult::Pending if answer.needs_person => EXIT_REFUSED,
        CommitResult::Pending => EXIT_TIMEOUT,
    }
}

fn print_json(Poll { status, answer }: &Poll, commit: &AwaitedCommit, exit_code: u8) -> u8 {
    let services = status.services.iter();
    let document = Document {
        result: status.problems.is_empty().then_some(answer.result.name()),
        message: &answer.message,
        needs_human: answer.needs_person,
        commit: commit.id(),
        head: status.head_part(),
        services: services
            .map(|it| WaitedPart { name: &it.name, answers: AnswersPart::of(&it.answers) })
            .collect(),
        errors: status.problems.iter().map(StoredProblem::from).collect(),
        exit_code,
    };
    output::print_json(&document, exit_code)
}

fn print_text(Poll { status, answer }: Poll, commit: &AwaitedCommit) -> u8 {
    if !status.problems.is_empty() {
        return output::print_text("", status.status.problems);
    }
    let screen = Screen::unwrapped_in_pipes();
    let mut subject =
        commit.id().map_or("The commit".to_owned(), |id| format!("Commit {}", short(id)));
    subject.extend(commit.later_head().map(|head| format!(", as part of {},", short(head))));
    let (words, tone) = answers::in_words(answer.result);
    let mut text =
        screen.paint(&screen.say(&[format!("{subject} {words}: {}", answer.message)]), tone);
    if answer.result != CommitResult::Success {
        let is_open = |service: &&ServiceStatus| !service.answers.is_green();
        let open = Vec::from_iter(status.services.iter().filter(is_open));
        text += &answers::table(&open, &status.conditions, screen);
        text += &screen.say(&["  -> `renew status` says more".to_owned()]);
    }
    output::print_text(&text, Vec::new())
}
