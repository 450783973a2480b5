//! Refuses a build whose image name another recipe has. The name belongs to the whole host, so one of
//! them would run the code of the other.

use crate::docker::reference::is_same_name;
use crate::problem::{Cause, Problem};
use crate::reconcile::run::scope::RunScope;
use crate::stacks::stack::Stacks;
use crate::stacks::stack::builds::Sources;

/// Looks in this service, and in those that have an image under the name. The caller has the builder, so
/// the first of two new services has recorded its image.
pub fn refuse(scope: RunScope<'_>, sources: &Sources<'_>, reference: &str) -> Result<(), Problem> {
    let (cx, Some(source)) = (scope.cx, sources.get_own(reference)) else { return Ok(()) };
    let mut others = cx.config.here().filter(|other| other.name != scope.service.name);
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
