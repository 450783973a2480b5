//! Checks, in the helper, that the new daemon of renew can do its work.
//!
//! A daemon stays up and healthy even if it has lost the socket of the engine or its key for git. It
//! could then never deploy the fix. So the helper types two commands in the new container, which every
//! version has: `renew health`, and `renew plan` for its own stack. An error of that plan counts only
//! if the same plan in the helper does not have it, since the remote may be down for everybody.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use crate::helper::task::HelperTask;
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::verify::{Verdict, poll_again};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::env;
use renew_base::sys::exec::{Done, Job};
use renew_base::text::sanitize::one_line;
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::engine::{Inspected, State};
use renew_clients::wait::Resumable;
use renew_core::decide::answers::Phase;
use renew_stacks::stack::own;

/// The time between two tries.
const PAUSE: Duration = Duration::from_secs(3);

/// The time for one command. `docker exec` never returns if a container that shares the host's
/// processes ends meanwhile.
const ANSWER_WITHIN: Duration = Duration::from_secs(60);

/// The wait for the new daemon, which has `verify.timeout`.
#[derive(Default)]
pub struct DaemonCheck {
    /// The monotonic time of the first try.
    since: Option<Duration>,
}

impl DaemonCheck {
    /// Waits until the daemon works, or makes its verdict bad. Does nothing outside the helper.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &mut Applied,
    ) -> Resumable<()> {
        let (clients, timeout) = (scope.cx.clients, scope.service.verify.timeout);
        let Some((task, key)) =
            HelperTask::of(clients, scope.cx.config, scope.name()).zip(own::key())
        else {
            return Ok(());
        };
        let is_new = applied.action(&key).is_some_and(|action| action.makes())
            || plan.observation.unverified.contains(&key);
        let is_up = matches!(applied.verdicts.get(&key), Some(Verdict::Good | Verdict::Starting));
        if !is_new || !is_up || plan.target.undoes_failure(&key) {
            return Ok(());
        }
        let since = *self.since.get_or_insert(clients.clock.monotonic());
        // Its restart policy follows every exit, so a container that has exited was stopped on purpose.
        let Some(daemon) = task.containers()?.into_iter().find(|it| it.state != State::Exited)
        else {
            let why = format!("{} was stopped on purpose", key.service);
            applied.verdicts.insert(key, Verdict::Undecided(why));
            return Ok(());
        };
        let message = match (find_fault(scope, &daemon), task.unreadable_state()) {
            (_, Some(unreadable)) => unreadable,
            (None, None) => return Ok(()),
            (Some(fault), None) if clients.clock.monotonic() - since >= timeout => {
                format!("{} runs, but {fault}", key.service)
            }
            (Some(_), None) => {
                clients.show(Doing::new(Phase::Verifying, "the daemon"));
                return Err(poll_again(clients, PAUSE));
            }
        };
        if clients.cancel.is_set() {
            return Err(Problem::interrupted().into());
        }
        let resolution = "correct its compose file, or push another version";
        applied
            .verdicts
            .insert(key, Verdict::Bad(Problem::engine(Cause::Unhealthy, message, resolution)));
        Ok(())
    }
}

/// Says what the daemon in a container cannot do.
fn find_fault(scope: RunScope<'_>, daemon: &Inspected) -> Option<String> {
    let clients = scope.cx.clients;
    let ask = |job: Job, command: &[&str]| {
        let job = job.arg("--config").arg(&scope.cx.config.path).args(command);
        clients.exec.run(&job).map_err(|cause| cause.to_string())
    };
    let in_daemon = || {
        Job::new("docker", ANSWER_WITHIN)
            .env("PATH", env::search_path())
            .env("DOCKER_HOST", clients.docker_host())
            .args(["exec", daemon.id.as_str(), "renew"])
    };
    let plan = ["plan", "--json", scope.name()];
    let errors = errors_in(ask(in_daemon(), &plan));
    if !errors.is_empty() {
        let here = Job::new(std::env::current_exe().unwrap_or_default(), ANSWER_WITHIN);
        let here = env::all().into_iter().fold(here, |job, (name, value)| job.env(name, value));
        let shared = errors_in(ask(here, &plan));
        if let Some((_, message)) = errors.iter().find(|(reason, _)| !shared.contains_key(*reason))
        {
            return Some(format!("it could not deploy: {message}"));
        }
    }
    let why = match ask(in_daemon(), &["health"]) {
        Ok(done) if done.ok() => return None,
        Ok(done) => complaint(&done),
        Err(why) => why,
    };
    Some(format!("`renew health` fails in it: {why}"))
}

/// The messages of the errors in the answer of `renew plan --json`, by reason. No answer is an error
/// without a reason.
fn errors_in(answer: Result<Done, String>) -> BTreeMap<Option<String>, String> {
    let done = match answer {
        Ok(done) => done,
        Err(why) => return BTreeMap::from([(None, why)]),
    };
    let plan: Value = serde_json::from_slice(&done.stdout).unwrap_or_default();
    let (Some(errors), Some(services)) = (plan["errors"].as_array(), plan["services"].as_array())
    else {
        return BTreeMap::from([(None, complaint(&done))]);
    };
    let all = errors.iter().chain(services.iter().map(|service| &service["error"]));
    let text = |value: &Value| value.as_str().map(str::to_owned);
    all.filter_map(|it| Some((text(&it["reason"]), text(&it["message"])?))).collect()
}

/// The first line of an error, without the advice that follows it.
fn complaint(done: &Done) -> String {
    let text = String::from_utf8_lossy(&done.stderr);
    one_line(text.lines().next().unwrap_or("it gives no reason"))
}
