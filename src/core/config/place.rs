//! The position of a value in the configuration file, for checks that run after parsing.

use std::path::PathBuf;

use super::value::privilege::Ask;

/// The position of a value that a later check may report on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    /// Index of the service.
    pub service: usize,
    /// The meaning of the value.
    pub subject: PlaceKind,
    /// Key path.
    pub path: String,
    /// The compose file that has the value, if the configuration does not.
    pub file: Option<PathBuf>,
    /// Line, from 1.
    pub line: usize,
    /// Column in characters, from 1.
    pub column: usize,
}

impl Place {
    /// Returns true if the value stands in `defaults`, and so belongs to no single service.
    pub fn is_default(&self) -> bool {
        self.path.starts_with("defaults")
    }
}

/// The meaning of the value at a [`Place`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PlaceKind {
    /// A compose file, relative to `repo.dir`.
    ComposeFile(PathBuf),
    /// A script, relative to `repo.dir`.
    Script(PathBuf),
    /// The health settings of a service.
    Health,
    /// The windows of a service.
    Windows,
    /// The `contained` object of a service.
    Contained,
    /// One entry of `contained.allow`.
    Allowed(Ask),
    /// The `update_order` of a service if that starts first, else its `per_service`.
    UpdateOrder,
    /// The `snapshot` of a service.
    Snapshot,
}
