//! Warnings that renew cannot reach those who watch it, from the open problems of the event stream.

use super::needs_human::Attention;
use crate::config::Config;
use crate::events::{self, Concern, OpenProblem};
use crate::problem::Cause;
use crate::state::StateDir;

/// Lists the receivers whose last notice was lost, and a heartbeat that fails.
pub(super) fn warnings(config: &Config, state: &StateDir) -> Vec<Attention> {
    let mut warnings = Vec::new();
    for OpenProblem { concern, problem, .. } in events::open_problems(state) {
        let is_heartbeat = Cause::from_key(&problem.reason) == Cause::Heartbeat;
        let advice = if matches!(concern, Concern::Receiver(index) if index < config.notify.len()) {
            "check that receiver; the next notice that reaches it ends this warning"
        } else if is_heartbeat && config.heartbeat.is_some() {
            "check heartbeat.url"
        } else {
            continue;
        };
        let warning = Attention::new(None, &problem.reason, problem.message, advice);
        warnings.push(Attention { since: Some(problem.since), ..warning });
    }
    warnings
}
