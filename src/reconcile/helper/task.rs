//! The side of the helper: how long it has to stay, when it makes another run, and how it keeps the
//! state readable for the old version.
//!
//! The helper has the image of the old version. So a state file that the helper cannot read any more
//! would be lost to a rollback. It keeps a copy of the state, as the trial of a self-update does. Such
//! a file fails the new version, and is the only kind that goes back with it.

use chrono::{DateTime, Utc};

use renew_base::problem::Problem;
use renew_base::sys::container;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{ContainerId, HealthStatus, Inspected, State};
use renew_core::config::Config;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::repository::commits;
use renew_core::state::self_update::backup::StateBackup;
use renew_core::state::self_update::helper::{HelperRequest, SkippedDelays};
use renew_core::state::self_update::slot_dir::SlotDir;
use renew_core::state::{Quarantine, Record, StateDir};
use renew_stacks::stack::own;

/// The work of the helper in which this process runs.
pub struct HelperTask<'a> {
    clients: &'a Clients<'a>,
    config: &'a Config,
    service: &'a str,
    /// renew's own compose service.
    key: ServiceKey,
    state: StateDir,
}

/// A change in any of these calls for another run.
#[derive(PartialEq)]
pub struct RunTriggers {
    containers: Vec<(ContainerId, State, u64, Option<HealthStatus>)>,
    record_written_at: Option<DateTime<Utc>>,
    head: Option<(String, String)>,
    skipped_delays: SkippedDelays,
}

impl<'a> HelperTask<'a> {
    /// Returns `None` outside a helper.
    pub fn of(
        clients: &'a Clients<'a>,
        config: &'a Config,
        service: &'a str,
    ) -> Option<HelperTask<'a>> {
        let key = own::key().filter(|_| container::is_helper())?;
        Some(HelperTask { clients, config, service, key, state: StateDir::at(&config.state_dir) })
    }

    pub fn skipped_delays(&self) -> SkippedDelays {
        HelperRequest::stored(&self.state).map(|request| request.skipped_delays).unwrap_or_default()
    }

    /// Inspects the containers of renew's own compose service.
    pub fn containers(&self) -> Result<Vec<Inspected>, Problem> {
        let (engine, mut found) = (self.clients.engine()?, Vec::new());
        for container in engine.containers(&self.key.project)? {
            if container.belongs_to(&self.key) {
                found.extend(engine.inspect(&container.id)?);
            }
        }
        Ok(found)
    }

    pub fn run_triggers(&self) -> Result<RunTriggers, Problem> {
        let containers = self.containers()?.into_iter();
        Ok(RunTriggers {
            containers: containers
                .map(|it| (it.id, it.state, it.restart_count, it.health))
                .collect(),
            record_written_at: self.state.last_written(self.service),
            head: commits::head(&self.state),
            skipped_delays: self.skipped_delays(),
        })
    }

    /// Returns true while renew is in danger or on probation, unless somebody has stopped it.
    pub fn is_needed(&self) -> Result<bool, Problem> {
        let (record, containers) = (self.record()?, self.containers()?);
        let is_unsafe = self.is_in_danger(&record, &containers) || self.is_on_probation(&record);
        Ok(is_unsafe && !self.is_stopped_by_person(&record, &containers))
    }

    /// Returns true if renew does not work, or its change or rollback is unfinished.
    fn is_in_danger(&self, record: &Record, containers: &[Inspected]) -> bool {
        let released = record.service(&self.key).map(|it| &it.containers);
        let has_failed = record.last_quarantine(&self.key).is_some_and(Quarantine::holds);
        let is_good = |it: &Inspected| {
            let awaits_rollback = has_failed && released.is_some_and(|ids| !ids.contains(&it.id.0));
            it.state == State::Running && !it.is_unhealthy() && !awaits_rollback
        };
        !containers.iter().any(is_good) || record.attempt(&self.key).is_some_and(|it| !it.ended)
    }

    pub fn is_on_probation(&self, record: &Record) -> bool {
        let probation = record.probation.as_ref().filter(|it| self.clients.clock.now() < it.until);
        probation.is_some_and(|it| it.keys().any(|key| key == self.key))
    }

    /// Returns true if the helper has to act even in a pause, since the host could lose renew.
    pub fn overrules_pause(&self) -> Result<bool, Problem> {
        Ok(self.is_in_danger(&self.record()?, &self.containers()?))
    }

    /// Returns true if somebody has stopped or removed renew's container. Its restart policy follows every
    /// other exit, so only a change that was cut off looks the same. That has stored its attempt, with
    /// the containers that it replaces.
    pub fn is_stopped_by_person(&self, record: &Record, containers: &[Inspected]) -> bool {
        let is_stopped = |it: &Inspected| it.state == State::Exited && it.error.is_empty();
        let is_being_replaced = record
            .attempt(&self.key)
            .is_some_and(|attempt| containers.iter().all(|it| attempt.before.contains(&it.id.0)));
        containers.iter().all(is_stopped) && !is_being_replaced
    }

    /// Reads the record of the service, from the copy if the new version has made it unreadable.
    pub fn record(&self) -> Result<Record, Problem> {
        self.state.record(self.service).or_else(|_| {
            let slots = SlotDir::at(&self.config.state_dir);
            StateBackup::of(&slots, [&self.service.to_owned()]).restore_unreadable()?;
            self.state.record(self.service)
        })
    }

    /// Brings the copy of the state up to date.
    pub fn copy_state(&self) -> Result<(), Problem> {
        self.with_copy(|copy| copy.refresh())
    }

    /// Says which state file the old version cannot read any more.
    pub fn unreadable_state(&self) -> Option<String> {
        let (name, file) = (&self.key.service, self.with_copy(|copy| copy.find_unreadable())?);
        Some(format!("{name} has written {file} so that the version before cannot read it"))
    }

    /// Puts those files back.
    pub fn restore_state(&self) -> Result<(), Problem> {
        self.with_copy(|copy| copy.restore_unreadable())
    }

    fn with_copy<T>(&self, work: impl FnOnce(StateBackup<'_>) -> T) -> T {
        let slots = SlotDir::at(&self.config.state_dir);
        let services = Vec::from_iter(self.config.here().map(|service| service.name.to_string()));
        work(StateBackup::of(&slots, &services))
    }

    /// Notes that a run has taken place, which has used up its `skipped_delays`.
    pub fn answer(&self, skipped_delays: SkippedDelays) -> Result<(), Problem> {
        let Some(request) = HelperRequest::stored(&self.state) else { return Ok(()) };
        let skipped_delays = if request.skipped_delays == skipped_delays {
            SkippedDelays::None
        } else {
            request.skipped_delays
        };
        let answered = HelperRequest { is_answered: true, skipped_delays, ..request.clone() };
        if answered == request { Ok(()) } else { answered.store(&self.state) }
    }

    /// Removes the helper, which ends this process.
    pub fn leave(&self) -> Result<(), Problem> {
        let helper = ContainerId(container::id().unwrap_or_default().to_owned());
        super::remove(self.clients, self.config, &helper)
    }
}
