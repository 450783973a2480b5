//! Finds the containers that were healthy and stay unhealthy, and publishes that for each service.
//!
//! A `web` whose health check begins to fail long after its deployment fails no run, so nobody
//! would hear of it. It is announced after two minutes, unless its service is paused or `excuses`
//! finds the failure to be expected. Later polls publish its recovery.

use std::collections::BTreeSet;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::excuses::Surroundings;
use crate::observe::health::examination::as_listed;
use crate::observe::last_output::evidence;
use renew_base::problem::foreign::engine::StatusText;
use renew_base::problem::{Cause, Problem};
use renew_base::secrets::{self, SecretScope};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Inspected, log_tail};
use renew_core::config::{Config, Service};
use renew_core::decide::answers::Health;
use renew_core::events::{self, Checks, Concern, EventName, LastingProblem, OpenProblem};
use renew_core::state::{Record, StateDir, pause};
use renew_stacks::stack::credentials;
use renew_stacks::stack::secrets::of_cache;

/// The time for which a container may be unhealthy without a notice.
const PATIENCE: TimeDelta = TimeDelta::minutes(2);
/// The most lines of a check that a message quotes.
const LINES_MAX: usize = 3;

/// One poll of the host.
struct Poll<'a> {
    clients: &'a Clients<'a>,
    config: &'a Config,
    containers: Vec<Container>,
    open: Vec<OpenProblem>,
    /// The time of the next poll.
    next: Option<DateTime<Utc>>,
}

/// Polls these `services`, and publishes the state of their health checks. Returns the time until
/// the next poll, which is at most `every`, if one is needed.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn review(
    clients: &Clients<'_>,
    config: &Config,
    services: &[&Service],
    every: Duration,
) -> Result<Option<Duration>, Problem> {
    let (containers, open) =
        (clients.engine()?.all_compose_containers()?, events::own_problems(config));
    let has_unhealthy = containers.iter().any(|it| StatusText::Unhealthy.is_in(&it.status));
    let mut poll = Poll { clients, config, containers, open, next: None };
    for service in services {
        let name = service.name.as_str();
        if (has_unhealthy || poll.announced(name).is_some())
            && let Ok(record) = StateDir::at(&config.state_dir).record(name)
        {
            let checks = poll.at_service(service, &record)?;
            // Poll again while a container is unhealthy or an announced problem is open, unless the
            // configuration says that the owner does not want to hear of it.
            if !matches!(checks, Checks::Acknowledged)
                && (poll.announced(name).is_some()
                    || matches!(checks, Checks::Failed(_) | Checks::Failing))
            {
                poll.again_at(clients.clock.now() + every);
            }
            events::publish_checks(config, clients.clock.now(), name, &checks);
        }
    }
    Ok(poll.next.map(|at| (at - clients.clock.now()).to_std().unwrap_or_default()))
}

impl Poll<'_> {
    /// Judges the health checks of one service. `Failed` calls for a notice. `Failing` means that a
    /// container is unhealthy, but that is known already or no reason for a notice yet.
    fn at_service(&mut self, service: &Service, record: &Record) -> Result<Checks, Problem> {
        let (name, now) = (service.name.as_str(), self.clients.clock.now());
        if self.config.acknowledges(Some(service), &Cause::StaysUnhealthy) {
            return Ok(Checks::Acknowledged);
        }
        let mut failing = self.failing(record)?;
        let announced_names =
            self.announced(name).map(|it| it.compose_services.clone()).unwrap_or_default();
        if failing.is_empty() {
            return Ok(self.recovery(record, &announced_names));
        }
        let is_paused = pause::active(&StateDir::at(&self.config.state_dir), name, now)?.is_some();
        if is_paused
            || failing.iter().all(|(listed, _)| announced_names.contains(&listed.compose_service))
        {
            return Ok(Checks::Failing);
        }
        // A notice needs `PATIENCE` to have passed twice over: since the container turned
        // unhealthy, and since its last excuse ended. The cheaper test comes first.
        failing.retain(|(_, seen)| self.is_overdue(seen.unhealthy_since()));
        if failing.is_empty() {
            return Ok(Checks::Failing);
        }
        let around = Surroundings::of(self.clients, self.config, &self.containers, &self.open)?;
        let mut overdue = Vec::new();
        for (listed, _) in failing {
            if self.is_overdue(around.excused_until(&listed, name, record)?) {
                overdue.push(listed);
            }
        }
        Ok(match overdue.is_empty() {
            true => Checks::Failing,
            false => Checks::Failed(self.describe(service, record, &overdue)?),
        })
    }

    /// The open problem about the health checks of a service, if one was announced.
    fn announced(&self, service: &str) -> Option<&OpenProblem> {
        self.open.iter().find(|it| it.concern == Concern::of_health(service))
    }

    fn again_at(&mut self, at: DateTime<Utc>) {
        self.next = Some(self.next.map_or(at, |next| next.min(at)));
    }

    /// Returns true if `PATIENCE` has passed since `began`. If that moment is still to come, the
    /// next poll is scheduled for it at the latest.
    fn is_overdue(&mut self, began: Option<DateTime<Utc>>) -> bool {
        let Some(due) = began.map(|began| began + PATIENCE) else { return false };
        let is_overdue = due <= self.clients.clock.now();
        if !is_overdue {
            self.again_at(due);
        }
        is_overdue
    }

    /// The unhealthy containers of a service whose check has passed before.
    fn failing(&self, record: &Record) -> Result<Vec<(Container, Inspected)>, Problem> {
        let mut failing = Vec::new();
        for listed in self.containers.iter().filter(|it| as_listed(record, it) == Health::Unhealthy)
        {
            let key = listed.key();
            if record.service(&key).is_some()
                && let Some(seen) = self.clients.engine()?.inspect(&listed.id)?
                && (seen.has_passed_probe || record.health_baseline.checks.passed.contains(&key))
            {
                failing.push((listed.clone(), seen));
            }
        }
        Ok(failing)
    }

    /// Says how the compose services fare whose failure was `told`, now that none is unhealthy.
    fn recovery(&self, record: &Record, reported: &BTreeSet<String>) -> Checks {
        let own = self.containers.iter().filter(|it| record.service(&it.key()).is_some());
        let is = |name: &String, wanted: &[Health]| {
            own.clone()
                .any(|it| it.compose_service == *name && wanted.contains(&as_listed(record, it)))
        };
        if reported.iter().any(|name| is(name, &[Health::Starting])) {
            Checks::Starting
        } else if reported.iter().all(|name| is(name, &[Health::Healthy, Health::Running])) {
            Checks::Passing
        } else {
            Checks::Gone
        }
    }

    /// Names all compose services of the `overdue` containers, and quotes the check of the first.
    fn describe(
        &self,
        service: &Service,
        record: &Record,
        overdue: &[Container],
    ) -> Result<LastingProblem, Problem> {
        let _secrets = SecretScope::open();
        record.keep_secret();
        secrets::know(of_cache(self.config, service));
        secrets::know(credentials::of_host(self.config));
        let first = &overdue[0];
        let log = log_tail(self.clients.engine()?, &first.id, 0)?.unwrap_or_default();
        let said = evidence(first, &log).health;
        let said = match said[said.len().saturating_sub(LINES_MAX)..].join(" | ") {
            text if text.is_empty() => "prints nothing".to_owned(),
            text => format!("says: {text}"),
        };
        let compose_services =
            BTreeSet::from_iter(overdue.iter().map(|it| it.compose_service.clone()));
        let names = Vec::from_iter(compose_services.iter().cloned()).join(", ");
        let message = match compose_services.len() {
            1 => format!("{names} was healthy, and now its health check keeps failing; it {said}"),
            _ => format!(
                "{names} were healthy, and now their health checks keep failing; that of {} {said}",
                first.compose_service
            ),
        };
        let advice =
            LastingProblem::advice_on_health(service.name.as_str(), &names.replace(',', ""));
        let found =
            LastingProblem::new(EventName::Failed, Cause::StaysUnhealthy.key(), &message, &advice);
        Ok(LastingProblem { compose_services, ..found })
    }
}
