//! Words the failure of a container, with the advice that fits its cause.

use chrono::TimeDelta;

use super::subject::Subject;
use renew_base::problem::foreign::engine::lacks_program;
use renew_base::problem::{Cause, Problem, look_at_logs};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{ContainerId, Inspected, has_oom_event, log_tail};
use renew_core::config::value::duration::show;
use renew_core::decide::plan::Lifetime;
use renew_core::decide::verdict::Sign;
use renew_core::decide::verdict::symptom::Symptom;

/// An earlier kill for lack of memory does not explain a present failure.
const MEMORY_WITHIN: TimeDelta = TimeDelta::minutes(10);

/// The problem of a container that has failed with this sign.
pub(super) fn describe(
    clients: &Clients<'_>,
    subject: &Subject,
    seen: &Inspected,
    sign: Sign,
) -> Problem {
    let (name, timeout) = (&subject.setting.key.service, subject.timeout);
    let (cause, message) = match sign {
        Sign::Restarted { .. } => {
            let mut problem = restarting(name, &seen.name, seen.exit_code);
            problem.message += lack_of_memory(clients, &seen.id);
            return problem;
        }
        Sign::TurnedUnhealthy => return unhealthy(name, &seen.name),
        Sign::NotYetHealthy if lacks_check_program(clients, seen) => (
            Cause::Unhealthy,
            format!(
                "{name} runs, but its health check calls a program that the image lacks; change the \
                 check in the compose file"
            ),
        ),
        Sign::NotYetHealthy => (
            Cause::Unhealthy,
            format!(
                "{name} {}, still after {}; if it needs longer, raise \
                 verify.timeout or the start_period of the check",
                Symptom::FailsItsCheck,
                show(timeout)
            ),
        ),
        Sign::NotListening(port) if subject.ports.is_rerouted(seen, port) => {
            (Cause::NotListening, misrouted(name, port))
        }
        Sign::NotListening(port) => (
            Cause::NotListening,
            format!(
                "{name} {} on port {port} as it did before, still after {} \
                 (its loopback address does not count); if that is meant, take the port out of the \
                 compose file, and if it only needs longer, raise verify.timeout",
                Symptom::DoesNotListen,
                show(timeout)
            ),
        ),
        Sign::Exited
        | Sign::Well
        | Sign::Unsettled
        | Sign::Starting
        | Sign::BackingOff
        | Sign::Stopped => {
            let why = match seen.exit_code {
                0 if subject.lifetime == Lifetime::Lasting && !seen.is_due_for_restart() => {
                    "; if it is meant to end, give it `restart: \"no\"`"
                }
                _ => lack_of_memory(clients, &seen.id),
            };
            (Cause::Exited, format!("{name} exited with code {}{why}", seen.exit_code))
        }
    };
    Problem::engine(cause, message, look_at_logs(&seen.name))
}

/// The words for a compose service that lacks the `port` to which its new labels send Traefik.
pub fn misrouted(name: &str, port: u16) -> String {
    format!(
        "{name} {} on port {port}, to which its labels now send Traefik; \
         correct its `loadbalancer.server.port`",
        Symptom::DoesNotListen
    )
}

/// The problem of a compose service whose `container` keeps restarting and last exited with `code`.
pub fn restarting(name: &str, container: &str, code: i64) -> Problem {
    let code = match code {
        0 => String::new(),
        code => format!(" (exit code {code})"),
    };
    let message = format!("{name} {}{code}", Symptom::Restarts);
    Problem::engine(Cause::Restarting, message, look_at_logs(container))
}

/// The problem of a compose service whose `container` has turned unhealthy.
pub fn unhealthy(name: &str, container: &str) -> Problem {
    let message = format!("{name} {}", Symptom::FailsItsCheck);
    Problem::engine(Cause::Unhealthy, message, look_at_logs(container))
}

/// The words that end a message if a container was killed for lack of memory, and else none. They only
/// explain a failure, so an engine that does not answer leaves them out.
pub fn lack_of_memory(clients: &Clients<'_>, id: &ContainerId) -> &'static str {
    let now = clients.clock.now();
    let was_killed = clients.engine().is_ok_and(|engine| {
        matches!(engine.inspect(id), Ok(Some(seen)) if seen.oom_killed)
            || has_oom_event(engine, id, now - MEMORY_WITHIN, now).unwrap_or(false)
    });
    if was_killed {
        "; it ran out of memory and was killed, so look at its memory limit"
    } else {
        ""
    }
}

fn lacks_check_program(clients: &Clients<'_>, seen: &Inspected) -> bool {
    let log = clients.engine().ok().and_then(|engine| log_tail(engine, &seen.id, 0).ok()?);
    log.is_some_and(|log| lacks_program(&log.check))
}
