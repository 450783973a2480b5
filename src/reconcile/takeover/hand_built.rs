//! Records the sources of images that somebody else has built. Such an image counts as built from
//! the commit that was checked out, so that a takeover builds nothing. Changes no image.

use std::collections::{BTreeMap, BTreeSet};

use super::origin::resolve_at;
use crate::config::Service;
use crate::decide::plan::Builder;
use crate::docker::engine::Image;
use crate::docker::reference::Reference;
use crate::git::Commit;
use crate::problem::{Problem, Trouble};
use crate::reconcile::context::Context;
use crate::reconcile::source::target::may_deploy;
use crate::reconcile::stack::Stacks;
use crate::reconcile::stack::builds::{Source, Sources};
use crate::state::{BuildParts, BuiltImage, Record, commits};

/// Adds the images that are new under a built reference to the record.
///
/// # Errors
/// Fails if the engine does not answer, or renew is asked to stop.
pub fn note(
    cx: &Context<'_>,
    service: &Service,
    stacks: &Stacks,
    record: &mut Record,
) -> Result<(), Problem> {
    if stacks.fallen_back.is_some() {
        return Ok(());
    }
    for (reference, source) in Sources::of(stacks, service).all() {
        let Ok(parsed) = Reference::parse(reference) else { continue };
        let Some(image) = cx.clients.observed_image(&parsed)? else { continue };
        if !is_news(cx, source, record, (reference, &image))? {
            continue;
        }
        let is_takeover = record.service(&source.key).is_some_and(|it| it.first_seen.is_some());
        let commit = checked_out(cx, Some(&image).filter(|_| is_takeover))?;
        let parts = match parts_at(cx, service, stacks, source, &commit) {
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            found => found.inspect_err(|problem| log::debug!("{problem}")).ok().flatten(),
        };
        let parts = parts.unwrap_or_else(|| source.recipe.parts.clone());
        let (id, at) = (image.id.0, cx.clients.clock.now());
        record.images.record_build(reference, BuiltImage { id, parts, bases: BTreeMap::new(), at });
    }
    Ok(())
}

/// Returns true if the record lacks the last build of the image that has a reference.
fn is_news(
    cx: &Context<'_>,
    source: &Source<'_>,
    record: &Record,
    (reference, image): (&str, &Image),
) -> Result<bool, Problem> {
    let id = image.id.as_str();
    let past = record.service(&source.key).filter(|past| past.image == reference);
    Ok(match (record.images.build_of(reference, id), source.builder) {
        // A build from the cache gives the same image, and only sets its name again.
        (Some(known), Builder::Operator) if known.parts != source.recipe.parts => {
            cx.clients.engine()?.tagged_at(id)? > Some(known.at)
        }
        (Some(_), _) => false,
        (None, Builder::Operator) => true,
        // An image that never ran for this service may be of any age, and so may one that a
        // rollback has brought back.
        (None, Builder::Renew) => past.is_some_and(|past| {
            past.image_id != id || !record.images.built.contains_key(reference)
        }),
    })
}

/// The commit that was checked out before this pass. For an image that is `taken_over` and older
/// than renew, it is the one that renew found: other services may have moved the branch since.
fn checked_out(cx: &Context<'_>, taken_over: Option<&Image>) -> Result<Commit, Problem> {
    let position = cx.worktree.position();
    let is_older = taken_over.is_some_and(|image| image.created < commits::first_run(&cx.state));
    let first = commits::first_head(&cx.state).filter(|id| is_older && *id != position.head.id);
    let first = first.map_or(Ok(None), |id| cx.git.commit(&id))?;
    Ok(first.or(position.before).unwrap_or(position.head))
}

/// The parts of a build at another commit. `None` if they are those of the target, or unknown.
fn parts_at(
    cx: &Context<'_>,
    service: &Service,
    stacks: &Stacks,
    source: &Source<'_>,
    commit: &Commit,
) -> Result<Option<BuildParts>, Problem> {
    let read = source.recipe.paths.values().chain(source.stack.resolved.tracked.keys());
    let paths: BTreeSet<String> = read.cloned().collect();
    if commit.tree == cx.target.tree
        || !cx.git.differ_in((&commit.id, &cx.target.id), &paths)?
        || !cx.trusts_tree() && may_deploy(cx.config, cx.git, commit, None).is_err()
    {
        return Ok(None);
    }
    let mut resolved = resolve_at(cx, service, source.stack, &stacks.env, commit)?;
    Ok(resolved.recipes.remove(&source.key.service).map(|recipe| recipe.parts))
}
