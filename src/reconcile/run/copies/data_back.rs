//! Finds the data that may go back with a failed change, and who else could have written it. Changes
//! nothing.

use std::collections::BTreeMap;
use std::path::Path;

use chrono::{DateTime, Utc};

use crate::decide::data::{Circle, Keys, Ran, Writer};
use crate::decide::plan::ServiceKey;
use crate::problem::Problem;
use crate::reconcile::data::members::is_of_release;
use crate::reconcile::data::users::Users;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::withheld::hindrance;
use crate::state::data::ChosenCopies;
use crate::state::{CopyStage, DataCopy, Record};

/// The snapshot that a failed change has run on.
#[derive(Default)]
pub struct DataBack {
    /// Its copies.
    pub copies: ChosenCopies,
    /// The changed owners and clients of that data.
    pub users: Keys,
    /// The reason why it does not go back by itself.
    pub other_writer: Option<Writer>,
}

/// A change, as far as it has been judged.
pub struct Change<'a> {
    pub changed: &'a Keys,
    pub failed: &'a Keys,
}

/// Finds the snapshot of this change whose data is connected to the compose services `tied` to its
/// failure. There is none if no new version has run on it, or if it cannot be restored.
pub fn find(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    change: &Change<'_>,
    tied: &Keys,
) -> Result<Option<DataBack>, Problem> {
    let fresh: Vec<&DataCopy> = record.data.at(CopyStage::Fresh).collect();
    let Some(taken) = fresh.first().map(|copy| copy.taken) else { return Ok(None) };
    let members = plan.members(scope)?;
    let ties = members.ties(&fresh.iter().map(|copy| copy.place.clone()).collect())?;
    let circle = ties.circle(tied);
    let ran = ran(scope, plan, record, change, (&circle, taken))?;
    let places: Vec<&Path> = circle.places.iter().map(AsRef::as_ref).collect();
    let users = Users::of(members.engine, &places, |key| members.keys.contains(key))?;
    let is_possible = ran.keys().any(|key| change.changed.contains(key))
        && users.foreign_writer.is_none()
        && users.keys().iter().all(|key| hindrance(scope, record, key, None).is_none());
    let copies: Option<ChosenCopies> =
        fresh.iter().filter(|it| circle.places.contains(&it.place)).map(|it| it.choice()).collect();
    Ok(copies.filter(|_| is_possible).map(|copies| DataBack {
        copies,
        users: &circle.members & change.changed,
        other_writer: ties.other_writer(&ran),
    }))
}

/// Finds the members of a circle that have run since its snapshot was `taken`, and in which version.
fn ran(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    Change { changed, failed }: &Change<'_>,
    (circle, taken): (&Circle, DateTime<Utc>),
) -> Result<BTreeMap<ServiceKey, Ran>, Problem> {
    let mut ran = BTreeMap::new();
    for container in plan.members(scope)?.ran(&circle.members, taken)? {
        let key = container.key();
        let how = if !changed.contains(&key) {
            Ran::Unchanged
        } else if is_of_release(record, container) || ran.get(&key) == Some(&Ran::Old) {
            Ran::Old
        } else if failed.contains(&key) {
            Ran::Failed
        } else {
            Ran::Good
        };
        ran.insert(key, how);
    }
    Ok(ran)
}
