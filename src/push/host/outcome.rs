//! Runs the pass for a push or a rollback, and turns its report into the answer. The answer is the
//! same if a scheduled run got to a service first.

use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use crate::push::protocol::{ReleaseSummary, Remedy, no_route};
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_clients::connections::Clients;
use renew_core::config::Config;
use renew_core::state::StoredKey::Known;
use renew_core::state::repository::pushed::{PushOrder, PushRun};
use renew_core::state::{History, StateDir};
use renew_reconcile::{Outcome, Report, ServiceReport};
use renew_stacks::source::target::short;

/// The longest wait for another run of a service, and the number of such waits.
const BUSY_PATIENCE: Duration = Duration::from_mins(10);
const BUSY_WAITS: usize = 5;

/// The parts of `renew sync` that a push uses.
pub trait PushPasses: Send + Sync {
    /// Creates the clients for a pass.
    fn clients(&self, config: &Config, stop: &Stop) -> Clients<'_>;
    /// Runs a pass over the named services; over all if none is named.
    fn sync(&self, config: &Config, stop: &Stop, run: &str, services: &[String]) -> Report;
    /// Renders the document of `sync --json`.
    fn sync_document(&self, report: &Report) -> Value;
    /// Renders the document of `plan --json`.
    fn plan_document(&self, report: &Report) -> Value;
    /// Renders the document of `history --json`, or fails if the state is unreadable.
    fn history_document(&self, config: &Config) -> Result<Value, Problem>;
    /// Renders the document of `status --json`, or with a service that of `why --json`.
    ///
    /// # Errors
    /// Fails if there is no such service.
    fn status_document(&self, _: &Config, _service: Option<&str>) -> Result<Value, Problem> {
        Err(no_route())
    }
    /// Applies a remedy for an operator. Returns the document of its command, with `effect` in words.
    ///
    /// # Errors
    /// Fails like that command.
    fn remedy(&self, _: &Config, _: &Stop, _operator: &str, _: &Remedy) -> Result<Value, Problem> {
        Err(no_route())
    }
}

/// The surroundings of one run.
pub struct RunSetting<'a> {
    /// Runs the pass.
    pub passes: &'a dyn PushPasses,
    /// The daemon's configuration.
    pub config: &'a Config,
    /// Its state directory.
    pub state: &'a StateDir,
    /// The source of time.
    pub clock: &'a SystemClock,
    /// Set when the daemon stops.
    pub stop: &'a Stop,
}

impl RunSetting<'_> {
    /// Runs the services. Returns `None` if the daemon's stop interrupted that.
    pub fn carry_out(&self, run: &PushRun) -> Option<Report> {
        let mut unfinished = self.state.recorded();
        unfinished.retain(|name| self.state.record(name).is_ok_and(|old| !old.attempts.is_empty()));
        let mut report = match &run.order {
            PushOrder::Deploy(_) => self.sync(run, &[]),
            PushOrder::Rollback(service)
            | PushOrder::Follow(service)
            | PushOrder::Remedy { service, .. } => self.sync(run, std::slice::from_ref(service)),
        };
        for service in &mut report.services {
            self.repeat_while_busy(service, run);
            self.credit_other_run(service, run);
            if unfinished.contains(&service.name) {
                self.credit_finished_change(service, run);
            }
        }
        let is_cut_short = report
            .troubles()
            .iter()
            .any(|trouble| matches!(trouble, Trouble::Interrupted | Trouble::Busy));
        if self.stop.is_asked() && is_cut_short {
            return None;
        }
        if let (PushOrder::Deploy(pushed), Some(commits)) = (&run.order, &report.commit)
            && commits.target != *pushed
        {
            report.problems.push(Problem::new(
                Trouble::Refused,
                Cause::PushSuperseded,
                format!("the host is on {}, not on {}", short(&commits.target), short(pushed)),
                "`renew status` on the host says what it follows; push again if that is wrong",
            ));
        }
        Some(report)
    }

    fn sync(&self, run: &PushRun, services: &[String]) -> Report {
        self.passes.sync(self.config, self.stop, &run.id, services)
    }

    fn repeat_while_busy(&self, service: &mut ServiceReport, run: &PushRun) {
        for _ in 0..BUSY_WAITS {
            let name = service.name.clone();
            if service.result != Some(Outcome::Skipped)
                || self
                    .state
                    .lock_within(&name, BUSY_PATIENCE, self.clock, self.stop.cancel())
                    .is_err()
            {
                return;
            }
            let again = self.sync(run, std::slice::from_ref(&name)).services;
            let Some(again) = again.into_iter().find(|again| again.name == name) else { return };
            *service = again;
        }
    }

    /// Takes the result from the history if a scheduled run, or this one before a crash, has already
    /// applied the pushed commit.
    fn credit_other_run(&self, service: &mut ServiceReport, run: &PushRun) {
        let PushOrder::Deploy(commit) = &run.order else { return };
        let entries = History::read(self.state, &service.name).unwrap_or_default().entries;
        for entry in entries
            .into_iter()
            .filter(|entry| entry.commit == *commit && self.is_during(run, entry.at))
        {
            match (service.result, entry.result) {
                (Some(Outcome::Ok), Known(Outcome::Changed | Outcome::Unverified)) => {
                    service.result = Some(Outcome::Changed);
                }
                (
                    Some(Outcome::Quarantined),
                    Known(result @ (Outcome::RolledBack | Outcome::Failed)),
                ) => {
                    (service.result, service.evidence) = (Some(result), entry.evidence);
                    let stored = entry.error.map(|error| {
                        Problem::engine(
                            Cause::from_key(&error.reason),
                            error.message,
                            error.resolution,
                        )
                    });
                    service.error = stored.or(service.error.take());
                }
                _ => {}
            }
        }
    }

    /// A pass that only verifies the change of a killed one says `ok`. For the operator it is a change.
    fn credit_finished_change(&self, service: &mut ServiceReport, run: &PushRun) {
        let since = current_release(self.state, &service.name).and_then(|release| release.since);
        if service.result == Some(Outcome::Ok) && since.is_some_and(|at| self.is_during(run, at)) {
            service.result = Some(Outcome::Changed);
        }
    }

    /// After the clock was set back, old entries lie in the future.
    fn is_during(&self, run: &PushRun, at: DateTime<Utc>) -> bool {
        (run.since..=self.clock.now()).contains(&at)
    }

    /// Returns the HTTP status, and the document of `sync --json` with the release of each service.
    pub fn answer(&self, run: &PushRun, report: &Report) -> (u16, Value) {
        let mut document = self.passes.sync_document(report);
        let parts = document["services"].as_array_mut().into_iter().flatten();
        for (part, service) in parts.zip(&report.services) {
            part["release"] = json!(current_release(self.state, &service.name));
            if service.result == Some(Outcome::RolledBack) {
                part["probes"] = json!({
                    "failed": { "error": part["error"], "evidence": service.evidence },
                    "restored": self.probe(service),
                });
            }
        }
        let result = host_result(report);
        log::info!("run {}: {result}", run.id);
        (document["run"], document["result"]) = (json!(run.id), json!(result.name()));
        if let PushOrder::Remedy { effect, .. } = &run.order {
            document["effect"] = json!(effect);
        }
        (if document["exit_code"] == 0 { 200 } else { 409 }, document)
    }

    /// Asks the engine for the containers of a service after its rollback.
    fn probe(&self, service: &ServiceReport) -> Option<Vec<Value>> {
        let mut found = Vec::new();
        let clients = self.passes.clients(self.config, self.stop);
        for container in clients.engine().ok()?.all_compose_containers().ok()? {
            if service.actions.iter().any(|action| container.belongs_to(&action.key())) {
                found.push(json!({
                    "compose_service": container.compose_service,
                    "container": container.name,
                    "image": container.image_id.as_str(),
                    "status": container.status,
                }));
            }
        }
        Some(found)
    }
}

fn host_result(report: &Report) -> Outcome {
    let of_pass =
        report.problems.iter().map(|problem| ServiceReport::stopped("", problem.clone()).result);
    Outcome::worst(report.services.iter().map(|service| service.result).chain(of_pass).flatten())
}

/// Reads the current release of a service.
pub fn current_release(state: &StateDir, service: &str) -> Option<ReleaseSummary> {
    let record = state.record(service).ok().filter(|record| !record.commit.is_empty())?;
    Some(ReleaseSummary { id: record.release, commit: record.commit, since: record.at })
}
