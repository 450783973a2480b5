//! A private copy of the files that a clone would commit, for `renew validate --compose`.
//!
//! The check has to make up files that only a host has, and must not write them into the user's
//! clone. Ignored files are left out, so that a local `.env` cannot hide what a commit lacks.
//!
//! A large clone is copied in part: its YAML and env files, those that the settings name, and the few files
//! beside them. Any other file follows when a stack turns out to lead to it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use crate::resolve::env_file::BYTES_MAX;
use crate::resolve::export::selection::is_yaml_or_env;
use crate::stack::encrypted_env;
use renew_base::problem::foreign::decrypt::{SopsFormat, ciphertexts, is_opaque, sops_format};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::{read_bounded, real};
use renew_base::sys::disk::path::{follow_links, is_yaml};
use renew_base::sys::disk::temp::TempDir;
use renew_base::sys::disk::trust::temp_dir;
use renew_clients::git::Git;
use renew_clients::git::objects::tracked;
use renew_core::config::value::name::normalised_project;

/// A clone with more files is copied in part.
const WHOLE_FILES_MAX: usize = 1000;
/// A folder with more files holds data, also if it has a YAML file.
const BESIDE_FILES_MAX: usize = 100;

/// The copy. It is removed on drop.
pub struct CloneCopy<'a> {
    git: &'a Git<'a>,
    /// The temporary folder, which plays the part of `/`. A clone at `/srv/shop` is copied to
    /// `srv/shop` in it, so that a path such as `../.env` still ends inside this folder.
    space: TempDir,
    /// The copy of the clone's top folder.
    pub root: PathBuf,
    /// The paths that a commit would have. A submodule that is not checked out is one path.
    all: Vec<PathBuf>,
    /// Those that are copied at once.
    pub files: BTreeSet<PathBuf>,
}

impl<'a> CloneCopy<'a> {
    /// Copies the working tree, without what git ignores and without ciphertext. The `settings` may name files.
    pub fn of(git: &'a Git<'a>, settings: &str) -> Result<Self, Problem> {
        let space = TempDir::create_in(&real(&temp_dir())).map_err(unwritable)?;
        let mut root = below(space.path(), git.top());
        // Compose names a project after this folder. If the folder's name gives no valid project
        // name, use another: on the host the folder has a different name anyway.
        if normalised_project(&root.file_name().unwrap_or_default().to_string_lossy()).is_empty() {
            root.set_file_name("clone");
        }
        Files::OWN.create_dirs(&root.join(".git")).map_err(unwritable)?;
        let all = tracked::committable(git)?;
        let copy = CloneCopy { git, space, root, files: needed(&all, settings), all };
        for file in &copy.files {
            copy.add(file).map_err(unwritable)?;
        }
        copy.files.iter().for_each(|file| _ = copy.supply(&copy.root.join(file)));
        Ok(copy)
    }

    /// Copies what the clone has at a `path` of the copy, and on the way there, if that is still missing.
    /// Returns true if there was anything.
    pub(super) fn supply(&self, path: &Path) -> bool {
        let mut is_supplied = false;
        if self.files.len() < self.all.len() {
            follow_links(path, |step| {
                let missing =
                    step.strip_prefix(&self.root).ok().filter(|_| step.symlink_metadata().is_err());
                if let Some(inside) =
                    missing.filter(|it| self.git.top().join(it).symlink_metadata().is_ok())
                {
                    let added = match self.all.iter().find(|file| file.starts_with(inside)) {
                        Some(file) if file == inside => self.add(file),
                        Some(_) => self.make_room(step).and_then(|()| Files::OWN.create_dirs(step)),
                        None => Ok(()),
                    };
                    is_supplied |= added.is_ok() && step.symlink_metadata().is_ok();
                }
                step.read_link().ok()
            });
        }
        is_supplied
    }

    /// Copies one file or symbolic link, given relative to the top of the clone.
    fn add(&self, file: &Path) -> io::Result<()> {
        let (original, place) = (self.git.top().join(file), self.root.join(file));
        // Git lists a submodule that is not checked out as a folder. It has nothing to copy.
        if original.is_dir() && !original.is_symlink() {
            return Ok(());
        }
        self.make_room(&place)?;
        // A link stays a link. An absolute target is redirected into the temporary folder.
        if let Ok(target) = original.read_link() {
            let target = if target.has_root() { below(self.space(), &target) } else { target };
            return Files::OWN.link(&target, &place);
        }
        match read_bounded(&original, BYTES_MAX) {
            Ok(content) => Files::OWN.write(&place, &without_ciphertext(file, content)),
            // A large or unreadable file becomes a link, so compose reads the original if needed.
            Err(_) => Files::OWN.link(&original, &place),
        }
    }

    /// Writes a file, unless its path leads out of the copy.
    pub(super) fn write(&self, path: &Path, text: &str) -> io::Result<()> {
        self.remove(path);
        self.make_room(path)?;
        Files::OWN.write(path, text.as_bytes())
    }

    /// Removes a file, unless its path leads out of the copy.
    pub(super) fn remove(&self, path: &Path) {
        let _ = self.make_room(path).and_then(|()| Files::OWN.remove(path));
    }

    /// Creates the folder in which `path` lies. Fails if that folder, with links resolved, is
    /// outside the temporary folder, so that no real file is ever changed.
    fn make_room(&self, path: &Path) -> io::Result<()> {
        let folder = real(&path.with_file_name(""));
        if !folder.starts_with(self.space()) || folder.iter().any(|name| name == "..") {
            return Err(io::Error::other(format!("{} leaves the copy", path.display())));
        }
        Files::OWN.create_dirs(&folder)
    }

    /// The temporary folder that contains the copy.
    pub(super) fn space(&self) -> &Path {
        self.space.path()
    }

    /// Returns true if a file that the copy lacks may still exist on a host: it is outside the
    /// clone, git ignores it, or it is in a submodule that is not checked out.
    pub(super) fn may_be_on_host(&self, path: &Path) -> bool {
        let Ok(file) = path.strip_prefix(&self.root) else { return true };
        // A folder that git lists and the copy lacks is such a submodule.
        let is_absent =
            |it: &Path| !self.root.join(it).exists() && self.all.iter().any(|file| file == it);
        file.ancestors().skip(1).any(is_absent) || tracked::is_ignored(self.git, file)
    }

    /// Names an env file of ansible-vault in the original of a `folder`. The copy has it empty.
    pub fn vault_in(&self, folder: &Path) -> Option<String> {
        let top = self.git.top();
        encrypted_env::vault_in(&top.join(folder.strip_prefix(&self.root).ok()?), top)
    }

    /// Makes the paths in a text relative to the top of the clone.
    pub fn shown(&self, text: &str) -> String {
        let inside = text.replace(&format!("{}/", self.root.display()), "");
        inside.replace(&*self.space().to_string_lossy(), "")
    }
}

/// Selects those of `all` files that are copied at once.
fn needed(all: &[PathBuf], settings: &str) -> BTreeSet<PathBuf> {
    if all.len() <= WHOLE_FILES_MAX {
        return all.iter().cloned().collect();
    }
    let named = BTreeSet::from_iter(settings.split(['"', '/']));
    let (mut selected, mut others) = (BTreeSet::new(), Vec::new());
    for file in all {
        let path = file.to_str().unwrap_or_default();
        let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
        if is_yaml_or_env(name) || named.contains(name) {
            selected.insert(file.clone());
        } else {
            others.push((folder, file));
        }
    }
    let above = selected.iter().flat_map(|file| file.ancestors().skip(1).filter_map(Path::to_str));
    let mut beside = BTreeMap::from_iter(above.map(|folder| (folder.to_owned(), Vec::new())));
    for some in others.chunk_by(|one, next| one.0 == next.0) {
        beside.get_mut(some[0].0).into_iter().for_each(|files| files.extend_from_slice(some));
    }
    let few = beside.into_values().filter(|files| files.len() <= BESIDE_FILES_MAX).flatten();
    selected.extend(few.map(|(_, file)| file.clone()));
    selected
}

/// Strips encrypted content from a file, so that an encrypted variable counts as unset. A compose
/// file stays as it is, so that it cannot pass the check unread.
fn without_ciphertext(file: &Path, content: Vec<u8>) -> Vec<u8> {
    let text = String::from_utf8_lossy(&content);
    let format = sops_format(&text);
    // Nothing is usable in a file that sops has stored as YAML or JSON, or that a tool such as age
    // has encrypted as a whole (`is_opaque`).
    if format == Some(SopsFormat::Document) || is_opaque(&text) && !is_yaml(file) {
        return Vec::new();
    }
    if is_yaml(file) || ciphertexts(&text).next().is_none() {
        return content;
    }
    // Blank the lines with encrypted values, so that the others keep their line numbers.
    let lines = text.lines().map(|it| if ciphertexts(it).next().is_some() { "" } else { it });
    Vec::from_iter(lines).join("\n").into_bytes()
}

/// Puts an absolute path below a folder: `/srv/shop` becomes `FOLDER/srv/shop`.
fn below(folder: &Path, absolute: &Path) -> PathBuf {
    folder.join(absolute.strip_prefix("/").unwrap_or(absolute))
}

/// The problem of a copy that cannot be written.
pub(super) fn unwritable(cause: io::Error) -> Problem {
    let message = format!("cannot copy the clone to {}: {cause}", temp_dir().display());
    Problem::setup(Cause::TempDir, message, "free space there, or set TMPDIR")
}
