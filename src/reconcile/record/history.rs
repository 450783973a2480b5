//! Turns the report of a finished run into one event, from which the history, the status and the
//! notices are kept. Decides nothing.
//!
//! Every run yields a status: its result, its error and what waits. Only a run that has tried an
//! action, or whose build has failed, also yields a history entry. The entry says, for example,
//! that `web` went from `shop:1` to `shop:2`, whose commit caused that, and how long `web` was
//! down. Most runs find all in order, so git and the engine are asked for details only when needed.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};

use super::explanation::causes;
use super::{downtime, headline, publish, sighting};
use crate::context::Context;
use crate::observe::images::local_image::claims_of;
use crate::report::{Baseline, LostSites, Order, Outcome, Remarks, ServiceReport};
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Trouble};
use renew_base::secrets::hide;
use renew_clients::docker::engine::Container;
use renew_clients::git::objects::description::is_only_one_since;
use renew_clients::git::push::outgoing::WORKING_TREE_AUTHOR;
use renew_core::decide::plan::{Action, Gist, Reason, Step};
use renew_core::decide::version::{Claims, VersionChange};
use renew_core::events::{Event, LastingProblem, RunDetails, RunEvent};
use renew_core::state::StoredKey::Known;
use renew_core::state::history::{
    HistoryEntry, ImageChange, PastAction, PastQuarantine, PendingService, RunStatus,
    StoredProblem, UncheckedImage,
};
use renew_core::state::repository::{local_work, pushed};
use renew_core::state::runs::compared::{Compared, Position, Prospect};
use renew_core::state::{History, Record, ServiceLock};

/// Returns true for a warning that `status` keeps until a run no longer has it.
fn is_lasting(cause: &Cause) -> bool {
    matches!(
        cause,
        Cause::EncryptedFile
            | Cause::NoEffect
            | Cause::OwnStack
            | Cause::StartsByHand
            | Cause::UnresolvedReference
            | Cause::KeyIgnored
    )
}

/// Publishes the result and the actions of a run that `began` at this time and had the `lock` of
/// its service. A preview has no result, and publishes nothing.
pub fn publish(cx: &Context<'_>, lock: &ServiceLock, report: &ServiceReport, began: DateTime<Utc>) {
    let Some(result) = report.result else { return };
    let interrupted = report.error.as_ref().is_some_and(|it| it.trouble == Trouble::Interrupted);
    if interrupted && report.tried.is_empty() {
        // An interruption says nothing about the service.
        return;
    }
    // Waiting while other hosts take their turn to update is no failure.
    let (result, error) = if report.awaits_other_hosts() {
        (Outcome::Deferred, None)
    } else {
        (result, report.error.as_ref())
    };
    let status = RunStatus {
        result: Known(at_rest(result)),
        error: error.map(StoredProblem::from),
        gate: Known(report.gate),
        waits: report.actions.iter().filter_map(pending).chain(beside_actions(report)).collect(),
        since: cx.clients.clock.now(),
        until: None,
    };
    let has_worked = !report.tried.is_empty() || !report.failed_builds.is_empty();
    // A run that only verifies the change of an earlier one ends with `Ok`, but completes a change.
    let result = if has_worked && result == Outcome::Ok { Outcome::Changed } else { result };
    let change = has_worked.then(|| entry(cx, report, &status, result, began));
    // To adopt is to record containers that were already there, without changing them.
    let has_adopted = report.actions.iter().any(|action| action.reason == Reason::Adopted);
    // Remarks are findings that need no action. A run that never saw its containers has none.
    let remarks = report.remarks.as_ref();
    // A pass that only heals reuses earlier answers of the registries, so it cannot tell whether
    // they are reachable.
    let registry_remarks = remarks.filter(|_| !cx.clients.is_healing());
    let unchecked = registry_remarks.map(|remarks| unchecked_images(remarks, status.since));
    // After an error, or a change that is not known to be good, ask the engine what still runs.
    let is_unresolved = report.error.is_some() || !report.undecided.is_empty();
    let seen = (remarks.is_some() && is_unresolved).then(|| sighting::poll(cx, report));
    // If the engine has just failed to answer, asking for versions would cost a timeout per image.
    let asks_versions = (change.is_some() || has_adopted) && !matches!(seen, Some(Err(_)));
    let (seen, runs_now) =
        seen.and_then(|seen| seen.inspect_err(|problem| log::debug!("{problem}")).ok()).unzip();
    // Read the record again only if something has happened. Most runs find all in order.
    let is_eventful =
        has_adopted || has_worked || is_unresolved || !report.actions.iter().all(Action::is_quiet);
    let record = is_eventful.then(|| cx.state.record(&report.name).ok()).flatten();
    let deployed = headline::deployed(report, record.as_ref());
    let record = record.unwrap_or_default();
    let (serving, runs_now) = runs_now.unzip();
    let details = RunDetails {
        output: only_output(cx, report, &status, record.release).filter(|_| !has_worked),
        serving,
        deed: change
            .as_ref()
            .map(|entry| headline::deed(report, entry, &record, || saved_since(cx, began))),
        deployed,
        asides: report.wait_report.as_ref().map(|it| it.news.clone()).unwrap_or_default(),
        new_warning: new_warning(cx, report),
        unverified: warnings_of(report, &[Cause::Unchecked]),
        change_warnings: warnings_of(report, OF_CHANGE),
        has_dropped_site: report.lost_sites() == LostSites::Dropped,
        site_recovered_at: report.condition.as_ref().and_then(|it| it.site_recovered_at),
        runs_now,
        versions: if asks_versions { versions(cx, &record) } else { BTreeMap::new() },
        approval: record.approvals.request,
        warnings: lasting_warnings(report),
        seen,
        lock,
        order: cx.clients.order.as_deref(),
        status,
        release: (change.is_some() || has_adopted).then(|| release(cx, &report.name)),
        remarks: remarks.map(|remarks| (&remarks.inactive, &remarks.exposures[..])),
    };
    let run = RunEvent {
        service: &report.name,
        result,
        commit: if fails_beside_git(cx, report) { "" } else { target_commit(cx, report) },
        problem: lasting(report, change.as_ref()),
        unchecked: unchecked.as_deref(),
        change: change.as_ref(),
        details: Some(&details),
    };
    publish::event(cx.clients, cx.config, Event::Run(&run));
}

/// The command that shows the edits which were put aside since a run `began`.
fn saved_since(cx: &Context<'_>, began: DateTime<Utc>) -> Option<String> {
    let newest = local_work::load(&cx.state).pop()?;
    (newest.at.timestamp() >= began.timestamp()).then(|| newest.show_command())
}

fn lasting_warnings(report: &ServiceReport) -> Vec<StoredProblem> {
    report.warnings.iter().filter(|it| is_lasting(&it.cause)).map(StoredProblem::from).collect()
}

/// The messages of the warnings that have one of these `causes`.
fn warnings_of(report: &ServiceReport, causes: &[Cause]) -> Vec<String> {
    let warnings = report.warnings.iter().filter(|warning| causes.contains(&warning.cause));
    warnings.map(|warning| warning.message.clone()).collect()
}

/// The causes of the warnings that join the notice of a change or a rollback.
const OF_CHANGE: &[Cause] = &[
    Cause::SnapshotSkipped,
    Cause::DataStays,
    Cause::SiteSilent,
    Cause::SiteUnchecked,
    Cause::SiteChanged,
    Cause::PortClosed,
    Cause::RouterTaken,
    Cause::FileNotRestored,
    Cause::FileSetBack,
];

/// Returns true if containers fail although they match git, as when `db` begins to crash a week
/// after it was deployed. The event must not blame a commit then.
fn fails_beside_git(cx: &Context<'_>, report: &ServiceReport) -> bool {
    if report.evidence.is_empty() || report.result != Some(Outcome::Failed) {
        return false;
    }
    // A position is the stored comparison of one compose service with git. `Broken` means that it
    // matches git but does not work. A failed change that will be retried may still be the cause.
    let positions = Compared::of(&cx.state, &report.name).unwrap_or_default().positions;
    positions.iter().any(|(_, it)| matches!(it, Position::Broken(_)))
        && !positions.iter().any(|(_, it)| matches!(it, Position::Failed(_, Prospect::Retried)))
}

/// Wraps the output of failed containers (the `evidence`) in an entry, for a run that has tried no
/// action. This entry is no part of the history.
fn only_output(
    cx: &Context<'_>,
    report: &ServiceReport,
    status: &RunStatus,
    current_release: u64,
) -> Option<HistoryEntry> {
    (!report.evidence.is_empty()).then(|| HistoryEntry {
        id: current_release,
        at: status.since,
        last_at: status.since,
        times: 1,
        commit: String::new(),
        from: None,
        caused_by: None,
        author: None,
        subject: None,
        trigger: cx.clients.trigger.to_owned(),
        result: status.result.clone(),
        gate: status.gate.clone(),
        error: status.error.clone(),
        actions: Vec::new(),
        quarantined: Vec::new(),
        causes: Vec::new(),
        beside_git: true,
        evidence: report.evidence.clone(),
        set_aside: Vec::new(),
    })
}

/// Returns the warning that `docker compose up` by hand would start an undeployed version, unless
/// the run before had the same warning.
fn new_warning(cx: &Context<'_>, report: &ServiceReport) -> Option<StoredProblem> {
    let warning = StoredProblem::from(report.starts_by_hand_warning()?);
    let before = History::read_status(&cx.state, &report.name).unwrap_or_default();
    (!before.warnings.contains(&warning)).then_some(warning)
}

/// Returns the open problem of the service, which is announced when it begins and when it ends. The
/// ids of the failed images are appended to the commit or request that identifies it. A tag can
/// move to another bad image without a new commit, and that has to count as a new problem.
fn lasting(report: &ServiceReport, change: Option<&HistoryEntry>) -> Option<LastingProblem> {
    let mut problem = report.lasting()?;
    problem.compose_services = headline::troubled(report);
    let target = problem.undone.as_mut().or(problem.request_id.as_mut());
    if let (Some(target), Some(change)) = (target, change) {
        target.extend(change.actions.iter().filter_map(|action| action.image.tried.as_deref()));
    }
    Some(problem)
}

/// Lists the images whose registry could not be asked for updates, each with the reason.
fn unchecked_images(remarks: &Remarks, now: DateTime<Utc>) -> Vec<UncheckedImage> {
    let images = remarks.unasked.iter().map(|(image, unknown)| UncheckedImage {
        image: image.clone(),
        why: unknown.why.clone(),
        resolution: unknown.resolution.to_owned(),
        since: now,
    });
    images.collect()
}

/// Returns the commit that the events of a run are about. That is the target (the commit to
/// deploy), unless an operator holds the service on an earlier release. `baseline.commit` alone
/// would not do: it also stays on the old commit if the target's compose files are invalid, and a
/// notice has to blame the target then.
fn target_commit<'a>(cx: &'a Context<'_>, report: &'a ServiceReport) -> &'a str {
    let is_held = report.baseline.commit != cx.target.id
        && cx.state.record(&report.name).is_ok_and(|record| record.hold.is_some());
    if is_held { &report.baseline.commit } else { &cx.target.id }
}

/// Returns the number of the current release, and the build times of its images. The engine is
/// asked only about images whose time is not known yet.
fn release(cx: &Context<'_>, service: &str) -> (u64, BTreeMap<String, DateTime<Utc>>) {
    let record = cx.state.record(service).unwrap_or_default();
    let known = History::read_status(&cx.state, service).unwrap_or_default().built;
    let mut times = BTreeMap::new();
    for id in record.image_pairs().map(|(_, id)| id).collect::<BTreeSet<_>>() {
        let built = known.get(id).copied().or_else(|| cx.clients.known_image(id).ok()??.created);
        times.extend(built.map(|built| (id.to_owned(), built)));
    }
    (record.release, times)
}

/// Returns the version that each image of the current release states in its labels or variables, by
/// image id.
fn versions(cx: &Context<'_>, record: &Record) -> BTreeMap<String, VersionChange> {
    // There is no old image to compare with, so each is compared with empty claims.
    let own = |reference, id| claims_of(cx.clients, reference, id).after(Claims::default());
    record
        .image_pairs()
        .filter_map(|(reference, id)| Some((id.to_owned(), own(reference, id)?)))
        .into_map()
}

/// Describes for the status a change that waits; `None` if the action is not such a change.
fn pending(action: &Action) -> Option<PendingService> {
    let is_pending = action.reason.is_pending() || action.gist == Gist::AwaitsStart;
    let waits = is_pending && action.step == Step::Nothing;
    waits.then(|| PendingService {
        project: action.project.clone(),
        compose_service: action.compose_service.clone(),
        reason: Known(action.reason),
        detail: action.detail.clone(),
    })
}

/// Describes for the status what waits although no action gives that as its reason: changes that
/// are left in place without being good, images that a person has to build, and deferred changes.
fn beside_actions(report: &ServiceReport) -> impl Iterator<Item = PendingService> {
    let undecided = report.undecided.iter().map(|entry| (Reason::Unverified, entry));
    let unbuilt = report.unbuilt.iter().map(|entry| (Reason::NeedsBuild, entry));
    let deferred = report.still_deferred.iter().map(|entry| (Reason::Deferred, entry));
    undecided.chain(unbuilt).chain(deferred).map(|(reason, (key, why))| PendingService {
        project: key.project.clone(),
        compose_service: key.service.clone(),
        reason: Known(reason),
        detail: why.clone(),
    })
}

/// Lists the versions that have failed since the run `began`, and are now kept from being deployed
/// again (quarantined). If a version went back because another compose service has failed, its
/// entry names that one.
fn quarantined_since(record: &Record, began: DateTime<Utc>) -> Vec<PastQuarantine> {
    let mut failed = Vec::new();
    for (project, services) in &record.quarantine {
        for (name, list) in services {
            let of_run = list.iter().filter(|entry| entry.since >= began && entry.holds());
            failed.extend(of_run.map(|entry| PastQuarantine {
                project: project.clone(),
                compose_service: name.clone(),
                reason: entry.reason.clone(),
                message: entry.message.clone(),
                with: entry.with.as_ref().map(|key| key.service.clone()),
                until: entry.until,
            }));
        }
    }
    failed
}

/// Returns the operator who sent `commit` with `renew push`, if the commit was made from a working
/// tree and so has no person as its `author`.
fn sender_of(cx: &Context<'_>, commit: &str, author: &str) -> Option<String> {
    let push = (author == WORKING_TREE_AUTHOR).then(|| pushed::load(&cx.state).ok()?)??;
    (push.commit == commit).then_some(push.operator)
}

/// Returns the result that the status keeps after a run. `Changed` becomes `Ok`, so the next run
/// that finds nothing to do has nothing to write.
fn at_rest(result: Outcome) -> Outcome {
    if result == Outcome::Changed { Outcome::Ok } else { result }
}

/// Builds the history entry of a run that `began` at this time.
fn entry(
    cx: &Context<'_>,
    report: &ServiceReport,
    status: &RunStatus,
    result: Outcome,
    began: DateTime<Utc>,
) -> HistoryEntry {
    let baseline = &report.baseline;
    let wanted = [&report.tried[..], &report.failed_builds].concat();
    // Find out whether git has caused the change. If so, credit the commit that really touched the
    // service, which may be older than the target.
    let (by_commit, causes) = causes(&wanted, baseline, has_changed_files(cx, baseline));
    let caused_by = by_commit.then(|| earlier_cause(cx, baseline)).flatten();
    let about = cx.git.author_and_subject(caused_by.as_ref().unwrap_or(&baseline.commit));
    let about = about.inspect_err(|problem| log::debug!("{problem}")).ok();
    let (author, subject) = about.map(|(author, subject)| (hide(&author), hide(&subject))).unzip();
    let author = author.map(|author| sender_of(cx, &baseline.commit, &author).unwrap_or(author));
    let containers = containers_after(cx, &report.tried);
    let record = cx.state.record(&report.name).unwrap_or_default();
    let actions = report
        .tried
        .iter()
        .map(|action| past_action(cx, report, action, &record, &containers, began));
    // Changes that somebody had made by hand are listed among the causes too.
    let by_hand = report.tried.iter().filter(|action| action.gist == Gist::StartedByHand);
    let by_hand = by_hand.map(|action| format!("{} was {}", action.compose_service, action.detail));
    HistoryEntry {
        id: record.release,
        at: status.since,
        last_at: status.since,
        times: 1,
        commit: baseline.commit.clone(),
        from: Some(baseline.from.clone()).filter(|from| !from.is_empty()),
        caused_by,
        author,
        subject,
        trigger: cx.clients.trigger.to_owned(),
        result: Known(result),
        gate: status.gate.clone(),
        error: status.error.clone(),
        actions: actions.collect(),
        quarantined: quarantined_since(&record, began),
        causes: causes
            .iter()
            .map(|cause| hide(cause))
            .chain(approvals(&record, report))
            .chain(report.wait_report.as_ref().and_then(|it| it.acceptance_note.clone()))
            .chain(by_hand)
            .chain(cx.clients.order.clone())
            .collect(),
        beside_git: !by_commit,
        evidence: report.evidence.clone(),
        set_aside: report.set_aside.clone(),
    }
}

/// Returns true if files that the service uses differ between the commit of the previous release
/// and the one that is deployed now, or if this is the first deployment.
fn has_changed_files(cx: &Context<'_>, baseline: &Baseline) -> bool {
    let (from, to) = (baseline.from.as_str(), baseline.commit.as_str());
    // If git fails, the commit is the most likely cause.
    from.is_empty() || from != to && cx.git.differ_in(from, to, &baseline.used).unwrap_or(true)
}

/// Returns the last commit since the previous release that changed the files of the service, unless
/// that is the target itself. If commit A changes `web` and the target B only edits a README, this
/// is A. A first deployment has no such commit.
fn earlier_cause(cx: &Context<'_>, baseline: &Baseline) -> Option<String> {
    let Baseline { from, commit, used, .. } = baseline;
    if from.is_empty() || is_only_one_since(from, commit) {
        return None;
    }
    let last = cx.git.last_changes(&format!("{from}..{commit}"), used, 1).ok()?.pop()?;
    Some(last.id).filter(|id| id != commit)
}

/// The image that the action tried, if it was quarantined since the run `began`.
fn quarantined_image(record: &Record, action: &Action, began: DateTime<Utc>) -> Option<String> {
    let failed = record.quarantine.get(&action.project)?.get(&action.compose_service)?;
    let failed = failed.iter().rev().find(|entry| entry.since >= began)?;
    Some(failed.target.image_id.clone()).filter(|id| !id.is_empty())
}

/// The present containers of the projects that a run has changed, as far as the engine answers.
fn containers_after(cx: &Context<'_>, tried: &[Action]) -> Vec<Container> {
    let projects: BTreeSet<&str> = tried.iter().map(|action| action.project.as_str()).collect();
    projects
        .into_iter()
        .filter_map(|project| cx.clients.engine().ok()?.containers(project).ok())
        .flatten()
        .collect()
}

/// Describes one action for the history.
fn past_action(
    cx: &Context<'_>,
    report: &ServiceReport,
    action: &Action,
    new_record: &Record,
    present_containers: &[Container],
    run_began: DateTime<Utc>,
) -> PastAction {
    let (key, update_order) = (action.key(), report.orders.get(&action.key()));
    // True if this compose service itself has failed in this run.
    let has_failed =
        new_record.last_quarantine(&key).is_some_and(|it| it.since >= run_began && it.is_culprit());
    // After a rollback by hand, the reference that it has replaced is shown as the image `before`,
    // unless the new image is named only by its id. The reference in the release is then the only
    // name to show.
    let is_named = action.image.declared.as_ref().is_some_and(|it| !it.starts_with("sha256:"));
    let replaced_reference = report.baseline.images_before_rollback.get(&key).filter(|_| is_named);
    // A change that is still unverified (it has an attempt) gets no figure for its downtime.
    let outage = report.outages.get_key_value(&key).filter(|_| new_record.attempt(&key).is_none());
    let now =
        present_containers.iter().find(|it| it.belongs_to(&key)).map(|it| it.image_id.0.clone());
    let tried = quarantined_image(new_record, action, run_began);
    // `versions` describes the tag, which may have moved although the container kept its image.
    let has_stayed = tried.is_none() && now.is_some() && now == action.image.running;
    PastAction {
        project: action.project.clone(),
        compose_service: action.compose_service.clone(),
        action: action.verb().into(),
        reason: Known(action.reason),
        detail: action.detail.clone(),
        went_back: Some(action.gist == Gist::WentBack),
        changed_keys: if let Gist::Redefined(keys) = &action.gist {
            Some(keys.clone())
        } else {
            None
        },
        image: ImageChange {
            before: replaced_reference.or(report.baseline.images.get(&key)).cloned(),
            running: action.image.running.clone(),
            declared: action.image.declared.clone(),
            now,
            tried,
            versions: action.image.versions.clone().filter(|_| action.makes() && !has_stayed),
        },
        down_ms: match update_order {
            // The old container served until the new one took over.
            Some(Order::StartFirst) => report.error.is_none().then_some(0),
            Some(Order::StopFirst(_)) | None => outage.and_then(|(key, outage)| {
                downtime::total(cx.clients, present_containers, key, outage, has_failed)
            }),
        },
        stopped_first: update_order.and_then(Order::stop_first_reason).map(str::to_owned),
    }
}

/// Says who has approved the changes among the `tried` actions.
fn approvals(record: &Record, report: &ServiceReport) -> BTreeSet<String> {
    // Rollbacks, repairs and starts of an already deployed compose service use no approval.
    let is_change = |it: &&Action| {
        it.gist != Gist::WentBack
            && !it.reason.is_repair()
            && (it.step != Step::Start || !report.baseline.images.contains_key(&it.key()))
    };
    let given =
        report.tried.iter().filter(is_change).filter_map(|it| record.approvals.of(&it.key()));
    given.map(|it| format!("approved by {} ({})", it.by, it.id)).collect()
}
