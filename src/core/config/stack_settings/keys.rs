//! The key of a block, and the keys in it.

use std::sync::LazyLock;

use crate::config::fields::{self, CommitMay};
use crate::config::unknown_keys::{self, Shape};

/// The key of the settings at the top of a compose file.
pub const KEY: &str = "x-renew";

/// The key of the list of sites in a block.
pub const SITES: &str = "sites";

/// The key of the list of files that are configuration, although a container writes them.
pub const GIT_WINS: &str = "git_wins";

/// The key of the compose services that run on a schedule.
pub const JOBS: &str = "jobs";

/// The key of the settings for the report of newer tags, and that of their one list.
pub(super) const OUTDATED: &str = "outdated";
pub(super) const EXCLUDE: &str = "exclude";

/// The lists of IDs with which a commit answers a question of renew.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum IdList {
    /// It stands for `renew approve`.
    Approved,
    /// It stands for `renew accept`.
    Accepted,
}

impl IdList {
    pub const ALL: [IdList; 2] = [IdList::Approved, IdList::Accepted];

    pub fn key(self) -> &'static str {
        match self {
            IdList::Approved => "approved",
            IdList::Accepted => "accepted",
        }
    }
}

/// The keys that a block may have.
pub(in crate::config) fn allowed() -> &'static Shape {
    static SHAPE: LazyLock<Shape> = LazyLock::new(|| {
        let mut shape = unknown_keys::of_service(|field| field.commit_may != CommitMay::NotSet);
        for (key, field) in [
            (IdList::Approved.key(), &fields::APPROVED),
            (IdList::Accepted.key(), &fields::ACCEPTED),
            (SITES, &fields::SITES),
            (GIT_WINS, &fields::GIT_WINS),
        ] {
            shape.keys.insert(key, Shape { field: Some(field), ..Shape::default() });
        }
        let exclude = Shape { field: Some(&fields::OUTDATED_EXCLUDE), ..Shape::default() };
        shape.keys.entry(OUTDATED).or_default().keys.insert(EXCLUDE, exclude);
        let job = shape.keys.entry(JOBS).or_default().any_key.get_or_insert_default();
        for field in &fields::OF_JOB {
            let key = field.path.rsplit('.').next().unwrap_or_default();
            job.keys.insert(key, Shape { field: Some(field), ..Shape::default() });
        }
        shape
    });
    &SHAPE
}
