//! What the configuration says of one stack: its compose files and how they are read.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::reconcile::model::sha256;
use crate::state::Resolved;
use crate::sys::fs::{Stamp, read_bounded};

/// One stack as the configuration describes it.
#[derive(Debug, Clone)]
pub struct StackSpec {
    /// Compose files relative to the root of the working tree, in merge order.
    pub files: Vec<PathBuf>,
    /// Active profiles.
    pub profiles: Vec<String>,
    /// The project, when the configuration names it.
    pub project: Option<String>,
}

impl StackSpec {
    /// The same in a word, to tell it from others.
    #[must_use]
    pub fn told(&self) -> String {
        format!("{self:?}")
    }

    /// The folder compose takes for the project directory: that of the first file, relative to the
    /// root of the working tree.
    #[must_use]
    pub fn folder(&self) -> PathBuf {
        let first = self.files.first().and_then(|file| file.parent());
        first.map(Path::to_path_buf).unwrap_or_default()
    }

    /// The same below a root, as a shell that stands there has it in `PWD`: without a slash at its end.
    #[must_use]
    pub fn folder_in(&self, root: &Path) -> PathBuf {
        root.join(self.folder()).components().collect()
    }
}

/// SHA-256 of everything compose read for a stack and how it was asked: when it is the same and the
/// model is not, compose itself changed.
#[must_use]
pub fn inputs(resolved: &Resolved, spec: &StackSpec) -> String {
    let beside: Vec<(&PathBuf, String)> =
        resolved.untracked.iter().map(|(path, _)| (path, content_of(path))).collect();
    let read: &BTreeMap<String, String> = &resolved.tracked;
    sha256(&format!("{read:?} {beside:?} {spec:?} {:?}", resolved.env_sha256))
}

/// No compose or env file is larger; of what is, size and times are enough to tell it from another.
const BYTES_MAX: u64 = 1 << 20;

/// What tells the content of a file that compose read from another; nothing for what is no file.
fn content_of(path: &Path) -> String {
    match (read_bounded(path, BYTES_MAX), Stamp::of(path)) {
        (Ok(content), _) => sha256(&String::from_utf8_lossy(&content)),
        (Err(_), stamp @ Stamp::Present { size, .. }) if size > BYTES_MAX => format!("{stamp:?}"),
        (Err(_), _) => String::new(),
    }
}
