//! The operator's commands on data: `rollback --with-data`, `restore` and `discard`.
//!
//! They work on a `DataCopy`, which is either a snapshot that was taken before a change, or the
//! data that a restore has replaced and *set aside*. It has one *part* for each volume or folder.
//! The first two commands check that a restore is possible and store an *order*, which the next run
//! carries out. `discard` deletes at once.

use std::path::Path;

use chrono::{DateTime, Utc};

use super::{
    begun_order, find_release, has_gone_back, lock_service, order_for, refuse_beside_order,
    store_order,
};
use crate::snapshots::obstacles::to_restore;
use crate::snapshots::users::Users;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::folders;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::Engine;
use renew_clients::docker::own_container::require_exchange;
use renew_core::config::Config;
use renew_core::state::releases::destination::Past;
use renew_core::state::snapshots::restore_target::release_for;
use renew_core::state::snapshots::{ChosenSnapshots, REPLACES};
use renew_core::state::{
    AsShown, CopyStage, DataCopy, Record, Release, RollbackOrder, StateDir, known_services,
    releases,
};

/// Like [`super::rollback`], but also restores the snapshot of that release. A service that has
/// gone back already stays on its release and only gets the data. After a `git revert` that failed,
/// it goes to the release that was reverted to. Returns the release, with the snapshot.
///
/// # Errors
/// Also fails if the release has no snapshot, or renew cannot take all writers off the data.
pub fn rollback_with_data(
    clients: &Clients<'_>,
    config: &Config,
    name: &str,
    to: Option<u64>,
    seen: Option<&AsShown>,
    now: DateTime<Utc>,
) -> Result<(Release, Vec<DataCopy>), Problem> {
    let (state, lock, to) = super::lock_for_rollback(config, name, to, seen)?;
    let record = record_in_reach(&state, name)?;
    // A killed run has begun this very rollback, so the order stays as it is.
    if let Some(order) = begun_order(&record, to).filter(|order| !order.copies.is_empty()) {
        let parts = record.data.copies.iter().filter(|it| order.copies.contains_key(&it.path));
        return Ok((Release::of(&record), parts.cloned().collect()));
    }
    refuse_beside_order(name, &record)?;
    let release = find_release_for_data(&state, name, &record, to)?;
    // Choose the snapshots that go back with this release. If there are none, the error names
    // another release that has some.
    let parts: Vec<DataCopy> =
        record.data.going_back(&record, &release).into_iter().cloned().collect();
    let Some(copies) = choices(&parts) else {
        let mut others =
            releases::load(&state, name).into_iter().rev().filter(|it| it.id != release.id);
        let advice = match others.find(|it| !record.data.going_back(&record, it).is_empty()) {
            Some(Release { id, .. }) => {
                format!(
                    "release {id} has one: `renew rollback {name} --to {id} --with-data` {REPLACES} it"
                )
            }
            None => format!("`renew why {name}` lists the copies"),
        };
        let message = format!("release {} of {name} has no snapshot of its data", release.id);
        let resolution = format!("{advice}; without --with-data the data stays as it is");
        return Err(Problem::setup(Cause::NoSnapshot, message, resolution));
    };
    check_restore(clients, config, name, &record, &parts)?;
    store_order(&state, &lock, record, RollbackOrder { copies, ..order_for(&release, now) })?;
    Ok((release, parts))
}

/// Finds the given release, or else the one that [`rollback_with_data`] means by default.
///
/// # Errors
/// Fails if it is not kept.
pub fn find_release_for_data(
    state: &StateDir,
    name: &str,
    record: &Record,
    to: Option<u64>,
) -> Result<Release, Problem> {
    let stays_on = || reverted_to(record, releases::load(state, name)).unwrap_or(record.release);
    find_release(state, name, record, to.or_else(|| has_gone_back(record).then(stays_on)))
}

/// Reads a record, and fails if the data of a snapshot is out of renew's reach. A snapshot that
/// renew's own container does not mount must not be mistaken for a deleted one.
fn record_in_reach(state: &StateDir, name: &str) -> Result<Record, Problem> {
    let record = state.record(name)?;
    record.data.listed().try_for_each(|copy| require_exchange(&copy.place))?;
    Ok(record)
}

/// Finds the `earlier` release whose image is the one that failed last. That happens when a
/// `git revert` brings back an image that cannot read the migrated data.
fn reverted_to(record: &Record, earlier: Vec<Release>) -> Option<u64> {
    // Take the latest failure in quarantine. Among failures of one moment, prefer the compose
    // service that failed itself (the culprit) to those that were rolled back with it.
    let failures = record
        .services()
        .filter_map(|(key, released)| Some((record.last_quarantine(&key)?, released, key)));
    let (failed, released, key) =
        failures.max_by_key(|(failed, ..)| (failed.since, failed.is_culprit()))?;
    // It counts only if it had another image than the release, and no rollback by hand holds the
    // service.
    let image = Some(&failed.target.image_id)
        .filter(|it| **it != released.image_id && record.hold.is_none())?;
    let has_it = |release: &Release| release.service(&key).is_some_and(|it| it.image_id == *image);
    earlier.into_iter().rfind(|it| it.id < record.release && has_it(it)).map(|release| release.id)
}

/// Orders a restore of the `wanted` snapshot or set-aside data, by default of the data that was set
/// aside last. The release that wrote the data comes back with it, if that release is kept. Returns
/// the order, with the parts to restore.
///
/// # Errors
/// Fails if there is no such data, or as [`rollback_with_data`].
pub fn restore(
    clients: &Clients<'_>,
    config: &Config,
    name: &str,
    wanted: Option<&str>,
    now: DateTime<Utc>,
) -> Result<(RollbackOrder, Vec<DataCopy>), Problem> {
    let (state, lock) = lock_service(config, name, None)?;
    let record = record_in_reach(&state, name)?;
    refuse_beside_order(name, &record)?;
    let last_set_aside = record.data.listed().filter_map(DataCopy::set_aside_at).max();
    let parts: Vec<DataCopy> = match wanted {
        Some(wanted) => record.data.named(wanted).into_iter().cloned().collect(),
        None => last_set_aside
            .iter()
            .flat_map(|at| record.data.at(CopyStage::SetAside(*at)))
            .cloned()
            .collect(),
    };
    let copies = choices(&parts).ok_or_else(|| no_copy(name, wanted))?;
    let release = release_for(&record, &Vec::from_iter(&parts), &releases::load(&state, name))
        .map_err(|copy| not_mounted(name, copy))?;
    check_restore(clients, config, name, &record, &parts)?;
    let mut order = RollbackOrder { copies, ..order_for(&release, now) };
    // If only the data changes, the service gets no new hold, and keeps one that it has.
    // Without a hold, the next run would take away the secrets that the data needs.
    let past = Past::load(&state, name, &record);
    let has_same_values = past.destination(&release, &Vec::from_iter(&parts)).changed.is_empty();
    if order.release == record.release && has_same_values {
        order.hold.clone_from(&record.hold);
    }
    store_order(&state, &lock, record, order.clone())?;
    Ok((order, parts))
}

/// The entries of an order for all `parts`, each a path with its inode. Returns `None` if there are
/// no parts, their restore is under way, or one cannot be restored.
pub(super) fn choices(parts: &[DataCopy]) -> Option<ChosenSnapshots> {
    parts.first().filter(|copy| copy.stage != CopyStage::Restoring)?;
    parts.iter().map(DataCopy::choice).collect()
}

fn no_copy(name: &str, wanted: Option<&str>) -> Problem {
    let what = wanted.map_or("set-aside data".to_owned(), |wanted| format!("copy {wanted:?}"));
    let message = format!("{name} has no {what} that is usable");
    Problem::setup(Cause::NoSnapshot, message, format!("`renew why {name}` lists the copies"))
}

fn not_mounted(name: &str, copy: &DataCopy) -> Problem {
    let message = format!(
        "nothing is restored: this is a copy of {}, which {name} no longer mounts",
        copy.of
    );
    let resolution = format!(
        "take what you need from {}, or first deploy a commit that mounts it",
        copy.path.display()
    );
    Problem::setup(Cause::NoSnapshot, message, resolution)
}

/// Fails if renew could not keep every container from writing the data, or would restore half of a
/// database. The run would refuse the order for as long as that lasts, so the person is told at once.
fn check_restore(
    clients: &Clients<'_>,
    config: &Config,
    name: &str,
    record: &Record,
    parts: &[DataCopy],
) -> Result<(), Problem> {
    let places: Vec<&Path> = parts.iter().map(|copy| copy.place.as_path()).collect();
    let users = Users::of(clients.engine()?, &places, |key| {
        record.service(key).is_some() || record.attempt(key).is_some()
    })?;
    let obstacle = to_restore(clients.engine()?, config.service_here(name)?, &users, &places)?;
    let Some((why, resolution)) = obstacle else { return Ok(()) };
    Err(Problem::setup(Cause::RestoreFailed, format!("the data cannot go back: {why}"), resolution))
}

/// Deletes and returns the `wanted` snapshot or set-aside data of a service, by default all data
/// that was set aside. Also gives up a restore whose snapshot is gone. The service may have left
/// the configuration.
///
/// # Errors
/// Fails if a container or a restore uses the data, another run works on the service, or the data
/// or the record cannot be removed.
pub fn discard(
    clients: &Clients<'_>,
    config: &Config,
    name: &str,
    wanted: Option<&str>,
) -> Result<Vec<DataCopy>, Problem> {
    let (state, lock) = lock_service(config, name, None)?;
    let mut record = record_in_reach(&state, name)?;
    let mut doomed: Vec<DataCopy> = match wanted {
        Some(wanted) => record.data.named(wanted).into_iter().cloned().collect(),
        None => record.data.listed().filter(|it| it.set_aside_at().is_some()).cloned().collect(),
    };
    if let Some(path) = wanted.map(Path::new).filter(|path| path.is_absolute()) {
        // A path selects one folder of set-aside data, but all folders of a snapshot: half of a
        // snapshot must not be restored.
        doomed.retain(|copy| copy.path == path || copy.is_snapshot());
    }
    if wanted.is_some() && doomed.is_empty() {
        return Err(no_copy(name, wanted));
    }
    for copy in &doomed {
        check_unused(clients.engine()?, name, &record, copy)?;
    }
    // Mark what is to be deleted as `Unused`, so that the next run finishes the job after a kill.
    for copy in &mut record.data.copies {
        if doomed.contains(copy) {
            (copy.stage, copy.inode) = (CopyStage::Unused, folders::inode(&copy.path));
        } else if copy.stage == CopyStage::Restoring && !copy.is_back() && copy.choice().is_none() {
            // This restore has not exchanged its folder and no longer can, so it is given up. The
            // folder may hold writes that exist nowhere else, so it becomes set-aside data, which
            // does not expire.
            copy.stage = CopyStage::SetAside(copy.taken);
        }
    }
    // The record is stored first, so that a half deleted folder is never restored.
    state.store(&lock, &record)?;
    for copy in &doomed {
        folders::remove_copy(&copy.path).map_err(|cause| {
            let message = format!("cannot delete {}: {cause}", copy.path.display());
            Problem::setup(Cause::FileDenied, message, "run this as the user that renew runs as")
        })?;
    }
    record.data.copies.retain(|copy| copy.stage == CopyStage::Restoring || !copy.is_gone());
    state.store(&lock, &record)?;
    // The service has left the configuration, and its record has no containers any more.
    if config.service(name).is_none() && record.projects.is_empty() && record.attempts.is_empty() {
        known_services::forget_all_but_copies(&state, &lock)?;
    }
    Ok(doomed)
}

/// Refuses to delete a folder that a change or restore needs, or that a running container uses.
fn check_unused(
    engine: &Engine,
    name: &str,
    record: &Record,
    copy: &DataCopy,
) -> Result<(), Problem> {
    let refuse = |user: &str, resolution| {
        Err(Problem::setup(
            Cause::CopyInUse,
            format!("nothing is deleted: {user} uses {}", copy.path.display()),
            resolution,
        ))
    };
    // A change in progress may need a `Fresh` snapshot. A person's order or an automatic rollback
    // (`due`) may have chosen this folder.
    let mut chosen = record.order.iter().map(|it| &it.copies).chain([&record.data.due]);
    if matches!(copy.stage, CopyStage::Fresh | CopyStage::Restoring)
        || chosen.any(|it| it.contains_key(&copy.path))
    {
        return refuse(
            "an unfinished change or restore",
            format!("`renew sync {name}` finishes that, unless the service is paused"),
        );
    }
    if let Some(user) = Users::running_in(engine, &[&copy.path])?.first() {
        return refuse(
            &format!("the container {}", user.name),
            format!("`docker stop {}`", user.name),
        );
    }
    for user in Users::running_in(engine, &[&copy.place])? {
        let started = engine.inspect(&user.id)?.and_then(|seen| seen.started_at);
        // A container keeps the folder that was in place at its start. One that started before the
        // restore therefore still uses the data that was set aside.
        if started.is_some() && started < copy.set_aside_at() {
            let resolution = format!("`docker restart {}` gives it the data in use", user.name);
            return refuse(&format!("the container {}", user.name), resolution);
        }
    }
    Ok(())
}
