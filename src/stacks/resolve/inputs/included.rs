//! Follows `include` in the text of compose files, without running compose. This serves callers
//! that have no resolved model, as for a stack that compose cannot resolve.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use renew_base::sys::disk::path::{is_yaml, normal};
use renew_base::text::yaml::{Yaml, words};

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
            unread.extend(included_by(&file, &text));
            all.push((file, text));
        }
    }
    all
}

/// The files that the `text` of a compose `file` includes. If the list cannot be read, any YAML
/// file that the text names may be in it.
pub fn included_by(file: &Path, text: &str) -> Vec<PathBuf> {
    let beside = |name: &str| normal(&file.with_file_name(name));
    match Yaml::read(text) {
        Ok(yaml) => yaml.included().into_iter().map(beside).collect(),
        Err(_) if !text.contains("include") => Vec::new(),
        Err(_) => words(text).iter().map(|it| beside(it.text)).filter(|it| is_yaml(it)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    #[test]
    fn an_error_hides_no_included_file() {
        for text in ["include: [../b.yml]", "include: [@, ../b.yml]"] {
            assert_eq!(super::included_by(Path::new("a/c.yml"), text), [Path::new("b.yml")]);
        }
    }
}
