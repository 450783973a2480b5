//! The reasons for which git's version of a compose service does not run.

use std::fmt;

use crate::decide::next_command::NextCommand;
use crate::decide::plan::StopTool;

/// One reason. Of two with the same effect, the user sees the one that is listed first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Why {
    /// The service is held on its release. This and the next three have a description.
    Hold(String),
    /// Its target has failed.
    Quarantine(String),
    /// Its target has failed for a cause that may pass.
    Retry(String),
    /// Its target went back with one that failed.
    Companion(String),
    /// An order to go back to this release is being carried out.
    Order(u64),
    /// A restore has removed its containers.
    Restore,
    /// Another service has failed with a mounted file, which goes back for all.
    FailedFile(SharedFile),
    /// Nobody has accepted that this project takes the place of its own.
    Rename(String),
    /// Another service has failed with a mounted file, and this one cannot go back.
    SharedFile(SharedFile),
    /// The target cannot be read.
    Unusable(Unusable),
    /// The state was lost, and a person has to run this command.
    LostState(String),
    /// This run only heals beside a build.
    Build,
    /// A newer commit is being downloaded.
    Download,
    /// A rollback is ordered or under way.
    Rollback,
    /// No window is open before this time.
    Window(String),
    /// A pause began during the run.
    Pause,
    /// A job runs in this container, or a one-shot on data that has to be copied.
    Job(String),
    /// The lease has no free slot.
    LeaseSlot,
    /// It is down, and cannot be created as git declares it.
    Down,
    /// A person has to run this command.
    Approval(String),
    /// It was stale when renew was upgraded, and waits for this command or for its next change.
    Upgrade(String),
    /// This heir would start without the data of a compose service that git drops.
    EmptyHeir(String),
    /// This compose service gets the same new image, and its container may hold a database.
    SharedImage(String),
    /// A file on the host has dropped it, and nobody has accepted its removal.
    HostFile,
    /// Somebody has put another version in the place of renew's own container.
    Repaired,
    /// A tool has stopped this compose service.
    Tool(StopTool, String),
    /// A person has stopped this compose service, or taken it down.
    Stop(String),
    /// Git removes it, but the release of this compose service still needs it.
    NeededBy(String),
    /// It has a tie to this compose service, whose image cannot be pulled.
    MissingImage(String),
    /// This dependency has failed with its new image.
    Dependency(String),
    /// The engine may start nothing, as this failure suggests.
    StartOutage(String),
    /// Somebody has run `docker pause`.
    Frozen,
    /// A veto, a refusal or a stop is in the way. Its action says which.
    Obstacle,
    /// The new image is too young.
    Age,
    /// The new image has not been pulled.
    Pull,
}

/// A mounted file with which a compose service of another service has failed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SharedFile {
    pub service: String,
    pub compose_service: String,
    pub path: String,
}

/// The part of a target that cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unusable {
    Settings,
    EnvFile,
    Stack,
}

impl Why {
    /// Returns true if it began with a failed change.
    pub fn is_failure(&self) -> bool {
        matches!(
            self,
            Why::Quarantine(_)
                | Why::Retry(_)
                | Why::Companion(_)
                | Why::Restore
                | Why::FailedFile(_)
        )
    }

    /// Returns true if containers are rolled back to the current release, not only kept running.
    pub fn restores(&self) -> bool {
        self.is_failure() || self.is_hold()
    }

    /// Returns true if the whole service is to run an earlier release, as after `renew rollback`.
    pub fn is_hold(&self) -> bool {
        matches!(self, Why::Hold(_) | Why::Order(_))
    }
}

/// Describes a reason for going back. Any other continues the word "until".
impl fmt::Display for Why {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Why::Hold(text) | Why::Quarantine(text) | Why::Retry(text) | Why::Companion(text) => {
                write!(out, "{text}")
            }
            Why::Order(release) => write!(out, "release {release} stays for this run"),
            Why::Restore => write!(out, "waits until its data is back"),
            Why::FailedFile(SharedFile { service, compose_service, path }) => write!(
                out,
                "waits for {compose_service} of {service}, which failed with {path}; pushing a \
                 fix or {} lifts it",
                NextCommand::Retry.command(service)
            ),
            Why::Rename(project) => write!(out, "project {project} may take its place"),
            Why::SharedFile(SharedFile { service, compose_service, path }) => {
                write!(out, "{compose_service} of {service} works with {path}")
            }
            Why::Unusable(Unusable::Settings) => write!(out, "its x-renew is valid"),
            Why::Unusable(Unusable::EnvFile) => write!(out, "the env file can be read"),
            Why::Unusable(Unusable::Stack) => write!(out, "the target resolves"),
            Why::LostState(command) => write!(out, "{command} (state_lost)"),
            Why::Build => write!(out, "the build or the wait has ended"),
            Why::Download => write!(out, "the newer commit has arrived"),
            Why::Rollback => write!(out, "the rollback is done or called off"),
            Why::Window(time) => write!(out, "{time}"),
            Why::Pause => write!(out, "the pause has ended"),
            Why::Job(container) => write!(out, "the job {container} has ended"),
            Why::LeaseSlot => write!(out, "this host gets a lease slot"),
            Why::Down | Why::Obstacle => write!(out, "it is no longer blocked"),
            Why::Approval(command) => write!(out, "{command} (needs_approval)"),
            Why::Upgrade(command) => {
                write!(out, "{command} or its next change in git (left_by_upgrade)")
            }
            Why::EmptyHeir(name) => write!(out, "{name} is allowed to start without the old data"),
            Why::SharedImage(name) => {
                write!(out, "{name}, which gets the same image, may be replaced")
            }
            Why::HostFile => {
                write!(out, "the host's files run it again, or its removal is accepted")
            }
            Why::Repaired => write!(
                out,
                "git or its tag brings another version, since somebody has replaced its container by hand"
            ),
            Why::Tool(tool, name) => write!(out, "{tool} starts {name}"),
            Why::Stop(name) => write!(out, "{name}, which was stopped on purpose, runs again"),
            Why::NeededBy(name) => write!(out, "{name}, which needs it, has changed"),
            Why::MissingImage(name) => write!(out, "the image of {name} can be pulled"),
            Why::Dependency(name) => write!(out, "{name} works with the new image"),
            Why::StartOutage(failure) => {
                write!(out, "a container starts on this host, since {failure}")
            }
            Why::Frozen => write!(out, "`docker unpause`"),
            Why::Age => write!(out, "the new image is old enough"),
            Why::Pull => write!(out, "the new image is pulled"),
        }
    }
}
