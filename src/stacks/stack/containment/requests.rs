//! Lists what the stacks of a contained service request of the host, such as paths or capabilities.
//! `renew validate` does this for the working tree, so that a missing entry of `contained.allow`
//! shows before a run refuses the change. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::Contained;
use crate::model::Model;
use crate::stack::builds;
use crate::stack::working_tree::{TreeStack, in_working_tree};
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_core::config::value::privilege::Ask;
use renew_core::config::{Config, Service, tree_top};

/// Lists what each compose service in the working tree requests beyond the service's own resources,
/// whether that is allowed or not. Does not query the engine, so the owners of existing volumes are
/// unknown. Empty if the service is not contained.
///
/// # Errors
/// Fails if compose is missing or cannot resolve a stack.
pub fn asked_for(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<BTreeMap<String, BTreeSet<Ask>>, Problem> {
    let top = tree_top(&config.repo.dir);
    let git = top.join(".git");
    // The service owns the working tree, except for renew's state and git's folder.
    let closed = [config.state_dir.as_path(), &git];
    let Some(mut contained) = Contained::for_service(service, &top, closed, clients) else {
        return Ok(BTreeMap::new());
    };
    let stacks = in_working_tree(clients, config, service)?;
    // First note what all the stacks create, since using those resources is no request.
    stacks.iter().for_each(|stack| contained.learn(Model::new(&stack.model)));
    let mut asked: BTreeMap<String, BTreeSet<Ask>> = BTreeMap::new();
    for TreeStack { model, outside_paths, .. } in &stacks {
        let model = Model::new(model);
        for (name, declared) in model.services() {
            let mut all = contained.asked(model, Some(outside_paths), name);
            // Having renew build an image is a request too.
            all.extend(builds::asked(service, name, declared));
            asked.entry(name.clone()).or_default().extend(all);
        }
    }
    Ok(asked)
}
