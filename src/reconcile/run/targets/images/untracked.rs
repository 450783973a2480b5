//! Names the untracked files that a build by hand would have seen. Changes nothing.
//!
//! renew builds from the commit, so a `web/.env` that exists only in the working tree is missing
//! from the image. A note after the build, and in a preview, tells the user of that difference. If
//! the running image was built by hand and nobody has written `build`, the first build needs consent.
//! Files that `.dockerignore` excludes are not named.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::observe::Observation;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_base::text::decode::utf8_text;
use renew_base::text::dockerignore;
use renew_clients::git;
use renew_stacks::model::build::{CONTEXT, CONTEXT_IGNORE, MORE_CONTEXTS, OWN_IGNORE};
use renew_stacks::stack::Stacks;
use renew_stacks::stack::builds::Source;
use renew_stacks::stack::builds::Sources;

/// The most files that a note names.
const NAMED_MAX: usize = 8;

/// The note for one image, if there are such files. A failure of git costs only the note.
pub fn note(scope: RunScope<'_>, source: &Source<'_>) -> Option<String> {
    let files = find(scope, source).ok()??;
    Some(format!("{} is built without {files}", source.key.service))
}

/// Tells the planner of the files that each due build would lack, if it is renew's first in place of a
/// person's.
///
/// # Errors
/// Fails if git cannot list them.
pub fn enter(
    scope: RunScope<'_>,
    stacks: &Stacks,
    observation: &mut Observation,
) -> Result<(), Problem> {
    let (record, images) = (&observation.record, &mut observation.observed.images);
    for (reference, source) in Sources::of(stacks, scope.service).own() {
        let running = record.service(&source.key).filter(|it| !it.image_id.is_empty());
        let by_hand = running.and_then(|it| record.images.build_of(&it.image, &it.image_id));
        if by_hand.is_some_and(|built| !built.is_from_git)
            && scope.service.for_compose_service(&source.key.service).builder.is_none()
            && let Some(build) = images.get_mut(reference).and_then(|it| it.build.as_mut())
            && build.is_due
        {
            build.lacks = find(scope, source)?;
        }
    }
    Ok(())
}

/// Names such files, and says that git does not have them.
fn find(scope: RunScope<'_>, source: &Source<'_>) -> Result<Option<String>, Problem> {
    let (cx, paths, mut found) = (scope.cx, &source.recipe.paths, BTreeSet::new());
    for (part, context) in
        paths.iter().filter(|(part, _)| *part == CONTEXT || part.starts_with(MORE_CONTEXTS))
    {
        let mut untracked = git::objects::tracked::untracked(cx.git, context)?;
        // renew's own state, or the link to it, may lie in the context, and is not worth a note.
        untracked.retain(|path| !cx.config.state_name().starts_with(scope.top().join(path)));
        if untracked.is_empty() {
            continue;
        }
        // The recipe may name an ignore file, which applies only to the main context.
        let usual = Path::new(context).join(".dockerignore").to_string_lossy().into_owned();
        let own = paths.get(OWN_IGNORE).or(paths.get(CONTEXT_IGNORE)).filter(|_| part == CONTEXT);
        let rules = cx.git.content_at(&cx.target.id, own.unwrap_or(&usual))?.unwrap_or_default();
        let is_hidden = |path: &PathBuf| {
            let inside = path.strip_prefix(context).unwrap_or(path).to_string_lossy();
            dockerignore::excludes(&utf8_text(&rules), &inside)
        };
        found.extend(
            untracked.iter().filter(|path| !is_hidden(path)).map(|path| path.display().to_string()),
        );
    }
    // An env file is the likeliest to be missed.
    let mut found = Vec::from_iter(found);
    found.sort_by_key(|path| !path.contains("env"));
    let files = match found.len() {
        0 => return Ok(None),
        1 => format!("{}, which is", found[0]),
        2..=NAMED_MAX => format!("{}, which are", found.join(", ")),
        count => {
            format!("{} and {} more, which are", found[..NAMED_MAX].join(", "), count - NAMED_MAX)
        }
    };
    Ok(Some(format!("{files} not in git")))
}
