//! The consequences of a cause: whose it is, what it says about a change, and when that is tried again.

/// The part of the system that a cause belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// The compose files, scripts or containers of one service.
    Stack,
    /// The tree of the target commit, which is then refused for all services.
    Commit,
    /// The git repository, its history or its remote.
    Repository,
    /// An image registry.
    Registry,
    /// The docker engine itself. The action that met the problem is not delayed for it.
    Engine,
    /// The host's resources, tools and files, or somebody else who uses them.
    Host,
    /// The configuration, state and processes of renew.
    Renew,
}

/// The weight of a cause against the target. It decides what is rolled back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Blame {
    /// A container ran and went bad, which speaks against everything that changed with it.
    Change,
    /// The engine refuses to start a container, which speaks against this compose service only.
    Service,
    /// The failure may pass by itself. A compose service is rolled back only if it is down.
    None,
    /// Somebody else worked on the same containers. The next run continues the change.
    Disturbed,
}

/// The time of the next attempt after a pull or an action has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retry {
    /// After the usual back-off.
    Later,
    /// In the next run, since this host can check the pull without asking a registry.
    NextRun,
    /// In the next run if a stopped container only has to be started, else after the back-off.
    NextStart,
    /// After the back-off, unless the registry, which did not answer, reports another cause first.
    OnAnswer,
}
