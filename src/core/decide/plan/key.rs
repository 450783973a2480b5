//! The identity of a compose service on a host.

/// Names a compose service together with its project. Keys sort by project first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServiceKey {
    /// The compose project.
    pub project: String,
    /// The name of the compose service.
    pub service: String,
}

impl ServiceKey {
    /// The key of the compose service `service` in `project`.
    pub fn new(project: &str, service: &str) -> ServiceKey {
        ServiceKey { project: project.to_owned(), service: service.to_owned() }
    }
}
