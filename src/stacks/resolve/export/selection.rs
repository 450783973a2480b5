//! Guesses which files of a large repository compose may read.
//!
//! This is the fallback for a stack whose files cannot be determined exactly, in a repository that
//! is too large to copy whole. A file is selected if its name occurs in a file that was selected
//! earlier: the text `env_file: conf/app.txt` selects every `app.txt`. The guess takes too many
//! files rather than too few, and writes nothing.

use std::collections::BTreeSet;
use std::path::Path;

use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::text_or_empty;
use renew_base::sys::disk::path::is_yaml;
use renew_clients::git::{EntryKind, TreeEntry};
use renew_core::config::{Service, default_files};

/// The characters between names in a compose file, an env file or a script.
const SEPARATORS: &[char] = &[
    ' ', '\t', '\r', '\n', '"', '\'', ',', '[', ']', '{', '}', '(', ')', '/', ':', '=', '$', '&',
    '*', '|', ';', '<', '>', '`',
];

/// Files that are read without being named.
const IMPLICIT: &[&str] = &[".env", ".gitattributes"];

/// Larger files are not exported: no compose, env or include file comes near this size.
pub const FILE_BYTES_MAX: u64 = 1 << 20;

/// Refuses a file of the repository that compose reads, if it is too large.
pub fn check_size(path: &str, size: u64) -> Result<(), Problem> {
    if size <= FILE_BYTES_MAX {
        return Ok(());
    }
    Err(Problem::setup(
        Cause::InputTooLarge,
        format!("compose reads {path}, which has {size} bytes; the limit is 1 MiB"),
        "split the file, or keep it outside git; the last good target stays in use",
    ))
}

/// With more patterns than this, every file is selected.
const PATTERNS_MAX: usize = 1_000;

/// The possible file names seen so far.
#[derive(Debug, Default)]
pub struct Selection {
    names: BTreeSet<String>,
    /// The prefix and suffix of each name that has a variable in the middle.
    patterns: BTreeSet<(String, String)>,
}

impl Selection {
    /// The initial selection: the files that `services` name, relative to the folder `here` of the
    /// working tree, and the files that compose reads by default.
    pub fn for_services(services: &[Service], here: &Path) -> Selection {
        let mut selection = Selection::default();
        IMPLICIT.iter().for_each(|name| selection.add_names(name));
        let mut env_files = BTreeSet::new();
        for service in services {
            let scripts = service.pre_script.iter().chain(&service.clean_script);
            for file in service.stacks.iter().flatten().chain(scripts) {
                selection.add_names(&file.to_string_lossy());
                env_files.insert(here.join(file).with_file_name(".env"));
            }
            if service.may_have_folders() {
                default_files::names().for_each(|name| selection.add_names(name));
            }
            env_files.extend(service.env_file.clone());
        }
        // Values of variables may be names of files.
        for path in env_files {
            selection.add_names(&text_or_empty(&path, FILE_BYTES_MAX));
        }
        selection
    }

    /// Adds the names that occur in `text`.
    pub fn add_names(&mut self, text: &str) {
        // The default of a variable comes after `:-` and the like.
        let names = text.split(SEPARATORS).map(|name| name.trim_start_matches(['-', '?', '+']));
        for name in names.filter(|name| !name.is_empty()) {
            if !self.names.contains(name) {
                self.names.insert(name.to_owned());
            }
        }
        for path in text.split([' ', '\t', '\r', '\n', '"', '\'', ',', '[', ']']) {
            self.add_pattern(path);
        }
    }

    /// `conf/app-${STAGE}.env` may mean every name that begins with `app-` and ends with `.env`.
    fn add_pattern(&mut self, path: &str) {
        let Some((before, _)) = path.split_once('$') else { return };
        let after = path.rsplit_once('$').map_or("", |(_, last)| last);
        let after = match after.split_once('}') {
            Some((_, after)) => after,
            None => after.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_'),
        };
        let (prefix, suffix) = (file_name(before), file_name(after));
        // `${SECONDS}s` is a number with its unit.
        let is_name = !prefix.is_empty() || suffix.contains('.');
        // If the variable stands for a folder, the file name is literal and was added already.
        if !after.contains('/') && is_name {
            self.patterns.insert((prefix.to_owned(), suffix.to_owned()));
        }
    }

    /// Returns true if a name seen so far may refer to the file at `path`.
    pub fn includes(&self, path: &str) -> bool {
        let name = file_name(path);
        // `add_names` splits a name such as `my app.txt` into pieces, so each piece must be known.
        let mut parts = name.split(SEPARATORS).map(|part| part.trim_start_matches(['-', '?', '+']));
        self.patterns.len() > PATTERNS_MAX
            || parts.all(|part| part.is_empty() || self.names.contains(part))
            || self.patterns.iter().any(|(before, after)| {
                name.len() >= before.len() + after.len()
                    && name.starts_with(before.as_str())
                    && name.ends_with(after.as_str())
            })
    }
}

/// Returns true for a regular file that is small enough to be exported.
pub(super) fn is_exportable(entry: &TreeEntry<'_>) -> bool {
    matches!(entry.kind, EntryKind::File | EntryKind::Program) && entry.size <= FILE_BYTES_MAX
}

/// Returns true if a file is named like a compose file or an env file.
pub fn is_yaml_or_env(path: &str) -> bool {
    is_yaml(path) || file_name(path).contains("env")
}

/// The part of `path` after its last slash.
pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::Selection;

    #[test]
    fn files_that_may_be_read_are_known_by_their_names() {
        let mut selection = Selection::default();
        assert!(!selection.includes("a.env"));
        selection.add_names(
            "include: [more/base.yml, {path: 'x y.yml'}]\nenv_file:\n- conf/app-${STAGE:-test}.env\n\
             - ${DIR}/site.env\n- ${FILE:-default.env}\n- $A.cfg\nextends: {file: ../common.yaml}\n",
        );
        selection.add_names("FILE=by-value.conf\n");
        selection.add_names(". \"$(dirname \"$0\")/lib.sh\"\n");
        for path in [
            "deep/more/base.yml",
            "x y.yml",
            "app-prod.env",
            "app-.env",
            "any/site.env",
            "default.env",
            "b.cfg",
            "common.yaml",
            "by-value.conf",
            "lib.sh",
        ] {
            assert!(selection.includes(path), "{path}");
        }
        for path in
            ["base.yaml", "y.yml2", "prod.env", "photo.jpg", "data/0001.json", "site.env.bak"]
        {
            assert!(!selection.includes(path), "{path}");
        }
        let many = (0..=1000).map(|number| format!("- {number}-of-$A\n"));
        selection.add_names(&many.collect::<String>());
        assert!(selection.includes("photo.jpg"), "nobody compares all files with all of these");
    }
}
