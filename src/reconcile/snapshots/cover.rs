//! Says which data of each stack a snapshot would copy at present, and which it would miss.
//! `renew doctor` shows this, so that a person learns of a gap before a rollback needs the data.
//! Changes nothing that lasts.

use super::data_scan::{DataScanner, Listed};
use super::places::entry_of;
use renew_base::problem::Problem;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::DataRecord;

/// The data of one stack.
pub struct Cover {
    pub project: String,
    /// What is copied, as entries for `snapshot`.
    pub copied: Vec<String>,
    /// The reasons for which `snapshot: true` leaves other data out.
    pub left_out: Vec<String>,
    /// True if some of that data is not empty.
    pub is_partial: bool,
    /// The data that a list does not name.
    pub unlisted: Vec<String>,
}

/// Scans each stack that has writable data, as if all its images were to change.
///
/// # Errors
/// Fails with an obstacle to listed data, or if the engine does not answer.
pub fn of(scanner: &DataScanner<'_>) -> Result<Vec<Cover>, Problem> {
    let own: Keys = scanner.desired.services().map(|(key, _)| key).collect();
    let (listed, mut all) = (scanner.listed()?, Vec::new());
    for stack in &scanner.stacks.list {
        let model = stack.model();
        let keys: Keys =
            model.services().map(|(it, _)| ServiceKey::new(model.project(), it)).collect();
        let mut of_stack: Listed = listed.clone();
        of_stack.retain(|_, wanted| !wanted.declaring.is_disjoint(&keys));
        let scan = scanner.scan(&of_stack, &DataRecord::default(), &own)?;
        // Data that is not copied counts as unlisted only if `left_out` explains no gap of this
        // stack.
        let mut uncopied = scanner.uncopied(&scan.parts)?;
        uncopied.retain(|_, users| scan.left_out.is_empty() && !users.is_disjoint(&keys));
        of_stack.retain(|folder, _| !scan.left_out.contains_key(folder));
        let folder = stack.folder(scanner.cx.git.top());
        all.push(Cover {
            project: model.project().to_owned(),
            copied: of_stack.values().map(|it| entry_of(&it.data, model, &folder)).collect(),
            is_partial: scan.left_out.keys().any(|folder| scan.lacks(folder)),
            left_out: scan.left_out.into_values().collect(),
            unlisted: uncopied.into_keys().collect(),
        });
    }
    all.retain(|it| it.copied.len() + it.left_out.len() + it.unlisted.len() > 0);
    Ok(all)
}
