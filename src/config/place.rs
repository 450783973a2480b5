//! The position of a value in the configuration file, for checks that run after parsing.

use std::path::PathBuf;

use super::value::privilege::Ask;

/// A place in the text that speaks of something outside it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    /// Index of the service.
    pub service: usize,
    /// What it speaks of.
    pub subject: Subject,
    /// Key path.
    pub path: String,
    /// Line, from 1.
    pub line: usize,
    /// Column in characters, from 1.
    pub column: usize,
}

/// What is worth pointing at when something outside the text turns out wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    /// A compose file, relative to `repo.dir`.
    ComposeFile(PathBuf),
    /// A script, relative to `repo.dir`.
    Script(PathBuf),
    /// The health settings of a service.
    Health,
    /// When changes of a service may be made.
    Windows,
    /// What a service may ask of the host.
    Contained,
    /// One thing that it may ask for.
    Allowed(Ask),
}
