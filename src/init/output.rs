//! The files that `init` writes. None takes the place of another without keeping that.

use std::io;
use std::path::{Path, PathBuf};

use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::{self, container};

/// What becomes of a file that has the place of a new one.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Earlier {
    /// It stays, and the new one is refused.
    #[default]
    Stays,
    /// It gets `.old` after its name.
    MovesAside,
}

/// A file to be written.
pub(super) struct Output {
    pub path: PathBuf,
    pub text: String,
    pub mode: u32,
}

impl Output {
    /// A file that holds no secret.
    pub fn public(path: &Path, text: String) -> Output {
        Output { path: path.to_owned(), text, mode: 0o644 }
    }

    pub fn write(&self, earlier: Earlier) -> Result<(), Problem> {
        earlier.check(&self.path)?;
        self.replace().map_err(|cause| {
            let message = format!("cannot write {}: {cause}", self.path.display());
            Problem::setup(Cause::Config, message, "name another place with --config")
        })
    }

    fn replace(&self) -> io::Result<()> {
        let Output { path, text, mode } = self;
        Files::OWN.create_dirs(path.parent().unwrap_or(path))?;
        if exists(path) && Files::OWN.read(path, 1 << 20).ok().as_deref() != Some(text.as_bytes()) {
            Files::OWN.rename(path, &aside(path))?;
        }
        sys::disk::fs::replace(path, text.as_bytes())?;
        Files::OWN.set_mode(path, *mode)
    }
}

impl Earlier {
    /// Checks that a new file may have this place.
    pub(super) fn check(self, path: &Path) -> Result<(), Problem> {
        if self == Earlier::MovesAside || !exists(path) {
            return Ok(());
        }
        let message = format!("{} exists already, and is not overwritten", path.display());
        let resolution = match container::is_inside() {
            true => "edit it, or add --replace, which keeps it under another name",
            false => {
                "name a new file with --config, or add --replace, which keeps it under another name"
            }
        };
        Err(Problem::setup(Cause::Config, message, resolution))
    }
}

fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

/// The first of `NAME.old`, `NAME.old2` and so on that is free.
fn aside(path: &Path) -> PathBuf {
    let endings = [String::new()].into_iter().chain((2..).map(|number: u32| number.to_string()));
    let mut names = endings.map(|ending| PathBuf::from(format!("{}.old{ending}", path.display())));
    names.find(|name| !exists(name)).unwrap_or_default()
}
