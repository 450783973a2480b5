//! Recognises that a person has repaired renew's own container. Changes nothing.

use super::versions::Versions;
use renew_core::decide::plan::{ContainerFact, ContainerState, Definition, ServiceKey};
use renew_stacks::stack::own;

/// Returns renew's own compose service if somebody has put a version there that git does not have, while
/// git and its tag still name the release. That is the only repair for a release that has begun to
/// crash, and undoing it would leave the host without renew.
pub fn own_compose_service(at: &Versions<'_>) -> Option<ServiceKey> {
    let Versions { scope, stacks, desired, observation: seen, .. } = at;
    let key = own::key().filter(|_| own::has_helper(scope.cx.config, scope.service))?;
    let (recorded, declared) = seen.record.service(&key).zip(desired.service(&key))?;
    let is_replaced = |it: &ContainerFact| {
        !recorded.containers.contains(&it.id)
            && (it.image_id != recorded.image_id || it.definition == Definition::Foreign)
    };
    let container = seen.facts_of(&key).next().filter(|it| is_replaced(it))?;
    // An old image may have been given the tag by hand, so the registry's word goes first.
    let image = seen.observed.images.get(&declared.image)?;
    let has_same_image = match &image.announced_digest {
        Some(digest) if !recorded.image_digests.is_empty() => {
            recorded.image_digests.contains(digest)
        }
        Some(_) | None => image.is(&recorded.image_id) || image.local_id.is_none(),
    };
    let is_release = has_same_image
        && recorded.image == declared.image
        && stacks.comparable_hash(&key, recorded) == declared.definition;
    let is_new = seen.record.attempt(&key).is_none() && container.state != ContainerState::Absent;
    (is_release && is_new).then_some(key)
}
