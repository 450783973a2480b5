//! Sends a signal to containers whose mounted files have changed, if `files_action` asks for that.
//! For example, nginx reloads `nginx.conf` on `SIGHUP` and needs no new container. Stops nothing.

use super::work::StackWork;
use renew_base::problem::Problem;
use renew_base::sys::container;
use renew_base::sys::process::signal;
use renew_clients::docker::engine::{ContainerId, Inspected};
use renew_core::decide::plan::{Action, FilesAction};

/// Sends the signal of `files_action` to the containers. Verification checks that they survive it.
///
/// # Errors
/// When the engine does not answer, or a container no longer runs.
pub(super) fn send(work: &StackWork<'_>, action: &Action) -> Result<(), Problem> {
    let declared = work.services.get(&action.compose_service);
    let Some(FilesAction::Signal(name)) = declared.map(|declared| &declared.policy.files) else {
        return Ok(());
    };
    let engine = work.apply.clients.engine()?;
    for id in &action.containers {
        let id = ContainerId(id.clone());
        if !engine.inspect(&id)?.is_some_and(|container| send_directly(&container, name)) {
            engine.kill(&id, name)?;
        }
    }
    Ok(())
}

/// Signals the main process of a container without the engine, and returns true on success. The
/// engine treats any signal that it delivers as a manual stop, and ignores the restart policy from
/// then on (moby `daemon/kill.go`, `HasBeenManuallyStopped`; moby/moby#41302).
fn send_directly(container: &Inspected, name: &str) -> bool {
    match signal::send(container.pid, container.id.as_str(), name) {
        Ok(()) => true,
        Err(cause) => {
            let advice = match container::is_inside() {
                true => "`renew doctor` says what renew's container lacks",
                false => "run renew as root, on the host of the engine",
            };
            log::warn!(
                "{} gets its signal from the engine ({cause}), which will not restart it by itself \
                 any more until it is started again: {advice}",
                container.name
            );
            false
        }
    }
}
