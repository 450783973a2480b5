//! The component that wakes the run of a service when the engine reports a fault of one of its
//! containers. The schedule heals whatever it misses.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;

use super::requests::Message;
use super::supervisor::Supervisor;
use super::view::SharedStatus;
use renew_base::problem::Problem;
use renew_core::config::Config;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::StateDir;
use renew_reconcile::FaultListener;

/// Listens to the engine that a configuration names, until the listener ends it, and watches the health
/// checks with the configuration that is in use at each poll.
pub type ListenToEngine = dyn Fn(&Config, &FaultListener<'_>, &dyn Fn() -> Arc<Config>) -> Result<(), Problem>
    + Send
    + Sync;

/// Starts, restarts or stops the component, as the configuration says.
pub fn ensure(
    supervisor: &mut Supervisor,
    config: &Arc<Config>,
    listen: &Arc<ListenToEngine>,
    shared: &Arc<SharedStatus>,
    inbox: &SyncSender<Message>,
) {
    let setting = config.heal_on_events.then(|| format!("{:?}", config.docker));
    supervisor.ensure("engine_events", setting, || {
        let (config, shared, inbox) = (Arc::clone(config), Arc::clone(shared), inbox.clone());
        let listen = Arc::clone(listen);
        Box::new(move |ending, ready| {
            // The main thread must not wait for an engine that hangs.
            ready();
            let wake = |faulty: &BTreeSet<ServiceKey>| {
                for service in owners(&shared.read().config, faulty) {
                    // The inbox is closed once the daemon has stopped.
                    let _ = inbox.send(Message::Fault(service));
                }
            };
            listen(&config, &FaultListener { ending, wake: &wake }, &|| shared.config())
        })
    });
}

/// The services whose record has one of these compose services.
fn owners(config: &Config, faulty: &BTreeSet<ServiceKey>) -> Vec<String> {
    let state = StateDir::at(&config.state_dir);
    let mut owners = Vec::new();
    for service in config.here() {
        let Ok(record) = state.record(service.name.as_str()) else { continue };
        let is_recorded = |ServiceKey { project, service }: &ServiceKey| {
            record.projects.get(project).is_some_and(|known| known.services.contains_key(service))
                || record.attempts.get(project).is_some_and(|begun| begun.contains_key(service))
        };
        if faulty.iter().any(is_recorded) {
            owners.push(service.name.to_string());
        }
    }
    owners
}

/// The services that a killed run has left stopped for a snapshot, a restore or `renew rollback`. No
/// event wakes them.
pub fn cut_off(config: &Config) -> Vec<String> {
    let state = StateDir::at(&config.state_dir);
    let is_cut_off = |name: &String| state.record(name).is_ok_and(|record| record.has_open_stop());
    config.here().map(|service| service.name.to_string()).filter(is_cut_off).collect()
}
