//! The daemon's request for the tip of the remote branch. There is one at a time, on a thread of its
//! own and outside the repository lock, so a slow remote holds up neither a worker nor healing.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use super::freshness::NoPrograms;
use crate::git::{self, Git};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::exec::{Cancel, SystemExec};
use renew_base::sys::threads::doorbell::{Doorbell, Waiters};
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::Repo;

/// The age of a request up to which passes wait for it on their workers, which is cheaper than
/// being parked.
const IN_PLACE: Duration = Duration::from_millis(250);

/// The result of a request to the remote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteAnswer {
    /// The monotonic time at which the request began.
    pub began: Duration,
    /// The monotonic time at which it ended.
    pub ended: Duration,
    /// The commit id of the branch.
    pub tip: Result<String, Problem>,
}

/// The last answer of the remote, and the request that is under way.
#[derive(Debug, Default)]
pub struct RemoteRequests {
    last: Mutex<Option<(String, RemoteAnswer)>>,
    pending: Mutex<Option<Pending>>,
    answered: Condvar,
    last_used_answer_end: Mutex<Option<Duration>>,
}

#[derive(Debug)]
struct Pending {
    began: Duration,
    cancel: Cancel,
    waiters: Waiters,
}

impl RemoteRequests {
    /// Returns the last answer, if it was about the same branch.
    pub fn last(&self, repo: &Repo) -> Option<RemoteAnswer> {
        let (about, answer) = locked(&self.last).clone()?;
        (about == subject(repo)).then_some(answer)
    }

    /// Records an answer, unless a later request has overtaken it.
    pub fn note(&self, repo: &Repo, answer: RemoteAnswer) {
        let (mut last, subject) = (locked(&self.last), subject(repo));
        if last.as_ref().is_none_or(|(about, old)| *about != subject || old.began <= answer.began) {
            *last = Some((subject, answer));
        }
    }

    /// Returns true only once for the answer that `ended` at this monotonic time.
    pub fn is_first_use(&self, ended: Duration) -> bool {
        locked(&self.last_used_answer_end).replace(ended) != Some(ended)
    }

    /// Starts a request, unless one is under way. Returns false if there is no thread for it.
    pub fn start(self: &Arc<Self>, repo: &Repo, git: &Git<'_>, clock: &dyn Clock) -> bool {
        let mut pending = locked(&self.pending);
        if pending.is_some() {
            return true;
        }
        let (stopwatch, began) = (SystemClock::default(), clock.monotonic());
        let (requests, repo, exec) = (Arc::clone(self), repo.clone(), SystemExec::default());
        let (git, cancel) = (git.with_exec(NoPrograms::unobserved()), exec.cancel.clone());
        let started = thread::Builder::new().name("remote".to_owned()).spawn(move || {
            let tip = ask(&git.with_exec(&exec), &repo);
            requests.note(&repo, RemoteAnswer { began, ended: began + stopwatch.monotonic(), tip });
            requests.finish();
        });
        *pending = started.is_ok().then(|| Pending { began, cancel, waiters: Waiters::default() });
        pending.is_some()
    }

    /// Waits briefly for the request that is under way. Returns false if it goes on; `doorbell` then
    /// rings at its end. A waiter that is cancelled ends the request, since renew is stopping.
    pub fn wait(&self, doorbell: &Doorbell, cancel: &Cancel, clock: &dyn Clock) -> bool {
        let pending = locked(&self.pending);
        let Some(began) = pending.as_ref().map(|request| request.began) else { return true };
        let patience = (began + IN_PLACE).saturating_sub(clock.monotonic());
        let waited = self.answered.wait_timeout_while(pending, patience, |pending| {
            pending.as_ref().is_some_and(|request| request.began == began)
        });
        let (mut pending, result) = waited.unwrap_or_else(PoisonError::into_inner);
        let Some(request) = pending.as_mut().filter(|_| result.timed_out()) else { return true };
        if cancel.is_set() {
            request.cancel.set();
        }
        request.waiters.add(doorbell);
        false
    }

    fn finish(&self) {
        let request = locked(&self.pending).take();
        self.answered.notify_all();
        if let Some(request) = request {
            request.waiters.ring();
        }
    }
}

/// Asks the remote. Even a panic gives an answer, because every run may be waiting for one.
fn ask(git: &Git<'_>, repo: &Repo) -> Result<String, Problem> {
    let request =
        AssertUnwindSafe(|| git::remote::fetch::remote_id(git, &repo.remote, &repo.branch));
    catch_unwind(request).unwrap_or_else(|_| {
        let message = "a bug in renew ended the request to the remote";
        Err(Problem::engine(Cause::Panic, message, "the next run asks again; please report it"))
    })
}

/// Identifies a request by working tree, remote and branch.
fn subject(repo: &Repo) -> String {
    format!("{}\n{}\n{}", repo.dir.display(), repo.remote, repo.branch)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use super::{Problem, RemoteAnswer, RemoteRequests, Repo};
    use renew_core::config;

    fn of(branch: &str) -> Repo {
        let text = format!(
            r#"{{"repo": {{"branch": "{branch}"}},
            "services": [{{"name": "a", "compose_files": ["a.yaml"]}}]}}"#
        );
        config::parse(text.as_bytes(), Path::new("/srv/renew.json")).unwrap().config.repo
    }

    #[test]
    fn only_the_latest_answer_about_the_same_branch_is_shared() {
        let s = Duration::from_secs;
        let (requests, main, other) = (RemoteRequests::default(), of("main"), of("other"));
        assert_eq!(requests.last(&main), None);
        for tip in [Ok("new".to_owned()), Err(Problem::interrupted())] {
            let answer = RemoteAnswer { began: s(9), ended: s(10), tip };
            requests.note(&main, answer.clone());
            requests.note(&main, RemoteAnswer { began: s(8), ended: s(11), tip: Ok("old".into()) });
            assert_eq!(requests.last(&main), Some(answer));
            assert_eq!(requests.last(&other), None);
        }
    }
}
