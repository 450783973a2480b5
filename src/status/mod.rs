//! The status document that `renew status --json` prints and the control socket serves. It is built
//! from stored state: no request, no lock, no write.

mod live;
mod needs_human;
mod service;

use chrono::{DateTime, Utc};
use serde::Serialize;

use crate::config::{Config, risks};
use crate::problem::Problem;
use crate::state::history::ProblemSince;
use crate::state::{SavedWorkEntry, StateDir, known_services, local_work, pass_problems, skipped};
use crate::sys::zone;

pub use live::{Live, LiveComponent, LiveConfig, LiveEnd, LiveRun, LiveService, LiveWorkers};
pub use needs_human::Attention;
pub use service::ServiceStatus;

/// The status of this host.
#[derive(Debug, Default)]
pub struct HostStatus {
    /// The services of this host, in the order of the configuration.
    pub services: Vec<ServiceStatus>,
    /// Conditions that need an operator.
    pub needs_human: Vec<Attention>,
    /// Settings that work, but put the host at risk.
    pub warnings: Vec<Attention>,
    /// Saved local work, oldest first.
    pub put_aside: Vec<SavedWorkEntry>,
    /// Failures to read the state.
    pub problems: Vec<Problem>,
    /// The status of the daemon, if one runs.
    pub live: Option<Live>,
    /// Time at which the state was read.
    pub at: DateTime<Utc>,
}

/// The JSON form of the status.
#[derive(Debug, Serialize)]
pub struct Document<'s> {
    daemon: Option<&'s Live>,
    services: Vec<service::ServicePart<'s>>,
    needs_human: &'s [Attention],
    warnings: &'s [Attention],
    put_aside: &'s [SavedWorkEntry],
    errors: Vec<ProblemSince>,
}

impl HostStatus {
    /// Reads the stored status of the services of `config`, and adds the daemon's `live` status.
    #[must_use]
    pub fn read(config: &Config, now: DateTime<Utc>, live: Option<Live>) -> HostStatus {
        let mut status = HostStatus { at: now, ..HostStatus::default() };
        if let Err(bad) = zone::check() {
            let message = format!("{bad}: times are in UTC");
            let resolution = "correct TZ or /etc/localtime";
            status.needs_human.push(Attention::new(None, "time_zone", message, resolution));
        }
        status.needs_human.extend(live.iter().flat_map(needs_human::of_daemon));
        status.live = live;
        status.warnings.extend(risks::list(config).into_iter().map(|(_, risk)| risk.into()));
        let state = StateDir::at(&config.state_dir);
        if let Err(problem) = state.check() {
            status.problems.push(problem);
            return status;
        }
        match pass_problems::load(&state) {
            Ok(stored) => status.add_stored(None, stored),
            Err(problem) => status.problems.push(problem),
        }
        status.put_aside =
            local_work::load(&state).into_iter().filter(SavedWorkEntry::exists).collect();
        let former = known_services::former(&state, &config.path, &config.files_here());
        for name in &former.removed {
            if let Ok(record) = state.record(name) {
                status.needs_human.extend(needs_human::of_removed(name, &record));
            }
        }
        let state = state.under_former_names(&former.renamed);
        for service in config.here() {
            let name = service.name.as_str();
            let overdue = skipped::overdue(&state, name, service.longest_wait(), now);
            status.add_stored(Some(name), overdue);
            match ServiceStatus::read(&state, service, now) {
                Ok(stored) => {
                    status.needs_human.extend(needs_human::of_service(&stored));
                    status.warnings.extend(stored.history.exposures.iter().map(|warning| {
                        Attention::new(Some(name), "exposes_repository", warning, risks::MOUNT_LESS)
                    }));
                    status.services.push(stored);
                }
                Err(problem) => status.problems.push(problem),
            }
        }
        status
    }

    fn add_stored(&mut self, name: Option<&str>, stored: impl IntoIterator<Item = ProblemSince>) {
        let conditions = stored.into_iter().map(|error| Attention::from_stored(name, error));
        self.needs_human.extend(conditions);
    }

    /// Finds the daemon's status of a service.
    #[must_use]
    pub fn live_of(&self, name: &str) -> Option<&LiveService> {
        self.live.as_ref()?.services.iter().find(|live| live.name == name)
    }

    /// Returns the next tick of a service: the daemon's if one runs, else the schedule's.
    #[must_use]
    pub fn next_of(&self, stored: &ServiceStatus) -> Option<DateTime<Utc>> {
        self.live_of(&stored.name).map_or(stored.next, |live| live.next)
    }

    /// Returns the JSON form.
    #[must_use]
    pub fn document(&self) -> Document<'_> {
        let services = self.services.iter().map(|stored| stored.part(self.next_of(stored)));
        Document {
            daemon: self.live.as_ref(),
            services: services.collect(),
            needs_human: &self.needs_human,
            warnings: &self.warnings,
            put_aside: &self.put_aside,
            errors: self.problems.iter().map(|error| ProblemSince::new(error, self.at)).collect(),
        }
    }
}
