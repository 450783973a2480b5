//! The ways in which a commit shuts visitors out of a site on purpose. Such a change is never undone,
//! since that would open the site again.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::reply::Reply;

/// What a change has put between a site and its visitors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Lock {
    /// The site is to answer at fewer addresses.
    Narrowed,
    /// Something decides who gets through, and may turn renew away with any 4xx. Its 404 looks like a
    /// missing route, so that keeps the change, but is no answer.
    Gate,
    /// A gate that is set to say 404.
    Hiding,
}

pub type Locks = BTreeSet<Lock>;

impl Lock {
    /// Returns the status of a `reply` that is an answer only because of this lock.
    pub fn answer(self, reply: Reply) -> Option<u16> {
        match (self, reply) {
            (Lock::Gate | Lock::Hiding, Reply::Status(status @ (400 | 421)))
            | (Lock::Hiding, Reply::Status(status @ 404)) => Some(status),
            _ => None,
        }
    }

    /// Returns true if this lock may be what gives a `reply` that is no answer.
    pub fn may_explain(self, reply: Reply) -> bool {
        self != Lock::Narrowed && matches!(reply, Reply::Status(400..500))
    }
}
