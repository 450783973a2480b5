//! Knows which parts of the working tree containers can write.
//!
//! A changed tracked file in such a mount is data and is kept, while an edit anywhere else is saved
//! and reset to git's content. `tree_diff::written` makes that decision from this list.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::model::storage::mounts::writable_by;
use crate::model::views::ServiceView;
use crate::model::{Model, inside};
use renew_core::state::Record;
use renew_core::state::repository::written_files::WrittenFiles;

/// The writable mounts in the working tree. A mount of the whole tree, or of a folder above it,
/// does not count: backup tools and file managers have such mounts, and every edit would become
/// data.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct WritableMounts {
    /// The services that can write each path, and all below it.
    writers: BTreeMap<String, BTreeSet<String>>,
}

impl WritableMounts {
    /// Adds the `sources` of a service's writable mounts, whose links must be resolved already.
    pub fn add(&mut self, service: &str, sources: impl IntoIterator<Item = PathBuf>, top: &Path) {
        for path in sources.into_iter().filter_map(|source| inside(source.to_str()?, top)) {
            self.writers.entry(path).or_default().insert(service.to_owned());
        }
    }

    /// Adds the writable mounts of all containers in the record (state file) of a service: those of
    /// its deployed release (`projects`), those that git no longer declares (`left`), and those of
    /// a change that has begun (`attempts`).
    pub fn add_recorded(&mut self, service: &str, record: &Record, top: &Path) {
        let projects = record.projects.values().chain(record.orphans.values());
        let begun = record.attempts.values().flat_map(BTreeMap::values).map(|it| &it.goal);
        for version in projects.flat_map(|project| project.services.values()).chain(begun) {
            let definition = &version.definition;
            self.add(
                service,
                writable_by(Model::new(definition), ServiceView::of(definition)),
                top,
            );
        }
    }

    /// Adds the files that earlier passes have found `written`, each with the services that could
    /// write it, so that a file stays data after its mount is dropped. A service is left out if it
    /// still mounts the file: the mode of that mount then decides, so a read-only mount ends the
    /// protection.
    pub fn add_former(&mut self, written: WrittenFiles, is_mounted: impl Fn(&str, &str) -> bool) {
        for (path, mut services) in written {
            services.retain(|service| !is_mounted(service, &path));
            if !services.is_empty() {
                self.writers.entry(path).or_default().extend(services);
            }
        }
    }

    /// The services that can write a file.
    pub fn writers(&self, path: &str) -> BTreeSet<String> {
        self.above(path).flatten().cloned().collect()
    }

    /// Returns true if any service can write a file.
    pub fn contains(&self, path: &str) -> bool {
        self.above(path).next().is_some()
    }

    /// The sets of writers of a path itself and of each folder above it.
    fn above<'s>(&'s self, path: &'s str) -> impl Iterator<Item = &'s BTreeSet<String>> {
        Path::new(path).ancestors().filter_map(|place| self.writers.get(place.to_str()?))
    }
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::WritableMounts;

    #[test]
    fn only_a_mount_inside_the_tree_makes_files_writable() {
        let mut mounts = WritableMounts::default();
        let sources =
            ["/", "/srv", "/srv/tree", "/srv/tree/data", "/srv/tree/acme.json", "/srv/trees"];
        mounts.add("app", sources.map(PathBuf::from), Path::new("/srv/tree"));
        for (path, is_writable) in [
            ("data/db", true),
            ("data/deep/db", true),
            ("acme.json", true),
            ("database", false),
            ("README", false),
        ] {
            assert_eq!(mounts.contains(path), is_writable, "{path}");
        }
    }

    #[test]
    fn a_written_file_outlasts_its_mount_until_its_writer_only_reads_it() {
        let written = ["dropped", "read"].map(|path| (path.to_owned(), ["app".to_owned()].into()));
        let mut mounts = WritableMounts::default();
        mounts.add_former(written.into(), |_, path| path == "read");
        assert_eq!(mounts.writers("dropped"), ["app".to_owned()].into());
        assert!(!mounts.contains("read"));
    }
}
