//! What the runs of a pass have done to containers, and found out about them.
//!
//! A `Context` is rebuilt for each turn, and when the pass starts over with fresher polls. These
//! facts outlast that, so the pass owns them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use super::searches::Searches;
use renew_base::sys::threads::mutex::locked;
use renew_clients::docker::engine::ContainerId;

/// The facts of one pass. A clone shares them, so that a parked step can keep one.
#[derive(Debug, Clone, Default)]
pub struct PassFacts(Arc<Shared>);

/// The hashes of the files that were read back, by container and path; `None` if unknown.
type CopiedFiles = BTreeMap<(ContainerId, String), Option<String>>;

#[derive(Debug, Default)]
struct Shared {
    own_stops: Mutex<BTreeSet<String>>,
    found_idle: Mutex<BTreeSet<ContainerId>>,
    copied_files: Mutex<CopiedFiles>,
    searches: Mutex<Searches>,
    overtaken: Mutex<Vec<String>>,
}

impl PassFacts {
    /// Notes that renew itself stops a container, in order to replace it.
    pub fn add_own_stop(&self, id: &str) {
        locked(&self.0.own_stops).insert(id.to_owned());
    }

    /// Returns true if renew itself has stopped this container.
    pub fn is_own_stop(&self, id: &str) -> bool {
        locked(&self.0.own_stops).contains(id)
    }

    /// Notes that a container was measured idle since its start.
    pub fn add_idle(&self, id: &ContainerId) {
        locked(&self.0.found_idle).insert(id.clone());
    }

    /// Returns true if this container was measured idle since its start.
    pub fn was_idle(&self, id: &ContainerId) -> bool {
        locked(&self.0.found_idle).contains(id)
    }

    /// The files that were read back from containers.
    pub fn copied_files(&self) -> MutexGuard<'_, CopiedFiles> {
        locked(&self.0.copied_files)
    }

    /// The searches for databases in containers.
    pub fn searches(&self) -> MutexGuard<'_, Searches> {
        locked(&self.0.searches)
    }

    /// Notes that a service needs a run of a newer commit at once, and no daemon will start one.
    pub fn add_overtaken(&self, service: &str) {
        locked(&self.0.overtaken).push(service.to_owned());
    }

    /// Hands those services to the caller, who starts their runs.
    pub fn take_overtaken(&self) -> Vec<String> {
        std::mem::take(&mut locked(&self.0.overtaken))
    }
}
