//! `renew run`: the daemon, with what it needs from this process: signals, the configuration file and
//! the way to the engine.

use std::sync::Arc;

use super::args::SyncArgs;
use super::signals::{Asked, Signals};
use super::sync::{self, EXIT_SETUP};
use super::{NO_CONFIG, ended, logging, render};
use crate::config::{self, ConfigFile, Loaded};
use crate::daemon::{self, Job, Message, Outcome, Setup};
use crate::problem::{Cause, Problem};
use crate::reconcile::{self, Order, ProcessCache, Report, Synced};
use crate::sys::clock::SystemClock;
use crate::sys::temp::sweep_shared;
use crate::sys::zone::{self, ZoneError};

/// Runs until it is asked to stop, and returns the exit code.
pub fn run(file: Option<&ConfigFile>) -> u8 {
    match file.ok_or_else(no_config).and_then(begin) {
        Ok(()) => 0,
        Err(problems) => {
            let report = Report { problems, ..Report::default() };
            ended(render::problems(&mut std::io::stderr().lock(), &report), EXIT_SETUP)
        }
    }
}

fn no_config() -> Vec<Problem> {
    let (message, resolution) = NO_CONFIG;
    vec![Problem::setup(Cause::Config, message, resolution)]
}

fn begin(file: &ConfigFile) -> Result<(), Vec<Problem>> {
    let bad_zone = |bad: ZoneError| {
        vec![Problem::setup(Cause::TimeZone, bad.to_string(), "correct TZ or /etc/localtime")]
    };
    zone::check().map_err(bad_zone)?;
    let ready = sync::load(file, &SyncArgs::default())?;
    if !ready.broken.is_empty() {
        let path = file.path.display();
        log::warn!("{path} does not load: working from a copy of the last one that did");
    }
    for problem in &ready.broken {
        log::error!("{problem}");
    }
    sweep_shared();
    // A fault in one run is a line, as everything else is.
    std::panic::set_hook(Box::new(|fault| log::error!("a fault in renew: {fault}")));
    let (clock, shared) = (SystemClock::default(), Arc::new(ProcessCache::default()));
    let inbox = Setup::inbox();
    let told = inbox.0.clone();
    Signals::tell(move |asked| {
        let message = match asked {
            Asked::Reload => Message::Reload,
            Asked::Stop => Message::Stop,
        };
        // Whoever does not listen any more has stopped.
        let _ = told.send(message);
    });
    let setup = Setup {
        path: &file.path,
        config: ready.config,
        rejected: !ready.broken.is_empty(),
        load: &|| load(file),
        keep: &|config, text| sync::keep_last_good(config, &file.path, text),
        work: Arc::new(move |job: &Job| work(job, &clock, &shared)),
        clock: Arc::new(clock),
        inbox,
    };
    daemon::run(setup).map_err(|problem| vec![problem])
}

/// The file as it is now: a daemon has the last good one in its hands.
fn load(file: &ConfigFile) -> Result<Loaded, Vec<Problem>> {
    let loaded = config::load(file).map_err(|wrong| sync::problems_of(&wrong.errors))?;
    for warning in &loaded.warnings {
        log::warn!("{}", warning.headline());
    }
    logging::format(loaded.config.log_format);
    Ok(loaded)
}

/// One run of one service.
fn work(job: &Job, clock: &SystemClock, shared: &Arc<ProcessCache>) -> Outcome {
    let host = sync::at(clock, &job.config, job.stop.clone());
    let host = host.triggered_by(job.trigger.name()).sharing(shared);
    let services = job.config.service(&job.service).into_iter().collect();
    let moved = Arc::clone(&job.moved);
    let order = Order { config: &job.config, services, restart: job.restart, moved };
    match reconcile::sync(&host, &order) {
        Synced::Done(report) => Outcome::Done(report),
        Synced::ConfigMoved(_) => Outcome::ConfigMoved,
    }
}
