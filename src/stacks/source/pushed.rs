//! Decides between the remote branch and a commit that an operator has sent with `renew push`.
//!
//! A host can get commits in both ways. If it simply followed the branch, the next fetch would undo
//! a pushed hotfix. So the push stays the commit to deploy until the branch moves to a commit that
//! the push does not contain. `push.follow` can restrict a host to one of the two.

use renew_base::problem::Problem;
use renew_base::sys::disk::lock::Lock;
use renew_clients::git::{self, Commit, Git, RemotePreview, TreePosition};
use renew_core::config::{Config, PushFollow, Repo};
use renew_core::state::StateDir;
use renew_core::state::repository::pushed;
use renew_core::state::repository::pushed::PushedCommit;

/// The trigger of a pass that an operator's push started. Such a pass does not fetch: the push has
/// just done that, and has to work while the remote is down.
pub const PUSH_TRIGGER: &str = "push";

/// Returns true if the host follows a remote branch, and not only pushes.
///
/// # Errors
/// Fails if git cannot be run, or the state cannot be read.
pub fn follows_branch(config: &Config, git: &Git<'_>) -> Result<bool, Problem> {
    if let Some(follow) = config.push.follow {
        return Ok(follow != PushFollow::Push);
    }
    // Without `push.follow`, a host that takes pushes follows the branch only if it has a remote.
    let takes_pushes =
        config.push.listen.is_some() || pushed::load(&StateDir::at(&config.state_dir))?.is_some();
    Ok(!takes_pushes || git::push::incoming::has_remote(git, &config.repo.remote)?)
}

/// Returns true if the host follows a branch that it has fetched before. Starts no process.
pub fn has_upstream(config: &Config, position: &TreePosition) -> bool {
    position.upstream.is_some() && config.push.follow != Some(PushFollow::Push)
}

/// Fetches the remote branch for a plan, which only reads it. Returns `None` if the host follows no
/// branch.
///
/// # Errors
/// As [`git::remote::fetch::preview`].
pub fn preview_branch<'a>(
    config: &Config,
    git: &Git<'a>,
) -> Result<Option<RemotePreview<'a>>, Problem> {
    let Repo { remote, branch, .. } = &config.repo;
    follows_branch(config, git)?
        .then(|| git::remote::fetch::preview(git, remote, branch))
        .transpose()
}

/// Returns the commit to work towards.
///
/// A push remains the target until the branch moves to a commit that the push does not contain.
///
/// # Errors
/// Fails if git cannot be run.
pub fn wanted(
    config: &Config,
    git: &Git<'_>,
    position: &TreePosition,
    branch_or_head: Commit,
    push: Option<&PushedCommit>,
) -> Result<Commit, Problem> {
    // There is a remote branch if one was fetched before, or if the given commit is not just HEAD,
    // as when a plan has previewed the branch.
    let has_branch = config.push.follow != Some(PushFollow::Push)
        && (position.upstream.is_some() || branch_or_head != position.head);
    // Ignore the push if the host follows only the branch, or if the pushed commit is gone because
    // the repository was cloned anew.
    let push = match push.filter(|_| config.push.follow != Some(PushFollow::Branch)) {
        Some(push) if push.commit == position.head.id || git.commit(&push.commit)?.is_some() => {
            push
        }
        Some(_) | None => {
            return Ok(if has_branch { branch_or_head } else { position.head.clone() });
        }
    };
    // The push stays the target if there is no branch, if the branch is still where it was at the
    // time of the push (`base`), or if the push contains all of the branch.
    let remains = !has_branch
        || push.base.as_ref() == Some(&branch_or_head.id)
        || git::fast_forward::is_ancestor(git, &branch_or_head.id, &push.commit)?;
    Ok(if remains {
        Commit { id: push.commit.clone(), tree: push.tree.clone() }
    } else {
        branch_or_head
    })
}

/// Forgets the push once the branch has taken over. `target` must not have been refused.
///
/// # Errors
/// Fails if the state cannot be read or written.
pub fn end_if_overtaken(
    config: &Config,
    state: &StateDir,
    lock: &Lock,
    position: &TreePosition,
    target: &Commit,
) -> Result<(), Problem> {
    let Some(push) = pushed::load(state)? else { return Ok(()) };
    let has_caught_up =
        position.upstream.as_ref() == Some(target) && config.push.follow != Some(PushFollow::Push);
    // Keep the push while it is the target, unless the branch has arrived at that very commit.
    if target.id == push.commit && !has_caught_up {
        return Ok(());
    }
    log::info!("{} takes over from the push of {}", config.repo.branch, push.operator);
    pushed::save(state, lock, None)
}
