//! Lists what `discover` leaves out, for the warnings of `validate`, `doctor` and `status`.

use super::catalogue::Catalogue;
use super::reasons;
use crate::problem::Problem;

/// A file or a `COMPOSE_FILE` that compose would take, and renew does not.
#[derive(Debug, Clone)]
pub(crate) struct Omission {
    /// The position of the entry that selects it.
    pub entry: usize,
    /// The service of its folder, if that has one.
    pub service: Option<String>,
    pub warning: Problem,
}

/// The warnings of a catalogue, each with its folder or file. `project_for` gives a folder's project.
pub(super) fn warnings<'c>(
    catalogue: &'c Catalogue,
    project_for: &dyn Fn(&str) -> Option<String>,
) -> Vec<(&'c String, Problem)> {
    let mut warnings = Vec::new();
    for (folder, choice) in &catalogue.choices {
        for (name, why) in &choice.unused {
            let mut warning = why.warning(folder, name, project_for(folder).as_deref());
            if let Some(writers) = choice.writers.get(name) {
                let names = Vec::from_iter(writers.iter().map(String::as_str)).join(", ");
                warning.message = format!("{} (mounted by {names})", warning.message);
            }
            warnings.push((folder, warning));
        }
        // A folder without files has no service whose run would report it.
        if let (Some(flaw), []) = (&choice.flaw, &choice.files[..]) {
            warnings.push((folder, flaw.problem(folder)));
        }
    }
    warnings.extend(catalogue.skipped.iter().map(|file| (file, reasons::skipped(file))));
    warnings
}
