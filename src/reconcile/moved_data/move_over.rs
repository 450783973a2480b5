//! Prepares the rollback of a compose service that *moves over* from another directory, such as the
//! clone of another tool, into renew's working tree. Moves nothing itself.
//!
//! With `./data:/data`, the old container mounts `/opt/shop/data` and the new one
//! `/srv/stacks/shop/data`. If nobody has copied the data, the new place is *vacant*, and the old
//! version would not find its files there. A rollback needs to know that, but by then the failed
//! version may have written to the place. So `note` records the vacant places before the change.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use crate::context::Context;
use crate::observe::Observation;
use renew_base::key_text::KeyText;
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::folders::has_only;
use renew_base::sys::disk::fs::{Stamp, read_bounded, real};
use renew_base::sys::disk::host_path::is_gone;
use renew_base::sys::sha256::sha256;
use renew_clients::git::objects::tree;
use renew_clients::git::worktree::worktree_hash;
use renew_clients::git::{Git, Listing, TreeEntry};
use renew_core::decide::plan::{Desired, ServiceKey, is_mismatch_of};
use renew_core::state::record::move_over::{MoveOver, VacantPlace};
use renew_core::state::{Record, ServiceRecord};
use renew_stacks::model::storage::binds::binds_of;
use renew_stacks::stack::Stacks;

/// The largest tracked file that is compared with its old place, in memory. A larger one counts as
/// different.
const COMPARED_BYTES_MAX: u64 = 8 << 20;

/// Notes the vacant places of a compose service that is about to be created as git declares it.
/// Does nothing unless its release belongs to another directory.
///
/// # Errors
/// Fails if git cannot list a commit.
pub fn note(
    cx: &Context<'_>,
    stacks: &Stacks,
    desired: &Desired,
    key: &ServiceKey,
    record: &mut Record,
) -> Result<(), Problem> {
    // If the project is being renamed, the record still has the old name. `elsewhere` is the other
    // directory in which the containers of the release were created.
    let key = desired.former_key(key).unwrap_or(key.clone());
    let Some(past) = record.service(&key).filter(|past| past.elsewhere.is_some()) else {
        return Ok(());
    };
    let tracked = TrackedFiles::list(cx, past.files_commit(&record.commit))?;
    let mut vacant = BTreeMap::new();
    for (target, old, new) in moving_mounts(past) {
        // The setting `contained` limits the paths that a service may mount. If it forbids the old
        // place, a rollback to it would be refused, and nothing would go back.
        let is_allowed = stacks.contained.as_ref().is_none_or(|limits| limits.allows_path(old));
        let is_untouched = has_only_remains(&record.moves_over, &key, &new);
        if is_allowed && (is_untouched || is_vacant(Path::new(old), &new, &tracked)) {
            vacant.insert(target, VacantPlace { path: new, remains: None });
        }
    }
    // A person has accepted that the project belongs to another directory. That consent is saved
    // here, so that a rollback can put it back into the record.
    let mut consents = record.accepted.clone();
    consents.retain(|fingerprint| is_mismatch_of(fingerprint, &key.project));
    record.moves_over.retain(|it| it.key != key);
    record.moves_over.push(MoveOver { key, vacant, consents });
    Ok(())
}

/// Notes what a new version has left in the vacant places, once the old one is back. Whatever
/// changes there from then on is the work of a person.
pub fn settle(observation: &Observation, record: &mut Record) {
    let mut all = std::mem::take(&mut record.moves_over);
    for MoveOver { key, vacant, .. } in &mut all {
        // The old version is back if the newest version is that of the other directory again, and
        // exactly its recorded containers exist.
        let is_back = !record.has_moved_over(key)
            && record.service(key).is_some_and(|it| it.containers == observation.ids_of(key));
        for place in vacant.values_mut().filter(|place| is_back && place.remains.is_none()) {
            place.remains = Some(metadata_hash(&place.path));
        }
    }
    record.moves_over = all;
}

/// Lists each bind mount whose source in the definition differs from the source that the containers
/// have: its path in the container, its old place and its new place.
fn moving_mounts(past: &ServiceRecord) -> Vec<(String, &str, PathBuf)> {
    let mut found = Vec::new();
    for (target, declared) in binds_of(&past.definition) {
        let new = real(Path::new(&declared));
        if let Some(old) = past.binds_elsewhere.get(&target).filter(|old| new != Path::new(old)) {
            found.push((target, old.as_str(), new));
        }
    }
    found
}

/// Returns true if `path` was vacant at an `earlier` try, and holds only what a failed version has
/// left there.
///
/// That is so if it is unchanged since a rollback of any compose service, or if the try was one of
/// `key` and has not been rolled back yet. What a good version of another compose service writes
/// there is real data.
fn has_only_remains(earlier: &[MoveOver], key: &ServiceKey, path: &Path) -> bool {
    for found in earlier {
        for place in found.vacant.values().filter(|place| place.path == path) {
            match &place.remains {
                Some(remains) if *remains == metadata_hash(path) => return true,
                None if found.key == *key => return true,
                Some(_) | None => {}
            }
        }
    }
    false
}

/// A hash that changes when something is copied to a place.
fn metadata_hash(place: &Path) -> String {
    let mut paths = BTreeSet::from_iter(Files::OWN.list(place).unwrap_or_default());
    paths.insert(place.to_path_buf());
    sha256(&String::from_iter(paths.iter().map(|path| Stamp::of(path).key_text())))
}

/// Returns true if nothing was copied to the `new` place of a mount, and git does not make up for
/// that.
///
/// Files that git has put there are not copied data: a folder with only a `.gitkeep` is as good as
/// empty. A place with only such files serves the old version only if it has every file of the
/// `old` place after a rollback, which takes the files of the new commit away. If renew cannot read
/// the new place, it may hold copied data. If renew cannot read the old place, that may hold
/// anything.
fn is_vacant(old: &Path, new: &Path, tracked: &TrackedFiles<'_>) -> bool {
    let Ok(found) = fs::metadata(new) else { return is_gone(new) };
    // Docker makes a folder in place of a missing file.
    if found.is_file() && found.len() == 0 || found.is_dir() && old.is_file() {
        return true;
    }
    let is_of_git = |path: &Path| tracked.versions(path) != [None, None];
    // True if the new place has a substitute for this file of the old place after a rollback.
    let comes_back = |file: &Path| {
        let below = file.strip_prefix(old).unwrap_or(file);
        tracked.stands_in(&new.components().chain(below.components()).collect::<PathBuf>(), file)
    };
    let [released, _] = tracked.versions(new);
    has_only(new, &is_of_git) && !(released.is_some() && old.exists() && has_only(old, &comes_back))
}

/// The files of the working tree that git has, before and after a change.
struct TrackedFiles<'c> {
    git: &'c Git<'c>,
    release: Listing,
    target: Listing,
}

impl<'c> TrackedFiles<'c> {
    /// Lists both commits. If the `release` commit no longer exists, it counts as having no files.
    fn list(cx: &'c Context<'_>, release: &str) -> Result<TrackedFiles<'c>, Problem> {
        let release = cx.git.commit(release)?.map(|commit| tree::list(cx.git, &commit.tree));
        Ok(TrackedFiles {
            git: cx.git,
            release: release.transpose()?.unwrap_or_default(),
            target: tree::list(cx.git, &cx.target.tree)?,
        })
    }

    /// The entries for a path of the host in the release and in the target.
    fn versions(&self, path: &Path) -> [Option<TreeEntry<'_>>; 2] {
        let tracked = path.strip_prefix(self.git.top()).ok().and_then(Path::to_str);
        [&self.release, &self.target].map(|listing| listing.entry(tracked?))
    }

    /// Returns true if the `new` file can take the place of the `old` one after a rollback. Git's
    /// version cannot if a container has written the old file, or the old tool has decrypted it.
    /// Content other than git's counts as copied there by a person, and so can.
    fn stands_in(&self, new: &Path, old: &Path) -> bool {
        let [Some(released), target] = self.versions(new) else { return false };
        // If the new commit changes or removes the file, the version of the release is not on disk,
        // so only the sizes are compared.
        let Some(target) = target.filter(|it| it.oid == released.oid) else {
            return old.symlink_metadata().is_ok_and(|it| it.len() == released.size);
        };
        let content = |path: &Path| read_bounded(path, COMPARED_BYTES_MAX).ok();
        let is_same = content(old).is_some_and(|old| content(new) == Some(old));
        let expected = BTreeMap::from([(target.path, target.oid)]);
        is_same || !worktree_hash::matches(self.git, &expected).unwrap_or(false)
    }
}
