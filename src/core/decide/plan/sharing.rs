//! Namespaces and volumes that containers share, as declared and as observed. Plain values;
//! `dependents` draws the consequences.

/// A declared dependency of a compose service on a resource of another container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tie {
    /// The shared resource.
    pub shared: Shared,
    /// The owner of the resource.
    pub parent: Parent,
}

/// A kind of shared resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shared {
    /// `network_mode`.
    Network,
    /// `ipc`.
    Ipc,
    /// `pid`.
    Processes,
    /// `volumes_from`.
    Volumes,
    /// No resource, but `depends_on` says `restart: true`.
    Restarts,
}

impl Shared {
    /// Returns true for a namespace, which the dependent loses as soon as the parent stops.
    pub fn is_namespace(self) -> bool {
        self.mode_key().is_some()
    }

    /// The key that declares a shared namespace in a compose file.
    pub fn mode_key(self) -> Option<&'static str> {
        match self {
            Shared::Network => Some("network_mode"),
            Shared::Ipc => Some("ipc"),
            Shared::Processes => Some("pid"),
            Shared::Volumes | Shared::Restarts => None,
        }
    }

    /// The phrase for messages, as in "shares the network of x".
    pub fn phrase(self) -> &'static str {
        match self {
            Shared::Network => "shares the network of",
            Shared::Ipc => "shares the ipc namespace of",
            Shared::Processes => "shares the pid namespace of",
            Shared::Volumes => "takes the volumes of",
            Shared::Restarts => "restarts with",
        }
    }
}

/// The owner of a shared resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Parent {
    /// A compose service of the same stack. One `up` creates both in the right order.
    Service(String),
    /// A container, by name. Compose resolves the name when it starts, so one `up` for both would
    /// join the old container.
    Container(String),
}

/// The observed connection of a container to a resource of its parent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Join {
    /// The shared resource.
    pub shared: Shared,
    /// The id or name of the parent, as the engine reports it.
    pub with: String,
    /// The state of the connection.
    pub state: Joined,
}

/// The state of a [`Join`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Joined {
    /// The resource is still shared.
    Holds,
    /// The parent is there and does not run.
    ParentDown,
    /// The parent restarted, and the dependent is still in its previous namespaces.
    ParentRestarted,
    /// The parent container was removed.
    ParentGone,
    /// The parent container was removed, and no other container has the declared name.
    NobodyThere,
}
