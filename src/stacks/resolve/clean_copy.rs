//! Copies parts of a commit into a new folder for a build, as a fresh clone has them.
//!
//! The export, in which compose resolves stacks, has links to the host's untracked files such as
//! `.env`. This copy has no untracked files, so its content may enter an image.

use std::collections::BTreeSet;
use std::path::Path;

use super::Resolver;
use renew_base::problem::Problem;
use renew_clients::git::objects::write_out::write_out;

/// Writes everything at and below `paths` into the new folder `root`, without the files that
/// are `unused`.
///
/// # Errors
/// Fails if a submodule, a large file or a filter is not available, or the folder cannot be
/// written.
pub fn write(
    resolver: &Resolver<'_>,
    paths: &BTreeSet<String>,
    unused: &dyn Fn(&str) -> bool,
    root: &Path,
) -> Result<(), Problem> {
    let (git, export) = (resolver.git, resolver.export()?);
    // The empty path means the whole commit. The paths are checked as mounted ones are, which also
    // fetches their Git LFS files.
    let checked =
        if paths.contains("") { export.top_level() } else { Vec::from_iter(paths.clone()) };
    let remote = resolver.repository.map(|repository| repository.remote);
    resolver.with_repair(&mut || export.prepare_mounts(git, remote, checked.iter()))?;
    write_out(git, resolver.tree(), export.listing(), paths, unused, root)
}
