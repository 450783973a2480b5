//! Keeps compose from opening what is no ordinary file. It reads whatever `env_file`, `label_file`, `include` and
//! `extends` name: it would arm a watchdog, wait at a FIFO, or fill the memory with zeros. Opens none of these itself.

use std::io;
use std::path::Path;

use super::{Found, Reading, decode};
use crate::problem::{Cause, Problem};
use crate::sys::fs::{check_regular, read_bounded};

/// No file that compose reads is larger, in bytes.
const BYTES_MAX: u64 = 16 << 20;

/// A compose file names no other file without one of these: the keys, or a way of YAML to spell them otherwise
/// (escapes, a line that goes on, `!!binary`).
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

/// Who writes a stack. That decides on files which compose does not read one by one: as a rule they are broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authors {
    /// They may ask anything of the host: compose gets the files, and says best what is wrong with them.
    Trusted,
    /// They may not: compose never gets the files.
    Contained,
}

impl Reading<'_> {
    /// Refuses a stack whose files name something that compose must not open. It costs a compose process only where
    /// they name any file.
    ///
    /// # Errors
    /// `not_a_file`; `compose_untold` when that cannot be told; or we are asked to stop.
    pub fn refuse_special_files(&self, authors: Authors) -> Result<(), Problem> {
        refuse(&self.scope.directory.join(".env"))?;
        if !self.scope.files.iter().any(|file| may_name_files(file)) {
            return Ok(());
        }
        match authors {
            Authors::Trusted => self.survey().map(drop),
            Authors::Contained => self.reached().map(drop),
        }
    }
}

impl Found {
    /// Refuses the first of the files found so far that compose must not open.
    pub(super) fn refuse_special(&self) -> Result<(), Problem> {
        self.files.iter().try_for_each(|file| refuse(file))
    }
}

fn may_name_files(file: &Path) -> bool {
    let text = read_bounded(file, BYTES_MAX).unwrap_or_default();
    let text = decode(&text);
    SIGNS.iter().any(|sign| text.contains(sign))
}

fn refuse(path: &Path) -> Result<(), Problem> {
    // What is missing or a folder is for compose to tell; `/dev/null` is how people say "none".
    let is_nothing = path.canonicalize().is_ok_and(|real| real == Path::new("/dev/null"));
    if is_nothing || path.is_dir() {
        return Ok(());
    }
    match check_regular(path, BYTES_MAX) {
        Err(cause) if cause.kind() == io::ErrorKind::Other => Err(Problem::setup(
            Cause::NotAFile,
            format!("compose would read {}, which is {cause}", path.display()),
            "name an ordinary file in the compose file; until then the last good target stays in force",
        )),
        Ok(()) | Err(_) => Ok(()),
    }
}
