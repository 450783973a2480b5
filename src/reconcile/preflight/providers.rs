//! Finds the provider of a missing external network, volume or container: the stack or service of
//! the configuration that creates it. The preflight lets a container pass if the provider comes in
//! time. Otherwise it names the provider, and does not advise creating the resource by hand, since
//! that would be in the provider's way.

use super::lookup::Preflight;
use renew_core::decide::plan::{Resource, ServiceKey};
use renew_stacks::stack::providers::made_by;

/// A stack or service that creates a network, volume or container.
pub(super) struct ResourceProvider {
    /// The name for a message, as in `project shop`.
    pub name: String,
    /// True if the provider creates the resource before it is needed.
    pub is_in_time: bool,
}

impl ResourceProvider {
    /// Returns the advice for a resource that the provider has not created.
    pub fn resolution(&self) -> String {
        format!("see with `renew status` why {} has not created it", self.name)
    }
}

/// Finds the provider of the network, volume or container that has this name in the engine.
pub(super) fn find(preflight: &Preflight<'_>, resource: &Resource) -> Option<ResourceProvider> {
    // A stack of this very service is in time if the run creates one of its containers.
    let mut stacks = preflight.stacks.list.iter();
    if let Some(stack) = stacks.find(|stack| made_by(stack).contains(resource)) {
        let is_in_time = stack.model().services().any(|(name, _)| {
            let key = ServiceKey::new(stack.project(), name);
            preflight.actions.iter().any(|action| action.makes() && action.belongs_to(&key))
        });
        return Some(ResourceProvider { name: format!("project {}", stack.project()), is_in_time });
    }
    // Another service is in time if it can still run first in this pass. One whose compose files do
    // not resolve is named too, but is never in time.
    let (cx, own) = preflight.in_pass?;
    let (other, is_in_time) = cx
        .provider(own, resource)
        .or_else(|| Some((cx.unresolved_provider(resource)?.name.to_string(), false)))?;
    Some(ResourceProvider { name: format!("service {other}"), is_in_time })
}
