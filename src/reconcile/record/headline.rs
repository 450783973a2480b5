//! Says in a few words what a run has done, for the title of a notice. Does no I/O.
//!
//! A run may take many actions, but a title has room for one. If a run gives `web` a new image and
//! also starts a stopped `db`, the title tells of the update and its version.

use std::collections::BTreeSet;

use crate::report::ServiceReport;
use renew_core::decide::plan::{Action, Gist, Reason, Step};
use renew_core::decide::version::name_and_tag;
use renew_core::events::Deed;
use renew_core::state::Record;
use renew_core::state::history::{HistoryEntry, PastAction};

/// The most versions or names that a title lists.
const LISTED_MAX: usize = 2;

/// Chooses the most important thing that a run has done. Its history entry must have one action for
/// each that the run has tried.
pub(super) fn deed(
    report: &ServiceReport,
    history_entry: &HistoryEntry,
    new_record: &Record,
    command_to_show_saved_work: impl FnOnce() -> Option<String>,
) -> Deed {
    let all = report.tried.iter().zip(&history_entry.actions).filter(|(it, _)| !it.schedules());
    // Lists the compose services whose action meets a condition.
    let names = |condition: &dyn Fn(&Action) -> bool| {
        let meeting = all.clone().filter(|(it, _)| condition(it));
        Vec::from_iter(meeting.map(|(it, _)| it.compose_service.clone()))
    };
    let baseline = &report.baseline;
    let was_deployed = |it: &Action| baseline.images.contains_key(&it.key());
    // A compose service also counts as added if it is to get more containers than it had.
    let is_added = |it: &Action| !was_deployed(it) || baseline.grown.contains(&it.key());
    let with_new_image: Vec<&PastAction> = all
        .clone()
        .filter(|(action, done)| was_deployed(action) && has_new_image(action, done))
        .map(|(_, done)| done)
        .collect();
    let removed = names(&|it| it.step == Step::Remove);
    let added = names(&|it| it.step == Step::Start && is_added(it));
    let undone = names(&|it| {
        it.makes()
            && it.gist != Gist::StartedByHand
            && baseline.changed_by_hand.contains_key(&it.key())
    });

    // The cases follow in order of importance. A rollback by hand comes first.
    if !baseline.images_before_rollback.is_empty() {
        let versions = (!with_new_image.is_empty()).then(|| versions_of(&with_new_image)).flatten();
        Deed::WentBack {
            versions,
            with_data: !history_entry.set_aside.is_empty(),
            is_held: new_record.hold.is_some(),
        }
    } else if !report.tried.is_empty() && report.tried.iter().all(Action::schedules) {
        Deed::Scheduled(listed(report.tried.iter().map(|it| it.compose_service.clone()).collect()))
    } else if !removed.is_empty()
        && new_record.services().next().is_none()
        && names(&Action::only_stops).is_empty()
    {
        // Nothing is deployed any more, and the containers were removed, not merely stopped.
        Deed::TakenDown
    } else if !undone.is_empty() && history_entry.beside_git {
        Deed::UndidByHand { names: listed(undone), saved: command_to_show_saved_work() }
    } else if !with_new_image.is_empty() {
        let (versions, names) = (versions_of(&with_new_image), with_new_image.iter());
        let names = Vec::from_iter(names.map(|it| it.compose_service.clone()));
        // The title has the name of the service anyway. It names the updated compose services too,
        // unless one of them has that same name, or all were updated.
        let n_lasting = new_record.services().count() - new_record.jobs().count();
        let is_whole = names.contains(&report.name) || names.len() >= n_lasting;
        // Nor are the names repeated if the versions have them, as in "web 1.3, db 17.2".
        let is_named =
            versions.iter().any(|it| names.iter().any(|name| it.starts_with(&format!("{name} "))));
        Deed::Updated { parts: (!is_whole && !is_named).then(|| listed(names)), versions }
    } else if !added.is_empty() && baseline.images.is_empty() {
        // Nothing was deployed before, so this is the first start.
        Deed::Started
    } else if !removed.is_empty() && added.is_empty() && removed == names(&Action::only_stops) {
        Deed::Stopped(listed(removed))
    } else if !removed.is_empty() && added.is_empty() {
        Deed::Removed(listed(removed))
    } else if !added.is_empty() && removed.is_empty() {
        Deed::Added(listed(added))
    } else if removed.is_empty() && report.tried.iter().all(is_healing) {
        Deed::Healed(listed(names(&|_| true)))
    } else {
        Deed::Reconfigured
    }
}

/// Returns the compose services that are to have a container. The caller passes no `record` if the
/// run has found all in order, and the actions then tell.
pub(super) fn deployed(report: &ServiceReport, record: Option<&Record>) -> BTreeSet<String> {
    let Some(record) = record else {
        let present = report.actions.iter().filter(|it| it.image.running.is_some());
        return present.map(|it| it.compose_service.clone()).collect();
    };
    record.services().filter(|(_, it)| it.replicas > 0).map(|(key, _)| key.service).collect()
}

/// Returns the compose services that a problem is about. Those are the ones whose failed containers
/// have left output (`evidence`). Without any, they are all for which the plan has something to do
/// or to report, other than a removal.
pub(super) fn troubled(report: &ServiceReport) -> BTreeSet<String> {
    if !report.evidence.is_empty() {
        return report.evidence.iter().map(|it| it.compose_service.clone()).collect();
    }
    let troubled = report.actions.iter().filter(|it| !it.is_quiet() && it.step != Step::Remove);
    troubled.map(|it| it.compose_service.clone()).collect()
}

/// Returns true if an action restores what should be running, and deploys nothing new.
fn is_healing(action: &Action) -> bool {
    action.reason.is_repair()
        || [Reason::Missing, Reason::Stopped, Reason::Dependent].contains(&action.reason)
}

/// Returns true if an action has given its compose service another image. A container that was
/// removed for a snapshot or a restore has no image id to compare, so the references decide.
fn has_new_image(action: &Action, PastAction { image, .. }: &PastAction) -> bool {
    let has_other_id = image.running.is_some() && image.now.is_some() && image.running != image.now;
    let is_named = image.declared.as_ref().is_some_and(|it| !it.starts_with("sha256:"));
    action.makes()
        && (has_other_id || image.running.is_none() && is_named && image.before != image.declared)
}

/// Words the new version for a title: `1.3` if all `actions` that have one agree, else `web 1.3, db
/// 17.2`. A tag that has only moved, such as `latest`, does not count as a version.
fn versions_of(actions: &[&PastAction]) -> Option<String> {
    let version = |PastAction { image, .. }: &PastAction| {
        let [old, new] = [&image.before, &image.declared]
            .map(|it| name_and_tag(it.as_deref().unwrap_or_default()));
        // `old` and `new` are pairs of name and tag. An image id (`sha256:…`) has no real tag.
        let tag = Some(new.1.to_owned())
            .filter(|tag| old.1 != tag && !tag.is_empty() && new.0 != "sha256");
        // The version that the new image states in a label or variable, if it has changed.
        let stated =
            image.versions.as_ref().filter(|it| it.from != it.to).and_then(|it| it.to.clone());
        // A full tag such as `17.2.1` is the shortest way to name the version. A tag such as `17`
        // says less than the version that the image states, so that version comes first.
        tag.clone().filter(|it| it.matches('.').count() > 1).or(stated).or(tag)
    };
    let known: Vec<(&str, String)> =
        actions.iter().filter_map(|it| Some((&*it.compose_service, version(it)?))).collect();
    match BTreeSet::from_iter(known.iter().map(|(_, version)| version)).len() {
        0 => None,
        1 => Some(known[0].1.clone()),
        _ => {
            Some(listed(known.iter().map(|(name, version)| format!("{name} {version}")).collect()))
        }
    }
}

/// Joins the first few names and counts the others, as in "web, db and 3 more".
fn listed(mut all: Vec<String>) -> String {
    let rest = all.split_off(all.len().min(LISTED_MAX)).len();
    all.join(", ") + &if rest == 0 { String::new() } else { format!(" and {rest} more") }
}
