//! Asks the remote for the head of the branch, and fetches that commit if it is new.
//!
//! The daemon starts many passes at about the same time. They share one request and its *answer*
//! (the commit id, or the failure), so that the remote is not asked once for each service. A pass
//! outside the daemon asks for itself. Whether the commit is deployed is decided in `target`.

use std::time::Duration;

use super::download;
use super::pushed::follows_branch;
use super::repository::Repository;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::lock::Lock;
use renew_clients::connections::Clients;
use renew_clients::connections::freshness::Freshness;
use renew_clients::connections::remote::RemoteAnswer;
use renew_clients::git::{self, Commit, FetchOutcome, Git};
use renew_clients::wait::{Halt, PAUSE_WITH_DOORBELL, Resumable, WaitReason};
use renew_core::config::{Config, Repo};
use renew_core::state::StateDir;
use renew_core::state::repository::commits;

/// The result of [`fetch`].
pub struct Fetched {
    /// The effect on the remote-tracking branch.
    pub outcome: Result<FetchOutcome, Problem>,
    /// The monotonic time at which the remote answered, or failed to.
    pub answered: Duration,
    /// The monotonic time up to which no push to the remote can have been missed.
    pub asked: Duration,
}

/// Makes a pass of the daemon wait for the request that is under way, unless the pass already has a
/// usable answer. If the wait is not short, returns a `Halt`: the pass gives up its thread, and is
/// called again when its doorbell rings at the end of the request.
///
/// # Errors
/// Never fails.
pub fn await_pending(clients: &Clients<'_>, repo: &Repo) -> Resumable<()> {
    if let (Some((requests, _)), Some(doorbell)) = (clients.remote(), &clients.doorbell)
        && lacks_answer(clients, repo)
        && !requests.wait(doorbell, &clients.cancel, clients.clock)
    {
        return Err(Halt::wait(clients.clock, PAUSE_WITH_DOORBELL, WaitReason::Remote));
    }
    Ok(())
}

/// Makes sure that a pass of the daemon has an answer of the remote before it takes the repository
/// lock, so that a slow remote does not keep that lock taken.
///
/// # Errors
/// Fails if renew is asked to stop, or git cannot be run.
pub fn await_answer(clients: &Clients<'_>, config: &Config, git: &Git<'_>) -> Resumable<()> {
    // Only the daemon has shared `requests`.
    let Some((requests, _)) = clients.remote() else { return Ok(()) };
    let repo = &config.repo;
    // On a host that takes `renew push`, `follows_branch` costs a git process. A remote that has
    // answered before is known to exist.
    let has_answered = requests.last(repo).is_some_and(|last| last.tip.is_ok());
    let is_followed = has_answered && config.push.follow.is_none() || follows_branch(config, git)?;
    if !is_followed {
        return Ok(());
    }
    // Try twice. The first try may join a request that began before this pass, and so may have
    // missed a new commit. The request of the second try has begun later.
    for _ in 0..2 {
        if clients.cancel.is_set() {
            return Err(Problem::interrupted().into());
        }
        if lacks_answer(clients, repo) && requests.start(repo, git, clients.clock) {
            await_pending(clients, repo)?;
        }
    }
    Ok(())
}

/// Fetches the branch, unless the remote still has it at the commit of the last fetch.
///
/// From here on the pass counts as [`Freshness::Own`], which allows it to change containers, unless
/// it relies on a request that began before the pass. A pass that only heals after an event of the
/// engine does not ask the remote.
pub fn fetch(
    clients: &Clients<'_>,
    repo: &Repo,
    repository: &Repository<'_>,
    lock: &Lock,
    last_fetched: Option<&Commit>,
) -> Fetched {
    let (Repo { remote, branch, .. }, began) = (repo, clients.clock.monotonic());
    clients.awaits_download.set(false);
    // Ask nothing, but pass on the failure of the last request, if it had one.
    if clients.is_healing() {
        let last = clients.remote().and_then(|(requests, _)| requests.last(repo));
        let error = last.and_then(|last| last.tip.err());
        return Fetched {
            outcome: error.map_or(Ok(FetchOutcome::Unchanged), Err),
            answered: began,
            asked: Duration::ZERO,
        };
    }
    let (answer, freshness) = usable_answer(clients, repo).unzip();
    clients.round.freshness.set(freshness.unwrap_or(Freshness::Own));
    let download = |git: &Git<'_>, tip: &str| {
        if last_fetched.is_some_and(|commit| commit.id == tip) {
            // Whatever became of an earlier download, its commit is here or withdrawn.
            clients.download.take();
            return Ok(FetchOutcome::Unchanged);
        }
        download::fetch(repository, git, tip).map(|()| FetchOutcome::Fetched)
    };
    let outcome = match answer {
        // The shared answer names a new commit.
        Some(RemoteAnswer { tip: Ok(tip), .. })
            if last_fetched.is_none_or(|commit| commit.id != tip) =>
        {
            repository.with_repair(lock, |git| download(git, &tip))
        }
        // The shared answer is the known commit or a failure, so nothing is downloaded.
        Some(RemoteAnswer { tip, began, ended }) => {
            let asked = if tip.is_ok() { began } else { ended };
            let outcome = tip.and_then(|tip| download(repository.git, &tip));
            return Fetched { outcome, answered: ended, asked };
        }
        // There is no shared answer that this pass may use, so it asks the remote itself.
        None => repository.with_repair(lock, |git| {
            download(git, &git::remote::fetch::remote_id(git, remote, branch)?)
        }),
    };
    let ended = clients.clock.monotonic();
    // Note a download that goes on in the background. Share any other failure with the other passes
    // of the daemon, so that they do not each run into it.
    match (clients.remote(), &outcome) {
        (_, Err(problem)) if problem.cause == Cause::Downloading => {
            clients.awaits_download.set(true)
        }
        (Some((requests, _)), Err(problem)) => {
            requests.note(repo, RemoteAnswer { began: ended, ended, tip: Err(problem.clone()) });
        }
        _ => {}
    }
    Fetched { outcome, answered: ended, asked: began }
}

/// Returns true if this is the first pass to use `fetched`, among all passes that share it.
pub fn is_new_poll(clients: &Clients<'_>, fetched: &Fetched) -> bool {
    clients.remote().is_none_or(|(requests, _)| requests.is_first_use(fetched.answered))
}

/// The result for a pass that asks no remote. Such a pass cannot miss a new commit there.
pub fn without_remote(clients: &Clients<'_>) -> Fetched {
    clients.round.freshness.set(Freshness::Own);
    let now = clients.clock.monotonic();
    Fetched { outcome: Ok(FetchOutcome::Unchanged), answered: now, asked: now }
}

/// The tip of the remote's branch, if the daemon has learned that it is not the commit which the
/// last pass chose to deploy.
pub(super) fn news(clients: &Clients<'_>, repo: &Repo, state: &StateDir) -> Option<String> {
    let tip = usable_answer(clients, repo).and_then(|(answer, _)| answer.tip.ok());
    tip.filter(|tip| commits::head(state).is_some_and(|(head, _)| head != *tip))
}

/// Returns true if this pass needs an answer of the remote, and has none that it may use.
fn lacks_answer(clients: &Clients<'_>, repo: &Repo) -> bool {
    !clients.is_healing() && usable_answer(clients, repo).is_none()
}

/// Returns the daemon's last answer if this pass may use it, and the freshness that it gives the
/// pass. With `Own` the pass may change containers. With `Local` it may only look for work.
fn usable_answer(clients: &Clients<'_>, repo: &Repo) -> Option<(RemoteAnswer, Freshness)> {
    let (requests, began) = clients.remote()?;
    // A pass that was requested, as by a webhook, counts as begun at that request. The answer must
    // have arrived at most `age_max` before the pass began.
    let began = clients.round.requested_at().unwrap_or(began);
    let last =
        requests.last(repo).filter(|last| last.ended + clients.round.age_max.get() >= began)?;
    // A request that began earlier may have missed the push for which this pass was requested.
    // A failure is shared regardless, so that a hanging remote delays a round only once.
    if last.tip.is_err() || last.began >= began {
        return Some((last, Freshness::Own));
    }
    // The answer is from an earlier request, which will not do for a pass that has to act.
    (clients.round.freshness.get() != Freshness::Own).then_some((last, Freshness::Local))
}
