//! The status as Prometheus metrics. Labels hold names and keys, never messages.

mod counters;
mod exposition;

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Local, Utc};

use super::jobs::JobPart;
use super::{HostStatus, Live, ServiceStatus};
use exposition::Exposition;
use renew_base::problem::{Cause, Owner};
use renew_base::sys::disk::fs::free_bytes;
use renew_core::answers::ComposeAnswer;
use renew_core::config::{Config, Service};
use renew_core::decide::answers::CommitResult;
use renew_core::decide::outcome::Outcome;
use renew_core::decide::plan::Reason;
use renew_core::decide::timing::supervisor::SupervisedState;
use renew_core::events::{self, ServiceTotals};
use renew_core::state::StoredKey::Known;
use renew_core::state::outdated::{CountedReport, TagState};
use renew_core::state::{DataCopy, StateDir};

pub use counters::{DaemonCounters, HookResult};

/// The media type of the text format.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Number of scheduled times without a run after which a service is overdue.
const OVERDUE_TICKS: usize = 3;

/// Everything that is known about one service.
struct Facts<'s> {
    service: &'s Service,
    stored: &'s ServiceStatus,
    host: &'s HostStatus,
    totals: ServiceTotals,
}

/// The name, help and value of a metric with the label `service` only.
type ServiceMetric = (&'static str, &'static str, fn(&Facts<'_>) -> Option<f64>);

#[rustfmt::skip] // A table: one metric, two lines.
const PER_SERVICE: &[ServiceMetric] = &[
    ("service_failing", "1 if the last run ended with an error.",
        |facts| Some(facts.stored.error().is_some().into())),
    ("quarantined", "1 if the declared version has failed and is not tried again.",
        |facts| Some(facts.is_quarantined().into())),
    ("lease_held", "Lease slots that this host holds or may hold.",
        |facts| Some(facts.lease_slots() as f64)),
    ("service_state_timestamp_seconds", "Time at which the service entered its state.",
        |facts| facts.stored.since().map(seconds)),
    ("service_last_run_timestamp_seconds", "Time of the last run.",
        |facts| facts.stored.last_run.map(|run| seconds(run.at))),
    ("service_last_change_timestamp_seconds", "Time of the last change or attempt at one.",
        |facts| facts.stored.last_change().map(|entry| seconds(entry.last_at))),
    ("service_next_run_timestamp_seconds", "Time of the next scheduled run.",
        |facts| facts.host.next_of(facts.stored).map(seconds)),
    ("service_overdue_timestamp_seconds", "Third scheduled time after the last run.",
        |facts| facts.overdue_at().map(seconds)),
    ("snapshot_bytes", "Size of the snapshots of its data.",
        |facts| Some(facts.snapshot_bytes(|copy| copy.set_aside_at().is_none()))),
    ("set_aside_bytes", "Size of the copies of its data that restores have set aside.",
        |facts| Some(facts.snapshot_bytes(|copy| copy.set_aside_at().is_some()))),
    ("changes_total", "Changes that were made.",
        |facts| Some(facts.totals.changes as f64)),
    ("failures_total", "Failures, without their repetitions.",
        |facts| Some(facts.totals.failures as f64)),
    ("rollbacks_total", "Changes that were rolled back.",
        |facts| Some(facts.totals.rollbacks as f64)),
    ("downtime_seconds_total", "Time for which containers were down in changes.",
        |facts| Some(facts.totals.downtime_ms as f64 / 1000.0)),
];

/// The same for a metric of each job.
type JobMetric = (&'static str, &'static str, fn(&JobPart<'_>) -> Option<f64>);

#[rustfmt::skip] // A table: one metric, two lines.
const PER_JOB: &[JobMetric] = &[
    ("job_failing", "1 if a job needs a human.",
        |job| Some(job.failure.is_some().into())),
    ("job_running", "1 while a job runs.",
        |job| Some(job.running_since.is_some().into())),
    ("job_last_success_timestamp_seconds", "End of the last run of a job that has succeeded.",
        |job| job.last_success.map(|it| seconds(it.at))),
    ("job_last_success_duration_seconds", "Time that this run took.",
        |job| job.last_success.map(|it| it.duration_ms as f64 / 1000.0)),
    ("job_next_run_timestamp_seconds", "Time at which a job is due next.",
        |job| job.next.map(seconds)),
];

/// Renders the metrics of the stored state, and those of a daemon's live status.
pub fn text(config: &Config, status: &HostStatus) -> String {
    let mut out = Exposition::default();
    host(&mut out, config, status);
    let mut totals = events::totals(&StateDir::at(&config.state_dir));
    out.family("events_total", "Events that were published.").sample(&[], totals.events);
    out.family("events_lost_total", "Events that could not be written.")
        .sample(&[], totals.events_lost);
    out.family("notices_failed_total", "Notifications that were given up.")
        .sample(&[], totals.notices_failed);
    let mut all = Vec::new();
    for stored in &status.services {
        let Some(service) = config.service(&stored.name) else { continue };
        let totals = totals.services.remove(&stored.name).unwrap_or_default();
        all.push(Facts { service, stored, host: status, totals });
    }
    services(&mut out, &all);
    answers(&mut out, status);
    sites(&mut out, status);
    jobs(&mut out, status);
    if let Some(last) = status.outdated() {
        outdated(&mut out, &last);
    }
    if let Some(live) = &status.live {
        daemon(&mut out, live);
    }
    out.text
}

fn host(out: &mut Exposition, config: &Config, status: &HostStatus) {
    let mut conditions = BTreeSet::new();
    for item in &status.needs_human {
        conditions.insert((item.service.as_deref().unwrap_or_default(), item.reason.as_str()));
    }
    conditions.extend(status.problems.iter().map(|problem| ("", problem.cause.key())));
    let causes: Vec<Cause> = conditions.iter().map(|(_, key)| Cause::from_key(key)).collect();
    let is_git_failing =
        causes.iter().any(|cause| matches!(cause.owner(), Owner::Repository | Owner::Commit));
    out.family("build_info", "The version of renew.")
        .sample(&[("version", env!("CARGO_PKG_VERSION"))], 1);
    out.family("up", "1 if a daemon runs.").sample(&[], u8::from(status.live.is_some()));
    out.family("config_ok", "0 if renew.json does not load and its last good copy is in use.")
        .sample(&[], u8::from(!causes.contains(&Cause::Config)));
    out.family("fetch_ok", "0 if the newest commit cannot be fetched or is refused.")
        .sample(&[], u8::from(!is_git_failing));
    out.family("pushed", "1 if a pushed commit is the target in place of the branch.")
        .sample(&[], u8::from(status.pushed.is_some()));
    out.family("needs_human", "1 for each condition that needs an operator.");
    for (service, reason) in conditions {
        out.sample(&[("service", service), ("reason", reason)], 1);
    }
    out.family("disk_free_bytes", "Free space on the file system of the state directory.");
    if let Ok(bytes) = free_bytes(&config.state_dir) {
        out.sample(&[], bytes);
    }
}

fn services(out: &mut Exposition, all: &[Facts<'_>]) {
    out.family("service_state", "1 for the state of the service, 0 for the others.");
    for Facts { stored, .. } in all {
        let current = stored.state();
        let known = Outcome::ALL.iter().map(|outcome| outcome.name());
        for state in known.chain([current.as_str()]).collect::<BTreeSet<_>>() {
            out.sample(&[("service", &stored.name), ("state", state)], u8::from(state == current));
        }
    }
    out.family("release_info", "The release that runs.");
    for Facts { stored, .. } in all.iter().filter(|facts| !facts.stored.record.commit.is_empty()) {
        let (commit, release) = (&stored.record.commit, stored.record.release.to_string());
        out.sample(&[("service", &stored.name), ("commit", commit), ("release", &release)], 1);
    }
    out.family("pending_changes", "Compose services with a change that is not applied.");
    for facts in all {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for pending in facts.stored.waits() {
            *counts.entry(pending.reason.to_string()).or_default() += 1;
        }
        for (why, count) in counts {
            out.sample(&[("service", &facts.stored.name), ("why", &why)], count);
        }
    }
    for (name, help, value) in PER_SERVICE {
        out.family(name, help);
        for facts in all {
            if let Some(value) = value(facts) {
                out.sample(&[("service", &facts.stored.name)], value);
            }
        }
    }
}

fn answers(out: &mut Exposition, status: &HostStatus) {
    out.family("head_info", "The newest commit that a run has seen.");
    status.head().inspect(|head| out.sample(&[("commit", &head.commit)], 1));
    out.family("head_result", "1 for the answer whether that commit runs, 0 for the others.");
    let result = status.answer().result;
    for other in CommitResult::ALL {
        out.sample(&[("result", other.name())], u8::from(*other == result));
    }
    out.family("compose_service_git", "1 for the answer of a compose service against git.");
    by_compose_service(out, status, |answer| ("git", answer.git.name()));
    out.family("compose_service_health", "1 for the health of a compose service.");
    by_compose_service(out, status, |answer| ("health", answer.health.name()));
}

fn sites(out: &mut Exposition, status: &HostStatus) {
    out.family("site_state", "1 for the state of a site: answering, silent, lost or unasked.");
    for ServiceStatus { name, answers, record, .. } in &status.services {
        // Two sites may differ only in a secret.
        let states =
            answers.sites.sites.iter().map(|(site, it)| (record.hide_secrets(site), it.state()));
        for (site, state) in BTreeSet::from_iter(states) {
            out.sample(&[("service", name), ("site", &site), ("state", state)], 1);
        }
    }
}

fn jobs(out: &mut Exposition, status: &HostStatus) {
    let all = Vec::from_iter(status.services.iter().map(|it| (&it.name, it.job_parts())));
    for (name, help, value) in PER_JOB {
        out.family(name, help);
        for (service, job) in
            all.iter().flat_map(|(name, jobs)| jobs.iter().map(move |it| (name, it)))
        {
            // Prometheus has a label `job` of its own.
            let (project, member) =
                (("project", job.project), ("compose_service", job.compose_service));
            value(job).inspect(|it| out.sample(&[("service", service), project, member], it));
        }
    }
}

/// Adds a sample for each compose service, with one more `label`.
fn by_compose_service(
    out: &mut Exposition,
    status: &HostStatus,
    label: fn(&ComposeAnswer<'_>) -> (&'static str, &'static str),
) {
    for ServiceStatus { name, answers, .. } in &status.services {
        for answer in answers.all() {
            let Some(key) = answer.key else { continue };
            let (project, member) =
                (("project", &*key.project), ("compose_service", &*key.service));
            out.sample(&[("service", name), project, member, label(&answer)], 1);
        }
    }
}

fn daemon(out: &mut Exposition, live: &Live) {
    out.family("start_timestamp_seconds", "Start time of the daemon.")
        .sample(&[], live.since.timestamp());
    out.family("workers", "Number of services that may run at once.")
        .sample(&[], live.workers.size);
    out.family("workers_busy", "Workers that run a service.").sample(&[], live.workers.busy);
    out.family("runs_waiting", "Runs that wait for a worker.").sample(&[], live.workers.waiting);
    out.family("component_up", "1 if a part of the daemon runs without trouble.");
    for component in &live.components {
        let is_up = component.state == Known(SupervisedState::Running);
        out.sample(&[("component", &component.name)], u8::from(is_up));
    }
    out.family(
        "ticks_skipped_total",
        "Scheduled runs skipped while the previous run was in progress.",
    );
    for service in &live.services {
        out.sample(&[("service", &service.name)], service.skipped);
    }
}

impl Facts<'_> {
    fn is_quarantined(&self) -> bool {
        let result = self.stored.history.last.as_ref().map(|last| &last.result);
        matches!(result, Some(Known(Outcome::Quarantined | Outcome::RolledBack)))
            || self
                .stored
                .waits()
                .iter()
                .any(|pending| pending.reason == Known(Reason::Quarantined))
    }

    fn snapshot_bytes(&self, is_counted: fn(&&DataCopy) -> bool) -> f64 {
        self.stored.record.data.listed().filter(is_counted).map(|it| it.bytes).sum::<u64>() as f64
    }

    fn lease_slots(&self) -> usize {
        self.host.leases.iter().filter(|slot| slot.service == self.stored.name).count()
    }

    fn overdue_at(&self) -> Option<DateTime<Utc>> {
        let last = self.stored.silent_since(self.host.booted_at)?;
        (0..OVERDUE_TICKS)
            .try_fold(last, |at, _| self.service.schedule.next_after(at, &Local, last))
    }
}

fn outdated(out: &mut Exposition, CountedReport { report, .. }: &CountedReport) {
    out.family("outdated_check_timestamp_seconds", "Time of the last check for newer tags.")
        .sample(&[], seconds(report.checked_at));
    out.family("outdated_images", "Compose services by the state of their tag at that check.");
    for state in TagState::ALL {
        out.sample(&[("state", state.name())], report.with(*state).count());
    }
    out.family("image_outdated", "1 for each compose service whose tag had a successor.");
    let names = report.with(TagState::Outdated).map(|it| (&it.service, &it.compose_service));
    for (service, compose_service) in BTreeSet::from_iter(names) {
        out.sample(&[("service", service), ("compose_service", compose_service)], 1);
    }
}

fn seconds(at: DateTime<Utc>) -> f64 {
    at.timestamp() as f64
}
