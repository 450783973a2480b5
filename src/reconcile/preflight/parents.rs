//! Checks the containers that a new container refers to by name (its parents), as in
//! `network_mode: "container:vpn"`. They must exist, and must run if a namespace is shared. Compose
//! notices that only after it has removed the old container.

use super::lookup::{Blocked, Candidate, Preflight};
use super::providers;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::ContainerId;
use renew_core::decide::plan::{Parent, Resource, Shared, Step, is_name_of};
use renew_stacks::model::sharing;
use renew_stacks::model::variables::plain;
use renew_stacks::model::views::ServiceView;

/// A reference to another container.
#[derive(Debug, PartialEq, Eq)]
struct Need {
    /// The name or id of the container.
    parent: String,
    /// The relation for a message, as in "shares the network of".
    relation: &'static str,
    /// The field of the compose file that has the reference.
    field: &'static str,
    must_run: bool,
}

/// The reason why a container cannot be used.
enum Defect {
    Missing,
    Stopped,
    /// The container does not share its IPC namespace.
    PrivateIpc,
}

/// Reports the first needed container that will not be usable. A compose service that is `blocked`
/// does not count as creating its container.
pub(super) fn check(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
    blocked: &Blocked,
) -> Result<Option<Problem>, Problem> {
    for need in needs(candidate.declared) {
        let Need { parent, relation, field, .. } = &need;
        if will_start(preflight, parent, blocked) {
            continue;
        }
        let Some(defect) = defect(preflight, &need)? else { continue };
        let needs = format!("{} {relation} the container {parent}", candidate.name());
        let (why, fix) = match defect {
            Defect::Missing => ("does not exist", format!("create and start {parent}")),
            Defect::Stopped => ("does not run", format!("`docker start {parent}`")),
            Defect::PrivateIpc => {
                ("does not share it", format!("make {parent} with `ipc: shareable`"))
            }
        };
        // A provider is another stack or service that creates the container. If it does so before
        // this container is created, nothing is wrong.
        let (why, resolution) =
            match providers::find(preflight, &Resource::Container(parent.to_owned())) {
                Some(provider) if provider.is_in_time => continue,
                Some(provider) => {
                    (format!("{why}, and {} makes it", provider.name), provider.resolution())
                }
                None => {
                    (why.to_owned(), format!("{fix}, or correct `{field}:` in the compose file"))
                }
            };
        let message = format!("{needs}, which {why}");
        return Ok(Some(Problem::engine(Cause::ContainerMissing, message, resolution)));
    }
    Ok(None)
}

/// Lists the needed containers that are not usable now.
pub(super) fn unavailable(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Vec<Resource>, Problem> {
    let mut lacking = Vec::new();
    for need in needs(candidate.declared) {
        if !will_start(preflight, &need.parent, &Blocked::new())
            && defect(preflight, &need)?.is_some()
        {
            lacking.push(Resource::Container(need.parent));
        }
    }
    Ok(lacking)
}

/// Returns true if this run creates or starts a container with this name.
fn will_start(preflight: &Preflight<'_>, container: &str, blocked: &Blocked) -> bool {
    preflight.actions.iter().filter_map(|action| preflight.candidate(action)).any(|other| {
        let fixed_name = other.declared.container_name().map(plain);
        matches!(other.action.step, Step::Start | Step::Recreate)
            && !blocked.contains_key(&other.key)
            && is_name_of(container, &other.key, fixed_name.as_deref())
    })
}

/// Says why the needed container cannot be used. One that is about to go counts as missing.
fn defect(preflight: &Preflight<'_>, need: &Need) -> Result<Option<Defect>, Problem> {
    let found = preflight.clients.engine()?.inspect(&ContainerId(need.parent.clone()))?;
    let Some(found) = found.filter(|found| !preflight.is_leaving(&found.id)) else {
        return Ok(Some(Defect::Missing));
    };
    let lives = found.has_process();
    let shares = need.field != "ipc" || !matches!(&*found.ipc_mode, "private" | "none");
    Ok(match (lives || !need.must_run, shares) {
        (false, _) => Some(Defect::Stopped),
        (true, false) => Some(Defect::PrivateIpc),
        (true, true) => None,
    })
}

/// Lists the references of a definition to containers by name.
fn needs(declared: ServiceView<'_>) -> Vec<Need> {
    let tied = sharing::ties(declared).into_iter().filter_map(|tie| match tie.parent {
        Parent::Container(name) => Some(Need {
            parent: plain(&name),
            relation: tie.shared.phrase(),
            field: tie.shared.mode_key().unwrap_or("volumes_from"),
            must_run: tie.shared != Shared::Volumes,
        }),
        Parent::Service(_) => None,
    });
    // Outside docker's default bridge a link is only an alias, and the engine does not check it.
    let links = declared.external_links().filter(|_| declared.network_mode() == Some("bridge"));
    let linked = links.map(|link| Need {
        parent: plain(link.split(':').next().unwrap_or(link)),
        relation: "is linked to",
        field: "external_links",
        must_run: true,
    });
    tied.chain(linked).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::needs;
    use renew_stacks::model::views::ServiceView;

    #[test]
    fn references_to_named_containers_are_found() {
        for (declared, expected) in [
            (json!({}), ""),
            (json!({"network_mode": "service:x", "volumes_from": ["x"]}), ""),
            (json!({"network_mode": "container:vpn"}), "network_mode vpn alive"),
            (json!({"ipc": "container:a", "pid": "container:b"}), "ipc a alive, pid b alive"),
            (json!({"volumes_from": ["container:data:ro", "x:ro"]}), "volumes_from data"),
            (json!({"external_links": ["db:sql"], "networks": {"default": null}}), ""),
            (
                json!({"external_links": ["db:sql", "web"], "network_mode": "bridge"}),
                "external_links db alive, external_links web alive",
            ),
        ] {
            let words = needs(ServiceView::new(&declared)).into_iter().map(|need| {
                format!(
                    "{} {}{}",
                    need.field,
                    need.parent,
                    if need.must_run { " alive" } else { "" }
                )
            });
            assert_eq!(words.collect::<Vec<_>>().join(", "), expected, "{declared}");
        }
    }
}
