//! Mirrors the folders above the working tree with links, so that a relative path out of the export
//! (the private copy of a commit) ends at the same file as it does from the working tree.
//!
//! For a tree at `/srv/stacks`, the export lies at `srv/stacks` in a temporary folder, the mirror.
//! Every other entry of `/` and `/srv` is a link to the host's own, so `../secrets/app.env` is
//! found. The mirror's prefix is removed again from compose's output. This module reads no file
//! content.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::{fs, io};

use serde_json::Value;

use renew_base::sys::disk::files::Files;
use renew_base::sys::threads::mutex::locked;

/// A private folder that stands for the root of the file system.
#[derive(Debug)]
pub struct Surroundings {
    mirror_root: PathBuf,
    /// The paths of the host that were relinked, each with its real path.
    aliases: Mutex<BTreeMap<PathBuf, PathBuf>>,
}

impl Surroundings {
    /// Creates the ancestors of `top` in `mirror_root`, with links to their other entries. A folder
    /// that cannot be listed gets no links; compose then reports the missing file.
    ///
    /// # Errors
    /// The errors of mkdir(2) and symlink(2).
    pub fn make(mirror_root: &Path, top: &Path) -> io::Result<Surroundings> {
        let surroundings =
            Surroundings { mirror_root: mirror_root.to_path_buf(), aliases: Mutex::default() };
        let place = surroundings.place(top);
        if let Some(above) = place.parent() {
            Files::OWN.create_dirs(above)?;
        }
        let mut below: Option<&OsStr> = top.file_name();
        for folder in top.ancestors().skip(1) {
            surroundings.link_entries(folder, below)?;
            below = folder.file_name();
        }
        Ok(surroundings)
    }

    fn link_entries(&self, folder: &Path, except: Option<&OsStr>) -> io::Result<()> {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            if except != Some(entry.file_name().as_os_str()) {
                Files::OWN.link(&entry.path(), &self.place(&entry.path()))?;
            }
        }
        Ok(())
    }

    /// Repeats in the mirror a link of the host that leads from `alias` to `real`, such as
    /// `/opt/stacks -> /srv/stacks`. The mirrored alias then leads into the export, and not to the
    /// working tree. `alias` must be a normal path outside the working tree. Returns false if the
    /// alias was relinked before.
    ///
    /// # Errors
    /// The errors of unlink(2), mkdir(2) and symlink(2).
    pub fn relink(&self, alias: &Path, real: &Path) -> io::Result<bool> {
        let mut aliases = locked(&self.aliases);
        if aliases.keys().any(|known| alias.starts_with(known)) {
            return Ok(false);
        }
        // Links become folders from the top down, so that nothing is written through a link.
        let ancestors: Vec<&Path> = alias.ancestors().collect();
        for path in ancestors.into_iter().rev() {
            let place = self.place(path);
            if place.is_symlink() {
                Files::OWN.remove(&place)?;
            }
            if path == alias {
                Files::OWN.link(&self.place(real), &place)?;
            } else if !place.exists() {
                Files::OWN.create_dirs(&place)?;
                self.link_entries(path, None)?;
            }
        }
        aliases.insert(alias.to_path_buf(), real.to_path_buf());
        Ok(true)
    }

    /// Replaces a relinked alias at the start of a path, of the host or of the mirror.
    pub fn without_alias(&self, path: &Path) -> PathBuf {
        for (alias, real) in locked(&self.aliases).iter() {
            for (alias, real) in [(alias, real), (&self.place(alias), &self.place(real))] {
                if let Ok(rest) = path.strip_prefix(alias) {
                    return real.components().chain(rest.components()).collect();
                }
            }
        }
        path.to_path_buf()
    }

    /// The path in the mirror that corresponds to an absolute path of the host.
    pub fn place(&self, path: &Path) -> PathBuf {
        self.mirror_root.join(path.strip_prefix("/").unwrap_or(path))
    }

    /// Like [`Surroundings::place`], but keeps the spelling, so that [`Surroundings::to_host`]
    /// restores it exactly.
    pub fn place_text(&self, absolute: &str) -> String {
        format!("{}{absolute}", self.mirror_root.display())
    }

    /// The reverse of [`Surroundings::place`]. A path of the host stays as it is.
    pub fn to_host_path(&self, path: &Path) -> PathBuf {
        Path::new("/").join(path.strip_prefix(&self.mirror_root).unwrap_or(path))
    }

    /// Replaces the paths of the mirror in `text` with those of the host.
    pub fn to_host(&self, text: &str) -> String {
        strip_folder(text, &self.mirror_root.to_string_lossy())
    }

    /// Like [`Surroundings::to_host`], for the JSON of a model, in which compose doubles each `$`.
    pub fn to_host_in_model(&self, json: &str) -> String {
        let quoted = Value::from(self.mirror_root.to_string_lossy().replace('$', "$$")).to_string();
        strip_folder(json, quoted.trim_matches('"'))
    }
}

/// Removes the prefix `mirror_root` from the paths in `text`. The folder itself becomes `/`.
fn strip_folder(text: &str, mirror_root: &str) -> String {
    text.replace(&format!("{mirror_root}/"), "/").replace(mirror_root, "/")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::Surroundings;
    use renew_base::sys::disk::fs::real;

    #[test]
    fn paths_above_the_repository_lead_where_they_lead_from_it() {
        let dir = tempfile::tempdir().unwrap();
        let host = real(dir.path());
        let (top, mirror_root) = (host.join("a/b/repo"), host.join("$pace"));
        for folder in [&top, &mirror_root, &host.join("a/b/beside"), &host.join("outside")] {
            fs::create_dir_all(folder).unwrap();
        }
        fs::write(host.join("outside/app.env"), "A=1").unwrap();
        fs::write(host.join("a/b/beside/x"), "2").unwrap();
        let surroundings = Surroundings::make(&mirror_root, &top).unwrap();
        let copy = surroundings.place(&top);
        assert!(!copy.exists(), "the copy is for others to make");
        fs::create_dir(&copy).unwrap();
        for (path, content) in [("../../../outside/app.env", "A=1"), ("../beside/x", "2")] {
            // Compose normalises paths lexically.
            let place = renew_base::sys::disk::path::normal(&copy.join(path));
            assert_eq!(fs::read_to_string(&place).unwrap(), content, "{}", place.display());
            let on_host = surroundings.to_host(&place.to_string_lossy());
            assert_eq!(fs::read_to_string(on_host).unwrap(), content);
        }
        let shown = mirror_root.display().to_string();
        assert_eq!(
            surroundings.to_host(&format!("no {shown}/srv/x, nor {shown}")),
            "no /srv/x, nor /"
        );
        let model = format!("{{\"a\":\"{}/srv\"}}", shown.replace('$', "$$"));
        assert_eq!(surroundings.to_host_in_model(&model), r#"{"a":"/srv"}"#);
    }
}
