//! The component that tends the jobs of all services. It runs only on a host that has jobs, and asks
//! the engine only while one is due or runs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;

use chrono::{DateTime, TimeDelta, Utc};

use super::requests::Message;
use super::supervisor::Supervisor;
use super::view::SharedStatus;
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::Stamp;
use renew_base::sys::threads::stoppable_wait::Woken;
use renew_base::sys::time::clock::Clock;
use renew_core::config::{Config, Service};
use renew_core::state::{StateDir, jobs};
use renew_reconcile::jobs::{Outlook, PACE};

/// Judges and starts the jobs of a service.
pub type TendJobs = fn(&Config, &Service) -> Result<Outlook, Problem>;

/// The time after which a look that has failed, or a request for a run, is repeated.
const AGAIN: TimeDelta = TimeDelta::minutes(1);

/// The last look at the jobs of a service.
struct Look {
    at: DateTime<Utc>,
    /// The state of its files before that.
    stamps: [Stamp; 2],
    next: Option<DateTime<Utc>>,
    /// The time of the last request for a run that is still wanted.
    asked: Option<DateTime<Utc>>,
}

/// Starts the component once the host has jobs, and stops it with the last.
pub fn follow(
    supervisor: &mut Supervisor,
    shared: &Arc<SharedStatus>,
    clock: &Arc<dyn Clock>,
    inbox: &SyncSender<Message>,
    tend: TendJobs,
) {
    let is_needed = jobs::are_in_use(&StateDir::at(&shared.config().state_dir));
    supervisor.ensure("jobs", is_needed.then(String::new), || {
        let (shared, clock, inbox) = (Arc::clone(shared), Arc::clone(clock), inbox.clone());
        Box::new(move |ending, ready| {
            ready();
            // The inbox is closed once the daemon has stopped.
            let want = |service: &str| drop(inbox.send(Message::Wanted(vec![service.to_owned()])));
            let mut looks = BTreeMap::new();
            loop {
                looks = look_again(looks, &shared.config(), clock.now(), tend, want);
                let next = looks.values().filter_map(|it| it.next).min();
                let pause = next.map_or(PACE, |at| PACE.min(at - clock.now()));
                if !matches!(
                    ending.wait(None, Some(pause.to_std().unwrap_or_default())),
                    Ok(Woken::Time)
                ) {
                    return Ok(());
                }
            }
        })
    });
}

/// Tends the services whose time has come, or whose state has changed since their `earlier` look.
fn look_again(
    mut earlier: BTreeMap<String, Look>,
    config: &Config,
    now: DateTime<Utc>,
    tend: TendJobs,
    want: impl Fn(&str),
) -> BTreeMap<String, Look> {
    let mut looks = BTreeMap::new();
    for (name, stamps) in jobs::services(&StateDir::at(&config.state_dir)) {
        let Some(service) = config.here().find(|it| it.name.as_str() == name) else { continue };
        let mut last = earlier.remove(&name);
        let holds = |it: &mut Look| {
            it.stamps == stamps && it.at <= now && it.next.is_none_or(|at| now < at)
        };
        if let Some(look) = last.take_if(holds) {
            looks.insert(name, look);
            continue;
        }
        let Outlook { next, wants_run } = tend(config, service).unwrap_or_else(|problem| {
            log::warn!("{name}: cannot look at its jobs: {problem}");
            Outlook { next: Some(now + AGAIN), wants_run: false }
        });
        let mut asked = last.and_then(|it| it.asked).filter(|at| wants_run && now - *at < AGAIN);
        if wants_run && asked.is_none() {
            want(&name);
            asked = Some(now);
        }
        looks.insert(name, Look { at: now, stamps, next, asked });
    }
    looks
}
