//! Finds changes that passed their verification and then failed within their probation.
//!
//! A run watches a new container only for seconds. Suppose that `web:2` became release 8, and runs
//! out of memory again and again five minutes later. Until `verify.probation` is over, each run
//! therefore begins by inspecting the containers of the last change.
//!
//! This module touches no container. It quarantines `web:2`, and sets the record (the service's
//! state file) back to release 7. It runs before the plan is made, so the same run then finds that
//! `web` differs from the record, and rolls it back like any other drift.
//!
//! Minutes after a change, a failure may well have another cause, and a needless rollback does
//! harm. So the review narrows the failures down in this order:
//!
//! - It looks for a symptom: a failing health check, an exit or restarts. Only a container with a
//!   symptom costs the further questions to the engine.
//! - It drops a failure that is excused, which means that something else explains it: a stop by a
//!   person, a restart of the engine, a vanished mount or device, or a neighbouring container such
//!   as `db` that was down. Restarts do not count either if the old version had as many.
//! - It leaves a failed version in place if that must not go back, as after a migration or under
//!   `on_failure: "keep"`, and returns the reason.
//! - It sets the remaining failed compose services back, with the other changes of the release. A
//!   good one with data stays unless it has a tie, such as a dependency, to a failed one.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, TimeDelta};

use crate::helper::task::HelperTask;
use crate::moved_data::moves;
use crate::observe::condition::{KILLED, TERMINATED, was_stopped_on_purpose};
use crate::observe::engine_outage::{SETTLING, is_up_since};
use crate::observe::health::crash_loop::{exits, is_loop};
use crate::observe::health::waived_checks::hide_waived_check;
use crate::preflight::vanished;
use crate::run::applied::Applied;
use crate::run::scope::RunScope;
use crate::run::skipped_rollback::{SkippedRollbacks, hindrance};
use crate::run::ties::{self, Versions};
use crate::verify::failure::lack_of_memory;
use crate::verify::neighbours::{Neighbours, Setting};
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::{Container, Inspected, Outgoing, State};
use renew_clients::docker::temporary_name::is_temporary;
use renew_core::decide::failure::KEPT;
use renew_core::decide::needs::Graph;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::rollback::kept;
use renew_core::decide::verdict::excuse::{ChangeTimes, Relation};
use renew_core::decide::verdict::exits::ExitLog;
use renew_core::decide::verdict::{Period, RESTARTS_MAX, Ruling, Sign, Time, judge};
use renew_core::decide::waves::Dependencies;
use renew_core::state::containers::health_baseline::HealthBaseline;
use renew_core::state::repository::torn_files;
use renew_core::state::{Forward, Probation, Quarantine, Record, Release, ServiceRecord, releases};
use renew_stacks::model::Model;
use renew_stacks::model::network::hosts::HostNames;
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::own;

/// The compose services that have failed on probation, each with a cause and a message.
type Faults = BTreeMap<ServiceKey, (Cause, String)>;

/// A change on probation.
struct Review<'a> {
    scope: RunScope<'a>,
    record: &'a Record,
    probation: &'a Probation,
    /// The time of the change, and `verify.timeout`.
    times: ChangeTimes,
}

/// Sets the record back to the earlier release if a change on probation has failed, and stores it
/// unless the run is a preview. Returns the failures that are not rolled back.
pub fn review(scope: RunScope<'_>, record: &mut Record) -> Result<SkippedRollbacks, Problem> {
    let (now, verify, mut skipped_rollbacks) =
        (scope.now(), scope.service.verify, SkippedRollbacks::new());
    // There is nothing to review after the probation, nor in a run that is itself a rollback.
    let probation = record.probation.as_ref().filter(|probation| now < probation.until);
    let Some(probation) = probation.filter(|_| !scope.is_rollback()) else {
        return Ok(skipped_rollbacks);
    };
    let [length, timeout] = [verify.probation, verify.timeout]
        .map(|time| TimeDelta::from_std(time).unwrap_or(TimeDelta::MAX));
    // The record has only the end of the probation, so derive the time of the change from that.
    let changed = probation.until.checked_sub_signed(length).unwrap_or(DateTime::UNIX_EPOCH);
    if changed > now {
        // The clock was set back, so events before and after the change look alike.
        return Ok(skipped_rollbacks);
    }
    let times = ChangeTimes { changed, well_since: Some(changed), timeout };
    let review = Review { scope, record, probation, times };
    // The health baseline is the record's memory of how the containers have behaved: their exits,
    // and which health checks were failing. The review updates a copy.
    let mut baseline = record.health_baseline.clone();
    let mut faults = review.find_faults(&mut baseline, &mut skipped_rollbacks)?;
    // The earlier releases are read even if nothing has failed, so that a broken file is logged
    // before a rollback needs it.
    let releases = releases::load(&scope.cx.state, scope.name());
    let earlier = releases.iter().rev().find(|release| release.id < record.release);
    // Drop the failures that cannot be rolled back, and note the reason for each.
    faults.retain(|key, (cause, message)| {
        let why = review
            .hindrance(key)
            .or_else(|| earlier.is_none().then(|| "there is no earlier release".to_owned()));
        let Some(why) = why else { return true };
        log::warn!("{}: {message}; not rolled back, because {why}", scope.name());
        // The health baseline remembers the containers that stay, so that later runs go on
        // reporting them. A container that has exited needs no entry, since healing starts and
        // judges it.
        let running = record.service(key).filter(|_| *cause != Cause::Exited);
        let ids = running.into_iter().flat_map(|release| &release.containers);
        baseline.failed.extend(ids.map(|id| (id.clone(), why.clone())));
        skipped_rollbacks.insert(key.clone(), why);
        false
    });
    // If no failure remains, only the baseline changes.
    let Some(earlier) = earlier.filter(|_| !faults.is_empty()) else {
        record.health_baseline = baseline;
        return Ok(skipped_rollbacks);
    };
    *record = review.go_back(&faults, earlier, &mut skipped_rollbacks)?;
    record.health_baseline = baseline;
    for (_, message) in faults.values() {
        log::warn!("{}: within its probation: {message}", scope.name());
    }
    // A preview has no lock.
    if let Some(lock) = scope.lock {
        scope.cx.state.store(lock, record)?;
    }
    Ok(skipped_rollbacks)
}

/// Reviews the probation once more if a run has ended with a failure that its first review has not
/// explained. A crash loop takes only seconds to form, so a run often begins before it and ends in
/// it. Returns what [`review`] does if the record is set back now. That ends the probation, so it
/// happens at most once.
///
/// The run then begins again with a new report. So a run that has actions to report leaves the
/// review to the next one.
pub fn review_again(
    scope: RunScope<'_>,
    record: &mut Record,
    applied: &Applied,
) -> Result<Option<SkippedRollbacks>, Problem> {
    let is_unexplained = |key| !applied.skipped_rollbacks.contains_key(key);
    if record.probation.is_none()
        || scope.is_inner()
        || applied.has_actions()
        || !applied.failed().keys().any(is_unexplained)
    {
        return Ok(None);
    }
    let skipped_rollbacks = review(scope, record)?;
    Ok(record.probation.is_none().then_some(skipped_rollbacks))
}

impl Review<'_> {
    /// Finds the compose services of which a recorded container has failed by itself. A compose
    /// service whose failure is excused goes into `skipped_rollbacks`. The exits of all containers
    /// go into the health `baseline`.
    fn find_faults(
        &self,
        baseline: &mut HealthBaseline,
        skipped_rollbacks: &mut SkippedRollbacks,
    ) -> Result<Faults, Problem> {
        let (clients, mut faults) = (self.scope.cx.clients, Faults::new());
        // A container that has started on a file which a power cut had torn says nothing about the
        // change.
        let torn = torn_files::by_container(&self.scope.cx.state);
        for (project, names) in &self.probation.services {
            for container in clients.observed_containers(project)? {
                let key = container.key();
                // If a completed one-shot fails later, a person or a timer has started it, not the
                // change.
                let recorded = self.record.service(&key).filter(|recorded| !recorded.completed);
                // Judge only the containers that the change has made and the record lists. Leave
                // out one that compose is replacing (it has a temporary name), and an old one that
                // still runs beside its successor (`Outgoing`).
                if names.contains(&key.service)
                    && !torn.contains_key(&container.id.0)
                    && !is_temporary(&container.name)
                    && Outgoing::of(&container).is_none()
                    && recorded.is_some_and(|known| known.containers.contains(&container.id.0))
                    && let Some(mut seen) = clients.engine()?.inspect(&container.id)?
                {
                    // A health check that was failing before the change does not count.
                    hide_waived_check(&baseline.checks, &key, &mut seen);
                    let mut log = self.exits(&key, &seen)?;
                    if let Some(fault) =
                        self.fault(&container, &seen, &mut log, skipped_rollbacks)?
                    {
                        // One replica that has failed outweighs the excuse of another.
                        skipped_rollbacks.remove(&key);
                        faults.entry(key).or_insert(fault);
                    }
                    if !log.exits.is_empty() || log.restarts > 0 {
                        baseline.exits.insert(seen.id.0, log);
                    }
                }
            }
        }
        // The helper that has updated renew's container also watches the state.
        if let Some(own) = own::key().filter(|own| self.probation.keys().any(|key| key == *own))
            && let Some(task) = HelperTask::of(clients, self.scope.cx.config, self.scope.name())
            && let Some(message) = task.unreadable_state()
        {
            faults.entry(own).or_insert((Cause::Unhealthy, message));
        }
        Ok(faults)
    }

    /// Returns the updated log of a container's exits. A container for which the record has no log
    /// had not restarted by the end of its soak, the watch right after the change.
    fn exits(&self, key: &ServiceKey, seen: &Inspected) -> Result<ExitLog, Problem> {
        let baseline = &self.record.health_baseline;
        let unbroken = ExitLog::since(seen.created.unwrap_or_default(), 0);
        let unbroken = ExitLog { until: self.times.changed, ..unbroken };
        let known = baseline.exits.get(&seen.id.0).cloned().unwrap_or(unbroken);
        let mut log = exits(self.scope.cx.clients, seen, Some(known))?;
        // Exits that no run has seen count as planned, if the old version had as many by design
        // (its *habit*), as a worker has that ends after each batch.
        log.assume(baseline.habit(key));
        Ok(log)
    }

    /// Counts the exits since the soak that speak against the change. The exits of a present crash
    /// loop always count. Other failed exits count unless the old version had as many, which the
    /// record knows as its `habit`.
    fn crashes(&self, key: &ServiceKey, seen: &Inspected, log: &ExitLog) -> u64 {
        let (now, changed) = (self.scope.now(), self.times.changed);
        let (soak, failures) = (self.scope.service.verify.soak, log.failures_after(changed));
        if is_loop(log, seen, soak, now) {
            let streak = log.streak(soak).filter(|exit| exit.at > changed && !exit.is_excused);
            return failures.max(streak.count() as u64);
        }
        match self.record.health_baseline.habit(key) {
            Some(habit)
                if habit.explains(failures, now - changed, self.probation.until - changed) =>
            {
                0
            }
            Some(_) | None => failures,
        }
    }

    /// Marks the exits that the `neighbours` or a start of the engine explain. The marks are kept
    /// in the log, because a later run may no longer see that cause.
    fn excuse_exits(&self, log: &mut ExitLog, neighbours: &Neighbours) -> Result<(), Problem> {
        let (engine, changed) = (self.scope.cx.clients.engine()?, self.times.changed);
        let has_stayed_up = is_up_since(engine, changed, self.scope.now())?;
        for exit in log.exits.iter_mut().filter(|exit| exit.at > changed && !exit.is_excused) {
            // A neighbour was in trouble during that run of the container, or the engine has
            // started since shortly before the exit.
            exit.is_excused = neighbours.excuse(exit.began..exit.at).is_some()
                || !has_stayed_up && !is_up_since(engine, exit.at - SETTLING, self.scope.now())?;
        }
        Ok(())
    }

    /// Judges one container. Returns the cause and a message if it fails its probation. If a
    /// vanished path or a neighbour excuses the failure, the reason goes into `skipped_rollbacks`.
    fn fault(
        &self,
        container: &Container,
        seen: &Inspected,
        log: &mut ExitLog,
        skipped_rollbacks: &mut SkippedRollbacks,
    ) -> Result<Option<(Cause, String)>, Problem> {
        let (clients, now, key) = (self.scope.cx.clients, self.scope.now(), container.key());
        let Inspected { restart_count: times, exit_code, .. } = *seen;
        // An exit by KILL or TERM may be a person's `docker kill`, so it is no crash.
        let has_crashed = ![0, KILLED, TERMINATED].contains(&exit_code) || seen.oom_killed;
        let is_unhealthy = seen.state == State::Running && seen.is_unhealthy();
        let (started, ended) = (seen.started_at.unwrap_or(now), seen.finished_at.unwrap_or(now));
        // The other two symptoms: it is down after a crash that no earlier run has excused, or it
        // has crashed and restarted since the change.
        let has_exited = seen.state == State::Exited && has_crashed && !log.excuses(ended);
        let is_looping = is_loop(log, seen, self.scope.service.verify.soak, now);
        let has_restarted = is_looping || log.failures_after(self.times.changed) > 0;
        if !(is_unhealthy || has_exited || has_restarted) || !self.failed_by_itself(seen)? {
            return Ok(None);
        }
        // No version can work while the source of a mount or a device is missing.
        let mut gone = vanished::of_container(clients.engine()?, container)?;
        gone.extend(self.record.service(&key).into_iter().flat_map(vanished::devices));
        if let Some(path) = gone.first() {
            // Excuse the exits in the log too, since the path may be back by the next run.
            log.excuse_all();
            if has_exited {
                log.excuse_end(started..ended);
            }
            skipped_rollbacks
                .insert(key, format!("{} has vanished from this host", path.display()));
            return Ok(None);
        }
        let neighbours = self.neighbours(&key, seen)?;
        let name = &key.service;
        self.excuse_exits(log, &neighbours)?;
        let unexcused = self.crashes(&key, seen, log);
        // Name the symptom. Fewer than `RESTARTS_MAX` restarts, without a crash loop or another
        // symptom, are tolerated.
        let (sign, cause, message) =
            if unexcused >= RESTARTS_MAX || is_looping && !is_unhealthy && !has_exited {
                let message =
                    format!("{name} restarted {} times after its change", times.max(unexcused));
                (Sign::Restarted { times, unexcused }, Cause::Restarting, message)
            } else if is_unhealthy {
                // A container that has started again since the change, or was never verified, gets
                // `verify.timeout` to become healthy. A restart does not renew the time of one that
                // has never been healthy.
                let is_unproven = started > self.times.changed || self.probation.unverified;
                let was_healthy = !self.probation.unverified || seen.has_passed_probe;
                let began = if was_healthy { started } else { started.min(self.times.changed) };
                let is_early = is_unproven && now - began < self.times.timeout;
                let sign = if is_early { Sign::NotYetHealthy } else { Sign::TurnedUnhealthy };
                (sign, Cause::Unhealthy, format!("{name} became unhealthy soon after its change"))
            } else if has_exited {
                let message = format!("{name} exited with code {exit_code} soon after its change");
                (Sign::Exited, Cause::Exited, message)
            } else {
                return Ok(None);
            };
        // Ask whether a neighbour excuses the failure, from the container's last start until it
        // failed. `judge` weighs the symptom against that excuse.
        let failed_at = if is_unhealthy { now } else { ended };
        let (excuse, neighbour) = neighbours.excuse(started.min(failed_at)..failed_at).unzip();
        if judge(Period::Probation, sign, excuse, Time::Left) == Ruling::Fail {
            return Ok(Some((cause, message + lack_of_memory(clients, &seen.id))));
        }
        let why = |neighbour| {
            format!(
                "{neighbour} was down or had just started, and may be the cause; a later run rolls back if it is not"
            )
        };
        skipped_rollbacks.extend(neighbour.map(|neighbour| (key, why(neighbour))));
        Ok(None)
    }

    /// Returns false if a person or an engine shutdown stopped the container, or if a restarted
    /// engine started it: that starts all containers at once, regardless of their dependencies.
    fn failed_by_itself(&self, seen: &Inspected) -> Result<bool, Problem> {
        let (clients, now) = (self.scope.cx.clients, self.scope.now());
        let has_ended = seen.state == State::Exited;
        if has_ended && was_stopped_on_purpose(clients, seen, &self.record.stopped_by_hand)? {
            return Ok(false);
        }
        // A new connection, because an engine that is shutting down still answers on the old one.
        let engine = clients.connect_engine()?;
        // The engine must have been up since the exit. For a container that has not exited, it must
        // have been up since shortly (`SETTLING`) before its start, or since the change if that
        // came later.
        let started = seen.started_at.unwrap_or(now) - SETTLING;
        let since = if has_ended { seen.finished_at } else { None };
        is_up_since(&engine, since.unwrap_or(self.times.changed.max(started)), now)
    }

    /// Returns the containers around the failing one, whose state may excuse its failure. A
    /// recorded compose service that it depends on or names as a host, and that has lost its
    /// containers, is added as a missing neighbour.
    fn neighbours(&self, key: &ServiceKey, seen: &Inspected) -> Result<Neighbours, Problem> {
        let RunScope { cx, .. } = self.scope;
        let changed: Vec<ServiceKey> = self.probation.keys().collect();
        let definition = self.record.service(key).map(ServiceView::recorded);
        // True if the failing compose service uses the other one as a host, as in `DB_HOST=db`.
        let is_named = |other: &ServiceKey, known: Option<&ServiceRecord>| {
            let theirs = known.map(ServiceView::recorded);
            let hosts = HostNames::declared(&other.service, theirs, []);
            definition.is_some_and(|own| hosts.are_in_definition(own))
        };
        let checks = self.record.health_baseline.checks.clone();
        let mut setting = Setting::new(
            key,
            &self.dependencies(),
            changed.iter(),
            self.times,
            checks,
            &cx.state,
            &cx.facts,
        );
        // An application may exit only now because its database, which changed with it, was slow.
        // So what it needs of the change is marked as possibly still starting. That
        // does not excuse a failing health check.
        for other in changed.into_iter().filter(|_| !seen.is_unhealthy()) {
            if is_named(&other, self.record.service(&other))
                || setting.relation(&other) == Relation::Dependency
            {
                setting.unverified.insert(other);
            }
        }
        let mut neighbours = Neighbours::of(cx.clients, seen, &setting)?;
        // Look through the records of all services on this host for a needed one without
        // containers.
        let existing = cx.clients.engine()?.all_compose_containers()?;
        for service in cx.config.here() {
            for (other, known) in
                cx.state.record(service.name.as_str()).unwrap_or_default().services()
            {
                let is_needed = setting.relation(&other) == Relation::Dependency
                    || is_named(&other, Some(known));
                let is_gone = !existing.iter().any(|container| container.belongs_to(&other));
                if is_needed && is_gone && !known.completed && known.replicas > 0 {
                    neighbours.add_missing(&other.service, self.scope.now());
                }
            }
        }
        Ok(neighbours)
    }

    /// Returns the dependencies according to the cached models, since the run has not resolved its
    /// stacks yet.
    fn dependencies(&self) -> Graph {
        let mut by_project: BTreeMap<String, Dependencies> = BTreeMap::new();
        for index in 0..self.scope.service.stacks.len() {
            if let Some(stack) = self.scope.cx.state.cached(self.scope.name(), index) {
                let model = Model::new(&stack.model);
                by_project
                    .entry(model.project().to_owned())
                    .or_default()
                    .extend(model.depends_on());
            }
        }
        Graph::new(&by_project)
    }

    /// Returns the reason why a compose service must not be rolled back, if there is one. A
    /// completed one-shot in the change may be such a reason, since it may have migrated data.
    fn hindrance(&self, key: &ServiceKey) -> Option<String> {
        let mut changed = self.probation.keys();
        let one_shot = changed.find(|key| self.record.service(key).is_some_and(|it| it.completed));
        // The present version was rolled back once, and deployed again because the old one failed.
        let versions = self.record.last_quarantine(key).zip(self.record.service(key));
        if versions.is_some_and(|(entry, now)| !entry.holds() && entry.target.runs_as(now)) {
            return Some("its old version has failed in a rollback".to_owned());
        }
        hindrance(self.scope, self.record, key, one_shot.as_ref())
    }

    /// Returns the record in which the failed compose services are as in the `earlier` release, and
    /// their new versions are quarantined. The other changes since that release go back with them,
    /// except those that are worth keeping or must not go back.
    fn go_back(
        &self,
        faults: &Faults,
        earlier: &Release,
        skipped_rollbacks: &mut SkippedRollbacks,
    ) -> Result<Record, Problem> {
        let containers = self.scope.cx.clients.engine()?.all_compose_containers()?;
        // Collect the compose services that differ between the two releases.
        let keys = self.record.services().chain(earlier.services()).map(|(key, _)| key);
        let mut versions = Vec::new();
        for key in keys.collect::<BTreeSet<_>>() {
            let [new, old] = [self.record.service(&key), earlier.service(&key)];
            if !new.zip(old).is_some_and(|(new, old)| new.runs_as(old)) {
                versions.push(Versions {
                    old: old.cloned().unwrap_or_default(),
                    new: new.cloned().unwrap_or_default(),
                    containers: containers.iter().filter(|c| c.belongs_to(&key)).collect(),
                    is_good: new.is_some() && !faults.contains_key(&key),
                    key,
                });
            }
        }
        // Find the ties among them, and from those the ones that keep their new version.
        let failed = faults.keys().cloned().collect();
        let all = ties::describe(self.scope, &versions, &self.dependencies(), &failed);
        let (kept, mut record) = (kept(&failed, &all), self.record.clone());
        skipped_rollbacks.extend(kept.iter().map(|key| (key.clone(), KEPT.to_owned())));
        let now = self.scope.now();
        for Versions { key, new, .. } in versions {
            // One that has not failed itself goes back under the first failure.
            let fault = faults.get_key_value(&key).or(faults.first_key_value());
            let goes = !kept.contains(&key) && self.hindrance(&key).is_none();
            let Some((culprit, (cause, message))) = fault.filter(|_| goes) else { continue };
            let was_removal = self.record.service(&key).is_none();
            // The new version has passed its verification, so going forward to it again is possible
            // if the old one fails.
            let entry = Quarantine {
                absent: was_removal,
                with: (*culprit != key).then(|| culprit.clone()),
                forward: Some(Forward::Possible),
                ..Quarantine::new(new, &self.record.commit, now, cause, message)
            };
            record.set_back(&key, earlier.service(&key), entry);
        }
        // Give the record its release number. If data has been moved since the earlier release,
        // point the recorded mounts to its new place.
        record.return_to(earlier);
        moves::follow(&mut record, self.scope.top(), |_| true);
        Ok(record)
    }
}
