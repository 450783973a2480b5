//! Measures if containers are at work. Changes nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::decide::verdict::activity::{Work, WorkCounters, is_at_work};
use crate::docker::engine::{ContainerId, Inspected, usage};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::sys::processes::{ProcessUsage, Usage, tree_usage};

/// The most processor time that one health check is thought to take. A longer one waits.
const PROBE_MAX: Duration = Duration::from_secs(1);

/// A measurement of one container.
pub struct Meter {
    id: ContainerId,
    first: Reading,
    /// The durations of the health checks so far, by their start.
    probes: BTreeMap<DateTime<Utc>, Duration>,
}

/// The counters of a container at one time.
struct Reading {
    at: DateTime<Utc>,
    /// By the engine's statistics, which include health checks and lack the disk on some kernels.
    of_engine: Option<WorkCounters>,
    /// By the container's own processes, if they are visible.
    of_processes: Option<BTreeMap<String, ProcessUsage>>,
}

impl Meter {
    /// Begins to measure a container, unless it does not run.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn start(clients: &Clients<'_>, id: &ContainerId) -> Result<Option<Meter>, Problem> {
        let Some(inspected) = running(clients, id)? else { return Ok(None) };
        let first = Reading::take(clients, &inspected)?;
        Ok(Some(Meter { id: id.clone(), first, probes: BTreeMap::new() }))
    }

    /// Notes the latest health checks, of which the engine keeps five.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn look(&mut self, clients: &Clients<'_>) -> Result<(), Problem> {
        for probe in running(clients, &self.id)?.into_iter().flat_map(|seen| seen.probes) {
            let took = (probe.end - probe.start).to_std().unwrap_or_default();
            if probe.end > self.first.at {
                self.probes.insert(probe.start, took.min(PROBE_MAX));
            }
        }
        Ok(())
    }

    /// Returns the work of the container since the start, spread over at least this time.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn work(&mut self, clients: &Clients<'_>, least: Duration) -> Result<Work, Problem> {
        let Some(inspected) = running(clients, &self.id)? else { return Ok(Work::Idle) };
        let last = Reading::take(clients, &inspected)?;
        self.look(clients)?;
        let window = (last.at - self.first.at).to_std().unwrap_or_default().max(least);
        // One more may be under way.
        let probes = self.probes.values().chain(self.probes.values().max()).sum();
        let of_engine = last.of_engine.zip(self.first.of_engine);
        let of_engine = of_engine.map(|(last, first)| last.less(first)).unwrap_or_default();
        let unseen = BTreeMap::new();
        let trees = self.first.of_processes.as_ref().zip(last.of_processes.as_ref());
        let (before, after) = trees.unwrap_or((&unseen, &unseen));
        let [all_before, all_after] =
            [before, after].map(|tree| sum(tree.values().map(|it| it.with_ended)));
        let [lasting_before, lasting_after] = [before, after].map(|tree| {
            let lasting = before.keys().filter(|pid| after.contains_key(*pid));
            sum(lasting.map(|pid| tree[pid].own))
        });
        let of_all = all_after.less(all_before);
        let of_lasting = lasting_after.less(lasting_before);
        Ok(if is_at_work(of_lasting, window, Duration::ZERO) {
            Work::Lasting
        } else if is_at_work(of_all, window, Duration::ZERO) {
            Work::ShortLived
        } else if is_at_work(of_engine.less(of_all.less(of_lasting)), window, probes) {
            Work::Lasting
        } else if is_at_work(of_engine, window, probes) {
            Work::ShortLived
        } else {
            Work::Idle
        })
    }
}

fn sum(usages: impl Iterator<Item = Usage>) -> WorkCounters {
    usages.fold(WorkCounters::default(), |sum, (processor, disk_bytes)| WorkCounters {
        processor: sum.processor.saturating_add(processor),
        disk_bytes: sum.disk_bytes.saturating_add(disk_bytes),
    })
}

impl Reading {
    fn take(clients: &Clients<'_>, container: &Inspected) -> Result<Reading, Problem> {
        let of_engine = usage(clients.engine()?, &container.id);
        let of_processes = tree_usage(container.pid, container.id.as_str());
        Ok(Reading {
            at: clients.clock.now(),
            of_engine: of_engine.inspect_err(|error| log::debug!("{error}")).ok(),
            of_processes,
        })
    }
}

fn running(clients: &Clients<'_>, id: &ContainerId) -> Result<Option<Inspected>, Problem> {
    Ok(clients.engine()?.inspect(id)?.filter(Inspected::has_process))
}
