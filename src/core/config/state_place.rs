//! Finds the state directory of a configuration without `state_dir`. Changes nothing.
//!
//! The state of `/srv/stacks` belongs in `/var/lib/renew-HASH`, and `/srv/stacks/.renew` is a link
//! to it. But `.renew` is the state itself until that has moved, and where no place outside would last.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use renew_base::sys::disk::fs::{self, real};
use renew_base::sys::disk::path::{PATH_BYTES_MAX, normal};
use renew_base::sys::disk::trust::{self, Owners};
use renew_base::sys::sha256::sha256;
use renew_base::sys::{container, env};

/// The name of the link in `repo.dir`.
pub const LINK: &str = ".renew";

/// The file in which a state outside names its `repo.dir`. From then on no folder in the tree counts.
pub const TREE_FILE: &str = "tree";

/// The folder that has the states of root.
const OF_ROOT: &str = "/var/lib";
/// The folder in a home that has the states of its user (XDG Base Directory Specification).
const OF_USER: &str = ".local/state";
const PREFIX: &str = "renew-";

/// The places in which the state of one `repo.dir` may be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatePlace {
    /// `.renew` in `repo.dir`.
    pub link: PathBuf,
    /// The real path of `repo.dir`.
    pub tree: PathBuf,
    /// The place outside of the tree, for the user of this process.
    pub outside: PathBuf,
}

impl StatePlace {
    pub fn of(repo_dir: &Path) -> StatePlace {
        let tree = real(repo_dir);
        let hash = sha256(tree.to_string_lossy().as_bytes());
        let outside = own_folder().join(format!("{PREFIX}{hash:.8}"));
        StatePlace { link: repo_dir.join(LINK), tree, outside }
    }

    /// The state directory that is in force. That may be one which this user cannot use: a second
    /// state would know nothing of the pauses and failures in the first.
    pub fn current(&self) -> PathBuf {
        let is_claimed = self.outside.join(TREE_FILE).exists();
        if self.has_folder_in_tree() {
            // The engine makes such a folder for a mount, if the link is missing.
            let is_left_over = self.outside.is_dir() && !self.link.join("services").exists();
            let gives_way = is_left_over || is_claimed && !self.runs_from_tree();
            return if gives_way { &self.outside } else { &self.link }.clone();
        }
        if is_claimed {
            return self.outside.clone();
        }
        let found = self.linked().or_else(|| self.of_any_user());
        found.unwrap_or_else(|| {
            if self.may_go_outside() { &self.outside } else { &self.link }.clone()
        })
    }

    /// Returns true if `.renew` is a folder, and no link.
    pub fn has_folder_in_tree(&self) -> bool {
        self.link.symlink_metadata().is_ok_and(|meta| meta.is_dir())
    }

    /// Returns true if a state outside could be written, and would last as long as the tree.
    pub fn may_go_outside(&self) -> bool {
        let (there, tree) = (
            fs::existing(self.outside.parent().unwrap_or(&self.outside)),
            fs::existing(&self.tree),
        );
        !container::is_inside()
            && fs::is_writable(there)
            && (!fs::is_in_memory(there) || fs::is_in_memory(tree))
            && trust::check_before_making(there).is_ok()
    }

    /// Returns true if `state` has the name that follows from this tree, in whichever folder.
    pub fn is_named_after_tree(&self, state: &Path) -> bool {
        state.file_name() == self.outside.file_name()
    }

    /// Returns true if `.renew` is a link that leads nowhere, or to a `state` that has not made it. A state
    /// gets its [`TREE_FILE`] before the link.
    pub fn links_to_no_claimed_state(&self, state: &Path) -> bool {
        if !self.is_named_after_tree(state) || state.join(TREE_FILE).exists() {
            return false;
        }
        let Ok(target) = self.link.read_link() else { return false };
        let target = normal(&self.tree.join(target));
        target == state || !target.exists()
    }

    /// The state directory that the link stands for, if it stands for any.
    fn linked(&self) -> Option<PathBuf> {
        let target = normal(&self.tree.join(self.link.read_link().ok()?));
        let is_missing = target.metadata().is_err_and(|it| it.kind() == ErrorKind::NotFound);
        let is_of_renew =
            target.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PREFIX));
        if is_missing && is_of_renew {
            // A container sees only what it mounts.
            return container::is_inside().then_some(target);
        }
        if target == self.outside {
            return Some(target);
        }
        // Root refuses the path of such a link, wherever it leads.
        if trust::check(&self.link, Owners::Root).is_err() {
            return Some(self.link.clone());
        }
        if self.is_named_after_tree(&target) {
            return Some(target);
        }
        match tree_of(&target).filter(|_| is_of_renew) {
            // This tree is a copy of that one.
            Some(other) if other.exists() && real(&other) != self.tree => None,
            // The tree has moved.
            Some(_) => Some(target),
            // The owner has made the link.
            None => Some(self.link.clone()),
        }
    }

    /// Finds the state without the link, whoever runs renew for the tree and whatever `HOME` is.
    fn of_any_user(&self) -> Option<PathBuf> {
        let (name, owner) = (self.outside.file_name()?, self.tree.metadata().map(|it| it.uid()));
        let accounts = [env::effective_uid()].into_iter().chain(owner).filter_map(env::account);
        let mut places = vec![self.outside.clone(), Path::new(OF_ROOT).join(name)];
        places.extend(accounts.map(|account| account.home.join(OF_USER).join(name)));
        places.into_iter().find(|place| place.is_dir())
    }

    /// Returns true if an older package has started this binary from a slot in the tree. The trial
    /// of this version is then in that state.
    fn runs_from_tree(&self) -> bool {
        std::env::current_exe().is_ok_and(|own| own.starts_with(self.tree.join(LINK)))
    }
}

/// The `repo.dir` that a state outside names.
pub fn tree_of(state: &Path) -> Option<PathBuf> {
    let content = fs::read_bounded(&state.join(TREE_FILE), PATH_BYTES_MAX as u64).ok()?;
    Some(OsString::from_vec(content).into())
}

/// The folder for the states of this user. Cron may give no `HOME`, and sudo that of somebody else.
fn own_folder() -> PathBuf {
    let user = env::effective_uid();
    if user == 0 {
        return OF_ROOT.into();
    }
    let is_own =
        |home: &PathBuf| home.is_absolute() && home.metadata().is_ok_and(|it| it.uid() == user);
    let home = env::text("HOME").map(PathBuf::from).filter(is_own);
    let home = home.or_else(|| Some(env::account(user)?.home).filter(is_own));
    home.map_or_else(|| OF_ROOT.into(), |home| normal(&home).join(OF_USER))
}
