//! Refuses a build if a *rival*, another compose service, builds the same image name from other
//! sources.
//!
//! Image names belong to the whole host. If two stacks both build `app:latest`, one of them would
//! run the code of the other. This is checked right before each build, and in a preview.

use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::reference::is_same_name;
use renew_stacks::stack::Stacks;
use renew_stacks::stack::builds::Sources;

/// Fails if there is a rival in this service, or in another that has recorded a build under the
/// name. A run calls this while it holds the lock that allows one build at a time. So of two new
/// services, the first has recorded its image by the time the second is checked.
pub fn refuse(scope: RunScope<'_>, sources: &Sources<'_>, reference: &str) -> Result<(), Problem> {
    let (cx, Some(source)) = (scope.cx, sources.get_own(reference)) else { return Ok(()) };
    let mut others = cx.config.here().filter(|other| other.name != scope.service.name);
    // A rival in this service is known already. The compose files of another service are resolved
    // only if its record has a build of this name.
    let rival = source.rival.as_ref().map(|key| key.service.clone()).or_else(|| {
        others.find_map(|other| {
            cx.state
                .record(other.name.as_str())
                .ok()?
                .images
                .built
                .keys()
                .find(|it| is_same_name(it, reference))?;
            let stacks = Stacks::resolve(other, &cx.resolver, &cx.state, None, cx.clients).ok()?;
            let theirs = Sources::of(&stacks, other);
            let (_, rival) = theirs.all().find(|(name, _)| is_same_name(name, reference))?;
            (rival.recipe.content() != source.recipe.content())
                .then(|| format!("{} of {}", rival.key.service, other.name))
        })
    });
    let Some(rival) = rival else { return Ok(()) };
    Err(Problem::setup(
        Cause::ImageNameTaken,
        format!(
            "{} would be built as {reference}, which {rival} builds from other sources",
            source.key.service
        ),
        "give one of them another `image:`, or leave that key out",
    ))
}
