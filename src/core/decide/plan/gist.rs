//! The kind of an action's detail. Code reads this, and people read the text.

/// The start of the detail of an action with [`Gist::WentBack`].
pub const BACK: &str = "back to a good release";

/// What the detail of an action says, as far as step and reason do not.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Gist {
    /// Nothing that code has to know.
    #[default]
    Other,
    /// The container is recreated from the current release.
    WentBack,
    /// Somebody else recreated the container with another definition.
    RecreatedOutside,
    /// The container has lost these networks.
    Disconnected(Vec<String>),
    /// The image is built again for its base images alone.
    NewBase,
    /// Beside the image, these keys of the definition have changed.
    Redefined(String),
    /// A change waits until somebody starts the containers.
    AwaitsStart,
    /// The containers are taken over, and there is nothing more to say about them.
    Adopted,
    /// The start only ends the stop for a snapshot or a restore.
    AfterSnapshot,
    /// The obstacle with this key is in the way.
    Obstacle(String),
    /// Somebody has made the change by hand.
    StartedByHand,
    /// The removal only stops the containers, which are kept for their anonymous volumes.
    OnlyStops,
    /// The action is that of a job, and creates no container.
    Job,
}

/// Names some networks, as in "networks back, front".
pub fn networks(names: &[String]) -> String {
    format!("network{} {}", if names.len() == 1 { "" } else { "s" }, names.join(", "))
}
