//! Collects the containers that run beside copied data, for `decide::snapshots`. Changes nothing.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use crate::decide::needs::Keys;
use crate::decide::plan::ServiceKey;
use crate::decide::snapshots::writers::{Contact, Outsider, Ran, SinceSnapshot};
use crate::decide::snapshots::{Circle, DataTies};
use crate::problem::Problem;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::snapshots::neighbours::Neighbourhood;
use crate::reconcile::snapshots::traffic::{Traffic, may_listen};

/// Adds the neighbours to the members of a circle that `ran` since a snapshot was `taken`.
pub fn observe(
    scope: RunScope<'_>,
    plan: &Plan,
    circle: &Circle,
    ran: BTreeMap<ServiceKey, Ran>,
    taken: DateTime<Utc>,
) -> Result<SinceSnapshot, Problem> {
    with_neighbourhood(scope, plan, taken, |host| {
        let mut since =
            SinceSnapshot { beside: host.beside(&circle.members)?, ..SinceSnapshot::default() };
        since.down = circle.members.iter().filter(|key| !ran.contains_key(key)).cloned().collect();
        for (key, _) in ran.iter().filter(|(_, how)| **how != Ran::Failed) {
            for container in plan.observation.containers_of(key) {
                since.neighbours.entry(key.clone()).or_default().extend(host.around(container)?);
                let worst = since.outsiders.entry(key.clone()).or_insert(Outsider::Never);
                *worst = host.outsider(container)?.max(worst.clone());
            }
        }
        Ok(SinceSnapshot { ran, ..since })
    })
}

/// Calls `work` after a last poll. Only the run that has `taken` the snapshot has seen all traffic.
pub fn with_neighbourhood<T>(
    scope: RunScope<'_>,
    plan: &Plan,
    taken: DateTime<Utc>,
    work: impl FnOnce(&Neighbourhood<'_>) -> Result<T, Problem>,
) -> Result<T, Problem> {
    let members = plan.members(scope)?;
    let mut unseen = Traffic::late(members.keys.clone(), taken);
    let mut seen = scope.traffic.map(|it| it.borrow_mut()).filter(|it| it.since == taken);
    let traffic = seen.as_deref_mut().unwrap_or(&mut unseen);
    traffic.poll(scope.cx.clients)?;
    work(&Neighbourhood::of(members.engine, traffic, &members.keys)?)
}

/// Selects the `clients` that a running container needs without a tie that says so. They listen, and either
/// a container has been talking to them, or one of another service is in their network.
pub fn in_demand(
    scope: RunScope<'_>,
    plan: &Plan,
    (ties, circle): (&DataTies, &Circle),
    clients: &Keys,
) -> Result<Keys, Problem> {
    let members = plan.members(scope)?;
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
    let mut accounted_for = ties.with_sidecars(&circle.members);
    accounted_for.extend(circle.members.iter().flat_map(|key| ties.needs(key)));
    let mut found = Keys::new();
    for container in listening {
        let is_needed = host.around(container)?.iter().any(|neighbour| match &neighbour.key {
            Some(key) => neighbour.contact >= Contact::Seen && !accounted_for.contains(key),
            None => true,
        });
        found.extend(is_needed.then(|| container.key()));
    }
    Ok(found)
}
