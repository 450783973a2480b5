//! Lists what `discover` leaves out, for the warnings of `validate`, `doctor` and `status`.

use std::path::Path;

use super::catalogue::Catalogue;
use super::choice::Choice;
use super::reasons;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::paths_in;

/// A file or a `COMPOSE_FILE` that compose would take, and renew does not.
#[derive(Debug, Clone)]
pub struct Omission {
    /// The position of the entry that selects it; `None` in a folder that a service lists.
    pub entry: Option<usize>,
    /// The service of its folder, if that has one.
    pub service: Option<String>,
    pub warning: Problem,
}

/// The warnings of the catalogue of `root`, each with its folder or file.
pub(super) fn warnings<'c>(
    root: &Path,
    catalogue: &'c Catalogue,
    project_of_folder: &dyn Fn(&str) -> Option<String>,
) -> Vec<(&'c String, Problem)> {
    let mut warnings = Vec::new();
    for (folder, choice) in &catalogue.choices {
        for (name, why) in &choice.unused {
            let mut warning = why.warning(folder, name, project_of_folder(folder).as_deref());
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
        warnings.extend(misnamed(root, folder, choice).map(|warning| (folder, warning)));
    }
    warnings.extend(catalogue.skipped.iter().map(|file| (file, reasons::skipped(file))));
    warnings
}

/// Warns of a file that looks like a compose file in a `folder` for which `choice` has found none.
pub(super) fn misnamed(root: &Path, folder: &str, choice: &Choice) -> Option<Problem> {
    let looks_like_compose_file = |path: &String| {
        let name = path.rsplit('/').next().unwrap_or_default().to_ascii_lowercase();
        let ending = name.rsplit('.').next().unwrap_or_default();
        name.contains("compose") && (ending.starts_with('y') || ending == "txt")
    };
    if !choice.files.is_empty() {
        return None;
    }
    let file = paths_in(root, folder).into_iter().filter(looks_like_compose_file).min()?;
    Some(Problem::setup(
        Cause::NoEffect,
        format!(
            "compose does not find {} by that name, so its folder is no stack",
            file.escape_debug()
        ),
        "call the file compose.yaml, list its name in `files`, write an entry for it, or add the folder to `exclude`",
    ))
}
