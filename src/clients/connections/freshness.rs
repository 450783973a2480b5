//! The facts that a pass takes from other runs, and its demand for fresher ones. Asks nobody.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::engine_poll::{EnginePoll, LatestEnginePoll};
use crate::git::worktree::comparison::Comparison;
use renew_base::sys::exec::{Done, Exec, ExecError, Job};
use renew_base::sys::time::clock::Clock;
use renew_core::decide::timing::scheduler::Request;

/// The longest time for which the services of one `renew sync` share a poll of the engine.
const IN_PASS_AGE_MAX: Duration = Duration::from_secs(10);

/// The age beyond which a requested run takes no fact from another, however long it was queued.
const REQUESTED_AGE_MAX: Duration = Duration::from_secs(10);

/// The age up to which a poll tells facts that never change.
const EARLIER_AGE_MAX: Duration = Duration::from_secs(30);

/// The time by which a file may be newer than its timestamp says.
const FILE_TIME_LAG: TimeDelta = TimeDelta::seconds(1);

/// The origin of what a pass knows about the repository.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Freshness {
    /// Another pass of the round has read it. This one can only find its service settled.
    Shared,
    /// The pass reads the repository, and reuses a recent answer of the remote. It may resolve
    /// stacks, but changes no container and no file of a service.
    Local,
    /// The pass asks the remote, and may act.
    #[default]
    Own,
}

/// The look at the working tree that the pass which fetched a commit leaves to the services that it touches.
#[derive(Clone)]
pub struct HeadStart {
    pub comparison: Arc<Comparison>,
    /// The monotonic time of the request to the remote. The look is no older.
    pub asked: Duration,
    /// The monotonic time from which a pass looks for itself.
    pub until: Duration,
}

/// The part of one pass in its round. By default it shares nothing.
#[derive(Default)]
pub struct Sharing {
    /// The origin of its facts about the repository.
    pub freshness: Cell<Freshness>,
    /// The age up to which it uses the polls of others.
    pub age_max: Cell<Duration>,
    /// Stands in for git and compose in a [`Freshness::Shared`] pass.
    pub no_programs: NoPrograms,
    /// Set once the round has shown that files of its service differ from the target.
    pub is_touched: Cell<bool>,
    /// What the round has for such a service. The pass uses it once.
    pub head_start: Cell<Option<HeadStart>>,
    /// The services that were queued before its service, and have let it go first.
    pub overtaken: Vec<String>,
    /// The services whose `env_command` this pass has run itself.
    pub asked_for_secrets: RefCell<BTreeSet<String>>,
    /// For a requested pass, the monotonic time since which the facts of others are as good as its own.
    requested_at: Option<Duration>,
    needed: Cell<Option<Freshness>>,
    latest: RefCell<Option<Arc<LatestEnginePoll>>>,
    current: RefCell<Option<Arc<EnginePoll>>>,
    /// The polls that were shared when the pass began. Unlike `latest`, they outlast a change.
    earlier: OnceCell<Arc<LatestEnginePoll>>,
    is_in_pass: Cell<bool>,
}

impl Sharing {
    /// The part of a pass that serves a request. It shares only facts that are newer than that.
    pub fn for_request(request: &Request, now: Duration) -> Sharing {
        let requested_at = Some(request.at.max(now.saturating_sub(REQUESTED_AGE_MAX)));
        Sharing { requested_at, overtaken: request.overtaken.clone(), ..Sharing::default() }
    }

    /// The monotonic time before which a requested pass accepts no fact.
    pub fn requested_at(&self) -> Option<Duration> {
        self.requested_at
    }

    /// The monotonic time of the oldest poll that the pass uses `now`.
    pub fn oldest(&self, now: Duration) -> Duration {
        self.requested_at.unwrap_or(now.saturating_sub(self.age_max.get()))
    }

    /// Shares polls of the engine with the other passes of a daemon.
    pub fn join(&self, latest: &Arc<LatestEnginePoll>, age_max: Duration) {
        self.latest.replace(Some(Arc::clone(latest)));
        self.age_max.set(age_max);
        self.recall(latest);
    }

    /// Shares them only for [`Sharing::earlier_poll`].
    pub fn recall(&self, latest: &Arc<LatestEnginePoll>) {
        self.earlier.get_or_init(|| Arc::clone(latest));
    }

    /// Shares polls of the engine among the services of this pass.
    pub fn within_pass(&self) {
        self.join(&Arc::default(), IN_PASS_AGE_MAX);
        self.is_in_pass.set(true);
    }

    /// Chooses the poll of the engine for a run whose state was last `written` at this time. A
    /// poll that is older would take back what a later run has found.
    pub fn begin_run(&self, written: Option<DateTime<Utc>>, clock: &dyn Clock) {
        let latest = self.latest.borrow();
        let oldest = self.oldest(clock.monotonic());
        let mut poll = latest.as_ref().map(|latest| latest.since(oldest, clock));
        poll.take_if(|poll| written.is_none_or(|at| at >= poll.began_at - FILE_TIME_LAG));
        self.current.replace(poll);
    }

    /// The shared poll of the engine, while the present run uses one.
    pub fn engine_poll(&self) -> Option<Arc<EnginePoll>> {
        self.current.borrow().clone()
    }

    /// A shared poll that may be from before a change. It is good only for facts that never change.
    pub fn earlier_poll(&self, clock: &dyn Clock) -> Option<Arc<EnginePoll>> {
        Some(self.earlier.get()?.since(clock.monotonic().saturating_sub(EARLIER_AGE_MAX), clock))
    }

    /// Has the present run ask the engine itself from now on.
    pub fn end_engine_poll(&self) {
        self.current.take();
    }

    /// Keeps the later runs of this pass from using a poll that was taken before now.
    pub fn expect_change(&self) {
        self.latest.replace(self.is_in_pass.get().then(Arc::default));
    }

    /// Asks for the pass to be repeated with fresher facts.
    pub fn need(&self, freshness: Freshness) {
        self.needed.set(Some(freshness));
    }

    /// The facts with which the pass has to be repeated: those that a run asked for, or else local
    /// ones if [`NoPrograms`] has refused a program.
    pub fn needed(&self) -> Option<Freshness> {
        let needed_program = self.no_programs.0.load(Ordering::SeqCst);
        self.needed.get().or(needed_program.then_some(Freshness::Local))
    }

    /// Returns true if the pass has no result and will be repeated.
    pub fn must_repeat(&self) -> bool {
        self.needed().is_some()
    }

    /// Switches to the fresher facts that the pass needed. Returns false if it needed none.
    pub fn begin_repeat(&self) -> bool {
        self.needed().inspect(|needed| self.repeat_with(*needed)).is_some()
    }

    /// Switches to fresher facts, and forgets the demand for them.
    pub fn repeat_with(&self, freshness: Freshness) {
        self.freshness.set(freshness);
        self.needed.set(None);
        self.no_programs.0.store(false, Ordering::SeqCst);
    }
}

/// Starts no program, and notes that one was needed. Git and compose may only be started by a pass
/// that has itself checked who can change their configuration.
#[derive(Default)]
pub struct NoPrograms(AtomicBool);

impl NoPrograms {
    /// The instance for handles that are only stored.
    pub fn unobserved() -> &'static NoPrograms {
        static UNOBSERVED: NoPrograms = NoPrograms(AtomicBool::new(false));
        &UNOBSERVED
    }
}

impl Exec for NoPrograms {
    fn run(&self, _: &Job) -> Result<Done, ExecError> {
        self.0.store(true, Ordering::SeqCst);
        Err(ExecError::Cancelled)
    }
}
