//! What stands around the copy of a commit: the folders above the working tree, filled with links, so
//! that a path that leaves the repository leads where it leads from there. Reads no content.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::sys::files::Files;

/// A private folder that stands for the root of the file system.
#[derive(Debug)]
pub struct Around {
    space: PathBuf,
}

impl Around {
    /// Makes the folders above `top` in `space`, and links to all that lies beside them. What may not
    /// be listed has no links: compose then says what it misses.
    ///
    /// # Errors
    /// What mkdir(2) and symlink(2) say.
    pub fn make(space: &Path, top: &Path) -> io::Result<Around> {
        let around = Around { space: space.to_path_buf() };
        let place = around.place(top);
        if let Some(above) = place.parent() {
            Files::OWN.create_dirs(above)?;
        }
        let mut below: Option<&OsStr> = top.file_name();
        for folder in top.ancestors().skip(1) {
            for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
                let name = entry.file_name();
                if below != Some(name.as_os_str()) {
                    Files::OWN.link(&entry.path(), &around.place(folder).join(name))?;
                }
            }
            below = folder.file_name();
        }
        Ok(around)
    }

    /// Where an absolute path of the host stands in here.
    #[must_use]
    pub fn place(&self, path: &Path) -> PathBuf {
        self.space.join(path.strip_prefix("/").unwrap_or(path))
    }

    /// A text in which paths of this folder are those of the host.
    #[must_use]
    pub fn real(&self, text: &str) -> String {
        real(text, &self.space.to_string_lossy())
    }

    /// The same for a text of JSON in which compose has written paths in its own way: a dollar as two.
    #[must_use]
    pub fn real_in_model(&self, json: &str) -> String {
        let quoted = Value::from(self.space.to_string_lossy().replace('$', "$$")).to_string();
        real(json, quoted.trim_matches('"'))
    }
}

/// Takes the private folder out of a text. Alone it stands for the root.
fn real(text: &str, space: &str) -> String {
    text.replace(&format!("{space}/"), "/").replace(space, "/")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::Around;
    use crate::sys::fs::real;

    #[test]
    fn paths_above_the_repository_lead_where_they_lead_from_it() {
        let dir = tempfile::tempdir().unwrap();
        let host = real(dir.path());
        let (top, space) = (host.join("a/b/repo"), host.join("$pace"));
        for folder in [&top, &space, &host.join("a/b/beside"), &host.join("outside")] {
            fs::create_dir_all(folder).unwrap();
        }
        fs::write(host.join("outside/app.env"), "A=1").unwrap();
        fs::write(host.join("a/b/beside/x"), "2").unwrap();
        let around = Around::make(&space, &top).unwrap();
        let copy = around.place(&top);
        assert!(!copy.exists(), "the copy is for others to make");
        fs::create_dir(&copy).unwrap();
        for (path, content) in [("../../../outside/app.env", "A=1"), ("../beside/x", "2")] {
            // As compose does: by the text, not by the folders.
            let place = crate::sys::path::normal(&copy.join(path));
            assert_eq!(fs::read_to_string(&place).unwrap(), content, "{}", place.display());
            let told = around.real(&place.to_string_lossy());
            assert_eq!(fs::read_to_string(told).unwrap(), content);
        }
        let shown = space.display().to_string();
        assert_eq!(around.real(&format!("no {shown}/srv/x, nor {shown}")), "no /srv/x, nor /");
        let model = format!("{{\"a\":\"{}/srv\"}}", shown.replace('$', "$$"));
        assert_eq!(around.real_in_model(&model), r#"{"a":"/srv"}"#);
    }
}
