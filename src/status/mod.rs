//! The status document that `renew status --json` prints and the control socket serves. It is built
//! from stored state and the free space: no request, no lock, no write. Callers add a look at the engine.

mod answer_parts;
mod data;
pub mod leases;
mod left_down;
mod live;
pub mod metrics;
mod needs_human;
pub mod page;
mod pushed;
mod releases;
mod runner;
mod self_update;
mod service;
mod stray_copies;
pub(crate) mod summary;
pub mod time;
mod unmanaged;
mod warnings;

use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde::Serialize;

use crate::answers::{CommitAnswer, EngineSight, Scope};
use crate::config::{Config, risks};
use crate::events::{self, Concern, OpenProblem};
use crate::problem::{Cause, MEND_DISK, Problem, free_space};
use crate::state::head::Head;
use crate::state::history::ProblemSince;
use crate::state::last_run::LastRun;
use crate::state::slot_dir::SlotDir;
use crate::state::{SavedWorkEntry, StateDir, known_services, local_work, pass_problems, skipped};
use crate::sys::child_record::ChildRecord;
use crate::sys::fs::is_full;
use crate::sys::mount_table::is_read_only;
use crate::sys::{marks, zone};

pub(crate) use answer_parts::{AnswersPart, HeadPart};
pub(crate) use data::DataPart;
pub use live::{Live, LiveComponent, LiveConfig, LiveEnd, LiveRun, LiveService, LiveWorkers};
pub use needs_human::Attention;
pub use pushed::PushStatus;
pub use releases::{KeptImage, KeptRelease};
pub use self_update::UpdateStatus;
pub use service::{ImagePart, PausePart, ServicePart, ServiceStatus};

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
    /// The lease slots that this host holds or may hold.
    pub leases: Vec<leases::SlotStatus>,
    /// The push that is the target in place of the branch.
    pub pushed: Option<PushStatus>,
    /// The versions of renew beside its package, if self-update was ever used.
    pub self_update: Option<UpdateStatus>,
    /// Failures to read the state.
    pub problems: Vec<Problem>,
    /// The status of the daemon, if one runs.
    pub live: Option<Live>,
    /// The timer or cron job that runs `renew sync`. Not looked for while a daemon runs.
    pub timer: Option<String>,
    /// Time of the boot of this host. Earlier runs are known only by their changes.
    pub booted_at: DateTime<Utc>,
    /// Time at which the state was read.
    pub at: DateTime<Utc>,
}

/// The JSON form of the status.
#[derive(Debug, Serialize)]
pub struct Document<'s> {
    /// The running daemon's own report; `None` without a daemon.
    daemon: Option<&'s Live>,
    /// The timer or cron job that runs `renew sync`; `None` if there is none, or a daemon runs.
    timer: Option<&'s str>,
    /// The last run of any service since the boot.
    last_run: Option<LastRun>,
    /// The newest commit that a run has seen: the head of the branch, or a push.
    head: Option<HeadPart>,
    /// Whether it runs and works, as [`renew wait`](monitoring.md#wait-for-a-commit) says: `success`, `pending`
    /// or `failure`.
    result: &'static str,
    /// One entry for each service of this host, or for those that were named.
    services: Vec<ServicePart<'s>>,
    /// What somebody should look at.
    needs_human: &'s [Attention],
    /// What can wait, such as `service_removed`, `new_stack`, `orphan`, `volume_differs`, `network_differs`, and the risks
    /// `exposes_repository`, `remote_unprotected` and `env_file_open`. Mounts are those that the last run saw.
    warnings: &'s [Attention],
    /// The [local work](rules/drift.md#local-work-and-untracked-files) that syncs have saved, the oldest
    /// first.
    put_aside: &'s [SavedWorkEntry],
    /// The [lease slots](rules/fleet.md#lease-failures) of this host.
    leases: &'s [leases::SlotStatus],
    /// The [push](rules/fleet.md#a-push-and-the-branch) that is the target, if one is.
    pushed: Option<&'s PushStatus>,
    /// The state of [self-update](self-update.md); `None` if it was never used.
    self_update: Option<&'s UpdateStatus>,
    /// Why the configuration or some state cannot be read. The exit code is 1 then.
    errors: Vec<ProblemSince>,
}

impl HostStatus {
    /// Reads the stored status of the services of `config`, and adds the daemon's `live` status.
    pub fn read(config: &Config, now: DateTime<Utc>, live: Option<Live>) -> HostStatus {
        let mut status =
            HostStatus { at: now, booted_at: marks::booted_at(now), ..HostStatus::default() };
        if let Err(bad) = zone::check() {
            let message = format!("{bad}: times are in UTC");
            let resolution = "correct TZ or /etc/localtime";
            status.needs_human.push(Attention::new(None, "time_zone", message, resolution));
        }
        status.needs_human.extend(live.iter().flat_map(needs_human::of_daemon));
        status.needs_human.extend(unwritable_disks(config));
        status.live = live;
        status.warnings.extend(risks::list(config).into_iter().map(|(_, risk)| risk.into()));
        let state = StateDir::at(&config.state_dir);
        if let Err(problem) = state.check() {
            status.problems.push(problem);
            return status;
        }
        status.warnings.extend(delivery_warnings(config, &state));
        status.warnings.extend(download_warning(&state));
        match pass_problems::load(&state) {
            Ok(stored) => status.add_stored(None, stored),
            Err(problem) => status.problems.push(problem),
        }
        match PushStatus::read(config, &state) {
            Ok(pushed) => status.pushed = pushed,
            Err(problem) => status.problems.push(problem),
        }
        status.add_self_update(&SlotDir::at(&config.state_dir));
        status.put_aside =
            local_work::load(&state).into_iter().filter(SavedWorkEntry::exists).collect();
        for (slot, attention) in leases::read(&state) {
            let list =
                if slot.needs_human { &mut status.needs_human } else { &mut status.warnings };
            list.push(attention);
            status.leases.push(slot);
        }
        let former = known_services::former_with_heirs(
            &state,
            &config.path,
            &config.identifying_files(),
            &config.heirs(),
        );
        for name in &former.removed {
            if let Ok(record) = state.record(name) {
                status.needs_human.extend(needs_human::of_removed(name, &record));
            }
        }
        let state = state.under_former_names(&former.renamed);
        status.add_services(config, &state);
        status.warnings.extend(warnings::of_shared_tags(&status.services));
        status.add_unmanaged(config, &state);
        if status.live.is_none() {
            status.add_runner(config);
        }
        status.warnings.retain(|it| !config.acknowledges_key(it.service.as_deref(), &it.reason));
        status.withhold_remedies();
        status
    }

    fn add_services(&mut self, config: &Config, state: &StateDir) {
        let (head, now) = (Head::load(state, &config.path).map(Arc::new), self.at);
        for service in config.here() {
            let name = service.name.as_str();
            let overdue = skipped::overdue(state, name, service.longest_wait(), now);
            self.add_stored(Some(name), overdue);
            match ServiceStatus::read(state, service, head.clone(), now) {
                Ok(stored) => {
                    self.needs_human.extend(needs_human::of_service(&stored, now));
                    self.warnings.extend(warnings::of_stacks(&stored));
                    let seen = stored.last_run.map(|run| run.at).or(stored.since());
                    self.add_left_down(name, &stored.record.left_down, seen.unwrap_or(now));
                    self.services.push(stored);
                }
                Err(problem) => self.problems.push(problem),
            }
        }
    }

    /// The advice of an earlier run may be just what the present one is doing, or get in its way.
    fn withhold_remedies(&mut self) {
        for service in self.services.iter().filter(|it| it.answers.is_deploying()) {
            let parts = self.needs_human.iter_mut().chain(&mut self.warnings);
            for part in parts.filter(|part| part.service.as_ref() == Some(&service.name)) {
                part.resolution =
                    format!("a run is at work; `renew wait {}` follows it", service.name);
            }
        }
    }

    /// Adds what the engine shows. The health of a service that the `sight` lacks stays unknown.
    pub(crate) fn add_health(&mut self, sight: &EngineSight) {
        for ServiceStatus { name, answers, .. } in &mut self.services {
            answers.sight = sight.get(name).cloned();
            if !answers.is_deploying() {
                self.warnings.extend(warnings::of_leftovers(answers));
            }
            let parts = self.needs_human.iter_mut().filter(|it| it.service.as_ref() == Some(name));
            parts.filter(|_| answers.health().is_bad()).for_each(|part| part.meanwhile = None);
        }
    }

    /// The newest commit that a run has seen.
    pub(crate) fn head(&self) -> Option<&Head> {
        self.services.first()?.answers.head.as_deref()
    }

    /// Describes it without secrets, which the pass did not know when it noted the commit.
    pub(crate) fn head_part(&self) -> Option<HeadPart> {
        let Head { commit, subject, author, at, .. } = self.head()?;
        let [subject, author] = [subject, author].map(|text| {
            self.services.iter().fold(text.clone(), |text, it| it.record.hide_secrets(&text))
        });
        Some(HeadPart {
            url: self.page_of(commit),
            commit: commit.clone(),
            subject,
            author,
            at: *at,
        })
    }

    /// The page of a commit at the forge.
    pub(crate) fn page_of(&self, commit: &str) -> Option<String> {
        let is_pushed = self.pushed.as_ref().is_some_and(|push| push.commit == commit);
        let pages = self.head()?.commit_pages.as_ref().filter(|_| !is_pushed)?;
        Some(format!("{pages}{commit}"))
    }

    /// Says whether the newest commit runs and works.
    pub(crate) fn answer(&self) -> CommitAnswer {
        self.answer_for(self.head())
    }

    /// The same for a caller that knows the `head` also on a host without services.
    pub(crate) fn answer_for(&self, head: Option<&Head>) -> CommitAnswer {
        let is_selection = self.services.iter().any(|service| service.is_named);
        let services = Vec::from_iter(self.services.iter().map(|service| &service.answers));
        CommitAnswer::of(head, &services, if is_selection { Scope::Named } else { Scope::Host })
    }

    /// Looks for a timer, and reports the services whose runs have stopped.
    fn add_runner(&mut self, config: &Config) {
        self.timer = runner::timer(config, &self.services, self.at);
        let (mut names, mut latest) = (Vec::new(), None);
        for stored in &self.services {
            let Some(service) = config.service(&stored.name) else { continue };
            let since = runner::overdue_since(service, stored, self.booted_at, self.at);
            names.extend(since.map(|_| stored.name.as_str()));
            latest = latest.max(since);
        }
        let Some(since) = latest else { return };
        let all = names.len() == self.services.len();
        let names = if all { "the services of this host".to_owned() } else { names.join(", ") };
        // Nobody has looked for a long time, so nothing is known to run.
        self.needs_human.iter_mut().for_each(|part| part.meanwhile = None);
        self.needs_human.insert(0, runner::stopped(self.timer.as_deref(), &names, since));
    }

    /// Keeps only the named services, and the conditions that concern them or the whole host.
    pub fn select(&mut self, names: &[String]) {
        self.services.retain(|service| names.contains(&service.name));
        self.services.iter_mut().for_each(|service| service.is_named = true);
        self.leases.retain(|slot| names.contains(&slot.service));
        for parts in [&mut self.needs_human, &mut self.warnings] {
            parts.retain(|part| part.service.as_ref().is_none_or(|name| names.contains(name)));
        }
    }

    /// The last run of any service since the boot.
    pub fn last_run(&self) -> Option<LastRun> {
        self.services.iter().filter_map(|service| service.last_run).max_by_key(|run| run.at)
    }

    fn add_self_update(&mut self, dir: &SlotDir) {
        if !dir.path.exists() {
            return;
        }
        match UpdateStatus::read(dir) {
            Ok((status, conditions)) => {
                self.self_update = Some(status);
                self.needs_human.extend(conditions);
            }
            Err(problem) => self.problems.push(problem),
        }
    }

    fn add_stored(&mut self, name: Option<&str>, stored: impl IntoIterator<Item = ProblemSince>) {
        let conditions = stored.into_iter().map(|error| Attention::from_stored(name, error));
        self.needs_human.extend(conditions);
    }

    /// Finds the daemon's status of a service.
    pub fn live_of(&self, name: &str) -> Option<&LiveService> {
        self.live.as_ref()?.services.iter().find(|live| live.name == name)
    }

    /// Returns the next tick of a service. Only a daemon follows the schedule.
    pub fn next_of(&self, stored: &ServiceStatus) -> Option<DateTime<Utc>> {
        self.live_of(&stored.name)?.next
    }

    /// Returns the JSON form.
    pub fn document(&self) -> Document<'_> {
        let services = self.services.iter().map(|stored| stored.part(self.next_of(stored)));
        Document {
            daemon: self.live.as_ref(),
            timer: self.timer.as_deref(),
            last_run: self.last_run(),
            head: self.head_part(),
            result: self.answer().result.name(),
            services: services.collect(),
            needs_human: &self.needs_human,
            warnings: &self.warnings,
            put_aside: &self.put_aside,
            leases: &self.leases,
            pushed: self.pushed.as_ref(),
            self_update: self.self_update.as_ref(),
            errors: self.problems.iter().map(|error| ProblemSince::new(error, self.at)).collect(),
        }
    }
}

/// Describes the disks of the state directory and of the clone that are read-only or full, each once.
/// The status has to look by itself, since a run cannot record anything on such a disk.
fn unwritable_disks(config: &Config) -> Vec<Attention> {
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
        parts.push(Attention::new(None, cause.key(), message, resolution));
    }
    parts
}

/// Says that the services are judged against an older commit than the remote has.
fn download_warning(state: &StateDir) -> Option<Attention> {
    ChildRecord::read(&state.running_download()).filter(ChildRecord::is_alive)?;
    let message = "a new commit is still being downloaded";
    Some(Attention::new(
        None,
        Cause::Downloading.key(),
        message,
        "it is deployed when it has arrived",
    ))
}

/// Lists the receivers whose last notice was lost, and a heartbeat that fails.
fn delivery_warnings(config: &Config, state: &StateDir) -> Vec<Attention> {
    let mut warnings = Vec::new();
    for OpenProblem { concern, problem, .. } in events::open_problems(state) {
        let is_heartbeat = Cause::from_key(&problem.reason) == Cause::Heartbeat;
        let advice = if matches!(concern, Concern::Receiver(index) if index < config.notify.len()) {
            "check that receiver; the next notice that reaches it ends this warning"
        } else if is_heartbeat && config.heartbeat.is_some() {
            "check heartbeat.url"
        } else {
            continue;
        };
        let warning = Attention::new(None, &problem.reason, problem.message, advice);
        warnings.push(Attention { since: Some(problem.since), ..warning });
    }
    warnings
}
