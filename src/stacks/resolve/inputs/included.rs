//! Follows `include` in the text of compose files, without running compose. This serves callers
//! that have no resolved model, as for a stack that compose cannot resolve.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use renew_base::sys::disk::path::normal;
use renew_base::text::yaml::Yaml;

/// The most files that are read for one stack.
const FILES_MAX: usize = 200;

/// Reads some compose files, and then those that they include.
pub fn with_included(files: &[PathBuf], read: &dyn Fn(&Path) -> String) -> Vec<(PathBuf, String)> {
    let (mut unread, mut all) = (VecDeque::from(files.to_vec()), Vec::<(PathBuf, String)>::new());
    while let Some(file) = unread.pop_front().filter(|_| all.len() < FILES_MAX) {
        // Only files inside the repository are read, and each only once.
        if file.is_relative()
            && !file.starts_with("..")
            && all.iter().all(|(known, _)| *known != file)
        {
            let text = read(&file);
            unread.extend(
                Yaml::read(&text).included().iter().map(|part| normal(&file.with_file_name(part))),
            );
            all.push((file, text));
        }
    }
    all
}
