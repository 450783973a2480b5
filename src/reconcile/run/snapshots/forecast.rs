//! Tells in `renew plan` what a snapshot would have and lack, and what a failure of the change
//! would mean for the data. Changes no container.
//!
//! People should learn before an upgrade that, for instance, the data of `db` would not be restored
//! because `db` publishes a port. So this module applies the rules of `data_rollback` to an
//! imagined failure. An owner is a compose service that mounts the data writable, and a client is
//! one that uses an owner.

use std::collections::{BTreeMap, BTreeSet};

use super::data_rollback::Change;
use super::since_snapshot;
use super::snapshot_need::{
    SnapshotPlan, data, due, names, new_images, scanner, uncopied, without_snapshot,
};
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::snapshots::data_scan::Origin;
use crate::snapshots::postgres::has_unlogged_tables;
use renew_base::problem::Problem;
use renew_core::decide::needs::Keys;
use renew_core::decide::snapshots::writers::{Contact, Ran, Silences, Stays, Writer};
use renew_core::decide::snapshots::{DataGroup, Method};

/// Adds the stops for the snapshot to the plan of a preview, and returns notes for the user: what
/// is copied, what is left out, and what a failure would mean. If no snapshot is needed now, the
/// notes name the obstacles that a later one would meet.
pub fn foresee(scope: RunScope<'_>, plan: &mut Plan) -> Vec<String> {
    Method::ALL.into_iter().flat_map(|method| foresee_one(scope, plan, method)).collect()
}

fn foresee_one(scope: RunScope<'_>, plan: &mut Plan, method: Method) -> Vec<String> {
    // A group is some data (`places`) with its owners and clients (`members`).
    let (mut notes, mut copied) = (Vec::new(), DataGroup::default());
    match SnapshotPlan::of(scope, plan, &plan.actions, method) {
        Ok(Some(snapshot)) => {
            notes.push(format!("a snapshot is taken first: {}", snapshot.describe()));
            notes
                .extend(describe(scope, plan, &snapshot).unwrap_or_else(|it| vec![it.to_string()]));
            snapshot.add_restarts_to(plan);
            copied = snapshot.group;
        }
        Err(obstacle) if method == Method::Live => return vec![obstacle.to_string()],
        Ok(None) if method == Method::Live => {}
        // Only a first start gets here. Any other change has been blocked by the obstacle before.
        Err(obstacle) => return vec![without_snapshot(obstacle).to_string()],
        // The blocked change already shows this obstacle in its row of the plan.
        Ok(None) if plan.snapshot.survey(method).scans.borrow().values().any(Result::is_err) => {}
        Ok(None) => notes.extend(
            scanner(scope, plan, method).lasting_obstacles().iter().map(Problem::to_string),
        ),
    }
    notes.extend(left_out(plan, method));
    notes.extend(untied_data_note(scope, plan, &copied, method));
    notes
}

/// Says what renew has left out of a snapshot in this run, and why.
pub fn left_out(plan: &Plan, method: Method) -> Option<String> {
    let scans = plan.snapshot.survey(method).scans.borrow();
    let reasons = scans.values().flatten().flat_map(|scan| scan.left_out.values());
    let reasons = Vec::from_iter(reasons.map(String::as_str).collect::<BTreeSet<_>>());
    (!reasons.is_empty()).then(|| format!("left out of the snapshot: {}", reasons.join("; ")))
}

/// Returns a note on data that the `snapshot` list names but that this change does not copy, with
/// advice. If `web` gets a new image but has no `depends_on` on `db`, renew sees no tie between
/// them, and does not copy the data of `db`.
fn untied_data_note(
    scope: RunScope<'_>,
    plan: &Plan,
    copied_group: &DataGroup,
    method: Method,
) -> Option<String> {
    // The compose services that get a new image, but neither call for a snapshot nor are part of
    // it.
    let untied = &(&new_images(scope, plan, &plan.actions, method)
        - &due(scope, plan, &plan.actions, method))
        - &copied_group.members;
    // A note is of use only if there is such a compose service, or some other data is copied.
    if untied.is_empty() && copied_group.places.is_empty() || plan.snapshot.is_first_start {
        return None;
    }
    let (listed, _) = data(scope, plan, method).ok()?;
    let mut not_copied = Vec::new();
    for (place, wanted) in listed.iter().filter(|(_, wanted)| wanted.origin == Origin::Named) {
        not_copied.extend((!copied_group.places.contains(place)).then(|| wanted.data.to_string()));
    }
    let advice = match scope.service.starts_first() {
        true => "with start_first, only a new image of its owner copies it",
        false => "a compose service that uses it needs depends_on on its owner",
    };
    (!not_copied.is_empty())
        .then(|| format!("not copied for this change: {}; {advice}", not_copied.join(", ")))
}

/// Says which clients are kept down during the change, what a failure would mean for the data, and
/// which data a restore would not bring back.
fn describe(
    scope: RunScope<'_>,
    plan: &Plan,
    snapshot: &SnapshotPlan,
) -> Result<Vec<String>, Problem> {
    let SnapshotPlan { group, held, changed, .. } = snapshot;
    let mut notes = Vec::new();
    if !held.is_empty() {
        notes.push(format!("kept down until the change is judged: {}", names(held)));
    }
    // A first start has no earlier release to go back to.
    if plan.snapshot.is_first_start {
        return Ok(notes);
    }
    // renew never restores by itself if it has left data out, or if the data is tied
    // to something outside, such as a database of another stack.
    if snapshot.is_partial(group) {
        let why =
            snapshot.outside_ties.values().next().cloned().map_or(Stays::Partial, Stays::Tied);
        notes.push(format!("if the change fails, the data stays: {why}"));
        return Ok(notes);
    }
    let mut places = snapshot.scan.parts.iter().map(|part| &part.place);
    if snapshot.method == Method::Live && places.any(|place| has_unlogged_tables(place)) {
        notes.push(format!("if the change fails, the data stays: {}", Stays::UnloggedTables));
        return Ok(notes);
    }
    // Name the other data that the members can write, and that is not copied.
    let mut uncopied = uncopied(scope, plan, snapshot)?;
    uncopied.retain(|_, users| !users.is_disjoint(&group.members));
    if !uncopied.is_empty() {
        let names = Vec::from_iter(uncopied.into_keys()).join(", ");
        notes.push(format!("not in the snapshot, and so not back after a failure: {names}"));
    }
    // First imagine that every changed member fails.
    let changed = changed & &group.members;
    let silences = match if_failing(scope, plan, snapshot, &changed)? {
        Ok(silences) => silences,
        Err(writer) => {
            notes.push(format!("if the change fails, the data stays: {writer}"));
            return Ok(notes);
        }
    };
    // Then imagine that only one fails. The others would work, and so might write.
    for key in changed.iter().filter(|_| changed.len() > 1) {
        if let Err(writer) = if_failing(scope, plan, snapshot, &[key.clone()].into())? {
            notes.push(format!("if only a part of the change fails, the data may stay: {writer}"));
            break;
        }
    }
    notes.push(
        "if the change fails, the data is restored only if the new version has served nobody"
            .to_owned(),
    );
    // A silence is a pair of an owner and a possible caller that must not have talked to it.
    if !silences.is_empty() {
        let owners: Keys = silences.iter().map(|(owner, _)| owner.clone()).collect();
        let others: BTreeSet<&str> = silences.iter().map(|(_, other)| other.as_str()).collect();
        notes.push(format!(
            "it is restored only if renew also sees that these have not talked to {}: {}",
            names(&owners),
            Vec::from_iter(others).join(", ")
        ));
    }
    Ok(notes)
}

/// Judges an imagined case: these compose services have `failed`, and nobody has talked to an
/// owner. Returns the containers whose silence a restore needs, or the possible writer that rules a
/// restore out.
fn if_failing(
    scope: RunScope<'_>,
    plan: &Plan,
    snapshot: &SnapshotPlan,
    failed: &Keys,
) -> Result<Result<Silences, Writer>, Problem> {
    // Predict how each member would have run. The `held` ones stay down during the change.
    let (change, mut ran) = (Change { changed: &snapshot.changed, failed }, BTreeMap::new());
    for key in snapshot.group.members.difference(&snapshot.held) {
        let how = if change.has_part(&snapshot.ties, key) {
            Ran::FailedChange
        } else if snapshot.changed.contains(key) {
            Ran::Updated
        } else if plan.is_running(key) {
            Ran::Unchanged
        } else {
            continue;
        };
        ran.insert(key.clone(), how);
    }
    // Take the real neighbours of the members, but assume that there was no traffic: no caller from
    // outside, and no packet from a neighbour.
    let mut since = since_snapshot::observe(scope, plan, &snapshot.group, ran, scope.now())?;
    since.outsiders.clear();
    for neighbours in since.neighbours.values_mut() {
        // The clients that will be kept down during the change are still running at this point.
        neighbours.retain(|it| it.key.as_ref().is_none_or(|key| !since.down.contains(key)));
        // `Direct` contact, as through a shared Unix socket, cannot be watched and so always
        // counts.
        for neighbour in neighbours.iter_mut().filter(|it| it.contact != Contact::Direct) {
            neighbour.contact = Contact::Never;
        }
    }
    Ok(snapshot.ties.rule_out_writers(&since))
}
