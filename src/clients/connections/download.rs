//! The download of a commit that this process has under way. It runs on a thread of its own, so that a
//! pass can go on without it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};
use std::time::Duration;
use std::{fmt, thread};

use renew_base::problem::{Cause, Problem};
use renew_base::sys::exec::Cancel;
use renew_base::sys::threads::mutex::locked;

/// One download at a time, and its result until somebody takes that.
#[derive(Default)]
pub struct DownloadSlot {
    state: Mutex<State>,
    ended: Condvar,
    /// Ends the download of a daemon, which outlives the pass that began it.
    pub cancel: Cancel,
    /// Is called at the end of a download that its pass has left.
    pub on_late_end: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

#[derive(Default)]
enum State {
    #[default]
    Idle,
    /// A pass waits for it.
    Awaited,
    /// Its pass has gone on.
    Left,
    Ended(Result<(), Problem>),
}

impl DownloadSlot {
    /// Runs `download` on a new thread.
    ///
    /// # Errors
    /// Fails if there is no thread for it.
    pub fn start(
        self: &Arc<Self>,
        download: impl FnOnce() -> Result<(), Problem> + Send + 'static,
    ) -> Result<(), Problem> {
        let (mut state, slot) = (locked(&self.state), Arc::clone(self));
        let run = move || {
            slot.finish(catch_unwind(AssertUnwindSafe(download)).unwrap_or_else(|_| {
                let message = "a bug in renew ended the download";
                Err(Problem::engine(Cause::Panic, message, "please report it"))
            }));
        };
        thread::Builder::new().name("download".to_owned()).spawn(run).map_err(|cause| {
            let message = format!("cannot start a thread for the download: {cause}");
            Problem::setup(Cause::Threads, message, "check the memory and process limits")
        })?;
        *state = State::Awaited;
        Ok(())
    }

    fn finish(&self, result: Result<(), Problem>) {
        let before = std::mem::replace(&mut *locked(&self.state), State::Ended(result));
        self.ended.notify_all();
        if let (State::Left, Some(tell)) = (before, self.on_late_end.get()) {
            tell();
        }
    }

    /// Waits at most `patience` for the end. Returns false if the download goes on.
    pub fn wait(&self, patience: Duration) -> bool {
        let is_running = |state: &mut State| matches!(state, State::Awaited | State::Left);
        let waited = self.ended.wait_timeout_while(locked(&self.state), patience, is_running);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if is_running(&mut state) {
            *state = State::Left;
        }
        !is_running(&mut state)
    }

    /// Ends the download, and gives git the time to clean up.
    pub fn end(&self) {
        self.cancel.set();
        self.wait(Duration::from_secs(2));
    }

    /// Returns true if there is neither a download nor its result.
    pub fn is_idle(&self) -> bool {
        matches!(*locked(&self.state), State::Idle)
    }

    /// Takes the result of a download that has ended.
    pub fn take(&self) -> Option<Result<(), Problem>> {
        let mut state = locked(&self.state);
        match std::mem::take(&mut *state) {
            State::Ended(result) => return Some(result),
            other => *state = other,
        }
        None
    }
}

impl fmt::Debug for DownloadSlot {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("DownloadSlot").finish_non_exhaustive()
    }
}
