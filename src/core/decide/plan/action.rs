//! The output of the planner: one action per compose service, with its reason. Plain values.

use super::gist::Gist;
use super::key::ServiceKey;
use super::policy::Builder;
use crate::decide::named::named_enum;
use crate::decide::version::VersionChange;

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

    /// The [`Action::verb`] of a removal that only stops.
    pub const STOP: &str = "stop";

    /// The [`Action::verb`] for a job.
    pub const SCHEDULE: &str = "schedule";

    /// The key of its compose service.
    pub fn key(&self) -> ServiceKey {
        ServiceKey::new(&self.project, &self.compose_service)
    }

    /// Returns true if its compose service is `key`.
    pub fn belongs_to(&self, key: &ServiceKey) -> bool {
        self.project == key.project && self.compose_service == key.service
    }

    /// Returns true if compose creates containers for this action, or will at the times of a job.
    pub fn makes(&self) -> bool {
        match self.step {
            Step::Recreate => true,
            Step::Start => self.containers.is_empty(),
            Step::Remove | Step::Signal | Step::Nothing => false,
        }
    }

    /// Returns true if it gives a job its version, and so touches no container.
    pub fn schedules(&self) -> bool {
        self.makes() && self.gist == Gist::Job
    }

    /// Returns true for a removal that stops its containers and keeps them.
    pub fn only_stops(&self) -> bool {
        self.step == Step::Remove && self.gist == Gist::OnlyStops
    }

    /// Returns true if it replaces or removes containers, provided that there are any. A start replaces
    /// those that count as missing, unless it adds a replica.
    pub fn deletes(&self) -> bool {
        match self.step {
            Step::Recreate => true,
            Step::Start => self.makes() && self.image.running.is_none(),
            Step::Remove => !self.only_stops(),
            Step::Signal | Step::Nothing => false,
        }
    }

    /// The name of its step in all output.
    pub fn verb(&self) -> &'static str {
        match self.step {
            _ if self.only_stops() => Action::STOP,
            _ if self.schedules() => Action::SCHEDULE,
            step => step.name(),
        }
    }

    /// Returns true if renew has to build its image first.
    pub fn builds(&self) -> bool {
        self.pull && self.image.builder == Builder::Renew
    }

    /// Returns true if its image has to come from a registry first.
    pub fn pulls(&self) -> bool {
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
    pub fn is_quiet(&self) -> bool {
        matches!(
            (self.reason, &self.gist),
            (Reason::Settled | Reason::Completed, _) | (Reason::Adopted, Gist::Adopted)
        )
    }

    /// Returns true if its compose service is as declared, as far as the planner sees.
    pub fn is_idle(&self) -> bool {
        self.step == Step::Nothing && (self.reason.is_in_sync() || self.reason == Reason::Completed)
    }

    /// Replaces the detail and its kind.
    pub fn explain(&mut self, gist: Gist, detail: String) {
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
        format!("wanted: {} ({})", self.verb(), self.reason.name())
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
    /// The versions of both, if they are on this host and tell any.
    pub versions: Option<VersionChange>,
}

named_enum! {
    /// The operation on a compose service.
    pub enum Step {
        /// The containers are replaced. This action and the next are called `schedule` for a
        /// [job](jobs.md), which gets its version and no container.
        Recreate = "recreate",
        /// A container that should run is started, or created if it is missing.
        Start = "start",
        /// Containers are stopped and removed; their volumes stay. The action is called `stop` for an
        /// [orphan that is kept](rules/drift.md#orphans).
        Remove = "remove",
        /// Running containers get a signal and keep running.
        Signal = "signal",
        /// Nothing.
        Nothing = "none",
    }
}

named_enum! {
    /// The reason for a step, or for taking none.
    pub enum Reason {
        /// The declared reference points to another image than the container's: git has a new reference,
        /// the tag moved in the registry, or it was rebuilt or pulled on this host.
        /// - actions: `recreate`
        /// - what you can do: `image_check: "local"` stops asking registries; leave `image` out of `recreate_on`
        Image = "image",
        /// renew [builds](build.md) the image, and its sources or base images have changed; the detail
        /// names them.
        /// - actions: `recreate`
        /// - what you can do: leave `image` out of `recreate_on`, or turn `build` off
        Build = "build",
        /// `env_file` changed since the container was created; applies by default to every compose service
        /// of the service, whether it reads the file or not, except completed one-shots.
        /// - actions: `recreate`
        /// - what you can do: `env_restart: "changed"` narrows it, and nothing switches it off: see [the env file](rules/drift.md#the-env-file)
        Env = "env",
        /// The resolved definition differs from the one last applied (the detail names the keys, never
        /// values), or somebody recreated the container from another one; with `remove`: git scaled the
        /// service down.
        /// - actions: `recreate`, `remove`
        /// - what you can do: leave `config` out of `recreate_on`
        Config = "config",
        /// A mounted file or folder of the repository, or a `configs:` or `secrets:` source in it, changed;
        /// [`files_action`](rules/drift.md#changed-files) selects the action.
        /// - actions: `recreate`, `signal`, `none`
        /// - what you can do: leave `files` out of `recreate_on`
        Files = "files",
        /// It shares something with a container that is replaced, gone, or was started later; or it asks to
        /// be restarted with that container; or it lost one of its networks. The detail says which.
        /// - actions: `recreate`, `start`
        /// - what you can do: see [dependent containers](rules/ordering.md#dependent-containers)
        Dependent = "dependent",
        /// There is no container, or fewer than declared; with `none` it is [left
        /// alone](rules/healing.md#healing).
        /// - actions: `start`, `none`
        /// - what you can do: to keep it away, take it out of git, set its replicas to 0, or set `heal`
        Missing = "missing",
        /// A container that should run has exited; the detail has the code; with `none` it is [left
        /// alone](rules/healing.md#healing).
        /// - actions: `start`, `none`
        /// - what you can do: the same as for `missing`
        Stopped = "stopped",
        /// Its health check fails, and `recreate_on` has `unhealthy`.
        /// - actions: `recreate`
        /// - what you can do: leave `unhealthy` out of `recreate_on`
        Unhealthy = "unhealthy",
        /// It started after a power cut on a mounted file that had lost its content. The file is repaired first.
        /// - actions: `recreate`
        /// - what you can do: nothing is needed; see [power cuts](reliability.md#power-cuts)
        Damaged = "damaged",
        /// A container of the project whose compose service git does not run.
        /// - actions: `remove`, `none`
        /// - what you can do: renew [removes its own](rules/drift.md#orphans), or stops it if it has an anonymous volume, but not while a service of `renew.json` does not resolve; remove any other by hand
        Orphan = "orphan",
        /// Everything is as declared.
        /// - actions: `none`
        Settled = "settled",
        /// Seen for the first time; recorded as it runs, not touched. The detail says how it differs from
        /// git, if it does.
        /// - actions: `none`
        /// - what you can do: see [takeover](rules/drift.md#takeover)
        Adopted = "adopted",
        /// Everything else is as declared, and the registry lookup failed.
        /// - actions: `none`
        /// - what you can do: the next run asks again
        Unknown = "unknown",
        /// A one-shot that exited with 0.
        /// - actions: `none`
        Completed = "completed",
        /// The image has a `build:` section, and is missing or [older than its
        /// sources](build.md#building-by-hand); beside another reason, the detail says so.
        /// - actions: `none`
        /// - what you can do: `renew compose NAME -- build`, or `"build": true`
        NeedsBuild = "needs_build",
        /// A person froze the container with `docker pause`, or ran `renew rollback`; any change waits.
        /// - actions: `none`
        /// - what you can do: `docker unpause`; `renew follow NAME`
        Held = "held",
        /// renew does not make this change by itself; the detail says why.
        /// - actions: `none`
        /// - what you can do: see [refused changes](rules/refusals.md#refused-changes)
        Refused = "refused",
        /// `mode` is `observe`; the detail has the wanted action.
        /// - actions: `none`
        /// - what you can do: set `mode` to `apply`
        Observed = "observed",
        /// The change needs [approval](updates.md#ask-before-an-update), a job runs on its data,
        /// no [window](rules/healing.md#windows) is open, a moved tag is [too new](rules/images.md#minimum-age)
        /// (`image_too_new`), or the change failed for a temporary cause and is [retried
        /// later](rules/failures.md#quarantine); the detail has the time and the wanted action.
        /// - actions: `none`
        /// - what you can do: wait; `renew approve NAME`; `renew sync --now` for a window or an age, `renew retry NAME` after a failure
        Deferred = "deferred",
        /// A person paused the service; it was not observed, and the action shows the recorded state.
        /// - actions: `none`
        /// - what you can do: see [pausing](maintenance.md#pause-a-service)
        Paused = "paused",
        /// This target [failed before](rules/failures.md#quarantine), alone or together with another; with
        /// `remove`: the failed compose service is not part of the current release.
        /// - actions: `none`, `remove`
        /// - what you can do: push a fix, or `renew retry NAME`
        Quarantined = "quarantined",
        /// The change is impossible now, or is in [back-off](rules/failures.md#back-off); the detail
        /// begins with an [error reason](errors.md) and ends with the wanted action.
        /// - actions: `none`
        /// - what you can do: follow the error's resolution; `renew retry NAME`
        Blocked = "blocked",
        /// Only among the `waits` of `renew status`: the change is [left
        /// running](rules/failures.md#a-container-at-work) without a verdict.
        /// - actions: `none`
        /// - what you can do: a later run; `renew rollback NAME`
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
            | Reason::Damaged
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
    pub fn is_kept_back_by_policy(self) -> bool {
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
            Reason::Unhealthy | Reason::Dependent | Reason::Damaged => Group::Repair,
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
