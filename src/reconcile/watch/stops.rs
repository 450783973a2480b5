//! Publishes that a stop on purpose has lasted for an hour, and later its end. No run fails for
//! such a stop, so nobody would hear of one that was forgotten.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};

use crate::observe::health::{examination::Depth, of_service};
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_core::config::Config;
use renew_core::decide::next_command::start_advice;
use renew_core::events::{self, Concern, EventName, LastingProblem, OpenProblem};
use renew_core::state::record::stops::Stop;
use renew_core::state::{StateDir, pause};

/// Polls a service for which a run has found a stop, or for which one is `open`. Returns the time at
/// which the next stop is overdue.
///
/// # Errors
/// Fails if the engine does not answer, or the state cannot be read.
pub(super) fn review(
    clients: &Clients<'_>,
    config: &Config,
    service: &str,
    open: &[OpenProblem],
) -> Result<Option<DateTime<Utc>>, Problem> {
    let (state, now) = (StateDir::at(&config.state_dir), clients.clock.now());
    let record = state.record(service)?;
    let is_open = open.iter().any(|it| it.concern == Concern::of_stops(service));
    // A pause says that somebody is at work there.
    if !is_open && record.stops().is_empty() || pause::active(&state, service, now)?.is_some() {
        return Ok(None);
    }
    let mut containers = Vec::new();
    for project in record.projects.keys() {
        containers.extend(clients.engine()?.containers(project)?);
    }
    let stops = of_service(clients, &record, containers.iter(), Depth::Present)?.stops;
    let next = stops.iter().map(Stop::overdue_at).min();
    // The stops of one `docker compose down` are seconds apart, and make one notice.
    let found = next.filter(|at| *at <= now).map(|_| {
        let names = BTreeSet::from_iter(stops.iter().map(|it| it.key.service.clone()));
        let (message, advice) = (Stop::describe_overdue(&names), start_advice(service));
        let found = LastingProblem::new(EventName::Failed, Stop::OVERDUE, &message, &advice);
        LastingProblem { compose_services: names, ..found }
    });
    events::publish_stops(config, now, service, found.as_ref());
    Ok(next.filter(|at| *at > now))
}
