//! Replaces the replicas of a compose service one by one, for `update_order: "one_by_one"`, so that
//! the others serve meanwhile.
//!
//! Compose would recreate `web-1`, `web-2` and `web-3` in one go. So each call reaches the engine
//! through a private socket that hides all replicas but one. The new replica is verified, and has
//! to stay up for `verify.soak`, before the next is touched.
//!
//! Nothing is stored: an interrupted change begins again.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::batch::containers_of;
use super::compose_up::{check_containers, hidden, up};
use super::launch::{Launched, open_view};
use super::restart::watching;
use super::work::{StackWork, subject};
use super::{from_worktree, remove, start};
use crate::observe::Observation;
use crate::verify::{Verdict, Watch};
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::compose::{Existing, Scope};
use renew_clients::docker::engine::{Container, State};
use renew_clients::wait::Resumable;
use renew_core::config::value::choice::UpdateOrder;
use renew_core::decide::plan::{Action, Reason, Shared, Step};

/// The number of a replica, which a recreate keeps.
type Number = Option<u32>;

/// The steps that are left, in their order: add, replace, remove.
pub(super) struct OneByOne {
    action: Action,
    phase: Phase,
    /// Missing replicas are added first, so that there is one to spare.
    lacks_replicas: bool,
    outdated: BTreeSet<Number>,
    surplus: BTreeSet<Number>,
    /// The error message of the latest compose; empty after a success.
    pub complaint: String,
}

/// The part of the current step that is due.
enum Phase {
    /// A replica is replaced, or the missing ones are added, or the surplus ones are removed.
    Change,
    /// The new containers wait for a `pre_start` hook.
    Start,
    /// An earlier run has made the change, and left it without a verdict.
    Resume,
    Verify(Watch),
    Soak(Watch),
}

impl OneByOne {
    /// Plans the steps of an action. Returns `None` if compose is to do it all at once: by the
    /// configuration, because no replica could keep running, or because of a shared namespace.
    pub fn plan(work: &StackWork<'_>, action: &Action) -> Option<OneByOne> {
        let (name, key) = (&action.compose_service, action.key());
        let wanted = work.services.get(name)?.replicas as usize;
        let all = work.apply.observation.containers.iter();
        let own: Vec<&Container> = all.filter(|container| container.belongs_to(&key)).collect();
        let numbers: BTreeSet<Number> = own.iter().map(|container| container.number).collect();
        if action.step != Step::Recreate
            || work.apply.service.for_compose_service(name).update_order != UpdateOrder::OneByOne
            || numbers.len().max(wanted) < 2
            || !own.iter().any(|container| {
                work.apply.observation.works(container) || was_left_at_work(work, container)
            })
            || work.is_created_together(name)
        {
            return None;
        }
        // The replicas with the highest numbers are surplus. The others are outdated, except those
        // that a rollback can spare. If it could spare them all, none is spared.
        let surplus: BTreeSet<Number> = numbers.iter().skip(wanted).copied().collect();
        let to_replace = own.iter().filter(|container| !is_spared(work, action, container));
        let to_replace: BTreeSet<Number> = to_replace.map(|container| container.number).collect();
        let lacks_replicas = numbers.len() < wanted;
        let outdated =
            if to_replace.is_empty() { &numbers - &surplus } else { &to_replace - &surplus };
        // A replica that an earlier run has already replaced is verified first, and not replaced
        // again.
        let undecided = own.iter().filter(|container| was_left_at_work(work, container));
        let undecided: BTreeSet<Number> = undecided.map(|container| container.number).collect();
        let phase = if undecided.is_empty() { Phase::Change } else { Phase::Resume };
        let (action, outdated, complaint) = (action.clone(), &outdated - &undecided, String::new());
        Some(OneByOne { action, phase, lacks_replicas, outdated, surplus, complaint })
    }

    /// Takes step after step, for as long as the replicas that are done stay good. The soak after
    /// the last step is left to the run, which soaks all changed containers.
    ///
    /// # Errors
    /// When compose or the engine does not carry out a step, or renew is asked to stop.
    pub fn advance(&mut self, work: &StackWork<'_>) -> Resumable<Verdict> {
        let (clients, limits) = (work.apply.clients, work.apply.service.verify);
        loop {
            let watch = match &mut self.phase {
                Phase::Change => {
                    self.change(work)?;
                    self.phase = Phase::Start;
                    continue;
                }
                Phase::Start => {
                    let name = self.action.compose_service.as_str();
                    if work.has_pre_start(&[name])
                        && let Launched::Later(why) =
                            start::created(work, name, &|it| self.is_final(it))?
                    {
                        return Ok(Verdict::Undecided(why));
                    }
                    self.phase = Phase::Verify(self.watch(work)?);
                    continue;
                }
                Phase::Resume => {
                    self.phase = Phase::Verify(self.watch(work)?);
                    continue;
                }
                Phase::Verify(watch) => {
                    watching(clients, watch, |it| it.verify(clients)).map(|()| watch)?
                }
                Phase::Soak(watch) => {
                    watching(clients, watch, |it| it.soak(clients, limits.soak)).map(|()| watch)?
                }
            };
            // A verification or a soak has ended. A good verification leads to the soak, and a good
            // soak to the next step.
            let verdict = watch.verdicts().next().map_or(Verdict::Good, |(_, verdict)| verdict);
            self.phase = match verdict {
                _ if self.outdated.is_empty() && self.surplus.is_empty() => return Ok(verdict),
                Verdict::Bad(_) | Verdict::Undecided(_) => return Ok(verdict),
                Verdict::Starting if matches!(self.phase, Phase::Soak(_)) => {
                    let why = "a new replica was stopped or started again while it was verified";
                    return Ok(Verdict::Undecided(why.to_owned()));
                }
                // The run would record `Starting` as a deployed change, although old replicas
                // remain.
                Verdict::Starting => {
                    return Ok(Verdict::Bad(stalled(&self.action.compose_service)));
                }
                Verdict::Good if matches!(self.phase, Phase::Soak(_)) => Phase::Change,
                Verdict::Good => Phase::Soak(self.watch(work)?),
            };
        }
    }

    fn watch(&self, work: &StackWork<'_>) -> Result<Watch, Problem> {
        let name = &self.action.compose_service;
        let mut containers = list(work, name)?;
        containers.retain(|container| self.is_final(container));
        let subject = subject(work, name, Some(&self.action), &containers_of(&containers, name));
        Ok(Watch::new(work.apply.clients, subject.into_iter().collect()))
    }

    /// Returns true if no further step touches a container, so that it has to be good.
    fn is_final(&self, container: &Container) -> bool {
        !self.outdated.contains(&container.number) && !self.surplus.contains(&container.number)
    }

    /// Makes the change of the next step, and checks that it took place.
    fn change(&mut self, work: &StackWork<'_>) -> Result<(), Problem> {
        let name = self.action.compose_service.as_str();
        let before = list(work, name)?;
        let scope = from_worktree::scope(work, &[name])?;
        let outdated = before.iter().filter(|container| self.outdated.contains(&container.number));
        let next = outdated.min_by_key(|container| rank(work, container));
        // Take one step: add the missing replicas, else replace an outdated one, else remove the
        // surplus.
        let mut replaced = None;
        if std::mem::take(&mut self.lacks_replicas) {
            self.complaint = up(work, &[name], &scope, Existing::Keep)?;
        } else if let Some(old) = next {
            self.outdated.remove(&old.number);
            self.complaint = replace(work, scope, old, &before)?;
            replaced = Some(old.number);
        } else {
            let surplus = before.iter().filter(|container| !self.is_final(container));
            let containers = surplus.map(|container| container.id.0.clone()).collect();
            remove::remove(work.apply, &Action { containers, ..self.action.clone() })?;
            self.outdated.clear();
            self.surplus.clear();
        }
        // The replaced container must be gone, and every replica that is done must be there.
        let after = list(work, name)?;
        let has_old = after
            .iter()
            .any(|now| Some(now.number) == replaced && before.iter().any(|old| old.id == now.id));
        let mut finished = containers_of(&after, name);
        finished.retain(|container| self.is_final(container));
        let expected = work.services.get(name).map_or(1, |declared| declared.replicas as usize);
        let expected = expected.saturating_sub(self.outdated.len());
        check_containers(work, name, has_old, expected, &finished).map_or(Ok(()), Err)
    }
}

/// Orders the replicas so that no two are down at once. Those that do not work go first. Next come
/// those of an interrupted or failed change, the newest first: it was never verified, and may be
/// starting or between two crashes. The others follow by number.
fn rank(work: &StackWork<'_>, container: &Container) -> impl Ord + use<> {
    let unreleased = (!is_recorded(work, container)).then_some(container.created);
    (work.apply.observation.works(container), Reverse(unreleased), container.number)
}

fn stalled(name: &str) -> Problem {
    Problem::engine(
        Cause::NotReached,
        format!("a new replica of {name} is still starting, so the others were not replaced"),
        "look at its logs, or raise verify.timeout; a later run tries again",
    )
}

/// Lets compose recreate the replica `old` and none of the others. Returns compose's complaint.
fn replace(
    work: &StackWork<'_>,
    scope: Scope,
    old: &Container,
    all: &[Container],
) -> Result<String, Problem> {
    log::info!("{}: replacing {}", work.apply.service.name.as_str(), old.name);
    let others = all.iter().filter(|other| other.number != old.number);
    let mut hidden = hidden(work)?;
    hidden.containers.extend(others.map(|other| other.id.clone()));
    let timeout = work.apply.service.timeouts.up + work.apply.stop_grace(&old.key());
    let view = open_view(work.apply.clients, hidden, timeout)?;
    let scope = Scope { one_replica_host: view.as_ref().map(|view| view.host.clone()), ..scope };
    up(work, &[&old.compose_service], &scope, Existing::Replace)
}

/// Returns true if a rollback can leave a container alone: the failed change never reached it.
fn is_spared(work: &StackWork<'_>, action: &Action, container: &Container) -> bool {
    let name = &action.compose_service;
    // The compose service goes back to its release, only for its image or definition,
    // and shares nothing with another container. This container works and is of that release.
    let mut ties = work.services.get(name).into_iter().flat_map(|declared| &declared.ties);
    work.stack.kept_at_release.contains(name)
        && matches!(action.reason, Reason::Image | Reason::Config)
        && ties.all(|tie| tie.shared == Shared::Restarts)
        && work.apply.observation.works(container)
        && !work.apply.observation.unverified.contains(&action.key())
        && is_recorded(work, container)
}

/// Returns true for a replica that an earlier run created in the very version that is wanted now,
/// and left running with an undecided verdict. It is verified again instead of being replaced.
fn was_left_at_work(work: &StackWork<'_>, container: &Container) -> bool {
    let Observation { record, observed, .. } = work.apply.observation;
    let declared = work.services.get(&container.compose_service);
    // The attempt is the record's entry for the earlier change. It has `ended` if that change
    // failed, and has `left_because` if the run left it in place without being good.
    record.attempt(&container.key()).zip(declared).is_some_and(|(attempt, declared)| {
        let image = observed.image_of(&container.key(), &declared.image);
        let image = image.as_ref().and_then(|it| it.local_id.as_ref());
        !attempt.ended
            && container.state != State::Created
            && attempt.left_because.is_some()
            && attempt.goal.definition_sha256 == declared.definition
            && attempt.goal.files == declared.files
            && image == Some(&container.image_id.0)
            && !is_recorded(work, container)
    })
}

/// Returns true if the record lists this very container for its compose service.
fn is_recorded(work: &StackWork<'_>, container: &Container) -> bool {
    let recorded = work.apply.observation.record.service(&container.key());
    recorded.is_some_and(|recorded| recorded.containers.contains(&container.id.0))
}

/// Lists the containers of a compose service, with unfinished replacements.
fn list(work: &StackWork<'_>, name: &str) -> Result<Vec<Container>, Problem> {
    let mut containers = work.apply.clients.engine()?.containers(work.stack.project())?;
    containers.retain(|container| container.compose_service == name);
    Ok(containers)
}
