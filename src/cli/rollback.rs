//! `renew retry` and `renew rollback`: a person decides which release a service is on. What they decide
//! is written down first, and carried out by a sync of that service.

use super::args::SyncArgs;
use super::load::{self, Stored};
use super::signals::Signals;
use super::sync;
use crate::config::ConfigFile;
use crate::problem::Problem;
use crate::reconcile::{self, short};
use crate::sys::clock::{Clock, SystemClock};

/// Lifts quarantine and hold, and brings the service in step with git. Returns the exit code.
pub fn retry(file: Option<&ConfigFile>, name: &str, signals: &Signals) -> u8 {
    let decided = with(file, name, |stored| {
        Ok(match reconcile::retry(&stored.config, name)? {
            true => format!("{name}: follows git again\n"),
            false => format!("{name}: nothing kept it from following git\n"),
        })
    });
    carry_out(file, name, signals, decided)
}

/// Puts the service back on an earlier release and keeps it there. Returns the exit code.
pub fn rollback(file: Option<&ConfigFile>, name: &str, to: Option<u64>, signals: &Signals) -> u8 {
    let now = SystemClock::default().now();
    let decided = with(file, name, |stored| {
        let release = reconcile::rollback(&stored.config, name, to, now)?;
        let (id, commit) = (release.id, short(&release.commit));
        Ok(format!(
            "{name}: back to release {id} ({commit}), and held there until `renew retry {name}`\n"
        ))
    });
    carry_out(file, name, signals, decided)
}

fn with(
    file: Option<&ConfigFile>,
    name: &str,
    decide: impl FnOnce(&Stored) -> Result<String, Problem>,
) -> Result<String, Vec<Problem>> {
    let stored = load::load(file)?;
    let told = |problem| vec![problem];
    stored.config.service_here(name).map_err(told)?;
    let state = stored.state().map_err(told)?;
    let mut said = decide(&stored).map_err(told)?;
    if state.paused(name, SystemClock::default().now()).map_err(told)?.is_some() {
        let way = format!("  -> {name} is paused: nothing is done until `renew resume {name}`\n");
        said.push_str(&way);
    }
    Ok(said)
}

fn carry_out(
    file: Option<&ConfigFile>,
    name: &str,
    signals: &Signals,
    decided: Result<String, Vec<Problem>>,
) -> u8 {
    match decided {
        Err(problems) => load::print_text("", problems),
        Ok(said) => {
            let said = load::print_text(&said, Vec::new());
            let args =
                SyncArgs { services: vec![name.to_owned()], answers: true, ..SyncArgs::default() };
            sync::run(file, &args, signals).max(said)
        }
    }
}
