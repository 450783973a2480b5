//! Tells servers from one-shots by what their containers have done. Changes no container.
//!
//! A migration and a web server without `restart` look alike in a compose file, and both end with 0:
//! one when it is done, the other at a shutdown or when a new image prints its usage. So the record
//! keeps the *role* that renew has seen, which counts wherever the files state no lifetime:
//!
//! | role | an exit with 0 |
//! |---|---|
//! | none yet | is a completion, unless it has ports or a health check |
//! | job: it has completed | is a completion |
//! | server: it has listened | is a fault |
//! | worker: it has run through a probation | is a completion for those very containers, as after a long import, and a fault for new ones |
//!
//! An exit that is older than the engine's start may be a shutdown's doing. It makes nothing a job, and
//! a server or worker is started again after it.

use std::collections::BTreeSet;

use crate::observe::condition::was_stopped_on_purpose;
use crate::observe::engine_outage::is_up_since;
use crate::observe::listeners;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::plan::{Lifetime, ServiceKey};
use renew_core::state::Record;
use renew_core::state::containers::health_baseline::Role;
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::{Stack, Stacks};

/// Brings the roles in a `record` up to date, and enters the lifetimes that follow into the stacks. This
/// precedes a change, which removes the evidence.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn enter(scope: RunScope<'_>, stacks: &mut Stacks, record: &mut Record) -> Result<(), Problem> {
    for stack in &mut stacks.list {
        let keys = undecided(stack, record);
        let has_completed = |key| record.service(key).is_some_and(|it| it.completed);
        let containers = match keys.iter().all(has_completed) {
            true => Vec::new(),
            false => scope.cx.clients.observed_containers(stack.project())?,
        };
        for key in keys {
            let own = Vec::from_iter(containers.iter().filter(|it| it.belongs_to(&key)));
            watch(scope, record, &key, &own)?;
            let lifetime = lifetime_of(scope, stack, record, &key, &own)?;
            stack.lifetimes.extend(lifetime.map(|it| (key.service, it)));
        }
    }
    Ok(())
}

/// Enters into the `new` record what the `containers` show at the end of a run that has changed the
/// `old` one.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn note(
    scope: RunScope<'_>,
    stacks: &Stacks,
    containers: &[Container],
    old: &Record,
    new: &mut Record,
) -> Result<(), Problem> {
    for key in stacks.list.iter().flat_map(|stack| undecided(stack, old)) {
        let Some(now) = new.service(&key) else { continue };
        let before = old.service(&key).filter(|it| it.first_seen.is_none());
        if before.is_some_and(|it| it.containers == now.containers && it.completed == now.completed)
        {
            continue;
        }
        let own = Vec::from_iter(containers.iter().filter(|it| it.belongs_to(&key)));
        if !now.completed {
            watch(scope, new, &key, &own)?;
        } else if end_of(scope, new, &own)? == End::Success {
            new.health_baseline.set_role(&key, Role::Job);
        }
    }
    Ok(())
}

/// The compose services of a stack for which a role can make a difference.
fn undecided(stack: &Stack, record: &Record) -> Vec<ServiceKey> {
    let (model, mut keys) = (stack.model(), Vec::new());
    for (name, service) in model.services().filter(|(name, _)| !model.is_awaited(name)) {
        let key = ServiceKey::new(model.project(), name);
        let is_job = record.health_baseline.role(&key) == Some(&Role::Job);
        if model.lifetime(name, service).may_end()
            || is_job && model.stated_lifetime(name, service).is_none()
        {
            keys.push(key);
        }
    }
    keys
}

/// Finds the role of running containers. Their sockets are read in their first minutes, and once more
/// when they have lasted. Only then does a job that listens become a server.
fn watch(
    scope: RunScope<'_>,
    record: &mut Record,
    key: &ServiceKey,
    containers: &[&Container],
) -> Result<(), Problem> {
    let Some(first) = containers.iter().find(|it| it.state == State::Running) else {
        return Ok(());
    };
    let ids = BTreeSet::from_iter(containers.iter().map(|it| it.id.0.clone()));
    let age = first.created.and_then(|created| (scope.now() - created).to_std().ok());
    let has_lasted = age.is_some_and(|age| age >= scope.service.verify.probation);
    let role = record.health_baseline.role(key);
    let is_due = match role {
        _ if record.attempt(key).is_some()
            || record.service(key).is_some_and(|it| it.completed) =>
        {
            false
        }
        Some(Role::Server) => false,
        Some(Role::Job) => has_lasted,
        Some(Role::Worker(known)) if *known == ids => first.is_young(),
        Some(Role::Worker(_)) | None => has_lasted || first.is_young(),
    };
    if is_due && listens(scope, first)? {
        record.health_baseline.set_role(key, Role::Server);
    } else if is_due && has_lasted && role != Some(&Role::Job) {
        record.health_baseline.set_role(key, Role::Worker(ids));
    }
    Ok(())
}

fn listens(scope: RunScope<'_>, container: &Container) -> Result<bool, Problem> {
    let clients = scope.cx.clients;
    let Some(seen) = clients.engine()?.inspect(&container.id)? else { return Ok(false) };
    Ok(listeners::poll(clients, &seen)?.is_some_and(|sight| !sight.listened.own.is_empty()))
}

/// The lifetime that follows from the role of a compose service; `None` if its files decide.
fn lifetime_of(
    scope: RunScope<'_>,
    stack: &Stack,
    record: &Record,
    key: &ServiceKey,
    containers: &[&Container],
) -> Result<Option<Lifetime>, Problem> {
    let (model, name) = (stack.model(), &key.service);
    let Some(service) = model.service(name) else { return Ok(None) };
    let is_stated = model.stated_lifetime(name, service).is_some();
    let has_completed = record.service(key).is_some_and(|it| it.completed);
    // A `restart: "no"` under which a server runs does not say that its next version is a job.
    let released = record.service(key).map(ServiceView::recorded);
    let serves_as_stated = released.and_then(|it| model.stated_lifetime(name, it))
        == Some(Lifetime::Either)
        && containers.iter().any(|it| it.state == State::Running);
    Ok(match record.health_baseline.role(key) {
        Some(Role::Job) => (!model.lifetime(name, service).may_end()).then_some(Lifetime::Either),
        _ if has_completed => None,
        Some(Role::Server)
            if !is_stated
                || serves_as_stated
                || end_of(scope, record, containers)? == End::WithEngine =>
        {
            Some(Lifetime::Lasting)
        }
        Some(Role::Worker(known)) if !is_stated => {
            let is_done = containers.iter().all(|it| known.contains(&it.id.0))
                && end_of(scope, record, containers)? == End::Success;
            Some(if is_done { Lifetime::OneShot } else { Lifetime::Lasting })
        }
        Some(Role::Server | Role::Worker(_)) | None => None,
    })
}

/// How the containers of a compose service have ended.
#[derive(PartialEq)]
enum End {
    /// All of them by themselves, and with 0.
    Success,
    /// One of them before the engine started.
    WithEngine,
    /// In any other way, or not at all.
    Other,
}

fn end_of(scope: RunScope<'_>, record: &Record, containers: &[&Container]) -> Result<End, Problem> {
    let (clients, mut n_succeeded) = (scope.cx.clients, 0);
    for container in containers.iter().filter(|it| it.state == State::Exited) {
        let Some(seen) = clients.engine()?.inspect(&container.id)? else { continue };
        if !is_up_since(clients.engine()?, seen.finished_at.unwrap_or(scope.now()), scope.now())? {
            return Ok(End::WithEngine);
        }
        let is_done = seen.has_succeeded()
            && !was_stopped_on_purpose(clients, &seen, &record.stopped_by_hand)?;
        n_succeeded += usize::from(is_done);
    }
    Ok(if n_succeeded > 0 && n_succeeded == containers.len() { End::Success } else { End::Other })
}
