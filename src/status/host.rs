//! The status of the host, and its JSON form.

use chrono::{DateTime, Utc};
use serde::Serialize;

use super::answer_parts::HeadPart;
use super::condition_words::ConditionWords;
use super::leases;
use super::live::{Live, LiveService};
use super::pushed::PushStatus;
use super::self_update::UpdateStatus;
use super::service::{ServicePart, ServiceStatus};
use renew_base::problem::Problem;
use renew_core::answers::{CommitAnswer, Scope};
use renew_core::state::SavedWorkEntry;
use renew_core::state::history::ProblemSince;
use renew_core::state::outdated::{CountedReport, TagReport};
use renew_core::state::repository::head::Head;
use renew_core::state::runs::last_run::LastRun;

/// The status of this host.
#[derive(Debug, Default)]
pub struct HostStatus {
    /// The services of this host, in the order of the configuration.
    pub services: Vec<ServiceStatus>,
    /// Conditions that need an operator.
    pub needs_human: Vec<ConditionWords>,
    /// Settings that work, but put the host at risk.
    pub warnings: Vec<ConditionWords>,
    /// Saved local work, oldest first.
    pub put_aside: Vec<SavedWorkEntry>,
    /// The lease slots that this host holds or may hold.
    pub leases: Vec<leases::SlotStatus>,
    /// The push that is the target in place of the branch.
    pub pushed: Option<PushStatus>,
    /// The versions of renew beside its package, if self-update was ever used.
    pub self_update: Option<UpdateStatus>,
    /// The last check for newer tags, if the configuration asks for such checks.
    pub tag_report: Option<TagReport>,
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
    needs_human: &'s [ConditionWords],
    /// What can wait, such as `service_removed`, `new_stack`, `orphan`, `volume_differs`, `network_differs`, and the risks
    /// `exposes_repository`, `remote_unprotected` and `env_file_open`. Mounts are those that the last run saw.
    warnings: &'s [ConditionWords],
    /// The [local work](rules/drift.md#local-work-and-untracked-files) that syncs have saved, the oldest
    /// first.
    put_aside: &'s [SavedWorkEntry],
    /// The [lease slots](rules/fleet.md#lease-failures) of this host.
    leases: &'s [leases::SlotStatus],
    /// The [push](rules/fleet.md#a-push-and-the-branch) that is the target, if one is.
    pushed: Option<&'s PushStatus>,
    /// The state of [self-update](self-update.md); `None` if it was never used.
    self_update: Option<&'s UpdateStatus>,
    /// The daemon's last check for [newer tags](updates.md#find-newer-tags); `None` without one.
    outdated: Option<CountedReport>,
    /// Why the configuration or some state cannot be read. The exit code is 1 then.
    errors: Vec<ProblemSince>,
}

impl HostStatus {
    /// The newest commit that a run has seen.
    pub fn head(&self) -> Option<&Head> {
        self.services.first()?.answers.head.as_deref()
    }

    /// Describes it without secrets, which the pass did not know when it noted the commit.
    pub fn head_part(&self) -> Option<HeadPart> {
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

    /// The last check for newer tags, as far as it is about these services and still true.
    pub fn outdated(&self) -> Option<CountedReport> {
        let mut report = self.tag_report.clone().filter(|_| !self.services.is_empty())?;
        report.images.retain_mut(|entry| {
            let Some(service) = self.services.iter().find(|it| it.name == entry.service) else {
                return false;
            };
            entry.forget_deployed(&service.record);
            entry.note_failures(&service.record);
            true
        });
        Some(report.counted())
    }

    /// The page of a commit at the forge.
    pub fn page_of(&self, commit: &str) -> Option<String> {
        let is_pushed = self.pushed.as_ref().is_some_and(|push| push.commit == commit);
        let pages = self.head()?.commit_pages.as_ref().filter(|_| !is_pushed)?;
        Some(format!("{pages}{commit}"))
    }

    /// Says whether the newest commit runs and works.
    pub fn answer(&self) -> CommitAnswer {
        self.answer_for(self.head())
    }

    /// The same for a caller that knows the `head` also on a host without services.
    pub fn answer_for(&self, head: Option<&Head>) -> CommitAnswer {
        let is_selection = self.services.iter().any(|service| service.is_named);
        let services = Vec::from_iter(self.services.iter().map(|service| &service.answers));
        CommitAnswer::of(head, &services, if is_selection { Scope::Named } else { Scope::Host })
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
            outdated: self.outdated(),
            errors: self.problems.iter().map(|error| ProblemSince::new(error, self.at)).collect(),
        }
    }
}
