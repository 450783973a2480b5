//! What a checkout of ours left that was cut off, by a kill or on a full disk: files that are half
//! written, and an index that does not know what became of the others. Touches nobody else's files.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::differences::RawLine;
use super::objects::{SUBMODULE, enter};
use super::{Blob, Commit, Git, is_id};
use crate::problem::Problem;
use crate::sys::child_record::ChildRecord;
use crate::sys::fs::read_bounded;

/// Larger ones are left to a person: both sides are held in memory.
const BYTES_MAX: u64 = 64 << 20;

impl Git<'_> {
    /// Beside the record of the git at work: since when a checkout is not known to have ended well.
    fn torn(&self) -> Option<PathBuf> {
        let inside = self.submodules.as_ref().map_or("", |how| &how.inside);
        let name = format!("checkout{}~", inside.replace('/', "-"));
        self.record.as_ref().map(|record| record.with_file_name(name))
    }

    /// A checkout of paths of this commit is about to begin. What an earlier one left is still told by
    /// the time of that one.
    pub(super) fn checkout_begins(&self, target: &Commit) {
        if let Some(torn) = self.torn().filter(|torn| !torn.exists()) {
            ChildRecord::note(&torn, target.id.as_bytes());
        }
    }

    /// Whether a checkout was cut off, and nobody has looked after what it left.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        let is_torn = |git: &Git<'_>| git.torn().is_some_and(|torn| torn.exists());
        is_torn(self) || self.connected_modules().iter().any(Git::is_cut_off)
    }

    /// Looks after what a checkout left that was cut off. Git writes the index last: it learns here what
    /// the checkout had done. Half a file goes, and comes again as one that is missing. Else what the next
    /// target does not have would stay for ever, as nobody's file or as an entry without one. The caller
    /// holds `renew.lock`, and has ended that git.
    ///
    /// # Errors
    /// When git fails.
    pub fn take_up_checkout(&self) -> Result<(), Problem> {
        self.connected_modules().iter().try_for_each(Git::take_up_checkout)?;
        let Some(torn) = self.torn() else { return Ok(()) };
        let Ok(text) = read_bounded(&torn, 1024) else { return Ok(()) };
        let target = String::from_utf8_lossy(&text).into_owned();
        // An earlier version did not write down which commit it was.
        if !is_id(&target) {
            return Ok(());
        }
        let nothing = "0".repeat(target.len());
        let lines = self.raw_diff(&["--cached", &target])?;
        let comes = self.as_expected(&lines, |line| line.old.as_ref())?;
        let stays = self.as_expected(&lines, |line| Some(&line.new))?;
        let mut feed = Vec::new();
        for line in &lines {
            let name = line.name.as_os_str();
            let (mode, oid) = match &line.old {
                None if self.top.join(name).symlink_metadata().is_err() => ("0", &nothing),
                Some(to) if comes.contains(name) => (&*to.mode, &to.oid),
                Some(to) if !stays.contains(name) && self.is_torn(Path::new(name), to) => {
                    let _ = self.files().beneath(&self.top, |tree| tree.remove(name.as_ref()));
                    continue;
                }
                // It was not reached, or is somebody else's.
                Some(_) | None => continue,
            };
            enter(&mut feed, (mode, oid), name);
        }
        if !feed.is_empty() {
            self.check_fed(&["update-index", "-z", "--index-info"], Some(feed))?;
        }
        self.checkout_is_whole();
        Ok(())
    }

    /// The paths whose file or link is what one side of a comparison says.
    fn as_expected<'l>(
        &self,
        lines: &'l [RawLine],
        side: impl Fn(&'l RawLine) -> Option<&'l Blob>,
    ) -> Result<BTreeSet<&'l OsStr>, Problem> {
        let files = lines.iter().filter_map(|line| Some((line.name.as_os_str(), side(line)?)));
        let files: Vec<(&OsStr, &Blob)> =
            files.filter(|(_, blob)| blob.mode != SUBMODULE).collect();
        let disk = self.disk_oids(&files)?;
        let same = |(name, blob): &(&OsStr, &Blob)| {
            disk.get(name).is_some_and(|file| file.oid == blob.oid)
        };
        Ok(files.into_iter().filter(same).map(|(name, _)| name).collect())
    }

    /// There is nothing half written any more.
    pub(super) fn checkout_is_whole(&self) {
        if let Some(torn) = self.torn().filter(|torn| torn.exists()) {
            ChildRecord::clear(&torn);
        }
    }

    /// Whether an untracked file is what such a checkout left: made since it began, and nothing but
    /// the beginning of what comes.
    pub(super) fn is_torn(&self, name: &Path, to: &Blob) -> bool {
        let Some(since) = self.torn().and_then(|torn| ChildRecord::made_at(&torn)) else {
            return false;
        };
        let path = self.top.join(name);
        let made_since = |meta: fs::Metadata| meta.mtime() >= since.saturating_sub(1);
        if !path.symlink_metadata().is_ok_and(made_since) {
            return false;
        }
        let mut as_path = OsString::from("--path=");
        as_path.push(name);
        let args = ["cat-file".into(), "--filters".into(), as_path, OsString::from(&to.oid)];
        match (self.files().read(&path, BYTES_MAX), self.check(&args)) {
            (Ok(there), Ok(comes)) => comes.stdout.starts_with(&there),
            (Err(_), _) | (_, Err(_)) => false,
        }
    }
}
