//! The component that asks the sites between changes, whatever the schedules of their services.

use std::sync::Arc;
use std::time::Duration;

use super::supervisor::Supervisor;
use super::view::SharedStatus;
use renew_base::sys::threads::stoppable_wait::Woken;
use renew_core::config::Config;

/// Asks the sites that are due, and returns the time until it is to be called again.
pub type WatchSites = fn(&Config) -> Duration;

/// The pause before the first look, which lets the runs at the daemon's start go first.
const FIRST_PAUSE: Duration = Duration::from_secs(60);

/// Starts the component, unless it runs.
pub fn ensure(supervisor: &mut Supervisor, shared: &Arc<SharedStatus>, watch: WatchSites) {
    supervisor.ensure("sites", Some(String::new()), || {
        let shared = Arc::clone(shared);
        Box::new(move |ending, ready| {
            ready();
            let mut pause = FIRST_PAUSE;
            while matches!(ending.wait(None, Some(pause)), Ok(Woken::Time)) {
                pause = watch(&shared.config());
            }
            Ok(())
        })
    });
}
