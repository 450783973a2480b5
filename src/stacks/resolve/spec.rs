//! Describes one stack as renew.json configures it: its compose files, profiles, project name and
//! variable files. The arguments for compose and a part of the cache key derive from this
//! description. `inputs` hashes all that a stack was resolved from, so that an upgrade of compose
//! is not mistaken for a change of the stack.

use std::path::{Path, PathBuf};
use std::time::Duration;

use renew_base::key_text::KeyText;
use renew_base::sys::disk::fs::{Stamp, read_bounded};
use renew_base::sys::sha256::sha256;
use renew_clients::docker::compose::Scope;
use renew_core::config::{Service, VariableFile};
use renew_core::state::Resolved;

/// The time limit for resolving, which normally takes tens of milliseconds.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// One stack as the configuration describes it.
#[derive(Debug, Clone)]
pub struct StackSpec {
    /// Compose files relative to the root of the working tree, in merge order.
    pub files: Vec<PathBuf>,
    /// Active profiles.
    pub profiles: Vec<String>,
    /// The project, when the configuration names it.
    pub project: Option<String>,
    /// The files that feed its variables before `.env`, relative to the root of the working tree.
    pub variable_files: Vec<VariableFile>,
    /// True if its model gets the jobs that its `x-renew` lists.
    pub has_jobs: bool,
}

impl KeyText for StackSpec {
    fn key_text(&self) -> String {
        // This text identifies the stack, which stays the same stack with other variable files.
        let StackSpec { files, profiles, project, variable_files: _, has_jobs: _ } = self;
        format!(
            "StackSpec {{ files: {}, profiles: {}, project: {} }}",
            files.key_text(),
            profiles.key_text(),
            project.key_text()
        )
    }
}

impl StackSpec {
    /// The stack of a service with these `files`, which are relative to the folder `base` of the
    /// working tree.
    pub fn new(service: &Service, files: &[PathBuf], base: &Path) -> StackSpec {
        let mut variable_files = service.variable_files_in(
            files.first().and_then(|file| file.parent()).unwrap_or(Path::new("")),
        );
        variable_files.iter_mut().for_each(|file| file.path = base.join(&file.path));
        StackSpec {
            variable_files,
            files: files.iter().map(|file| base.join(file)).collect(),
            profiles: service.profiles.clone(),
            project: service.compose_project_name.clone(),
            has_jobs: service.host_settings.reads_stacks,
        }
    }

    /// The paths of its variable files below `root`, existing or not.
    pub fn variables_in(&self, root: &Path) -> Vec<PathBuf> {
        self.variable_files.iter().map(|file| root.join(&file.path)).collect()
    }

    /// Its variable files as a part of a key; empty if it has none.
    pub fn variables_key(&self) -> String {
        self.variable_files.iter().map(|file| file.path.key_text()).collect()
    }

    /// The folder compose takes for the project directory: that of the first file, relative to the
    /// root of the working tree.
    pub fn folder(&self) -> PathBuf {
        let first = self.files.first().and_then(|file| file.parent());
        first.map(Path::to_path_buf).unwrap_or_default()
    }

    /// The project directory below `root`, without a trailing slash, like `PWD` in a shell.
    pub fn folder_in(&self, root: &Path) -> PathBuf {
        root.join(self.folder()).components().collect()
    }
}

/// The options with which compose reads a stack's `files` in the folder `here` of the working tree.
pub fn scope_in_tree(
    service: &Service,
    files: &[PathBuf],
    here: &Path,
    env_file: Option<PathBuf>,
) -> Scope {
    let variables = StackSpec::new(service, files, Path::new("")).variables_in(here);
    let files: Vec<PathBuf> = files.iter().map(|file| here.join(file)).collect();
    let directory = files.first().and_then(|file| file.parent()).unwrap_or(here).to_path_buf();
    Scope {
        project: service.compose_project_name.clone(),
        env_files: env_files(variables, &directory, env_file),
        profiles: service.profiles.clone(),
        directory,
        files,
        ..Scope::default()
    }
}

/// The values of `--env-file` for a stack in `directory`, of which the last wins: its variable files, its
/// `.env`, and the `secret` file. Naming any file turns compose's own `.env` off.
pub fn env_files(
    mut files: Vec<PathBuf>,
    directory: &Path,
    secret: Option<PathBuf>,
) -> Vec<PathBuf> {
    if !files.is_empty() || secret.is_some() {
        files.push(directory.join(".env"));
    }
    files.into_iter().filter(|file| file.is_file()).chain(secret).collect()
}

/// SHA-256 of the files and arguments that compose resolved a stack from. If the model changes
/// while this hash does not, compose itself has changed.
pub fn inputs(resolved: &Resolved, spec: &StackSpec) -> String {
    let untracked: Vec<(&PathBuf, String)> =
        resolved.untracked.iter().map(|(path, _)| (path, fingerprint(path))).collect();
    let parts = [
        resolved.tracked.key_text(),
        untracked.key_text(),
        spec.key_text(),
        resolved.env_sha256.key_text(),
    ];
    let decryption = if resolved.decrypted.is_empty() { "" } else { &resolved.decryption };
    sha256(&(parts.join(" ") + decryption + &spec.variables_key()))
}

/// The size limit for hashing a file. A larger one is identified by its size and times.
const BYTES_MAX: u64 = 1 << 20;

/// A text that changes with the content of a file. Empty if the file cannot be read.
pub fn fingerprint(path: &Path) -> String {
    match (read_bounded(path, BYTES_MAX), Stamp::of(path)) {
        (Ok(content), _) => sha256(String::from_utf8_lossy(&content).as_bytes()),
        (Err(_), stamp @ Stamp::Present { size, .. }) if size > BYTES_MAX => stamp.key_text(),
        (Err(_), _) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{KeyText, StackSpec, Stamp, inputs};

    #[test]
    fn the_stored_keys_of_a_stack_are_pinned() {
        let spec = StackSpec {
            variable_files: Vec::new(),
            files: vec!["a.yaml".into(), "b.yaml".into()],
            profiles: vec!["x".into()],
            has_jobs: true,
            project: Some("shop".into()),
        };
        assert_eq!(
            spec.key_text(),
            r#"StackSpec { files: ["a.yaml", "b.yaml"], profiles: ["x"], project: Some("shop") }"#
        );
        let resolved = json!({
            "key": "", "made_at": "2026-01-01T00:00:00Z", "model": {}, "services": [],
            "compose_version": "2.26.1", "sources": {}, "warnings": [], "env_sha256": "e",
            "tracked": {"a.yaml": "1", "b.yaml": "2"}, "untracked": [["/none/.env", "Absent"]],
        });
        assert_eq!(
            inputs(&serde_json::from_value(resolved).unwrap(), &spec),
            "2e5307373c6d6b11a946e40f13c9e80ea0c6fb57d8a1caff404ad05e0659fecd"
        );
        let stamp = Stamp::Present { size: 1, modified_ns: 2, changed_ns: 3, inode: 4 };
        assert_eq!(
            stamp.key_text(),
            "Present { size: 1, modified_ns: 2, changed_ns: 3, inode: 4 }"
        );
    }
}
