//! Overrides the variables through which a stack would read tracked files from the working tree.
//!
//! Compose has to read the new commit, which is in a private copy, the export. With
//! `env_file: ${PWD}/app.env` it would read the working tree instead, which still has the old file.
//! A detour sets such variables to the matching paths of the export while the stack is resolved.
//! The resulting model gets the host's paths back afterwards.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::file_scan::variables_of;
use crate::resolve::export::surroundings::Surroundings;
use renew_base::problem::Problem;
use renew_base::sys::disk::path::normal;
use renew_clients::docker::compose::{Scope, TempFile, home};

/// The arguments for compose (its scope), changed so that variables lead into the export.
pub struct Detour {
    /// The arguments for compose. They are valid as long as the detour lives.
    pub scope: Scope,
    override_files: Vec<TempFile>,
}

impl Detour {
    /// Starts from the scope of a stack, and changes nothing yet.
    pub fn none(scope: &Scope) -> Detour {
        Detour { scope: scope.clone(), override_files: Vec::new() }
    }

    /// Returns true if anything was redirected.
    pub fn is_taken(&self) -> bool {
        !self.override_files.is_empty()
    }

    /// Points `PWD` at the export. Does the same for `HOME` and any other variable whose value is
    /// the start of a tracked file that compose would read in the working tree.
    ///
    /// # Errors
    /// Fails if no file can be written below `temp`.
    pub fn add(
        &mut self,
        read_in_worktree: &BTreeSet<PathBuf>,
        export_surroundings: &Surroundings,
        temp: &Path,
    ) -> Result<(), Problem> {
        let mut lines = String::new();
        for (name, value) in variables_of(&self.scope) {
            let path = Path::new(&value);
            if begins_one_of(path, read_in_worktree) {
                lines +=
                    &assignment(&name, &export_surroundings.place_text(&value)).unwrap_or_default();
            }
        }
        self.scope.pwd = Some(normal(&self.scope.directory));
        if begins_one_of(&home(), read_in_worktree) {
            self.scope.home =
                Some(export_surroundings.place_text(&home().to_string_lossy()).into());
        }
        // The values go into an env file, because the commit chooses the names. In compose's
        // environment, `LD_PRELOAD` or `DOCKER_CONFIG` would run a program of the commit.
        let file = TempFile::write(temp, "paths.env", lines.as_bytes())?;
        if self.scope.env_files.is_empty() {
            // Passing any env file stops compose from reading `.env` by itself.
            let dotenv = self.scope.directory.join(".env");
            self.scope.env_files.extend(dotenv.is_file().then_some(dotenv));
        }
        self.scope.env_files.push(file.path.clone());
        self.override_files.push(file);
        Ok(())
    }
}

/// Returns true if one of `files` lies at or below `path`. A lone `/` does not count: it is more
/// often part of a URL than a folder.
fn begins_one_of(path: &Path, files: &BTreeSet<PathBuf>) -> bool {
    path.parent().is_some() && files.iter().any(|file| file.starts_with(path))
}

/// The line of an env file that sets a variable literally. `None` if that needs escapes.
fn assignment(name: &str, value: &str) -> Option<String> {
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        && !value.contains(['\'', '\\', '\n', '\r']);
    is_plain.then(|| format!("{name}='{value}'\n"))
}
