//! Tells other processes and the log what a run is doing. A run without work writes nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use chrono::TimeDelta;

use renew_base::secrets::hide;
use renew_base::sys::process::child_record::ChildRecord;
use renew_base::sys::time::clock::Clock;
use renew_core::decide::answers::Phase;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::StateDir;
use renew_core::state::StoredKey::Known;
use renew_core::state::runs::running_change::{ChangeStep, ProxyTurn, RunningChange};

/// The shortest time between two writes about one step.
const POST_EVERY: Duration = Duration::from_secs(1);
/// The time between two lines in the log about a step that lasts.
const LOG_EVERY: Duration = Duration::from_secs(30);
/// The most steps that are kept. The first one always is, since it has the beginning.
const STEPS_MAX: usize = 16;

/// What a run is doing at this moment.
pub struct Doing {
    pub phase: Phase,
    pub subject: String,
    pub detail: String,
    /// The time that the step may still take.
    pub left: Option<Duration>,
}

impl Doing {
    pub fn new(phase: Phase, subject: impl Into<String>) -> Doing {
        Doing { phase, subject: subject.into(), detail: String::new(), left: None }
    }
}

/// The progress of one run. Its file goes when this is dropped, also after a panic.
pub struct Tracker {
    state: StateDir,
    service: String,
    tree: String,
    /// The compose services that the plan changes.
    pub changing: BTreeSet<ServiceKey>,
    pub is_rollback: bool,
    posted: Option<RunningChange>,
    had_begun: Option<bool>,
    /// The monotonic times of the last write, and of the last news in the log.
    posted_at: Duration,
    logged_at: Duration,
}

impl Tracker {
    /// Begins to track the run that has the lock of a `service`, and deploys this `tree`.
    pub fn new(state: &StateDir, service: &str, tree: &str) -> Tracker {
        Tracker {
            state: state.clone(),
            service: service.to_owned(),
            tree: tree.to_owned(),
            changing: BTreeSet::new(),
            is_rollback: false,
            posted: None,
            had_begun: None,
            posted_at: Duration::ZERO,
            logged_at: Duration::ZERO,
        }
    }

    /// Returns true once the run has shown a step.
    pub fn has_steps(&self) -> bool {
        self.posted.is_some()
    }

    /// Returns true if the run has shown its first step, or come to the containers, since the last call.
    pub fn take_news(&mut self) -> bool {
        let has_begun = self.posted.as_ref().map(RunningChange::has_begun);
        std::mem::replace(&mut self.had_begun, has_begun) != has_begun
    }

    /// Publishes that the run changes no compose service any more.
    pub fn end_change(&mut self) {
        self.changing.clear();
        if let Some(change) = self.posted.as_mut().filter(|it| !it.changing.is_empty()) {
            change.changing.clear();
            change.post(&self.state, &self.service);
        }
    }

    /// Returns true between the beginning of the run's turn and its end.
    pub fn has_turn(&self) -> bool {
        self.posted.as_ref().is_some_and(|change| change.turn.is_some())
    }

    /// Publishes that the run has this `turn`, or none any more. It must have shown a step.
    pub fn set_turn(&mut self, turn: Option<ProxyTurn>) {
        if let Some(change) = self.posted.as_mut().filter(|it| it.turn != turn) {
            change.turn = turn;
            change.post(&self.state, &self.service);
        }
    }

    pub fn show(&mut self, doing: Doing, clock: &dyn Clock) {
        let (now, monotonic) = (clock.now(), clock.monotonic());
        let step = ChangeStep {
            step: Known(doing.phase),
            subject: hide(&doing.subject),
            rollback: self.is_rollback,
            since: now,
        };
        let change = self.posted.get_or_insert_with(|| RunningChange {
            by: ChildRecord::own(),
            tree: self.tree.clone(),
            changing: BTreeSet::new(),
            steps: Vec::new(),
            detail: String::new(),
            until: None,
            turn: None,
        });
        let until = doing.left.and_then(|it| now.checked_add_signed(TimeDelta::from_std(it).ok()?));
        let is_next = change.steps.last().is_none_or(|last| last.words() != step.words());
        if is_next {
            self.logged_at = monotonic;
            change.steps.push(step);
            if change.steps.len() > STEPS_MAX {
                change.steps.remove(1);
            }
        }
        let changing = self.changing.clone();
        let present = RunningChange { changing, detail: doing.detail, until, ..change.clone() };
        let has_moved = present.line(now) != change.line(now);
        if is_next || has_moved && monotonic - self.posted_at >= POST_EVERY {
            *change = present;
            change.post(&self.state, &self.service);
            self.posted_at = monotonic;
        }
        if monotonic - self.logged_at >= LOG_EVERY {
            self.logged_at = monotonic;
            log::info!("{}: {}", self.service, change.line(now));
        }
    }
}

impl Drop for Tracker {
    /// This also removes the file of a killed run.
    fn drop(&mut self) {
        RunningChange::clear(&self.state, &self.service);
    }
}
