//! Numbers, stores and distributes the lines of events. Processes share a stream through a lock,
//! which only an event with news takes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use chrono::{DateTime, Utc};

use super::condition::LastingProblem;
use super::disks::disks;
use super::event::{Event, PAUSE};
use super::history::{HistoryUpdate, store_pass};
use super::line::{EventLevel, EventLine, EventName};
use super::transitions::watched::{Checks, SiteGroup};
use super::transitions::{News, Novelty, Occasion};
use crate::config::{Config, Retention};
use crate::decide::outcome::Outcome;
use crate::state::StateDir;
use crate::state::StoredKey::Known;
use crate::state::events::event_log;
use crate::state::events::event_log::{EventLog, LogLimits};
use crate::state::events::event_summary::{EventSummary, OpenProblem, SummaryFile, Totals};
use crate::state::jobs::Job;
use renew_base::problem::Problem;
use renew_base::sys;
use renew_base::sys::disk::fs::real;
use renew_base::sys::threads::mutex::locked;

type Subscriber = dyn Fn(&Config, &EventLine, Novelty) + Send + Sync;

static SUBSCRIBERS: Mutex<Vec<Arc<Subscriber>>> = Mutex::new(Vec::new());

/// The summary of each state directory that this process has published to.
static SUMMARIES: Mutex<BTreeMap<PathBuf, SummaryFile>> = Mutex::new(BTreeMap::new());

/// Adds a reader of the lines that this process publishes, also of those that cannot be stored.
/// It is called in order, on the publishing thread, and must neither wait nor publish.
pub fn subscribe(reader: impl Fn(&Config, &EventLine, Novelty) + Send + Sync + 'static) {
    locked(&SUBSCRIBERS).push(Arc::new(reader));
}

/// Publishes an event of the run with the id `run`. Writes nothing if it holds no news.
pub fn publish(config: &Config, now: DateTime<Utc>, run: Option<&str>, event: Event<'_>) {
    let at = Occasion { config, host: &sys::env::hostname(), now, run };
    let state = StateDir::at(&config.state_dir);
    // The lines come first, so a crash repeats a line rather than losing it.
    if let Event::Run(run) = event
        && let Some(update) = HistoryUpdate::of(&state, run)
    {
        let run = update.in_context();
        distribute(&state, at, &|news| news.event(Event::Run(&run)));
        return update.store(&state);
    }
    distribute(&state, at, &|news| news.event(event));
    store_pass(&state, event, now);
}

/// Publishes what a poll of the health `checks` of a service has found.
pub fn publish_checks(config: &Config, now: DateTime<Utc>, service: &str, checks: &Checks) {
    let at = Occasion { config, host: &sys::env::hostname(), now, run: None };
    distribute(&StateDir::at(&config.state_dir), at, &|news| news.checks(service, checks));
}

/// Publishes the stops on purpose of a service that are `overdue`, or that there are none.
pub fn publish_stops(
    config: &Config,
    now: DateTime<Utc>,
    service: &str,
    overdue: Option<&LastingProblem>,
) {
    let at = Occasion { config, host: &sys::env::hostname(), now, run: None };
    distribute(&StateDir::at(&config.state_dir), at, &|news| news.stops(service, overdue));
}

/// Publishes which `jobs` of a service need a human, and which do not any more.
pub fn publish_jobs(config: &Config, now: DateTime<Utc>, service: &str, jobs: &[Job]) {
    let at = Occasion { config, host: &sys::env::hostname(), now, run: None };
    distribute(&StateDir::at(&config.state_dir), at, &|news| news.jobs(service, jobs));
}

/// Publishes the state of the sites that were `lost_at` one time between changes.
pub fn publish_sites(
    config: &Config,
    now: DateTime<Utc>,
    lost_at: DateTime<Utc>,
    group: &SiteGroup,
) {
    let at = Occasion { config, host: &sys::env::hostname(), now, run: None };
    distribute(&StateDir::at(&config.state_dir), at, &|news| news.sites(lost_at, group));
}

/// Publishes the free space of the disks. The engine's `images` lie in this folder, if that is known.
pub fn publish_disks(config: &Config, now: DateTime<Utc>, images: Option<&Path>) {
    let at = Occasion { config, host: &sys::env::hostname(), now, run: None };
    let note = |news: &mut News<'_>| news.disks(&disks(config, images, &news.open));
    distribute(&StateDir::at(&config.state_dir), at, &note);
}

/// Stores the lines that `note` adds to the news, and passes them to the subscribers.
fn distribute(state: &StateDir, at: Occasion<'_>, note: &dyn Fn(&mut News<'_>)) {
    let config = at.config;
    let mut summaries = locked(&SUMMARIES);
    let file = summaries.entry(config.state_dir.clone()).or_default();
    let (open, _) = own_and_others(&file.current(state).open, config);
    let mut news = News::new(&open, at);
    note(&mut news);
    if !news.lines.is_empty() || news.open != open {
        news = store(state, file, note, at);
    }
    let subscribers = locked(&SUBSCRIBERS).clone();
    for reader in subscribers {
        news.lines.iter().for_each(|line| reader(config, line, Novelty::New));
        news.repeated.iter().for_each(|line| reader(config, line, Novelty::Repeated));
    }
}

/// Reads at most `limit` lines, the oldest first: those that follow the number `after`, or else
/// the newest. Takes no lock, and skips damaged lines.
///
/// # Errors
/// Fails if a file of the stream exists and cannot be read.
pub fn read_after(
    state: &StateDir,
    after: Option<u64>,
    limit: usize,
) -> Result<Vec<EventLine>, Problem> {
    let lines = event_log::read(state, after, limit)?;
    Ok(lines.iter().filter_map(|line| serde_json::from_slice(line).ok()).collect())
}

/// The lines of a service among the recent ones of the host, the oldest first.
///
/// # Errors
/// As [`read_after`].
pub fn recent_of(state: &StateDir, service: &str) -> Result<Vec<EventLine>, Problem> {
    /// More lines than a host writes during one change.
    const LINES: usize = 2000;
    let mut lines = read_after(state, None, LINES)?;
    lines.retain(|line| line.service.as_deref() == Some(service));
    Ok(lines)
}

/// Returns true if somebody has paused a service `since` a recent time.
///
/// # Errors
/// As [`read_after`].
pub fn has_pause(state: &StateDir, service: &str, since: DateTime<Utc>) -> Result<bool, Problem> {
    let is_pause = |line: &EventLine| line.is(EventName::Operator) && line.reason == PAUSE;
    Ok(recent_of(state, service)?.iter().any(|line| is_pause(line) && line.ts >= since))
}

/// The counters over all events of a state directory. Retention does not lower them.
pub fn totals(state: &StateDir) -> Totals {
    SummaryFile::default().current(state).totals.clone()
}

/// The problems that were reported and have not ended.
pub fn open_problems(state: &StateDir) -> Vec<OpenProblem> {
    SummaryFile::default().current(state).open.clone()
}

/// The open problems of one configuration, with those that this process could not store.
pub fn own_problems(config: &Config) -> Vec<OpenProblem> {
    let mut summaries = locked(&SUMMARIES);
    let file = summaries.entry(config.state_dir.clone()).or_default();
    own_and_others(&file.current(&StateDir::at(&config.state_dir)).open, config).0
}

/// Writes the lines first and the summary second, so a crash repeats a line rather than losing it.
fn store<'a>(
    state: &StateDir,
    file: &mut SummaryFile,
    note: &dyn Fn(&mut News<'_>),
    at: Occasion<'a>,
) -> News<'a> {
    let lock = event_log::lock(state).inspect_err(|problem| log::debug!("{problem}")).ok();
    // Another process may have reported the same in the meantime.
    let mut summary = file.current(state).clone();
    let (open, of_others) = own_and_others(&summary.open, at.config);
    let mut news = News::new(&open, at);
    note(&mut news);
    let Retention { age, count, bytes } = at.config.retention;
    let mut log =
        lock.as_ref().map(|lock| EventLog::open(state, lock, LogLimits { age, count, bytes }));
    summary.seq = summary.seq.max(log.as_ref().map_or(0, EventLog::last_seq));
    for line in &mut news.lines {
        summary.seq = summary.seq.saturating_add(1);
        line.seq = summary.seq;
        count_line(&mut summary, line);
        let text = serde_json::to_vec(line).unwrap_or_default();
        let written = log.as_mut().map(|log| log.append(line.seq, text, at.now));
        if let Some(Err(problem)) = &written {
            log::warn!("event {} is not stored: {}", line.seq, problem.message);
        }
        add(&mut summary.totals.events_lost, written != Some(Ok(())));
    }
    summary.open = [of_others, news.open.clone()].concat();
    summary
        .totals
        .services
        .retain(|name, _| at.config.service(name).is_some() || state.has_record(name));
    file.store(state, summary, lock.as_ref());
    news
}

/// Sets apart the problems of other configurations, which this one cannot see end. It inherits
/// those of a file that is gone.
fn own_and_others(open: &[OpenProblem], config: &Config) -> (Vec<OpenProblem>, Vec<OpenProblem>) {
    open.iter().cloned().partition(|open| {
        let other = open.config.as_ref().filter(|path| **path != config.path);
        other.is_none_or(|path| !path.exists() || real(path) == real(&config.path))
    })
}

fn count_line(summary: &mut EventSummary, line: &EventLine) {
    add(&mut summary.totals.events, true);
    add(&mut summary.totals.notices_failed, line.is(EventName::NoticeFailed));
    let Some(service) = &line.service else { return };
    let totals = summary.totals.services.entry(service.clone()).or_default();
    add(&mut totals.changes, line.is(EventName::Changed));
    add(&mut totals.failures, line.level == EventLevel::Error);
    let Some(change) = &line.change else { return };
    add(&mut totals.rollbacks, change.result == Known(Outcome::RolledBack));
    let longest = change.actions.iter().filter_map(|action| action.down_ms).max();
    add(&mut totals.downtime_ms, longest.unwrap_or_default());
}

/// Saturates, since a damaged summary may hold any number.
fn add(counter: &mut u64, amount: impl Into<u64>) {
    *counter = counter.saturating_add(amount.into());
}
