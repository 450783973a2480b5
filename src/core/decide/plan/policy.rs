//! The operator's settings for a compose service: the drift to act on, the containers to heal, and
//! the permission for changes. Plain values; `limits` applies them.

use std::collections::BTreeSet;
use std::time::Duration;

/// The settings of one compose service.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policy {
    /// The kinds of drift that lead to a recreate.
    pub recreate_on: RecreateOn,
    /// The response to new content of the env file.
    pub env_restart: EnvRestart,
    /// The response to a changed mounted file.
    pub files: FilesAction,
    /// Mounted paths of the repository that are single files. A running container keeps the old
    /// file when git replaces it.
    pub single_files: BTreeSet<String>,
    /// The containers to start again.
    pub heal: Heal,
    /// The permission for changes.
    pub changes: Changes,
    /// The rule for pulling its image.
    pub fetch: Fetch,
    /// The time for which a moved tag must keep its digest before it is taken.
    pub image_min_age: Duration,
    /// The platform that its image is pulled for, as compose takes it; else that of the host.
    pub platform: Option<String>,
    /// The one who builds its image.
    pub builder: Builder,
    /// The host privileges it requests beyond those allowed. With any, it is not created.
    pub beyond: Vec<String>,
    /// The directories of renew that it could write. With any, creating it needs `renew accept`.
    pub exposes: Vec<String>,
}

impl Policy {
    /// The same for a job. Each of its runs gets a new container, which nobody makes by hand, so the
    /// settings that spare a container have nothing to apply to.
    #[must_use]
    pub fn for_job(self) -> Policy {
        let (recreate_on, files, heal) = Default::default();
        Policy { recreate_on, files, heal, env_restart: EnvRestart::Changed, ..self }
    }
}

/// The kinds of drift that lead to a recreate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecreateOn {
    /// Another image.
    pub image: bool,
    /// A changed definition.
    pub config: bool,
    /// A changed mounted file.
    pub files: bool,
    /// A failing health check.
    pub unhealthy: bool,
}

impl Default for RecreateOn {
    fn default() -> Self {
        RecreateOn { image: true, config: true, files: true, unhealthy: false }
    }
}

/// The compose services that new content of the env file recreates.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum EnvRestart {
    /// All, whether they use the file or not.
    #[default]
    All,
    /// Those whose definition has changed.
    Changed,
}

impl EnvRestart {
    /// Every word of the configuration file, in the order of the documentation.
    pub const WORDS: &[&str] = &[EnvRestart::All.word(), EnvRestart::Changed.word()];

    /// The word in the configuration file.
    pub const fn word(self) -> &'static str {
        match self {
            EnvRestart::All => "all",
            EnvRestart::Changed => "changed",
        }
    }
}

/// The rule for pulling the image of a compose service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Fetch {
    /// Pull if the image is missing or its tag has moved.
    #[default]
    Follow,
    /// Like `Follow`, but at most once in this interval.
    Every(Duration),
    /// Pull only if the image is missing.
    Missing,
    /// Never.
    Never,
}

impl Fetch {
    /// Returns true if the tag is compared with the registry.
    pub fn follows(self) -> bool {
        matches!(self, Fetch::Follow | Fetch::Every(_))
    }
}

/// The one who builds the image of a compose service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Builder {
    /// A person, or nobody.
    #[default]
    Operator,
    /// renew, from the target commit.
    Renew,
}

/// The response to a changed mounted file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum FilesAction {
    /// Recreate the containers.
    #[default]
    Recreate,
    /// Send this signal, named without `SIG`.
    Signal(String),
    /// Do nothing; the program rereads the file by itself.
    Nothing,
}

/// The containers that are started again when they are down.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Heal {
    /// All but those that a person has stopped or taken down since the boot. It has no word in the
    /// configuration file.
    #[default]
    Faults,
    /// Every container that should run.
    All,
    /// Containers that exited by themselves, not those that an operator stopped or removed.
    Crashed,
    /// No container.
    Nothing,
}

impl Heal {
    /// Every word of the configuration file, in the order of the documentation.
    pub const WORDS: &[&str] = &[Heal::All.word(), Heal::Crashed.word(), Heal::Nothing.word()];

    /// Returns true if the owner has said that a container may stay down for good.
    pub fn lets_rest(self) -> bool {
        matches!(self, Heal::Crashed | Heal::Nothing)
    }

    /// The word in the configuration file.
    pub const fn word(self) -> &'static str {
        match self {
            Heal::Faults => "unwritten",
            Heal::All => "all",
            Heal::Crashed => "crashed",
            Heal::Nothing => "none",
        }
    }
}

/// The permission to change containers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Changes {
    /// Changes are made now.
    #[default]
    Allowed,
    /// Changes are only reported.
    Observed,
    /// Changes wait until the described time. The current release is still healed.
    Deferred(String),
}

/// The treatment of containers whose compose service git does not run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Orphans {
    /// Report them.
    Keep,
    /// Remove those that renew has deployed or adopted, and report the others.
    #[default]
    Own,
    /// Remove them, whoever has made them.
    Remove,
    /// Report them, because for the given reason another service might declare them.
    Doubt(String),
}

/// How renew came by the containers of a compose service that git may have dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tenure {
    /// It has deployed or adopted them.
    Own,
    /// The same, but a version of renew that kept all orphans has seen git drop them.
    Spared,
}

/// The expected lifetime of a compose service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lifetime {
    /// Runs until stopped.
    Lasting,
    /// Runs once; exit 0 is its success.
    OneShot,
    /// Looks like a server and is changed like one, but exit 0 is a success.
    Either,
    /// A job, which runs on a schedule and gets no container from a deployment.
    Scheduled,
}

impl Lifetime {
    /// Returns true if an exit with 0 is a completion.
    pub fn may_end(self) -> bool {
        matches!(self, Lifetime::OneShot | Lifetime::Either)
    }
}
