//! Warns, in `renew validate`, of compose services that are set to start first and cannot.
//!
//! With that `update_order`, the new container starts while the old one still runs. This is
//! impossible if, for example, both need the same published port, and the old container then stops
//! first after all. Changes nothing.

use super::working_tree::in_working_tree;
use crate::model::Model;
use crate::model::overlap::{StopsFirst, obstacle, restarted_with};
use renew_base::problem::{Cause, Problem};
use renew_clients::connections::Clients;
use renew_core::config::value::choice::UpdateOrder;
use renew_core::config::{Config, Service};
use renew_core::decide::plan::Lifetime;

/// Warns of each compose service in the working tree that is set to start first and cannot. For one
/// that can, warns of dependents with `restart: true`, since recreating those interrupts requests
/// all the same.
///
/// # Errors
/// Fails if compose is missing or cannot resolve a stack.
pub fn obstacles_to_overlap(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<Vec<Problem>, Problem> {
    let mut found = Vec::new();
    for stack in in_working_tree(clients, config, service)? {
        let model = Model::new(&stack.model);
        for (name, declared) in model.services() {
            let policy = service.for_compose_service(name);
            // One-shot jobs have no running container to overlap with.
            if policy.update_order == UpdateOrder::StartFirst
                && model.lifetime(name, declared) != Lifetime::OneShot
            {
                // `policy.data` says whether the old and the new container may share their data.
                match obstacle(model, name, None, policy.data) {
                    Some(why) => found.push(explain(name, &why)),
                    None => found.extend(restarted_with(model, name)),
                }
            }
        }
    }
    Ok(found)
}

/// Words the warning for the compose service `name`, with the remedy that fits the obstacle.
fn explain(name: &str, why: &StopsFirst) -> Problem {
    let message = match why {
        // Only the compose file was looked at. The image may still have a health check.
        StopsFirst::NoHealthCheck => format!("{name} stops first: {why} in its compose file"),
        _ => format!("{name} stops first: {why}"),
    };
    let hint = match why {
        StopsFirst::NoHealthCheck => "add a healthcheck, unless its image has one",
        StopsFirst::CheckByName(_) => "let the health check call 127.0.0.1",
        StopsFirst::Port(_) => "let a proxy publish the port",
        StopsFirst::WritableMount(_) => {
            "mount it read-only, or set share_data under per_service if two versions can share it"
        }
        _ => "remove that, or give it \"update_order\": \"together\" under per_service",
    };
    Problem::setup(Cause::StopsFirst, message, hint)
}
