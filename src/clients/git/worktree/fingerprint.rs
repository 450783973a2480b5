//! A hash of the metadata of everything that `git status` compares. While it stays the same, so
//! does git's answer: every write moves the change time of a file, which no program can set. Reads
//! no content.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use crate::git::handle::Git;
use crate::git::objects::Commit;
use renew_base::sys::sha256::sha256;

/// Two writes that are this far apart leave different change times: twice the longest tick of the
/// kernel's clock (time(7), `HZ` = 100).
pub const RESOLUTION: Duration = Duration::from_millis(20);

/// An index of about two thousand files. With more, starting git is the smaller part of the work.
const INDEX_BYTES_MAX: u64 = 200_000;

/// Lists the tracked files, and their folders with a final slash. Returns `None` for a tree that is
/// left to git: a large one, one with submodules, and one on a file system with coarse times.
pub fn paths(git: &Git<'_>) -> Option<Vec<String>> {
    let index = git.git_dir.join("index").metadata().ok()?;
    let is_coarse = index.ctime_nsec() == 0 || git.top.metadata().ok()?.ctime_nsec() == 0;
    if is_coarse || index.len() > INDEX_BYTES_MAX || git.top.join(".gitmodules").exists() {
        return None;
    }
    let text = String::from_utf8(git.check(&["ls-files", "-z"]).ok()?.stdout).ok()?;
    let mut paths = BTreeSet::new();
    for path in text.split_terminator('\0') {
        paths.insert(path);
        paths.extend(path.match_indices('/').map(|(slash, _)| &path[..=slash]));
    }
    Some(paths.into_iter().map(str::to_owned).collect())
}

/// Hashes the metadata of `paths`, the index, the two branches, git's settings and the files that
/// may hold `head`.
pub fn take(git: &Git<'_>, remote: &str, branch: &str, head: &Commit, paths: &[String]) -> String {
    let mut bytes = format!("{}\0{remote}\0{branch}\0", git.top.display()).into_bytes();
    let own = own_files(git, remote, branch, head).into_iter().map(|path| (path.metadata(), false));
    let tracked = paths.iter().map(|path| {
        (git.top.join(path.trim_end_matches('/')).symlink_metadata(), path.ends_with('/'))
    });
    for (meta, is_folder) in own.chain(tracked) {
        let fields = match meta {
            Err(_) => [0; 5],
            // Untracked files change the times of a folder.
            Ok(meta) if is_folder => [meta.mode().into(), meta.ino(), 0, 0, 0],
            Ok(meta) => {
                let [seconds, nanos] = [meta.ctime(), meta.ctime_nsec()].map(i64::cast_unsigned);
                [meta.mode().into(), meta.ino(), meta.len(), seconds, nanos]
            }
        };
        bytes.extend(fields.into_iter().flat_map(u64::to_le_bytes));
    }
    sha256(&bytes)
}

/// The files of git that its answer depends on (gitrepository-layout(5)).
fn own_files(git: &Git<'_>, remote: &str, branch: &str, head: &Commit) -> Vec<PathBuf> {
    const REFTABLE: &str = "reftable/tables.list";
    let (common, mut files) = (git.common_dir(), git.config_files().to_vec());
    files.extend(["HEAD", "index", REFTABLE].map(|name| git.git_dir.join(name)));
    let (local, upstream) =
        (format!("refs/heads/{branch}"), format!("refs/remotes/{remote}/{branch}"));
    let shared = ["packed-refs", REFTABLE, "info/attributes", &local, &upstream];
    files.extend(shared.map(|name| common.join(name)));
    // Damage to these objects is repaired at once, and not only when the next commit needs them.
    for (folder, name) in [&head.id, &head.tree].iter().filter_map(|id| id.split_at_checked(2)) {
        files.push(common.join("objects").join(folder).join(name));
    }
    files.extend(git.files().list(&common.join("objects/pack")).unwrap_or_default());
    files
}
