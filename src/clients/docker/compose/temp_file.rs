//! Temporary files for compose to read.

use std::path::{Path, PathBuf};

use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::replace;
use renew_base::sys::disk::temp::TempDir;

/// A file in a private folder of its own. Both are removed on drop.
pub struct TempFile {
    /// The path of the file.
    pub path: PathBuf,
    /// The folder that contains the file.
    pub folder: TempDir,
}

impl TempFile {
    /// Writes `content` to a file called `name` in a new folder below `temp`.
    ///
    /// # Errors
    /// Fails with `temp_dir` if the folder or the file cannot be written.
    pub fn write(temp: &Path, name: &str, content: &[u8]) -> Result<TempFile, Problem> {
        let unwritable = |cause| {
            let message = format!("cannot write below {}: {cause}", temp.display());
            Problem::setup(Cause::TempDir, message, "free space or make it writable")
        };
        let folder = TempDir::create_in(temp).map_err(unwritable)?;
        let path = folder.path().join(name);
        replace(&path, content).map_err(unwritable)?;
        Ok(TempFile { path, folder })
    }
}
