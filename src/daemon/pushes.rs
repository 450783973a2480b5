//! Ties the push listener to the daemon's configuration and to its shutdown.

use std::sync::Arc;
use std::time::Duration;

use super::shutdown::{Shutdown, ShutdownPhase};
use super::supervisor::Supervisor;
use crate::push::host::{self, PushHost};
use renew_base::sys::threads::stoppable_wait::StoppableWait;
use renew_core::config::Config;

/// Starts, moves or stops the listener as `config` says.
pub fn follow(supervisor: &mut Supervisor, config: &Arc<Config>, host: Option<&Arc<PushHost>>) {
    let Some(host) = host else { return };
    host.configure(config);
    let address = config.push.listen;
    supervisor.ensure("push", address.map(|address| address.to_string()), || {
        let host = Arc::clone(host);
        Box::new(move |ending: &StoppableWait, ready: &dyn Fn()| {
            address.map_or(Ok(()), |address| host::serve(&host, address, ending, ready))
        })
    });
}

/// Passes a shutdown on to the run of a push. Returns true while the daemon has to wait for that run.
pub fn drain(host: Option<&Arc<PushHost>>, stopping: Option<Shutdown>, now: Duration) -> bool {
    let Some((host, shutdown)) = host.zip(stopping) else { return false };
    shutdown.apply_to(&host.stop);
    host.is_working() && shutdown.overdue(now) != Some(ShutdownPhase::Cancelled)
}
