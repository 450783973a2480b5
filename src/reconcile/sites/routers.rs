//! Warns if a stack defines a router of Traefik that a running container of another stack defines
//! differently. Traefik then drops both, so a copied stack takes the site of its model down.

use renew_base::problem::{Cause, Problem};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::plan::ServiceKey;
use renew_stacks::model::network::traefik;
use renew_stacks::stack::Stack;

/// Returns a warning for each such router of the selected compose services. The engine is asked
/// only if they have routers.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn clashes(
    clients: &Clients<'_>,
    stacks: &[Stack],
    is_selected: impl Fn(&ServiceKey) -> bool,
) -> Result<Vec<Problem>, Problem> {
    let mut own = Vec::new();
    for model in stacks.iter().map(Stack::model) {
        for (name, declared) in model.services().filter(|(_, it)| it.replicas() > 0) {
            let key = ServiceKey::new(model.project(), name);
            let routers = traefik::routers(&key, &declared.labels());
            own.extend(
                routers.into_iter().filter(|_| is_selected(&key)).map(|it| (key.clone(), it)),
            );
        }
    }
    let mut warnings = Vec::new();
    for (key, (name, router)) in own {
        let others = clients.engine()?.labelled(&format!("traefik.http.routers.{name}.rule"))?;
        let is_rival = |other: &&Container| {
            other.state == State::Running
                && stacks.iter().all(|stack| stack.project() != other.project)
                && traefik::routers(&other.key(), &other.labels)
                    .get(&name)
                    .is_some_and(|it| *it != router)
        };
        let Some(rival) = others.iter().find(is_rival) else { continue };
        let message = format!(
            "{} defines the Traefik router {name}, and {} does so differently; Traefik drops both",
            key.service, rival.name
        );
        warnings.push(Problem::setup(Cause::RouterTaken, message, "give one of them another name"));
    }
    Ok(warnings)
}
