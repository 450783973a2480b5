//! What a run has done so far, and the verdicts (the results of verification) on it. The steps fill
//! `Applied` as they go. The decision about a rollback, the new record and the report are made from
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use chrono::{DateTime, Utc};

use crate::observe::Observation;
use crate::observe::engine_outage::OutageWatch;
use crate::preflight::Blocked;
use crate::snapshots::live_copy::LiveCopy;
use crate::verify::subject::InitialState;
use crate::verify::{Verdict, Verdicts};
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_clients::docker::engine::{Container, ContainerId, State};
use renew_clients::lease::SlotForecast;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, ServiceKey, Step};
use renew_core::decide::settings::Block;
use renew_core::decide::sites::Locks;
use renew_core::decide::snapshots::DataTies;
use renew_core::decide::snapshots::writers::Stays;
use renew_core::state::Record;
use renew_core::state::history::ContainerEvidence;
use renew_core::state::record::consent::ConsentRequest;
use renew_core::state::sites::Heard;
use renew_stacks::source::unmoved::Unmoved;

/// What became of the planned actions of a run. The *release* is the deployed and verified version
/// of the service, and a *change* is an action that deploys another version.
#[derive(Default)]
pub struct Applied {
    /// The commit of the release before the run; empty before the first.
    pub previous_commit: String,
    /// The settings from the `x-renew` blocks of the compose files, as the previous run had them.
    pub earlier_settings: Vec<Block>,
    /// The changes that the previous run has refused, with the ID that a commit has to list in
    /// order to accept them.
    pub earlier_request: Option<ConsentRequest>,
    /// Containers that were running before the run changed anything.
    pub ran_before: BTreeSet<ContainerId>,
    /// Actions that were carried out or tried.
    pub tried: Vec<Action>,
    /// The changes that somebody has made by hand, and that this run judges.
    pub by_hand: Vec<Action>,
    /// The changes that an earlier run has made without reaching a verdict, and that this run
    /// judges.
    pub resumed: Vec<Action>,
    /// Actions that were left for a later run, because something failed or is undecided.
    pub postponed: Vec<Action>,
    /// The compose services that a check has kept from changing, directly or by way of another
    /// compose service or a file.
    pub blocked: Blocked,
    /// True if `pre_script` ran and did not object. Then `clean_script` runs in any case.
    pub script_agreed: bool,
    /// The containers that stopped ahead of the actions, in the order of their stops.
    pub stopped_early: Vec<Container>,
    /// The compose services that had to stop because of a tracked file that they write.
    pub stopped_writers: BTreeSet<ServiceKey>,
    pub stopped_for_data: Option<DataStop>,
    /// The live snapshots that wait for the start of a new image.
    pub pending_snapshots: Vec<PendingSnapshot>,
    /// The reason why the data of a failed change is not restored from its snapshot.
    pub data_stays: Option<Stays>,
    /// The files of the working tree that still differ from the commit after this run has updated
    /// the tree.
    pub unmoved: Unmoved,
    /// Notices an outage of the engine between the apply and its verdicts.
    pub outage_watch: Option<OutageWatch>,
    /// In a preview, whether this host would get a slot of the lease by which hosts take turns.
    pub slot: Option<SlotForecast>,
    /// The verdict on each compose service that was verified.
    pub verdicts: Verdicts,
    /// The compose services that had come up well before their soak, the time for which new
    /// containers must stay up. They may have failed since.
    pub verified: BTreeSet<ServiceKey>,
    /// The state of the service right before the change.
    pub initial_state: InitialState,
    /// The addresses that the replaced containers had.
    pub old_addresses: BTreeMap<ServiceKey, BTreeSet<IpAddr>>,
    /// These dependents were restarted because `health.local_url` or a site was silent.
    pub restarted_dependents: BTreeSet<ServiceKey>,
    /// The warnings about sites that do not answer, and have failed nothing.
    pub site_warnings: Vec<Problem>,
    /// The remarks on sites that answer otherwise than before. They hold only if the change stays.
    pub site_news: Vec<Problem>,
    /// What came of asking the sites after the change, by service and site.
    pub site_results: BTreeMap<String, BTreeMap<String, SiteResult>>,
    /// True if an earlier run has asked the sites before a change, and has not ended that change.
    pub inherits_sites: bool,
    /// The time at which the containers had their verdicts, and the wait for the sites began.
    pub verified_at: DateTime<Utc>,
    /// Compose services that are not good and are not rolled back, each with the reason.
    pub skipped_rollbacks: BTreeMap<ServiceKey, String>,
    /// The compose services whose change stays *open*: it is neither accepted nor rolled back, and
    /// the next run judges it.
    pub open: BTreeSet<ServiceKey>,
    /// The open changes that have stalled, each with its problem. A slow start is tolerated only
    /// while the container is visibly at work.
    pub stalled: BTreeMap<ServiceKey, Problem>,
    /// The last output of containers that failed.
    pub evidence: Vec<ContainerEvidence>,
}

/// The last reply of a site after a change.
pub struct SiteResult {
    pub heard: Heard,
    /// A likely cause of its silence that is no fault of the change, with the remedy.
    pub hint: Option<String>,
    /// The services on the way to it, and those that the change brings there.
    pub parties: BTreeSet<String>,
    pub locks: Locks,
}

/// The live snapshot of some data, before its last part.
pub struct PendingSnapshot {
    pub copy: LiveCopy,
    /// The owners and clients of the data.
    pub members: Keys,
    /// Those that get a new image. The first of their starts waits for the copy.
    pub new_images: Keys,
    /// Those whose containers the run replaces or removes.
    pub going: Keys,
}

/// The stop for a snapshot or a restore.
pub struct DataStop {
    pub ties: DataTies,
    /// They have their old addresses, which are those that the proxies know.
    pub containers: Vec<Container>,
}

impl Applied {
    /// Returns true if the run has taken an action, or judged a change.
    pub fn has_worked(&self) -> bool {
        !self.tried.is_empty() || !self.verdicts.is_empty()
    }

    /// Returns true if the run has taken an action, or has taken a change over to judge it.
    pub fn has_actions(&self) -> bool {
        [&self.tried, &self.by_hand, &self.resumed].iter().any(|actions| !actions.is_empty())
    }

    /// Returns the state of a run that has done nothing yet, from its first observation.
    pub fn new(observation: &Observation, record: &Record) -> Applied {
        // `outgoing` are old containers that still run beside their successors.
        let all = observation.containers.iter().chain(&observation.outgoing);
        let running = all.filter(|c| c.state == State::Running);
        let ran_before = running.map(|c| c.id.clone()).collect();
        Applied {
            ran_before,
            previous_commit: record.commit.clone(),
            inherits_sites: record.sites_before.is_some(),
            ..Applied::default()
        }
    }

    /// The action that was tried on a compose service.
    pub fn action(&self, key: &ServiceKey) -> Option<&Action> {
        self.tried.iter().find(|action| action.belongs_to(key))
    }

    /// Returns true if a compose service was verified as good.
    pub fn is_good(&self, key: &ServiceKey) -> bool {
        self.verdicts.get(key) == Some(&Verdict::Good)
    }

    /// The changes of an earlier run that this run has only judged, with a final result. For
    /// example, a run was killed after it created the new `web`, and this one found it healthy.
    pub fn concluded(&self) -> impl Iterator<Item = &Action> {
        self.resumed.iter().filter(|action| {
            let key = action.key();
            self.verdicts.contains_key(&key)
                && !self.open.contains(&key)
                && self.action(&key).is_none()
        })
    }

    /// Notes the IP addresses of the containers that the actions are about to replace.
    pub fn remember_addresses(&mut self, observation: &Observation, actions: &[Action]) {
        for key in actions.iter().filter(|action| action.makes()).map(Action::key) {
            let addresses = observation.containers_of(&key).flat_map(Container::addresses);
            let addresses: BTreeSet<IpAddr> = addresses.collect();
            self.old_addresses.extend((!addresses.is_empty()).then_some((key, addresses)));
        }
    }

    /// If a change stays open, moves the actions without a verdict from `tried` to `postponed`. For
    /// example, `web` was not reached because the new `db` is still starting. Removals stay in
    /// `tried`, since they need no verdict.
    pub fn postpone_unreached(&mut self) {
        let unreached = self.tried.extract_if(.., |action| {
            !self.open.is_empty()
                && action.step != Step::Remove
                && !self.verdicts.contains_key(&action.key())
        });
        self.postponed.extend(unreached);
    }

    /// The compose services that verification has found neither good nor bad, each with the reason.
    pub fn undecided(&self) -> impl Iterator<Item = (&ServiceKey, &String)> {
        self.verdicts.iter().filter_map(|(key, verdict)| match verdict {
            Verdict::Undecided(why) => Some((key, why)),
            Verdict::Good | Verdict::Starting | Verdict::Bad(_) => None,
        })
    }

    /// The compose services that need a human, with their problems.
    pub fn failed_or_stalled(&self) -> BTreeMap<ServiceKey, Problem> {
        self.failed().into_iter().chain(self.stalled.clone()).into_map()
    }

    /// The compose services with a bad verdict, and their problems.
    pub fn failed(&self) -> BTreeMap<ServiceKey, Problem> {
        let mut failed = BTreeMap::new();
        for (key, verdict) in &self.verdicts {
            if let Verdict::Bad(problem) = verdict {
                failed.insert(key.clone(), problem.clone());
            }
        }
        failed
    }
}
