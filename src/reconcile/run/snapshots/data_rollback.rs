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

use super::since_snapshot;
use super::since_snapshot::with_neighbourhood;
use super::snapshot_need::outside_tie;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::skipped_rollback::hindrance;
use crate::run::targets::unmounted::has_database;
use crate::snapshots::members::is_of_release;
use crate::snapshots::neighbours::takes_calls;
use crate::snapshots::traffic::may_listen;
use crate::snapshots::users::Users;
use renew_base::problem::Problem;
use renew_base::sys::disk::mirror::{Divergence, divergence};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::snapshots::writers::{
    Contact, NO_PACKET, OutsideTie, Proof, Ran, Silences, Stays, WriteSource, Writer,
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
    /// The failed ones that may have served users nevertheless.
    pub served: &'a Served,
}

/// The failed compose services that may have worked all the same.
#[derive(Default)]
pub struct Served {
    /// Those that have worked, except that a port was missing.
    pub surely: Keys,
    /// Those that are only known to have failed a check, and so may have answered a caller.
    pub if_called: Keys,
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
    let mut ran = ran(scope, plan, record, change, &group, snapshot_at)?;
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
    // copied, if a person may have repaired it during a pause, or if the new version has served
    // users. Otherwise it goes back only if every writer but the failed version can be ruled out.
    let mut verdict = if let Some(tie) = tie_of(scope, plan, &group, &fresh)? {
        Err(Stays::Tied(tie))
    } else if fresh.iter().any(|copy| copy.is_partial) {
        Err(Stays::Partial)
    } else if was_paused(scope, snapshot_at)? {
        Err(Stays::Paused)
    } else if let Some(key) =
        group.members.iter().find(|it| plan.observation.observed.stopped.contains_key(it))
    {
        Err(Stays::Stopped(key.clone()))
    } else if let Some(key) = change.served.surely.intersection(&group.members).next() {
        Err(Stays::Served(key.clone()))
    } else {
        let since = since_snapshot::observe(scope, plan, &group, ran, snapshot_at)?;
        let silences = ties.rule_out_writers(&since).map_err(Stays::Writer);
        silences.and_then(|it| keep_changed(&fresh, &mut copies).map(|()| it))
    };
    if verdict.is_ok() {
        let places = fresh.iter().filter(|it| copies.contains_key(&it.path)).map(|it| &*it.place);
        let endangered = with_own_database(scope, plan, record, &ties, &Vec::from_iter(places))?;
        verdict = endangered.map_or(verdict, |name| Err(Stays::Unmounted(name)));
    }
    Ok(Some(DataRollback {
        copies,
        users: &group.members & change.changed,
        why_data_stays: verdict.clone().err(),
        silences: verdict.map_or(Silences::new(), |mut all| {
            all.extend(silent.into_iter().map(|key| (key, NO_PACKET.to_owned())));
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

/// Drops the `chosen` parts of a live snapshot whose files are all as they were. Such data can only
/// have gained files, such as new scans in an inbox, which a restore would take away for nothing.
///
/// # Errors
/// Fails with the reason why the data stays if no part is left.
fn keep_changed(fresh: &[&DataCopy], chosen: &mut ChosenSnapshots) -> Result<(), Stays> {
    let mut worst = Divergence::None;
    for copy in fresh.iter().filter(|copy| copy.is_live) {
        // Data that cannot be read does not count as unchanged.
        let found = divergence(&copy.place, &copy.path, copy.taken.into());
        let found = found.unwrap_or(Divergence::Changes);
        chosen.retain(|path, _| *path != copy.path || found == Divergence::Changes);
        worst = worst.max(found);
    }
    match worst {
        _ if !chosen.is_empty() => Ok(()),
        Divergence::None => Err(Stays::Untouched),
        Divergence::Additions | Divergence::Changes => Err(Stays::OnlyAdditions),
    }
}

/// Checks once more, right before the owners stop for a restore that renew has begun by itself.
/// Returns a reason to leave the data that has come up since `find` judged the snapshot, such as a
/// pause or a call to an owner.
pub fn late_reason(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    snapshot_at: DateTime<Utc>,
) -> Result<Option<Stays>, Problem> {
    if was_paused(scope, snapshot_at)? {
        return Ok(Some(Stays::Paused));
    }
    // The restore was decided on the condition that certain callers have not talked to an owner.
    // The record lists these pairs as `silences`. Check that each still holds.
    let silences = &record.data.silences;
    let owners: BTreeSet<&ServiceKey> = silences.iter().map(|(owner, _)| owner).collect();
    if owners.is_empty() {
        return Ok(None);
    }
    with_neighbourhood(scope, plan, snapshot_at, |host| {
        for container in owners.into_iter().flat_map(|key| plan.observation.containers_of(key)) {
            let key = container.key();
            if silences.contains(&(key.clone(), NO_PACKET.to_owned()))
                && !host.is_silent(container)?
            {
                return Ok(Some(Stays::Writer(Writer { key, source: WriteSource::Itself })));
            }
            // The containers that can reach the owner, as through a shared network.
            for neighbour in host.around(container)? {
                let pair = (container.key(), neighbour.name);
                if neighbour.contact != Contact::Never && silences.contains(&pair) {
                    let source = WriteSource::Neighbour(pair.1, neighbour.contact);
                    return Ok(Some(Stays::Writer(Writer { key: pair.0, source })));
                }
            }
            // All other callers, such as programs on the host, are the "outsider". For them, a
            // silence has the name of the required kind of proof in place of a container's name.
            let outsider = host.outsider(container)?;
            let is_required =
                |proof: &Proof| silences.contains(&(key.clone(), proof.name().to_owned()));
            if Proof::ALL.iter().any(|proof| is_required(proof) && !proof.rules_out(&outsider)) {
                return Ok(Some(Stays::Writer(Writer {
                    key,
                    source: WriteSource::Outsider(outsider),
                })));
            }
        }
        Ok(None)
    })
}

/// Returns true if the service is paused now, or a pause has begun `since` a time.
fn was_paused(scope: RunScope<'_>, since: DateTime<Utc>) -> Result<bool, Problem> {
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
    Change { changed, failed, served }: &Change<'_>,
    group: &DataGroup,
    snapshot_at: DateTime<Utc>,
) -> Result<BTreeMap<ServiceKey, Ran>, Problem> {
    let (members, mut ran) = (plan.members(scope)?, BTreeMap::new());
    for container in members.ran(&group.members, snapshot_at)? {
        let key = container.key();
        let has_same_image =
            record.service(&key).is_some_and(|recorded| recorded.image_id == container.image_id.0);
        let listens = || {
            let seen = members.engine.inspect(&container.id)?;
            seen.map_or(Ok(true), |seen| takes_calls(scope.cx.clients, &seen))
        };
        // A compose service may have several containers. The checks of `ran.get` keep a replica
        // from overwriting an earlier finding that makes writes more likely.
        let how = if !changed.contains(&key) {
            Ran::Unchanged
        } else if is_of_release(record, container) || ran.get(&key) == Some(&Ran::Old) {
            // It was to change, but its old version has run, as after a reboot.
            Ran::Old
        } else if ran.get(&key) == Some(&Ran::Listening)
            || served.if_called.contains(&key) && listens()?
        {
            // It has failed a check, but still takes calls and so may have served somebody.
            Ran::Listening
        } else if failed.contains(&key) {
            Ran::Failed
        } else if has_same_image {
            Ran::Unchanged
        } else if ran.get(&key) == Some(&Ran::Server)
            || members.engine.inspect(&container.id)?.is_none_or(|seen| may_listen(&seen))
        {
            // Its new version works, and may listen on a port. A `Worker` listens on none.
            Ran::Server
        } else {
            Ran::Worker
        };
        ran.insert(key, how);
    }
    Ok(ran)
}
