//! Describes a planned snapshot for the record. Changes nothing.

use super::snapshot_need::{SnapshotPlan, uncopied};
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::snapshots::copy;
use crate::snapshots::members::is_of_release;
use renew_base::problem::Problem;
use renew_clients::docker::engine::State;
use renew_core::decide::snapshots::Method;
use renew_core::state::{DataCopy, Record, SecretValues};

/// The record's entries for the snapshot, one for each copied folder, with the images that wrote
/// its data.
pub fn entries(
    scope: RunScope<'_>,
    plan: &Plan,
    snapshot: &SnapshotPlan,
    record: &Record,
) -> Result<Vec<DataCopy>, Problem> {
    let SnapshotPlan { scan, ties, group, .. } = snapshot;
    let members = plan.members(scope)?;
    let now = scope.now();
    let mut users =
        plan.observation.containers.iter().filter(|it| group.members.contains(&it.key()));
    // If a failed version has run on this data, the current release may not be able to read it.
    let after_failure = users.any(|it| {
        let is_unverified = record.attempt(&it.key()).is_some() && !is_of_release(record, it);
        it.state == State::Restarting || (is_unverified && it.state != State::Created)
    });
    // Each entry also names the data of the same owners and clients that the snapshot leaves out.
    let uncopied = uncopied(scope, plan, snapshot)?;
    let mut copies = Vec::new();
    for part in &scan.parts {
        let tied = ties.group_of(&ties.owners(&[part.place.clone()].into()));
        let left_out = uncopied.iter().filter(|(_, users)| !users.is_disjoint(&tied.members));
        copies.push(DataCopy {
            after_failure,
            writers: members.writers(&tied.members, record),
            secrets: SecretValues::of(&record.projects),
            left_out: left_out.map(|(name, _)| name.clone()).collect(),
            is_partial: snapshot.is_partial(&tied),
            empty_left_out: &scan.empty_left_out & &tied.places,
            is_live: snapshot.method == Method::Live,
            ..copy::plan(part, record.release, now)?
        });
    }
    Ok(copies)
}
