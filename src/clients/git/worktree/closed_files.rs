//! Saves the edits of files that fewer users may read than git's objects, such as an `.env` of mode
//! 0600. They get plain copies in a private folder: the mode of an object would not outlast a repack.

use std::ffi::OsStr;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::git::handle::Git;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::flush;
use renew_base::sys::disk::fs::real;

/// The bits of others in a mode. Those of the group are three places higher.
const READ: u32 = 0o4;
const SEARCH: u32 = 0o1;

/// Selects the files of the tree whose content must not become an object. None, if the handle has no
/// folder for their copies.
pub(super) fn among<'n>(git: &Git<'_>, names: &[&'n OsStr]) -> Vec<&'n OsStr> {
    if git.closed_work.is_none() {
        return Vec::new();
    }
    let objects = real(&git.common_dir().join("objects"));
    let of_objects = Readers::of(&objects, &git.top);
    let is_closed = |name: &&OsStr| {
        let place = git.top.join(name);
        let is_file = place.symlink_metadata().is_ok_and(|meta| meta.is_file());
        is_file && !Readers::of(&place, &objects).include(of_objects)
    };
    names.iter().copied().filter(is_closed).collect()
}

/// Copies files of the tree into the folder of a `reference` to saved work.
///
/// # Errors
/// Fails if a copy is not on the disk. Nothing may move then.
pub(super) fn copy(git: &Git<'_>, reference: &str, names: &[&OsStr]) -> Result<(), Problem> {
    let Some(folder) = folder_of(git, reference) else { return Ok(()) };
    for name in names {
        let copy = folder.join(name);
        // A reference that was deleted by hand may have left one.
        let _ = Files::OWN.remove(&copy);
        let done = Files::OWN
            .create_private_dirs(copy.parent().unwrap_or(&folder))
            .and_then(|()| git.files().copy_to_own(&git.top.join(name), &copy))
            .and_then(|()| flush_names(git, &copy));
        done.map_err(|cause| {
            let message =
                format!("cannot save the edited {} as {}: {cause}", name.display(), copy.display());
            Problem::setup(
                Cause::StateWrite,
                message,
                "free space or make the state directory writable",
            )
        })?;
    }
    Ok(())
}

/// The folder with the copies of a `reference`, if it has any.
pub(super) fn copies_of(git: &Git<'_>, reference: &str) -> Option<PathBuf> {
    folder_of(git, reference).filter(|folder| folder.is_dir())
}

/// Lists the copies in such a folder, by their paths in the tree.
pub(super) fn list(folder: &Path) -> Vec<PathBuf> {
    let all = flush::below(folder, usize::MAX).ok().flatten().unwrap_or_default();
    let files = all.iter().filter(|path| path.is_file());
    files.filter_map(|path| Some(path.strip_prefix(folder).ok()?.to_path_buf())).collect()
}

/// Each submodule has references of its own, and so a folder of its own.
fn folder_of(git: &Git<'_>, reference: &str) -> Option<PathBuf> {
    let mut name = Path::new(reference).file_name()?.to_os_string();
    let inside = git.submodules.as_ref().map_or("", |options| &options.inside);
    Path::new(inside).iter().for_each(|part| name.extend([OsStr::new("@"), part]));
    Some(git.closed_work.as_ref()?.join(name))
}

fn flush_names(git: &Git<'_>, copy: &Path) -> std::io::Result<()> {
    let state = git.closed_work.as_deref().and_then(Path::parent).unwrap_or(copy);
    flush::paths(Files::OWN, state, &[copy.strip_prefix(state).unwrap_or(copy)])
}

/// The users who can read something, besides its owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Readers {
    Nobody,
    Group(u32),
    Everybody,
}

impl Readers {
    /// Those who can read `path`. The folders that it shares with `other` do not count, since a
    /// container that mounts the tree is past them. What cannot be looked at lets nobody in.
    fn of(path: &Path, other: &Path) -> Readers {
        let mut readers = Readers::Everybody;
        for step in path.ancestors().take_while(|step| !other.starts_with(step)) {
            let here = step.metadata().map_or(Readers::Nobody, |meta| Readers::by_mode(&meta));
            readers = match (readers.include(here), here.include(readers)) {
                (true, _) => here,
                (false, true) => readers,
                (false, false) => Readers::Nobody,
            };
        }
        readers
    }

    fn by_mode(meta: &Metadata) -> Readers {
        let bit = if meta.is_dir() { SEARCH } else { READ };
        match (meta.mode() & bit, meta.mode() & bit << 3) {
            (0, 0) => Readers::Nobody,
            (0, _) => Readers::Group(meta.gid()),
            _ => Readers::Everybody,
        }
    }

    fn include(self, others: Readers) -> bool {
        self == others || self == Readers::Everybody || others == Readers::Nobody
    }
}
