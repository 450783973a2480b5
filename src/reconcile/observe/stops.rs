//! Finds the compose services that a person has stopped or taken down. Changes nothing.
//!
//! Somebody who restores `db` by hand stops it, or runs `docker compose down`, and would lose the
//! data if renew started it meanwhile. With `heal` unwritten, such a stop is respected until the
//! host boots. A crash, `docker rm -f` and renew's own stops are healed.
//!
//! The engine soon forgets how a container ended, and keeps nothing of one that is gone. So the
//! record has the last *look*: what ran, and which stops were found. An end counts only if its
//! container is in that look, or if it came later. That alone rules out what renew has stopped in
//! an earlier run, what has crashed or slept before, and all that `renew start` has ended. For the
//! time between its own stop and the next look, a run *claims* the containers beforehand.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, TimeDelta, Utc};

use super::condition::{has_code_of_stop, is_stop};
use super::engine_outage::is_up_since;
use super::health::crash_loop::has_just_started;
use super::health::examination::as_listed;
use renew_base::problem::Problem;
use renew_base::sys::env::boot_id;
use renew_base::sys::time::marks::host_booted_at;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{
    Container, Ending, Inspected, Removal, State, ending, removals, was_pruned,
};
use renew_clients::docker::temporary_name::is_temporary;
use renew_core::config::{Mode, Service};
use renew_core::decide::answers::Health;
use renew_core::decide::plan::{
    Action, ContainerFact, ContainerState, Desired, Heal, Observed, ServiceKey, StopTool,
};
use renew_core::state::record::stops::{Look, Running, Stop};
use renew_core::state::{Record, ServiceRecord};

/// A container that is stopped this soon after a crash was failing. Docker waits at most a minute
/// before a restart.
const CRASH_LOOP: TimeDelta = TimeDelta::seconds(70);
/// `docker compose down` removes a container within this time after its stop.
const TAKE_DOWN: TimeDelta = TimeDelta::seconds(10);

/// The stored look as far as it holds in this boot.
pub fn last_look(record: &Record, now: DateTime<Utc>) -> Look {
    let boot = boot_id();
    let earlier = match &record.look {
        Some(look) if look.boot == boot => return look.clone(),
        Some(look) => Some(look.at),
        None => record.at,
    };
    let at = earlier.filter(|at| *at <= now).unwrap_or_default().max(host_booted_at(now));
    Look { boot, at, ..Look::default() }
}

/// Notes in the `record` the containers that the `actions` will stop.
pub fn claim(record: &mut Record, actions: &[Action], seen: &Observed, now: DateTime<Utc>) {
    let mut look = last_look(record, now);
    for action in actions {
        let key = action.key();
        let mut ids = action.containers.clone();
        if action.makes() {
            // That includes those which are gone, in case the engine forgets how they went.
            ids.extend(
                seen.containers_of(&key).map(|it| &it.id).chain(look.watched(&key)).cloned(),
            );
        }
        if !action.starts_again() || action.restarts() {
            look.claimed.extend(ids);
        }
    }
    record.look = Some(look);
}

/// Judges the ends of a service's containers.
pub struct Stops<'a> {
    clients: &'a Clients<'a>,
    record: &'a Record,
    look: Look,
}

impl<'a> Stops<'a> {
    pub fn new(clients: &'a Clients<'a>, record: &'a Record) -> Stops<'a> {
        Stops { clients, record, look: last_look(record, clients.clock.now()) }
    }

    /// The look at `containers` that were listed after the time `began`.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub(super) fn next_look(
        &self,
        service: &Service,
        containers: &[Container],
        facts: &[ContainerFact],
        began: DateTime<Utc>,
    ) -> Result<Look, Problem> {
        let mut look = Look { boot: self.look.boot.clone(), at: self.look.at, ..Look::default() };
        for (key, _) in self.record.services() {
            let policy = service.for_compose_service(&key.service);
            if policy.planner.heal != Heal::Faults || policy.mode != Mode::Apply {
                continue;
            }
            let own = containers.iter().zip(facts).filter(|(it, _)| it.belongs_to(&key));
            for (container, fact) in own {
                use ContainerState::{Paused, Suspended};
                if let ContainerState::Running | Paused | Suspended(StopTool::Backup) = fact.state {
                    let (key, is_failing) = (key.clone(), self.is_failing(container));
                    look.running.push(Running { key, container: fact.id.clone(), is_failing });
                }
            }
            look.stops.extend(self.of(&key, containers.iter())?);
        }
        if look != self.look {
            look.at = began;
        }
        Ok(look)
    }

    /// The stop of a compose service that the last look has seen. Only those respect one.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub(super) fn of_watched<'c>(
        &self,
        key: &ServiceKey,
        containers: impl Iterator<Item = &'c Container>,
    ) -> Result<Option<Stop>, Problem> {
        if self.look.watched(key).next().is_none() {
            return Ok(None);
        }
        self.of(key, containers)
    }

    /// The stop of an exited container, if it is a person's. That of a labelled one is its tool's.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn of_exited(&self, key: &ServiceKey, seen: &Inspected) -> Result<Option<Stop>, Problem> {
        let id = &seen.id.0;
        let Some(ended) = seen.finished_at.filter(|_| seen.state == State::Exited) else {
            return Ok(None);
        };
        let has_completed = |past: &ServiceRecord| past.completed && past.containers.contains(id);
        // The exit code tells of a stop only if the container is known to have run before.
        let has_run = self.look.watched(key).any(|it| it == id);
        let looks_stopped = |it: &Inspected| has_run && has_code_of_stop(it);
        if StopTool::of(&seen.labels).is_some()
            || self.record.service(key).is_some_and(has_completed)
            || !self.counts(key, id, Some(ended))
            || !is_stop(self.clients, seen, &self.record.stopped_by_hand, looks_stopped)?
            || self.is_by_engine(seen, ended)?
        {
            return Ok(None);
        }
        // The engine calls every stopped container unhealthy, but keeps the count of failed checks.
        let was_unhealthy =
            seen.healthcheck.as_ref().is_some_and(|it| seen.failed_probes >= it.retries.max(1));
        let was_looping =
            seen.restart_count > 0 && seen.started_at.is_some_and(|at| ended - at < CRASH_LOOP);
        Ok(Some(self.stop(key, id, ended, was_unhealthy || was_looping)))
    }

    /// The stop of a compose service, whose own are among the `containers`.
    fn of<'c>(
        &self,
        key: &ServiceKey,
        containers: impl Iterator<Item = &'c Container>,
    ) -> Result<Option<Stop>, Problem> {
        let Some(release) = self.record.service(key) else { return Ok(None) };
        let (mut present, mut stops) = (BTreeSet::new(), Vec::new());
        for container in containers.filter(|it| it.belongs_to(key) && !is_temporary(&it.name)) {
            match container.state {
                State::Running | State::Restarting | State::Paused => {}
                State::Exited if release.completed => {}
                State::Exited => match self.clients.engine()?.inspect(&container.id)? {
                    Some(seen) if seen.state != State::Removing => {
                        stops.extend(self.of_exited(key, &seen)?);
                    }
                    Some(_) | None => continue,
                },
                State::Created | State::Removing | State::Dead | State::Unknown(_) => continue,
            }
            present.insert(&container.id.0);
        }
        if present.len() < release.replicas as usize {
            stops.extend(self.of_missing(key, &present)?);
        }
        Ok(stops.into_iter().reduce(|one, other| Stop {
            containers: &one.containers | &other.containers,
            since: one.since.min(other.since),
            was_failing: one.was_failing && other.was_failing,
            ..one
        }))
    }

    /// The stop of a compose service that has too few containers beside the `present` ones.
    fn of_missing(
        &self,
        key: &ServiceKey,
        present: &BTreeSet<&String>,
    ) -> Result<Option<Stop>, Problem> {
        let (engine, now) = (self.clients.engine()?, self.clients.clock.now());
        let known = self.look.stop_of(key);
        // The last end decides, since a container may have been made and removed again meanwhile.
        let last = removals(engine, &key.project, &key.service, now)?.pop();
        if let Some(last) = last.filter(|it| self.is_news(key, &it.id, Some(it.ended))) {
            if !self.counts(key, &last.id, Some(last.ended)) || !self.is_by_person(&last)? {
                return Ok(None);
            }
            let was_failing = last.crashed.is_some_and(|at| last.ended - at < CRASH_LOOP)
                || last.was_unhealthy.unwrap_or_else(|| self.look.saw_failing(&last.id));
            let mut stop = self.stop(key, &last.id, last.ended, was_failing);
            stop.containers
                .extend(self.look.watched(key).filter(|id| !present.contains(id)).cloned());
            // The events of a known stop may have gone in part.
            let known =
                known.filter(|it| it.containers.contains(&last.id) && last.ended < self.look.at);
            return Ok(Some(Stop { since: known.map_or(stop.since, |it| it.since), ..stop }));
        }
        // It is gone without a trace.
        let mut gone = self.look.watched(key).filter(|id| !present.contains(id));
        let Some(id) = gone.find(|id| self.counts(key, id, None)) else { return Ok(None) };
        let is_wiped = match engine.installed_at()? {
            Some(installed) => installed > self.look.at,
            None => !is_up_since(engine, self.look.at, now)?,
        };
        let since = known.map_or(now, |it| it.since);
        Ok((!is_wiped).then(|| self.stop(key, id, since, self.look.saw_failing(id))))
    }

    /// Returns true if the engine has stopped a container during its own start, as it does with those
    /// that a killed engine has left running. It remembers no other stop from before that start.
    fn is_by_engine(&self, seen: &Inspected, ended: DateTime<Utc>) -> Result<bool, Problem> {
        let (engine, now) = (self.clients.engine()?, self.clients.clock.now());
        Ok(self.record.stopped_by_hand.get(&seen.id.0) != Some(&ended)
            && !is_up_since(engine, ended, now)?
            && ending(engine, &seen.id, seen.started_at.unwrap_or(ended), now)?
                != Ending::Forgotten)
    }

    /// Returns true if a person has stopped a container before its removal. A tool's container that
    /// somebody has cleared away was not taken down.
    fn is_by_person(&self, removal: &Removal) -> Result<bool, Problem> {
        Ok(match StopTool::of(&removal.labels) {
            _ if removal.ending != Ending::Stopped => false,
            None => true,
            Some(StopTool::Sablier) if removal.removed - removal.ended > TAKE_DOWN => false,
            Some(_) => !was_pruned(self.clients.engine()?, removal, self.clients.clock.now())?,
        })
    }

    /// Returns true if the last look has not ruled out the end of a container.
    fn is_news(&self, key: &ServiceKey, id: &str, ended: Option<DateTime<Utc>>) -> bool {
        self.look.watched(key).any(|it| it == id) || ended.is_some_and(|at| at > self.look.at)
    }

    /// The same, and renew has not caused that end itself.
    fn counts(&self, key: &ServiceKey, id: &str, ended: Option<DateTime<Utc>>) -> bool {
        let Record { data, order, .. } = self.record;
        // An earlier version of renew claims nothing, and has only stored its attempt.
        let is_replaced = self.record.look.is_none()
            && self.record.attempt(key).is_some_and(|it| it.before.contains(id));
        let is_own = self.look.claimed.contains(id)
            || is_replaced
            || data.stopped.contains(key)
            // A person has ordered other data for it.
            || order.is_some() && data.removed.contains(key);
        !is_own && self.is_news(key, id, ended)
    }

    fn stop(&self, key: &ServiceKey, id: &str, since: DateTime<Utc>, was_failing: bool) -> Stop {
        // Its change has failed, and was left in place.
        let has_failed = self.record.health_baseline.failed.contains_key(id)
            || self.record.attempt(key).is_some_and(|it| it.ended && !it.before.contains(id));
        let was_failing = was_failing || has_failed;
        Stop { key: key.clone(), containers: [id.to_owned()].into(), since, was_failing }
    }

    fn is_failing(&self, container: &Container) -> bool {
        let exits = self.record.health_baseline.exits.get(&container.id.0);
        let since = self.clients.clock.now() - CRASH_LOOP;
        as_listed(self.record, container) == Health::Unhealthy
            || has_just_started(container) && exits.is_some_and(|it| it.failures_after(since) > 0)
    }
}

/// The compose services that the planner has to leave down, with their stopped containers. The
/// `effective` stacks are those of git, with the release in place of what waits.
pub(super) fn respected(
    record: &Record,
    desired: &Desired,
    effective: &Desired,
    seen: &Observed,
) -> BTreeMap<ServiceKey, BTreeSet<String>> {
    let mut respected = BTreeMap::new();
    for stop in record.look.iter().flat_map(|look| &look.stops) {
        if stop.was_failing && has_fix(stop, record, desired, effective, seen) {
            continue;
        }
        respected.insert(stop.key.clone(), stop.containers.clone());
        // A completed one-shot that went down with it would run again, on data that is half there.
        for (key, _) in record.services().filter(|(_, past)| past.completed) {
            if key.project == stop.key.project && seen.containers_of(&key).next().is_none() {
                respected.entry(key).or_default();
            }
        }
    }
    respected
}

/// Returns true if a commit, or a person's rollback, has another version than the one that was
/// stopped, and nothing keeps that waiting. A tag that has moved is nobody's fix.
fn has_fix(
    stop: &Stop,
    record: &Record,
    desired: &Desired,
    effective: &Desired,
    seen: &Observed,
) -> bool {
    if record.order.is_some() {
        return true;
    }
    let key = &stop.key;
    let attempt = record.attempt(key).filter(|it| it.before.is_disjoint(&stop.containers));
    let stopped = attempt.map(|it| &it.goal).or(record.service(key));
    let (Some(stopped), Some(declared), Some(effective)) =
        (stopped, desired.service(key), effective.service(key))
    else {
        return false;
    };
    let build = seen.images.get(&declared.image).and_then(|it| it.build.as_ref());
    let is_changed = declared.image != stopped.image
        || declared.definition != stopped.compared_sha256()
        || declared.files != stopped.files
        || build.is_some_and(|it| !it.changes.is_empty() && !it.only_bases_changed);
    is_changed
        && (&declared.image, &declared.definition, &declared.files)
            == (&effective.image, &effective.definition, &effective.files)
}
