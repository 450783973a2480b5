//! Chooses the target of a pass: the commit that its runs deploy.
//!
//! The target is usually the newest commit of the branch, but that commit may be unusable. Suppose
//! that `repo.allowed_signers` is set, somebody pushes an unsigned commit, and then `db` crashes.
//! The commit must not be deployed, and `db` must still be healed. So a refusal does not end the
//! pass: the last accepted commit (the *fallback*) stays the target, and the reason is reported.
//!
//! `fetch_and_choose` fetches, and picks the branch or a commit that came by `renew push`.
//! `choose_commit` then checks that commit in this order:
//!
//! - The *deploy rules* (`allowed_signers`, `fast_forward_only`) come first, so that the files of
//!   an untrusted commit are not even listed.
//! - The branch must not have lost commits since a restore of data.
//! - The paths of the commit must be valid, before git compares any of them with the disk.
//! - The working tree must have no unfinished merge, and no untracked file in the way.
//!
//! No file moves here. The caller calls `save_accepted` only after the working tree has followed
//! the target, and `fall_back` if it could not. So a commit that cannot be checked out is not
//! stored as accepted.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::fetch::Fetched;
use super::formerly_tracked::FormerlyTracked;
use super::open::open;
use super::pushed;
use super::repository::Repository;
use super::start::{self, Start};
use super::validate::{CheckedListing, check_commit};
use renew_base::problem::{Cause, Owner, Problem, Trouble};
use renew_base::sys::disk::fs::read_bounded;
use renew_base::sys::disk::lock::Lock;
use renew_clients::connections::Clients;
use renew_clients::git::worktree::comparison::Comparison;
use renew_clients::git::{self, AllowedSigners, Commit, Git, Move, TreePosition};
use renew_core::config::{Config, FILE_BYTES_MAX};
use renew_core::decide::next_command::NextCommand;
use renew_core::state::StateDir;
use renew_core::state::repository::commits;
use renew_core::state::repository::pushed::{PushedCommit, load as load_push};

/// The commit that a pass works towards, and how the tree differs from it.
#[derive(Clone)]
pub struct TargetChoice {
    /// The position of the working tree at the start of the pass.
    pub position: TreePosition,
    /// The chosen commit.
    pub target: Commit,
    /// The paths in which the working tree differs from the target, if already listed.
    pub differences: Option<Arc<Vec<Move>>>,
    /// The tracked files that a container has written, and that stay as they are. `None` until they
    /// have been taken out of `differences`.
    pub kept: Option<Arc<Vec<Move>>>,
    /// The reason why the newest commit was not chosen.
    pub refused: Option<Problem>,
    /// The paths of the target, if validation had to list them.
    pub listing: CheckedListing,
    /// The files that were taken out of git, and stay on the host as untracked files.
    pub formerly_tracked: Arc<FormerlyTracked>,
    /// The commit to stay on if the working tree cannot move to the target.
    fallback: Option<Commit>,
}

impl TargetChoice {
    /// Switches to the fallback commit, because the working tree could not move to the target.
    ///
    /// # Errors
    /// Returns `refusal` if there is no fallback.
    pub fn fall_back(
        &self,
        state: &StateDir,
        git: &Git<'_>,
        refusal: Problem,
    ) -> Result<TargetChoice, Problem> {
        let choice =
            TargetChoice::from_fallback(state, &self.position, self.fallback.as_ref(), refusal)?;
        // A choice without differences is a fallback already. Any other may have taken files such
        // as `.env` out of the index before its checkout failed. The fallback commit may still
        // track those, and must not overwrite them.
        if self.differences.is_none() {
            return Ok(choice);
        }
        let formerly_tracked = Arc::new(FormerlyTracked::short_of_target(state, git, &self.target));
        Ok(TargetChoice { formerly_tracked, ..choice })
    }

    /// The position and the differences for another pass, unless some file belongs to the host.
    pub fn comparison(&self, config: &Config, git: &Git<'_>) -> Option<Comparison> {
        let is_plain = self.target == self.position.head
            && self.kept.as_ref()?.is_empty()
            && self.formerly_tracked.leaving.is_empty();
        let (remote, branch) = (&config.repo.remote, &config.repo.branch);
        is_plain.then(|| {
            Comparison::new(git, remote, branch, &self.position, self.differences.as_ref()?)
        })?
    }

    /// Makes `fallback` the target. Without a fallback, fails with `refusal`.
    fn from_fallback(
        state: &StateDir,
        position: &TreePosition,
        fallback: Option<&Commit>,
        refusal: Problem,
    ) -> Result<TargetChoice, Problem> {
        let Some(target) = fallback.cloned() else { return Err(refusal) };
        let (position, fallback) = (position.clone(), fallback.cloned());
        let (differences, listing, refused) = (None, None, Some(refusal));
        let formerly_tracked = Arc::new(FormerlyTracked::stored(state));
        Ok(TargetChoice {
            position,
            target,
            differences,
            kept: None,
            refused,
            listing,
            formerly_tracked,
            fallback,
        })
    }
}

/// Fetches and chooses the target of a sync.
///
/// # Errors
/// Fails if the position of the tree cannot be read, another branch is checked out, renew is asked
/// to stop, or [`choose`] fails.
pub fn fetch_and_choose(
    clients: &Clients<'_>,
    config: &Config,
    state: &StateDir,
    repository: &Repository<'_>,
    lock: &Lock,
) -> Result<(TargetChoice, Fetched), Problem> {
    let (Start { position, differences }, fetched) =
        start::fetch(clients, config, state, repository, lock)?;
    check_branch(repository.git, &position, &config.repo.branch)?;
    // `upstream` is the commit of the remote branch at the last fetch.
    let wanted = position.upstream.as_ref().unwrap_or(&position.head);
    let choice = repository.with_repair(lock, |git| {
        choose(config, state, git, &position, wanted.clone(), differences.clone())
    });
    let choice =
        choice.or_else(|problem| stay_after(problem, config, state, repository.git, &position))?;
    // Store the target with its tree id, which spares the next pass a git process.
    let Commit { id, tree } = &choice.target;
    // A stored commit is not validated again. So do not store one that was itself refused, or whose
    // list of paths lacks a submodule that could not be fetched.
    let is_whole = choice.listing.as_ref().is_none_or(|listing| listing.is_whole());
    let is_valid = is_whole && (choice.refused.is_none() || choice.target != *wanted);
    if is_valid && let Err(problem) = commits::save_head(state, lock, &position.head.id, id, tree) {
        log::debug!("{problem}");
    }
    Ok((choice, fetched))
}

/// Stays on the last accepted commit after git has failed in the working tree, for example on a
/// filter whose program is missing. Any other problem is passed on.
fn stay_after(
    problem: Problem,
    config: &Config,
    state: &StateDir,
    git: &Git<'_>,
    position: &TreePosition,
) -> Result<TargetChoice, Problem> {
    if problem.cause.owner() != Owner::Repository {
        return Err(problem);
    }
    let accepted = commits::accepted(state).filter(|_| has_rules(config));
    let fallback =
        fallback_commit(config, state, git, position, accepted.as_deref()).unwrap_or_default();
    TargetChoice::from_fallback(state, position, fallback.as_ref(), problem)
}

/// Stores the target as the last accepted commit, once the working tree has followed it. That
/// happens under deploy rules, and goes on after they are switched off, because they may be
/// switched on again. Also forgets a `renew push` that the branch has overtaken.
pub fn save_accepted(config: &Config, state: &StateDir, lock: &Lock, choice: &TargetChoice) {
    // If the branch has grown since a restore of data, the restore has not set the repository back,
    // and `moved_back_after_restore` has nothing left to guard against.
    if choice.refused.is_none()
        && choice.position.upstream.as_ref() == Some(&choice.target)
        && commits::restored(state).is_some_and(|(tip, _)| tip != choice.target.id)
        && let Err(problem) = commits::forget_restore(state)
    {
        log::warn!("{problem}");
    }
    let follows_rules = has_rules(config) || commits::accepted(state).is_some();
    if follows_rules
        && choice.refused.is_none()
        && let Err(problem) = commits::save_accepted(state, lock, &choice.target.id)
    {
        log::warn!("{problem}");
    } else if choice.refused.is_none()
        && let Err(problem) =
            pushed::end_if_overtaken(config, state, lock, &choice.position, &choice.target)
    {
        log::warn!("{problem}");
    }
}

/// Reads the position of the working tree and checks that the configured branch is checked out.
///
/// # Errors
/// Fails if git fails, or another branch, or none, is checked out.
pub fn position(config: &Config, git: &Git<'_>) -> Result<TreePosition, Problem> {
    let position = git::worktree::position::read(git, &config.repo.remote, &config.repo.branch)?;
    check_branch(git, &position, &config.repo.branch)?;
    Ok(position)
}

/// Chooses between the tip of the branch and a commit that came by `renew push`, and checks the
/// winner with [`choose_commit`].
///
/// # Errors
/// As [`choose_commit`].
pub fn choose(
    config: &Config,
    state: &StateDir,
    git: &Git<'_>,
    position: &TreePosition,
    tip: Commit,
    known_differences: Option<Vec<Move>>,
) -> Result<TargetChoice, Problem> {
    let push = load_push(state)?;
    let wanted = pushed::wanted(config, git, position, tip.clone(), push.as_ref())?;
    let known_differences = known_differences.filter(|_| wanted == tip);
    choose_commit(config, state, git, position, wanted, push.as_ref(), known_differences)
}

/// Chooses `wanted`, unless it may not be deployed or an untracked file is in its way. Then it
/// stays on the last accepted commit, so that healing continues.
///
/// # Errors
/// Fails if git fails, or the commit is refused and there is none that was accepted before.
pub fn choose_commit(
    config: &Config,
    state: &StateDir,
    git: &Git<'_>,
    position: &TreePosition,
    wanted: Commit,
    push: Option<&PushedCommit>,
    known_differences: Option<Vec<Move>>,
) -> Result<TargetChoice, Problem> {
    let accepted = commits::accepted(state).filter(|_| has_rules(config));
    let fallback = fallback_commit(config, state, git, position, accepted.as_deref())?;
    let refuse = |problem| TargetChoice::from_fallback(state, position, fallback.as_ref(), problem);
    // A commit from `renew push` has passed the rules on arrival, so it is not checked again, nor
    // is the commit that was accepted last. The branch need not build on a push: a fast-forward
    // counts from the commit that was accepted before it.
    let fast_forward_base = push.and_then(|push| push.accepted.as_deref()).or(accepted.as_deref());
    if has_rules(config)
        && push.is_none_or(|push| push.commit != wanted.id)
        && accepted.as_ref() != Some(&wanted.id)
        && let Err(problem) = may_deploy(config, git, &wanted, fast_forward_base)
    {
        return refuse(problem);
    }
    if push.is_none_or(|push| push.commit != wanted.id)
        && let Some(problem) = moved_back_after_restore(state, git, position, &wanted)?
    {
        return refuse(problem);
    }
    // In the next steps, a fault of the commit or of the working tree is a refusal, after which the
    // pass goes on with the fallback. Any other failure is returned as an error.
    let listing = match check_commit(config, state, git, &wanted) {
        Err(problem) if problem.cause.owner() == Owner::Commit => return refuse(problem),
        listed => listed?,
    };
    let differences = match known_differences
        .map_or_else(|| git::worktree::differences::list(git, &wanted), Ok)
    {
        Err(problem) if problem.cause == Cause::Unmerged => return refuse(problem),
        found => found?,
    };
    // Files that the commit removes and ignores stay on the host, and are no differences.
    let formerly_tracked =
        match FormerlyTracked::at(config, state, git, &wanted, fallback.as_ref(), &differences) {
            Err(problem) if problem.cause == Cause::TempDir => return refuse(problem),
            found => Arc::new(found?),
        };
    let differences = formerly_tracked.protect(git, differences);
    let moving: Vec<&Move> = differences.iter().collect();
    if let Err(problem) = git::worktree::in_the_way::check(git, &moving, &wanted) {
        return refuse(problem);
    }
    let (position, differences) = (position.clone(), Some(Arc::new(differences)));
    Ok(TargetChoice {
        position,
        target: wanted,
        differences,
        kept: None,
        refused: None,
        listing,
        formerly_tracked,
        fallback,
    })
}

/// Refuses a branch that lacks commits which it had before a restore of data.
///
/// The restored data may have held the remote repository itself, as when the host runs its own git
/// server. Following the branch would then take all other services back in time as well.
fn moved_back_after_restore(
    state: &StateDir,
    git: &Git<'_>,
    position: &TreePosition,
    wanted: &Commit,
) -> Result<Option<Problem>, Problem> {
    // There is nothing to refuse if the wanted commit is checked out already.
    let Some((tip_at_restore, service)) =
        commits::restored(state).filter(|_| position.head != *wanted)
    else {
        return Ok(None);
    };
    if git::fast_forward::is_ancestor(git, &tip_at_restore, &wanted.id)? {
        return Ok(None);
    }
    let message = format!(
        "the branch has moved back from {} to {} since the data of {service} was restored",
        short(&tip_at_restore),
        short(&wanted.id)
    );
    let resolution = format!(
        "push the lost commits again; or {} lets all services follow the branch as it is",
        NextCommand::Accept.command(&service)
    );
    Ok(Some(Problem::new(Trouble::Refused, Cause::BranchMovedBack, message, resolution)))
}

/// Returns true if the configuration restricts which commits may be deployed.
fn has_rules(config: &Config) -> bool {
    config.repo.allowed_signers.is_some() || config.repo.fast_forward_only
}

/// Returns the commit to stay on after a refusal.
///
/// That is the last `accepted` commit, or else HEAD. Under deploy rules HEAD is not trusted, since
/// a person or a fresh clone may have put it there. It qualifies only if it passes the rules or was
/// deployed before they were set.
fn fallback_commit(
    config: &Config,
    state: &StateDir,
    git: &Git<'_>,
    position: &TreePosition,
    accepted: Option<&str>,
) -> Result<Option<Commit>, Problem> {
    let head = &position.head;
    let known = match accepted {
        Some(id) if *id == head.id => Some(head.clone()),
        Some(id) => git.commit(id)?,
        None => None,
    };
    if known.is_some() {
        return Ok(known);
    }
    let is_trusted = !has_rules(config)
        || is_deployed(config, state, head)
        || may_deploy(config, git, head, None).is_ok();
    Ok(is_trusted.then(|| head.clone()))
}

/// Returns true if the current release of any service comes from `commit`.
fn is_deployed(config: &Config, state: &StateDir, commit: &Commit) -> bool {
    config.services.iter().any(|service| {
        state.record(service.name.as_str()).is_ok_and(|record| record.commit == commit.id)
    })
}

/// Checks a commit against the deploy rules.
pub fn may_deploy(
    config: &Config,
    git: &Git<'_>,
    wanted: &Commit,
    last_accepted: Option<&str>,
) -> Result<(), Problem> {
    if let Some(problem) = git.distrust() {
        return Err(problem.clone());
    }
    if let Some(signers) = &config.repo.allowed_signers {
        AllowedSigners::read(signers, git)?.verify(git, &wanted.id)?;
    }
    if config.repo.fast_forward_only {
        git::fast_forward::check(git, &wanted.id, last_accepted)?;
    }
    Ok(())
}

/// Returns the content of the configuration file at the target, if a sync would change the file.
/// A plan needs it to predict that sync.
///
/// # Errors
/// Fails if the repository cannot be read. An unreachable remote is no error: nothing would change.
pub fn incoming_config(clients: &Clients<'_>, config: &Config) -> Result<Option<Vec<u8>>, Problem> {
    let git = open(clients, config, Duration::from_secs(120))?;
    let Some(path) = config_path(config, &git) else { return Ok(None) };
    let Ok(Some(fetched)) = pushed::preview_branch(config, &git) else {
        return Ok(None);
    };
    let state = StateDir::at(&config.state_dir);
    state.check()?;
    let position = git::worktree::position::read(&git, &config.repo.remote, &config.repo.branch)?;
    let choice = choose(config, &state, &fetched.git, &position, fetched.target.clone(), None)?;
    let path = path.to_string_lossy().into_owned();
    let Some(incoming) = fetched.git.content_at(&choice.target.id, &path)? else { return Ok(None) };
    let present = read_bounded(&config.path, FILE_BYTES_MAX).unwrap_or_default();
    // A sync replaces the file only if git tracks it.
    let would_change =
        incoming != present && git::objects::tracked::list(&git)?.has(Path::new(&path));
    Ok(would_change.then_some(incoming))
}

/// Returns the path of the configuration file within the repository, if it lies there.
pub fn config_path(config: &Config, git: &Git<'_>) -> Option<PathBuf> {
    let real = std::fs::canonicalize(&config.path).ok()?;
    git.inside(&real).map(Path::to_path_buf)
}

/// Refuses a tree with another branch checked out, since somebody is working in it.
fn check_branch(git: &Git<'_>, position: &TreePosition, branch: &str) -> Result<(), Problem> {
    if position.branch == format!("refs/heads/{branch}") {
        return Ok(());
    }
    let now = position.branch.strip_prefix("refs/heads/").unwrap_or("no branch");
    Err(Problem::setup(
        Cause::OtherBranch,
        format!("{} has {now} checked out, not {branch}", git.top().display()),
        format!("run `git -C {} switch {branch}`, or set repo.branch", git.top().display()),
    ))
}

/// Abbreviates a commit id for display.
pub fn short(id: &str) -> &str {
    id.get(..12).unwrap_or(id)
}
