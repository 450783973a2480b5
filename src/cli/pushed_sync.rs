//! Gives the daemon's push listener the pass and the JSON documents of `renew sync`. Prints nothing.

use serde_json::{Value, json};

use super::clients::clients;
use super::load::UsableConfig;
use super::sync::{self, SyncArgs};
use super::{history, render};
use crate::config::{Config, ConfigFile};
use crate::problem::Problem;
use crate::push::host::PushPasses;
use crate::reconcile::{Clients, PUSH_TRIGGER, Report};
use crate::state::last_run::Runner;
use crate::sys::clock::{Clock, SystemClock};
use crate::sys::stop::Stop;

/// The passes for the pushes to one daemon.
pub struct PushedSync {
    /// The configuration file, which a push may replace.
    pub file: ConfigFile,
    /// The source of time.
    pub clock: SystemClock,
}

impl PushPasses for PushedSync {
    fn clients(&self, config: &Config, stop: &Stop) -> Clients<'_> {
        clients(&self.clock, config, stop.clone()).triggered_by(PUSH_TRIGGER)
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
        let usable = loaded
            .unwrap_or_else(|| UsableConfig { config: config.clone(), file_errors: Vec::new() });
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

    fn plan_document(&self, report: &Report) -> Value {
        json!(render::document(report, sync::plan_code(report, &SyncArgs::default())))
    }
}
