//! Submodules: what a commit has by naming commits of other repositories. Their objects are read where
//! `git submodule` keeps them, and count as a part of the tree that names them.

pub(super) mod connected;
pub(super) mod fetch;
mod tree;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::listing::malformed;
use super::{Entry, Git, Kind, Listing, is_plain};
use crate::problem::{Problem, Trouble};
use crate::sys::files::Files;

use fetch::Above;

/// How submodules are brought.
#[derive(Debug, Clone)]
pub(super) struct Submodules {
    /// The remote from whose address relative ones count.
    remote: String,
    /// Where a look puts what is missing, so that the repository stays as it is.
    pub(super) aside: Option<PathBuf>,
    /// In which submodule this is, as a path of the outermost tree; empty for that itself.
    pub(super) inside: String,
}

/// Submodules may have submodules, a repository itself among them. People stop at two or three.
const DEPTH_MAX: usize = 8;

/// What a tree has together with its submodules.
#[derive(Debug, Default)]
struct Whole {
    /// Records as `git ls-tree` tells them.
    text: String,
    submodules: Vec<String>,
    lacking: BTreeMap<String, Problem>,
}

impl Git<'_> {
    /// The same repository with its submodules. Relative addresses count from that of `remote`.
    #[must_use]
    pub fn with_submodules(mut self, remote: &str) -> Self {
        let (remote, inside) = (remote.to_owned(), String::new());
        self.submodules = Some(Submodules { remote, aside: None, inside });
        self
    }

    /// Whether submodules come with the rest.
    #[must_use]
    pub fn brings_submodules(&self) -> bool {
        self.submodules.is_some()
    }

    /// A listing with what the submodules have in the place of their bare names. One that cannot be had keeps
    /// its name, and the listing knows why.
    ///
    /// # Errors
    /// When the tree of a submodule is refused, the whole has too much, or we are to stop.
    pub(super) fn with_their_files(&self, tree: &str, own: Listing) -> Result<Listing, Problem> {
        let has_none = || own.entries().all(|entry| entry.kind != Kind::Submodule);
        if self.submodules.is_none() || has_none() {
            return Ok(own);
        }
        let address = self.address()?;
        let above = Above { place: PathBuf::new(), address, path: String::new(), depth: 0 };
        let mut whole = Whole::default();
        self.add_below(&own, &above, &mut whole)?;
        let refuse = |flaw: super::names::Flaw| malformed(tree, &flaw.to_string());
        let listing = Listing::parse(whole.text.into_bytes()).map_err(refuse)?;
        let mut listing = listing.within_limits(tree)?;
        (listing.submodules, listing.lacking) = (whole.submodules, whole.lacking);
        Ok(listing)
    }

    /// The address of the remote, as the configuration has it.
    fn address(&self) -> Result<String, Problem> {
        let Some(how) = &self.submodules else { return Ok(String::new()) };
        let key =
            format!("remote.{}.url", if how.inside.is_empty() { &how.remote } else { "origin" });
        Ok(self.run(&["config", "--get", &key])?.text().trim_end().to_owned())
    }

    /// Whether nobody could have root's git run programs in a git directory for submodules.
    fn may_use(&self, store: &Path) -> bool {
        let judged = self.check_settings_in(store);
        judged.inspect_err(|problem| log::debug!("{problem}")).is_ok()
    }

    /// Adds what a repository has, and all below it.
    fn add_below(&self, own: &Listing, above: &Above, to: &mut Whole) -> Result<(), Problem> {
        let is_file = |entry: &Entry<'_>| matches!(entry.kind, Kind::File | Kind::Program);
        let described = match own.entry(".gitmodules").filter(is_file) {
            Some(file) => self.described(file.oid)?,
            None => BTreeMap::new(),
        };
        for entry in own.entries() {
            let path = format!("{}{}", above.path, entry.path);
            if entry.kind != Kind::Submodule {
                to.text.push_str(&entry.record(&path));
                continue;
            }
            match self.bring(entry.oid, &path, described.get(entry.path), above) {
                Ok((module, commit)) => {
                    let folder = Entry { kind: Kind::Folder, oid: &commit.tree, ..entry };
                    to.text.push_str(&folder.record(&path));
                    self.add_below(&self.list_own(&commit.tree)?, &module, to)?;
                    to.submodules.push(path);
                }
                Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
                Err(problem) => {
                    log::info!("{problem}");
                    to.text.push_str(&entry.record(&path));
                    to.lacking.insert(path, problem);
                }
            }
        }
        Ok(())
    }

    /// Names and addresses of submodules, by path, as a `.gitmodules` has them.
    fn described(&self, file: &str) -> Result<BTreeMap<String, (String, String)>, Problem> {
        let keys = r"^submodule\..*\.(path|url)$";
        let told = self.run(&["config", "--blob", file, "-z", "--get-regexp", keys])?;
        Ok(read_described(&told.text()))
    }

    /// The git directories of the submodules that are here.
    pub(super) fn module_dirs(&self) -> Vec<PathBuf> {
        let mut found = Vec::new();
        if let Some(how) = &self.submodules {
            find_repositories(self.files(), &self.git_dir.join("modules"), DEPTH_MAX, &mut found);
            how.aside
                .iter()
                .for_each(|aside| find_repositories(self.files(), aside, DEPTH_MAX, &mut found));
        }
        found
    }
}

impl Listing {
    /// The submodule in which a path lies, or that it is.
    #[must_use]
    pub fn submodule_of(&self, path: &str) -> Option<&str> {
        let holds = |submodule: &&String| Path::new(path).starts_with(submodule);
        // The outermost one is what the commit itself has.
        self.submodules.iter().filter(holds).min_by_key(|path| path.len()).map(String::as_str)
    }

    /// Whether all submodules that should come did.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.lacking.is_empty()
    }

    /// Why a submodule has no files here, if that is known.
    #[must_use]
    pub fn lacks(&self, submodule: &str) -> Option<&Problem> {
        self.lacking.get(submodule)
    }
}

impl Entry<'_> {
    /// The entry as `git ls-tree` would tell it, at another path.
    pub(super) fn record(&self, path: &str) -> String {
        let mode = match self.kind {
            Kind::File => "100644 blob",
            Kind::Program => "100755 blob",
            Kind::Link => "120000 blob",
            Kind::Submodule => "160000 commit",
            Kind::Folder => "040000 tree",
        };
        format!("{mode} {} {}\t{path}\0", self.oid, self.size)
    }
}

/// Where the git directory of a submodule lies in that of its repository; nothing for a name that is none.
pub(super) fn place_of(name: &str) -> Option<PathBuf> {
    let is_name = !name.is_empty() && !name.starts_with('-') && is_plain(Path::new(name));
    is_name.then(|| Path::new("modules").join(name))
}

/// Records of `submodule.NAME.path\nVALUE\0` and the same for `url`; a name may have dots.
pub(super) fn read_described(text: &str) -> BTreeMap<String, (String, String)> {
    let (mut paths, mut urls) = (Vec::new(), BTreeMap::new());
    for (key, value) in text.split('\0').filter_map(|record| record.split_once('\n')) {
        match key.strip_prefix("submodule.").and_then(|rest| rest.rsplit_once('.')) {
            Some((name, "path")) => paths.push((name, value)),
            Some((name, _)) => {
                urls.insert(name, value);
            }
            None => {}
        }
    }
    let whole = |(name, path): (&str, &str)| {
        let url = urls.get(name)?;
        Some((path.trim_end_matches('/').to_owned(), (name.to_owned(), (*url).to_owned())))
    };
    paths.into_iter().filter_map(whole).collect()
}

/// A submodule's name may have slashes, and its repository has those of its own submodules
/// (gitrepository-layout(5), `modules`).
fn find_repositories(files: Files, folder: &Path, depth: usize, found: &mut Vec<PathBuf>) {
    let entries = files.list(folder).unwrap_or_default().into_iter();
    for path in entries.filter(|path| depth > 0 && path.is_dir() && !path.is_symlink()) {
        if path.join("HEAD").is_file() && path.join("objects").is_dir() {
            find_repositories(files, &path.join("modules"), depth - 1, found);
            found.push(path);
        } else {
            find_repositories(files, &path, depth - 1, found);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::read_described;

    #[test]
    fn descriptions_are_read() {
        let text = "submodule.a.b.path\nlib/x\0submodule.a.b.url\n../x.git\0\
                    submodule.half.path\nhalf\0submodule.slash.url\nhttps://h/y\0\
                    submodule.slash.path\nsub/\0other.thing\nz\0";
        let read = read_described(text);
        let pair = |name: &str, url: &str| (name.to_owned(), url.to_owned());
        assert_eq!(read.len(), 2, "{read:?}");
        assert_eq!(read["lib/x"], pair("a.b", "../x.git"));
        assert_eq!(read["sub"], pair("slash", "https://h/y"));
    }
}
