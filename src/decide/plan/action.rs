//! The output of the planner: one action per compose service, with its reason. Plain values.

use super::gist::Gist;
use super::key::ServiceKey;
use super::policy::Builder;
use crate::decide::named::named_enum;

/// One decision about one compose service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Action {
    /// Its compose project.
    pub project: String,
    /// The name of the compose service.
    pub compose_service: String,
    /// The step to take.
    pub step: Step,
    /// True if the image has to be pulled or built first.
    pub pull: bool,
    /// The reason for the step.
    pub reason: Reason,
    /// The reason, explained for people.
    pub detail: String,
    /// The kind of that explanation.
    pub gist: Gist,
    /// The running and the declared image.
    pub image: ImagePair,
    /// The containers to start, remove or signal. A `Start` without any lets compose create them. A
    /// `Recreate` lists the stopped ones, which are started if it proves impossible.
    pub containers: Vec<String>,
}

impl Action {
    /// The detail of an adoption on which there is nothing more to say.
    pub const ADOPTED: &str = "first seen; taken over as it runs";

    /// The key of its compose service.
    pub fn key(&self) -> ServiceKey {
        ServiceKey::new(&self.project, &self.compose_service)
    }

    /// Returns true if its compose service is `key`.
    pub fn belongs_to(&self, key: &ServiceKey) -> bool {
        self.project == key.project && self.compose_service == key.service
    }

    /// Returns true if compose creates containers for this action.
    pub fn makes(&self) -> bool {
        match self.step {
            Step::Recreate => true,
            Step::Start => self.containers.is_empty(),
            Step::Remove | Step::Signal | Step::Nothing => false,
        }
    }

    /// Returns true if renew has to build its image first.
    pub(crate) fn builds(&self) -> bool {
        self.pull && self.image.builder == Builder::Renew
    }

    /// Returns true if its image has to come from a registry first.
    pub(crate) fn pulls(&self) -> bool {
        self.pull && !self.builds()
    }

    /// Returns true if it only starts existing containers.
    pub fn starts_again(&self) -> bool {
        self.step == Step::Start && !self.containers.is_empty()
    }

    /// Returns true for a restart that rejoins the namespaces of a restarted parent. Such a restart
    /// is useless until the parent is healthy.
    pub fn restarts(&self) -> bool {
        self.starts_again() && self.reason == Reason::Dependent
    }

    /// Returns true if it recreates containers to follow git, not to repair them.
    pub fn follows(&self) -> bool {
        self.step == Step::Recreate && !self.reason.is_repair()
    }

    /// Returns true if all is well with its compose service, and its detail adds nothing.
    pub(crate) fn is_quiet(&self) -> bool {
        matches!(
            (self.reason, &self.gist),
            (Reason::Settled | Reason::Completed, _) | (Reason::Adopted, Gist::Adopted)
        )
    }

    /// Replaces the detail and its kind.
    pub(crate) fn explain(&mut self, gist: Gist, detail: String) {
        (self.gist, self.detail) = (gist, detail);
    }

    /// Turns the action into doing nothing, for `reason`. Keeps the detail.
    pub(super) fn cancel(&mut self, reason: Reason) {
        self.step = Step::Nothing;
        self.reason = reason;
        self.pull = false;
        self.containers.clear();
    }

    /// The step and its reason, to be quoted when the action is cancelled.
    pub fn wanted(&self) -> String {
        format!("wanted: {} ({})", self.step.name(), self.reason.name())
    }

    /// [`Action::wanted`], followed by the detail.
    pub(super) fn wanted_in_detail(&self) -> String {
        format!("{}, {}", self.wanted(), self.detail)
    }
}

/// The image that runs (its id) and the reference that is declared.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImagePair {
    /// Image id of the running container.
    pub running: Option<String>,
    /// Reference in the compose file.
    pub declared: Option<String>,
    /// The one who builds the declared image.
    pub builder: Builder,
}

named_enum! {
    /// The operation on a compose service.
    pub enum Step {
        /// Its containers are replaced.
        Recreate = "recreate",
        /// A container that should run is started or made.
        Start = "start",
        /// Its containers are removed.
        Remove = "remove",
        /// It gets a signal.
        Signal = "signal",
        /// Nothing.
        Nothing = "none",
    }
}

named_enum! {
    /// The reason for a step, or for taking none.
    pub enum Reason {
        /// The container runs another image than the reference resolves to.
        Image = "image",
        /// The sources of an image that renew builds changed.
        Build = "build",
        /// The secret env file changed.
        Env = "env",
        /// The definition changed.
        Config = "config",
        /// A mounted file of the repository changed.
        Files = "files",
        /// It shares something with a container that is replaced, gone or restarted.
        Dependent = "dependent",
        /// No container, or too few.
        Missing = "missing",
        /// A container that should run does not.
        Stopped = "stopped",
        /// A container's health check fails.
        Unhealthy = "unhealthy",
        /// The compose service left the stack.
        Orphan = "orphan",
        /// Everything is as declared.
        Settled = "settled",
        /// Taken over: recorded without a change.
        Adopted = "adopted",
        /// The registry could not be asked.
        Unknown = "unknown",
        /// A one-shot that exited 0.
        Completed = "completed",
        /// A person has to build the image.
        NeedsBuild = "needs_build",
        /// An operator ran `docker pause` or `renew rollback`.
        Held = "held",
        /// Not done by renew itself; the detail says what to do.
        Refused = "refused",
        /// Not done, because the mode is `observe`.
        Observed = "observed",
        /// Not done before a window opens, or before it is tried again.
        Deferred = "deferred",
        /// Not examined, because an operator paused the service.
        Paused = "paused",
        /// Not done, because the same target failed before.
        Quarantined = "quarantined",
        /// Planned, but impossible now.
        Blocked = "blocked",
        /// Done, and left running without a verdict.
        Unverified = "unverified",
    }
}

/// The groups of reasons that are treated alike.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Group {
    Drift,
    Repair,
    Down,
    InSync,
    Completed,
    NeedsOperator,
    Fallback,
    Deferred,
    Observed,
    Paused,
}

impl Reason {
    /// Returns true if a wanted change is postponed.
    pub fn puts_off(self) -> bool {
        matches!(
            self.group(),
            Group::NeedsOperator | Group::Fallback | Group::Deferred | Group::Paused
        )
    }

    /// Returns true if the compose service stays as it is, whatever git wants of it.
    pub fn stays(self) -> bool {
        self.puts_off() || self.group() == Group::Observed
    }

    /// Returns true if the run found a change and left it undone.
    pub fn is_pending(self) -> bool {
        matches!(
            self.group(),
            Group::NeedsOperator | Group::Fallback | Group::Deferred | Group::Observed
        )
    }

    /// Returns true if a change is stuck and the operator should hear of it.
    pub fn needs_operator(self) -> bool {
        self.group() == Group::NeedsOperator
    }

    /// Returns true if the current release is used in place of the target.
    pub fn is_fallback(self) -> bool {
        matches!(self.group(), Group::Fallback | Group::Deferred)
    }

    /// Returns true if containers are replaced or restarted although their target is unchanged.
    pub fn is_repair(self) -> bool {
        self.group() == Group::Repair
    }

    /// Returns true if no drift was found. A completed one-shot does not count.
    pub fn is_in_sync(self) -> bool {
        self.group() == Group::InSync
    }

    /// Returns true if an action with this reason keeps the record from naming the target commit.
    pub fn keeps_commit(self) -> bool {
        match self {
            Reason::Refused | Reason::Deferred | Reason::Held | Reason::Unverified => true,
            Reason::Image
            | Reason::Build
            | Reason::Env
            | Reason::Config
            | Reason::Files
            | Reason::Orphan
            | Reason::Unhealthy
            | Reason::Dependent
            | Reason::Missing
            | Reason::Stopped
            | Reason::Settled
            | Reason::Adopted
            | Reason::Unknown
            | Reason::Completed
            | Reason::NeedsBuild
            | Reason::Blocked
            | Reason::Quarantined
            | Reason::Observed
            | Reason::Paused => false,
        }
    }

    /// Returns true if a compose service without a step may still be recreated with its parent.
    pub(super) fn may_follow_parent(self) -> bool {
        matches!(self.group(), Group::InSync | Group::Down) || self == Reason::Files
    }

    /// Returns true if the mode, a window or a back-off keeps a change from being made.
    pub fn is_withheld_by_policy(self) -> bool {
        matches!(self.group(), Group::Observed | Group::Deferred)
    }

    fn group(self) -> Group {
        match self {
            Reason::Image
            | Reason::Build
            | Reason::Env
            | Reason::Config
            | Reason::Files
            | Reason::Orphan => Group::Drift,
            Reason::Unhealthy | Reason::Dependent => Group::Repair,
            Reason::Missing | Reason::Stopped => Group::Down,
            Reason::Settled | Reason::Adopted | Reason::Unknown => Group::InSync,
            Reason::Completed => Group::Completed,
            Reason::Refused | Reason::NeedsBuild | Reason::Blocked => Group::NeedsOperator,
            Reason::Quarantined | Reason::Held => Group::Fallback,
            Reason::Deferred | Reason::Unverified => Group::Deferred,
            Reason::Observed => Group::Observed,
            Reason::Paused => Group::Paused,
        }
    }
}
