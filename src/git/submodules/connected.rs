//! Which git directory the folder of a submodule is connected with. A container may write in a submodule, its
//! `.git` too. So that file says nothing here: the git directories that the repository keeps for submodules
//! tell where their trees are, and git is told both.

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Component, Path, PathBuf};

use crate::git::objects::SUBMODULE;
use crate::git::{Blob, Git, is_id, is_plain};
use crate::problem::{Cause, Problem};
use crate::sys::files::Files;

use super::{DEPTH_MAX, Submodules, find_repositories};

/// What the folder of a submodule is connected with.
pub(super) enum Store {
    /// One of the git directories that this repository keeps for its submodules.
    Own(PathBuf),
    /// A repository of somebody else, or a link: not ours to move.
    Foreign,
    Nothing,
}

/// No `.gitmodules` of people is larger, nor a configuration.
const BYTES_MAX: u64 = 1 << 20;

impl<'a> Git<'a> {
    /// What a folder of the tree is connected with.
    pub(super) fn store_of(&self, path: &OsStr) -> Store {
        let folder = self.top.join(path);
        let on_the_way = Path::new(path).ancestors().filter(|part| !part.as_os_str().is_empty());
        let git = folder.join(".git").symlink_metadata();
        if on_the_way.into_iter().any(|part| self.top.join(part).is_symlink())
            || git.as_ref().is_ok_and(|meta| !meta.is_file())
        {
            return Store::Foreign;
        }
        let mut stores = Vec::new();
        find_repositories(self.files(), &self.git_dir.join("modules"), DEPTH_MAX, &mut stores);
        let own =
            stores.into_iter().find(|store| tree_of(self.files(), store).as_ref() == Some(&folder));
        match (own, git) {
            (Some(store), _) => Store::Own(store),
            (None, Ok(meta)) if meta.len() > 0 => Store::Foreign,
            (None, _) => Store::Nothing,
        }
    }

    /// A submodule with a git directory, as a repository of its own.
    pub(super) fn module(&self, path: &OsStr, store: PathBuf) -> Git<'a> {
        let top = self.top.join(path);
        let env =
            vec![("GIT_DIR".to_owned(), store.clone()), ("GIT_WORK_TREE".to_owned(), top.clone())];
        let submodules = self.submodules.as_ref().map(|how| {
            let inside = format!("{}{}/", how.inside, path.to_string_lossy());
            Submodules { inside, aside: None, ..how.clone() }
        });
        let (alternates, base) = (Vec::new(), PathBuf::new());
        Git { top, git_dir: store, base, env, alternates, submodules, ..self.clone() }
    }

    /// A submodule whose folder is connected.
    pub(super) fn connected_module(&self, path: &OsStr) -> Option<Git<'a>> {
        match self.store_of(path) {
            Store::Own(store) if self.may_use(&store) => Some(self.module(path, store)),
            Store::Own(_) | Store::Foreign | Store::Nothing => None,
        }
    }

    /// All submodules whose folders are connected.
    pub(in crate::git) fn connected_modules(&self) -> Vec<Git<'a>> {
        self.named_here().iter().filter_map(|path| self.connected_module(path)).collect()
    }

    /// Whether a submodule is where it should be, with those in it, if it is ours to move at all.
    pub(in crate::git) fn is_submodule_at(&self, path: &OsStr, commit: &Blob) -> bool {
        if self.submodules.is_none() || matches!(self.store_of(path), Store::Foreign) {
            return true;
        }
        let is_led_to =
            self.top.join(path).join(".git").metadata().is_ok_and(|meta| meta.len() > 0);
        is_led_to
            && self.connected_module(path).is_some_and(|module| {
                module.checked_out_id().as_ref() == Some(&commit.oid) && module.has_all_submodules()
            })
    }

    fn has_all_submodules(&self) -> bool {
        let named = self.named_here();
        if named.is_empty() {
            return true;
        }
        let Ok(index) = self.index(&|_| true) else { return false };
        let mut known = named.iter().filter_map(|path| Some((path, index.paths.get(path)?)));
        known.all(|(path, blob)| blob.mode != SUBMODULE || self.is_submodule_at(path, blob))
    }

    /// The commit that this submodule has checked out. It is written down last, so all files are there.
    pub(super) fn checked_out_id(&self) -> Option<String> {
        let head = self.files().read(&self.git_dir.join("HEAD"), 4096).ok()?;
        let head = String::from_utf8_lossy(&head).trim().to_owned();
        if is_id(&head) {
            return Some(head);
        }
        // Somebody may have a branch checked out there.
        let named = self.run(&["rev-parse", "--verify", "--quiet", "HEAD"]).ok()?;
        named.ok().then(|| named.text().trim().to_owned())
    }

    /// The paths that `.gitmodules` in the working tree names.
    fn named(&self) -> Vec<OsString> {
        let text = self.files().read(&self.top.join(".gitmodules"), BYTES_MAX).unwrap_or_default();
        paths_in(&String::from_utf8_lossy(&text))
    }

    /// The same where submodules are brought.
    pub(in crate::git) fn named_here(&self) -> Vec<OsString> {
        if self.submodules.is_some() { self.named() } else { Vec::new() }
    }

    /// Those with a repository in their folder, whosever it is. Git would look into it, and fail where a
    /// container has made nonsense of it.
    pub(in crate::git) fn repositories_here(&self) -> Vec<OsString> {
        let is_one = |path: &OsString| self.top.join(path).join(".git").symlink_metadata().is_ok();
        self.named().into_iter().filter(is_one).collect()
    }

    /// Has the folder of a submodule and its git directory lead to each other, as `git submodule` does. What was
    /// checked out elsewhere out of that git directory is forgotten.
    pub(super) fn connect(&self, path: &OsStr, store: &Path) -> Result<(), Problem> {
        let folder = self.top.join(path);
        let module = self.in_store(store);
        module.check(&["symbolic-ref", "HEAD", "refs/heads/none-yet"])?;
        module.check(&["read-tree", "--empty"])?;
        let back = way(store, &folder).to_string_lossy().into_owned();
        module.check(&["config", "core.worktree", &back])?;
        self.lead_to(path, store)
    }

    /// Writes the file that leads git by hand from the folder to the git directory.
    pub(super) fn lead_to(&self, path: &OsStr, store: &Path) -> Result<(), Problem> {
        let text = format!("gitdir: {}\n", way(&self.top.join(path), store).display());
        let file = Path::new(path).join(".git");
        if self
            .files()
            .read(&self.top.join(&file), BYTES_MAX)
            .is_ok_and(|old| old == text.as_bytes())
        {
            return Ok(());
        }
        let written = self.files().beneath(&self.top, |tree| {
            let _ = tree.remove(&file);
            tree.plain_file(&file, text.as_bytes())
        });
        written.map_err(|cause| cannot(path, &cause))
    }

    /// Takes both ways back.
    pub(super) fn disconnect(&self, path: &OsStr, store: &Path) -> Result<(), Problem> {
        self.in_store(store).check(&["config", "--unset", "core.worktree"])?;
        match self.files().beneath(&self.top, |tree| tree.remove(&Path::new(path).join(".git"))) {
            Err(cause) if cause.kind() != io::ErrorKind::NotFound => Err(cannot(path, &cause)),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

/// The paths that a `.gitmodules` names, whatever else is in it.
pub(in crate::git) fn paths_in(text: &str) -> Vec<OsString> {
    let paths = text.lines().filter_map(|line| {
        let value = line.trim().strip_prefix("path")?.trim_start().strip_prefix('=')?;
        Some(OsString::from(value.trim().trim_matches('"').trim_end_matches('/')))
    });
    paths.filter(|path| !path.is_empty() && is_plain(Path::new(path))).collect()
}

/// Where the tree of a git directory is, as its configuration says (git-config(1), `core.worktree`).
fn tree_of(files: Files, store: &Path) -> Option<PathBuf> {
    let text = files.read(&store.join("config"), BYTES_MAX).ok()?;
    let text = String::from_utf8_lossy(&text);
    let named = text.lines().find_map(|line| {
        let value = line.trim().strip_prefix("worktree")?.trim_start().strip_prefix('=')?;
        Some(value.trim().trim_matches('"').to_owned())
    })?;
    let mut tree = PathBuf::new();
    for part in store.join(named).components() {
        match part {
            Component::ParentDir => drop(tree.pop()),
            Component::CurDir => {}
            part => tree.push(part),
        }
    }
    Some(tree)
}

/// How a path is reached from a folder, without leaving what both have in common.
fn way(from: &Path, to: &Path) -> PathBuf {
    let shared = from.components().zip(to.components()).take_while(|(a, b)| a == b).count();
    let up = from.components().skip(shared).map(|_| Component::ParentDir);
    up.chain(to.components().skip(shared)).collect()
}

fn cannot(path: &OsStr, cause: &io::Error) -> Problem {
    let message = format!("cannot connect the submodule {}: {cause}", path.to_string_lossy());
    Problem::setup(Cause::Submodule, message, "check that folder, who owns it, and the disk")
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    use super::{tree_of, way};

    #[test]
    fn folders_and_git_directories_lead_to_each_other() {
        let [folder, store] = ["/srv/host/lib/x", "/srv/host/.git/modules/x"].map(Path::new);
        assert_eq!(way(folder, store), PathBuf::from("../../.git/modules/x"));
        assert_eq!(way(store, folder), PathBuf::from("../../../lib/x"));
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
