//! Measures a neighbour of a failing container until it has been idle for a while. Changes nothing.
//!
//! If a new `web` crashes beside a new `worker` without a health check or a port, the worker may
//! still be migrating the database, which would excuse the crashes. Five idle seconds are taken as
//! proof that it is done. A worker that migrates mostly waits, while the database works. So a
//! neighbour is measured together with the containers that may work for it.
//!
//! Those are the containers with data in its stack, and the containers that it has connected to. A
//! neighbour is never idle while it is connected to something that is not a container, such as a
//! remote database, because the work there cannot be measured.
//!
//! Each poll calls `read`, then `shown_by` for each neighbour in question, and then `measure_on`.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::IpAddr;
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::meter::{Meter, Reading};
use crate::context::pass_facts::PassFacts;
use renew_base::problem::Problem;
use renew_base::sys::net::ports::peers::called;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerId, State};
use renew_core::decide::closure::closure;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::verdict::activity::Work;
use renew_stacks::model::storage::data::written_by;

/// The time for which a neighbour must be idle.
const WINDOW: Duration = Duration::from_secs(5);

/// The measurements that go on from one poll of the neighbours to the next.
#[derive(Default)]
pub(super) struct Idleness {
    /// For each measured container, a meter that is restarted after each `WINDOW`, and the time
    /// since which the container has not been at work.
    meters: BTreeMap<ContainerId, (Meter, DateTime<Utc>)>,
    /// The containers that the present poll has asked about.
    wanted: BTreeSet<ContainerId>,
    /// The time up to which all meters were read.
    read_at: DateTime<Utc>,
}

impl Idleness {
    /// Reads the meters, at the beginning of a poll.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn read(&mut self, clients: &Clients<'_>, facts: &PassFacts) -> Result<(), Problem> {
        let mut readings = Reading::of(clients, self.meters.keys())?;
        self.read_at = clients.clock.now();
        for (id, (mut meter, mut idle_since)) in mem::take(&mut self.meters) {
            let Some(last) = readings.remove(&id) else { continue };
            let is_at_work = meter.work_until(&last, WINDOW) != Work::Idle;
            if is_at_work {
                log::debug!("the container {} is at work", id.short());
                idle_since = last.at;
            }
            // The soak reads this set, to learn which containers were found idle.
            if last.at >= idle_since + WINDOW {
                facts.add_idle(&id);
            }
            if is_at_work || last.at >= meter.began() + WINDOW {
                meter = Meter::since(id.clone(), last);
            }
            self.meters.insert(id, (meter, idle_since));
        }
        Ok(())
    }

    /// The time by which every container of a `group` had been idle for a whole `WINDOW`. Returns
    /// `None` if that time has not come, and then keeps the group under measurement.
    pub fn shown_by(&mut self, group: BTreeSet<ContainerId>) -> Option<DateTime<Utc>> {
        let ends = group.iter().map(|id| Some(self.meters.get(id)?.1 + WINDOW));
        let end = ends.collect::<Option<Vec<_>>>().and_then(|all| all.into_iter().max());
        let shown = end.filter(|end| *end <= self.read_at);
        if shown.is_none() {
            self.wanted.extend(group);
        }
        shown
    }

    /// Ends a poll. Starts a meter for each container that the poll has newly asked about, and
    /// drops the meters that it no longer needs.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn measure_on(&mut self, clients: &Clients<'_>) -> Result<(), Problem> {
        let wanted = mem::take(&mut self.wanted);
        self.meters.retain(|id, _| wanted.contains(id));
        let new = wanted.iter().filter(|id| !self.meters.contains_key(*id));
        for (id, first) in Reading::of(clients, new)? {
            let at = first.at;
            self.meters.insert(id.clone(), (Meter::since(id, first), at));
        }
        Ok(())
    }
}

/// Returns the `neighbour` together with the containers that may work for it: those with data in
/// its stack, and those that it has connected to, directly or through others. The `failing` compose
/// service is left out. Returns `None` if connections cannot be seen, or an open one leads to
/// anything but a container, where renew could not measure the work.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn working_for(
    clients: &Clients<'_>,
    neighbour: &Container,
    all: &[Container],
    failing: &ServiceKey,
) -> Result<Option<BTreeSet<ContainerId>>, Problem> {
    let engine = clients.engine()?;
    let running = || all.iter().filter(|it| it.state == State::Running);
    let owner = |address: IpAddr| running().find(|it| it.addresses().any(|own| own == address));
    // Follow the open and the recently closed connections from container to container.
    let mut lookups = Vec::new();
    let mut group = closure([neighbour.id.clone()], |id| {
        let lookup = engine.inspect(id).map(|seen| called(id.as_str(), seen?.pid));
        let addresses = lookup.iter().flatten().flat_map(|calls| &calls.open | &calls.closed);
        let peers = addresses.filter_map(owner).filter(|it| !it.belongs_to(failing));
        let peers = Vec::from_iter(peers.map(|it| it.id.clone()));
        lookups.push(lookup);
        peers
    });
    // Give up if the work may be done where renew cannot measure it.
    for lookup in lookups {
        if lookup?.is_none_or(|calls| calls.open.into_iter().any(|to| owner(to).is_none())) {
            return Ok(None);
        }
    }
    // Add the containers of its stack that write data, since any of them may be its database.
    let in_stack = running().filter(|it| !it.project.is_empty() && it.project == neighbour.project);
    let databases = in_stack.filter(|it| !it.belongs_to(failing) && !written_by(it).is_empty());
    group.extend(databases.map(|it| it.id.clone()));
    Ok(Some(group))
}
