//! Puts snapshots in the place of their data. Each exchange is atomic, and no container that mounts
//! the data exists from before the first until after the last. Repeating it does nothing twice.

use std::path::Path;

use super::users::Users;
use crate::problem::{Cause, Problem};
use crate::reconcile::apply::vacate;
use crate::reconcile::clients::Clients;
use crate::state::{CopyStage, DataCopy, Record};
use crate::sys::files::Files;
use crate::sys::folders;

/// Carries out the restore that a stored record orders, and notes the data as set aside.
///
/// # Errors
/// Fails if a container cannot be removed, another one can write the data, or an exchange fails.
pub fn finish(clients: &Clients<'_>, service: &str, record: &mut Record) -> Result<(), Problem> {
    let copies: Vec<DataCopy> = record.data.at(CopyStage::Restoring).cloned().collect();
    let is_back =
        |copy: &&DataCopy| copy.inode.is_some() && folders::inode(&copy.place) == copy.inode;
    let due: Vec<&DataCopy> = copies.iter().filter(|copy| !is_back(copy)).collect();
    let places: Vec<&Path> = copies.iter().map(|copy| copy.place.as_path()).collect();
    let check = |removed: &dyn Fn(&_) -> bool| {
        if let Some(lost) = due.iter().find(|copy| !copy.is_restorable()) {
            let why = format!("{} or {} is gone", lost.path.display(), lost.place.display());
            return Err(failed(
                why,
                format!("put it back, or give the restore up with `renew discard {service}`"),
            ));
        }
        match Users::of(clients.engine()?, &places, removed)?.foreign_writer {
            Some(other) => Err(failed(
                format!("the container {} can write it", other.name),
                "stop that container".to_owned(),
            )),
            None => Ok(()),
        }
    };
    check(&|key| record.data.removed.contains(key))?;
    vacate::remove(clients, record)?;
    check(&|_| false)?;
    let until = clients.clock.now();
    for copy in &copies {
        let exchanged =
            if is_back(&copy) { Ok(()) } else { folders::exchange(&copy.place, &copy.path) };
        let mut parents = [&copy.place, &copy.path].into_iter().filter_map(|path| path.parent());
        exchanged
            .and_then(|()| parents.try_for_each(|parent| Files::OWN.sync_dir(parent)))
            .map_err(|cause| {
                failed(
                    format!("{}: {cause}", copy.of),
                    "look at that disk; the next run goes on".to_owned(),
                )
            })?;
    }
    for copy in record.data.copies.iter_mut().filter(|copy| copy.stage == CopyStage::Restoring) {
        copy.stage = CopyStage::SetAside(until);
        copy.bytes = folders::size(&copy.path).unwrap_or(copy.bytes);
    }
    Ok(())
}

fn failed(why: String, resolution: String) -> Problem {
    let message = format!("the data is not back yet, so no container is created: {why}");
    Problem::engine(Cause::RestoreFailed, message, resolution)
}
