//! Ends an overlap, in which the old containers of a compose service run beside the new ones
//! (`update_order: "start_first"`).
//!
//! Once the new containers are verified, they have to stay up for `verify.soak`, and
//! `health.local_url` has to answer. Until then a rollback can keep the old containers. These are
//! then drained, so that a proxy drops them, and removed. At the end the new containers have to
//! pass one more health check on their own. A step that has to wait returns `Halt::Wait`, so that
//! it occupies no worker thread.

use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::batch::containers_of;
use super::drain::Draining;
use super::remove::stop_and_remove;
use super::restart::watching;
use super::work::{StackWork, subject};
use crate::observe::outgoing::is_outgoing;
use crate::preflight::quorum_gate::OwnUrl;
use crate::report::{Order, STEP_LOG};
use crate::verify::{POLL_INTERVAL, Verdict, Watch, poll_again};
use renew_base::problem::{Cause, Problem};
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::engine::{Container, EngineError, Outgoing, State};
use renew_clients::wait::{Halt, Resumable};
use renew_core::decide::answers;
use renew_core::decide::plan::{Changes, Lifetime, Sequence};

/// The old and the new containers of one compose service, side by side.
pub(super) struct Overlap {
    name: String,
    old: Vec<Container>,
    new: Vec<Container>,
    /// The watch of the new containers, from the soak to the end of the drain.
    watch: Option<Watch>,
    phase: Phase,
}

enum Phase {
    /// Watches the new containers for `verify.soak`.
    Soak,
    /// Asks `health.local_url`, since this monotonic time.
    Url(Duration),
    Drain(Draining),
    /// Removes the old containers, each on a thread of its own, since a stop lasts as long as the
    /// program in the container takes to exit.
    Remove(Vec<JoinHandle<Result<(), EngineError>>>),
    /// Waits for a health check that no old container can have answered.
    Alone,
}

impl Overlap {
    /// Finds the overlap of a compose service among the containers of its project.
    pub fn find(
        work: &StackWork<'_>,
        name: &str,
        project_containers: &[Container],
    ) -> Option<Overlap> {
        let own = project_containers.iter().filter(|container| container.compose_service == name);
        let (old, new): (Vec<_>, Vec<_>) =
            own.cloned().partition(|it| is_outgoing(it, project_containers));
        // Only a run that reaches a verdict on the new containers may end the overlap. It has an
        // action for them, or verifies what an earlier run has left unverified. A compose service
        // with `mode: "observe"` is never touched.
        let is_judged = work.acting.contains_key(name)
            || work.apply.observation.unverified.contains(&old.first()?.key());
        let may_act = is_judged && work.services.get(name)?.policy.changes != Changes::Observed;
        let overlap = Overlap { name: name.to_owned(), old, new, watch: None, phase: Phase::Soak };
        (may_act && !overlap.old.is_empty()).then_some(overlap)
    }

    /// Takes the steps for as long as the new containers stay good.
    ///
    /// # Errors
    /// When the engine refuses or does not answer, or renew is asked to stop.
    pub fn advance(&mut self, work: &StackWork<'_>, verdict_so_far: Verdict) -> Resumable<Verdict> {
        if verdict_so_far != Verdict::Good {
            return Ok(left_open(verdict_so_far));
        }
        let (apply, clients) = (work.apply, work.apply.clients);
        let drain = &apply.service.for_compose_service(&self.name).drain;
        let watch = self.watch.get_or_insert_with(|| {
            let action = work.acting.get(self.name.as_str()).copied();
            let subject = subject(work, &self.name, action, &containers_of(&self.new, &self.name));
            Watch::new(clients, subject.into_iter().collect())
        });
        // The names show whether a drain had begun before. A drained container is never used again,
        // so there is no point in a soak for its sake.
        let has_drain_begun =
            self.old.iter().all(|old| Outgoing::of(old) == Some(Outgoing::Draining));
        loop {
            self.phase = match &mut self.phase {
                Phase::Soak if has_drain_begun => begin_drain(work, &self.name, &self.old)?,
                Phase::Soak => {
                    watching(clients, watch, |it| it.soak(clients, apply.service.verify.soak))?;
                    match verdict_of(watch) {
                        Verdict::Good => Phase::Url(clients.clock.monotonic()),
                        other => return Ok(left_open(other)),
                    }
                }
                Phase::Url(since) => match ask_url(work, *since)? {
                    Some(problem) => return Ok(Verdict::Bad(problem)),
                    None => begin_drain(work, &self.name, &self.old)?,
                },
                Phase::Drain(draining) => {
                    // The new containers are watched during the drain. A soak of no length checks
                    // them once.
                    let is_over = draining.is_over(apply, drain);
                    match watching(clients, watch, |it| it.soak(clients, Duration::ZERO)) {
                        Ok(()) if verdict_of(watch) != Verdict::Good => {
                            return Ok(left_open(verdict_of(watch)));
                        }
                        Ok(()) if is_over => begin_removal(work, &self.old)?,
                        Ok(()) => return Err(poll_again(clients, POLL_INTERVAL)),
                        Err(halt) => return Err(halt),
                    }
                }
                Phase::Remove(threads) if threads.iter().all(JoinHandle::is_finished) => {
                    if let Some(error) =
                        threads.drain(..).find_map(|thread| thread.join().ok()?.err())
                    {
                        return Ok(Verdict::Undecided(format!(
                            "its old container is not gone: {error}"
                        )));
                    }
                    watch.distrust_checks_before(clients.clock.now());
                    Phase::Alone
                }
                Phase::Alone => {
                    watching(clients, watch, |it| it.soak(clients, Duration::ZERO))?;
                    return Ok(verdict_of(watch));
                }
                Phase::Remove(_) => return Err(poll_again(clients, POLL_INTERVAL)),
            };
        }
    }
}

fn verdict_of(watch: &Watch) -> Verdict {
    watch.verdicts().next().map_or(Verdict::Good, |(_, verdict)| verdict)
}

/// Turns `Starting` into `Undecided`. The run would record `Starting` as a deployed change,
/// although the old container still runs.
fn left_open(verdict: Verdict) -> Verdict {
    match verdict {
        Verdict::Starting => {
            Verdict::Undecided("it is not ready yet, and the old container runs on".to_owned())
        }
        Verdict::Good | Verdict::Undecided(_) | Verdict::Bad(_) => verdict,
    }
}

/// Waits for `health.local_url`, and returns a problem if it stays silent. Does not ask in a
/// rollback, or if the change also has containers that do not start first, since these could
/// explain the silence.
fn ask_url(work: &StackWork<'_>, since: Duration) -> Result<Option<Problem>, Halt> {
    let apply = work.apply;
    let all_start_first = work.actions.iter().map(|action| action.key()).all(|key| {
        apply.orders.get(&key) == Some(&Order::StartFirst)
            || apply.desired.service(&key).is_some_and(|it| it.lifetime == Lifetime::OneShot)
    });
    if !all_start_first || apply.sequence == Sequence::Backward {
        return Ok(None);
    }
    Ok(match apply.gate.own_url(since, apply.service.verify.timeout)? {
        OwnUrl::Answers | OwnUrl::Unknown => None,
        OwnUrl::Silent(message) => {
            Some(Problem::engine(Cause::LocalUrl, message, "look at the logs of the service"))
        }
    })
}

fn begin_drain(work: &StackWork<'_>, name: &str, old: &[Container]) -> Result<Phase, Problem> {
    let apply = work.apply;
    log::info!(target: STEP_LOG, "{}: drain the replaced {name} (its successor is good)", apply.service.name);
    apply.clients.show(Doing::new(answers::Phase::Removing, format!("the old {name}")));
    let (engine, mut running) = (apply.clients.engine()?, Vec::new());
    for container in old {
        let Some(now) = engine.inspect(&container.id)? else { continue };
        let draining = Outgoing::Draining.name(container);
        if now.name != draining {
            engine.rename(&container.id, &draining)?;
        }
        running.extend((now.state == State::Running).then_some(container));
    }
    let drain = &apply.service.for_compose_service(name).drain;
    Ok(Phase::Drain(Draining::begin(apply, drain, &running)))
}

fn begin_removal(work: &StackWork<'_>, old: &[Container]) -> Result<Phase, Problem> {
    let (engine, mut threads) = (work.apply.clients.engine()?, Vec::new());
    for container in old {
        let (own, id) = (engine.clone(), container.id.clone());
        let grace = work.apply.stop_grace(&container.key());
        match thread::Builder::new().spawn(move || stop_and_remove(&own, &id, grace)) {
            Ok(thread) => threads.push(thread),
            Err(_) => stop_and_remove(engine, &container.id, grace)?,
        }
    }
    Ok(Phase::Remove(threads))
}
