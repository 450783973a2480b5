//! Remembers the networks that a container has got by `docker network connect` while that container
//! is replaced, so that its successor can join them.
//!
//! Only the container itself shows such an extra network, and compose removes it before renew can
//! join the successor. So the networks are stored in the record (the service's state file) before
//! the change, and forgotten once the successor has run. From then on the successor shows them, and
//! a network that somebody disconnects stays away.
//!
//! Each entry has an heir. `Heir::Successor` means that the next container joins the network. If
//! git has declared that network or set `network_mode` meanwhile, the entry becomes
//! `Heir::Rollback`: only a container that a rollback creates joins it.

use crate::observe::extra_networks::{Fate, find, fixed_addresses, is_for, loss};
use crate::record::publish;
use crate::report::ServiceReport;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::plan::{Action, ServiceKey};
use renew_core::events::Event;
use renew_core::state::Record;
use renew_core::state::record::extra_network::{ExtraNetwork, Heir};

/// Adds to `known` the extra networks of the compose services in `keys`, whose containers may be
/// about to go.
pub fn remember(
    scope: RunScope<'_>,
    plan: &Plan,
    keys: impl IntoIterator<Item = ServiceKey>,
    known: &mut Vec<ExtraNetwork>,
) -> Result<(), Problem> {
    let engine = scope.cx.clients.engine()?;
    for key in keys {
        // What a container shows now replaces the older entries about it.
        for container in plan.observation.containers_of(&key) {
            known.retain(|old| old.container != container.id.0);
            for extra in find(engine, &plan.observation.record, container)? {
                known.retain(|old| !is_for(old, container) || old.name != extra.name);
                known.push(extra);
            }
        }
        // A network that was kept only for a rollback is due again if this is that rollback, and
        // the old definition neither declares nor excludes it.
        let goes_back = plan.target.restores(&key);
        for extra in known.iter_mut().filter(|it| it.key == key) {
            if goes_back && Fate::by_git(extra, plan.target.effective_stacks()).is_none() {
                extra.heir = Heir::Successor;
            }
        }
    }
    Ok(())
}

/// Says what a sync would do with the extra networks.
pub fn foresee(scope: RunScope<'_>, plan: &Plan, record: &Record) -> Result<Vec<String>, Problem> {
    let keys = Vec::from_iter(plan.actions.iter().filter(|it| it.makes()).map(Action::key));
    let mut known = record.extra_networks.clone();
    remember(scope, plan, keys.clone(), &mut known)?;
    let mut notes = Vec::new();
    for extra in known.iter().filter(|it| it.heir == Heir::Successor && keys.contains(&it.key)) {
        let ExtraNetwork { key, name, .. } = extra;
        match Fate::of(extra, plan.target.effective_stacks(), scope.cx.clients.engine()?)? {
            Fate::Joined => {
                notes.push(format!(
                    "{} keeps the network {name}, which was joined by hand",
                    key.service
                ));
            }
            fate => notes.extend(fate.loss(extra).map(|it| it.into_parts().message)),
        }
    }
    notes.sort();
    notes.dedup();
    Ok(notes)
}

/// Takes a network out of the `new` record once the successor of its container has run, and
/// announces a network or address that the successor has lost. If the engine does not answer, the
/// next run does so.
pub fn settle(scope: RunScope<'_>, plan: &Plan, new: &mut Record, report: &mut ServiceReport) {
    if let Err(problem) = try_settle(scope, plan, new, report) {
        log::debug!("{problem}");
    }
}

fn try_settle(
    scope: RunScope<'_>,
    plan: &Plan,
    new: &mut Record,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    let stacks = plan.target.effective_stacks();
    let mut still_pending = Vec::new();
    for extra in &new.extra_networks {
        let present = plan.observation.containers.iter().find(|it| is_for(extra, it));
        // No container of this replica has run yet. The entry stays if that replica is still
        // wanted.
        let Some(successor) = present.filter(|it| it.state != State::Created) else {
            let wanted = plan.target.effective().service(&extra.key);
            if wanted.is_some_and(|it| extra.replica <= Some(it.replicas)) {
                still_pending.push(extra.clone());
            }
            continue;
        };
        // The container was not replaced after all, and still shows the network itself.
        if successor.id.0 == extra.container {
            continue;
        }
        // Git has declared the network or set `network_mode`, so only a rollback needs the entry.
        if Fate::by_git(extra, stacks).is_some() {
            still_pending.push(ExtraNetwork { heir: Heir::Rollback, ..extra.clone() });
        }
        if extra.heir == Heir::Successor
            && let Some(loss) = lost_by(scope, plan, extra, successor)?
            && !report.warnings.contains(&loss)
        {
            let message = &format!("{}: {}", scope.name(), loss.message);
            let event = Event::Announcement { reason: loss.cause.key(), message };
            publish::event(scope.cx.clients, scope.cx.config, event);
            report.warn(loss);
        }
    }
    new.extra_networks = still_pending;
    Ok(())
}

/// Returns a warning if a successor lacks the extra network or its fixed address. The `Fate` says
/// what should have become of the network, and so gives the reason.
fn lost_by(
    scope: RunScope<'_>,
    plan: &Plan,
    extra: &ExtraNetwork,
    successor: &Container,
) -> Result<Option<Problem>, Problem> {
    let fate = Fate::of(extra, plan.target.effective_stacks(), scope.cx.clients.engine()?)?;
    Ok(match (successor.networks.iter().find(|it| it.name == extra.name), fate) {
        (_, Fate::Declared) => None,
        (Some(joined), _) => {
            let lacking = fixed_addresses(extra).find(|address| !joined.chosen.contains(address));
            lacking.and_then(|address| Fate::JoinedWithout(address).loss(extra))
        }
        (None, Fate::Joined | Fate::JoinedWithout(_)) => Some(loss(
            extra,
            &format!("the network {}", extra.name),
            "its new container is not in it",
        )),
        (None, fate @ (Fate::OtherMode | Fate::Forbidden | Fate::Gone)) => fate.loss(extra),
    })
}
