//! Gives the daemon's push listener the pass of `renew sync`, the remedies and the JSON documents of
//! the commands. Prints nothing.

use serde_json::{Value, json};

use super::audit::Actor;
use super::clients::clients;
use super::command::ServiceChoice;
use super::load::UsableConfig;
use crate::cli::fleet::status::ALL_CLEAR;
use crate::cli::pause::PauseArgs;
use crate::cli::printing::render;
use crate::cli::sync::SyncArgs;
use crate::cli::{
    accept, approve, history, pause, resume, retry, self_update, status, sync, unlock, why,
};
use crate::push::host::PushPasses;
use crate::push::protocol::Remedy;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_clients::connections::Clients;
use renew_core::config::{Config, ConfigFile, PushFollow};
use renew_core::decide::timing::scheduler::Trigger;
use renew_core::state::runs::last_run::Runner;
use renew_reconcile::Report;
use renew_stacks::source::pushed::PUSH_TRIGGER;

/// The passes for the pushes to one daemon.
pub struct PushedSync {
    /// The configuration file, which a push may replace.
    pub file: ConfigFile,
    /// The source of time.
    pub clock: SystemClock,
}

impl PushPasses for PushedSync {
    fn clients(&self, config: &Config, stop: &Stop) -> Clients<'_> {
        // A host that takes no pushes has to fetch its branch, and `Wanted` makes it do so.
        let takes_pushes = config.push.follow != Some(PushFollow::Branch);
        let trigger = if takes_pushes { PUSH_TRIGGER } else { Trigger::Wanted.name() };
        clients(&self.clock, config, stop.clone()).triggered_by(trigger)
    }

    fn sync(&self, config: &Config, stop: &Stop, run: &str, services: &[String]) -> Report {
        let args = SyncArgs {
            services: services.to_vec(),
            runner: Some(Runner::Daemon),
            ..SyncArgs::default()
        };
        // The file may be newer than the daemon's copy, if a scheduled run has just moved it.
        let loaded = sync::load_config(&self.file, &args).ok();
        let loaded = loaded.filter(|loaded| loaded.config.state_dir == config.state_dir);
        let usable = loaded.unwrap_or_else(|| usable(config));
        let mut clients = self.clients(&usable.config, stop);
        clients.run = run.to_owned();
        clients.urgency.asked_at = Some(self.clock.now());
        match sync::sync(&clients, usable, &self.file, &args) {
            Ok(passed) => passed.report,
            Err(problems) => Report { problems, ..Report::default() },
        }
    }

    fn sync_document(&self, report: &Report) -> Value {
        json!(render::document(report, sync::exit_code(report)))
    }

    fn history_document(&self, config: &Config) -> Result<Value, Problem> {
        history::document(config)
    }

    fn status_document(&self, config: &Config, service: Option<&str>) -> Result<Value, Problem> {
        let (usable, names) = (usable(config), Vec::from_iter(service.map(str::to_owned)));
        let host = status::or_errors(status::scan(&usable, &names).map(status::engine::overview));
        if service.is_some() {
            return Ok(why::remote(&usable, &host));
        }
        let mut document = json!(host.document());
        document[ALL_CLEAR] = json!(host.conditions.is_all_clear());
        Ok(document)
    }

    fn remedy(
        &self,
        config: &Config,
        stop: &Stop,
        operator: &str,
        remedy: &Remedy,
    ) -> Result<Value, Problem> {
        let (usable, actor) = (usable(config), Actor::Fleet(operator));
        let names = [remedy.service().to_owned()];
        let choice = ServiceChoice::Named(&names);
        let said = |effect: String| json!({ "errors": [], "effect": [effect] });
        match remedy {
            Remedy::Retry { .. } if !remedy.has_run() => {
                self_update::retry_remote(config, stop.cancel(), actor).map(said)
            }
            Remedy::Retry { service } => {
                Ok(said(format!("{service}: {}", retry::lift(config, service, actor)?)))
            }
            Remedy::Accept { service } => accept::remote(&self.file, service, stop, actor),
            Remedy::Approve { service, id } => {
                approve::remote(&self.file, service, id.as_deref(), stop, actor)
            }
            Remedy::Unlock { service, holder } => {
                unlock::remote(&usable, service, holder.as_deref(), actor)
            }
            Remedy::Pause { duration, reason, .. } => {
                let duration = duration.as_deref().map(pause::positive_duration).transpose();
                let duration =
                    duration.map_err(|why| Problem::setup(Cause::BadRequest, why, ""))?;
                pause::remote(
                    &usable,
                    PauseArgs { choice, duration, reason: reason.clone() },
                    actor,
                )
            }
            Remedy::Resume { .. } => resume::remote(&usable, choice, actor),
        }
    }

    fn plan_document(&self, report: &Report) -> Value {
        json!(render::document(report, sync::plan_code(report, &SyncArgs::default())))
    }
}

fn usable(config: &Config) -> UsableConfig {
    UsableConfig { config: config.clone(), file_errors: Vec::new() }
}
