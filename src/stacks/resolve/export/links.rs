//! Follows the symbolic links of a commit as the kernel would in the working tree.
//!
//! The working tree may not have these links yet, and anybody who can push can point one at a file
//! of the host, as in `shop/.env -> /etc/shadow`. In the export (the private copy of the commit
//! that compose reads), a link that leaves the tree therefore leads to an empty placeholder. The
//! stack is refused if compose tries to read through it. This module reads the content of no file
//! of the host.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use crate::git::{Git, Listing};
use crate::problem::{Cause, Problem};
use crate::sys::disk::beneath::Beneath;
use crate::sys::disk::files::Files;
use crate::sys::disk::fs::PATH_BYTES_MAX;
use crate::sys::disk::path::LINKS_MAX;

/// The end of a path after its links are followed.
#[derive(Debug, PartialEq, Eq)]
enum Destination {
    /// A path of the repository that passes through no link. It need not exist.
    Inside(PathBuf),
    /// The path leaves the working tree, enters its git directory, or loops.
    Outside {
        /// The responsible link, as a path of the repository.
        link: PathBuf,
        /// The resulting path on the host.
        to: PathBuf,
    },
}

/// The symbolic links of an exported commit.
#[derive(Debug)]
pub struct Links {
    top: PathBuf,
    copy: PathBuf,
    placeholders: PathBuf,
    /// The target of each link, by the link's path.
    targets: BTreeMap<PathBuf, PathBuf>,
    /// The links that lead out of the tree. Each is exported as a link to its own empty
    /// placeholder, so that nothing outside is read and an attempt can be traced to the link.
    escaping: RefCell<Vec<String>>,
}

impl Links {
    /// Creates an empty set for the working tree `top`, which is exported at `copy` in `space`.
    pub fn new(top: &Path, copy: &Path, space: &Path) -> Links {
        // `space` mirrors the root of the host, which has no entry of this name.
        let placeholders = space.join("renew~outside");
        let (top, copy) = (top.to_path_buf(), copy.to_path_buf());
        Links { top, copy, placeholders, targets: BTreeMap::new(), escaping: RefCell::default() }
    }

    /// Adds the links of a commit.
    ///
    /// # Errors
    /// Fails if git cannot read them.
    pub fn read(&mut self, git: &Git<'_>, listing: &Listing) -> Result<(), Problem> {
        git.links(listing)?.iter().for_each(|(link, target)| self.add(link, target));
        Ok(())
    }

    /// Adds a link and its target.
    pub fn add(&mut self, path: &str, target: &Path) {
        self.targets.insert(PathBuf::from(path), canonical_target(target, &self.top));
    }

    /// The paths of all links.
    pub fn all(&self) -> impl Iterator<Item = &Path> {
        self.targets.keys().map(PathBuf::as_path)
    }

    /// Writes the missing links of one folder. A link that stays in the tree points to the same
    /// path in the export.
    ///
    /// # Errors
    /// The errors of open(2) and symlink(2).
    pub fn write_in(&self, folder: &Path, beneath: &mut Beneath) -> io::Result<()> {
        let later = self.targets.range(folder.to_path_buf()..).map(|(link, _)| link);
        let below = later.take_while(|link| link.starts_with(folder));
        let mut escaping = self.escaping.borrow_mut();
        for link in
            below.filter(|it| it.parent() == Some(folder) && !self.copy.join(it).is_symlink())
        {
            match self.destination(link) {
                Destination::Inside(path) => beneath.link(link, &self.copy.join(path))?,
                Destination::Outside { to, .. } => {
                    // The placeholder is named by the link's index in `escaping`. It exists only if
                    // the link leads to a file on the host.
                    let place = self.placeholders.join(escaping.len().to_string());
                    if to.is_file() {
                        Files::OWN.write(&place, b"")?;
                    }
                    beneath.link(link, &place)?;
                    escaping.push(link.to_string_lossy().into_owned());
                }
            }
        }
        Ok(())
    }

    /// The folder of the placeholders for links that lead out of the tree.
    pub fn placeholders(&self) -> &Path {
        &self.placeholders
    }

    /// The link that points to the placeholder at `place`.
    pub fn link_to_placeholder(&self, place: &Path) -> Option<String> {
        let number =
            place.strip_prefix(&self.placeholders).ok()?.to_str()?.parse::<usize>().ok()?;
        self.escaping.borrow().get(number).cloned()
    }

    fn destination(&self, path: &Path) -> Destination {
        follow(path, &self.top, |link| self.target_of(link).cloned())
    }

    /// The target of a link. Skips impossibly long paths: a compose file may name one, and each of
    /// its ancestors is looked up.
    pub(super) fn target_of(&self, link: &Path) -> Option<&PathBuf> {
        if link.as_os_str().len() < PATH_BYTES_MAX { self.targets.get(link) } else { None }
    }

    /// The links that `path` passes through, and its end if that is in the repository. Empty if it
    /// passes through no link.
    pub fn trace(&self, path: &Path) -> BTreeSet<PathBuf> {
        let mut steps = BTreeSet::new();
        let end = follow(path, &self.top, |link| {
            let target = self.target_of(link)?;
            steps.insert(link.to_path_buf());
            Some(target.clone())
        });
        if let (Destination::Inside(real), false) = (end, steps.is_empty()) {
            steps.insert(real);
        }
        steps
    }

    /// Follows a path of the commit to its end in the repository.
    ///
    /// # Errors
    /// `leads_outside`.
    pub fn inside(&self, path: &Path) -> Result<PathBuf, Problem> {
        match self.destination(path) {
            Destination::Inside(real) => Ok(real),
            Destination::Outside { link, to } => Err(leads_outside(&link, &to)),
        }
    }

    /// Follows a path of the commit to its end on the host, inside the working tree or not.
    pub fn on_host(&self, path: &Path) -> PathBuf {
        match self.destination(path) {
            Destination::Inside(real) => self.top.join(real),
            Destination::Outside { to, .. } => to,
        }
    }

    /// Refuses a file that the compose files have `named`, if it lies behind a link out of the
    /// tree. Compose would silently skip such a file if it is optional. `mounted` paths may lie
    /// anywhere.
    ///
    /// # Errors
    /// `leads_outside`.
    pub fn refuse_named(
        &self,
        named: &BTreeSet<PathBuf>,
        mounted: &BTreeSet<PathBuf>,
    ) -> Result<(), Problem> {
        for path in named.difference(mounted) {
            let Ok(path) = path.strip_prefix(&self.top) else { continue };
            if let Destination::Outside { link, to } = self.destination(path)
                && to.is_file()
            {
                return Err(leads_outside(&link, &to));
            }
        }
        Ok(())
    }

    /// The problem to report if compose tried to read through a link out of the tree: one that it
    /// `opened`, or else one that its error `message` mentions.
    pub fn escape_problem(&self, opened: &BTreeSet<String>, message: &str) -> Option<Problem> {
        let escaping = self.escaping.borrow();
        let mentioned = || escaping.iter().find(|link| mentions(message, &self.copy.join(link)));
        let link = opened.first().or_else(mentioned)?;
        self.inside(Path::new(link)).err()
    }
}

/// Returns true if `message` contains `path`, other than as the start of a longer name.
fn mentions(message: &str, path: &Path) -> bool {
    let path = path.to_string_lossy();
    message.match_indices(path.as_ref()).any(|(at, _)| {
        !message[at + path.len()..].starts_with(|c: char| c.is_alphanumeric() || "._-".contains(c))
    })
}

/// Follows a path in the working tree `top`. `target_of` returns the target of a link.
fn follow(
    path: &Path,
    top: &Path,
    mut target_of: impl FnMut(&Path) -> Option<PathBuf>,
) -> Destination {
    // `here` is the path walked so far, and `ahead` a stack of the components still to walk. `link`
    // is the last link passed, which is blamed if the walk leaves the tree.
    let (mut here, mut ahead) = (PathBuf::new(), Vec::new());
    let mut link = path.to_path_buf();
    let mut n_links = 0;
    push_components(path, &mut ahead);
    while let Some(part) = ahead.pop() {
        if part == ".." {
            if !here.pop() {
                return escape(link, &top.join(".."), &ahead);
            }
            continue;
        }
        here.push(&part);
        if here == OsStr::new(".git") {
            return escape(link, &top.join(here), &ahead);
        }
        let Some(target) = target_of(&here) else { continue };
        link.clone_from(&here);
        n_links += 1;
        here.pop();
        if n_links > LINKS_MAX {
            return escape(link.clone(), &top.join(link), &ahead);
        }
        // An absolute target in the tree restarts the walk at the root. A relative one goes on from
        // the folder of the link.
        let within = match target.strip_prefix(top) {
            Ok(within) => {
                here.clear();
                within
            }
            Err(_) if target.is_absolute() => return escape(link, &target, &ahead),
            Err(_) => &target,
        };
        push_components(within, &mut ahead);
    }
    Destination::Inside(here)
}

/// The destination of a path that leaves the tree for `to`, with the components `ahead` left over.
fn escape(link: PathBuf, to: &Path, ahead: &[OsString]) -> Destination {
    let to = ahead.iter().rev().fold(to.to_path_buf(), |to, part| to.join(part));
    Destination::Outside { link, to }
}

/// Pushes the components of `path` on the stack `ahead`, with the first one on top.
fn push_components(path: &Path, ahead: &mut Vec<OsString>) {
    let parts = path.components().rev();
    ahead.extend(parts.filter_map(|part| match part {
        Component::Normal(name) => Some(name.to_owned()),
        Component::ParentDir => Some("..".into()),
        Component::CurDir | Component::RootDir | Component::Prefix(_) => None,
    }));
}

/// Rewrites an absolute target in the working tree to begin with `top`. The link's author may reach
/// the working tree through a link of the host.
fn canonical_target(target: &Path, top: &Path) -> PathBuf {
    if !target.is_absolute() {
        return target.to_path_buf();
    }
    let above =
        target.ancestors().find(|above| fs::canonicalize(above).is_ok_and(|real| real == top));
    match above.and_then(|above| target.strip_prefix(above).ok()) {
        Some(within) => top.join(within),
        None => target.to_path_buf(),
    }
}

fn leads_outside(link: &Path, to: &Path) -> Problem {
    let (link, to) = (link.display(), to.display());
    Problem::setup(
        Cause::LeadsOutside,
        format!("the service needs {link}, which leads out of the working tree to {to}"),
        "keep the file in the repository; an env file from elsewhere can be named in `env_file` \
         of the service in renew.json",
    )
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::{Destination, follow};

    #[test]
    fn links_are_followed_as_in_the_working_tree() {
        let links = [
            ("a/up", "../b/file"),
            ("a/out", "../../x"),
            ("b/again", "../a/up"),
            ("abs", "/srv/tree/b/file"),
            ("etc", "/etc"),
            ("deep/er/root", "../.."),
            ("sly", "deep/er/root/../x"),
            ("loop", "loop"),
            ("git", ".git"),
            ("via", "git/config"),
        ];
        let target_of = |path: &Path| {
            let link = links.iter().find(|(link, _)| Path::new(link) == path);
            link.map(|(_, target)| PathBuf::from(target))
        };
        let cases = [
            ("b/file", Ok("b/file")),
            ("not/there", Ok("not/there")),
            ("a/up", Ok("b/file")),
            ("b/again", Ok("b/file")),
            ("abs", Ok("b/file")),
            ("deep/er/root/b/again", Ok("b/file")),
            ("a/out", Err(("a/out", "/srv/tree/../x"))),
            ("etc/app/x.env", Err(("etc", "/etc/app/x.env"))),
            // Lexically this path stays inside.
            ("sly", Err(("deep/er/root", "/srv/tree/../x"))),
            ("loop", Err(("loop", "/srv/tree/loop"))),
            ("via", Err(("git", "/srv/tree/.git/config"))),
            (".git/config", Err((".git/config", "/srv/tree/.git/config"))),
        ];
        for (path, expected) in cases {
            let expected = match expected {
                Ok(inside) => Destination::Inside(inside.into()),
                Err((link, to)) => Destination::Outside { link: link.into(), to: to.into() },
            };
            assert_eq!(
                follow(Path::new(path), Path::new("/srv/tree"), target_of),
                expected,
                "{path}"
            );
        }
    }
}
