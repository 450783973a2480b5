//! Writes down what became of runs and passes, for people who ask later. It decides nothing, and
//! where it cannot write, the run goes on as if it had.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use super::explanation::causes;
use crate::config::Config;
use crate::decide::plan::{Action, ServiceKey, Step};
use crate::docker::engine::{ContainerEvent, EventKind, project_events};
use crate::problem::{Problem, Trouble};
use crate::reconcile::clients::Clients;
use crate::reconcile::context::Context;
use crate::reconcile::report::{Baseline, Outcome, ServiceReport};
use crate::secrets::hide;
use crate::state::history::{
    HistoryEntry, ImageChange, PastAction, PastQuarantine, PendingService, RunEnding, RunStatus,
    StoredProblem, UncheckedImage,
};
use crate::state::{History, Record, ServiceLock, StateDir, pass_problems};

/// Writes down how a run ended that `began` then, and what it did. What differs from the time before in
/// nothing but its time is not written.
pub fn write(cx: &Context<'_>, lock: &ServiceLock, report: &ServiceReport, began: DateTime<Utc>) {
    let Some(result) = report.result else { return };
    let interrupted =
        report.error.as_ref().map(|error| error.trouble) == Some(Trouble::Interrupted);
    if interrupted && report.tried.is_empty() {
        // It says nothing about the service.
        return;
    }
    let before = match History::read(&cx.state, lock.service()) {
        Ok(history) => history,
        Err(problem) => return log::debug!("{problem}"),
    };
    let (mut history, now) = (before.clone(), cx.clients.clock.now());
    let judged = judged(result);
    let standing = RunStatus {
        result: at_rest(result).name().to_owned(),
        error: report.error.as_ref().map(StoredProblem::from),
        gate: report.gate.name().to_owned(),
        waits: report.actions.iter().filter_map(waits).collect(),
        since: now,
        until: None,
    };
    if !report.tried.is_empty() {
        history.add(entry(cx, report, &standing, result, began), judged);
    }
    history.end(standing, judged);
    if let Some(seen) = &report.remarks {
        let unasked = seen.unasked.iter().map(|(image, unknown)| UncheckedImage {
            image: image.clone(),
            why: unknown.why.clone(),
            resolution: unknown.resolution.to_owned(),
            since: now,
        });
        history.record_unchecked(unasked.collect());
        history.inactive.clone_from(&seen.inactive);
        history.exposures.clone_from(&seen.exposures);
    }
    if history == before {
        return;
    }
    if let Err(problem) = history.write(&cx.state, lock) {
        log::debug!("{problem}");
    }
}

/// Writes down what is wrong with a pass as a whole.
pub fn write_pass_problems(host: &Clients<'_>, config: &Config, problems: &[Problem]) {
    let state = StateDir::at(&config.state_dir);
    if !state.root().exists() || state.check().is_err() {
        return;
    }
    let lasting = problems.iter().filter(|problem| problem.trouble != Trouble::Interrupted);
    if let Err(problem) = pass_problems::save(&state, lasting, host.clock.now()) {
        log::debug!("{problem}");
    }
}

/// What is wanted and not done, of those that somebody has to know of.
fn waits(action: &Action) -> Option<PendingService> {
    let waits = action.reason.is_pending() && action.step == Step::Nothing;
    waits.then(|| PendingService {
        project: action.project.clone(),
        compose_service: action.compose_service.clone(),
        reason: action.reason.name().to_owned(),
        detail: action.detail.clone(),
    })
}

/// What failed in a run that `began` then, and is remembered.
fn failed(record: &Record, began: DateTime<Utc>) -> Vec<PastQuarantine> {
    let mut failed = Vec::new();
    for (project, services) in &record.quarantine {
        for (name, list) in services {
            let of_run = list.iter().filter(|one| one.since >= began);
            failed.extend(of_run.map(|one| PastQuarantine {
                project: project.clone(),
                compose_service: name.clone(),
                reason: one.reason.clone(),
                message: one.message.clone(),
                with: one.with.as_ref().map(|key| key.service.clone()),
                until: one.until,
            }));
        }
    }
    failed
}

/// How the service stands after it: what was changed and is good needs no second note from the run
/// that finds it settled.
fn at_rest(result: Outcome) -> Outcome {
    if result == Outcome::Changed { Outcome::Ok } else { result }
}

fn judged(result: Outcome) -> RunEnding {
    match result {
        Outcome::Failed | Outcome::RolledBack | Outcome::Quarantined => RunEnding::Failure,
        Outcome::Ok
        | Outcome::Changed
        | Outcome::Unverified
        | Outcome::Refused
        | Outcome::Deferred
        | Outcome::Observed
        | Outcome::Paused
        | Outcome::Held
        | Outcome::Skipped => RunEnding::Success,
    }
}

fn entry(
    cx: &Context<'_>,
    report: &ServiceReport,
    standing: &RunStatus,
    result: Outcome,
    began: DateTime<Utc>,
) -> HistoryEntry {
    let baseline = &report.baseline;
    let about = cx
        .git
        .author_and_subject(&baseline.commit)
        .inspect_err(|problem| log::debug!("{problem}"))
        .ok();
    let (author, subject) = about.map(|(author, subject)| (hide(&author), hide(&subject))).unzip();
    let world = World::look(cx.clients, &report.tried, began, standing.since);
    let record = cx.state.record(&report.name).unwrap_or_default();
    let (by_commit, causes) = causes(&report.tried, baseline, moved(cx, baseline));
    let done = |action: &Action| PastAction {
        project: action.project.clone(),
        compose_service: action.compose_service.clone(),
        action: action.step.name().to_owned(),
        reason: action.reason.name().to_owned(),
        detail: action.detail.clone(),
        image: ImageChange {
            before: baseline.images.get(&action.key()).cloned(),
            running: action.image.running.clone(),
            declared: action.image.declared.clone(),
            now: world.images.get(&action.key()).cloned(),
            tried: undone_image(&record, action, began),
        },
        down_ms: world.down_ms.get(&action.key()).copied(),
    };
    HistoryEntry {
        id: record.release,
        at: standing.since,
        last_at: standing.since,
        times: 1,
        commit: baseline.commit.clone(),
        from: Some(baseline.from.clone()).filter(|from| !from.is_empty()),
        author,
        subject,
        trigger: cx.clients.trigger.to_owned(),
        result: result.name().to_owned(),
        gate: standing.gate.clone(),
        error: standing.error.clone(),
        actions: report.tried.iter().map(done).collect(),
        quarantined: failed(&record, began),
        causes: causes.iter().map(|cause| hide(cause)).collect(),
        beside_git: !by_commit,
        evidence: report.evidence.clone(),
    }
}

/// Whether the files that the service uses are others than at the release before.
fn moved(cx: &Context<'_>, baseline: &Baseline) -> bool {
    let (from, to) = (baseline.from.as_str(), baseline.commit.as_str());
    // Where git cannot tell, the commit is the best guess.
    from.is_empty() || from != to && cx.git.differ_in((from, to), &baseline.used).unwrap_or(true)
}

/// The image that was tried for a compose service in a run that `began` then, if it went bad.
fn undone_image(record: &Record, action: &Action, began: DateTime<Utc>) -> Option<String> {
    let failed = record.quarantine.get(&action.project)?.get(&action.compose_service)?;
    let failed = failed.iter().rev().find(|one| one.since >= began)?;
    Some(failed.target.image_id.clone()).filter(|id| !id.is_empty())
}

/// What the engine tells after a change. What it does not tell stays unknown.
#[derive(Debug, Default)]
struct World {
    images: BTreeMap<ServiceKey, String>,
    down_ms: BTreeMap<ServiceKey, u64>,
}

impl World {
    fn look(
        host: &Clients<'_>,
        tried: &[Action],
        began: DateTime<Utc>,
        now: DateTime<Utc>,
    ) -> World {
        let mut world = World::default();
        let mut projects: Vec<&str> = tried.iter().map(|action| action.project.as_str()).collect();
        projects.sort_unstable();
        projects.dedup();
        for project in projects {
            if let Err(problem) = world.learn(host, project, tried, began, now) {
                log::debug!("{problem}");
            }
        }
        world
    }

    fn learn(
        &mut self,
        host: &Clients<'_>,
        project: &str,
        tried: &[Action],
        began: DateTime<Utc>,
        now: DateTime<Utc>,
    ) -> Result<(), Problem> {
        let engine = host.engine()?;
        let containers = engine.containers(project)?;
        let events = project_events(engine, project, began, now)?;
        for action in tried.iter().filter(|action| action.project == project) {
            let mine = |name: &str| name == action.compose_service;
            let own: Vec<_> = containers.iter().filter(|c| mine(&c.compose_service)).collect();
            let Some(first) = own.first() else { continue };
            self.images.insert(action.key(), first.image_id.0.clone());
            if own.len() > 1 {
                continue;
            }
            let own: Vec<&ContainerEvent> =
                events.iter().filter(|e| mine(&e.compose_service)).collect();
            let started = own.iter().rev().find(|event| event.kind == EventKind::Started);
            let died = own.iter().find(|event| event.kind == EventKind::Died);
            let down = match (died, started) {
                (Some(died), Some(started)) => Some(started.at - died.at),
                // It stood still before, and its last end is still known.
                (None, Some(started)) if action.containers == [first.id.0.clone()] => {
                    let seen = engine.inspect(&first.id)?.and_then(|seen| seen.finished_at);
                    seen.map(|finished| started.at - finished)
                }
                _ => None,
            };
            let down_ms = down.and_then(|down| u64::try_from(down.num_milliseconds()).ok());
            self.down_ms.extend(down_ms.map(|down_ms| (action.key(), down_ms)));
        }
        Ok(())
    }
}
