//! Says in the report of a failed change or a rollback what became of the data. Changes nothing.
//!
//! Either the data went back, and what it replaced is set aside. Or it stays, and people have to hear
//! that the old version now runs on what the failed one may have written, and how to undo that.

use std::collections::BTreeMap;

use super::snapshot_need::{ignored, names, scanner};
use crate::report::{Outcome, ServiceReport};
use crate::run::applied::Applied;
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::snapshots::candidates::name_of;
use crate::snapshots::outside::Outside;
use crate::snapshots::postgres;
use renew_base::problem::{Blame, Cause, Problem};
use renew_base::sys::disk::folders::is_missing;
use renew_base::text::list::join_first;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, ServiceKey};
use renew_core::decide::snapshots::writers::{OutsideTie, Stays};
use renew_core::decide::snapshots::{DataGroup, Method};
use renew_core::state::snapshots::REPLACES;
use renew_core::state::{CopyStage, DataCopy, OrderStage, Record, Release};

/// Adds all that to the `report` of a run with this `outcome`.
pub fn add(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    outcome: Outcome,
    report: &mut ServiceReport,
) {
    let (name, data) = (scope.name(), &record.data);
    // An inner run, such as an automatic rollback, leaves the report to the run that started it.
    if scope.is_inner() {
        return;
    }
    // The clients that renew kept down during the change have not failed themselves, but their
    // absence may be why the new version did.
    let has_failed = applied.failed().keys().any(|key| !data.held.contains(key));
    if has_failed && !data.held.is_empty() {
        report.notes.push(format!(
            "kept down during the change: {}; if the new version needs one of them, say so with depends_on",
            names(&data.held)
        ));
    }
    // A restore sets the replaced data aside, and removes the containers that use it. If that has
    // happened, say where that data is and how to get it back.
    let newest = data.copies.iter().filter_map(DataCopy::set_aside_at).max();
    if let Some(until) = newest.filter(|_| !data.removed.is_empty()) {
        // If a rollback by hand is being undone, the data that is set aside is the snapshot on
        // which the old release has just failed. It is not offered for another restore.
        let is_undone =
            record.order.as_ref().is_some_and(|it| matches!(it.stage, OrderStage::Undoing { .. }));
        let parts = Vec::from_iter(data.at(CopyStage::SetAside(until)));
        let offered = parts.last().filter(|_| !is_undone);
        let describe = |copy: &&DataCopy| match offered == Some(copy) {
            true => copy.describe_with_commands(name),
            false => copy.describe(),
        };
        report.set_aside = parts.iter().map(describe).collect();
        report.notes.extend(parts.iter().map(|copy| copy.summary()));
        report.notes.extend(offered.iter().flat_map(|copy| copy.commands(name)));
        let left_out = DataCopy::left_out_of(parts);
        report
            .notes
            .extend(left_out.map(|names| format!("not in the copy, and so not back: {names}")));
    } else if matches!(record.order_stage(), Some(OrderStage::Begun(_))) && report.error.is_none() {
        tell_of_newer_data(scope, record, applied, report);
    } else if report.error.is_some() && (has_failed || !applied.tried.is_empty()) {
        tell_that_data_stays(scope, plan, record, applied, outcome, report);
    }
}

/// After `renew rollback` without the data, offers the snapshot of the release that has come back.
fn tell_of_newer_data(
    scope: RunScope<'_>,
    record: &Record,
    applied: &Applied,
    report: &mut ServiceReport,
) {
    let (before, release) = (record.before_order(OrderStage::Open), Release::of(record));
    let copies = record.data.going_back(&before, &release);
    if copies.is_empty() || !applied.tried.iter().any(Action::makes) {
        return;
    }
    let names = join_first(&Vec::from_iter(copies.iter().map(|it| it.of.clone())), ", ");
    let message = format!(
        "the old version runs on {names}, which the newer one may have written; `renew rollback {} --to {} --with-data` {REPLACES} its snapshot{}",
        scope.name(),
        release.id,
        postgres::caveat(copies)
    );
    report.warn(Problem::engine(Cause::DataStays, message, "check the data"));
}

/// Says why the data was not restored, and offers the command that would restore it.
fn tell_that_data_stays(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    outcome: Outcome,
    report: &mut ServiceReport,
) {
    // The compose services that have failed in the version of the release, as after a revert.
    let comparison = Comparison::new(plan, record);
    let mut failed = Keys::from_iter(applied.failed().into_keys());
    failed.retain(|key| {
        applied.action(key).and_then(|action| comparison.repeats_release(action)) == Some(true)
    });
    let offer = way_back(scope.name(), record, &failed).map(|(copy, command)| {
        let taken = copy.taken.format("%Y-%m-%d %H:%M UTC");
        let parts = record.data.copies.iter().filter(|it| it.is_beside(copy));
        let caveat = postgres::caveat(parts.clone());
        let lacks = DataCopy::left_out_of(parts).map(|names| format!(", which lacks {names}"));
        let lacks = lacks.unwrap_or_default();
        format!("`{command}` {REPLACES} the snapshot of {taken}{lacks}{caveat}")
    });
    if let Some((error, offer)) = report.error.as_mut().zip(offer.as_ref()) {
        error.resolution = format!("{}; {offer}", error.resolution);
    }
    let why = applied.data_stays.as_ref().map(|it| format!(", because {it}")).unwrap_or_default();
    let written = match outcome {
        _ if matches!(applied.data_stays, Some(Stays::Untouched)) => Vec::new(),
        // What renew cannot look up may exist.
        Outcome::RolledBack => written_by_failed(scope, plan, record, applied)
            .unwrap_or_else(|_| vec!["its data".to_owned()]),
        _ => Vec::new(),
    };
    if written.is_empty() {
        report.notes.extend(offer.map(|offer| format!("the data stays as it is{why}; {offer}")));
        return;
    }
    let (written, has_offer) = (join_first(&written, ", "), offer.is_some());
    let message = format!(
        "the old version runs on {written}, which the failed one may have written, and the data stays as it is{why}; {}",
        offer.unwrap_or_else(|| "there is no snapshot of it".to_owned())
    );
    let resolution =
        if has_offer { "check the data" } else { "check the data, or restore a backup" };
    report.warn(Problem::engine(Cause::DataStays, message, resolution));
}

/// Names the data that the versions which this run has taken back could write, directly or through a
/// database. A version that never ran has written nothing.
fn written_by_failed(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
) -> Result<Vec<String>, Problem> {
    let mut failed = Keys::from_iter(applied.tried.iter().filter(|it| it.makes()).map(Action::key));
    failed.retain(|key| {
        let entry = record.last_quarantine(key).filter(|entry| entry.holds());
        record.service(key).is_some()
            && entry.is_some_and(|it| Cause::from_key(&it.reason).blame() == Blame::Change)
    });
    if failed.is_empty() {
        return Ok(Vec::new());
    }
    let (method, all_members) = (Method::Live, &plan.members(scope)?);
    let (mut listed, caches) = (scanner(scope, plan, method).all()?, ignored(plan, method));
    listed.retain(|place, it| {
        !it.declaring.is_subset(&caches) && (place.is_relative() || !is_missing(place))
    });
    let ties = &all_members.ties(&listed.keys().cloned().collect())?;
    let reached =
        Keys::from_iter(failed.iter().flat_map(|key| ties.calls(key)).chain(failed.clone()));
    let mut names = Vec::new();
    for place in ties.group_of(&failed).places {
        let wanted = listed.get(&place).filter(|it| !it.declaring.is_disjoint(&reached));
        names.extend(wanted.map(|it| name_of(&it.data, &it.declaring)));
    }
    let group = &DataGroup { members: failed, ..DataGroup::default() };
    let outside = Outside { cx: scope.cx, all_members, listed: &listed, ties, group, method };
    if names.is_empty()
        && let Some(OutsideTie::Database { variable, .. }) = outside.tie()?
    {
        names.push(format!("the database in {variable}"));
    }
    Ok(names)
}

/// Returns the snapshot to offer after a failure, with the command that restores it. A snapshot
/// that was taken while an earlier failed change was in place belongs to no release, but still has
/// the data from before this change.
fn way_back<'r>(name: &str, record: &'r Record, failed: &Keys) -> Option<(&'r DataCopy, String)> {
    let of_release = snapshot_before_failure(record, failed);
    if let Some(copy) = of_release.filter(|_| record.is_release()) {
        return Some((copy, format!("renew rollback {name} --to {} --with-data", copy.release)));
    }
    let of_change = record.data.at(CopyStage::Fresh).find(|copy| copy.after_failure);
    let copy = of_release.or(of_change.filter(|_| record.order.is_none()))?;
    Some((copy, format!("renew restore {name} --copy {}", copy.id())))
}

/// Returns the snapshot that would put the data back to the current release, if it is worth
/// offering. It is if it was taken for this change, if another image has since run on its data and
/// failed, if the release itself has `failed` in one of its owners or clients, or if an operator holds
/// the service on this release. There is none while an order of `renew rollback` is open.
fn snapshot_before_failure<'r>(record: &'r Record, failed: &Keys) -> Option<&'r DataCopy> {
    // The quarantine lists the versions that have failed.
    let all = record.quarantine.values().flat_map(BTreeMap::values).flatten();
    let last_failure = all.map(|entry| entry.since).max();
    // `key` used the data with image `id` when the copy was taken. Returns true if it has had
    // another image since: in the latest failure, or in a change that is left in place unverified.
    let has_other_image = |copy: &DataCopy, (key, id): &(ServiceKey, String)| {
        let failed = record
            .last_quarantine(key)
            .filter(|it| Some(it.since) == last_failure && it.since > copy.taken);
        let left = record.attempt(key).filter(|it| !it.goal.image_id.is_empty());
        failed.map(|it| &it.target).or(left.map(|it| &it.goal)).is_some_and(|it| it.image_id != *id)
    };
    let mut copies = record.data.going_back(record, &Release::of(record)).into_iter();
    copies.find(|copy| {
        let is_of_change = copy.stage == CopyStage::Fresh
            || copy.writers.iter().any(|it| has_other_image(copy, it) || failed.contains(&it.0));
        record.order.is_none() && (is_of_change || record.hold.is_some())
    })
}
