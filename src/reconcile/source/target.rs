//! The repository of a pass: opened with its credentials, and which commit may be worked towards.
//! A refusal never stops healing: what was accepted last stays in force.

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use super::repository::Repository;
use super::validate::{Listed, sound};
use crate::config::{Config, FILE_BYTES_MAX};
use crate::git::{self, AllowedSigners, Commit, FetchOutcome, Git, Move, TreePosition};
use crate::problem::{Cause, Owner, Problem};
use crate::reconcile::clients::Clients;
use crate::state::{StateDir, commits};
use crate::sys::fs::read_bounded;
use crate::sys::lock::Lock;

pub use super::open::{open, open_for_plan, open_or_clone};

/// The commit that a pass works towards, and how the tree differs from it.
pub struct TargetChoice {
    /// Where the tree stands before.
    pub position: TreePosition,
    /// The commit.
    pub target: Commit,
    /// The differences, when they are known.
    pub differences: Option<Rc<Vec<Move>>>,
    /// Why it is not the commit that was wanted.
    pub refused: Option<Problem>,
    /// What the commit has, if it had to be looked at.
    pub listing: Listed,
    /// What to stay on if this cannot be reached.
    fallback: Option<Commit>,
}

impl TargetChoice {
    /// To stay on what may be deployed already, and why.
    ///
    /// # Errors
    /// The reason itself, when there is no such commit.
    pub fn stay(&self, refused: Problem) -> Result<TargetChoice, Problem> {
        TargetChoice::staying(&self.position, self.fallback.as_ref(), refused)
    }

    fn staying(
        position: &TreePosition,
        fallback: Option<&Commit>,
        refused: Problem,
    ) -> Result<TargetChoice, Problem> {
        let Some(target) = fallback.cloned() else { return Err(refused) };
        let (position, fallback) = (position.clone(), fallback.cloned());
        let (differences, listing, refused) = (None, None, Some(refused));
        Ok(TargetChoice { position, target, differences, refused, listing, fallback })
    }
}

/// Fetches for a sync, and says what to work towards. The second is why the remote gave nothing.
///
/// # Errors
/// When it cannot be told where the tree stands, another branch is checked out, we are asked to
/// stop; or as [`choice`].
pub fn fetch_and_choose(
    host: &Clients<'_>,
    config: &Config,
    state: &StateDir,
    repository: &Repository<'_>,
    lock: &Lock,
) -> Result<(TargetChoice, Option<Problem>), Problem> {
    let repo = &config.repo;
    let (remote, branch) = (&repo.remote, &repo.branch);
    let stands = || repository.with_repair(lock, |git| git::position::read(git, remote, branch));
    let settled = settled(config, state, repository.git);
    let was_settled = settled.is_some();
    let mut position = settled.map_or_else(stands, Ok)?;
    let known = position.upstream.as_ref();
    let shared = host.fetched_meanwhile(config);
    let is_shared = shared.is_some();
    let fetch =
        || repository.with_repair(lock, |git| git::fetch::if_changed(git, remote, branch, known));
    let news = shared.map_or_else(fetch, |outcome| outcome.map(|()| FetchOutcome::Fetched));
    if host.cancel.is_set() {
        return Err(Problem::interrupted());
    }
    if !is_shared {
        host.note_fetch(config, news.as_ref().map(|_| ()).map_err(Problem::clone));
    }
    if news == Ok(FetchOutcome::Fetched) {
        position = stands()?;
    }
    check_branch(repository.git, &position, branch)?;
    let wanted = position.upstream.as_ref().unwrap_or(&position.head);
    // From where it stands a settled tree differs nowhere.
    let nowhere = (was_settled && *wanted == position.head).then(Vec::new);
    let choice = repository.with_repair(lock, |git| {
        choose(config, state, git, &position, wanted.clone(), nowhere.clone())
    })?;
    // Where the tree stands in the end, for the next look: unkept, that costs a git process more.
    let Commit { id, tree } = &choice.target;
    // What is kept is known to be sound.
    let is_whole = choice.listing.as_ref().is_none_or(|listing| listing.is_whole());
    let is_sound = is_whole && (choice.refused.is_none() || choice.target != *wanted);
    if is_sound && let Err(problem) = commits::save_head(state, lock, &position.head.id, (id, tree))
    {
        log::debug!("{problem}");
    }
    Ok((choice, news.err()))
}

/// Writes down that a commit passed the rules, once the tree follows it. Once there were rules, they may
/// come back.
pub fn save_accepted(config: &Config, state: &StateDir, lock: &Lock, choice: &TargetChoice) {
    let follows_rules = has_rules(config) || commits::accepted(state).is_some();
    if follows_rules
        && choice.refused.is_none()
        && let Err(problem) = commits::save_accepted(state, lock, &choice.target.id)
    {
        log::warn!("{problem}");
    }
}

/// Where a tree stands of which one look tells that it is settled. The look does not tell the tree
/// object; the state knows it since the commit was first met.
fn settled(config: &Config, state: &StateDir, git: &Git<'_>) -> Option<TreePosition> {
    let (remote, branch) = (&config.repo.remote, &config.repo.branch);
    // Without what the state knows, the look would be in vain.
    let (id, tree) = commits::head(state)?;
    let head = Commit { id, tree };
    (git::status::settled_commit(git, remote, branch)? == head.id).then(|| TreePosition {
        upstream: Some(head.clone()),
        head,
        before: None,
        branch: format!("refs/heads/{branch}"),
    })
}

/// Where the tree stands, with the branch of the configuration checked out.
///
/// # Errors
/// When git fails, or another branch, or none, is checked out.
pub fn position(config: &Config, git: &Git<'_>) -> Result<TreePosition, Problem> {
    let position = git::position::read(git, &config.repo.remote, &config.repo.branch)?;
    check_branch(git, &position, &config.repo.branch)?;
    Ok(position)
}

/// The wanted commit, unless it may not be deployed or something untracked is in its way: then the
/// pass stays on what was accepted before, so that what runs is still healed. Where the tree differs
/// from it is looked up unless it is known.
///
/// # Errors
/// When git fails, or the commit is refused and there is none that was accepted before.
pub fn choose(
    config: &Config,
    state: &StateDir,
    git: &Git<'_>,
    position: &TreePosition,
    wanted: Commit,
    known: Option<Vec<Move>>,
) -> Result<TargetChoice, Problem> {
    let accepted = commits::accepted(state).filter(|_| has_rules(config));
    let fallback = fallback_commit(config, state, git, position, accepted.as_deref())?;
    if has_rules(config)
        && accepted.as_ref() != Some(&wanted.id)
        && let Err(problem) = may_deploy(config, git, &wanted, accepted.as_deref())
    {
        return TargetChoice::staying(position, fallback.as_ref(), problem);
    }
    let listing = match sound(config, state, git, &wanted) {
        Err(problem) if problem.cause.owner() == Owner::Commit => {
            return TargetChoice::staying(position, fallback.as_ref(), problem);
        }
        listed => listed?,
    };
    let differences = match known.map_or_else(|| git::differences::list(git, &wanted), Ok) {
        Err(problem) if problem.cause == Cause::Unmerged => {
            return TargetChoice::staying(position, fallback.as_ref(), problem);
        }
        found => found?,
    };
    let moving: Vec<&Move> = differences.iter().collect();
    match git::in_the_way::check(git, &moving, &wanted) {
        Ok(()) => Ok(TargetChoice {
            position: position.clone(),
            target: wanted,
            differences: Some(Rc::new(differences)),
            refused: None,
            listing,
            fallback,
        }),
        Err(problem) => TargetChoice::staying(position, fallback.as_ref(), problem),
    }
}

/// Whether not every commit of the branch may be deployed.
fn has_rules(config: &Config) -> bool {
    config.repo.allowed_signers.is_some() || config.repo.fast_forward_only
}

/// The commit to stay on. Under rules not what happens to be checked out: a person, or a new clone, put
/// it there and vouches for nothing, unless it was deployed before there were rules.
fn fallback_commit(
    config: &Config,
    state: &StateDir,
    git: &Git<'_>,
    position: &TreePosition,
    accepted: Option<&str>,
) -> Result<Option<Commit>, Problem> {
    let head = &position.head;
    let deployed = |name: &str| state.record(name).is_ok_and(|record| record.commit == head.id);
    let vouched = || {
        config.services.iter().any(|service| deployed(service.name.as_str()))
            || may_deploy(config, git, head, None).is_ok()
    };
    let known = match accepted {
        Some(id) if *id == head.id => Some(head.clone()),
        Some(id) => git.commit(id)?,
        None => None,
    };
    Ok(match known {
        Some(known) => Some(known),
        None if has_rules(config) && !vouched() => None,
        None => Some(head.clone()),
    })
}

/// Holds a commit against the rules of the configuration, and against the last that passed them.
pub fn may_deploy(
    config: &Config,
    git: &Git<'_>,
    wanted: &Commit,
    accepted: Option<&str>,
) -> Result<(), Problem> {
    if let Some(problem) = git.distrust() {
        return Err(problem.clone());
    }
    if let Some(signers) = &config.repo.allowed_signers {
        AllowedSigners::read(signers, git)?.verify(git, &wanted.id)?;
    }
    if config.repo.fast_forward_only {
        git::fast_forward::check(git, &wanted.id, accepted)?;
    }
    Ok(())
}

/// The configuration file as the remote branch has it, when the fetch of a sync would change it:
/// what a plan has to work from to foretell that sync.
///
/// # Errors
/// When the repository cannot be read. An unreachable remote is no error: nothing would change.
pub fn incoming_config(host: &Clients<'_>, config: &Config) -> Result<Option<Vec<u8>>, Problem> {
    let git = open(host, config, Duration::from_secs(120))?;
    let Some(path) = config_path(config, &git) else { return Ok(None) };
    let Ok(looked) = git::fetch::preview(&git, &config.repo.remote, &config.repo.branch) else {
        return Ok(None);
    };
    let state = StateDir::at(&config.state_dir);
    state.check()?;
    let position = git::position::read(&git, &config.repo.remote, &config.repo.branch)?;
    let choice = choose(config, &state, &looked.git, &position, looked.target.clone(), None)?;
    let path = path.to_string_lossy().into_owned();
    let Some(incoming) = looked.git.content_at(&choice.target.id, &path)? else { return Ok(None) };
    let present = read_bounded(&config.path, FILE_BYTES_MAX).unwrap_or_default();
    Ok((incoming != present && git::tracked::list(&git)?.has(Path::new(&path))).then_some(incoming))
}

/// Where the configuration file lies in the repository, if it does.
#[must_use]
pub fn config_path(config: &Config, git: &Git<'_>) -> Option<PathBuf> {
    let real = std::fs::canonicalize(&config.path).ok()?;
    git.inside(&real).map(Path::to_path_buf)
}

/// A tree with another branch checked out is somebody's work.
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

/// A commit id as people read it.
#[must_use]
pub fn short(id: &str) -> &str {
    id.get(..12).unwrap_or(id)
}
