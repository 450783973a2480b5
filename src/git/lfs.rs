//! Files in large file storage. `git lfs` brings them, as by hand, where the owner of the tree has it.

use std::collections::BTreeSet;

use super::{Git, redact};
use crate::problem::{Cause, Problem};

impl Git<'_> {
    /// Whether git brings such files by itself: the program is there, and git is told to use it.
    #[must_use]
    pub fn has_lfs(&self) -> bool {
        let says = |args: &[&str]| {
            self.run(args).is_ok_and(|done| done.ok() && !done.text().trim().is_empty())
        };
        let is_told = |key: &str| says(&["config", "--get", key]);
        (is_told("filter.lfs.process") || is_told("filter.lfs.smudge")) && says(&["lfs", "version"])
    }

    /// Fetches what a commit has in large file storage at or below some paths, before anything needs it.
    ///
    /// # Errors
    /// `unsupported_lfs` when it cannot be had.
    pub fn fetch_large(
        &self,
        remote: &str,
        commit: &str,
        paths: &BTreeSet<String>,
    ) -> Result<(), Problem> {
        self.may_ask()?;
        let patterns: Vec<String> = paths.iter().map(|path| pattern(path)).collect();
        let patterns = patterns.join(",");
        // An owner may have excluded such files from what comes by itself.
        let fetch = ["lfs", "fetch", "--exclude=", "--include", &patterns, remote, commit];
        let done = self.run(&fetch)?;
        if !done.ok() {
            let named: Vec<&str> = paths.iter().map(String::as_str).collect();
            let complaint = redact(&done.complaint());
            return Err(Problem::setup(
                Cause::UnsupportedLfs,
                format!("{} in git LFS cannot be had: {complaint}", named.join(", ")),
                format!(
                    "see what `git -C {} lfs fetch` says as the owner of the tree; the last good \
                     target stays in force",
                    self.top.display()
                ),
            ));
        }
        Ok(())
    }

    /// Puts what was fetched in the place of pointers that the working tree has had since before.
    ///
    /// # Errors
    /// When git cannot write them.
    pub fn fill_pointers(&self, paths: &BTreeSet<String>) -> Result<(), Problem> {
        let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
        self.check(&[&["lfs", "checkout", "--"], &paths[..]].concat())?;
        Ok(())
    }
}

/// A path as git lfs matches it: in a list with commas, and with `?` for what would mean something else.
fn pattern(path: &str) -> String {
    path.chars().map(|c| if ",*?[]\\!#".contains(c) { '?' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::pattern;

    #[test]
    fn paths_become_patterns() {
        assert_eq!(pattern("art/a, b [1].png"), "art/a? b ?1?.png");
        assert_eq!(pattern("plain/x-y_z.bin"), "plain/x-y_z.bin");
    }
}
