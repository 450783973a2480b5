//! `GET /summary`: the status for a dashboard. It has counts, states and versions, and no message.

use serde::Serialize;

use super::{Condition, Overview, ServiceStatus};
use renew_core::decide::outcome::Outcome;

/// The whole answer.
#[derive(Serialize)]
pub struct Summary {
    /// `needs_human` if a service or the host does, else `waiting` if a service is, else `ok`.
    state: &'static str,
    /// The newest commit that a run has seen.
    commit: Option<String>,
    /// Whether it runs and works now: `success`, `pending` or `failure`.
    result: &'static str,
    /// The number of services of this host.
    total: usize,
    /// Those that match that commit, and work.
    running: usize,
    /// Those whose last run found or left them as git declares.
    ok: usize,
    /// Those with a change that waits, as for a window or an approval.
    waiting: usize,
    /// Those with a problem.
    needs_human: usize,
    /// One entry for each.
    services: Vec<ServiceSummary>,
}

#[derive(Serialize)]
struct ServiceSummary {
    /// The name of the service.
    name: String,
    /// As in `renew status`.
    state: String,
    /// Its [answer against git](monitoring.md#two-answers).
    git: &'static str,
    /// Its health.
    health: &'static str,
    /// The versions or else the tags of its images, separated by commas.
    version: String,
    /// The same, each after the name of its compose service, and the application first.
    versions: String,
}

impl Summary {
    pub fn of(status: &Overview) -> Summary {
        let has_problem = |service: &&ServiceStatus| {
            service.state().parse() == Ok(Outcome::Failed)
                || status.conditions.about(&service.name).any(Condition::needs_human)
        };
        let (bad, others): (Vec<_>, Vec<_>) = status.services.iter().partition(has_problem);
        let ok = others.iter().filter(|it| it.state().parse() == Ok(Outcome::Ok)).count();
        let is_host_well = status.needs_human.is_empty() && status.problems.is_empty();
        let state = if !bad.is_empty() || !is_host_well {
            "needs_human"
        } else if ok < others.len() {
            "waiting"
        } else {
            "ok"
        };
        let services = status.services.iter().map(|it| ServiceSummary {
            name: it.name.clone(),
            state: it.state(),
            git: it.answers.git().name(),
            health: it.answers.health().name(),
            version: it.version(),
            versions: it.named_versions(),
        });
        Summary {
            state,
            commit: status.head().map(|head| head.commit.clone()),
            result: status.answer().result.name(),
            running: status.services.iter().filter(|it| it.answers.is_green()).count(),
            total: status.services.len(),
            ok,
            waiting: others.len() - ok,
            needs_human: bad.len(),
            services: services.collect(),
        }
    }
}
