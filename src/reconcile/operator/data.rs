//! The operator's commands on data: `rollback --with-data`, which only writes the state, and
//! `discard`, which deletes what a restore has set aside.

use std::path::Path;

use chrono::{DateTime, Utc};

use super::{has_gone_back, lock_service, roll_back_locked};
use crate::config::{Config, Service};
use crate::decide::plan::ServiceKey;
use crate::problem::{Cause, Problem};
use crate::reconcile::clients::Clients;
use crate::reconcile::data::survey::check_users;
use crate::reconcile::data::users::Users;
use crate::state::{CopyStage, DataCopy, Record, Release};
use crate::sys::folders;

/// Like [`super::rollback`], and orders the next run to restore the snapshot of that release. A
/// service that has gone back already stays on its release. Returns that, with the snapshot.
///
/// # Errors
/// Also fails if the release has no snapshot, or renew cannot take all writers off the data.
pub(crate) fn rollback_with_data(
    clients: &Clients<'_>,
    config: &Config,
    name: &str,
    to: Option<u64>,
    now: DateTime<Utc>,
) -> Result<(Release, Vec<DataCopy>), Problem> {
    let service = config.service_here(name)?;
    let (state, lock) = lock_service(config, name)?;
    let before = state.record(name)?;
    let to = to.or(has_gone_back(&before).then_some(before.release));
    let (release, mut record) = roll_back_locked(config, (&state, &lock), to, now)?;
    let copies: Vec<DataCopy> = record.data.snapshot_of(release.id).into_iter().cloned().collect();
    if copies.is_empty() || !copies.iter().all(DataCopy::is_restorable) {
        let message = format!("release {} of {name} has no snapshot of its data", release.id);
        let resolution = format!(
            "`renew status {name}` lists the snapshots; without --with-data the data stays as it is"
        );
        return Err(Problem::setup(Cause::NoSnapshot, message, resolution));
    }
    let users = to_remove(clients, service, (&before, &record), &copies)?;
    let (paths, resting) =
        (copies.iter().map(|copy| copy.path.clone()).collect(), users.resting(&record));
    record.data.restore(&paths, &users.keys(), &resting);
    state.store(&lock, &record)?;
    Ok((release, copies))
}

/// The containers that mount the data, and those of a later version.
fn to_remove(
    clients: &Clients<'_>,
    service: &Service,
    (before, after): (&Record, &Record),
    copies: &[DataCopy],
) -> Result<Users, Problem> {
    let engine = clients.engine()?;
    let is_own = |key: &ServiceKey| {
        before.service(key).or(after.service(key)).is_some() || before.attempt(key).is_some()
    };
    let places: Vec<&Path> = copies.iter().map(|copy| copy.place.as_path()).collect();
    let mut users = Users::of(engine, &places, is_own)?;
    users
        .own
        .retain(|container| !after.service(&container.key()).is_some_and(|past| past.completed));
    for container in engine.all_compose_containers()?.into_iter().filter(|it| is_own(&it.key())) {
        if after
            .service(&container.key())
            .is_none_or(|past| !past.containers.contains(&container.id.0))
        {
            users.own.push(container);
        }
    }
    let refuse = |(why, resolution)| {
        Problem::setup(Cause::RestoreFailed, format!("the data cannot go back: {why}"), resolution)
    };
    check_users(service, &users).map_err(refuse)?;
    match users.keys().iter().find(|key| after.service(key).is_some_and(|past| !past.is_known())) {
        Some(key) => Err(refuse((
            format!("it is unknown how {} was made", key.service),
            "restore the folder by hand",
        ))),
        None => Ok(users),
    }
}

/// Deletes the data of a service that was set aside, and returns it. Also gives up a restore whose
/// snapshot is gone.
///
/// # Errors
/// Fails if another run works on the service, or the data or the record cannot be removed.
pub(crate) fn discard(config: &Config, name: &str) -> Result<Vec<DataCopy>, Problem> {
    let (state, lock) = lock_service(config, name)?;
    let (mut record, mut deleted) = (state.record(name)?, Vec::new());
    for copy in record.data.listed().filter(|copy| copy.set_aside_at().is_some()) {
        folders::remove_copy(&copy.path).map_err(|cause| {
            let message = format!("cannot delete {}: {cause}", copy.path.display());
            Problem::setup(Cause::FileDenied, message, "run this as the user that renew runs as")
        })?;
        deleted.push(copy.clone());
    }
    let is_lost =
        |copy: &DataCopy| !copy.is_restorable() && folders::inode(&copy.place) != copy.inode;
    for copy in
        record.data.copies.iter_mut().filter(|it| it.stage == CopyStage::Restoring && is_lost(it))
    {
        copy.stage = CopyStage::Kept;
    }
    record.data.copies.retain(|copy| copy.stage == CopyStage::Restoring || !copy.is_gone());
    state.store(&lock, &record)?;
    Ok(deleted)
}
