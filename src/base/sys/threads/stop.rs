//! A graceful stop: a change that has begun may finish, and all other work is cancelled at once.

use std::sync::{Arc, Mutex};

use super::mutex::locked;
use crate::sys::exec::Cancel;

/// Work that can be asked to stop. It may consist of several pieces that take turns.
#[derive(Debug, Clone, Default)]
pub struct Stop {
    state: Arc<Mutex<State>>,
    cancel: Cancel,
}

#[derive(Debug, Default)]
struct State {
    asked: bool,
    /// True if the piece whose turn it is has begun a change.
    changing: bool,
    /// The number of other pieces that have begun one.
    n_others: usize,
}

impl Stop {
    /// The flag that is set while the present piece of work must end.
    pub fn cancel(&self) -> &Cancel {
        &self.cancel
    }

    /// Requests a stop, which cancels all but changes. Returns true if no change is in progress.
    pub fn ask(&self) -> bool {
        let mut state = locked(&self.state);
        state.asked = true;
        self.cancel.interrupt(!state.changing);
        !state.changing && state.n_others == 0
    }

    /// Returns true if a stop was requested.
    pub fn is_asked(&self) -> bool {
        locked(&self.state).asked
    }

    /// Returns true if a change may begin. From then on a stop request does not cancel it.
    pub fn may_change(&self) -> bool {
        let mut state = locked(&self.state);
        state.changing |= !state.asked;
        !self.cancel.is_set()
    }

    /// Ends the change of the present piece of work, which goes on with something that a stop cancels.
    pub fn end_change(&self) {
        let n_others = locked(&self.state).n_others;
        self.switch(false, n_others);
    }

    /// Returns true if the present piece of work has begun a change.
    pub fn is_changing(&self) -> bool {
        locked(&self.state).changing
    }

    /// Returns true if any piece of work has begun a change, also one that waits for its turn.
    pub fn has_change(&self) -> bool {
        let state = locked(&self.state);
        state.changing || state.n_others > 0
    }

    /// Gives the turn to another piece of work, while `n_others` have a change in progress. A stop
    /// request cancels that piece unless it is `changing`.
    pub fn switch(&self, changing: bool, n_others: usize) {
        let mut state = locked(&self.state);
        (state.changing, state.n_others) = (changing, n_others);
        self.cancel.interrupt(state.asked && !changing);
    }
}

/// Returns true if this process ignores `signal`. Reads the kernel's mask, since
/// `sigaction` would need unsafe code.
#[expect(clippy::disallowed_methods, reason = "reads /proc")]
pub fn is_ignored(signal: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok())
        .is_some_and(|mask| mask & (1 << (signal - 1)) != 0)
}

#[cfg(test)]
mod tests {
    use super::Stop;

    #[test]
    fn a_change_that_has_begun_comes_to_its_end() {
        let stop = Stop::default();
        assert!(stop.may_change());
        assert!(!stop.ask() && stop.is_asked());
        assert!(!stop.cancel().is_set());
        assert!(stop.may_change(), "it may go on with it");
        stop.switch(false, 0);
        assert!(stop.cancel().is_set());
    }

    #[test]
    fn a_waiting_change_protects_no_other_work_and_yields_to_a_cancellation() {
        let stop = Stop::default();
        stop.switch(false, 1);
        assert!(!stop.ask(), "a change is in progress");
        assert!(stop.cancel().is_set() && !stop.may_change());
        stop.switch(true, 0);
        assert!(!stop.cancel().is_set() && stop.may_change());
        stop.cancel().set();
        stop.switch(true, 0);
        assert!(stop.cancel().is_set());
    }

    #[test]
    fn a_stop_cancels_a_change_that_has_not_begun() {
        let stop = Stop::default();
        assert!(stop.ask());
        assert!(stop.cancel().is_set() && !stop.may_change());
    }
}
