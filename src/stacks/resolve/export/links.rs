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

use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::beneath::Beneath;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::path::{LINKS_MAX, PATH_BYTES_MAX};
use renew_clients::git::{Git, Listing};

/// The end of a path after its links are followed.
#[derive(Debug, PartialEq, Eq)]
enum Destination {
    /// A path of the repository that passes through no link. It need not exist.
    Inside(PathBuf),
    /// The path leaves the working tree, enters its git directory, or loops.
    Outside {
        /// The responsible link, as a path of the repository.
        link: PathBuf,
        host_path: PathBuf,
    },
}

/// The symbolic links of an exported commit.
#[derive(Debug)]
pub struct Links {
    top: PathBuf,
    export_root: PathBuf,
    placeholders: PathBuf,
    /// The target of each link, by the link's path.
    targets: BTreeMap<PathBuf, PathBuf>,
    /// The links that lead out of the tree. Each is exported as a link to its own empty
    /// placeholder, so that nothing outside is read and an attempt can be traced to the link.
    escaping: RefCell<Vec<String>>,
}

impl Links {
    /// Creates an empty set.
    pub fn new(top: &Path, export_root: &Path, mirror_root: &Path) -> Links {
        // The root of the host has no entry of this name, so its mirror has none either.
        let placeholders = mirror_root.join("renew~outside");
        let (top, export_root) = (top.to_path_buf(), export_root.to_path_buf());
        Links {
            top,
            export_root,
            placeholders,
            targets: BTreeMap::new(),
            escaping: RefCell::default(),
        }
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
        for link in below
            .filter(|it| it.parent() == Some(folder) && !self.export_root.join(it).is_symlink())
        {
            match self.destination(link) {
                Destination::Inside(path) => beneath.link(link, &self.export_root.join(path))?,
                Destination::Outside { host_path, .. } => {
                    // The placeholder is named by the link's index in `escaping`. It exists only if
                    // the link leads to a file on the host.
                    let place = self.placeholders.join(escaping.len().to_string());
                    if host_path.is_file() {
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
            Destination::Outside { link, host_path } => Err(leads_outside(&link, &host_path)),
        }
    }

    /// Follows a path of the commit to its end on the host, inside the working tree or not.
    pub fn on_host(&self, path: &Path) -> PathBuf {
        match self.destination(path) {
            Destination::Inside(real) => self.top.join(real),
            Destination::Outside { host_path, .. } => host_path,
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
            if let Destination::Outside { link, host_path } = self.destination(path)
                && host_path.is_file()
            {
                return Err(leads_outside(&link, &host_path));
            }
        }
        Ok(())
    }

    /// The problem to report if compose tried to read through a link out of the tree: one that it
    /// `opened`, or else one that its error `message` mentions.
    pub fn escape_problem(&self, opened: &BTreeSet<String>, message: &str) -> Option<Problem> {
        let escaping = self.escaping.borrow();
        let mentioned =
            || escaping.iter().find(|link| mentions(message, &self.export_root.join(link)));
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

/// Follows a path in the working tree `top`.
fn follow(
    path: &Path,
    top: &Path,
    mut link_target: impl FnMut(&Path) -> Option<PathBuf>,
) -> Destination {
    // The last link passed is blamed if the walk leaves the tree.
    let (mut walked, mut remaining) = (PathBuf::new(), Vec::new());
    let mut last_link = path.to_path_buf();
    let mut n_links = 0;
    push_components(path, &mut remaining);
    while let Some(part) = remaining.pop() {
        if part == ".." {
            if !walked.pop() {
                return escape(last_link, &top.join(".."), &remaining);
            }
            continue;
        }
        walked.push(&part);
        if walked == OsStr::new(".git") {
            return escape(last_link, &top.join(walked), &remaining);
        }
        let Some(target) = link_target(&walked) else { continue };
        last_link.clone_from(&walked);
        n_links += 1;
        walked.pop();
        if n_links > LINKS_MAX {
            return escape(last_link.clone(), &top.join(last_link), &remaining);
        }
        // An absolute target in the tree restarts the walk at the root. A relative one goes on from
        // the folder of the link.
        let within = match target.strip_prefix(top) {
            Ok(within) => {
                walked.clear();
                within
            }
            Err(_) if target.is_absolute() => return escape(last_link, &target, &remaining),
            Err(_) => &target,
        };
        push_components(within, &mut remaining);
    }
    Destination::Inside(walked)
}

/// The destination of a path that leaves the tree for `host_path`, with the `remaining` components
/// appended.
fn escape(link: PathBuf, host_path: &Path, remaining: &[OsString]) -> Destination {
    let host_path =
        remaining.iter().rev().fold(host_path.to_path_buf(), |path, part| path.join(part));
    Destination::Outside { link, host_path }
}

/// Pushes the components of `path` on the stack `remaining`, with the first one on top.
fn push_components(path: &Path, remaining: &mut Vec<OsString>) {
    let parts = path.components().rev();
    remaining.extend(parts.filter_map(|part| match part {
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

fn leads_outside(link: &Path, host_path: &Path) -> Problem {
    let (link, host_path) = (link.display(), host_path.display());
    Problem::setup(
        Cause::LeadsOutside,
        format!("the service needs {link}, which leads out of the working tree to {host_path}"),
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
                Err((link, host_path)) => {
                    Destination::Outside { link: link.into(), host_path: host_path.into() }
                }
            };
            assert_eq!(
                follow(Path::new(path), Path::new("/srv/tree"), target_of),
                expected,
                "{path}"
            );
        }
    }
}
