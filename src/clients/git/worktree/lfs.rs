//! Files in large file storage. Uses `git lfs` if the owner of the tree has set it up.

use std::collections::BTreeSet;

use crate::git::handle::Git;
use crate::git::{flush, redact};
use renew_base::problem::{Cause, Problem};

/// Returns true if `git lfs` is installed and configured as a filter.
pub fn is_available(git: &Git<'_>) -> bool {
    let is_configured = has_output(git, &["config", "--get", "filter.lfs.process"])
        || has_output(git, &["config", "--get", "filter.lfs.smudge"]);
    is_configured && has_output(git, &["lfs", "version"])
}

/// Fetches the large files of a commit at or below `paths`, ahead of the checkout.
///
/// # Errors
/// `unsupported_lfs` when the fetch fails.
pub fn fetch(
    git: &Git<'_>,
    remote: &str,
    commit: &str,
    paths: &BTreeSet<String>,
) -> Result<(), Problem> {
    git.check_remote_allowed()?;
    let patterns: Vec<String> = paths.iter().map(|path| pattern(path)).collect();
    let patterns = patterns.join(",");
    // `--exclude=` overrides exclusions in the owner's configuration.
    let fetch = ["lfs", "fetch", "--exclude=", "--include", &patterns, remote, commit];
    let done = git.run(&fetch)?;
    if !done.ok() {
        let named: Vec<&str> = paths.iter().map(String::as_str).collect();
        let complaint = redact(&done.complaint());
        return Err(Problem::setup(
            Cause::UnsupportedLfs,
            format!("{} in git LFS is not available: {complaint}", named.join(", ")),
            format!(
                "see what `git -C {} lfs fetch` says as the owner of the tree; the last good \
                 target stays in use",
                git.top.display()
            ),
        ));
    }
    Ok(())
}

/// Replaces pointers in the working tree with the fetched content.
///
/// # Errors
/// When git cannot write them.
pub fn fill_pointers(git: &Git<'_>, paths: &BTreeSet<String>) -> Result<(), Problem> {
    let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
    git.check(&[&["lfs", "checkout", "--"], &paths[..]].concat())?;
    paths.iter().try_for_each(|path| flush::folder(git, path.as_ref()))
}

/// Turns a path into a pattern for a comma-separated list of git lfs, with `?` for special
/// characters.
fn pattern(path: &str) -> String {
    path.chars().map(|c| if ",*?[]\\!#".contains(c) { '?' } else { c }).collect()
}

fn has_output(git: &Git<'_>, args: &[&str]) -> bool {
    git.run(args).is_ok_and(|done| done.ok() && !done.text().trim().is_empty())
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
