//! Reads all that the views know of a host: no request, no lock, no write. Callers add a poll of the engine.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

use chrono::{DateTime, Utc};

use super::condition_words::ConditionWords;
use super::conditions::{Condition, Conditions, Kind, Urgency, suspensions};
use super::host::HostStatus;
use super::live::Live;
use super::pushed::PushStatus;
use super::self_update::UpdateStatus;
use super::service::ServiceStatus;
use super::{leases, runner, unmanaged};
use renew_base::problem::{Cause, MEND_DISK, Problem, free_space};
use renew_base::sys::disk::fs::is_full;
use renew_base::sys::disk::mount_table::is_read_only;
use renew_base::sys::process::child_record::ChildRecord;
use renew_base::sys::time::{marks, zone};
use renew_core::answers::EngineSight;
use renew_core::config::Config;
use renew_core::config::checks::risks;
use renew_core::events::{self, Concern, OpenProblem};
use renew_core::state::images::engine_folder;
use renew_core::state::outdated::LastCheck;
use renew_core::state::repository::head::Head;
use renew_core::state::repository::local_work;
use renew_core::state::runs::pass_problems;
use renew_core::state::self_update::slot_dir::SlotDir;
use renew_core::state::{SavedWorkEntry, StateDir, known_services};

/// The facts about a host, before they are judged.
pub struct HostScan<'c> {
    pub config: &'c Config,
    /// Its lists of conditions are still empty.
    pub status: HostStatus,
    stored_problems: Vec<(Kind, ConditionWords)>,
    engine_error: Option<Problem>,
}

/// A status with the conditions from which its lists were filtered.
#[derive(Default)]
pub struct Overview {
    pub status: HostStatus,
    pub conditions: Conditions,
}

impl<'c> HostScan<'c> {
    /// Reads the state of the services of `config`, and adds the daemon's `live` status.
    pub fn read(config: &'c Config, now: DateTime<Utc>, live: Option<Live>) -> HostScan<'c> {
        let booted_at = marks::booted_at(now);
        let status = HostStatus { at: now, booted_at, live, ..HostStatus::default() };
        let mut scan = HostScan { config, status, stored_problems: Vec::new(), engine_error: None };
        scan.add(Kind::TimeZone, bad_time_zone());
        scan.add(Kind::Disk, unwritable_disks(config));
        scan.add(Kind::Risk, risks::list(config).into_iter().map(|(_, risk)| risk.into()));
        let state = StateDir::at(&config.state_dir);
        if scan.readable(state.check()).is_some() {
            let open = events::open_problems(&state);
            scan.read_host(&state, &open);
            scan.read_services(state, &open);
        }
        scan
    }

    fn read_host(&mut self, state: &StateDir, open: &[OpenProblem]) {
        self.add(Kind::DiskLow, low_disks(self.config, state, open));
        self.add(Kind::Delivery, delivery_warnings(self.config, open));
        self.add(Kind::Download, download_warning(state));
        let of_pass = self.readable(pass_problems::load(state)).into_iter().flatten();
        self.add(Kind::Pass, of_pass.map(|problem| ConditionWords::from_stored(None, problem)));
        self.status.pushed = self.readable(PushStatus::read(self.config, state)).flatten();
        let slots = SlotDir::at(&self.config.state_dir);
        // In a container that folder only has the helper's copy of the state.
        if slots.path.exists()
            && !renew_base::sys::container::is_inside()
            && let Some((status, conditions)) = self.readable(UpdateStatus::read(&slots))
        {
            self.status.self_update = Some(status);
            self.add(Kind::SelfUpdate, conditions);
        }
        self.status.put_aside =
            local_work::load(state).into_iter().filter(SavedWorkEntry::exists).collect();
        for (slot, condition_words) in leases::read(state) {
            self.add(
                if slot.needs_human { Kind::KeptSlot } else { Kind::OpenSlot },
                [condition_words],
            );
            self.status.leases.push(slot);
        }
    }

    fn read_services(&mut self, state: StateDir, open: &[OpenProblem]) {
        let (config, now) = (self.config, self.status.at);
        let (files, heirs) = (config.identifying_files(), config.heirs());
        let former = known_services::former(&state, &config.path, &files, &heirs);
        for name in &former.removed {
            let record = state.record(name).unwrap_or_default();
            self.add(Kind::Removed, unmanaged::of_removed(name, &record));
        }
        let state = state.under_former_names(&former.renamed);
        let head = Head::load(&state, &config.path).map(Arc::new);
        let last_check = config.outdated_schedule.as_ref().and_then(|_| LastCheck::of(&state));
        self.status.tag_report = last_check.map(|it| it.report);
        for service in config.here() {
            let stored = self.readable(ServiceStatus::read(&state, service, head.clone(), now));
            let Some(mut stored) = stored else { continue };
            if !config.acknowledges(Some(service), &Cause::StaysUnhealthy) {
                let concern = Concern::of_health(&stored.name);
                stored.unhealthy = open.iter().find(|it| it.concern == concern).cloned();
            }
            self.status.services.push(stored);
        }
        self.add(Kind::SharedTag, unmanaged::of_shared_tags(&self.status.services));
        self.add(Kind::Unmanaged, unmanaged::warnings(config, &state, &self.status));
        if self.status.live.is_none() {
            self.status.timer = runner::timer(config, &self.status.services, now);
            self.add(Kind::NotRunning, runner::stopped(config, &self.status));
        }
    }

    /// Notes it if something could not be `read`.
    fn readable<T>(&mut self, read: Result<T, Problem>) -> Option<T> {
        read.map_err(|problem| self.status.problems.push(problem)).ok()
    }

    /// Adds problems of one kind.
    pub fn add(&mut self, kind: Kind, found: impl IntoIterator<Item = ConditionWords>) {
        self.stored_problems.extend(found.into_iter().map(|words| (kind, words)));
    }

    /// Keeps only the named services, and what concerns them or the whole host. No name means all.
    pub fn select(&mut self, names: &[String]) {
        if !names.is_empty() {
            self.status.select(names);
            self.stored_problems
                .retain(|(_, it)| it.service.as_ref().is_none_or(|it| names.contains(it)));
        }
    }

    /// Adds a `poll` of the engine. The health of a service that it lacks stays unknown.
    pub fn see(&mut self, poll: Result<&EngineSight, &Problem>) {
        self.engine_error = poll.err().cloned();
        for index in 0..self.status.services.len() {
            let service = &mut self.status.services[index];
            service.answers.sight = poll.ok().and_then(|sight| sight.get(&service.name).cloned());
            service.end_jobs();
            if let Some(entries) = suspensions(&self.status.services[index], &self.status) {
                let left_down = &mut self.status.services[index].record.left_down;
                left_down.retain(|entry| entry.stopped_by.is_none());
                left_down.extend(entries);
            }
        }
    }

    /// Judges the facts.
    pub fn overview(self) -> Overview {
        let HostScan { config, status, stored_problems, engine_error } = self;
        let mut conditions = Conditions::of(&status, &stored_problems, engine_error.as_ref());
        conditions.silence(|it| config.acknowledges_key(it.service.as_deref(), &it.reason));
        Overview::new(status, conditions)
    }

    /// The same for somebody who may know only of the named services.
    pub fn overview_of_only(mut self, names: &BTreeSet<String>) -> Overview {
        self.status.select(&Vec::from_iter(names.iter().cloned()));
        let Overview { status, mut conditions } = self.overview();
        conditions.confine_to(names);
        Overview::new(status, conditions)
    }
}

impl Overview {
    fn new(mut status: HostStatus, conditions: Conditions) -> Overview {
        let words = |condition: &Condition| condition.words.clone();
        status.needs_human = conditions.needs_human().map(words).collect();
        status.warnings = conditions.with(Urgency::Warning).map(words).collect();
        Overview { status, conditions }
    }

    /// That of a host whose configuration cannot be read.
    pub fn of_errors(problems: Vec<Problem>, at: DateTime<Utc>) -> Overview {
        let status = HostStatus { problems, at, ..HostStatus::default() };
        Overview { conditions: Conditions::of(&status, &[], None), status }
    }
}

impl Deref for Overview {
    type Target = HostStatus;

    fn deref(&self) -> &HostStatus {
        &self.status
    }
}

fn bad_time_zone() -> Option<ConditionWords> {
    let message = format!("{}: times are in UTC", zone::check().err()?);
    Some(ConditionWords::new(None, "time_zone", message, "correct TZ or /etc/localtime"))
}

/// Describes the disks of the state directory and of the clone that are read-only or full, each once.
/// The status has to look by itself, since a run cannot record anything on such a disk.
fn unwritable_disks(config: &Config) -> Vec<ConditionWords> {
    let mut dirs = vec![
        (&config.state_dir, "no run can record anything, so this status may be out of date"),
        (&config.repo.dir, "no commit can be fetched"),
    ];
    dirs.retain(|(dir, _)| is_read_only(dir) || is_full(dir));
    dirs.dedup_by_key(|(dir, _)| dir.metadata().map(|meta| meta.dev()).ok());
    let mut parts = Vec::new();
    for (dir, consequence) in dirs {
        let (cause, condition, resolution) = if is_read_only(dir) {
            (Cause::DiskReadOnly, "read-only", MEND_DISK.to_owned())
        } else {
            (Cause::DiskFull, "full", free_space(dir))
        };
        let message = format!("the disk of {} is {condition}: {consequence}", dir.display());
        parts.push(ConditionWords::new(None, cause.key(), message, resolution));
    }
    parts
}

/// Describes the other disks that are short of space.
fn low_disks(config: &Config, state: &StateDir, open: &[OpenProblem]) -> Vec<ConditionWords> {
    let own = [&config.state_dir, &config.repo.dir].map(|folder| Concern::of_disk(folder));
    let mut found = Vec::new();
    for disk in events::disks(config, engine_folder::load(state).as_deref(), open) {
        let is_told = disk.is_full && own.contains(&disk.concern);
        let Some(low) = disk.shortage.filter(|_| !is_told) else { continue };
        let since = open.iter().find(|it| it.concern == disk.concern).map(|it| it.problem.since);
        found.push(ConditionWords {
            since,
            ..ConditionWords::new(None, &low.reason, low.message, low.resolution)
        });
    }
    found
}

/// Says that the services are judged against an older commit than the remote has.
fn download_warning(state: &StateDir) -> Option<ConditionWords> {
    ChildRecord::read(&state.running_download()).filter(ChildRecord::is_alive)?;
    let message = "a new commit is still being downloaded";
    Some(ConditionWords::new(
        None,
        Cause::Downloading.key(),
        message,
        "it is deployed when it has arrived",
    ))
}

/// Lists the receivers whose last notice was lost, and a heartbeat that fails.
fn delivery_warnings(config: &Config, open: &[OpenProblem]) -> Vec<ConditionWords> {
    let mut warnings = Vec::new();
    for OpenProblem { concern, problem, .. } in open {
        let is_heartbeat = Cause::from_key(&problem.reason) == Cause::Heartbeat;
        let advice = if matches!(concern, Concern::Receiver(index) if *index < config.notify.len())
        {
            "check that receiver; the next notice that reaches it ends this warning"
        } else if is_heartbeat && config.heartbeat.is_some() {
            "check heartbeat.url"
        } else {
            continue;
        };
        warnings.push(
            ConditionWords::new(None, &problem.reason, &problem.message, advice)
                .began(problem.since),
        );
    }
    warnings
}
