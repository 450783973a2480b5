//! The connection between a submodule's folder and its store. A container may write the folder's
//! `.git` file, so that file is never trusted: each store names its own tree, and git is given both
//! paths.

use std::ffi::OsStr;
use std::io;
use std::path::{Component, Path, PathBuf};

use super::gitmodules::{self, BYTES_MAX};
use crate::git::handle::{DEPTH_MAX, Git, SubmoduleOptions, find_repositories};
use crate::git::objects::{Blob, SUBMODULE, is_id};
use crate::git::settings;
use crate::git::worktree::index;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::path::normal;

/// The git directory that a submodule's folder is connected to.
pub(in crate::git) enum StoreLink {
    /// One of the git directories that this repository keeps for its submodules.
    Own(PathBuf),
    /// Another repository, or a link. Renew does not move it.
    Foreign,
    Nothing,
}

/// Finds the git directory that the folder at `path` is connected to.
pub(in crate::git) fn connection(git: &Git<'_>, path: &OsStr) -> StoreLink {
    let folder = git.top.join(path);
    let ancestors = Path::new(path).ancestors().filter(|part| !part.as_os_str().is_empty());
    let dot_git = folder.join(".git").symlink_metadata();
    if ancestors.into_iter().any(|part| git.top.join(part).is_symlink())
        || dot_git.as_ref().is_ok_and(|meta| !meta.is_file())
    {
        return StoreLink::Foreign;
    }
    let mut stores = Vec::new();
    find_repositories(git.files(), &git.git_dir.join("modules"), DEPTH_MAX, &mut stores);
    let own =
        stores.into_iter().find(|store| tree_of(git.files(), store).as_ref() == Some(&folder));
    match (own, dot_git) {
        (Some(store), _) => StoreLink::Own(store),
        (None, Ok(meta)) if meta.len() > 0 => StoreLink::Foreign,
        (None, _) => StoreLink::Nothing,
    }
}

/// Returns a handle for the submodule at `path`, with `store` as its git directory.
pub(in crate::git) fn open_with_store<'a>(git: &Git<'a>, path: &OsStr, store: PathBuf) -> Git<'a> {
    let top = git.top.join(path);
    let env =
        vec![("GIT_DIR".to_owned(), store.clone()), ("GIT_WORK_TREE".to_owned(), top.clone())];
    let submodules = git.submodules.as_ref().map(|options| {
        let inside = format!("{}{}/", options.inside, path.to_string_lossy());
        SubmoduleOptions { inside, temp_store: None, ..options.clone() }
    });
    let (alternates, base) = (Vec::new(), PathBuf::new());
    Git { top, git_dir: store, base, env, alternates, submodules, ..git.clone() }
}

/// Opens the submodule at `path`, if it is connected to a trusted store.
pub(in crate::git) fn open<'a>(git: &Git<'a>, path: &OsStr) -> Option<Git<'a>> {
    match connection(git, path) {
        StoreLink::Own(store) if is_trusted(git, &store) => Some(open_with_store(git, path, store)),
        StoreLink::Own(_) | StoreLink::Foreign | StoreLink::Nothing => None,
    }
}

/// Opens all followed submodules that are connected to a trusted store.
pub(in crate::git) fn open_all<'a>(git: &Git<'a>) -> Vec<Git<'a>> {
    gitmodules::followed_paths(git).iter().filter_map(|path| open(git, path)).collect()
}

/// Returns true if a submodule and its nested submodules are up to date, or renew does not move it.
pub(in crate::git) fn is_at_commit(git: &Git<'_>, path: &OsStr, commit: &Blob) -> bool {
    if git.submodules.is_none() || matches!(connection(git, path), StoreLink::Foreign) {
        return true;
    }
    let has_git_file = git.top.join(path).join(".git").metadata().is_ok_and(|meta| meta.len() > 0);
    has_git_file
        && open(git, path).is_some_and(|module| {
            checked_out_id(&module).as_ref() == Some(&commit.oid) && has_all_submodules(&module)
        })
}

fn has_all_submodules(git: &Git<'_>) -> bool {
    let named = gitmodules::followed_paths(git);
    if named.is_empty() {
        return true;
    }
    let Ok(index) = index::read(git, &|_| true) else { return false };
    let mut known = named.iter().filter_map(|path| Some((path, index.paths.get(path)?)));
    known.all(|(path, blob)| blob.mode != SUBMODULE || is_at_commit(git, path, blob))
}

/// Returns the commit that a submodule has checked out. HEAD is written last, so its files are
/// complete.
pub(in crate::git) fn checked_out_id(git: &Git<'_>) -> Option<String> {
    let head = git.files().read(&git.git_dir.join("HEAD"), 4096).ok()?;
    let head = String::from_utf8_lossy(&head).trim().to_owned();
    if is_id(&head) {
        return Some(head);
    }
    // Somebody may have a branch checked out there.
    let named = git.run(&["rev-parse", "--verify", "--quiet", "HEAD"]).ok()?;
    named.ok().then(|| named.text().trim().to_owned())
}

/// Links a submodule's folder and its store to each other, as `git submodule` does. The store
/// forgets any earlier checkout.
pub(in crate::git) fn connect(git: &Git<'_>, path: &OsStr, store: &Path) -> Result<(), Problem> {
    let folder = git.top.join(path);
    let module = open_store(git, store);
    module.check(&["symbolic-ref", "HEAD", "refs/heads/none-yet"])?;
    module.check(&["read-tree", "--empty"])?;
    let back = relative_path(store, &folder).to_string_lossy().into_owned();
    module.check(&["config", "core.worktree", &back])?;
    write_git_file(git, path, store)
}

/// Writes the `.git` file through which an operator's git finds the store.
pub(in crate::git) fn write_git_file(
    git: &Git<'_>,
    path: &OsStr,
    store: &Path,
) -> Result<(), Problem> {
    let text = format!("gitdir: {}\n", relative_path(&git.top.join(path), store).display());
    let file = Path::new(path).join(".git");
    if git.files().read(&git.top.join(&file), BYTES_MAX).is_ok_and(|old| old == text.as_bytes()) {
        return Ok(());
    }
    let written = git.files().beneath(&git.top, |tree| {
        let _ = tree.remove(&file);
        tree.plain_file(&file, text.as_bytes())
    });
    written.map_err(|cause| cannot_connect(path, &cause))
}

/// Removes the links between a submodule's folder and its store.
pub(in crate::git) fn disconnect(git: &Git<'_>, path: &OsStr, store: &Path) -> Result<(), Problem> {
    open_store(git, store).check(&["config", "--unset", "core.worktree"])?;
    match git.files().beneath(&git.top, |tree| tree.remove(&Path::new(path).join(".git"))) {
        Err(cause) if cause.kind() != io::ErrorKind::NotFound => Err(cannot_connect(path, &cause)),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Returns true unless others could make root's git run programs through this store.
pub(in crate::git) fn is_trusted(git: &Git<'_>, store: &Path) -> bool {
    settings::check_submodule(git, store).inspect_err(|problem| log::debug!("{problem}")).is_ok()
}

/// Returns a handle for a store alone, without its working tree.
pub(super) fn open_store<'a>(git: &Git<'a>, dir: &Path) -> Git<'a> {
    let env = vec![
        ("GIT_DIR".to_owned(), dir.to_path_buf()),
        // The real working tree may be missing.
        ("GIT_WORK_TREE".to_owned(), dir.to_path_buf()),
        // `git submodule` sets this for URLs that the user did not type (git(1)).
        ("GIT_PROTOCOL_FROM_USER".to_owned(), PathBuf::from("0")),
    ];
    let (alternates, submodules, record) = (Vec::new(), None, None);
    Git { env, alternates, submodules, record, ..git.clone() }
}

/// Reads the working tree of a store from its configuration (git-config(1), `core.worktree`).
fn tree_of(files: Files, store: &Path) -> Option<PathBuf> {
    let text = files.read(&store.join("config"), BYTES_MAX).ok()?;
    let text = String::from_utf8_lossy(&text);
    let named = text.lines().find_map(|line| gitmodules::value_of(line, "worktree"))?;
    Some(normal(&store.join(named)))
}

/// Returns the path of `to` relative to the folder `from`.
fn relative_path(from: &Path, to: &Path) -> PathBuf {
    let shared = from.components().zip(to.components()).take_while(|(a, b)| a == b).count();
    let up = from.components().skip(shared).map(|_| Component::ParentDir);
    up.chain(to.components().skip(shared)).collect()
}

fn cannot_connect(path: &OsStr, cause: &io::Error) -> Problem {
    let message = format!("cannot connect the submodule {}: {cause}", path.to_string_lossy());
    Problem::setup(Cause::Submodule, message, "check that folder, who owns it, and the disk")
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    use super::{relative_path, tree_of};

    #[test]
    fn folders_and_git_directories_lead_to_each_other() {
        let [folder, store] = ["/srv/host/lib/x", "/srv/host/.git/modules/x"].map(Path::new);
        assert_eq!(relative_path(folder, store), PathBuf::from("../../.git/modules/x"));
        assert_eq!(relative_path(store, folder), PathBuf::from("../../../lib/x"));
        let dir = tempfile::tempdir().unwrap();
        let store = dir.path().join(".git/modules/x");
        fs::create_dir_all(&store).unwrap();
        assert_eq!(tree_of(super::Files::OWN, &store), None);
        for (named, expected) in [("../../../lib/x", dir.path().join("lib/x")), ("/y", "/y".into())]
        {
            fs::write(store.join("config"), format!("[core]\n\tworktree = {named}\n")).unwrap();
            assert_eq!(tree_of(super::Files::OWN, &store), Some(expected));
        }
    }
}
