//! The two ways to read what a container has written: in its upper directory, or through the engine.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::{formats, scratch};
use crate::docker::engine::{ContainerId, Engine, EngineError, FileStart, Written, written_paths};
use renew_base::sys::disk::overlay::UpperDirectory;
use renew_base::sys::exec::Cancel;
use renew_base::sys::time::clock::Clock;

/// More than the header of any format.
const START_BYTES: u64 = 512;

/// The files that a container has written, by their absolute paths in it.
pub trait Layer {
    /// The paths. Those that tell nothing about databases may be left out.
    fn paths(&self) -> Vec<&str>;
    /// The files that are known to have the size of a database.
    fn paged_files(&self) -> Vec<&str>;
    /// Reads the beginning of a file; `None` if there is none.
    fn read(&mut self, path: &str) -> io::Result<Option<FileStart>>;
    /// Returns true if a file that was last `modified` before its container existed comes from the image.
    fn is_of_image(&self, path: &str, modified: DateTime<Utc>) -> bool;
}

/// The end of a search.
#[derive(Clone, Copy)]
pub struct Deadline<'a> {
    pub clock: &'a dyn Clock,
    pub cancel: &'a Cancel,
    /// The monotonic time at which it gives up.
    pub end: Duration,
}

impl Deadline<'_> {
    pub fn time_left(self) -> io::Result<Duration> {
        let left = self.end.saturating_sub(self.clock.monotonic());
        if left.is_zero() || self.cancel.is_set() {
            return Err(io::Error::other("the search has run out of time"));
        }
        Ok(left)
    }
}

/// A layer whose upper directory renew reads itself.
pub struct UpperLayer<'a> {
    directory: UpperDirectory,
    files: BTreeMap<String, UpperFile>,
    deadline: Deadline<'a>,
}

struct UpperFile {
    /// Its exact path in the directory, which need not be UTF-8.
    path: PathBuf,
    size: u64,
}

impl<'a> UpperLayer<'a> {
    pub fn list(mut directory: UpperDirectory, deadline: Deadline<'a>) -> io::Result<Self> {
        let mut files = BTreeMap::new();
        let skips = |folder: &Path| scratch::is_scratch_folder(&Path::new("/").join(folder));
        let keep_if_telling = |path: PathBuf, size| {
            let in_container = format!("/{}", path.display());
            if formats::is_paged(size)
                || formats::suggested_by(&in_container).is_some()
                || scratch::marks_profile(Path::new(&in_container))
            {
                files.insert(in_container, UpperFile { path, size });
            }
        };
        directory.walk(skips, || deadline.time_left().map(drop), keep_if_telling)?;
        Ok(UpperLayer { directory, files, deadline })
    }

    fn path_of(&self, in_container: &str) -> PathBuf {
        match self.files.get(in_container) {
            Some(file) => file.path.clone(),
            None => PathBuf::from(in_container.trim_start_matches('/')),
        }
    }
}

impl Layer for UpperLayer<'_> {
    fn paths(&self) -> Vec<&str> {
        self.files.keys().map(String::as_str).collect()
    }

    fn paged_files(&self) -> Vec<&str> {
        let paged = self.files.iter().filter(|(_, file)| formats::is_paged(file.size));
        paged.map(|(path, _)| path.as_str()).collect()
    }

    fn read(&mut self, path: &str) -> io::Result<Option<FileStart>> {
        self.deadline.time_left()?;
        let start = self.directory.read_start(&self.path_of(path), START_BYTES)?;
        Ok(start.map(|(content, modified)| FileStart { content, modified }))
    }

    fn is_of_image(&self, path: &str, modified: DateTime<Utc>) -> bool {
        self.directory.has_below(&self.path_of(path), modified)
    }
}

/// A layer that the engine reads for renew, with one request for each file.
pub struct EngineLayer<'a> {
    engine: &'a Engine,
    id: &'a ContainerId,
    written: BTreeMap<String, Written>,
    deadline: Deadline<'a>,
}

impl<'a> EngineLayer<'a> {
    pub fn list(
        engine: &'a Engine,
        id: &'a ContainerId,
        deadline: Deadline<'a>,
    ) -> io::Result<Self> {
        let written = written_paths(engine, id, deadline.time_left()?).map_err(io_error)?;
        Ok(EngineLayer { engine, id, written, deadline })
    }
}

impl Layer for EngineLayer<'_> {
    fn paths(&self) -> Vec<&str> {
        self.written.keys().map(String::as_str).collect()
    }

    fn paged_files(&self) -> Vec<&str> {
        Vec::new()
    }

    fn read(&mut self, path: &str) -> io::Result<Option<FileStart>> {
        FileStart::read(self.engine, self.id, path, self.deadline.time_left()?).map_err(io_error)
    }

    fn is_of_image(&self, path: &str, _: DateTime<Utc>) -> bool {
        // The engine may omit a database whose new rows are all in its log.
        self.written.get(path) != Some(&Written::Added)
    }
}

pub fn io_error(error: EngineError) -> io::Error {
    io::Error::other(error.to_string())
}
