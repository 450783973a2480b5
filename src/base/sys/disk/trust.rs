//! Checks that root reads only files that root controls. A path is trusted if the file, every
//! folder above it and every link on the way belong to root and are not writable by others. Each is
//! checked through its open handle, so it cannot be swapped before use. For other users every path
//! is trusted.

use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Mode, OFlags, openat, readlinkat};
use rustix::io::Errno;

use crate::sys::disk::fs;
use crate::sys::{container, env};

const GROUP_OR_OTHERS_WRITE: u32 = 0o022;
const OTHERS_WRITE: u32 = 0o002;
const STICKY: u32 = 0o1000;

/// The kernel follows no more links in one path (path_resolution(7)).
const LINKS_MAX: u32 = 40;

/// Gives a handle without opening the file or following a link (open(2), `O_PATH`).
const HANDLE: OFlags = OFlags::PATH.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

/// The users who may own the parts of a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owners {
    /// Root alone.
    Root,
    /// Root and the user with this id.
    RootAnd(u32),
    /// Root and the user with this id, who may share their own folders with a group: for the way to
    /// a working tree in which everything is done as that user.
    TreeOf(u32),
}

/// The reason why a path is not trusted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Distrust {
    /// The flaw, worded to follow the path in a sentence.
    pub why: String,
    /// The command that fixes it, if there is one.
    pub fix: Option<String>,
}

impl Distrust {
    /// Returns advice for the operator.
    pub fn way_out(&self) -> String {
        match &self.fix {
            Some(command) => format!("run `{command}`"),
            None => "keep it where nobody but root can write, such as in /srv or /etc".to_owned(),
        }
    }
}

/// The reason why a file was not read.
#[derive(Debug)]
pub enum ReadError {
    /// Somebody else could have written it.
    Distrusted(Distrust),
    /// It is missing, too large, not a regular file, or unreadable.
    Io(io::Error),
}

impl From<io::Error> for ReadError {
    fn from(cause: io::Error) -> ReadError {
        ReadError::Io(cause)
    }
}

impl From<ReadError> for io::Error {
    fn from(error: ReadError) -> io::Error {
        match error {
            ReadError::Distrusted(distrust) => {
                io::Error::other(format!("it {}; {}", distrust.why, distrust.way_out()))
            }
            ReadError::Io(cause) => cause,
        }
    }
}

impl From<ReadError> for Distrust {
    fn from(error: ReadError) -> Distrust {
        match error {
            ReadError::Distrusted(distrust) => distrust,
            ReadError::Io(cause) => {
                Distrust { why: format!("cannot be looked at: {cause}"), fix: None }
            }
        }
    }
}

/// Reads a regular file of at most `limit` bytes, through the same handle that was checked.
///
/// # Errors
/// See [`ReadError`].
pub fn read(path: &Path, owners: Owners, limit: u64) -> Result<Vec<u8>, ReadError> {
    if env::effective_uid() != 0 {
        return Ok(fs::read_bounded(path, limit)?);
    }
    let walk = Walk::along(path, owners)?;
    if let Some(cause) = walk.missing {
        return Err(ReadError::Io(cause.into()));
    }
    walk.check_end().map_err(ReadError::Distrusted)?;
    Ok(fs::read_handle(&walk.handle, path, limit)?)
}

/// Checks that nobody else can change a file or folder, replace it, or make it where there is none.
///
/// # Errors
/// Fails with the flaw, and the command that fixes it.
pub fn check(path: &Path, owners: Owners) -> Result<(), Distrust> {
    if env::effective_uid() != 0 {
        return Ok(());
    }
    Walk::along(path, owners)?.check_end()
}

/// As [`check`] for root alone, of `part` in a folder that has passed it, and of what lies up to
/// `levels` below that.
///
/// # Errors
/// As [`check`].
pub fn check_below(trusted: &Path, part: &Path, levels: u32) -> Result<(), Distrust> {
    let path = trusted.join(part);
    let mut steps = path.ancestors().take(part.iter().count());
    if !steps.all(|step| step.symlink_metadata().is_ok_and(|meta| is_closed(&meta))) {
        check(&path, Owners::Root)?;
    }
    let mut open = vec![(path, levels)];
    while let Some((folder, levels)) = open.pop() {
        if levels == 0 {
            continue;
        }
        for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
            // Nobody else can swap an entry of a trusted folder, so one stat is enough. A link has
            // all mode bits set, and so gets the full check.
            let Ok(meta) = entry.metadata() else { continue };
            if !is_closed(&meta) {
                check(&entry.path(), Owners::Root).map_err(|distrust| Distrust {
                    why: format!("holds {}, which {}", entry.path().display(), distrust.why),
                    ..distrust
                })?;
            }
            if meta.is_dir() {
                open.push((entry.path(), levels - 1));
            }
        }
    }
    Ok(())
}

/// Returns true for a folder, not a link, that only root can write. That says as much as [`check`]
/// if its parent has passed it.
pub fn is_closed_folder(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|meta| meta.is_dir() && is_closed(&meta))
}

fn is_closed(meta: &Metadata) -> bool {
    meta.uid() == 0 && meta.mode() & GROUP_OR_OTHERS_WRITE == 0
}

/// Returns true if only its owner can enter this folder, or one above it.
pub fn is_private(dir: &Path) -> bool {
    fs::real(dir)
        .ancestors()
        .any(|above| above.metadata().is_ok_and(|meta| meta.mode() & 0o011 == 0))
}

/// As [`check`], for a folder that root is about to make. It may be missing from a sticky folder
/// such as `/tmp`, where somebody else could be faster: check again once it is made.
///
/// # Errors
/// As [`check`].
pub fn check_before_making(dir: &Path) -> Result<(), Distrust> {
    if env::effective_uid() != 0 {
        return Ok(());
    }
    let walk = Walk::along(dir, Owners::Root)?;
    if walk.missing.is_some() { Ok(()) } else { walk.check_end() }
}

/// The home directory of renew's user. `HOME` counts only if it passes [`check`]: sudo may have
/// kept somebody else's.
pub fn home() -> PathBuf {
    match env::var("HOME").map(PathBuf::from) {
        Some(from_env) if check(&from_env, Owners::Root).is_ok() => from_env,
        _ => env::account(env::effective_uid()).map_or_else(|| "/".into(), |account| account.home),
    }
}

/// The folder for temporary files: `TMPDIR`, unless somebody else could replace what root makes
/// there.
pub fn temp_dir() -> PathBuf {
    let from_env = std::env::temp_dir();
    let is_trusted = env::effective_uid() != 0 || Walk::along(&from_env, Owners::Root).is_ok();
    if is_trusted { from_env } else { PathBuf::from("/tmp") }
}

/// A walk along a path, one handle after the other, as far as the path exists.
struct Walk {
    whole: PathBuf,
    owners: Owners,
    /// The last part that exists: its path without links, its handle, and what fstat(2) says of it.
    at: PathBuf,
    handle: File,
    meta: Metadata,
    /// The error at the first missing part, if there is one.
    missing: Option<Errno>,
}

impl Walk {
    /// Walks a path and checks every step. A sticky folder may be writable by others, because they
    /// cannot replace our entries in it.
    fn along(path: &Path, owners: Owners) -> Result<Walk, ReadError> {
        let whole = std::path::absolute(path)?;
        // The parts that are still to come after `/`, the next one last.
        let mut ahead = parts(&whole);
        ahead.pop();
        let handle =
            File::from(rustix::fs::open("/", HANDLE, Mode::empty()).map_err(io::Error::from)?);
        let meta = handle.metadata()?;
        let mut walk = Walk { whole, owners, at: PathBuf::from("/"), handle, meta, missing: None };
        walk.check_step(&walk.meta, &walk.at).map_err(ReadError::Distrusted)?;
        let mut links = 0;
        while let Some(part) = ahead.pop() {
            let handle = match open_part(&walk.handle, &part) {
                Ok(handle) => handle,
                Err(cause @ (Errno::NOENT | Errno::NOTDIR)) => {
                    return Ok(Walk { missing: Some(cause), ..walk });
                }
                Err(cause) => return Err(ReadError::Io(cause.into())),
            };
            let meta = handle.metadata()?;
            let at = match part == ".." {
                true => walk.at.parent().unwrap_or(&walk.at).to_path_buf(),
                false => walk.at.join(&part),
            };
            // A container sees the folders above a mount only if another mount happens to bring them.
            if let Err(distrust) = walk.check_step(&meta, &at)
                && !container::has_mount_between(&at, &walk.whole)
            {
                return Err(ReadError::Distrusted(distrust));
            }
            if !meta.is_symlink() {
                walk = Walk { at, handle, meta, ..walk };
                continue;
            }
            links += 1;
            if links > LINKS_MAX {
                return Err(ReadError::Io(Errno::LOOP.into()));
            }
            let target = readlinkat(&handle, "", Vec::new()).map_err(io::Error::from)?;
            ahead.extend(parts(Path::new(OsStr::from_bytes(target.as_bytes()))));
        }
        Ok(walk)
    }

    fn check_step(&self, meta: &Metadata, at: &Path) -> Result<(), Distrust> {
        let also = match self.owners {
            Owners::Root => 0,
            Owners::RootAnd(uid) | Owners::TreeOf(uid) => uid,
        };
        if meta.uid() != 0 && meta.uid() != also {
            // A folder above may be somebody's home, which nobody should be told to take.
            let fix = (at == self.whole).then(|| format!("chown -h root {}", at.display()));
            return Err(self.distrust(at, &format!("belongs to user {}", meta.uid()), fix));
        }
        let is_sticky = meta.is_dir() && meta.mode() & STICKY != 0;
        if meta.is_symlink() || is_sticky { Ok(()) } else { self.check_mode(meta, at) }
    }

    /// The last part must be closed even if it is sticky: else anybody could add to it.
    fn check_end(&self) -> Result<(), Distrust> {
        // Only a sticky folder fails here, and nobody should be told to close `/tmp`.
        self.check_mode(&self.meta, &self.at).map_err(|distrust| Distrust { fix: None, ..distrust })
    }

    fn check_mode(&self, meta: &Metadata, at: &Path) -> Result<(), Distrust> {
        let is_theirs = self.owners == Owners::TreeOf(meta.uid());
        let forbidden = if is_theirs { OTHERS_WRITE } else { GROUP_OR_OTHERS_WRITE };
        // Writing to /dev/null changes nothing that is read from it.
        if meta.mode() & forbidden == 0 || at == Path::new("/dev/null") {
            return Ok(());
        }
        let fix = format!("chmod go-w {}", at.display());
        Err(self.distrust(at, "can be written by its group or by others", Some(fix)))
    }

    fn distrust(&self, at: &Path, flaw: &str, fix: Option<String>) -> Distrust {
        let why = match at == self.whole {
            true => format!("{flaw}, and renew runs as root"),
            false => {
                format!("is reached by {}, which {flaw}, and renew runs as root", at.display())
            }
        };
        Distrust { why, fix }
    }
}

/// Opens one name in a folder. It is asked for as a folder first, because only that sets off an
/// automount.
fn open_part(folder: &File, name: &OsStr) -> Result<File, Errno> {
    let handle = match openat(folder, name, HANDLE | OFlags::DIRECTORY, Mode::empty()) {
        Err(Errno::NOTDIR) => openat(folder, name, HANDLE, Mode::empty()),
        outcome => outcome,
    };
    handle.map(File::from)
}

/// The names in a path, the last one first.
fn parts(path: &Path) -> Vec<OsString> {
    let names = path.components().rev().filter(|part| *part != Component::CurDir);
    names.map(|part| part.as_os_str().to_owned()).collect()
}

#[cfg(test)]
mod tests;
