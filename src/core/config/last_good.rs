//! The last configuration that loaded, kept in the state directory, so that a push can still fix a
//! broken renew.json in the repository. Reading it never writes.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::config::FILE_BYTES_MAX;
use crate::config::comments::blanked;
use crate::config::state_place::StatePlace;
use crate::config::value::path;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::path::normal;
use renew_base::sys::disk::trust::{Owners, ReadError};
use renew_base::sys::disk::{fs, trust};
use renew_base::text::decode::utf8_text;

/// Read by later versions too: a change of meaning needs another number.
const VERSION: u32 = 1;
const FILE: &str = "last-good-config.json";

/// The stored copy: the text, and the path it was read from, to which its relative paths refer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastGood {
    version: u32,
    /// The absolute path that the configuration was read from.
    pub path: PathBuf,
    /// Its text.
    pub text: String,
}

/// Stores a configuration that loaded from `path`. Writes only if it differs from what is stored.
///
/// # Errors
/// Fails if the state directory cannot be created or written.
pub fn store(state_dir: &Path, path: &Path, text: &str) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let copy = LastGood { version: VERSION, path: normal(&path), text: text.to_owned() };
    if load(state_dir).as_ref() == Some(&copy) {
        return Ok(());
    }
    Files::OWN.create_private_dirs(state_dir)?;
    trust::check(state_dir, Owners::Root).map_err(ReadError::Distrusted)?;
    let content = serde_json::to_vec(&copy).map_err(io::Error::other)?;
    fs::replace(&state_dir.join(FILE), &content)
}

/// The stored copy, if there is one that this version can read.
pub fn load(state_dir: &Path) -> Option<LastGood> {
    // Escapes can make the stored text longer than the text: at most six bytes for one.
    let content =
        trust::read(&state_dir.join(FILE), Owners::Root, 6 * FILE_BYTES_MAX + 8_192).ok()?;
    let copy: LastGood = serde_json::from_slice(&content).ok()?;
    (copy.version == VERSION).then_some(copy)
}

/// Guesses the state directory of a configuration that does not load, likeliest first: from
/// `state_dir` and `repo.dir` in the broken text, then the default for the folder of the file.
pub fn likely_state_dirs(text: &[u8], config_path: &Path) -> Vec<PathBuf> {
    let written = Written::in_text(text, config_path);
    let repo_dirs = [written.repo_dir, Some(written.dir)].into_iter().flatten();
    let defaults = repo_dirs.map(|dir| StatePlace::of(&dir).current());
    let mut dirs = Vec::from_iter(written.state_dir.into_iter().chain(defaults));
    dirs.dedup();
    dirs
}

/// Finds the state directory of a configuration file by a search of its text, which works whatever
/// else the file holds.
pub fn find_state_dir(config_path: &Path) -> PathBuf {
    let written = Written::in_file(config_path);
    written.state_dir.clone().unwrap_or_else(|| written.default_place().current())
}

/// In the same way, finds the places of the state if the file names none.
pub fn find_default_place(config_path: &Path) -> Option<StatePlace> {
    let written = Written::in_file(config_path);
    written.state_dir.is_none().then(|| written.default_place())
}

/// What the text of a configuration says about the place of its state.
struct Written {
    state_dir: Option<PathBuf>,
    repo_dir: Option<PathBuf>,
    /// The folder of the file.
    dir: PathBuf,
}

impl Written {
    fn in_file(config_path: &Path) -> Written {
        let text = fs::read_bounded(config_path, FILE_BYTES_MAX).unwrap_or_default();
        Written::in_text(&text, &normal(&std::path::absolute(config_path).unwrap_or_default()))
    }

    fn in_text(text: &[u8], config_path: &Path) -> Written {
        let text = blanked(&utf8_text(text));
        let dir = config_path.parent().unwrap_or(Path::new("/"));
        let path_at = |key| salvage(&text, key).and_then(|text| path::on_host(dir, &text).ok());
        Written { state_dir: path_at("state_dir"), repo_dir: path_at("dir"), dir: dir.into() }
    }

    fn default_place(&self) -> StatePlace {
        StatePlace::of(self.repo_dir.as_ref().unwrap_or(&self.dir))
    }
}

/// The text that follows `"key":`, even in a document that is no longer JSON.
fn salvage(text: &str, key: &str) -> Option<String> {
    let quoted = format!("\"{key}\"");
    text.match_indices(&quoted).find_map(|(at, _)| {
        let after = text.get(at + quoted.len()..)?.trim_start().strip_prefix(':')?;
        let mut values = serde_json::Deserializer::from_str(after).into_iter::<String>();
        values.next()?.ok()
    })
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::{StatePlace, likely_state_dirs, load, store};

    #[test]
    fn the_last_good_copy_is_found_and_written_once() {
        let dir = tempfile::tempdir().unwrap();
        let state_dir = dir.path().join("state");
        assert_eq!(load(&state_dir), None);
        let path = Path::new("/srv/app/renew.json");
        store(&state_dir, path, r#"{"a": "é"}"#).unwrap();
        let copy = load(&state_dir).unwrap();
        assert_eq!((copy.path.as_path(), copy.text.as_str()), (path, "{\"a\": \"é\"}"));

        let inode = || {
            use std::os::unix::fs::MetadataExt;
            std::fs::metadata(state_dir.join(super::FILE)).unwrap().ino()
        };
        let before = inode();
        store(&state_dir, path, &copy.text).unwrap();
        assert_eq!(inode(), before, "the same content must not be written again");
        store(&state_dir, path, "{}").unwrap();
        assert_ne!(inode(), before);
        assert_eq!(load(&state_dir).unwrap().text, "{}");
    }

    #[test]
    fn a_torn_or_foreign_copy_is_none() {
        let dir = tempfile::tempdir().unwrap();
        for content in
            ["", "{\"version\":1,\"path\":\"/x\"", "{\"version\":2,\"path\":\"/x\",\"text\":\"\"}"]
        {
            std::fs::write(dir.path().join(super::FILE), content).unwrap();
            assert_eq!(load(dir.path()), None, "{content}");
        }
    }

    #[test]
    fn the_state_directory_is_found_in_broken_text() {
        let in_use = |path: &&str| match path.strip_suffix("/.renew") {
            Some(tree) => StatePlace::of(Path::new(tree)).current(),
            None => PathBuf::from(path),
        };
        for (text, expected) in [
            ("", vec!["/srv/app/.renew"]),
            (
                "{\"state_dir\" : \"/var/lib/renew\", oops",
                vec!["/var/lib/renew", "/srv/app/.renew"],
            ),
            ("{\"state_dir\": \"s\"", vec!["/srv/app/s", "/srv/app/.renew"]),
            ("{\"repo\": {\"dir\": \"/srv/x\"},,", vec!["/srv/x/.renew", "/srv/app/.renew"]),
            ("{// \"state_dir\": \"old\",\n/* \"dir\": \"/x\" */", vec!["/srv/app/.renew"]),
            (
                "{# \"state_dir\": \"old\"\n\"state_dir\" /* a */ : // b\n \"/new\",,",
                vec!["/new", "/srv/app/.renew"],
            ),
            ("{\"url: \"https://a\", \"state_dir\": \"/s\"}", vec!["/s", "/srv/app/.renew"]),
            ("{\"state_dir\": 5, \"x\": \"dir\"", vec!["/srv/app/.renew"]),
        ] {
            let found = likely_state_dirs(text.as_bytes(), Path::new("/srv/app/renew.json"));
            let expected: Vec<PathBuf> = expected.iter().map(in_use).collect();
            assert_eq!(found, expected, "{text}");
        }
    }
}
