//! Whether a commit may be used at all: its tree is what a stranger wrote. Deploys nothing.

use std::path::Path;
use std::rc::Rc;

use crate::config::Config;
use crate::git::{self, Commit, EntryKind, Git, Listing};
use crate::problem::{Cause, Problem};
use crate::state::{StateDir, commits};

/// What a commit has, where it had to be looked at.
pub type Listed = Option<Rc<Listing>>;

/// Looks at all paths of a commit before anything of it is used; nothing where that was done before.
///
/// # Errors
/// The tree is refused as a whole, or git fails.
pub fn sound(
    config: &Config,
    state: &StateDir,
    git: &Git<'_>,
    wanted: &Commit,
) -> Result<Listed, Problem> {
    if commits::head(state).is_some_and(|(id, tree)| id == wanted.id && tree == wanted.tree) {
        return Ok(None);
    }
    let listing = git::tree::list(git, &wanted.tree)?;
    refuse_state(&config.state_dir, git.top(), &listing)?;
    Ok(Some(Rc::new(listing)))
}

/// The same for a first clone, whose tree is not there yet.
pub fn brings_no_state(config: &Config) -> impl Fn(&Listing) -> Result<(), Problem> + '_ {
    let dir = &config.repo.dir;
    let top = std::fs::canonicalize(dir).unwrap_or_else(|_| dir.clone());
    move |listing| refuse_state(&config.state_dir, &top, listing)
}

/// Refuses a commit that would bring renew's own state, or put something else in the place of a folder
/// above it. `top` is the root of the working tree.
fn refuse_state(state_dir: &Path, top: &Path, listing: &Listing) -> Result<(), Problem> {
    let real = state_dir.parent().and_then(|above| std::fs::canonicalize(above).ok());
    let real = real.zip(state_dir.file_name()).map(|(above, name)| above.join(name));
    let real = real.as_deref().unwrap_or(state_dir);
    let Ok(below) = real.strip_prefix(top) else { return Ok(()) };
    let is_in_the_way = |above: &&Path| {
        let entry = above.to_str().and_then(|above| listing.entry(above));
        entry.is_some_and(|entry| *above == below || entry.kind != EntryKind::Folder)
    };
    let Some(path) = below.ancestors().find(is_in_the_way) else { return Ok(()) };
    let path = path.display();
    Err(Problem::setup(
        Cause::StateInCommit,
        format!("the target is refused: it has {path}, where renew keeps its state"),
        format!("take it out of the repository (`git rm -r --cached {path}`) and push that"),
    ))
}
