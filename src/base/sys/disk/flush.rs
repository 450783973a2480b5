//! Writes chosen files to the disk, so that they outlast a power cut. Never flushes a whole file
//! system, which may be busy with a download.

#![expect(clippy::disallowed_methods, reason = "opens folders to flush them, and reads nothing")]

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{Advice, fadvise};
use rustix::io::Errno;

use super::beneath::Beneath;
use super::files::Files;

/// Waits until `paths` below `top` are on the disk, with the folders that lead to them. That covers
/// a link and a removal too, which are only names in a folder. Follows no link.
///
/// # Errors
/// Fails if the disk does.
pub fn paths(files: Files, top: &Path, paths: &[&Path]) -> io::Result<()> {
    let mut all: BTreeSet<&Path> = paths.iter().flat_map(|path| path.ancestors()).collect();
    all.remove(Path::new(""));
    files.work(|| {
        let mut tree = Beneath::at(top)?;
        // This advice starts the write-back and does not wait for it. The first flush then commits the
        // journal for all files, where each would need a commit of its own.
        for path in &all {
            if let Some(file) = open(&mut tree, top, path)? {
                let _ = fadvise(&file, 0, None, Advice::DontNeed);
            }
        }
        for path in all.into_iter().rev() {
            open(&mut tree, top, path)?.map_or(Ok(()), |file| flush(&file))?;
        }
        flush(&File::open(top.join("."))?)
    })
}

/// As [`paths`], for everything that is at or below `path` of `top`.
pub fn tree(files: Files, top: &Path, path: &Path) -> io::Result<()> {
    let found = files.work(|| below(&top.join(path), usize::MAX))?.unwrap_or_default();
    let inside: Vec<&Path> = found.iter().filter_map(|it| it.strip_prefix(top).ok()).collect();
    paths(files, top, &inside)
}

/// Lists the files and folders at and below `path`; `None` if there are more than `most`.
pub fn below(path: &Path, most: usize) -> io::Result<Option<Vec<PathBuf>>> {
    let (mut found, mut unread) = (Vec::new(), vec![path.to_path_buf()]);
    while let Some(path) = unread.pop() {
        let kind = path.symlink_metadata()?.file_type();
        if kind.is_dir() {
            for entry in fs::read_dir(&path)? {
                unread.push(entry?.path());
            }
        }
        found.extend((kind.is_dir() || kind.is_file()).then_some(path));
        if found.len() + unread.len() > most {
            return Ok(None);
        }
    }
    Ok(Some(found))
}

/// Opens a file or a folder; `None` if the path names neither, or is not this user's to read.
fn open(tree: &mut Beneath, top: &Path, path: &Path) -> io::Result<Option<File>> {
    if !top.join(path).symlink_metadata().is_ok_and(|meta| meta.is_file() || meta.is_dir()) {
        return Ok(None);
    }
    let is_gone =
        |errno| matches!(errno, Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::ACCESS);
    match tree.open(path) {
        Err(cause) if Errno::from_io_error(&cause).is_some_and(is_gone) => Ok(None),
        opened => opened.map(Some),
    }
}

fn flush(file: &File) -> io::Result<()> {
    match file.sync_all() {
        // Some network file systems cannot flush a folder.
        Err(cause) if cause.kind() == io::ErrorKind::InvalidInput => Ok(()),
        flushed => flushed,
    }
}
