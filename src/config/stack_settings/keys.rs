//! The key of a block, and the keys in it.

use std::sync::LazyLock;

use crate::config::fields::{self, CommitMay};
use crate::config::unknown_keys::{self, Shape};

/// The key of the settings at the top of a compose file.
pub(crate) const KEY: &str = "x-renew";

/// The key of the IDs that a commit approves.
pub(crate) const APPROVED: &str = "approved";

/// The keys that a block may have.
pub(in crate::config) fn allowed() -> &'static Shape {
    static SHAPE: LazyLock<Shape> = LazyLock::new(|| {
        let mut shape = unknown_keys::of_service(|field| field.commit_may != CommitMay::NotSet);
        shape.keys.insert(APPROVED, Shape { field: Some(&fields::APPROVED), ..Shape::default() });
        shape
    });
    &SHAPE
}
