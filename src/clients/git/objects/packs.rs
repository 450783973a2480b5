//! Keeps the packs of a repository within bounds. Never drops an object.

use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use crate::git::handle::Git;
use crate::git::locks::{STALE_S, is_open};
use renew_base::sys::time::clock::{Clock, SystemClock};

/// The number of packs above which they are combined (git-config(1), `gc.autoPackLimit`).
const PACKS_MAX: usize = 50;

/// Combines the packs if there are many. Each fetch and each push adds one, and many slow git down.
/// Git before 2.32 lacks the option, and keeps its packs.
pub(in crate::git) fn combine(git: &Git<'_>) {
    let files = git.files().list(&folder(git)).unwrap_or_default();
    let packs = files.iter().filter(|path| path.extension() == Some("pack".as_ref()));
    let repack =
        ["repack", "-d", "-n", "-q", "--geometric=2", "--threads=1", "--window-memory=16m"];
    if packs.count() > PACKS_MAX
        && let Err(problem) = git.check(&repack)
    {
        log::debug!("{problem}");
    }
}

/// Removes the unfinished packs that no process has open: those written `since` that time, in seconds
/// since 1970, and those that are too old to belong to anybody's git.
pub(in crate::git) fn remove_unfinished(git: &Git<'_>, since: i64) {
    let stale_before = SystemClock::default().now().timestamp() - STALE_S;
    for path in git.files().list(&folder(git)).unwrap_or_default() {
        let name = path.file_name().unwrap_or_default().as_encoded_bytes();
        // git `pack-write.c` and `builtin/repack.c`.
        let is_unfinished = name.starts_with(b"tmp_") || name.starts_with(b".tmp-");
        let written = is_unfinished.then(|| path.symlink_metadata().ok()).flatten();
        // The times of files lag behind the clock.
        if written.is_some_and(|meta| meta.mtime() >= since - 1 || meta.mtime() < stale_before)
            && !is_open(&path)
            && git.files().remove(&path).is_ok()
        {
            log::debug!("removed the unfinished {}", path.display());
        }
    }
}

/// The folder into which this git writes packs.
pub(in crate::git) fn folder(git: &Git<'_>) -> PathBuf {
    let own = git.env.iter().rfind(|(name, _)| name == "GIT_OBJECT_DIRECTORY");
    own.map_or_else(|| git.common_dir().join("objects"), |(_, dir)| dir.clone()).join("pack")
}
