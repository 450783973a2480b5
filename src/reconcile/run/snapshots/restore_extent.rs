//! Chooses the parts of a snapshot for an automatic restore. It compares the data with its copies and
//! looks at the owners, and `decide::snapshots::extent` has the rule. Changes nothing.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::snapshots::postgres;
use renew_base::problem::Problem;
use renew_base::sys::disk::mirror::{Divergence, divergence};
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::needs::Keys;
use renew_core::decide::snapshots::DataTies;
use renew_core::decide::snapshots::databases::is_server;
use renew_core::decide::snapshots::extent::{self, Differences, Owner, OwnerKind};
use renew_core::decide::snapshots::writers::Stays;
use renew_core::state::DataCopy;
use renew_core::state::snapshots::ChosenSnapshots;

/// Drops the `chosen` parts of the `fresh` snapshot that need no restore. Returns the reason why none
/// is to be restored, if there is one.
pub fn narrow(
    scope: RunScope<'_>,
    plan: &Plan,
    ties: &DataTies,
    changed: &Keys,
    fresh: &[&DataCopy],
    chosen: &mut ChosenSnapshots,
) -> Result<Option<Stays>, Problem> {
    let engine = scope.cx.clients.engine()?;
    let copied = BTreeSet::from_iter(fresh.iter().map(|copy| copy.place.clone()));
    let keys = ties.owners(&copied);
    let containers = keys.iter().flat_map(|key| plan.observation.containers_of(key));
    let containers = Vec::from_iter(containers.cloned());
    let mut owners = Vec::new();
    for container in &containers {
        let places = &ties.writes(&container.key()) & &copied;
        owners.push(Owner { kind: kind_of(container, changed), places });
        // An application may have a PostgreSQL of its own, beside an inbox.
        for volumes in postgres::spread_databases(engine, container)? {
            let has_a_part =
                |place: &&PathBuf| volumes.iter().any(|volume| volume.folder.starts_with(place));
            let places = copied.iter().filter(has_a_part).cloned().collect();
            owners.push(Owner { kind: OwnerKind::Database, places });
        }
    }
    let restored = match extent::to_restore(&compare(fresh), &owners) {
        Ok(restored) => restored,
        Err(why) => return Ok(Some(why)),
    };
    let places = Vec::from_iter(restored.iter().map(PathBuf::as_path));
    if postgres::split_by(engine, &containers, &places)?.is_some() {
        return Ok(Some(Stays::Partial));
    }
    if postgres::loses_unlogged_tables(fresh.iter().copied()) {
        return Ok(Some(Stays::UnloggedTables));
    }
    for copy in fresh.iter().filter(|copy| !restored.contains(&copy.place)) {
        chosen.remove(&copy.path);
    }
    Ok(None)
}

fn kind_of(container: &Container, changed: &Keys) -> OwnerKind {
    if is_server(&container.compose_service, &container.image_ref) {
        OwnerKind::Database
    } else if container.state != State::Running {
        OwnerKind::Exited
    } else if changed.contains(&container.key()) {
        OwnerKind::New
    } else {
        OwnerKind::Unchanged
    }
}

/// All of a snapshot that a person has asked for is restored, so it counts as changed.
fn compare(copies: &[&DataCopy]) -> Differences {
    let mut differences = Differences::default();
    for copy in copies {
        let found = copy.is_live.then(|| divergence(&copy.place, &copy.path, copy.taken.into()));
        let list = match found {
            Some(Ok(Divergence::None)) => continue,
            Some(Ok(Divergence::Additions)) => &mut differences.grown,
            // Data that cannot be read does not count as unchanged.
            Some(Ok(Divergence::Changes) | Err(_)) | None => &mut differences.changed,
        };
        list.insert(copy.place.clone());
    }
    differences
}
