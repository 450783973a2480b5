//! Names the untracked files that a build by hand would have seen. Changes nothing.
//!
//! renew builds from the commit, so a `web/.env` that exists only in the working tree is missing
//! from the image. A note after the build, and in a preview, tells the user of that difference.
//! Files that `.dockerignore` excludes are not named.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::git;
use crate::reconcile::run::scope::RunScope;
use crate::stacks::model::build::{CONTEXT, MORE_CONTEXTS, OWN_IGNORE};
use crate::stacks::stack::builds::Source;
use crate::text::dockerignore;

/// The most files that a note names.
const NAMED_MAX: usize = 8;

/// The note for one image, if there are such files. A failure of git costs only the note.
pub fn note(scope: RunScope<'_>, source: &Source<'_>) -> Option<String> {
    let (cx, paths, mut found) = (scope.cx, &source.recipe.paths, BTreeSet::new());
    for (part, context) in
        paths.iter().filter(|(part, _)| *part == CONTEXT || part.starts_with(MORE_CONTEXTS))
    {
        let mut untracked = git::objects::tracked::untracked(cx.git, context).ok()?;
        // renew's own state, or the link to it, may lie in the context, and is not worth a note.
        untracked.retain(|path| !cx.config.state_name().starts_with(scope.top().join(path)));
        if untracked.is_empty() {
            continue;
        }
        // The recipe may name an ignore file, which applies only to the main context.
        let usual = Path::new(context).join(".dockerignore").to_string_lossy().into_owned();
        let own = paths.get(OWN_IGNORE).or(paths.get("dockerignore")).filter(|_| part == CONTEXT);
        let rules =
            cx.git.content_at(&cx.target.id, own.unwrap_or(&usual)).ok()?.unwrap_or_default();
        let is_hidden = |path: &PathBuf| {
            let inside = path.strip_prefix(context).unwrap_or(path).to_string_lossy();
            dockerignore::excludes(&String::from_utf8_lossy(&rules), &inside)
        };
        found.extend(
            untracked.iter().filter(|path| !is_hidden(path)).map(|path| path.display().to_string()),
        );
    }
    // An env file is the likeliest to be missed.
    let mut found = Vec::from_iter(found);
    found.sort_by_key(|path| !path.contains("env"));
    let files = match found.len() {
        0 => return None,
        1 => format!("{}, which is", found[0]),
        2..=NAMED_MAX => format!("{}, which are", found.join(", ")),
        count => {
            format!("{} and {} more, which are", found[..NAMED_MAX].join(", "), count - NAMED_MAX)
        }
    };
    Some(format!("{} is built without {files} not in git", source.key.service))
}
