//! Writes files below one folder and never outside of it, whatever the paths are: every folder on
//! the way is opened by its handle, and no link is followed.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{AtFlags, Mode, OFlags, mkdirat, open, openat, readlinkat, symlinkat, unlinkat};

/// Opens a folder, and nothing else. `openat2` with `RESOLVE_BENEATH` would do the same for a whole
/// path at once; step by step it holds on every kernel and under every seccomp profile.
const OPEN_FOLDER: OFlags =
    OFlags::DIRECTORY.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC).union(OFlags::RDONLY);

/// A folder that is written into.
#[derive(Debug)]
pub struct Beneath {
    root: OwnedFd,
    /// Most files lie beside the previous one.
    cached_parent: Option<(PathBuf, OwnedFd)>,
}

impl Beneath {
    /// Makes a folder, mode 0700, unless it is there.
    ///
    /// # Errors
    /// Any failure of mkdir(2) or open(2).
    pub fn create(path: &Path) -> io::Result<Beneath> {
        match rustix::fs::mkdir(path, Mode::RWXU) {
            Ok(()) | Err(rustix::io::Errno::EXIST) => {}
            Err(cause) => return Err(cause.into()),
        }
        Beneath::at(path)
    }

    /// Opens a folder that is there.
    pub fn at(path: &Path) -> io::Result<Beneath> {
        Ok(Beneath { root: open(path, OPEN_FOLDER, Mode::empty())?, cached_parent: None })
    }

    /// Makes a folder in a folder that is there.
    ///
    /// # Errors
    /// Fails if the path has `..`, is absolute or leads through a link, or if mkdir(2) fails.
    pub fn folder(&mut self, path: &Path) -> io::Result<()> {
        let (above, name) = self.above(path)?;
        Ok(mkdirat(above, name, Mode::RWXU)?)
    }

    /// Writes a new file that only its owner may read, or run too.
    ///
    /// # Errors
    /// As [`Beneath::folder`]; also when there is anything of that name.
    pub fn file(&mut self, path: &Path, is_program: bool, content: &[u8]) -> io::Result<()> {
        let (above, name) = self.above(path)?;
        let mode = if is_program { Mode::RWXU } else { Mode::RUSR | Mode::WUSR };
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW;
        File::from(openat(above, name, flags | OFlags::CLOEXEC, mode)?).write_all(content)
    }

    /// Writes a new file that everybody may read.
    ///
    /// # Errors
    /// As [`Beneath::file`].
    pub fn plain_file(&mut self, path: &Path, content: &[u8]) -> io::Result<()> {
        let (above, name) = self.above(path)?;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW;
        let mode = Mode::RUSR | Mode::WUSR | Mode::RGRP | Mode::ROTH;
        File::from(openat(above, name, flags | OFlags::CLOEXEC, mode)?).write_all(content)
    }

    /// Opens what is at a path for reading, unless it is a link. Waits for no FIFO. The empty path is
    /// the folder itself.
    pub fn open(&mut self, path: &Path) -> io::Result<File> {
        if path.as_os_str().is_empty() {
            return self.root.try_clone().map(File::from);
        }
        let (above, name) = self.above(path)?;
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY;
        Ok(openat(above, name, flags | OFlags::CLOEXEC, Mode::empty())?.into())
    }

    /// Opens a folder, and nothing else. The empty path is the folder itself.
    pub(super) fn open_folder(&mut self, path: &Path) -> io::Result<OwnedFd> {
        if path.as_os_str().is_empty() {
            return self.root.try_clone();
        }
        let (above, name) = self.above(path)?;
        Ok(openat(above, name, OPEN_FOLDER, Mode::empty())?)
    }

    /// Opens a regular file for reading. Anything else counts as not found and is not opened, since
    /// opening a device can have an effect.
    pub(super) fn open_regular(&mut self, path: &Path) -> io::Result<File> {
        let (above, name) = self.above(path)?;
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let handle = File::from(openat(above, name, flags, Mode::empty())?);
        if !handle.metadata()?.is_file() {
            return Err(io::ErrorKind::NotFound.into());
        }
        // This opens the very file that was checked, whatever has its name by now (proc_pid_fd(5)).
        let same_file = format!("/proc/self/fd/{}", handle.as_raw_fd());
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        // The file exists, so no error may say that it is not found.
        open(same_file, flags, Mode::empty()).map(File::from).map_err(io::Error::other)
    }

    /// Reads the target of a link. Anything else counts as not found.
    pub fn read_link(&mut self, path: &Path) -> io::Result<PathBuf> {
        let (above, name) = self.above(path)?;
        match readlinkat(above, name, Vec::new()) {
            Err(rustix::io::Errno::INVAL) => Err(io::ErrorKind::NotFound.into()),
            target => Ok(OsStr::from_bytes(target?.as_bytes()).into()),
        }
    }

    /// Removes a file or a link.
    ///
    /// # Errors
    /// As [`Beneath::folder`], or any failure of unlink(2).
    pub fn remove(&mut self, path: &Path) -> io::Result<()> {
        let (above, name) = self.above(path)?;
        Ok(unlinkat(above, name, AtFlags::empty())?)
    }

    /// Makes a link. Nothing here follows it.
    ///
    /// # Errors
    /// As [`Beneath::file`].
    pub fn link(&mut self, path: &Path, target: &Path) -> io::Result<()> {
        let (above, name) = self.above(path)?;
        Ok(symlinkat(target, above, name)?)
    }

    /// Returns the handle of a path's parent folder, and the file name.
    fn above<'p>(&mut self, path: &'p Path) -> io::Result<(&OwnedFd, &'p OsStr)> {
        let odd = || io::Error::other(format!("{} is not a path below a folder", path.display()));
        let is_plain = path.components().all(|part| matches!(part, Component::Normal(_)));
        let (Some(name), Some(above), true) = (path.file_name(), path.parent(), is_plain) else {
            return Err(odd());
        };
        if above.as_os_str().is_empty() {
            return Ok((&self.root, name));
        }
        if self.cached_parent.as_ref().is_none_or(|(parent, _)| parent != above) {
            let mut folder: Option<OwnedFd> = None;
            for part in above {
                let from = folder.as_ref().unwrap_or(&self.root);
                folder = Some(openat(from, part, OPEN_FOLDER, Mode::empty())?);
            }
            self.cached_parent = folder.map(|folder| (above.to_path_buf(), folder));
        }
        let (_, folder) = self.cached_parent.as_ref().ok_or_else(odd)?;
        Ok((folder, name))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;
    use std::path::Path;

    use super::Beneath;

    #[test]
    fn nothing_is_written_outside() {
        let dir = tempfile::tempdir().unwrap();
        let (root, victim) = (dir.path().join("root"), dir.path().join("victim"));
        fs::create_dir(&victim).unwrap();
        fs::write(victim.join("file"), "mine").unwrap();
        let mut beneath = Beneath::create(&root).unwrap();
        beneath.folder(Path::new("a")).unwrap();
        beneath.file(Path::new("a/run"), true, b"#!/bin/sh\n").unwrap();
        beneath.file(Path::new("a/text"), false, b"text").unwrap();
        beneath.link(Path::new("out"), &victim).unwrap();
        beneath.link(Path::new("a/file"), &victim.join("file")).unwrap();
        let absolute = victim.join("new");
        let evil = ["../victim/new", "a/../../victim/new", ".", "..", "", "out/new", "out/file"];
        let evil = evil.map(Path::new).into_iter().chain([absolute.as_path(), Path::new("a/file")]);
        for path in evil {
            assert!(beneath.file(path, false, b"evil").is_err(), "{path:?}");
            assert!(beneath.folder(path).is_err(), "{path:?}");
            assert!(beneath.link(path, Path::new("x")).is_err(), "{path:?}");
        }
        // Also when a folder gives way to a link in between.
        fs::rename(root.join("a"), root.join("b")).unwrap();
        std::os::unix::fs::symlink(&victim, root.join("a")).unwrap();
        let _ = beneath.file(Path::new("a/late"), false, b"evil");
        let mut left: Vec<_> = fs::read_dir(&victim).unwrap().map(|e| e.unwrap().path()).collect();
        assert_eq!(left.pop(), Some(victim.join("file")));
        assert_eq!(
            (left.len(), fs::read_to_string(victim.join("file")).unwrap()),
            (0, "mine".into())
        );
        let mode = |path: &str| fs::metadata(root.join(path)).unwrap().permissions().mode() & 0o777;
        assert_eq!([mode("b/run"), mode("b/text"), mode("b")], [0o700, 0o600, 0o700]);
    }
}
