//! Fetches, and finds out where the working tree stands, with as few git processes as will do.
//!
//! The position before the fetch says whether there is anything to download. A pass takes the first
//! of these that applies:
//!
//! - Another pass has fetched a moment ago, and has left its comparison of the tree (see `round`).
//! - The remote is known to have a commit that this clone lacks. The position is then read only after
//!   the download, since it would have to be read again anyway.
//! - The tree is *settled*: clean and up to date (see `clean_tree`).
//! - Git is asked.

use super::clean_tree;
use super::fetch::{self, Fetched};
use super::pushed::{self, PUSH_TRIGGER};
use super::repository::Repository;
use renew_base::problem::Problem;
use renew_base::sys::disk::lock::Lock;
use renew_clients::connections::Clients;
use renew_clients::git::worktree::position;
use renew_clients::git::{FetchOutcome, Git, Move, TreePosition};
use renew_core::config::{Config, PushFollow};
use renew_core::state::StateDir;

/// The working tree after the fetch of a pass.
pub(super) struct Start {
    pub position: TreePosition,
    /// Its differences from the commit of the remote branch, if they are known.
    pub differences: Option<Vec<Move>>,
}

/// Fetches, unless this is the pass of a `renew push` or the host follows only pushes.
///
/// # Errors
/// Fails if the position of the tree cannot be read, or renew is asked to stop.
pub(super) fn fetch(
    clients: &Clients<'_>,
    config: &Config,
    state: &StateDir,
    repository: &Repository<'_>,
    lock: &Lock,
) -> Result<(Start, Fetched), Problem> {
    let (repo, git) = (&config.repo, repository.git);
    let (remote, branch) = (&*repo.remote, &*repo.branch);
    let read = || repository.with_repair(lock, |git| position::read(git, remote, branch));
    let head_start = clients.round.head_start.take().filter(|it| {
        clients.clock.monotonic() < it.until && it.comparison.is_undisturbed(git, remote, branch)
    });
    let news = fetch::news(clients, repo, state);
    let may_fetch = clients.trigger != PUSH_TRIGGER;
    let follows_remote = may_fetch && config.push.follow != Some(PushFollow::Push);
    let is_behind = |tip: &String| {
        follows_remote && position::fetched_id(git, remote, branch).is_some_and(|id| id != *tip)
    };
    let before = match (&head_start, &news) {
        (Some(it), _) => Some(Start {
            position: it.comparison.position.clone(),
            differences: Some(it.comparison.differences.clone()),
        }),
        (None, Some(tip)) if is_behind(tip) => None,
        (None, _) => {
            // The proof that a tree is settled may take a walk over all files. That is wasted on a
            // tree that has to move, which is walked anyway.
            let has_to_move = clients.round.is_touched.get() || news.is_some();
            let settled = if has_to_move { None } else { clean_tree::position(config, state, git) };
            let differences = settled.is_some().then(Vec::new);
            Some(Start { position: settled.map_or_else(read, Ok)?, differences })
        }
    };
    let known = before.as_ref().map(|it| &it.position);
    let has_upstream = known.is_none_or(|it| pushed::has_upstream(config, it));
    let upstream = known.and_then(|it| it.upstream.as_ref());
    let fetched = match may_fetch && (has_upstream || pushed::follows_branch(config, git)?) {
        true => fetch::fetch(clients, repo, repository, lock, upstream),
        false => fetch::without_remote(clients),
    };
    if clients.cancel.is_set() {
        return Err(Problem::interrupted());
    }
    let mut start = match before.filter(|_| fetched.outcome != Ok(FetchOutcome::Fetched)) {
        Some(unchanged) => unchanged,
        None => {
            let read = |git: &Git<'_>| position::read_fetched(git, remote, branch);
            Start { position: repository.with_repair(lock, read)?, differences: None }
        }
    };
    // The pass shares what it knows as no older than its answer of the remote.
    start.differences.take_if(|_| head_start.is_some_and(|it| it.asked < fetched.asked));
    Ok((start, fetched))
}
