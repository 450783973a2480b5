//! Lists the ties of a compose service: the namespaces, volumes and restarts that it shares with
//! another container, its parent.
//!
//! With `network_mode: service:vpn`, `web` loses its network when `vpn` is recreated, so the
//! planner has to recreate `web` too. Compose leaves `service:x` and `container:x` unresolved in
//! its output, so they are parsed here.

use crate::model::views::ServiceView;
use renew_core::decide::plan::{Parent, Shared, Tie};

/// Lists the ties of a service to other containers, with the strongest tie to each parent first.
pub fn ties(service: ServiceView<'_>) -> Vec<Tie> {
    let mut ties = Vec::new();
    for shared in [Shared::Network, Shared::Ipc, Shared::Processes] {
        let Some(key) = shared.mode_key() else { continue };
        let parent = match service.0[key].as_str().and_then(|mode| mode.split_once(':')) {
            Some(("container", name)) => Parent::Container(name.to_owned()),
            Some(("service", name)) => Parent::Service(name.to_owned()),
            _ => continue,
        };
        ties.push(Tie { shared, parent });
    }
    ties.extend(volumes_from(service).map(|parent| Tie { shared: Shared::Volumes, parent }));
    for (name, how) in service.0["depends_on"].as_object().into_iter().flatten() {
        let parent = Parent::Service(name.clone());
        // Compose adds `restart: true` for every shared namespace.
        let tied = ties.iter().any(|tie| tie.parent == parent);
        if how["restart"] == true && !tied {
            ties.push(Tie { shared: Shared::Restarts, parent });
        }
    }
    ties
}

/// Lists the containers whose namespaces or volumes a service shares by their names. Only those can be of
/// another stack.
pub fn named_parents(service: ServiceView<'_>) -> impl Iterator<Item = String> + use<> {
    ties(service).into_iter().filter_map(|tie| match tie.parent {
        Parent::Container(name) => Some(name),
        Parent::Service(_) => None,
    })
}

/// Parses the entries of `volumes_from`: `x`, `x:ro`, `container:x` or `container:x:ro`.
pub(super) fn volumes_from(service: ServiceView<'_>) -> impl Iterator<Item = Parent> {
    service.volumes_from().map(|entry| {
        let mut parts = entry.split(':');
        match (parts.next().unwrap_or_default(), parts.next()) {
            ("container", Some(name)) => Parent::Container(name.to_owned()),
            (name, _) => Parent::Service(name.to_owned()),
        }
    })
}
