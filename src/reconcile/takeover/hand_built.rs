//! Records the sources of images that somebody else has built, before a run plans. Changes no
//! image.
//!
//! renew finds an outdated image by comparing its recorded sources, the *recipe*, with git. An
//! image from a person's `docker compose build` has no recipe on record. It counts as built from
//! the commit that was checked out where its containers were started, so that merely adopting a stack
//! builds nothing. If that commit is unknown, the image counts as outdated. If renew has built and
//! marked the image itself, the mark counts instead, since the working tree may have moved on.
//!
//! The *mark* is an extra tag with the *lineage* of the image, a hash of its sources and of the
//! base images that renew builds for it. `Builder::Operator` means that building the image is left
//! to a person, and `Builder::Renew` that renew builds it.

use std::collections::BTreeSet;

use super::old_folder::StartedFrom;
use super::origin::{resolve_at, without_later_files};
use crate::context::Context;
use crate::images::tags::marked_lineage;
use renew_base::problem::{Problem, Trouble};
use renew_clients::docker::engine::Image;
use renew_clients::docker::reference::Reference;
use renew_clients::git::Commit;
use renew_core::config::Service;
use renew_core::decide::plan::Builder;
use renew_core::state::repository::commits;
use renew_core::state::{BaseImages, BuiltImage, Recipe, Record};
use renew_stacks::model::Model;
use renew_stacks::source::target::may_deploy;
use renew_stacks::stack::Stacks;
use renew_stacks::stack::builds::{Source, Sources};

/// The label with which compose notes the project of an image that it has built.
const PROJECT: &str = "com.docker.compose.project";

/// For each image name that the stacks build, records the image that has this name, unless the
/// record knows its build already.
///
/// # Errors
/// Fails if the engine does not answer, or renew is asked to stop.
pub fn note(
    cx: &Context<'_>,
    service: &Service,
    stacks: &Stacks,
    record: &mut Record,
) -> Result<(), Problem> {
    // The target does not resolve, so its recipes are unknown.
    if stacks.resolve_error.is_some() {
        return Ok(());
    }
    let sources = Sources::of(stacks, service);
    for (reference, source) in sources.all() {
        let Ok(parsed) = Reference::parse(reference) else { continue };
        let Some(image) = cx.clients.observed_image(&parsed)? else { continue };
        let (id, now) = (image.id.0.clone(), cx.clients.clock.now());
        // An unrecorded image with a mark was built by renew. It has the recipe of the target if
        // the lineage is the same, and otherwise gets an empty recipe.
        if record.images.build_of(reference, &id).is_none()
            && let Some(lineage) = marked_lineage(cx.clients, reference, &id)?
        {
            let recipe = (lineage == sources.lineage(reference)).then_some(source.recipe);
            // A marked image that meets none of these conditions was built for another service.
            if recipe.is_some()
                || source.builder == Builder::Operator
                || record.image_pairs().any(|(_, ran)| ran == id)
            {
                let built = recipe.unwrap_or(&Recipe::default()).built(id, BaseImages::new(), now);
                record.images.record_build(
                    reference,
                    BuiltImage { commit: cx.target.id.clone(), lineage, ..built },
                );
            }
            continue;
        }
        // Otherwise a build that is new to the record gets the recipe of the commit that it counts
        // as built from.
        if !is_news(cx, source, record, reference, &image)? {
            continue;
        }
        let commit = match started_from(cx, record, reference, source)? {
            StartedFrom::WorkingTree => origin(cx, record, reference, &image)?,
            StartedFrom::OtherClone(commit) => commit,
            StartedFrom::Unknown => {
                let built = Recipe::default().built(id, BaseImages::new(), now);
                record.images.record_build(reference, built);
                continue;
            }
        };
        let recipe = match recipe_at(cx, service, stacks, source, &commit) {
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            // Without the recipe, git can still tell that the image has other sources.
            Err(problem) => {
                log::debug!("{problem}");
                let paths = source.recipe.paths.values().cloned().collect();
                cx.git.differ_in(&commit.id, &cx.target.id, &paths)?.then(Recipe::default)
            }
            Ok(recipe) => recipe,
        };
        let recipe = recipe.as_ref().unwrap_or(source.recipe);
        let built = BuiltImage { commit: commit.id, ..recipe.built(id, BaseImages::new(), now) };
        record.images.record_build(reference, built);
    }
    Ok(())
}

/// Returns true if the `image` under this `reference` comes from a build that should be recorded
/// and is not yet.
fn is_news(
    cx: &Context<'_>,
    source: &Source<'_>,
    record: &Record,
    reference: &str,
    image: &Image,
) -> Result<bool, Problem> {
    let id = image.id.as_str();
    let released_ids = record.image_pairs().filter(|(name, _)| *name == reference);
    let released_ids: Vec<&str> = released_ids.map(|(_, id)| id).collect();
    Ok(match (record.images.build_of(reference, id), source.builder) {
        // The image is recorded with other sources than git has. A build from the cache gives the
        // same image and only sets its name again, so a later time of tagging shows a new build.
        (Some(known), Builder::Operator) if known.parts != source.recipe.parts => {
            cx.clients.engine()?.tagged_at(id)? > Some(known.at)
        }
        (Some(_), _) => false,
        (None, Builder::Operator) => true,
        // The release has this image. If another build of this name is recorded, a rollback may
        // have brought it back, and it may be of any age.
        (None, Builder::Renew) if released_ids.contains(&id) => {
            !record.images.built.contains_key(reference)
        }
        // If the release has no image of this name, the image may be of any age. And a second
        // instance of the stack, in another project, may build other code under the same name.
        (None, Builder::Renew) => {
            !released_ids.is_empty()
                && image.labels.get(PROJECT).is_none_or(|it| *it == source.key.project)
        }
    })
}

/// The place from which the containers of an image were started, if this run has adopted them. Any
/// later build by hand is made in the working tree.
fn started_from(
    cx: &Context<'_>,
    record: &Record,
    reference: &str,
    source: &Source<'_>,
) -> Result<StartedFrom, Problem> {
    for (key, past) in record.services() {
        if past.first_seen.is_some() && (past.image == reference || key == source.key) {
            let containers = cx.clients.engine()?.containers(&key.project)?;
            if let Some(container) = containers.iter().find(|it| it.belongs_to(&key)) {
                return StartedFrom::of(cx, container);
            }
        }
    }
    Ok(StartedFrom::WorkingTree)
}

/// The commit that an image of the working tree counts as built from: the one that was checked out
/// before this pass. Other services may have moved the branch, so an older image goes by an older
/// commit.
fn origin(
    cx: &Context<'_>,
    record: &Record,
    reference: &str,
    image: &Image,
) -> Result<Commit, Problem> {
    let position = cx.worktree.position();
    let past = record.services().map(|(_, past)| past).find(|past| past.image_id == image.id.0);
    // If no build of this name is recorded, an image of the release may be older. It goes by the
    // commit of the record. If it was adopted only in this run (`first_seen`) and was built before
    // renew first ran, it goes by the commit that was checked out then.
    let older = match past.filter(|_| !record.images.built.contains_key(reference)) {
        Some(past) if past.first_seen.is_none() => Some(record.commit.clone()),
        Some(_) if image.created < commits::first_run(&cx.state) => commits::first_head(&cx.state),
        Some(_) | None => None,
    };
    let older = older.filter(|id| !id.is_empty()).map_or(Ok(None), |id| cx.git.commit(&id))?;
    Ok(older.or(position.before).unwrap_or(position.head))
}

/// The recipe at another commit. `None` if it is that of the target, or unknown.
fn recipe_at(
    cx: &Context<'_>,
    service: &Service,
    stacks: &Stacks,
    source: &Source<'_>,
    commit: &Commit,
) -> Result<Option<Recipe>, Problem> {
    let read = source.recipe.paths.values().chain(source.stack.resolved.tracked.keys());
    let paths: BTreeSet<String> = read.cloned().collect();
    // Compose is not asked if the sources are those of the target, or if commits must be signed and
    // this one would be refused.
    if commit.tree == cx.target.tree
        || !cx.git.differ_in(&commit.id, &cx.target.id, &paths)?
        || !cx.trusts_tree() && may_deploy(cx.config, cx.git, commit, None).is_err()
    {
        return Ok(None);
    }
    let older = without_later_files(cx, source.stack, commit)?;
    let mut resolved = resolve_at(cx, service, &older, &stacks.env, commit)?;
    // A compose service that had no `build:` section runs an image that has nothing of this recipe.
    let name = &source.key.service;
    Ok(Model::new(&resolved.model)
        .service(name)
        .map(|_| resolved.recipes.remove(name).unwrap_or_default()))
}
