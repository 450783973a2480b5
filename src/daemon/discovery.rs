//! The main thread's part in `discover`: it takes on the services that a pass has found, and runs
//! them at the next tick of their entry.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Daemon;
use renew_base::sys::disk::fs::Stamp;
use renew_base::sys::env;
use renew_core::config::{Config, Service};
use renew_core::decide::timing::schedule::Schedule;
use renew_core::decide::timing::scheduler::First;

/// Begins the name of the task of an entry that has no service to tick for it. No service has a `~`.
const LOOKOUT: &str = "discover~";

/// The daemon's knowledge of stack folders.
#[derive(Default)]
pub struct Newcomers {
    /// The services that were found while the daemon ran, and have had no run.
    names: BTreeSet<String>,
    /// From the last time that the stored catalogue was read.
    catalogue_stamp: Option<Stamp>,
}

/// Returns true for a task that only looks for folders.
pub fn is_lookout(task: &str) -> bool {
    task.starts_with(LOOKOUT)
}

/// The position of the entry that a task belongs to.
fn entry_of(config: &Config, task: &str) -> Option<usize> {
    match task.strip_prefix(LOOKOUT) {
        Some(position) => position.parse().ok(),
        None => config.entry_of_service(config.service(task)?),
    }
}

/// The settings of a task.
pub fn settings_of<'c>(config: &'c Config, task: &str) -> Option<&'c Service> {
    let template = || Some(&config.discovery.entries.get(entry_of(config, task)?)?.template);
    config.service(task).or_else(template)
}

impl Daemon<'_> {
    /// The tasks of the entries whose services, if they have any, all wait for their first run.
    pub(super) fn lookouts(&self) -> Vec<(String, Schedule)> {
        let config = &self.config;
        let ticking = config.here().filter(|it| !self.newcomers.names.contains(it.name.as_str()));
        let covered: BTreeSet<usize> =
            ticking.filter_map(|it| config.entry_of_service(it)).collect();
        let (host, entries) = ([env::hostname()], config.discovery.entries.iter().enumerate());
        let idle = entries.filter(|(at, it)| it.template.runs_on(&host) && !covered.contains(at));
        idle.map(|(at, entry)| (format!("{LOOKOUT}{at}"), entry.template.schedule.clone()))
            .collect()
    }

    /// Replaces the configuration, and notes the services that are new by folder.
    pub(super) fn set_config(&mut self, config: Config) {
        let known: BTreeSet<&str> = self.config.here().map(|it| it.name.as_str()).collect();
        let found = config.here().filter(|service| service.discovered.is_some());
        let mut names: BTreeSet<String> = found.map(|service| service.name.to_string()).collect();
        names.retain(|name| !known.contains(name.as_str()) || self.newcomers.names.contains(name));
        self.newcomers.names = names;
        self.config = Arc::new(config);
    }

    /// Takes on the folders that any pass has stored, also while renew.json does not load.
    pub(super) fn follow_folders(&mut self) {
        if !self.config.has_folders() || self.stopping.is_some() {
            return;
        }
        let stamp = Some(self.config.stored_folders().stamp());
        if stamp == self.newcomers.catalogue_stamp {
            return;
        }
        self.newcomers.catalogue_stamp = stamp;
        if self.config.is_outdated() {
            self.set_config(Config::clone(&self.config).with_known_folders());
            self.configure(First::Scheduled);
        }
    }

    /// Queues the newcomers of the entry that a task belongs to, since its tick is theirs.
    pub(super) fn run_newcomers_with(&mut self, task: &str) {
        let names = self.newcomers.names.iter();
        let of_entry =
            |name: &&String| entry_of(&self.config, name) == entry_of(&self.config, task);
        let mut due: Vec<String> = names.filter(of_entry).cloned().collect();
        if !due.is_empty() {
            self.newcomers.names.retain(|name| !due.contains(name));
            due.retain(|name| name != task);
            // The entry needs no lookout any more.
            self.configure(First::Scheduled);
            self.queue_runs(due);
        }
    }

    /// Hands on the tick of a service whose own run has found it gone.
    pub(super) fn hand_on_tick(&mut self, task: &str) {
        if settings_of(&self.config, task).is_none() {
            let lookouts = self.lookouts().into_iter().map(|(task, _)| task);
            self.queue_runs(lookouts.chain(self.newcomers.names.clone()).collect());
        }
    }
}
