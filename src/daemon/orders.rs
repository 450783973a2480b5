//! The operator's commands that arrive on the control socket or from a page. Like their counterparts
//! on the command line they only write state; the run that follows changes the containers.

use crate::control::{PauseTerms, Press, Refused, ServiceCommand, ServiceOrder};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::time::clock::Clock;
use renew_clients::connections::Clients;
use renew_core::config::Config;
use renew_core::config::value::duration;
use renew_core::events::{self, Event};
use renew_core::state::access::Access;
use renew_core::state::{Pause, StateDir, pause};
use renew_reconcile::{PageRollback, PassRequest, check_page_rollback, lock_service};

/// A command that waits for the next run of its service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Order {
    pub command: ServiceCommand,
    /// `None` if it came by the socket.
    pub press: Option<Press>,
}

impl Order {
    /// The name of its command.
    pub fn verb(&self) -> &'static str {
        self.command.words().0
    }

    /// Says for the history who has pressed its button. An approval has the name itself.
    pub fn attribution(&self) -> Option<String> {
        let is_approval = matches!(self.command, ServiceCommand::Order(ServiceOrder::Approve(_)));
        let press = self.press.as_ref().filter(|_| !is_approval)?;
        Some(format!("{}, asked by {}", self.verb(), press.by))
    }
}

/// What follows an order.
#[derive(Debug)]
pub enum AfterOrder {
    Run,
    /// No run: the order has only started a job, or a button has done nothing.
    Nothing,
    Failure(Problem),
}

/// Begins a pause, or ends it if there are no `terms`. It needs neither a worker nor the lock of
/// the service, so a caller on the socket gets its answer only afterwards.
pub fn set_pause(
    config: &Config,
    service: &str,
    terms: Option<&PauseTerms>,
    clock: &dyn Clock,
) -> Result<(), (Refused, Problem)> {
    config.service_here(service).map_err(|problem| (Refused::Unknown, problem))?;
    let now = clock.now();
    let until = match terms.and_then(|terms| terms.duration.as_deref()).map(duration::parse) {
        None => None,
        Some(Ok(duration)) if !duration.is_zero() => Some(now + duration),
        Some(Ok(_) | Err(_)) => {
            let (message, hint) = ("\"for\" is not a positive duration", "write it like \"2h\"");
            return Err((Refused::Invalid, Problem::setup(Cause::BadRequest, message, hint)));
        }
    };
    let state = StateDir::at(&config.state_dir);
    let stored = state.prepare().and_then(|()| match terms {
        Some(terms) => {
            pause::begin(&state, service, &Pause::new(now, until, terms.reason.clone()), clock)
        }
        None => pause::end(&state, service, clock).map(drop),
    });
    stored.map_err(|problem| (Refused::Unavailable, problem))
}

/// Carries out an order before the `run` of a service, when no other run of the daemon has that. It fails
/// like the command of the same name, and the problem is published with the run's id.
pub fn carry_out(
    order: &Order,
    config: &Config,
    name: &str,
    run: &str,
    clients: &Clients<'_>,
) -> AfterOrder {
    let note = |reason: &str, message: &str| {
        let event = Event::Note { reason, service: Some(name), message };
        events::publish(config, clients.clock.now(), Some(run), event);
    };
    match apply(order, config, name, clients, &note) {
        Ok(()) if matches!(order.command, ServiceCommand::Order(ServiceOrder::Job(_))) => {
            AfterOrder::Nothing
        }
        Ok(()) => AfterOrder::Run,
        Err(problem) if order.press.is_some() => {
            note(problem.cause.key(), &format!("Nothing was done: {problem}"));
            AfterOrder::Nothing
        }
        Err(problem) => {
            note(problem.cause.key(), &format!("no {}: {problem}", order.verb()));
            AfterOrder::Failure(problem)
        }
    }
}

fn apply(
    Order { command, press }: &Order,
    config: &Config,
    name: &str,
    clients: &Clients<'_>,
    note: &dyn Fn(&str, &str),
) -> Result<(), Problem> {
    press.as_ref().map_or(Ok(()), |press| check_access(config, name, &press.by))?;
    let (service, now) = (config.service_here(name)?, clients.clock.now());
    let (seen, by) = press.as_ref().map(|press| (&press.seen, press.by.as_str())).unzip();
    let request = PassRequest { services: vec![service], ..PassRequest::for_all(config) };
    let pause = |terms: Option<&PauseTerms>| {
        let _lock = lock_service(config, name, seen)?;
        set_pause(config, name, terms, clients.clock).map_err(|(_, problem)| problem)
    };
    let order = match command {
        ServiceCommand::Sync => return lock_service(config, name, seen).map(drop),
        ServiceCommand::Pause(terms) => {
            let reason = by.map(|name| format!("asked by {name}"));
            return pause(Some(&PauseTerms { reason, ..terms.clone() }));
        }
        ServiceCommand::Resume => return pause(None),
        ServiceCommand::Order(order) => order,
    };
    let search_first = |rollback| {
        seen.map_or(Ok(()), |seen| check_page_rollback(clients, &request, service, rollback, seen))
    };
    match order {
        ServiceOrder::Retry => renew_reconcile::retry(config, name, seen).map(drop),
        ServiceOrder::Follow => renew_reconcile::follow(config, name, seen).map(drop),
        ServiceOrder::Start => renew_reconcile::start(config, name, seen, now),
        ServiceOrder::Rollback(to) => {
            search_first(PageRollback::WithoutData(*to))?;
            renew_reconcile::rollback(config, name, *to, seen, now).map(drop)
        }
        ServiceOrder::RollbackWithData(to) => {
            search_first(PageRollback::WithData(*to))?;
            renew_reconcile::rollback_with_data(clients, config, name, Some(*to), seen, now)
                .map(drop)
        }
        ServiceOrder::Approve(id) => {
            let by = by.unwrap_or_default();
            renew_reconcile::approve(clients, &request, service, Some(id), by, seen).map(drop)
        }
        ServiceOrder::Accept => {
            for refusal in renew_reconcile::accept(clients, &request, service, seen)?.now {
                note("accepted", &format!("accepted: {}", refusal.description));
            }
            Ok(())
        }
        ServiceOrder::Job(job) => {
            let _lock = lock_service(config, name, seen)?;
            renew_reconcile::jobs::start_now(clients, config, service, job, by)
        }
    }
}

/// An order may have waited for a long run, and its person may have lost the right meanwhile.
fn check_access(config: &Config, service: &str, person: &str) -> Result<(), Problem> {
    let access = Access::of(&StateDir::at(&config.state_dir))?;
    if access.person(person).is_some_and(|it| it.may_act_on(service)) {
        return Ok(());
    }
    let message = format!("{person} may no longer act on {service}");
    Err(Problem::setup(Cause::PageOutdated, message, "see `renew access list`"))
}
