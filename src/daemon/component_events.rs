//! Publishes the lasting failures of the daemon's components, which no run would report.

use std::collections::BTreeMap;

use super::heartbeat;
use crate::status::LiveComponent;
use renew_base::problem::{Cause, Problem};
use renew_core::decide::timing::backoff::RESTART;
use renew_core::decide::timing::supervisor::SupervisedState;
use renew_core::events::Event;
use renew_core::state::StoredKey::Known;
use renew_core::state::history::StoredProblem;

/// The watched components. `engine_events` is not one, since the runs report a dead engine.
const WATCHED: [&str; 5] = ["control", "listener", "push", "workers", heartbeat::NAME];

/// The last published problem of each component. Without news, the main thread stays clear of the
/// stream, where it could have to wait for the write of a worker.
#[derive(Default)]
pub struct ComponentEvents(BTreeMap<&'static str, Option<Problem>>);

impl ComponentEvents {
    /// Calls `publish` for each component that has failed, recovered or been turned off.
    pub fn update(&mut self, components: &[LiveComponent], mut publish: impl FnMut(Event<'_>)) {
        for name in WATCHED {
            let problem = match components.iter().find(|component| component.name == name) {
                // The heartbeat reports its own failures for as long as it is configured.
                Some(_) if name == heartbeat::NAME => {
                    self.0.remove(name);
                    continue;
                }
                Some(component) if component.state != Known(SupervisedState::Running) => {
                    let Some(problem) = lasting_problem(component) else { continue };
                    Some(problem)
                }
                Some(_) | None => None,
            };
            if self.0.get(name) != Some(&problem) {
                publish(Event::Component { name, problem: problem.as_ref() });
                self.0.insert(name, problem);
            }
        }
    }
}

/// The problem of a component, unless its first restart may still cure it.
fn lasting_problem(component: &LiveComponent) -> Option<Problem> {
    let first_pause = SupervisedState::Backoff(RESTART.first.to_std().ok()?);
    let error = component.present_error().filter(|_| component.state != Known(first_pause))?;
    let StoredProblem { reason, message, resolution, .. } = error.problem.clone();
    Some(Problem::setup(Cause::from_key(&reason), message, resolution))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{ComponentEvents, Event};

    #[test]
    fn a_second_crash_and_a_stuck_worker_are_published_once() {
        let (mut events, since) = (ComponentEvents::default(), "2026-03-01T03:00:00Z");
        events.update(&[], |_| {});
        for (name, state, reason, expected) in [
            ("listener", "backoff:5s", "listen", None),
            ("listener", "degraded", "listen", None),
            ("listener", "backoff:10s", "listen", Some(true)),
            ("listener", "backoff:20s", "listen", None),
            ("listener", "degraded", "listen", None),
            ("listener", "running", "listen", Some(false)),
            ("workers", "degraded", "worker_stuck", Some(true)),
        ] {
            let error =
                json!({ "reason": reason, "message": "", "resolution": "", "since": since });
            let live = json!({ "name": name, "state": state, "since": since, "error": error });
            let mut fails = None;
            events.update(&[serde_json::from_value(live).unwrap()], |event| {
                fails = Some(matches!(event, Event::Component { problem: Some(_), .. }));
            });
            assert_eq!(fails, expected, "{name} is {state}");
        }
    }
}
