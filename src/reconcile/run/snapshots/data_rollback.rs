//! Decides after a failed change whether its snapshot may be restored, or finds the reason why the
//! data stays. Changes nothing.
//!
//! A restore takes away all that was written since the snapshot. That is right if only a crashing
//! `web` could have written to `db`, and wrong if `web` has taken orders meanwhile. The question is
//! asked for a group: data together with its owners, which mount it writable, and their clients. A
//! group goes back as a whole or not at all.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use chrono::{DateTime, Utc};

use super::snapshot_need::outside_tie;
use super::{activity, restore_extent, since_snapshot};
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::skipped_rollback::hindrance;
use crate::run::targets::unmounted::has_database;
use crate::snapshots::members::is_of_release;
use crate::snapshots::users::Users;
use renew_base::problem::Problem;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::snapshots::writers::{
    NO_PACKET, NO_SERVICE, OutsideTie, Ran, Silences, Stays,
};
use renew_core::decide::snapshots::{DataGroup, DataTies};
use renew_core::events;
use renew_core::state::snapshots::ChosenSnapshots;
use renew_core::state::{CopyStage, DataCopy, Record, pause};

/// The snapshot that was taken before a failed change, and whether it may be restored.
#[derive(Default)]
pub struct DataRollback {
    /// The folders of the snapshot.
    pub copies: ChosenSnapshots,
    /// The changed owners and clients of that data.
    pub users: Keys,
    /// renew restores the snapshot by itself unless there is such a reason.
    pub why_data_stays: Option<Stays>,
    /// If it is restored, the containers that must not talk to an owner until then.
    pub silences: Silences,
}

/// A change, as far as it has been judged.
pub struct Change<'a> {
    /// The compose services that it has changed.
    pub changed: &'a Keys,
    /// Those that have failed.
    pub failed: &'a Keys,
}

impl Change<'_> {
    /// Returns true for a compose service that has failed, and for a migration. Their writes are what a
    /// restore is meant to undo.
    pub fn has_part(&self, ties: &DataTies, key: &ServiceKey) -> bool {
        self.changed.contains(key) && (self.failed.contains(key) || ties.is_awaited_one_shot(key))
    }
}

/// Finds the snapshot that was taken for a failed change, and judges whether renew may restore it.
/// Only the data that is connected to the compose services of the failure counts.
///
/// Returns `None` if there is no such snapshot, if no changed compose service has run since, or if
/// a restore is impossible. If a restore is possible but could lose writes, the result says why the
/// data stays.
pub fn find(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    change: &Change<'_>,
    involved_in_failure: &Keys,
) -> Result<Option<DataRollback>, Problem> {
    // A snapshot is `Fresh` while its change is being judged. It has one copy for each folder.
    let mut fresh: Vec<&DataCopy> = record.data.at(CopyStage::Fresh).collect();
    if fresh.is_empty() {
        return Ok(None);
    }
    let members = plan.members(scope)?;
    let ties = members.ties(&fresh.iter().map(|copy| copy.place.clone()).collect())?;
    let group = ties.group_of(involved_in_failure);
    fresh.retain(|copy| group.places.contains(&copy.place));
    let Some(snapshot_at) = fresh.iter().map(|copy| copy.taken).min() else { return Ok(None) };
    let mut ran = ran(scope, plan, record, &ties, change, &group, snapshot_at)?;
    let mut failed_change = group.members.clone();
    failed_change.retain(|key| change.has_part(&ties, key));
    let places: Vec<&Path> = group.places.iter().map(AsRef::as_ref).collect();
    let users = Users::of(members.engine, &places, |key| members.keys.contains(key))?;
    // A restore needs that no container outside this service writes to the data, and that nothing,
    // such as `on_failure: "keep"`, hinders the rollback of a compose service that uses it.
    let is_possible = ran.keys().any(|key| change.changed.contains(key))
        && users.foreign_writer.is_none()
        && users.keys().iter().all(|key| hindrance(scope, record, key, None).is_none());
    let copies: Option<ChosenSnapshots> = fresh.iter().map(|copy| copy.choice()).collect();
    let Some(mut copies) = copies.filter(|_| is_possible) else { return Ok(None) };
    // An old version that has run on counts even if a later step has removed its containers.
    let old = Keys::from_iter(fresh.iter().flat_map(|copy| copy.old_versions.clone()));
    let silent = since_snapshot::silent(scope, plan, &ties, &old, snapshot_at)?;
    ran.extend(old.into_iter().map(|key| (key, Ran::Old)));
    ran.retain(|key, _| !silent.contains(key));

    // The data stays if it belongs with something that would not go back, if not all of it was
    // copied, or if a person may have repaired it during a pause. Otherwise it goes back only if every
    // writer but the failed version can be ruled out, and that version has served nobody.
    let mut verdict = if let Some(tie) = tie_of(scope, plan, &group, &fresh)? {
        Err(Stays::Tied(tie))
    } else if fresh.iter().any(|copy| copy.lacks_data()) {
        Err(Stays::Partial)
    } else if was_paused(scope, snapshot_at)? {
        Err(Stays::Paused)
    } else if let Some(key) =
        group.members.iter().find(|it| plan.observation.observed.stopped.contains_key(it))
    {
        Err(Stays::Stopped(key.clone()))
    } else {
        let since = since_snapshot::observe(scope, plan, &group, ran, snapshot_at)?;
        ties.rule_out_writers(&since).map_err(Stays::Writer)
    };
    if verdict.is_ok() {
        let why = restore_extent::narrow(scope, plan, &ties, change.changed, &fresh, &mut copies)?;
        verdict = why.map_or(verdict, Err);
    }
    fresh.retain(|copy| copies.contains_key(&copy.path));
    if verdict.is_ok() {
        let watched = activity::observe(scope, record, &ties, &fresh)?;
        let writer = activity::other_writer(scope, plan, &ties, &failed_change, watched.as_deref());
        verdict = writer?.map_or(verdict, Err);
    }
    if verdict.is_ok() {
        let places = Vec::from_iter(fresh.iter().map(|it| &*it.place));
        let endangered = with_own_database(scope, plan, record, &ties, &places)?;
        verdict = endangered.map_or(verdict, |name| Err(Stays::Unmounted(name)));
    }
    Ok(Some(DataRollback {
        copies,
        users: &group.members & change.changed,
        why_data_stays: verdict.clone().err(),
        silences: verdict.map_or(Silences::new(), |mut all| {
            all.extend(silent.into_iter().map(|key| (key, NO_PACKET.to_owned())));
            all.extend(failed_change.into_iter().map(|key| (key, NO_SERVICE.to_owned())));
            all
        }),
    }))
}

/// Finds something that belongs with the `copies` of a group, and would not go back with them.
fn tie_of(
    scope: RunScope<'_>,
    plan: &Plan,
    group: &DataGroup,
    copies: &[&DataCopy],
) -> Result<Option<OutsideTie>, Problem> {
    let methods = BTreeSet::from_iter(copies.iter().map(|copy| copy.method()));
    methods.into_iter().find_map(|it| outside_tie(scope, plan, group, it).transpose()).transpose()
}

/// Names a container of the release that a restore of these `places` would replace, and that has a
/// database in its own layer.
fn with_own_database(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    ties: &DataTies,
    places: &[&Path],
) -> Result<Option<String>, Problem> {
    let members = plan.members(scope)?;
    let users = Users::of(members.engine, places, |key| members.keys.contains(key))?;
    let replaced = ties.with_sidecars(&users.keys());
    for container in replaced.iter().flat_map(|key| plan.observation.containers_of(key)) {
        if is_of_release(record, container) && has_database(scope, record, container)? {
            return Ok(Some(container.name.clone()));
        }
    }
    Ok(None)
}

/// Returns true if the service is paused now, or a pause has begun `since` a time.
pub(super) fn was_paused(scope: RunScope<'_>, since: DateTime<Utc>) -> Result<bool, Problem> {
    let state = &scope.cx.state;
    Ok(pause::active(state, scope.name(), scope.now())?.is_some()
        || events::has_pause(state, scope.name(), since)?)
}

/// Finds the members of a group that have run since its snapshot, and in which
/// version.
fn ran(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    ties: &DataTies,
    change: &Change<'_>,
    group: &DataGroup,
    snapshot_at: DateTime<Utc>,
) -> Result<BTreeMap<ServiceKey, Ran>, Problem> {
    let (members, mut ran) = (plan.members(scope)?, BTreeMap::new());
    for container in members.ran(&group.members, snapshot_at)? {
        let key = container.key();
        let has_same_image =
            record.service(&key).is_some_and(|recorded| recorded.image_id == container.image_id.0);
        let how = if !change.changed.contains(&key) {
            Ran::Unchanged
        } else if is_of_release(record, container) || ran.get(&key) == Some(&Ran::Old) {
            // It was to change, but the old version of a replica has run, as after a reboot.
            Ran::Old
        } else if change.has_part(ties, &key) {
            Ran::FailedChange
        } else if has_same_image {
            Ran::Unchanged
        } else {
            Ran::Updated
        };
        ran.insert(key, how);
    }
    Ok(ran)
}
