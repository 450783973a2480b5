//! The results of a pass, as values: a `Report` with one `ServiceReport` for each service. Prints
//! nothing itself.
//!
//! Runs and plans fill these in. The command line prints them, the history explains changes from
//! them, and notifications take the open problem of a service from `ServiceReport::lasting`. Any
//! text may quote a secret, so `ServiceReport::without_secrets` masks a report for these uses.

mod lasting;

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
pub use renew_core::decide::outcome::{Gate, Outcome};

use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::secrets::hide;
use renew_clients::connections::{Clients, LookupFailure};
use renew_clients::lease::SlotForecast;
use renew_core::decide::plan::{Action, Gist, ImagePair, ServiceKey};
use renew_core::events::{Aside, Findings};
use renew_core::state::history::ContainerEvidence;
use renew_core::state::record::consent::ConsentRequest;

/// Log target of the lines that announce a step, as `service: step name (reason)`. The log on a
/// terminal leaves the reason out, because the final table shows it.
pub const STEP_LOG: &str = "renew_reconcile::apply::step";

/// Log target of the lines that show how far a pass has come. Only a terminal gets them.
pub const PROGRESS_LOG: &str = "renew_reconcile::pass::progress";

/// The outcome of one pass over services.
#[derive(Debug, Default)]
pub struct Report {
    /// The commit that was checked out before the pass, and the target.
    pub commit: Option<Commits>,
    /// One entry per service, in the order of the configuration.
    pub services: Vec<ServiceReport>,
    /// Problems of the whole pass: git, engine, state.
    pub problems: Vec<Problem>,
    /// Notes for the user about the whole pass.
    pub notes: Vec<String>,
    /// The upper bound of the planned downloads, if all registries reported sizes.
    pub pull_bytes: Option<u64>,
    /// Bytes free on the disk of docker's images.
    pub free_bytes: Option<u64>,
}

/// The commits that a pass moves between.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commits {
    /// Object id of the commit that was checked out.
    pub current: String,
    /// Object id of the target.
    pub target: String,
}

/// The result of one service in a pass.
#[derive(Debug, Default)]
pub struct ServiceReport {
    /// Its name in the configuration.
    pub name: String,
    /// The result; `None` in a plan.
    pub result: Option<Outcome>,
    /// Whether enough peers were healthy to let this host stop containers.
    pub gate: Gate,
    /// The first thing that went wrong.
    pub error: Option<Problem>,
    /// The action planned for each compose service.
    pub actions: Vec<Action>,
    /// Notes for the user that are not failures.
    pub notes: Vec<String>,
    /// The notes that are warnings, with their causes and resolutions.
    pub warnings: Vec<Problem>,
    /// In a plan, the obstacles of the compose services that are blocked.
    pub obstacles: Vec<Problem>,
    /// The state before the run.
    pub baseline: Baseline,
    /// Actions that were carried out or tried.
    pub tried: Vec<Action>,
    /// Actions whose image this run has failed to build.
    pub failed_builds: Vec<Action>,
    /// Changed compose services that have not passed verification and stay in place, with the
    /// explanation.
    pub undecided: BTreeMap<ServiceKey, String>,
    /// Compose services whose image a person has to build, although their action has another
    /// reason.
    pub unbuilt: BTreeMap<ServiceKey, String>,
    /// Compose services whose change waits, although their action has another reason.
    pub still_deferred: BTreeMap<ServiceKey, String>,
    /// For each change that was meant to start its new containers first, whether it does.
    pub orders: BTreeMap<ServiceKey, Order>,
    /// The downtime of each compose service, where the run has seen it.
    pub outages: BTreeMap<ServiceKey, Outage>,
    /// A description of each piece of data that a restore has set aside.
    pub set_aside: Vec<String>,
    /// The last output of containers that failed.
    pub evidence: Vec<ContainerEvidence>,
    /// Findings that need no action; `None` if the run ended before it observed.
    pub remarks: Option<Remarks>,
    /// `None` if the run ended before it observed, which does not mean that all is well.
    pub condition: Option<Condition>,
    /// The changes that wait for a person; `None` if the run ended before it observed.
    pub wait_report: Option<WaitReport>,
    /// In the plan of a push, the state of the lease.
    pub lease: Option<SlotForecast>,
}

/// The time without a running container that a run has caused or ended.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outage {
    /// `None` while the old container still runs.
    pub down_since: Option<DateTime<Utc>>,
    pub old_started_at: Option<DateTime<Utc>>,
    /// A later start, as by a rollback, does not change this.
    pub up_again_at: Option<DateTime<Utc>>,
}

/// The order of a change under `update_order: "start_first"`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Order {
    /// The old containers serve until the new ones are verified.
    StartFirst,
    /// They stop first, for this reason.
    StopFirst(String),
}

impl Order {
    pub fn stop_first_reason(&self) -> Option<&str> {
        match self {
            Order::StartFirst => None,
            Order::StopFirst(why) => Some(why),
        }
    }

    fn without_secrets(&self) -> Order {
        self.stop_first_reason().map_or(Order::StartFirst, |why| Order::StopFirst(hide(why)))
    }
}

/// The state before a run, from which the history explains its changes.
#[derive(Debug, Default)]
pub struct Baseline {
    /// The commit of the previous release; empty if there is none.
    pub from: String,
    /// The commit that the run was to deploy; empty if the run failed before it filled this in.
    pub commit: String,
    /// Paths of the repository that the service uses.
    pub used: BTreeSet<String>,
    /// Files that compose read and git does not have.
    pub untracked: Vec<String>,
    /// The `untracked` files, and the env file, that were written after the previous release.
    pub edited: Vec<String>,
    /// The image references that were declared before, by compose project and service.
    pub images: BTreeMap<ServiceKey, String>,
    /// Compose services of which more containers are declared than before, or that a restore has
    /// undone.
    pub grown: BTreeSet<ServiceKey>,
    /// The compose services that may still have the container of a change that failed at another
    /// commit, each with the id of that image.
    pub left_by_failure: BTreeMap<ServiceKey, String>,
    /// The image references; empty unless the run carries out a rollback by hand.
    pub images_before_rollback: BTreeMap<ServiceKey, String>,
    /// The compose services that run a version which somebody has started by hand, each with the
    /// image reference of that version.
    pub changed_by_hand: BTreeMap<ServiceKey, String>,
    /// The references whose local image is the one that the registry has now.
    pub same_as_registry: BTreeSet<String>,
}

/// Findings of a run that lead to no action.
#[derive(Debug, Default)]
pub struct Remarks {
    /// Images whose registries could not be asked, and why.
    pub unasked: Vec<(String, LookupFailure)>,
    /// Compose services that run although their profile is off.
    pub inactive: BTreeSet<ServiceKey>,
    /// A warning for each compose service and directory of renew that it mounts.
    pub exposures: Vec<String>,
}

/// How the containers and sites of a service do at the end of a run.
#[derive(Debug, Default)]
pub struct Condition {
    /// The compose services that fail, also those that the error does not name.
    pub failures: Findings,
    /// True if the engine calls a container of the service unhealthy, and its check is not waived.
    pub has_unhealthy: bool,
    /// True if a person has stopped a container of the service, or taken it down.
    pub has_stops: bool,
    pub lost_sites: LostSites,
    /// The last time at which a lost site of the service has answered again.
    pub site_recovered_at: Option<DateTime<Utc>>,
}

/// Whether a run leaves its service with a lost site.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum LostSites {
    #[default]
    None,
    Present,
    /// The last one has not answered, but is no longer named or checked.
    Dropped,
}

impl Remarks {
    fn without_secrets(self) -> Remarks {
        let Remarks { unasked, inactive, exposures } = self;
        let unasked = unasked.into_iter().map(|(image, failure)| {
            let LookupFailure { why, resolution, kind } = failure;
            (hide(&image), LookupFailure { why: hide(&why), resolution, kind })
        });
        let exposures = exposures.iter().map(|warning| hide(warning)).collect();
        Remarks { unasked: unasked.collect(), inactive, exposures }
    }
}

impl Condition {
    fn without_secrets(self) -> Condition {
        let Condition { failures, has_unhealthy, has_stops, lost_sites, site_recovered_at } = self;
        let failures = failures.without_secrets();
        Condition { failures, has_unhealthy, has_stops, lost_sites, site_recovered_at }
    }
}

/// What a run reports about the changes that wait for a person. It is free of secrets.
#[derive(Debug, Default)]
pub struct WaitReport {
    /// The ID of the change that waits for approval.
    pub approval_id: Option<String>,
    /// The request to accept refused changes.
    pub consent_request: Option<ConsentRequest>,
    /// The history's note on the commit whose consent the run has used.
    pub acceptance_note: Option<String>,
    /// What has happened to a wait that goes on.
    pub news: Vec<Aside>,
}

impl WaitReport {
    /// The lines to print below the table of actions. News that another event also gives is left
    /// out.
    pub fn notes(&self, service: &str, actions: &[Action]) -> impl Iterator<Item = String> {
        let news = self.news.iter().filter(|it| it.told_by.is_none()).map(|it| it.message.clone());
        news.chain(self.consent_request.as_ref().map(|it| it.advice_below(service, actions)))
    }
}

impl ServiceReport {
    /// An empty report.
    pub fn new(name: &str) -> ServiceReport {
        ServiceReport { name: name.to_owned(), ..ServiceReport::default() }
    }

    /// Adds a warning, and its message as a note.
    pub fn warn(&mut self, warning: Problem) {
        self.notes.push(warning.message.clone());
        self.warnings.push(warning);
    }

    /// A report of a run that could not begin.
    pub fn stopped(name: &str, problem: Problem) -> ServiceReport {
        let result = match problem.trouble {
            Trouble::Busy => Outcome::Skipped,
            Trouble::Refused | Trouble::Pending => Outcome::Refused,
            Trouble::Setup | Trouble::Engine | Trouble::Interrupted => Outcome::Failed,
        };
        ServiceReport { result: Some(result), error: Some(problem), ..ServiceReport::new(name) }
    }

    /// Returns true if the run has left its work to the helper, to a rollback or to a newer commit.
    pub fn has_delegated_work(&self) -> bool {
        let causes = [Cause::HelperAtWork, Cause::WaitEnded];
        self.error.as_ref().is_some_and(|error| causes.contains(&error.cause))
    }

    /// Returns true if the only error of the run is that other hosts have their turn.
    pub fn awaits_other_hosts(&self) -> bool {
        self.error.as_ref().is_some_and(|error| error.trouble == Trouble::Pending)
    }

    /// Returns true if there is news about a change that still waits for a person.
    pub fn has_wait_news(&self) -> bool {
        self.wait_report.as_ref().is_some_and(|it| !it.news.is_empty())
    }

    pub fn lost_sites(&self) -> LostSites {
        self.condition.as_ref().map_or(LostSites::None, |condition| condition.lost_sites)
    }

    /// Merges this report with that of a `later` run in the same pass, which has only checked the
    /// sites of the service again.
    pub fn with_follow_up(self, later: ServiceReport) -> ServiceReport {
        let result = match (self.result, later.result) {
            (_, Some(Outcome::Skipped)) => return self,
            _ if self.tried.is_empty() || !later.tried.is_empty() => return later,
            (Some(Outcome::RolledBack), Some(Outcome::Quarantined)) => return self,
            (_, Some(Outcome::Ok)) => Some(Outcome::Changed),
            (_, result) => result,
        };
        let ServiceReport { error, remarks, condition, wait_report, .. } = later;
        ServiceReport { result, error, remarks, condition, wait_report, ..self }
    }

    /// The ID of the change that waits for approval.
    pub fn approval_id(&self) -> Option<&str> {
        self.wait_report.as_ref()?.approval_id.as_deref()
    }

    /// The warning that `docker compose up` by hand would start a version which waits.
    pub fn starts_by_hand_warning(&self) -> Option<&Problem> {
        self.warnings.iter().find(|warning| warning.cause == Cause::StartsByHand)
    }

    /// The images whose tags could not be checked, with the reasons.
    pub fn unchecked_images(&self) -> &[(String, LookupFailure)] {
        self.remarks.as_ref().map_or(&[], |remarks| &remarks.unasked)
    }

    /// Hides secrets, so that the report can be stored, printed and logged. Every field is named,
    /// so that a new one does not compile until its secrets have been considered.
    #[must_use]
    pub fn without_secrets(self) -> ServiceReport {
        // Paths stay as they are, because they are passed to git. The secrets in `evidence` were
        // hidden already, before its lines were cut.
        let Baseline {
            from,
            commit,
            used,
            untracked,
            edited,
            images,
            grown,
            left_by_failure,
            images_before_rollback,
            changed_by_hand,
            same_as_registry,
        } = self.baseline;
        let [images, images_before_rollback, changed_by_hand] =
            [images, images_before_rollback, changed_by_hand]
                .map(|all| all.into_iter().map(|(key, image)| (key, hide(&image))).into_map());
        let remarks = self.remarks.map(Remarks::without_secrets);
        ServiceReport {
            name: self.name,
            result: self.result,
            gate: self.gate,
            error: self.error.map(Problem::without_secrets),
            actions: self.actions.into_iter().map(action_without_secrets).collect(),
            notes: self.notes.iter().map(|note| hide(note)).collect(),
            warnings: self.warnings.into_iter().map(Problem::without_secrets).collect(),
            obstacles: self.obstacles.into_iter().map(Problem::without_secrets).collect(),
            baseline: Baseline {
                images_before_rollback,
                changed_by_hand,
                same_as_registry: same_as_registry.iter().map(|image| hide(image)).collect(),
                from,
                commit,
                used,
                untracked,
                edited,
                images,
                grown,
                left_by_failure,
            },
            tried: self.tried.into_iter().map(action_without_secrets).collect(),
            failed_builds: self.failed_builds.into_iter().map(action_without_secrets).collect(),
            undecided: hide_values(self.undecided),
            unbuilt: hide_values(self.unbuilt),
            still_deferred: hide_values(self.still_deferred),
            orders: self.orders.into_iter().map(|(key, it)| (key, it.without_secrets())).into_map(),
            set_aside: self.set_aside.iter().map(|line| hide(line)).collect(),
            evidence: self.evidence,
            outages: self.outages,
            lease: self.lease,
            condition: self.condition.map(Condition::without_secrets),
            wait_report: self.wait_report,
            remarks,
        }
    }

    /// Returns true if the result and the actions do not say enough without the notes.
    pub fn needs_notes(&self) -> bool {
        // These warnings say that the stack does not get what its files seem to give it, such as a
        // secret that is still encrypted. They count only if the run has tried a change.
        let is_about_ignored_input = |it: &Problem| {
            matches!(
                it.cause,
                Cause::EncryptedFile | Cause::UnresolvedReference | Cause::KeyIgnored
            )
        };
        matches!(self.result, Some(Outcome::Paused | Outcome::Unverified | Outcome::Failed))
            || self.tried.iter().any(|action| action.gist == Gist::StartedByHand)
            || self.starts_by_hand_warning().is_some()
            || self
                .wait_report
                .as_ref()
                .is_some_and(|it| it.notes(&self.name, &self.actions).next().is_some())
            || self.warnings.iter().any(|it| it.cause == Cause::NotConnected)
            || !self.tried.is_empty() && self.warnings.iter().any(is_about_ignored_input)
    }
}

fn hide_values(texts: BTreeMap<ServiceKey, String>) -> BTreeMap<ServiceKey, String> {
    texts.into_iter().map(|(key, text)| (key, hide(&text))).into_map()
}

/// Hides the secrets in an action. Names stay: anybody with access to docker can see them.
fn action_without_secrets(action: Action) -> Action {
    let Action { project, compose_service, step, pull, reason, detail, gist, image, containers } =
        action;
    let ImagePair { running, declared, builder, versions } = image;
    let image =
        ImagePair { running, declared: declared.map(|image| hide(&image)), builder, versions };
    let detail = hide(&detail);
    let gist = match gist {
        Gist::Disconnected(names) => Gist::Disconnected(names.iter().map(|it| hide(it)).collect()),
        Gist::Redefined(keys) => Gist::Redefined(hide(&keys)),
        other => other,
    };
    Action { project, compose_service, step, pull, reason, detail, gist, image, containers }
}

impl Report {
    /// Fills in the download size of `images` and the free space, for a plan. The size stays
    /// unknown if a registry does not report it.
    pub fn measure(&mut self, clients: &Clients<'_>, images: &BTreeSet<String>) {
        self.pull_bytes = images.iter().map(|image| clients.pull_size(image)).sum();
        self.free_bytes = clients
            .info()
            .and_then(|info| renew_base::sys::disk::fs::free_bytes(&info.image_folder()).ok());
    }

    /// The kinds of trouble of all problems and refusals in the report.
    pub fn troubles(&self) -> Vec<Trouble> {
        let errors = self.services.iter().filter_map(|service| service.error.as_ref());
        let troubles = self.problems.iter().chain(errors).map(|problem| problem.trouble);
        let error_free = self.services.iter().filter(|service| service.error.is_none());
        let refused = error_free.filter(|service| service.result == Some(Outcome::Refused));
        troubles.chain(refused.map(|_| Trouble::Refused)).collect()
    }
}
