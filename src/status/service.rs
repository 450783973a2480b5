//! The stored status of one service, and its part of the status document.

use std::collections::BTreeSet;
use std::sync::Arc;

use chrono::{DateTime, Local, SecondsFormat, Utc};
use serde::Serialize;

use super::answer_parts::AnswersPart;
use super::condition_words::ConditionWords;
use super::images::{self, ImagePart};
use super::jobs::JobPart;
use super::snapshots::{OrderPart, ShownSnapshots, SnapshotPart};
use super::waits::is_overtaken;
use renew_base::problem::{Cause, Problem};
use renew_core::answers::ServiceAnswers;
use renew_core::config::Service;
use renew_core::config::value::name::ServiceName;
use renew_core::decide::outcome::{Gate, Outcome};
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::timing::window;
use renew_core::decide::timing::window::Opening;
use renew_core::events::OpenProblem;
use renew_core::state::containers::left_running;
use renew_core::state::history::{
    HistoryEntry, PendingService, ProblemSince, RunStatus, StoredProblem, UncheckedImage,
};
use renew_core::state::jobs::{Job, Jobs};
use renew_core::state::record::approvals::ApprovalRequest;
use renew_core::state::record::consent::ConsentRequest;
use renew_core::state::record::stops::Stop;
use renew_core::state::repository::head::Head;
use renew_core::state::runs::last_run::LastRun;
use renew_core::state::runs::running_build::RunningBuild;
use renew_core::state::runs::{last_run, pass_problems, skipped};
use renew_core::state::{
    History, Hold, LeftDown, Pause, Record, StateDir, StoredKey, known_services, pause,
};

/// The stored status of one service.
#[derive(Debug, Default)]
pub struct ServiceStatus {
    /// Its name.
    pub name: String,
    /// The results of its last runs.
    pub history: History,
    /// Its current release.
    pub record: Record,
    /// Its pause, if one is active.
    pub paused: Option<Pause>,
    schedule: String,
    /// True if it has windows, and none is open.
    pub is_outside_windows: bool,
    /// Its last run since the boot.
    pub last_run: Option<LastRun>,
    /// Its last run by each runner.
    pub(super) last_runs: Vec<LastRun>,
    /// True if the last pass could not compare any service with git.
    is_unattended: bool,
    /// The problem, if a lock has kept its runs away for too long.
    pub(super) overdue: Option<ProblemSince>,
    /// The announcement that a container stays unhealthy, unless that is acknowledged.
    pub(super) unhealthy: Option<OpenProblem>,
    /// The build that is running for it.
    pub building: Option<RunningBuild>,
    /// What has become of its jobs.
    pub(super) jobs: Vec<Job>,
    /// What became of it, if it has left the configuration.
    pub removal: Option<String>,
    /// Its snapshots, and the data that was set aside.
    pub copies: ShownSnapshots,
    /// Whether it matches git, and whether it works.
    pub answers: ServiceAnswers,
    /// True if somebody has asked for it by name.
    pub(super) is_named: bool,
}

/// A service in the document.
#[derive(Debug, Serialize)]
pub struct ServicePart<'s> {
    /// The name of the service.
    name: &'s str,
    /// As [STATE](reference/output.md#the-status); `never_run` before the first run.
    state: String,
    /// The beginning of that state, if it is known.
    since: Option<DateTime<Utc>>,
    #[serde(flatten)]
    answers: AnswersPart<'s>,
    /// What is wrong.
    error: Option<ProblemSince>,
    /// [Whether the other hosts could spare this one](reference/reasons.md#the-gate).
    gate: Option<&'s StoredKey<Gate>>,
    /// The compose services with a pending change.
    waits: &'s [PendingService],
    /// Up to ten [files that stay at the release](rules/waiting.md#files) meanwhile.
    unmoved: &'s BTreeSet<String>,
    /// The change that waits for [approval](updates.md#ask-before-an-update).
    approval: Option<&'s ApprovalRequest>,
    /// The refused change that [a commit can accept](rules/refusals.md#accepting-by-commit).
    acceptance: Option<&'s ConsentRequest>,
    /// The images whose registry [could not be asked](rules/registries.md#asking-registries) in several passes.
    unasked: &'s [UncheckedImage],
    /// The compose services that run although [their profile is off](rules/drift.md#inactive-profiles).
    inactive: Vec<InactivePart<'s>>,
    /// Containers that [a tool has stopped](rules/healing.md#backups-and-sablier), and one-shots that failed
    /// for somebody else.
    left_down: &'s [LeftDown],
    /// The [build](build.md) that is running for it.
    building: Option<&'s RunningBuild>,
    /// Its jobs on this host.
    jobs: Vec<JobPart<'s>>,
    /// The number of the current release; 0 before the first.
    release: u64,
    /// The commit of that release.
    commit: Option<&'s str>,
    /// The images of that release, or of a failed change that stays.
    images: Vec<ImagePart<'s>>,
    /// The [copies of its data](rules/snapshots.md#where-the-copies-are), the oldest first.
    data: Vec<SnapshotPart>,
    /// Its last run since the boot.
    last_run: Option<LastRun>,
    /// The newest entry of its history.
    last_change: Option<ChangePart<'s>>,
    /// How it last failed, if it ever did.
    last_failure: Option<FailurePart<'s>>,
    /// The hold of `renew rollback`; `None` if it follows git.
    held: Option<&'s Hold>,
    /// A rollback or restore that no run has finished.
    order: Option<OrderPart>,
    /// The [pause](maintenance.md#pause-a-service) that holds now.
    paused: Option<PausePart<'s>>,
    /// As in `renew.json`.
    schedule: &'s str,
    /// When it is due next, in the time of this host; `None` without a daemon.
    next: Option<String>,
}

/// A compose service that runs although its profile is off.
#[derive(Debug, Serialize)]
struct InactivePart<'s> {
    /// Its compose project.
    project: &'s str,
    /// Its name in the compose file.
    compose_service: &'s str,
}

#[derive(Debug, Serialize)]
struct ChangePart<'s> {
    /// The release after it.
    id: u64,
    /// Its end.
    at: DateTime<Utc>,
    /// Its target.
    commit: &'s str,
    /// The [result](reference/reasons.md#results) of the run.
    result: &'s StoredKey<Outcome>,
}

#[derive(Debug, Serialize)]
struct FailurePart<'s> {
    /// The [result](reference/reasons.md#results) of the run.
    result: &'s StoredKey<Outcome>,
    /// What was wrong.
    error: Option<ProblemSince>,
    /// [Whether the other hosts could spare this one](reference/reasons.md#the-gate).
    gate: &'s StoredKey<Gate>,
    /// The changes that were pending.
    waits: &'s [PendingService],
    /// The first run that failed so.
    since: DateTime<Utc>,
    /// The first good run after it.
    until: Option<DateTime<Utc>>,
}

/// A pause in the document.
#[derive(Debug, Serialize)]
pub struct PausePart<'s> {
    /// Its beginning.
    since: DateTime<Utc>,
    /// Its end; `None` if it lasts until `renew resume`.
    until: Option<DateTime<Utc>>,
    /// The operator's explanation.
    reason: Option<&'s str>,
}

impl<'s> From<&'s Pause> for PausePart<'s> {
    fn from(pause: &'s Pause) -> PausePart<'s> {
        PausePart { since: pause.since, until: pause.until, reason: pause.reason.as_deref() }
    }
}

impl<'s> FailurePart<'s> {
    fn new(status: &'s RunStatus) -> FailurePart<'s> {
        let RunStatus { result, error, gate, waits, since, until } = status;
        let error = error.as_ref().map(|problem| with_since(problem, *since));
        FailurePart { result, error, gate, waits, since: *since, until: *until }
    }
}

fn with_since(problem: &StoredProblem, since: DateTime<Utc>) -> ProblemSince {
    ProblemSince { problem: problem.clone(), since }
}

impl ServiceStatus {
    /// The stops on purpose that the engine shows, or else those that the last run has found.
    pub fn stops(&self) -> &[Stop] {
        self.answers.sight.as_ref().map_or(self.record.stops(), |sight| &sight.stops)
    }

    /// Reads the state files of a service. Fails if one is unreadable or too new.
    pub(super) fn read(
        state: &StateDir,
        service: &Service,
        head: Option<Arc<Head>>,
        now: DateTime<Utc>,
    ) -> Result<ServiceStatus, Problem> {
        let name = service.name.to_string();
        let last_runs = last_run::load(state.root(), &name);
        let (answers, record) = ServiceAnswers::read(state, &name, head, now)?;
        let windows = service.with_settings(&record.settings.latest).windows;
        let history = History::read(state, &name)?;
        let jobs = record.jobs().next().map_or(Ok(None), |_| Jobs::of(state, &name))?;
        Ok(ServiceStatus {
            jobs: jobs.unwrap_or_default().all,
            copies: ShownSnapshots::of(state, &name, &record, &history),
            history,
            record,
            answers,
            is_unattended: pass_problems::is_halted(state),
            overdue: skipped::overdue(state, &name, service.longest_wait(), now),
            building: RunningBuild::of(state, &name),
            unhealthy: None,
            removal: None,
            is_named: false,
            paused: pause::active(state, &name, now)?,
            schedule: service.schedule_text.clone(),
            is_outside_windows: window::opening(&windows, now, &Local) != Opening::Open,
            last_run: last_runs.last().copied(),
            last_runs,
            name,
        })
    }

    /// Reads what is left of a service that was taken down or left running.
    pub fn of_removed(state: &StateDir, name: &str) -> Option<ServiceStatus> {
        let kept = known_services::kept_name(ServiceName::parse(name).ok()?.as_str());
        let (history, removal) = match left_running::load(state).remove(name) {
            Some(left) => (History::default(), format!("{}; {}", left.message, left.resolution)),
            None => (
                History::read(state, &kept).ok().filter(|it| !it.entries.is_empty())?,
                "it has left git, and was taken down".to_owned(),
            ),
        };
        let record = state.record(name).unwrap_or_default();
        Some(ServiceStatus {
            name: name.to_owned(),
            history,
            record,
            removal: Some(removal),
            ..ServiceStatus::default()
        })
    }

    /// Returns `removed`, `paused`, `unverified` while a change is open, `never_run`, or the result of the
    /// last run.
    pub fn state(&self) -> String {
        match (&self.paused, &self.history.last) {
            _ if self.removal.is_some() => "removed".to_owned(),
            (Some(_), _) => Outcome::Paused.to_string(),
            (None, Some(_)) if self.is_unattended => Outcome::Failed.to_string(),
            _ if self.open_since().is_some() => Outcome::Unverified.to_string(),
            (None, Some(last)) => last.result.to_string(),
            (None, None) => "never_run".to_owned(),
        }
    }

    /// Returns the time at which the service entered that state.
    pub fn since(&self) -> Option<DateTime<Utc>> {
        let paused = self.paused.as_ref().map(|pause| pause.since);
        paused.or(self.open_since()).or(self.result_since())
    }

    /// The end of the first run with the present result.
    pub(super) fn result_since(&self) -> Option<DateTime<Utc>> {
        self.history.last.as_ref().map(|last| last.since)
    }

    /// The beginning of a change that no run has brought to a result.
    fn open_since(&self) -> Option<DateTime<Utc>> {
        let running = self.answers.change.as_ref().filter(|change| change.has_begun());
        let running = running.and_then(|change| Some(change.steps.first()?.since));
        let attempts = self.record.attempts.values().flat_map(|project| project.values());
        let begun = attempts.filter(|attempt| !attempt.ended).filter_map(|attempt| attempt.began);
        running.or(begun.filter(|began| Some(*began) > self.result_since()).min())
    }

    /// Returns the problem of the last run, unless the service is paused.
    pub fn error(&self) -> Option<&StoredProblem> {
        self.history.last.as_ref().filter(|_| self.paused.is_none())?.error.as_ref()
    }

    /// The time since which it has had no run, as far as is known; `None` if it never ran.
    pub(super) fn silent_since(&self, booted_at: DateTime<Utc>) -> Option<DateTime<Utc>> {
        match self.last_run {
            Some(run) => Some(run.at),
            None => Some(self.history.last.as_ref()?.since.max(booted_at)),
        }
    }

    /// Its last change.
    pub fn last_change(&self) -> Option<&HistoryEntry> {
        self.history.entries.back()
    }

    /// Lists the images of the current release, or of the containers that a failed change left in
    /// its place.
    pub fn images(&self) -> Vec<ImagePart<'_>> {
        images::list(&self.record, &self.history)
    }

    /// Shows the jobs as ended whose containers the engine shows so.
    pub(super) fn end_jobs(&mut self) {
        for (key, run) in self.answers.sight.iter().flat_map(|sight| &sight.ended_jobs) {
            let is_it = |job: &&mut Job| {
                job.key == *key
                    && job.running.as_ref().is_some_and(|it| it.container == run.container)
            };
            self.jobs.iter_mut().filter(is_it).for_each(|job| job.end(run.clone()));
        }
    }

    /// Lists its jobs on this host.
    pub fn job_parts(&self) -> Vec<JobPart<'_>> {
        self.jobs.iter().map(|job| JobPart::of(job, &self.answers)).collect()
    }

    /// The versions or else the tags of its images, each once.
    pub fn version(&self) -> String {
        let mut all = Vec::new();
        for version in self.images().iter().filter_map(ImagePart::version_or_tag) {
            all.extend((!all.contains(&version)).then_some(version));
        }
        all.join(", ")
    }

    /// The same with the name of each compose service. Those that publish a port or carry the name of the
    /// service are the application, and come first.
    pub fn named_versions(&self) -> String {
        let mut images = self.images();
        images.sort_by_key(|it| {
            let known = self.record.service(&ServiceKey::new(it.project, it.compose_service));
            let lacks =
                |key: &str| known.is_none_or(|known| known.definition["service"][key].is_null());
            (it.compose_service != self.name, lacks("ports"), !lacks("volumes"))
        });
        let named =
            |it: &ImagePart<'_>| Some(format!("{} {}", it.compose_service, it.version_or_tag()?));
        images.iter().filter_map(named).collect::<Vec<_>>().join(", ")
    }

    /// Describes a condition that it has.
    pub(super) fn condition_words(
        &self,
        reason: &str,
        message: impl Into<String>,
        resolution: impl Into<String>,
    ) -> ConditionWords {
        ConditionWords::new(Some(&self.name), reason, message, resolution)
    }

    /// Returns true if the last run has left it running, and no change has begun since.
    pub(super) fn is_believed_to_run(&self) -> bool {
        let mut attempts = self.record.attempts.values().flatten();
        !self.record.projects.is_empty()
            && self.answers.change.is_none()
            && attempts.all(|(_, attempt)| attempt.ended)
            && !matches!(self.state().parse(), Ok(Outcome::Failed | Outcome::Paused))
    }

    /// Returns true if renew itself runs in one of its containers.
    pub fn is_own_stack(&self) -> bool {
        self.history.warnings.iter().any(|it| it.reason == Cause::OwnStack.key())
    }

    /// The changes that its last run has left pending.
    pub fn waits(&self) -> &[PendingService] {
        self.history.last.as_ref().map_or(&[], |last| &last.waits)
    }

    /// The pending changes, without those that wait for the request for approval.
    pub fn waits_beside_approval(&self) -> impl Iterator<Item = &PendingService> {
        let approvals = &self.record.approvals;
        let waits = self.waits().iter().filter(|wait| !is_overtaken(wait, &self.record));
        waits.filter(move |wait| !approvals.is_awaited_by(&wait.project, &wait.compose_service))
    }

    /// Returns the JSON form, with the time of the `next` tick.
    pub fn part(&self, next: Option<DateTime<Utc>>) -> ServicePart<'_> {
        let inactive = self.history.inactive.iter();
        let inactive = inactive
            .map(|key| InactivePart { project: &key.project, compose_service: &key.service });
        ServicePart {
            name: &self.name,
            state: self.state(),
            since: self.since(),
            answers: AnswersPart::of(&self.answers),
            error: self
                .error()
                .zip(self.result_since())
                .map(|(problem, since)| with_since(problem, since)),
            gate: self.history.last.as_ref().map(|last| &last.gate),
            waits: self.waits(),
            unasked: &self.history.unasked,
            unmoved: &self.record.pending.unmoved,
            approval: self.record.approvals.request.as_ref(),
            acceptance: self.record.consent.request.as_ref(),
            inactive: inactive.collect(),
            left_down: &self.record.left_down,
            building: self.building.as_ref(),
            jobs: self.job_parts(),
            release: self.record.release,
            commit: Some(self.record.commit.as_str()).filter(|commit| !commit.is_empty()),
            images: self.images(),
            data: self.record.shown_copies().iter().map(SnapshotPart::from).collect(),
            last_run: self.last_run,
            last_change: self.last_change().map(|entry| ChangePart {
                id: entry.id,
                at: entry.last_at,
                commit: &entry.commit,
                result: &entry.result,
            }),
            last_failure: self.history.last_failure.as_ref().map(FailurePart::new),
            held: self.record.hold.as_ref(),
            order: self.record.order.as_ref().map(OrderPart::from),
            paused: self.paused.as_ref().map(PausePart::from),
            schedule: &self.schedule,
            next: next
                .map(|next| next.with_timezone(&Local).to_rfc3339_opts(SecondsFormat::Secs, false)),
        }
    }
}
