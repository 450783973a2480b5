//! Finds out which containers could have reached the data of a snapshot since it was taken. Changes
//! nothing.
//!
//! A restore would lose their writes, such as those that came through a tunnel container in the
//! network of `db`. This module collects the neighbours and their traffic, and `decide::snapshots`
//! judges them. A group is the copied data with its members: the compose services that mount it
//! writable, and their clients.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::snapshots::neighbours::Neighbourhood;
use crate::snapshots::traffic::{Traffic, may_listen};
use renew_base::problem::Problem;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::snapshots::writers::{Contact, Outsider, Ran, SinceSnapshot};
use renew_core::decide::snapshots::{DataGroup, DataTies};

/// Collects who could have called the members of a group since a snapshot was taken.
///
/// A neighbour is a container that can reach a member. An outsider is any other caller, such as a
/// program on the host.
pub fn observe(
    scope: RunScope<'_>,
    plan: &Plan,
    group: &DataGroup,
    members_that_ran: BTreeMap<ServiceKey, Ran>,
    snapshot_at: DateTime<Utc>,
) -> Result<SinceSnapshot, Problem> {
    with_neighbourhood(scope, plan, snapshot_at, |host| {
        let others_that_ran = host.beside(&group.members)?;
        let mut since = SinceSnapshot { beside: others_that_ran, ..SinceSnapshot::default() };
        since.down = group
            .members
            .iter()
            .filter(|key| !members_that_ran.contains_key(key))
            .cloned()
            .collect();
        // The callers of the failed change are in the log of its activity.
        for (key, _) in members_that_ran.iter().filter(|(_, how)| **how != Ran::FailedChange) {
            for container in plan.observation.containers_of(key) {
                since.neighbours.entry(key.clone()).or_default().extend(host.around(container)?);
                // Of several replicas, keep the finding that most suggests a caller.
                let worst = since.outsiders.entry(key.clone()).or_insert(Outsider::Never);
                *worst = host.outsider(container)?.max(worst.clone());
            }
        }
        Ok(SinceSnapshot { ran: members_that_ran, ..since })
    })
}

/// Selects the `old_versions` that have run on after a snapshot, and have sent no packet since. An owner
/// without a port is not among them, since its writes need no caller.
pub fn silent(
    scope: RunScope<'_>,
    plan: &Plan,
    ties: &DataTies,
    old_versions: &Keys,
    snapshot_at: DateTime<Utc>,
) -> Result<Keys, Problem> {
    if old_versions.is_empty() {
        return Ok(Keys::new());
    }
    let engine = scope.cx.clients.engine()?;
    with_neighbourhood(scope, plan, snapshot_at, |host| {
        let (mut present, mut active) = (Keys::new(), Keys::new());
        for container in old_versions.iter().flat_map(|key| plan.observation.containers_of(key)) {
            let key = container.key();
            let needs_callers = !ties.is_owner(&key)
                || engine.inspect(&container.id)?.is_some_and(|seen| may_listen(&seen));
            active.extend((!needs_callers || !host.is_silent(container)?).then(|| key.clone()));
            present.insert(key);
        }
        Ok(&present - &active)
    })
}

/// Brings the observed network traffic up to date, and calls `work` with a view of which containers
/// have talked to which since the snapshot was `taken`.
pub fn with_neighbourhood<T>(
    scope: RunScope<'_>,
    plan: &Plan,
    taken: DateTime<Utc>,
    work: impl FnOnce(&Neighbourhood<'_>) -> Result<T, Problem>,
) -> Result<T, Problem> {
    let members = plan.members(scope)?;
    // Only the run that took the snapshot has watched the traffic from the start. Any other run
    // begins now, with a watch that is marked as late.
    let mut late_watch = Traffic::late(members.keys.clone(), taken);
    let mut watches = scope.traffic.map(|it| it.borrow_mut());
    let seen = watches.iter_mut().flat_map(|all| all.iter_mut()).find(|it| it.since == taken);
    let traffic = seen.unwrap_or(&mut late_watch);
    traffic.poll(scope.cx.clients)?;
    work(&Neighbourhood::of(members.engine, traffic, &members.keys)?)
}

/// Selects the `clients` that cannot be kept down during a change, because a running container
/// needs them although no compose file says so. Such a client listens on a port, and either a
/// container has been talking to it, or a container of another service is in its network.
pub fn in_demand(
    scope: RunScope<'_>,
    plan: &Plan,
    ties: &DataTies,
    group: &DataGroup,
    clients: &Keys,
) -> Result<Keys, Problem> {
    let members = plan.members(scope)?;
    // Only a client that runs and may listen on a port can be called at all.
    let mut listening = Vec::new();
    for container in clients.iter().flat_map(|key| plan.observation.containers_of(key)) {
        let seen = members.engine.inspect(&container.id)?;
        listening.extend(seen.filter(|it| it.has_process() && may_listen(it)).map(|_| container));
    }
    if listening.is_empty() {
        return Ok(Keys::new());
    }
    let mut traffic = Traffic::of(clients.clone(), scope.now());
    traffic.poll(scope.cx.clients)?;
    let host = Neighbourhood::of(members.engine, &traffic, &members.keys)?;
    // Traffic with these shows no hidden need: the members, their sidecars, and the compose
    // services that the members are declared to need.
    let mut accounted_for = ties.with_sidecars(&group.members);
    accounted_for.extend(group.members.iter().flat_map(|key| ties.needs(key)));
    let mut found = Keys::new();
    for container in listening {
        let is_needed = host.around(container)?.iter().any(|neighbour| match &neighbour.key {
            // A container of this service counts if it has talked to the client, or shares a
            // network namespace or a socket with it.
            Some(key) => neighbour.contact >= Contact::Seen && !accounted_for.contains(key),
            // A container of another service counts even without traffic.
            None => true,
        });
        found.extend(is_needed.then(|| container.key()));
    }
    Ok(found)
}
