//! The texts of the files that compose reads for a stack, for `renew validate --compose`.
//!
//! An error of compose often names a key or a value, but no line. This module finds the file and
//! line that the error is about, and hides the values of env files before a message is shown.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use crate::resolve::env_file::BYTES_MAX;
use crate::resolve::secrets::hide_in_error;
use renew_base::problem::foreign::compose::{blames_file, last_word, mentions, names_key};
use renew_base::sys::disk::fs::text_or_empty;
use renew_base::sys::disk::path::is_yaml;
use renew_base::text::yaml::{Incomplete, Scalar, Yaml};
use renew_core::config::value::ValueError;
use renew_core::config::{Diagnostic, Extent};

/// The texts of compose files and env files.
#[derive(Default)]
pub(super) struct Sources {
    /// The path and the text of every file, compose files and env files alike.
    pub texts: Vec<(PathBuf, String)>,
    /// The compose files among `texts`, parsed.
    pub documents: Vec<(PathBuf, Yaml)>,
}

impl Sources {
    /// Reads the files of a stack. Of the further files that compose may open, such as included
    /// files and env files, those that do not exist are skipped.
    pub fn read(
        compose_files: &[PathBuf],
        further_files: impl Iterator<Item = PathBuf>,
    ) -> Sources {
        let mut sources = Sources::default();
        let further_files =
            further_files.filter(|file| file.is_file() && !compose_files.contains(file));
        for file in compose_files.iter().cloned().chain(further_files) {
            let text = text_or_empty(&file, BYTES_MAX);
            // A further file counts as a compose file if its name ends like a YAML file.
            if is_yaml(&file) || compose_files.contains(&file) {
                // Compose reports the error. The known part serves to find lines and stand-ins.
                let yaml = Yaml::read(&text).unwrap_or_else(Incomplete::known_part);
                sources.documents.push((file.clone(), yaml));
            }
            sources.texts.push((file, text));
        }
        sources
    }

    /// Lists the values of all compose files, each with its file. A `Scalar` has a value, its line
    /// and the keys that lead to it: the image of `web` has the keys `services`, `web` and `image`.
    /// A key with a list or a mapping below it is listed too, with an empty value.
    pub fn scalars(&self) -> impl Iterator<Item = (&Path, &Scalar)> {
        let documents = self.documents.iter();
        documents.flat_map(|(file, yaml)| yaml.scalars().iter().map(move |it| (&**file, it)))
    }

    /// Returns the file whose path occurs in an error of compose. If several do, the one that comes
    /// last in the text wins, and then the longer path: `.env.prod` wins over `.env`.
    pub fn blamed_file(&self, error: &str) -> Option<&Path> {
        let files = self.texts.iter().map(|(file, _)| file.as_path());
        let named = files.filter(|file| blames_file(error, &file.to_string_lossy()));
        named.max_by_key(|file| (error.rfind(&*file.to_string_lossy()), file.as_os_str().len()))
    }

    /// Guesses which value of which compose file an error of compose is about, so that the message
    /// can give a line. There are two ways, and the first is preferred:
    ///
    /// - By keys: `services.web.ports must be a list` is about the `ports` of `web`.
    /// - By value: an error that ends in `8o80` is about the only value that contains `8o80`.
    pub fn blamed_value(&self, error: &str) -> Option<(&Path, &Scalar)> {
        // If the error names a file, search only that file.
        let blamed = self.blamed_file(error);
        let candidates = || self.scalars().filter(|(file, _)| blamed.is_none_or(|it| it == *file));
        // An error may repeat only a part of a value, such as `data` of `data:/var/lib/db`.
        let is_in_error = |it: &Scalar| it.value.split(':').any(|part| mentions(error, part));
        // By keys: keep the values for which the error names every key on the way to them.
        let named = candidates().filter(|(_, it)| own_keys(it).next().is_some());
        let named = named.filter(|(_, it)| own_keys(it).all(|key| names_key(error, key)));
        // The longest path of keys is the most precise. Among equally long ones, such as the items
        // of one list, prefer a value that the error repeats.
        let by_keys = named.min_by_key(|(_, it)| Reverse((it.keys.len(), is_in_error(it))));
        // By value: compose ends an error with the value or the file name that it cannot use.
        // Slashes become spaces, so that a file name matches within a path.
        let has_last_word = |it: &Scalar| mentions(&it.value.replace('/', " "), last_word(error));
        match Vec::from_iter(candidates().filter(|(_, it)| has_last_word(it)))[..] {
            [only] => by_keys.or(Some(only)),
            // No value has that word, or several have, so it identifies nothing.
            _ => by_keys,
        }
    }

    /// Hides the values of the stack's env files in a message, since they may be passwords. Text
    /// that also occurs in a compose file or in the path of a file is no secret, and stays.
    pub fn hide(&self, text: &str) -> String {
        let is_compose = |file: &PathBuf| self.documents.iter().any(|(it, _)| it == file);
        let (compose_files, env_files): (Vec<_>, Vec<_>) =
            self.texts.iter().cloned().partition(|(file, _)| is_compose(file));
        let mut public_text: String = compose_files.into_iter().map(|(_, text)| text).collect();
        public_text.extend(self.texts.iter().map(|(file, _)| file.to_string_lossy()));
        hide_in_error(text, &env_files, &public_text)
    }
}

/// The keys that lead to a value, such as `web` and `image`. Leaves out `services`, which does not
/// help to tell one place from another.
pub(super) fn own_keys(scalar: &Scalar) -> impl Iterator<Item = &str> {
    scalar.keys.iter().map(String::as_str).filter(|key| *key != "services")
}

/// Makes the entry with which `renew validate` reports a problem. It points to the `line` if that
/// is known, and otherwise to the file as a whole.
pub(super) fn finding(file: &Path, line: Option<usize>, problem: ValueError) -> Diagnostic {
    let for_file = Diagnostic::of_file(file, problem);
    match line {
        Some(line) => Diagnostic { line, extent: Extent::Place, ..for_file },
        None => for_file,
    }
}
