//! The namespaces, volumes and restarts that a service shares with other containers. Compose leaves
//! `service:x` and `container:x` unresolved.

use serde_json::Value;

use crate::decide::plan::{Parent, Shared, Tie};

/// Lists the ties of a service to other containers, with the strongest tie to each parent first.
pub fn ties(service: &Value) -> Vec<Tie> {
    let mut ties = Vec::new();
    for shared in [Shared::Network, Shared::Ipc, Shared::Processes] {
        let Some(key) = shared.mode_key() else { continue };
        let parent = match service[key].as_str().and_then(|mode| mode.split_once(':')) {
            Some(("container", name)) => Parent::Container(name.to_owned()),
            Some(("service", name)) => Parent::Service(name.to_owned()),
            _ => continue,
        };
        ties.push(Tie { shared, parent });
    }
    for from in service["volumes_from"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        ties.push(Tie { shared: Shared::Volumes, parent: volumes_parent(from) });
    }
    for (name, how) in service["depends_on"].as_object().into_iter().flatten() {
        let parent = Parent::Service(name.clone());
        // Compose adds `restart: true` for every shared namespace.
        let tied = ties.iter().any(|tie| tie.parent == parent);
        if how["restart"] == true && !tied {
            ties.push(Tie { shared: Shared::Restarts, parent });
        }
    }
    ties
}

/// Parses `x`, `x:ro`, `container:x` or `container:x:ro`.
fn volumes_parent(from: &str) -> Parent {
    let (container, name) = match from.strip_prefix("container:") {
        Some(rest) => (true, rest),
        None => (false, from),
    };
    let name = name.split(':').next().unwrap_or(name).to_owned();
    if container { Parent::Container(name) } else { Parent::Service(name) }
}
