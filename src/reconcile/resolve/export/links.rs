//! Where a path of a commit leads when its links are followed, as a person would find it in the working
//! tree. Reads nothing of the host.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use crate::problem::{Cause, Problem};
use crate::sys::beneath::Beneath;
use crate::sys::files::Files;
use crate::sys::fs::PATH_BYTES_MAX;

/// So many links does the kernel follow for one path (path_resolution(7)).
const LINKS_MAX: usize = 40;

/// Where a path leads.
#[derive(Debug, PartialEq, Eq)]
enum Leads {
    /// To this path of the repository, which has no link on its way. It need not be there.
    Inside(PathBuf),
    /// Out of the working tree, into its git directory, or in a circle.
    Outside {
        /// The link that does it, as a path of the repository.
        link: PathBuf,
        /// Where it leads to.
        to: PathBuf,
    },
}

/// The links of a commit that is laid out.
#[derive(Debug)]
pub struct Links {
    top: PathBuf,
    copy: PathBuf,
    outside: PathBuf,
    /// What they say, by their paths.
    texts: BTreeMap<PathBuf, PathBuf>,
    /// Those that lead out of the tree. Each is laid out as a link to an empty place of its own, so that
    /// nothing outside is read, and it shows who wanted to.
    leaving: Vec<String>,
}

impl Links {
    /// None yet, of a working tree `top` whose commit is laid out at `copy` in `space`.
    #[must_use]
    pub fn between(top: &Path, copy: &Path, space: &Path) -> Links {
        // Nothing of the host has such a name.
        let outside = space.join("renew~outside");
        let (top, copy) = (top.to_path_buf(), copy.to_path_buf());
        Links { top, copy, outside, texts: BTreeMap::new(), leaving: Vec::new() }
    }

    /// Adds what a link says.
    pub fn add(&mut self, path: &str, text: &Path) {
        self.texts.insert(PathBuf::from(path), text_for(text, &self.top));
    }

    /// The links, by their paths.
    pub fn all(&self) -> impl Iterator<Item = &Path> {
        self.texts.keys().map(PathBuf::as_path)
    }

    /// Lays them out. One that stays in the tree leads to the same path of the copy.
    ///
    /// # Errors
    /// What mkdir(2) and symlink(2) say.
    pub fn write(&mut self, beneath: &mut Beneath) -> io::Result<()> {
        Files::OWN.create_dirs(&self.outside)?;
        for link in self.texts.keys() {
            match self.leads(link) {
                Leads::Inside(path) => beneath.link(link, &self.copy.join(path))?,
                Leads::Outside { to, .. } => {
                    let place = self.outside.join(self.leaving.len().to_string());
                    if to.is_file() {
                        Files::OWN.write(&place, b"")?;
                    }
                    beneath.link(link, &place)?;
                    self.leaving.push(link.to_string_lossy().into_owned());
                }
            }
        }
        Ok(())
    }

    /// Where those lead that lead out of the tree.
    #[must_use]
    pub fn outside(&self) -> &Path {
        &self.outside
    }

    /// The link that leads to this place outside.
    #[must_use]
    pub fn leaving_by(&self, place: &Path) -> Option<&str> {
        let number = place.strip_prefix(&self.outside).ok()?.to_str()?.parse::<usize>().ok()?;
        self.leaving.get(number).map(String::as_str)
    }

    fn leads(&self, path: &Path) -> Leads {
        follow(path, &self.top, &|link| self.text_of(link).cloned())
    }

    /// What a link says. Compose files may name longer paths than there are, and we ask for all folders above.
    fn text_of(&self, link: &Path) -> Option<&PathBuf> {
        if link.as_os_str().len() < PATH_BYTES_MAX { self.texts.get(link) } else { None }
    }

    /// The links on the way to a path, and the path of the repository to which they lead. Empty where there
    /// are none.
    #[must_use]
    pub fn behind(&self, path: &Path) -> BTreeSet<PathBuf> {
        let met = RefCell::new(BTreeSet::new());
        let end = follow(path, &self.top, &|link| {
            let text = self.text_of(link)?;
            met.borrow_mut().insert(link.to_path_buf());
            Some(text.clone())
        });
        let mut met = met.into_inner();
        if let (Leads::Inside(real), false) = (end, met.is_empty()) {
            met.insert(real);
        }
        met
    }

    /// The path that a path of the commit leads to.
    ///
    /// # Errors
    /// `leads_outside`.
    pub fn inside(&self, path: &Path) -> Result<PathBuf, Problem> {
        match self.leads(path) {
            Leads::Inside(real) => Ok(real),
            Leads::Outside { link, to } => Err(leads_outside(&link, &to)),
        }
    }

    /// Where a path of the commit leads to, if that is out of the tree.
    #[must_use]
    pub fn out(&self, path: &Path) -> Option<PathBuf> {
        match self.leads(path) {
            Leads::Inside(_) => None,
            Leads::Outside { to, .. } => Some(to),
        }
    }

    /// Refuses a file that is `named` for compose to read and lies behind a folder that leads out of the
    /// tree: if it is optional, compose does not miss it. What is `mounted` may lie anywhere.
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
            if let Leads::Outside { link, to } = self.leads(path)
                && to.is_file()
            {
                return Err(leads_outside(&link, &to));
            }
        }
        Ok(())
    }

    /// The problem of a link that leads out of the tree and that compose wanted to read, by what it
    /// `wanted` or by what it said.
    #[must_use]
    pub fn left(&self, wanted: &BTreeSet<String>, said: &str) -> Option<Problem> {
        let place = |link: &str| self.copy.join(link).to_string_lossy().into_owned();
        // Behind its name comes the end, or what can stand behind a path in a message.
        let ends =
            |rest: &str| !rest.starts_with(|c: char| c.is_alphanumeric() || "._-".contains(c));
        let is_named = |link: &&String| {
            let place = place(link);
            said.match_indices(&place).any(|(at, _)| ends(&said[at + place.len()..]))
        };
        let link = wanted.first().or_else(|| self.leaving.iter().find(is_named))?;
        self.inside(Path::new(link)).err()
    }
}

/// Follows a path of a repository whose working tree is `top`. `text_of` has what a link says.
fn follow(path: &Path, top: &Path, text_of: &dyn Fn(&Path) -> Option<PathBuf>) -> Leads {
    let (mut here, mut ahead) = (PathBuf::new(), Vec::new());
    let mut link = path.to_path_buf();
    let mut n_links = 0;
    let outside = |link: PathBuf, to: &Path, ahead: Vec<OsString>| {
        let to = ahead.iter().rev().fold(to.to_path_buf(), |to, part| to.join(part));
        Leads::Outside { link, to }
    };
    add(path, &mut ahead);
    while let Some(part) = ahead.pop() {
        if part == ".." {
            if !here.pop() {
                return outside(link, &top.join(".."), ahead);
            }
            continue;
        }
        here.push(&part);
        if here == OsStr::new(".git") {
            return outside(link, &top.join(here), ahead);
        }
        let Some(text) = text_of(&here) else { continue };
        link.clone_from(&here);
        n_links += 1;
        here.pop();
        if n_links > LINKS_MAX {
            return outside(link.clone(), &top.join(link), ahead);
        }
        let within = match text.strip_prefix(top) {
            Ok(within) => {
                here.clear();
                within
            }
            Err(_) if text.is_absolute() => return outside(link, &text, ahead),
            Err(_) => &text,
        };
        add(within, &mut ahead);
    }
    Leads::Inside(here)
}

/// Puts the parts of a path before all that is still to be followed.
fn add(path: &Path, ahead: &mut Vec<OsString>) {
    let parts = path.components().rev();
    ahead.extend(parts.filter_map(|part| match part {
        Component::Normal(name) => Some(name.to_owned()),
        Component::ParentDir => Some("..".into()),
        Component::CurDir | Component::RootDir | Component::Prefix(_) => None,
    }));
}

/// What a link says, with the working tree by the name that we know it by: people may reach it over a link
/// of the host.
fn text_for(text: &Path, top: &Path) -> PathBuf {
    let is_top = |above: &&Path| fs::canonicalize(above).is_ok_and(|real| real == top);
    let above = text.ancestors().filter(|_| text.is_absolute()).find(is_top);
    match above.and_then(|above| text.strip_prefix(above).ok()) {
        Some(within) => top.join(within),
        None => text.to_path_buf(),
    }
}

fn leads_outside(link: &Path, to: &Path) -> Problem {
    let (link, to) = (link.display(), to.display());
    Problem::setup(
        Cause::LeadsOutside,
        format!("the service needs {link}, which leads out of the working tree to {to}"),
        "keep the file in the repository; an env file from elsewhere can be named in `env_file` of the \
         service in renew.json",
    )
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::{Leads, follow};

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
        let text_of = |path: &Path| {
            let link = links.iter().find(|(link, _)| Path::new(link) == path);
            link.map(|(_, text)| PathBuf::from(text))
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
            // By its letters alone it would stay inside.
            ("sly", Err(("deep/er/root", "/srv/tree/../x"))),
            ("loop", Err(("loop", "/srv/tree/loop"))),
            ("via", Err(("git", "/srv/tree/.git/config"))),
            (".git/config", Err((".git/config", "/srv/tree/.git/config"))),
        ];
        for (path, expected) in cases {
            let expected = match expected {
                Ok(inside) => Leads::Inside(inside.into()),
                Err((link, to)) => Leads::Outside { link: link.into(), to: to.into() },
            };
            assert_eq!(
                follow(Path::new(path), Path::new("/srv/tree"), &text_of),
                expected,
                "{path}"
            );
        }
    }
}
