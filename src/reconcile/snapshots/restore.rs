//! Restores snapshots, by exchanging the folder of each with the folder of its data. The replaced
//! data is thereby *set aside*, and not deleted.
//!
//! Each exchange is atomic. The containers that mount the data are removed before the first
//! exchange, and none is created until after the last. The record is stored beforehand with the
//! inode of each snapshot, so a run that continues after a kill can tell which exchanges are done.

use std::path::Path;

use super::users::Users;
use crate::apply::vacate;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::folders;
use renew_clients::connections::Clients;
use renew_clients::docker::own_container::require_exchange;
use renew_core::state::snapshots::StaleReader;
use renew_core::state::{CopyStage, DataCopy, Record};

/// Carries out the restore that a stored record orders, and notes the data as set aside, with the
/// containers that still read it.
///
/// # Errors
/// Fails if a container cannot be removed, another one can write the data, or an exchange fails.
pub fn finish(clients: &Clients<'_>, service: &str, record: &mut Record) -> Result<(), Problem> {
    let copies: Vec<DataCopy> = record.data.at(CopyStage::Restoring).cloned().collect();
    let places: Vec<&Path> = copies.iter().map(|copy| copy.place.as_path()).collect();
    // If renew runs in a container, it must be able to write beside each folder.
    places.iter().copied().try_for_each(require_exchange)?;
    // Fails if a folder that is not exchanged yet can no longer be exchanged, or if a running
    // container can write the data and is not about to be removed.
    let check = |will_be_removed: &dyn Fn(&_) -> bool| {
        if let Some(lost) = copies.iter().find(|copy| !copy.is_back() && copy.choice().is_none()) {
            let why = format!("{} or {} is gone", lost.path.display(), lost.place.display());
            return Err(failed(
                why,
                format!("put it back, or give the restore up with `renew discard {service}`"),
            ));
        }
        match Users::of(clients.engine()?, &places, will_be_removed)?.foreign_writer {
            Some(other) => Err(failed(
                format!("the container {} can write it", other.name),
                "stop that container".to_owned(),
            )),
            None => Ok(()),
        }
    };
    // Check before the removal, so that a restore that cannot work removes no container. The second
    // check excuses no writer.
    check(&|key| record.data.removed.contains(key))?;
    vacate::remove(clients, record)?;
    check(&|_| false)?;
    let replaced_at = clients.clock.now();
    for copy in &copies {
        exchange_once(copy).map_err(|cause| {
            failed(
                format!("{}: {cause}", copy.of),
                "look at that disk; the next run goes on".to_owned(),
            )
        })?;
    }
    // The containers of the service are gone, so those that still mount the data are of others.
    let engine = clients.engine()?;
    for container in Users::running_in(engine, &places)? {
        if let Some(seen) = engine.inspect(&container.id)? {
            let reader = StaleReader { name: container.name, started_at: seen.started_at };
            record.data.stale_readers.insert(container.id.0, reader);
        }
    }
    // Each folder that was restored from holds the replaced data after the exchange.
    for copy in record.data.copies.iter_mut().filter(|copy| copy.stage == CopyStage::Restoring) {
        copy.stage = CopyStage::SetAside(replaced_at);
        copy.bytes = folders::size(&copy.path).unwrap_or(copy.bytes);
    }
    Ok(())
}

/// Exchanges a snapshot with its data, unless a run that was killed has done so.
fn exchange_once(copy: &DataCopy) -> std::io::Result<()> {
    if !copy.is_back() {
        folders::exchange(&copy.place, &copy.path)?;
    }
    let mut parents = [&copy.place, &copy.path].into_iter().filter_map(|path| path.parent());
    parents.try_for_each(|parent| Files::OWN.sync_dir(parent))
}

fn failed(why: String, resolution: String) -> Problem {
    let message = format!("the data is not back yet, so no container is created: {why}");
    Problem::engine(Cause::RestoreFailed, message, resolution)
}

#[cfg(test)]
mod tests {
    use super::{Files, exchange_once};
    use crate::snapshots::tests::snapshot;

    #[test]
    fn a_repeated_exchange_does_not_bring_the_damaged_data_back() {
        let dir = tempfile::tempdir().unwrap();
        let [live, path] = ["live", "copy"].map(|it| dir.path().canonicalize().unwrap().join(it));
        Files::OWN.create_dirs(&live.join("damaged")).unwrap();
        Files::OWN.create_dirs(&path.join("good")).unwrap();
        let copy = snapshot(&live, &path);
        for _ in 0..2 {
            exchange_once(&copy).unwrap();
            assert!(live.join("good").exists() && path.join("damaged").exists());
        }
    }
}
