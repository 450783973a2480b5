//! Finds the paths of the commit that the containers of a resolved stack mount.
//!
//! A change to such a path has to recreate the container, although the compose file stays the same.
//! A mount may name the path directly, or reach it through links of the commit
//! (`current -> releases/12`) or of the host, so the links and their destinations count too. This
//! module follows links, and reads no file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use crate::model::storage::mounts::seccomp_profile;
use crate::model::{Model, inside};
use crate::resolve::export::Export;
use renew_base::sys::disk::path::normal;

/// The paths of the commit that the containers of one stack get.
pub struct MountedPaths {
    /// All of them, except the root of the repository.
    pub all: BTreeSet<String>,
    /// For each mount that does not name its file directly, the links on its way and the path at
    /// which it ends. For the root as the stack's own folder, its entries. The key is the mounted path
    /// in the repository. If the mount is not written as such a path, the key is its text in the model.
    pub behind: BTreeMap<String, BTreeSet<String>>,
    /// True if a container mounts the root. Unless that is the stack's own folder, its files follow the
    /// branch without a recreate.
    pub has_root: bool,
}

impl MountedPaths {
    /// Collects the paths of a model whose project directory is `folder`, in the tree at `top`.
    pub fn of(model: Model<'_>, export: &Export, folder: &Path, top: &Path) -> MountedPaths {
        // First the paths that are written as paths in the working tree, and the links behind them.
        let mut all = model.all_mounted(top);
        let (mut behind, mut has_root) = (export.link_chains(&all), false);
        // Any other source may still lead into the tree: through a link of the host, as the root
        // itself, or as the `seccomp=FILE` of `security_opt`.
        for (_, service) in model.services() {
            let sources = model.host_sources(service).into_iter();
            for source in sources.filter(|text| inside(text, top).is_none()) {
                let written = seccomp_profile(&source).unwrap_or(&source);
                let Some(path) = in_tree(&normal(&folder.join(written)), top) else { continue };
                if path.is_empty() {
                    has_root = true;
                    // The stack's own folder counts like any other, by the entries that it has. But
                    // renew's container must not be replaced at each commit.
                    if folder == top && !model.runs_renew() {
                        behind.insert(source, export.top_level().into_iter().collect());
                    }
                    continue;
                }
                let mut steps = BTreeSet::from([path]);
                steps.extend(export.link_chains(&steps).into_values().flatten());
                behind.insert(source, steps);
            }
        }
        all.extend(behind.values().flatten().cloned());
        MountedPaths { all, behind, has_root }
    }
}

/// The path in the working tree to which a path of the host leads; empty for the root. Links are
/// followed only until the tree is reached, since the links inside may be those of another commit.
pub fn in_tree(path: &Path, top: &Path) -> Option<String> {
    let from_the_root = path.ancestors().collect::<Vec<_>>().into_iter().rev();
    for above in from_the_root {
        if let Ok(reached) = fs::canonicalize(above).ok()?.strip_prefix(top) {
            let whole = normal(&reached.join(path.strip_prefix(above).ok()?));
            return whole.to_str().map(str::to_owned);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::in_tree;
    use renew_base::sys::disk::files::Files;
    use renew_base::sys::disk::fs::real;

    #[test]
    fn links_of_the_host_are_followed_into_the_tree_and_no_further() {
        let dir = tempfile::tempdir().unwrap();
        let host = real(dir.path());
        let top = host.join("repo");
        Files::OWN.create_dirs(&top.join("conf")).unwrap();
        for (link, target) in [("app", "repo"), ("etc", "repo/conf"), ("repo/old", "conf")] {
            Files::OWN.link(target.as_ref(), &host.join(link)).unwrap();
        }
        for (path, expected) in [
            ("repo", Some("")),
            ("app", Some("")),
            ("app/new/file", Some("new/file")),
            ("etc", Some("conf")),
            ("etc/a", Some("conf/a")),
            ("app/old/a", Some("old/a")),
            ("elsewhere/a", None),
            ("", None),
        ] {
            assert_eq!(in_tree(&host.join(path), &top).as_deref(), expected, "{path}");
        }
    }
}
