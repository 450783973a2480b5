//! Keeps compose from opening special files. Compose reads any path in `env_file`, `label_file`,
//! `include` and `extends`, so it could arm a watchdog, block on a FIFO, or fill the memory with
//! zeros. This module opens no special file itself.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use super::{Authors, FileScan, NamedFiles};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::{check_regular, read_bounded};
use renew_base::text::decode::yaml_text;

/// The size limit of a file that compose reads.
const BYTES_MAX: u64 = 16 << 20;

/// A compose file that names another file contains one of these: a key, or YAML syntax that can
/// disguise one (escapes, a continued line, `!!binary`).
const SIGNS: [&str; 12] = [
    "env_file",
    "label_file",
    "include",
    "extends",
    "\\x",
    "\\u",
    "\\U",
    "\\\n",
    "\\\r",
    "!!",
    "!<",
    "%TAG",
];

impl FileScan<'_> {
    /// Lists the files that compose may open for the stack, and refuses one that it must not open.
    /// Starts compose only if the stack may name any file.
    ///
    /// # Errors
    /// `not_a_file`; `compose_untold` if the scan is inconclusive; or renew is asked to stop.
    pub fn checked_files(&self, authors: Authors) -> Result<BTreeSet<PathBuf>, Problem> {
        let dotenv = self.scope.directory.join(".env");
        refuse(&dotenv)?;
        let mut files: BTreeSet<_> = self.scope.files.iter().cloned().chain([dotenv]).collect();
        if self.scope.files.iter().any(|file| may_name_files(file)) {
            files.extend(self.run(authors)?.files.into_keys());
        }
        Ok(files)
    }
}

impl NamedFiles {
    /// Refuses the first of the files found so far that compose must not open.
    pub(super) fn refuse_special(&self) -> Result<(), Problem> {
        self.files.keys().try_for_each(|file| refuse(file))
    }
}

fn may_name_files(file: &Path) -> bool {
    let text = read_bounded(file, BYTES_MAX).unwrap_or_default();
    let text = yaml_text(&text);
    SIGNS.iter().any(|sign| text.contains(sign))
}

fn refuse(path: &Path) -> Result<(), Problem> {
    // Compose reports a missing file or a folder itself. `/dev/null` commonly stands for "no file".
    let is_nothing = path.canonicalize().is_ok_and(|real| real == Path::new("/dev/null"));
    if is_nothing || path.is_dir() {
        return Ok(());
    }
    match check_regular(path, BYTES_MAX) {
        Err(cause) if cause.kind() == io::ErrorKind::Other => Err(Problem::setup(
            Cause::NotAFile,
            format!("compose would read {}, which is {cause}", path.display()),
            "name an ordinary file in the compose file; \
             until then the last good target stays in use",
        )),
        Ok(()) | Err(_) => Ok(()),
    }
}
