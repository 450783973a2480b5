//! The paths of the working tree that still differ from the target commit, and their effect on
//! mounts.
//!
//! A file stays at its old version while the change of its service waits. A container that is
//! created meanwhile mounts the old `nginx.conf`, and the service's record has to say so, or the
//! pending change would be forgotten. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The paths that have not yet been checked out from the target commit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Unmoved(pub BTreeSet<String>);

impl Unmoved {
    /// Returns true if a mounted file or folder still differs from the target.
    pub fn touches(&self, mounted: &str) -> bool {
        // The mount may lie inside a submodule, which moves as a whole.
        self.0.iter().any(|path| {
            Path::new(path).starts_with(mounted) || Path::new(mounted).starts_with(path)
        })
    }

    /// Returns true if any of these mounted files and folders still differs from the target.
    pub fn touches_any(&self, files: &BTreeMap<String, String>) -> bool {
        files.keys().any(|path| self.touches(path))
    }

    /// Returns the git object id of each mounted path, as a container created now would see it.
    ///
    /// An unmoved path gets its id from the deployed release, and is left out if it has none there.
    pub fn files_on_disk(
        &self,
        target_oids: &BTreeMap<String, String>,
        deployed_oids: Option<&BTreeMap<String, String>>,
    ) -> BTreeMap<String, String> {
        let mut files = BTreeMap::new();
        for (path, oid) in target_oids {
            if !self.touches(path) {
                files.insert(path.clone(), oid.clone());
            } else if let Some(old) = deployed_oids.and_then(|oids| oids.get(path)) {
                files.insert(path.clone(), old.clone());
            }
        }
        files
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::Unmoved;

    #[test]
    fn a_folder_is_touched_by_what_is_below_it() {
        let unmoved = Unmoved(["site/a.conf".to_owned(), "db.conf".to_owned()].into());
        for (path, touched) in
            [("site", true), ("site/a.conf", true), ("sit", false), ("db.conf", true), ("x", false)]
        {
            assert_eq!(unmoved.touches(path), touched, "{path}");
        }
    }

    #[test]
    fn unmoved_files_keep_their_recorded_state() {
        let files = |list: &[(&str, &str)]| -> BTreeMap<String, String> {
            list.iter().map(|(path, oid)| ((*path).to_owned(), (*oid).to_owned())).collect()
        };
        let unmoved = Unmoved(["a".to_owned(), "new".to_owned()].into());
        let declared = files(&[("a", "2"), ("b", "2"), ("new", "2")]);
        let past = files(&[("a", "1"), ("b", "1")]);
        assert_eq!(unmoved.files_on_disk(&declared, Some(&past)), files(&[("a", "1"), ("b", "2")]));
        assert_eq!(unmoved.files_on_disk(&declared, None), files(&[("b", "2")]));
        assert_eq!(Unmoved::default().files_on_disk(&declared, None), declared);
    }
}
