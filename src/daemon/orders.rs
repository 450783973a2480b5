//! The operator's commands that arrive on the control socket. Like their counterparts on the
//! command line they only write state; the run that follows changes the containers.

use super::pool::RunJob;
use crate::control::{PauseTerms, Refused, Reply, ServiceOrder};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::time::clock::Clock;
use renew_clients::connections::Clients;
use renew_core::config::Config;
use renew_core::config::value::duration;
use renew_core::events::{self, Event};
use renew_core::state::{Pause, StateDir, pause};
use renew_reconcile::PassRequest;

/// Begins a pause, or ends it if there are no `terms`. It needs neither a worker nor the lock of
/// the service, so it is done before the caller gets its answer.
pub fn set_pause(
    config: &Config,
    service: &str,
    terms: Option<&PauseTerms>,
    clock: &dyn Clock,
) -> Result<(), Reply> {
    config.service_here(service).map_err(|problem| Refused::Unknown.because(problem))?;
    let now = clock.now();
    let until = match terms.and_then(|terms| terms.duration.as_deref()).map(duration::parse) {
        None => None,
        Some(Ok(duration)) if !duration.is_zero() => Some(now + duration),
        Some(Ok(_) | Err(_)) => {
            let (message, hint) = ("\"for\" is not a positive duration", "write it like \"2h\"");
            return Err(Refused::Invalid.because(Problem::setup(Cause::BadRequest, message, hint)));
        }
    };
    let state = StateDir::at(&config.state_dir);
    let stored = state.prepare().and_then(|()| match terms {
        Some(terms) => {
            pause::begin(&state, service, &Pause::new(now, until, terms.reason.clone()), clock)
        }
        None => pause::end(&state, service, clock).map(drop),
    });
    stored.map_err(|problem| Refused::Unavailable.because(problem))
}

/// Carries out an order before the run of `job`, when no other run of the daemon has the service.
///
/// # Errors
/// Fails like the command of the same name. The problem is also published, with the run's id.
pub fn carry_out(order: ServiceOrder, job: &RunJob, clients: &Clients<'_>) -> Result<(), Problem> {
    let (config, name, now) = (&*job.config, job.service.as_str(), clients.clock.now());
    let note = |reason: &str, message: &str| {
        let event = Event::Note { reason, service: Some(name), message };
        events::publish(config, clients.clock.now(), Some(&job.run), event);
    };
    let result = match order {
        ServiceOrder::Retry => renew_reconcile::retry(config, name).map(drop),
        ServiceOrder::Follow => renew_reconcile::follow(config, name).map(drop),
        ServiceOrder::Rollback(to) => renew_reconcile::rollback(config, name, to, now).map(drop),
        ServiceOrder::Accept => {
            let service = config.service_here(name)?;
            let request = PassRequest { services: vec![service], ..PassRequest::for_all(config) };
            renew_reconcile::accept(clients, &request, service).map(|accepted| {
                for refusal in accepted.now {
                    note("accepted", &format!("accepted: {}", refusal.description));
                }
            })
        }
    };
    result.inspect_err(|problem| {
        note(problem.cause.key(), &format!("no {}: {problem}", order.verb()))
    })
}
