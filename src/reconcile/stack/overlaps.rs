//! Finds the compose services in the working tree that are meant to start first and cannot, for
//! `renew validate`. Changes nothing.

use std::collections::BTreeMap;

use super::working_tree::in_working_tree;
use crate::config::value::choice::UpdateOrder;
use crate::config::{Config, Service};
use crate::decide::plan::Lifetime;
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::model::Model;
use crate::reconcile::model::overlap::{StopsFirst, obstacle};

/// Lists the obstacles that the compose files show, by compose service.
///
/// # Errors
/// Fails if compose is missing or cannot resolve a stack.
pub(crate) fn obstacles_to_overlap(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<BTreeMap<String, StopsFirst>, Problem> {
    let mut found = BTreeMap::new();
    for stack in in_working_tree(clients, config, service)? {
        let model = Model::new(&stack.model);
        for (name, declared) in model.services() {
            let policy = service.for_compose_service(name);
            if policy.update_order == UpdateOrder::StartFirst
                && model.lifetime(name, declared) == Lifetime::Lasting
            {
                found.extend(
                    obstacle(model, name, None, policy.data).map(|why| (name.clone(), why)),
                );
            }
        }
    }
    Ok(found)
}
