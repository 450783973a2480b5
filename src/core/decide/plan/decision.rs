//! The result of one check of a compose service, from which its action is built.

use super::action::{Reason, Step};
use super::gist::Gist;
use super::memory::ServiceMemory;
use super::types::ImageFact;

/// The fields of an action that a check determines.
pub(super) struct Decision {
    pub step: Step,
    pub reason: Reason,
    pub pull: bool,
    pub detail: String,
    pub gist: Gist,
    pub containers: Vec<String>,
}

impl Decision {
    /// A decision that needs no pull and names no container.
    pub fn new(step: Step, reason: Reason, detail: impl Into<String>) -> Decision {
        let (detail, gist) = (detail.into(), Gist::Other);
        Decision { step, reason, pull: false, detail, gist, containers: Vec::new() }
    }

    /// Sets whether the image has to be pulled first.
    pub fn pulling(self, pull: bool) -> Decision {
        Decision { pull, ..self }
    }

    /// Sets the kind of the detail.
    pub fn of_kind(self, gist: Gist) -> Decision {
        Decision { gist, ..self }
    }

    /// Sets the containers to act on.
    pub fn on(self, containers: Vec<String>) -> Decision {
        Decision { containers, ..self }
    }

    /// Adds to the detail how the containers were created, if not as git declares.
    pub fn with_origin(mut self, past: Option<&ServiceMemory>) -> Decision {
        let Some(past) = past else { return self };
        let unlike = past.unlike.as_str();
        let note = if unlike.is_empty() {
            past.first_seen.clone().unwrap_or_default()
        } else if self.reason == Reason::Missing {
            let but = if past.mounted_otherwise.is_empty() {
                ""
            } else {
                ", with the mounts that it had"
            };
            format!("it was made {unlike}, and is made as git declares now{but}")
        } else {
            format!("made {unlike}: not as git declares")
        };
        if !self.detail.is_empty() && !note.is_empty() {
            self.detail.push_str("; ");
        }
        if self.gist == Gist::Adopted && !note.is_empty() {
            self.gist = Gist::Other;
        }
        self.detail.push_str(&note);
        self
    }
}

/// Recreates the containers, after a pull if the image is missing.
pub(super) fn recreate(reason: Reason, detail: String, image: &ImageFact) -> Decision {
    Decision::new(Step::Recreate, reason, detail).pulling(image.local_id.is_none())
}
