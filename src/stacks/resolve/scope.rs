//! Builds the arguments with which compose reads a stack in the export, the private copy of a
//! commit. A missing compose file or required variable file is reported here, before compose runs,
//! in an error that names the commit.

use super::export::Export;
use super::spec::{StackSpec, env_files};
use crate::source::target::short;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::compose::{Scope, TempFile};
use renew_clients::git::{Commit, Git};
use renew_core::config::VariableFile;
use renew_core::state::Resolved;

/// Checks that the files of a stack are usable, and returns the arguments for compose.
pub(super) fn in_export(
    git: &Git<'_>,
    commit: &Commit,
    export: &Export,
    spec: &StackSpec,
    env_copy: Option<&TempFile>,
) -> Result<Scope, Problem> {
    let directory = export.root().join(spec.folder());
    let names: Vec<String> =
        spec.files.iter().map(|file| file.to_string_lossy().into_owned()).collect();
    export.check_inputs(git, names.iter())?;
    // `inside` fails for a path that a link of the commit leads out of the working tree.
    for file in &spec.files {
        export.links().inside(file)?;
        if !export.root().join(file).is_file() {
            return Err(Problem::setup(
                Cause::ComposeFileMissing,
                format!("commit {} has no file {}", short(&commit.id), file.display()),
                "correct compose_files, or push the file",
            ));
        }
    }
    export.links().inside(&spec.folder().join(".env"))?;
    for VariableFile { path, is_required } in &spec.variable_files {
        export.links().inside(path)?;
        if *is_required && !export.root().join(path).is_file() {
            let message = format!("commit {} has no file {}", short(&commit.id), path.display());
            return Err(Problem::setup(
                Cause::EnvFileMissing,
                message,
                "correct variable_files, or push the file",
            ));
        }
    }
    let env_files = env_files(
        spec.variables_in(export.root()),
        &directory,
        env_copy.map(|copy| copy.path.clone()),
    );
    Ok(Scope {
        project: spec.project.clone(),
        files: spec.files.iter().map(|file| export.root().join(file)).collect(),
        env_files,
        profiles: spec.profiles.clone(),
        pwd: Some(spec.folder_in(git.top())),
        directory,
        variables: Resolved::variables_of(Some(&commit.id)),
        ..Scope::default()
    })
}
