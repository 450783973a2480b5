//! The table of all causes of problems, each with its stable key and its consequences.

use std::fmt;

pub use super::consequences::{Blame, Owner, Retry};

/// Declares [`Cause`] from its table. Symptom and fix are only for `make docs`, and take no room in the binary.
macro_rules! causes {
    ($($consequences:tt {
        $(#[$doc:meta] $($name:ident = $key:literal),+ in $symptom:ident: $fix:literal;)+
    })+) => {
        /// The cause of a problem. JSON, state and text call its key the `reason`.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Cause {
            $($($(#[$doc] $name,)+)+)+
            /// A stored key that this version does not know. It is passed on unchanged.
            Unknown(Box<str>),
        }

        impl Cause {
            /// All causes that this version knows.
            pub const ALL: &[Cause] = &[$($($(Cause::$name,)+)+)+];

            /// Returns the stable key, for output and state only.
            pub fn key(&self) -> &str {
                match self {
                    $($($(Cause::$name => $key,)+)+)+
                    Cause::Unknown(key) => key,
                }
            }

            pub(super) fn consequences(&self) -> (Owner, Blame, Retry) {
                match self {
                    $($($(Cause::$name)|+)|+ => $consequences,)+
                    Cause::Unknown(_) => (Owner::Renew, Blame::None, Retry::Later),
                }
            }
        }
    };
}

#[macro_use]
mod host_table;
mod table;
pub use table::Cause;

impl Cause {
    /// Reads a stored key.
    pub fn from_key(key: &str) -> Cause {
        let known = Cause::ALL.iter().find(|cause| cause.key() == key);
        known.cloned().unwrap_or_else(|| Cause::Unknown(key.into()))
    }

    /// Returns the part of the system that the cause belongs to.
    pub fn owner(&self) -> Owner {
        self.consequences().0
    }

    /// Returns the weight of the cause against the target.
    pub fn blame(&self) -> Blame {
        self.consequences().1
    }

    /// Returns the time of the next attempt.
    pub fn retry(&self) -> Retry {
        self.consequences().2
    }

    /// Returns true if the target is at fault, false if the failure may pass by itself.
    pub fn speaks_against_target(&self) -> bool {
        match self.blame() {
            Blame::Change | Blame::Service => true,
            Blame::None | Blame::Disturbed => false,
        }
    }

    /// Returns true if the remedy lies on the host. After any other rollback it is a fix or a retry.
    pub fn keeps_advice_after_rollback(&self) -> bool {
        matches!(self, Cause::MountMissing | Cause::Killed)
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.key())
    }
}

#[cfg(test)]
mod tests {
    use super::{Blame, Cause, Owner, Retry};

    fn keys(select: fn(&Cause) -> bool) -> String {
        let selected = Cause::ALL.iter().filter(|cause| select(cause));
        selected.map(Cause::key).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn consequences_and_their_causes() {
        for (found, expected) in [
            (
                keys(Cause::speaks_against_target),
                "exited restarting unhealthy not_listening local_url cut_off hook_failed cannot_start",
            ),
            (keys(|c| c.blame() == Blame::Service), "cannot_start"),
            (keys(|c| c.blame() == Blame::Disturbed), "name_taken vanished"),
            (keys(|c| c.retry() == Retry::NextRun), "image_name_taken image_reference disk_low"),
            (keys(|c| c.retry() == Retry::OnAnswer), "pull_network pull_stalled pull_failed"),
            (
                keys(|c| c.retry() == Retry::NextStart),
                "port_taken address_taken address_outside network_missing container_missing \
                 runtime_missing device_missing mount_missing",
            ),
            (
                keys(|c| c.owner() == Owner::Commit),
                "git_tree_malformed git_tree_too_large state_in_commit git_partial_clone",
            ),
            (
                keys(|c| c.owner() == Owner::Engine),
                "engine_not_running engine_denied engine_too_old engine_refused engine \
                 engine_interrupted",
            ),
        ] {
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn every_key_is_read_back_even_an_unknown_one() {
        for cause in Cause::ALL {
            assert_eq!(Cause::from_key(cause.key()), *cause);
        }
        let unknown = Cause::from_key("of_a_later_version");
        assert_eq!(unknown.key(), "of_a_later_version");
        assert!(!unknown.speaks_against_target());
    }
}
