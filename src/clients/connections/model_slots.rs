//! Has the runs of a daemon resolve each stack once for a commit.
//!
//! A run with an orphan or a missing network needs the models of all other services, but only their own
//! runs may store them. Until then such a model waits here.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use renew_base::sys::threads::mutex::{Turnstile, TurnstileGuard, locked};
use renew_core::config::Service;
use renew_core::state::Resolved;

/// The longest wait for another run that resolves the same stack.
const TURN_MAX: Duration = Duration::from_secs(10);

/// The slots by the name of the service and the index of its stack.
#[derive(Default)]
pub struct ModelSlots(Mutex<BTreeMap<(String, usize), Arc<ModelSlot>>>);

#[derive(Default)]
pub struct ModelSlot {
    turnstile: Turnstile,
    unstored: Mutex<Option<Resolved>>,
}

impl ModelSlots {
    /// The slot of a stack. Forgets the idle ones, and those of services that are not among `all`.
    pub fn of(&self, service: &Service, index: usize, all: &[Service]) -> Arc<ModelSlot> {
        let mut slots = locked(&self.0);
        slots.retain(|(name, _), slot| {
            let is_used = Arc::strong_count(slot) > 1 || locked(&slot.unstored).is_some();
            is_used && all.iter().any(|it| it.name.as_str() == name)
        });
        Arc::clone(slots.entry((service.name.to_string(), index)).or_default())
    }
}

impl ModelSlot {
    /// Waits for a run that is resolving the stack, and takes the model that any run has left.
    pub fn take(&self) -> (Option<TurnstileGuard<'_>>, Option<Resolved>) {
        let turn = self.turnstile.enter(TURN_MAX);
        (turn, locked(&self.unstored).take())
    }

    pub fn leave(&self, model: &Resolved) {
        *locked(&self.unstored) = Some(model.clone());
    }
}

/// Leaves out the secrets.
impl fmt::Debug for ModelSlots {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("ModelSlots").finish_non_exhaustive()
    }
}
