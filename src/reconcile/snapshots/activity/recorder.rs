//! Turns the engine's events into the log of what the owners and clients of some data have done. Changes
//! nothing.
//!
//! An event may come twice: by the stream, and by the request that makes sure that none is still on its way.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::network::NetworkProbe;
use super::visitors::Visitors;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::mirror::changes_after;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_clients::docker::engine::{
    ContainerId, Engine, EngineError, Inspected, RunEvent, RunEvents, RunStep, first_event_time,
    running_execs,
};
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::served::{ActivityLog, ContainerRun, Sight};

/// The most runs in a log, which is stored. A crash loop has its verdict long before.
const RUNS_MAX: usize = 500;
/// The time by which the engine may note a start late, if no other event shows when it was prepared.
const START_LAG: TimeDelta = TimeDelta::seconds(1);
/// The time after its start by which a busy engine has told of the end of a brief run.
const END_LAG: TimeDelta = TimeDelta::seconds(5);
/// The time between two requests for that end.
const END_PAUSE: Duration = Duration::from_millis(100);
/// The least time between two readings of the networks, however many events there are.
const READING_PAUSE: TimeDelta = TimeDelta::milliseconds(200);
/// The time between two requests for the containers of other compose services.
const LISTING_PAUSE: TimeDelta = TimeDelta::seconds(5);

pub struct Recorder {
    engine: Engine,
    pub events: RunEvents,
    log: ActivityLog,
    places: BTreeSet<PathBuf>,
    /// The time at which this process has begun to watch.
    began: DateTime<Utc>,
    /// The probes of the runs that have not ended, by the index of the run.
    probes: BTreeMap<usize, NetworkProbe>,
    /// The last inspection of each container of a member.
    inspected: BTreeMap<ContainerId, Inspected>,
    /// The exits that all inspections have shown. In a crash loop, each soon gives way to the next.
    exits: BTreeMap<ContainerId, BTreeSet<DateTime<Utc>>>,
    /// The time at which each container has last joined a network.
    connected: BTreeMap<ContainerId, DateTime<Utc>>,
    /// The starts and ends that are in the log.
    handled: BTreeSet<(ContainerId, DateTime<Utc>)>,
    visitors: Visitors,
    read_at: DateTime<Utc>,
    listed_at: DateTime<Utc>,
    /// The number of findings in the log when it was last asked for.
    n_known_findings: usize,
}

impl Recorder {
    /// Subscribes to the events from now on.
    ///
    /// # Errors
    /// Fails, as each method does, if the engine does not answer.
    pub fn new(
        engine: &Engine,
        places: &BTreeSet<PathBuf>,
        log: ActivityLog,
    ) -> Result<Recorder, Problem> {
        let began = now();
        Ok(Recorder {
            engine: engine.clone(),
            events: RunEvents::open(engine, began)?,
            n_known_findings: n_findings(&log),
            log,
            places: places.clone(),
            began,
            probes: BTreeMap::new(),
            inspected: BTreeMap::new(),
            exits: BTreeMap::new(),
            connected: BTreeMap::new(),
            handled: BTreeSet::new(),
            visitors: Visitors::of(places),
            read_at: began,
            listed_at: began,
        })
    }

    /// Adds what has happened between the end of the log and the subscription. Returns `None` if the engine
    /// has forgotten some of that, unless no file of the data has changed meanwhile.
    pub fn across_gap(mut self) -> Result<Option<Recorder>, Problem> {
        let gap_began = self.log.until;
        let mut missed = self.events.past(gap_began, self.began)?;
        let is_unchanged =
            |place: &PathBuf| changes_after(place, gap_began).is_ok_and(|found| found.is_empty());
        if self.places.iter().all(is_unchanged) {
            // No other container has written then, not even one that is gone by now.
            missed.retain(|event| {
                event.maker.key().is_some_and(|key| self.log.members.contains(key))
                    || matches!(event.step, RunStep::Connected)
            });
        } else if first_event_time(&self.engine, now())?.is_none_or(|first| first > gap_began) {
            return Ok(None);
        }
        for run in self.log.runs.iter_mut().filter(|run| run.ended.is_none()) {
            run.limit_sight(Sight::Partial);
        }
        // The networks of the members have to be known before their visitors are judged.
        self.members_at_work()?;
        missed.iter().try_for_each(|event| self.handle(event))?;
        self.adopt().map(Some)
    }

    /// Handles the events that have arrived, and does what is due.
    pub fn advance(&mut self) -> Result<(), Problem> {
        self.handle_arrived_events()?;
        let now = now();
        if !(self.read_at..self.read_at + READING_PAUSE).contains(&now) {
            self.read_networks();
        }
        if !(self.listed_at..self.listed_at + LISTING_PAUSE).contains(&now) {
            self.list_visitors()?;
        }
        self.judge_visitors()
    }

    /// Completes the log up to now, and returns it.
    pub fn catch_up(&mut self) -> Result<ActivityLog, Problem> {
        self.advance()?;
        // A program may write before the engine tells of its start. An inspection waits for that start.
        for id in Vec::from_iter(self.inspected.keys().cloned()) {
            if self.log.runs.iter().all(|run| run.container != id.0 || run.ended.is_some()) {
                self.inspect(&id)?;
            }
        }
        let mut until = self.handle_past_events()?;
        while self.awaits_end(until) {
            SystemClock::default().sleep(END_PAUSE);
            until = self.handle_past_events()?;
        }
        self.read_networks();
        self.list_visitors()?;
        self.judge_visitors()?;
        self.log.until = until;
        self.n_known_findings = n_findings(&self.log);
        Ok(self.log.clone())
    }

    pub fn has_news(&self) -> bool {
        n_findings(&self.log) > self.n_known_findings
    }

    fn handle_arrived_events(&mut self) -> Result<(), Problem> {
        self.events.take()?.iter().try_for_each(|event| self.handle(event))
    }

    /// Handles all events up to now, and returns that time.
    fn handle_past_events(&mut self) -> Result<DateTime<Utc>, Problem> {
        self.handle_arrived_events()?;
        let until = now();
        let events = self.events.past(self.log.until.max(self.began), until)?;
        events.iter().try_for_each(|event| self.handle(event))?;
        Ok(until)
    }

    /// Returns true if a run that could not be read has just begun. It may be over already, and only its end
    /// would show that it was brief.
    fn awaits_end(&self, now: DateTime<Utc>) -> bool {
        self.log.runs.iter().any(|run| {
            let is_recent = (run.started..run.started + END_LAG).contains(&now);
            run.ended.is_none()
                && run.sight == Sight::Partial
                && run.started >= self.log.since
                && is_recent
        })
    }

    /// Adds the runs and the commands that had begun before the subscription. That has to be done before a new
    /// version starts, or its first calls would be missing from the count of its database.
    pub fn adopt(mut self) -> Result<Recorder, Problem> {
        for (key, container) in self.members_at_work()? {
            let Some(started) = container.started_at.filter(|at| *at < self.began) else {
                continue;
            };
            for command in running_execs(&self.engine, &container)? {
                self.note_exec(&key, Some(&container), &command);
            }
            self.open_run(&key, &container.id, started, Some(&container))?;
        }
        // The end of any other run of an earlier process was lost, and has changed no file.
        for (index, run) in self.log.runs.iter_mut().enumerate() {
            let seen = self.inspected.get(&ContainerId(run.container.clone()));
            let is_running = self.probes.contains_key(&index)
                || seen.is_some_and(|it| it.has_process() && it.started_at == Some(run.started));
            if run.ended.is_none() && !is_running {
                run.ended = Some(self.began);
            }
        }
        Ok(self)
    }

    /// Inspects the containers of the members that have a process, and notes the networks of all.
    fn members_at_work(&mut self) -> Result<Vec<(ServiceKey, Inspected)>, Problem> {
        let projects = BTreeSet::from_iter(self.log.members.iter().map(|it| it.project.clone()));
        let mut found = Vec::new();
        for project in projects {
            for container in self.engine.all_of(&project)? {
                let key = container.key();
                if self.log.members.contains(&key) && !container.is_one_off() {
                    let seen = self.inspect(&container.id)?.filter(Inspected::has_process);
                    found.extend(seen.map(|seen| (key, seen)));
                }
            }
        }
        Ok(found)
    }

    fn handle(&mut self, event: &RunEvent) -> Result<(), Problem> {
        let RunEvent { container: id, at, .. } = event;
        let member = event.maker.key().filter(|key| self.log.members.contains(key)).cloned();
        match (&event.step, member) {
            (RunStep::Connected, _) => {
                let last = self.connected.entry(id.clone()).or_insert(*at);
                *last = (*last).max(*at);
            }
            (RunStep::Created | RunStep::Started, None) => {
                self.visitors.note(&self.engine, event)?
            }
            (RunStep::Exec(command), Some(key)) => {
                let container = match self.inspected.get(id) {
                    Some(known) => Some(known.clone()),
                    None => self.inspect(id)?,
                };
                self.note_exec(&key, container.as_ref(), command);
            }
            (RunStep::Started, Some(key)) if self.handled.insert((id.clone(), *at)) => {
                // The container may have started again since.
                let seen = self.inspect(id)?.filter(|it| it.started_at <= Some(*at));
                let started = seen.as_ref().and_then(|it| it.started_at).unwrap_or(*at);
                self.open_run(&key, id, started, seen.as_ref())?;
            }
            (RunStep::Ended, Some(_)) if self.handled.insert((id.clone(), *at)) => {
                self.inspect(id)?;
                self.close_run(id, *at);
            }
            (RunStep::Created | RunStep::Started | RunStep::Ended, Some(_))
            | (RunStep::Ended | RunStep::Exec(_), None) => {}
        }
        Ok(())
    }

    /// Adds a run to the log unless it is there, and begins to read its network. It was `seen` in that run.
    fn open_run(
        &mut self,
        key: &ServiceKey,
        id: &ContainerId,
        started: DateTime<Utc>,
        seen: Option<&Inspected>,
    ) -> Result<(), Problem> {
        let is_it = |run: &ContainerRun| run.container == id.0 && run.started == started;
        let index = self.log.runs.iter().position(is_it).unwrap_or(self.log.runs.len());
        if index == RUNS_MAX {
            return Err(Problem::engine(Cause::Restarting, "it has restarted too often", ""));
        }
        if index == self.log.runs.len() {
            self.close_run(id, started);
            let connected = self.connected.get(id).filter(|at| **at <= started);
            let earlier = self.log.runs.iter().rfind(|run| run.container == id.0);
            let prepared = connected.copied().unwrap_or(started - START_LAG);
            let prepared =
                earlier.and_then(|run| run.ended).map_or(prepared, |end| end.max(prepared));
            self.log.runs.push(ContainerRun {
                container: id.0.clone(),
                key: key.clone(),
                prepared,
                started,
                ended: None,
                sight: Sight::Peers,
                addresses: BTreeSet::new(),
                peers: BTreeSet::new(),
                accepted: 0,
                opened: 0,
            });
        }
        let run = &mut self.log.runs[index];
        match seen {
            Some(_) if self.probes.contains_key(&index) => {}
            Some(seen) => {
                let probe = NetworkProbe::open(seen, run, self.began);
                self.probes.extend(probe.map(|probe| (index, probe)));
            }
            None => run.limit_sight(Sight::Partial),
        }
        Ok(())
    }

    /// Ends the run that a container was in, with a last reading. Its event has come by the time `known_at`,
    /// once the engine had cleaned up. The time of the exit itself counts, if any inspection has shown that.
    fn close_run(&mut self, id: &ContainerId, known_at: DateTime<Utc>) {
        let exit = self.exits.get(id).and_then(|exits| exits.range(..=known_at).next_back());
        for (index, run) in self.log.runs.iter_mut().enumerate() {
            if run.container == id.0 && run.ended.is_none() && run.prepared <= known_at {
                if let Some(mut probe) = self.probes.remove(&index) {
                    probe.read(run, now());
                }
                run.ended = Some(*exit.filter(|at| **at > run.prepared).unwrap_or(&known_at));
            }
        }
    }

    fn note_exec(&mut self, key: &ServiceKey, container: Option<&Inspected>, command: &str) {
        if container.is_none_or(|it| !it.is_health_check(command)) {
            self.log.execs.insert(key.clone());
        }
    }

    fn read_networks(&mut self) {
        self.read_at = now();
        for (index, probe) in &mut self.probes {
            probe.read(&mut self.log.runs[*index], self.read_at);
        }
    }

    fn list_visitors(&mut self) -> Result<(), Problem> {
        self.listed_at = now();
        self.visitors.list_lasting(&self.engine)
    }

    /// Each takes some requests, and a member that starts meanwhile may be over in a second.
    fn judge_visitors(&mut self) -> Result<(), Problem> {
        while let Some(visitor) = self.visitors.unjudged.pop() {
            if self.visitors.can_write(&self.engine, &visitor)? {
                self.log.jobs.insert(visitor.name);
            }
            self.handle_arrived_events()?;
        }
        Ok(())
    }

    /// Inspects a container of a member; `None` if it is gone.
    fn inspect(&mut self, id: &ContainerId) -> Result<Option<Inspected>, Problem> {
        let seen = match self.engine.inspect(id) {
            // The engine fails to inspect a container that it is removing.
            Err(EngineError::Refused { .. }) => None,
            answer => answer?,
        };
        if let Some(seen) = &seen {
            self.visitors.networks.extend(seen.networks.iter().map(|it| it.name.clone()));
            self.exits.entry(id.clone()).or_default().extend(seen.finished_at);
            self.inspected.insert(id.clone(), seen.clone());
        }
        Ok(seen)
    }
}

/// Counts what is lost if renew is killed before it has stored the log.
fn n_findings(log: &ActivityLog) -> usize {
    let ended = log.runs.iter().filter(|run| run.started >= log.since && run.ended.is_some());
    ended.count() + log.execs.len() + log.jobs.len()
}

fn now() -> DateTime<Utc> {
    SystemClock::default().now()
}
