//! The texts of the files that compose reads for a stack, for `renew validate --compose`.
//!
//! An error of compose often names a key or a value, but no line. This module finds the file and
//! line that the error is about, and hides the values of env files before a message is shown.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use crate::config::value::ValueError;
use crate::config::{Diagnostic, Extent};
use crate::problem::foreign::compose::{blames_file, last_word, mentions, names_key};
use crate::stacks::resolve::env_file::BYTES_MAX;
use crate::stacks::resolve::secrets::hide_in_error;
use crate::sys::disk::fs::text_or_empty;
use crate::sys::disk::path::is_yaml;
use crate::text::yaml::{Scalar, Yaml};

/// The texts of compose files and env files.
#[derive(Default)]
pub(super) struct Sources {
    pub texts: Vec<(PathBuf, String)>,
    /// The compose files among `texts`, parsed.
    pub documents: Vec<(PathBuf, Yaml)>,
}

impl Sources {
    /// Reads the stack's `own` compose files, and those of the `others` that exist.
    pub fn read(own: &[PathBuf], others: impl Iterator<Item = PathBuf>) -> Sources {
        let mut sources = Sources::default();
        let others = others.filter(|file| file.is_file() && !own.contains(file));
        for file in own.iter().cloned().chain(others) {
            let text = text_or_empty(&file, BYTES_MAX);
            if is_yaml(&file) || own.contains(&file) {
                sources.documents.push((file.clone(), Yaml::read(&text)));
            }
            sources.texts.push((file, text));
        }
        sources
    }

    /// All values of the compose files.
    pub fn scalars(&self) -> impl Iterator<Item = (&Path, &Scalar)> {
        let documents = self.documents.iter();
        documents.flat_map(|(file, yaml)| yaml.scalars().iter().map(move |it| (&**file, it)))
    }

    /// The file whose path is in an error.
    pub fn blamed(&self, error: &str) -> Option<&Path> {
        let files = self.texts.iter().map(|(file, _)| file.as_path());
        let named = files.filter(|file| blames_file(error, &file.to_string_lossy()));
        named.max_by_key(|file| (error.rfind(&*file.to_string_lossy()), file.as_os_str().len()))
    }

    /// Finds the place that an error is about: the deepest key that the error names, or else the
    /// only value that contains the error's last word.
    pub fn meant(&self, error: &str) -> Option<(&Path, &Scalar)> {
        let blamed = self.blamed(error);
        let all = || self.scalars().filter(|(file, _)| blamed.is_none_or(|it| it == *file));
        let is_quoted = |it: &Scalar| it.value.split(':').any(|part| mentions(error, part));
        let named = all().filter(|(_, it)| own_keys(it).next().is_some());
        let named = named.filter(|(_, it)| own_keys(it).all(|key| names_key(error, key)));
        let deepest = named.min_by_key(|(_, it)| Reverse((it.keys.len(), is_quoted(it))));
        let has_end = |it: &Scalar| mentions(&it.value.replace('/', " "), last_word(error));
        match Vec::from_iter(all().filter(|(_, it)| has_end(it)))[..] {
            [only] => deepest.or(Some(only)),
            _ => deepest,
        }
    }

    /// Hides the values of env files in a text.
    pub fn hide(&self, text: &str) -> String {
        let is_compose = |file: &PathBuf| self.documents.iter().any(|(it, _)| it == file);
        let (public, secret): (Vec<_>, Vec<_>) =
            self.texts.iter().cloned().partition(|(file, _)| is_compose(file));
        let mut written: String = public.into_iter().map(|(_, text)| text).collect();
        written.extend(self.texts.iter().map(|(file, _)| file.to_string_lossy()));
        hide_in_error(text, &secret, &written)
    }
}

/// The keys on the path to a value, without `services` and `<<`, which identify nothing.
pub(super) fn own_keys(scalar: &Scalar) -> impl Iterator<Item = &str> {
    scalar.keys.iter().map(String::as_str).filter(|key| !["services", "<<"].contains(key))
}

/// A finding in a file, and in a line if that is known.
pub(super) fn finding(file: &Path, line: Option<usize>, problem: ValueError) -> Diagnostic {
    let whole = Diagnostic::of_file(file, problem);
    match line {
        Some(line) => Diagnostic { line, extent: Extent::Place, ..whole },
        None => whole,
    }
}
