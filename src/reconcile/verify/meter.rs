//! Measures whether a container is at work, by its processor time and disk traffic. Changes
//! nothing.
//!
//! A container that is not healthy yet may be in the middle of a migration, which a rollback could
//! ruin. So renew measures it before a rollback, and also measures the neighbours of a failing
//! container to learn if they have finished starting. The counters come from the engine's
//! statistics and, where renew can see the processes, from `/proc`. Health checks do not count as
//! work.
//!
//! A container is at work if it uses more than 5 % of a processor, or has more than 16 KiB of disk
//! traffic per second. `decide::verdict::activity` has these thresholds.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use chrono::{DateTime, Utc};

use renew_base::problem::Problem;
use renew_base::sys::process::processes::{ProcessUsage, Usage, tree_usage};
use renew_base::sys::threads::overlap::side_by_side;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{ContainerId, Inspected, usage};
use renew_core::decide::verdict::activity::{Work, WorkCounters, is_at_work};

/// The most processor time that one health check is thought to take. A check that lasts longer is
/// assumed to spend the rest waiting.
const PROBE_MAX: Duration = Duration::from_secs(1);

/// A measurement of one container.
pub struct Meter {
    id: ContainerId,
    first: Reading,
    /// The durations of the health checks so far, by their start.
    probes: BTreeMap<DateTime<Utc>, Duration>,
}

/// The counters of a container at one time.
pub(super) struct Reading {
    pub at: DateTime<Utc>,
    /// By the engine's statistics, which include health checks and lack the disk on some kernels.
    of_engine: Option<WorkCounters>,
    /// By the container's own processes, if they are visible.
    of_processes: Option<BTreeMap<String, ProcessUsage>>,
    /// The times of its last health checks.
    probes: Vec<Range<DateTime<Utc>>>,
}

impl Meter {
    /// Begins to measure a container, unless it does not run.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn start(clients: &Clients<'_>, id: &ContainerId) -> Result<Option<Meter>, Problem> {
        Ok(Reading::of(clients, [id])?.pop_first().map(|(id, first)| Meter::since(id, first)))
    }

    /// Begins with this reading.
    pub(super) fn since(id: ContainerId, first: Reading) -> Meter {
        Meter { id, first, probes: BTreeMap::new() }
    }

    pub(super) fn began(&self) -> DateTime<Utc> {
        self.first.at
    }

    /// Notes the latest health checks. The engine keeps only five, so a long measurement has to
    /// call this in between.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn poll(&mut self, clients: &Clients<'_>) -> Result<(), Problem> {
        self.note(&running(clients, &self.id)?.map(|seen| seen.probes).unwrap_or_default());
        Ok(())
    }

    fn note(&mut self, probes: &[Range<DateTime<Utc>>]) {
        for probe in probes.iter().filter(|probe| probe.end > self.first.at) {
            let took = (probe.end - probe.start).to_std().unwrap_or_default();
            self.probes.insert(probe.start, took.min(PROBE_MAX));
        }
    }

    /// Returns the work of the container since the start.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn work(&mut self, clients: &Clients<'_>) -> Result<Work, Problem> {
        let last = Reading::of(clients, [&self.id])?.pop_first();
        Ok(last.map_or(Work::Idle, |(_, last)| self.work_until(&last, Duration::ZERO)))
    }

    /// Classifies the work between the first and the `last` reading. The work is averaged over the
    /// time between them, or over `min_window` if that is longer.
    pub(super) fn work_until(&mut self, last: &Reading, min_window: Duration) -> Work {
        self.note(&last.probes);
        let window = (last.at - self.first.at).to_std().unwrap_or_default().max(min_window);
        // The longest health check counts twice, since one more may be under way.
        let probe_time = self.probes.values().chain(self.probes.values().max()).sum();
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
        // Work is `LastingProblem` if both readings have its process, and else `ShortLived`. The
        // container's own processes are judged first. The engine's figures are the fallback; they
        // include the health checks, so their time is allowed for. Work that only the engine shows
        // counts as lasting.
        let of_all = all_after.less(all_before);
        let of_lasting = lasting_after.less(lasting_before);
        if is_at_work(of_lasting, window, Duration::ZERO) {
            Work::Lasting
        } else if is_at_work(of_all, window, Duration::ZERO) {
            Work::ShortLived
        } else if is_at_work(of_engine.less(of_all.less(of_lasting)), window, probe_time) {
            Work::Lasting
        } else if is_at_work(of_engine, window, probe_time) {
            Work::ShortLived
        } else {
            Work::Idle
        }
    }
}

fn sum(usages: impl Iterator<Item = Usage>) -> WorkCounters {
    usages.fold(WorkCounters::default(), |sum, (processor, disk_bytes)| WorkCounters {
        processor: sum.processor.saturating_add(processor),
        disk_bytes: sum.disk_bytes.saturating_add(disk_bytes),
    })
}

impl Reading {
    /// Reads the counters of each of these containers that runs. An old engine answers only once a
    /// second, so all are asked at once.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn of<'i>(
        clients: &Clients<'_>,
        ids: impl IntoIterator<Item = &'i ContainerId>,
    ) -> Result<BTreeMap<ContainerId, Reading>, Problem> {
        let (engine, mut all) = (clients.engine()?, Vec::new());
        for id in ids {
            all.extend(running(clients, id)?);
        }
        let usages = side_by_side(&all, |seen| usage(engine, &seen.id));
        let mut readings = BTreeMap::new();
        for (seen, of_engine) in all.into_iter().zip(usages) {
            let reading = Reading {
                at: clients.clock.now(),
                of_engine: of_engine.inspect_err(|error| log::debug!("{error}")).ok(),
                of_processes: tree_usage(seen.pid, seen.id.as_str()),
                probes: seen.probes,
            };
            readings.insert(seen.id, reading);
        }
        Ok(readings)
    }
}

fn running(clients: &Clients<'_>, id: &ContainerId) -> Result<Option<Inspected>, Problem> {
    Ok(clients.engine()?.inspect(id)?.filter(Inspected::has_process))
}
