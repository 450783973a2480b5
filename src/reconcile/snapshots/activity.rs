//! Watches what the owners and clients of some data do after its snapshot. Changes nothing.
//!
//! A new version may take an order and crash within a second, while its run waits for compose. What the
//! kernel knows of its connections goes with it, and the engine forgets its events within seconds on a busy
//! host. So a thread follows those events, and begins to read each container as soon as it has started.
//! `decide::served` judges the result.

mod network;
mod recorder;
mod visitors;

use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use chrono::{DateTime, Utc};

use recorder::Recorder;
use renew_base::problem::Problem;
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::threads::stoppable_wait::{StoppableWait, WaitStopper, Woken, ending};
use renew_clients::docker::engine::Engine;
use renew_core::decide::served::ActivityLog;
use renew_core::decide::snapshots::DataGroup;

/// The time between two readings of a container. A socket that is open for half a second is seen.
const INTERVAL: Duration = Duration::from_millis(250);

/// `None` once something may have been missed.
type Shared = Arc<Mutex<Option<Recorder>>>;

/// The watch for one snapshot. Dropping it ends its thread.
pub struct ActivityWatch {
    /// The time of the snapshot.
    pub since: DateTime<Utc>,
    recorder: Shared,
    _stopper: Option<WaitStopper>,
}

impl ActivityWatch {
    /// Begins to watch a `group` whose snapshot has the time `since`.
    pub fn begin(engine: &Engine, group: &DataGroup, since: DateTime<Utc>) -> ActivityWatch {
        let log = ActivityLog::new(since, group.members.clone());
        let recorder = Recorder::new(engine, &group.places, log).and_then(Recorder::adopt);
        ActivityWatch::with(since, recorder.map(Some))
    }

    /// Continues the `log` of a run that was killed.
    pub fn resume(engine: &Engine, group: &DataGroup, log: ActivityLog) -> ActivityWatch {
        let since = log.since;
        let recorder = Recorder::new(engine, &group.places, log).and_then(Recorder::across_gap);
        ActivityWatch::with(since, recorder)
    }

    fn with(since: DateTime<Utc>, recorder: Result<Option<Recorder>, Problem>) -> ActivityWatch {
        let recorder = recorder.inspect_err(give_up).ok().flatten();
        let news = recorder.as_ref().map(|it| it.events.as_fd().try_clone_to_owned());
        let recorder = Arc::new(Mutex::new(recorder));
        // Without a thread, the events wait until the log is asked for, and ended runs stay unwatched.
        let stopper = news.and_then(Result::ok).and_then(|news| {
            let (stopper, wait) = ending().ok()?;
            let recorder = Arc::clone(&recorder);
            thread::Builder::new().spawn(move || follow(&recorder, &news, &wait)).ok()?;
            Some(stopper)
        });
        ActivityWatch { since, recorder, _stopper: stopper }
    }

    /// Returns true if the log has something that a later run could not find out any more. It does not
    /// wait for the thread.
    pub fn has_news(&self) -> bool {
        self.recorder.try_lock().is_ok_and(|it| it.as_ref().is_some_and(Recorder::has_news))
    }

    /// The log up to now; `None` if it has a gap.
    pub fn log(&self) -> Option<ActivityLog> {
        work_on(&self.recorder, Recorder::catch_up)
    }
}

fn follow(recorder: &Shared, news: &OwnedFd, wait: &StoppableWait) {
    while work_on(recorder, Recorder::advance).is_some() {
        match wait.wait(Some(news.as_fd()), Some(INTERVAL)) {
            Ok(Woken::Ready | Woken::Time) => {}
            Ok(Woken::End) | Err(_) => return,
        }
    }
}

/// Drops the recorder if the `work` fails or panics, since its log then has a gap.
fn work_on<T>(shared: &Shared, work: fn(&mut Recorder) -> Result<T, Problem>) -> Option<T> {
    let mut slot = locked(shared);
    let mut recorder = slot.take()?;
    let result = work(&mut recorder).inspect_err(give_up).ok()?;
    *slot = Some(recorder);
    Some(result)
}

fn give_up(problem: &Problem) {
    log::debug!("cannot watch who uses the data: {problem}");
}
