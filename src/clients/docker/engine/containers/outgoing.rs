//! The names that an old container has while its successor runs beside it. A rename is atomic and
//! outlasts a kill, so the name alone says how far such a change has come.

use crate::docker::engine::types::Container;

/// The stage of a container that has given up its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outgoing {
    /// It serves as before, and may get its name back.
    Serving,
    /// Its drain has begun, so it is never used again.
    Draining,
}

impl Outgoing {
    /// The stage that the name of a container shows.
    pub fn of(container: &Container) -> Option<Outgoing> {
        let stages = [Outgoing::Serving, Outgoing::Draining].into_iter();
        // The first test spares all other containers the formatting.
        let mut stages = stages.filter(|_| container.name.ends_with(short_id(container)));
        stages.find(|stage| container.name.ends_with(&stage.suffix(container)))
    }

    /// The name of a container at this stage.
    pub fn name(self, container: &Container) -> String {
        format!("{}{}", usual_name(container), self.suffix(container))
    }

    /// Contains the container's own id, so that no name of a user's is mistaken for it.
    fn suffix(self, container: &Container) -> String {
        let word = match self {
            Outgoing::Serving => "old",
            Outgoing::Draining => "draining",
        };
        format!("_{word}_{}", short_id(container))
    }
}

/// The name that compose gave a container.
pub fn usual_name(container: &Container) -> &str {
    let suffix = Outgoing::of(container).map(|stage| stage.suffix(container));
    suffix.and_then(|suffix| container.name.strip_suffix(&suffix)).unwrap_or(&container.name)
}

fn short_id(container: &Container) -> &str {
    let id = container.id.as_str();
    id.get(..12).unwrap_or(id)
}
