//! Downloads the new commit of the remote branch in the background.
//!
//! A large commit can take minutes on a slow link, and containers must be healed meanwhile. So a
//! pass waits only briefly. The download then goes on outside the repository lock, while passes
//! work with the commit that was fetched before. A later pass picks up the result.

use std::sync::Arc;
use std::time::Duration;

use super::repository::Repository;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::exec::{Exec, SystemExec};
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_clients::connections::Clients;
use renew_clients::connections::freshness::NoPrograms;
use renew_clients::git::{self, DOWNLOAD_MAX, Git};
use renew_core::state::StateDir;
use renew_core::state::repository::failed_download;

/// The time for which a pass waits for its download. An ordinary commit arrives well within it.
const PATIENCE: Duration = Duration::from_secs(5);

/// Starts to download the remote branch, which is at the commit `tip`, and waits briefly for the
/// result. The caller holds the repository lock.
///
/// # Errors
/// Fails with `downloading` while a download goes on, and otherwise with the error of the last
/// download.
pub(super) fn fetch(repository: &Repository<'_>, git: &Git<'_>, tip: &str) -> Result<(), Problem> {
    let (Repository { clients, remote, branch, .. }, state) = (*repository, repository.state());
    // The slot holds this process's one download, and later its result. If an earlier download has
    // failed since the last pass, report that now.
    let slot = &clients.download;
    slot.take().transpose()?;
    // If this commit has failed to download a short time ago, repeat that error instead of trying
    // again, unless a person has asked for this pass.
    if let Some(problem) = failed_download::resting(&state, tip, clients.clock.now())
        && !clients.urgency.skips_backoff()
    {
        return Err(problem);
    }
    // Only one download runs at a time. `Ok(None)` means that another one holds the lock.
    let lock = match state.lock_download() {
        Ok(None) => return Err(under_way(remote, branch)),
        Err(_) if !slot.is_idle() => return Err(under_way(remote, branch)),
        // Go on without the lock if it cannot be created: git's error says better what is wrong
        // with the disk.
        lock => lock.ok(),
    };
    // In the daemon (which alone has a process cache) the download outlives this pass, so it starts
    // git through an executor that is cancelled by the slot and not by the pass.
    let exec: Arc<dyn Exec> = match clients.process_cache() {
        Some(_) => Arc::new(SystemExec::until(slot.cancel.clone())),
        None => Arc::clone(&clients.exec),
    };
    // The thread cannot borrow from the pass, so the handle travels with a placeholder executor.
    // Its git process is noted in a file, so that the next renew can end it if this one is killed.
    let git = git.with_exec(NoPrograms::unobserved()).recorded_at(state.running_download());
    let names = [remote, branch, tip].map(str::to_owned);
    slot.start(move || {
        let (_lock, [remote, branch, tip]) = (lock, names);
        let fetched =
            git::remote::fetch::remote_branch(&git.with_exec(exec.as_ref()), &remote, &branch);
        count(&state, &tip, &fetched);
        fetched
    })?;
    slot.wait(PATIENCE);
    slot.take().unwrap_or_else(|| Err(under_way(remote, branch)))
}

/// Notes a result for the back-off, the growing delay before a failed download is tried again. Only
/// a success or a failure of the transfer itself counts. A failure that a repair mends, or that
/// comes before any data, does not.
fn count(state: &StateDir, tip: &str, fetched: &Result<(), Problem>) {
    let failure = fetched.as_ref().err();
    if failure
        .is_none_or(|it| matches!(it.cause, Cause::GitFetch | Cause::GitTimeout | Cause::GitFailed))
        && let Err(problem) =
            failed_download::record(state, tip, failure, SystemClock::default().now())
    {
        log::debug!("{problem}");
    }
}

/// The problem that a pass reports while the download goes on.
fn under_way(remote: &str, branch: &str) -> Problem {
    let message = format!("a new commit of {branch} is still being downloaded from {remote}");
    let resolution = "nothing is needed: it is deployed when it has arrived, and healing goes on";
    Problem::new(Trouble::Busy, Cause::Downloading, message, resolution)
}

/// Outside the daemon, waits for a download that the last pass found unfinished. Returns true if
/// another pass should follow to deploy the commit. Only a command that a person has typed waits
/// for the download of another process, since runs from cron would pile up.
pub fn await_end(clients: &Clients<'_>, state: &StateDir) -> bool {
    let is_own = !clients.download.is_idle();
    // `awaits_download` says that the pass has met an unfinished download, and `skips_backoff` that
    // a person has asked for the pass.
    if !clients.awaits_download.get() || !is_own && !clients.urgency.skips_backoff() {
        return false;
    }
    log::info!("waiting for the download of the new commit");
    if is_own {
        while !clients.download.wait(DOWNLOAD_MAX) {}
    } else {
        state.await_download(DOWNLOAD_MAX, clients.clock, &clients.cancel);
    }
    !clients.cancel.is_set()
}
