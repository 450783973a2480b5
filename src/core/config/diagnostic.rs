//! Errors and warnings in a configuration: collected by offset, reported by line and column.
//! Messages never repeat the value of a credential.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::config::Place;
use crate::config::value::ValueError;
use renew_base::problem::{Cause, Problem};

/// Limit for errors, and for warnings. It bounds the work on a hostile file.
const FINDINGS_MAX: usize = 1_000;

/// One error or warning in a configuration file.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Diagnostic {
    /// The file, as it was named by the caller.
    pub file: PathBuf,
    /// Line, from 1.
    pub line: usize,
    /// Column in characters, from 1.
    pub column: usize,
    /// Key path such as `services[0].schedule`; empty for the file as a whole.
    pub path: String,
    /// Description of the fault.
    pub message: String,
    /// Advice on fixing it.
    pub hint: Option<String>,
    /// The name of the service that it concerns, or the pattern of its entry, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// The key of a warning.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The scope. Line and column are shown to people only for [`Extent::Place`].
    #[serde(skip)]
    pub extent: Extent,
}

/// The scope of a diagnostic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    /// A place in the text.
    Place,
    /// The file as a whole, which may not even be there.
    File,
}

impl Diagnostic {
    /// A finding about the file as a whole.
    pub fn of_file(file: &Path, problem: ValueError) -> Diagnostic {
        Diagnostic {
            file: file.to_path_buf(),
            line: 1,
            column: 1,
            path: String::new(),
            message: problem.message,
            hint: problem.hint,
            service: None,
            reason: None,
            extent: Extent::File,
        }
    }

    /// A finding about the file or setting that the text refers to at `place`.
    pub fn of_place(file: &Path, place: &Place, problem: ValueError) -> Diagnostic {
        Diagnostic {
            line: place.line,
            column: place.column,
            path: place.path.clone(),
            extent: Extent::Place,
            ..Diagnostic::of_file(place.file.as_deref().unwrap_or(file), problem)
        }
    }

    /// A problem as a finding about a file.
    pub fn of_problem(file: &Path, problem: &Problem) -> Diagnostic {
        let words = ValueError::new(&problem.message, &problem.resolution);
        Diagnostic::of_file(file, words).because(&problem.cause)
    }

    /// Names the service that the finding concerns.
    #[must_use]
    pub fn about(self, service: &str) -> Diagnostic {
        Diagnostic { service: Some(service.to_owned()), ..self }
    }

    /// Gives a warning its key.
    #[must_use]
    pub fn because(self, cause: &Cause) -> Diagnostic {
        Diagnostic { reason: Some(cause.to_string()), ..self }
    }

    /// The index of the entry of `services` in which the finding lies, and the path within it.
    pub(super) fn entry(&self) -> Option<(usize, &str)> {
        let (index, within) = self.path.strip_prefix("services[")?.split_once(']')?;
        Some((index.parse().ok()?, within.trim_start_matches('.')))
    }

    /// The key path for people, with the name of the service in place of its index.
    pub fn subject(&self) -> String {
        let Some(service) = &self.service else { return self.path.clone() };
        match self.entry().map_or(self.path.as_str(), |(_, within)| within) {
            "" => service.clone(),
            path => format!("{service}: {path}"),
        }
    }

    /// All but the hint, in one line.
    pub fn headline(&self) -> String {
        let mut text = self.file.display().to_string();
        if self.extent == Extent::Place {
            text.push_str(&format!(":{}:{}", self.line, self.column));
        }
        // Some messages begin with the path, so that they are complete in JSON output.
        let has_path = self.message.starts_with(&format!("\"{}\"", self.path));
        if !self.path.is_empty() && !has_path {
            text.push_str(&format!(": {}", self.subject()));
        }
        format!("{text}: {}", self.message)
    }
}

/// `file:line:col: path: message`, and the hint on a line of its own.
impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&self.headline())?;
        match &self.hint {
            Some(hint) => write!(f, "\n  hint: {hint}"),
            None => Ok(()),
        }
    }
}

/// A finding that is not yet turned into line and column.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Finding {
    offset: usize,
    path: String,
    problem: ValueError,
    reason: Option<String>,
}

/// Collects the errors and warnings of one parse.
#[derive(Debug, Default)]
pub struct Sink {
    /// Findings that make the configuration unusable.
    errors: Vec<Finding>,
    /// Findings that leave it usable.
    warnings: Vec<Finding>,
}

impl Sink {
    /// Notes an error at a byte offset.
    pub fn error(
        &mut self,
        offset: usize,
        path: impl Into<String>,
        problem: impl Into<ValueError>,
    ) {
        if !self.is_full() {
            let (path, problem) = (path.into(), problem.into());
            self.errors.push(Finding { offset, path, problem, reason: None });
        }
    }

    /// Notes a warning about a setting without effect, at a byte offset.
    pub fn warning(
        &mut self,
        offset: usize,
        path: impl Into<String>,
        problem: impl Into<ValueError>,
    ) {
        self.warning_of(&Cause::NoEffect, offset, path.into(), problem.into());
    }

    /// Notes a warning of any cause at a byte offset.
    pub(super) fn warning_of(
        &mut self,
        cause: &Cause,
        offset: usize,
        path: String,
        problem: ValueError,
    ) {
        if self.warnings.len() < FINDINGS_MAX {
            self.warnings.push(Finding { offset, path, problem, reason: Some(cause.to_string()) });
        }
    }

    /// Drops the warnings so far that have one of `causes`, and whose path begins with `below`.
    pub(super) fn silence(&mut self, below: &str, causes: &[Cause]) {
        for key in causes.iter().map(Cause::key) {
            self.warnings
                .retain(|it| !it.path.starts_with(below) || it.reason.as_deref() != Some(key));
        }
    }

    /// Returns true if further errors would be dropped.
    pub fn is_full(&self) -> bool {
        self.errors.len() >= FINDINGS_MAX
    }

    /// Returns errors and warnings in the order of the file. Duplicates are dropped: a value under
    /// `defaults` is read again for every service.
    pub fn finish(self, file: &Path, source: &str) -> (Vec<Diagnostic>, Vec<Diagnostic>) {
        (place(self.errors, file, source), place(self.warnings, file, source))
    }
}

fn place(mut findings: Vec<Finding>, file: &Path, source: &str) -> Vec<Diagnostic> {
    findings.sort();
    findings.dedup();
    let mut lines = Lines::new(source);
    let placed = findings.into_iter().map(|finding| {
        let Finding { offset, path, problem, reason } = finding;
        let (line, column) = lines.at(offset);
        let diagnostic = Diagnostic::of_file(file, problem);
        Diagnostic { line, column, path, reason, extent: Extent::Place, ..diagnostic }
    });
    placed.collect()
}

/// Turns ascending byte offsets into lines and columns in one pass over the text.
#[derive(Debug)]
pub struct Lines<'a> {
    source: &'a str,
    offset: usize,
    line: usize,
    column: usize,
}

impl<'a> Lines<'a> {
    /// Starts at the first character.
    pub fn new(source: &'a str) -> Lines<'a> {
        Lines { source, offset: 0, line: 1, column: 1 }
    }

    /// Line and column (in characters) of a byte offset; offsets must not go backwards.
    pub fn at(&mut self, offset: usize) -> (usize, usize) {
        let end = offset.clamp(self.offset, self.source.len());
        for character in self.source.get(self.offset..end).unwrap_or_default().chars() {
            if character == '\n' {
                self.line += 1;
                self.column = 1;
            } else {
                self.column += 1;
            }
        }
        self.offset = end;
        (self.line, self.column)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{Diagnostic, Lines, Sink};

    #[test]
    fn columns_are_characters() {
        let mut lines = Lines::new("aé\nü\"x");
        assert_eq!(lines.at(0), (1, 1));
        assert_eq!(lines.at(3), (1, 3));
        assert_eq!(lines.at(4), (2, 1));
        assert_eq!(lines.at(6), (2, 2));
        assert_eq!(lines.at(900), (2, 4));
    }

    #[test]
    fn a_file_as_a_whole_has_no_place() {
        let whole = Diagnostic::of_file(Path::new("/x/renew.json"), "does not exist".into());
        assert_eq!(whole.to_string(), "/x/renew.json: does not exist");
        assert_eq!((whole.line, whole.column), (1, 1), "for programs");
    }

    #[test]
    fn a_diagnostic_names_its_path_once() {
        let mut sink = Sink::default();
        sink.warning(0, "a.b", "\"a.b\" is not acted on");
        sink.warning(0, "a.b", "is odd");
        let (_, warnings) = sink.finish(Path::new("f"), "{}");
        let shown: Vec<String> = warnings.iter().map(Diagnostic::headline).collect();
        assert_eq!(shown, ["f:1:1: \"a.b\" is not acted on", "f:1:1: a.b: is odd"]);
    }

    #[test]
    fn findings_come_in_the_order_of_the_file_and_once() {
        let mut sink = Sink::default();
        sink.error(4, "b", "later");
        sink.error(0, "a", "first");
        sink.error(4, "b", "later");
        let (errors, warnings) = sink.finish(Path::new("renew.json"), "{\n  \n}");
        let shown: Vec<String> = errors.iter().map(ToString::to_string).collect();
        assert_eq!(shown, ["renew.json:1:1: a: first", "renew.json:2:3: b: later"]);
        assert!(warnings.is_empty());
    }
}
