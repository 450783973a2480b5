//! The set of tracked paths, including those in submodules. Changes nothing.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::git::handle::Git;
use crate::git::open::open;
use crate::git::submodules::{connected, gitmodules};
use crate::git::worktree::index;
use renew_base::problem::Problem;

/// The paths of the index as git printed them, sorted bytewise.
#[derive(Debug)]
pub struct Tracked {
    text: Vec<u8>,
    starts: Vec<usize>,
}

impl Tracked {
    pub fn read(text: Vec<u8>) -> Tracked {
        let starts = (0..text.len()).filter(|&at| at == 0 || text[at - 1] == 0).collect();
        Tracked { text, starts }
    }

    fn path(&self, start: usize) -> &[u8] {
        self.text[start..].split(|byte| *byte == 0).next().unwrap_or_default()
    }

    /// Returns true for a tracked path, and for a folder that contains one.
    pub fn has(&self, path: &Path) -> bool {
        let path = path.as_os_str().as_bytes();
        let folder = [path, b"/"].concat();
        self.first_from(path) == Some(path)
            || self.first_from(&folder).is_some_and(|next| next.starts_with(&folder))
    }

    /// The number of tracked paths in and below a folder.
    pub fn count_below(&self, folder: &Path) -> usize {
        let prefix = [folder.as_os_str().as_bytes(), b"/"].concat();
        let rest =
            &self.starts[self.starts.partition_point(|start| self.path(*start) < &*prefix)..];
        rest.partition_point(|start| self.path(*start).starts_with(&prefix))
    }

    /// Returns the first path that does not sort before `bound`.
    fn first_from(&self, bound: &[u8]) -> Option<&[u8]> {
        let position = self.starts.partition_point(|start| self.path(*start) < bound);
        self.starts.get(position).map(|start| self.path(*start))
    }
}

/// Lists the paths in the index, and in the indexes of followed submodules.
///
/// # Errors
/// When git cannot read the index.
pub fn list(git: &Git<'_>) -> Result<Tracked, Problem> {
    let mut text = git.check(&["ls-files", "-z"])?.stdout;
    let below = in_submodules(git)?;
    if !below.is_empty() {
        let own = text.split(|byte| *byte == 0).filter(|path| !path.is_empty());
        let below = below.iter().map(|path| path.as_os_str().as_bytes());
        let mut all: Vec<&[u8]> = own.chain(below).collect();
        all.sort();
        text = all.join(&0);
    }
    Ok(Tracked::read(text))
}

/// Lists the tracked paths of all followed submodules, relative to this tree.
fn in_submodules(git: &Git<'_>) -> Result<Vec<PathBuf>, Problem> {
    let mut tracked = Vec::new();
    for path in gitmodules::followed_paths(git) {
        tracked.extend(in_submodule(git, &path)?);
    }
    Ok(tracked)
}

pub(in crate::git) fn in_submodule(git: &Git<'_>, path: &OsStr) -> Result<Vec<PathBuf>, Problem> {
    let Some(module) = connected::open(git, path) else { return Ok(Vec::new()) };
    let own = index::read(&module, &|_| true)?.paths.into_keys().map(PathBuf::from);
    let all = own.chain(in_submodules(&module)?);
    Ok(all.map(|below| Path::new(path).join(below)).collect())
}

/// Lists the untracked files in a folder, ignored ones too. A folder of nothing else stands for its files.
pub fn untracked(git: &Git<'_>, folder: &str) -> Result<Vec<PathBuf>, Problem> {
    let folder = if folder.is_empty() { "." } else { folder };
    let text = git
        .check(&[
            "ls-files",
            "-z",
            "--others",
            "--directory",
            "--no-empty-directory",
            "--",
            folder,
        ])?
        .stdout;
    Ok(text
        .split(|byte| *byte == 0)
        .filter(|path| !path.is_empty())
        .map(|path| OsStr::from_bytes(path).into())
        .collect())
}

/// Lists the files that `git add --all` would leave in the index, and those of checked out submodules.
pub fn committable(git: &Git<'_>) -> Result<Vec<PathBuf>, Problem> {
    let args = ["ls-files", "-z", "-t", "--cached", "--others", "--exclude-standard"];
    let (text, mut files) = (git.check(&args)?.stdout, Vec::new());
    // A slash ends the name of a repository that is no submodule.
    for line in text.split(|byte| *byte == 0).filter(|it| !it.ends_with(b"/")) {
        let [status, _, name @ ..] = line else { continue };
        let file = Path::new(OsStr::from_bytes(name));
        // Git has just seen an untracked file, of which there may be very many.
        if *status == b'?' {
            files.push(file.to_owned());
            continue;
        }
        let place = git.top().join(file);
        match place.symlink_metadata() {
            Err(cause) if cause.kind() != std::io::ErrorKind::PermissionDenied => {}
            Ok(meta) if meta.is_dir() && place.join(".git").exists() => {
                let module = open(&place, git.deadline, git.exec)?;
                if module.top() == place {
                    files.extend(committable(&module)?.iter().map(|below| file.join(below)));
                }
            }
            Ok(_) | Err(_) => files.push(file.to_owned()),
        }
    }
    Ok(files)
}

/// Returns true if git is known to ignore a path, which need not exist.
pub fn is_ignored(git: &Git<'_>, path: &Path) -> bool {
    let path = format!("./{}", path.display());
    git.run(&["--no-literal-pathspecs", "check-ignore", "-q", "--", &path]).is_ok_and(|it| it.ok())
}

#[cfg(test)]
mod tests {
    use super::Tracked;

    #[test]
    fn tracked_paths_and_their_folders_are_known() {
        let tracked = Tracked::read(b"a-b\0a/x/1\0a/y\0a0\0b\0".to_vec());
        for (path, expected) in [
            ("a", true),
            ("a/x", true),
            ("a/x/1", true),
            ("a/y", true),
            ("a-b", true),
            ("b", true),
            ("a/z", false),
            ("c", false),
            ("a-", false),
            ("a0/x", false),
        ] {
            assert_eq!(tracked.has(path.as_ref()), expected, "{path}");
        }
        assert!(!Tracked::read(Vec::new()).has("a".as_ref()));
    }
}
