//! Looks at a slot for the plan of a push. Takes none, and stores nothing.

use serde::{Deserialize, Serialize};

use super::Slot;
use super::server::SlotServer;
use renew_base::problem::Problem;
use renew_core::state::history::StoredProblem;

/// What the plan of a push knows about the slot of a service.
#[derive(Debug, Serialize, Deserialize)]
pub struct SlotForecast {
    /// Its group.
    pub group: String,
    /// The id under which this host holds it.
    pub id: String,
    /// True if the run would ask for it.
    #[serde(rename = "needed")]
    pub is_needed: bool,
    /// The ids of the other holders. A FleetLock server does not tell.
    pub held_by: Option<Vec<String>>,
    /// The reason why a run would not get it now.
    pub refusal: Option<StoredProblem>,
}

impl Slot<'_> {
    /// Predicts [`Slot::take`] if the slot `is_needed`, and changes nothing.
    ///
    /// # Errors
    /// Fails if no lease is configured, or the journal cannot be read.
    pub fn foresee(&self, is_needed: bool) -> Result<SlotForecast, Problem> {
        let (lease, journal) = (self.configured()?, self.journal()?);
        let (entry, mut held_by) = (self.entry(lease), None);
        let mut ask = || match self.server(&entry)? {
            SlotServer::FleetLock(server) => server.probe(),
            SlotServer::Etcd(etcd) => {
                let mut holders = etcd.holders()?;
                let has_slot = holders.iter().any(|holder| holder.id == entry.id);
                // A run first frees the slots that it has under former ids.
                holders.retain(|holder| journal.slots.iter().all(|own| own.id != holder.id));
                held_by = Some(holders.iter().map(|holder| holder.id.clone()).collect());
                if has_slot { Ok(()) } else { etcd.check_room(&holders, lease.slots) }
            }
        };
        let error = if is_needed { ask().err() } else { None };
        let refusal = error.map(|error| StoredProblem::from(&error.problem(self.name, &entry)));
        Ok(SlotForecast { group: entry.group, id: entry.id, is_needed, held_by, refusal })
    }
}
