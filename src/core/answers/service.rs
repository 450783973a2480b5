//! Both answers for the compose services of one service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, Utc};

use super::incident::Incident;
use crate::decide::answers::{AgainstGit, Health, WaitsFor};
use crate::decide::next_command::start_advice;
use crate::decide::plan::{RefusalKind, ServiceKey};
use crate::state::StoredKey::{self, Known};
use crate::state::jobs::JobRun;
use crate::state::record::stops::Stop;
use crate::state::repository::head::Head;
use crate::state::runs::compared::{Compared, Position, Prospect};
use crate::state::runs::running_change::RunningChange;
use crate::state::sites::KnownSites;
use crate::state::{Attempt, Pause, Record, StateDir, pause};
use renew_base::problem::Problem;

/// What the engine shows of each service, by name.
pub type EngineSight = BTreeMap<String, ServiceSight>;

/// What the engine shows of one service.
#[derive(Debug, Clone, Default)]
pub struct ServiceSight {
    /// The compose services that have containers, or are part of the release.
    pub health: BTreeMap<ServiceKey, Health>,
    /// What keeps their containers from running as they should.
    pub incidents: Vec<(ServiceKey, Incident)>,
    /// The stops on purpose that renew respects with `heal` unwritten.
    pub stops: Vec<Stop>,
    /// The volumes that were made otherwise than they are declared, each with the keys that differ.
    pub volumes: BTreeMap<String, Vec<String>>,
    /// The image and compose hash of each running container that is unlike the release.
    pub strangers: Vec<(ServiceKey, String)>,
    /// The checks that do not count in `health` since they have never passed: their names, and what they show.
    pub waived: BTreeMap<ServiceKey, (String, Health)>,
    /// The runs of jobs that have ended, and that nobody has judged yet.
    pub ended_jobs: Vec<(ServiceKey, JobRun)>,
}

/// The answers for one service.
#[derive(Debug, Default)]
pub struct ServiceAnswers {
    pub name: String,
    /// The commit that they are about.
    pub head: Option<Arc<Head>>,
    /// The time at which they were read.
    pub at: DateTime<Utc>,
    /// What a run is doing.
    pub change: Option<RunningChange>,
    /// `None` if the engine was not asked, or has not answered.
    pub sight: Option<ServiceSight>,
    /// The compose services that git has dropped, and that are kept.
    orphans: BTreeSet<ServiceKey>,
    /// Those of them that have an anonymous volume.
    pub orphans_with_volume: BTreeSet<ServiceKey>,
    /// Those that wait for `renew accept`.
    pub spared_orphans: BTreeSet<ServiceKey>,
    /// The networks that a rollback has left otherwise than git declares them.
    pub left_networks: BTreeSet<String>,
    /// The compose files in use that only this host has.
    pub overrides: BTreeSet<String>,
    /// The tracked files that have been written in a writable mount.
    pub written_files: BTreeSet<String>,
    /// The files that `git_wins` lists.
    pub git_wins_files: BTreeSet<String>,
    /// Its sites, with their last replies.
    pub sites: KnownSites,
    /// The compose services whose site has died between changes, each with a sentence on that.
    dead_sites: BTreeMap<ServiceKey, String>,
    observed_own_project: Option<String>,
    /// True if a run has changed it for the head.
    pub(super) is_changed: bool,
    refusals: Vec<(ServiceKey, String)>,
    /// Older than the head. Each has the commit that brought it, if that is known.
    pub(super) older_obstacles: BTreeMap<Option<ServiceKey>, String>,
    /// The [`ServiceSight::strangers`] that the last run has seen.
    seen_strangers: BTreeSet<String>,
    /// What holds for a compose service whose containers no run has seen.
    of_unseen: Option<Position>,
    /// The compose services that may stay stopped.
    may_rest: BTreeSet<ServiceKey>,
    /// What holds for each compose service that has no entry of its own; `None` if it is not compared.
    of_all: Option<Position>,
    pub positions: BTreeMap<ServiceKey, Option<Position>>,
}

/// The answers for one compose service.
#[derive(Debug)]
pub struct ComposeAnswer<'a> {
    /// `None` for a service of which no compose service is known.
    pub key: Option<&'a ServiceKey>,
    pub git: AgainstGit,
    pub health: Health,
    /// True if that health is good. A stop is only if the owner has said that it may last.
    pub works: bool,
    /// True if a person has stopped it, and renew respects that.
    pub is_stopped: bool,
    /// What is true apart from a running change; `None` if it is not compared.
    pub position: Option<&'a Position>,
    /// True if somebody has started something else than was verified, and no run has seen that.
    pub is_unseen: bool,
    /// The name of a check that has never passed, if it works apart from that.
    pub waived_check: Option<&'a str>,
    /// What is wrong with its site, if it works apart from that.
    pub dead_site: Option<&'a String>,
    is_in_observed_own_stack: bool,
}

/// What is stored about a service.
pub(super) struct Stored<'a> {
    pub record: &'a Record,
    pub pause: Option<Pause>,
    pub compared: Option<Compared>,
    pub change: Option<RunningChange>,
}

impl ServiceAnswers {
    /// Reads the answers against git, and returns the record that they rest on too.
    ///
    /// # Errors
    /// Fails if the record or the pause cannot be read.
    pub fn read(
        state: &StateDir,
        name: &str,
        head: Option<Arc<Head>>,
        now: DateTime<Utc>,
    ) -> Result<(ServiceAnswers, Record), Problem> {
        // A run stores the other files before it ends, so this order never shows half of its end.
        let change = RunningChange::of(state, name);
        let record = state.record(name)?;
        let compared = Compared::of(state, name);
        let pause = pause::active(state, name, now)?;
        let answers =
            ServiceAnswers::of(name, head, Stored { record: &record, pause, compared, change });
        let answers = answers.with_sites(KnownSites::of(state, name)?, &record);
        Ok((ServiceAnswers { at: now, ..answers }, record))
    }

    /// Lets the sites that a change has touched count against the compose services that serve them. They are
    /// no part of a comparison, since the run of a proxy finds them too.
    pub(super) fn with_sites(mut self, sites: KnownSites, record: &Record) -> ServiceAnswers {
        for (name, site, touch) in sites.touched() {
            for key in &site.servers {
                let Some(Some(position)) = self.positions.get_mut(key) else { continue };
                // A site that was seen silent before its stack stopped is not known to be well.
                let is_awaited = !touch.is_dormant || site.was_silent();
                match (&site.loss, &*position) {
                    (None, Position::Matches | Position::LacksUpdate(_)) if is_awaited => {
                        *position = Position::waits(WaitsFor::Verification);
                    }
                    (_, Position::Failed(..)) | (None, _) => {}
                    (Some(loss), _) => {
                        let why =
                            record.hide_secrets(&site.describe_loss(name).unwrap_or_default());
                        let may_pass = site.is_to_be_asked_anew();
                        let prospect = if may_pass { Prospect::Retried } else { Prospect::Final };
                        *position = Position::Failed(why, prospect);
                        if self.head.as_ref().is_some_and(|head| head.commit != loss.commit) {
                            self.older_obstacles.insert(Some(key.clone()), loss.commit.clone());
                        }
                    }
                }
            }
        }
        for (name, site, _) in sites.losses().filter(|(_, site, _)| site.is_lost_by_itself()) {
            let why = record.hide_secrets(&site.describe_loss(name).unwrap_or_default());
            self.dead_sites.extend(site.servers.iter().map(|key| (key.clone(), why.clone())));
        }
        ServiceAnswers { sites, ..self }
    }

    pub(super) fn of(name: &str, head: Option<Arc<Head>>, stored: Stored<'_>) -> ServiceAnswers {
        let Stored { record, pause, compared, change } = stored;
        let compared = compared.unwrap_or_default();
        // A run that an even newer commit has overtaken may be deploying just what that one reverts.
        let is_overtaken = |head: &Head| {
            let deployment = change.as_ref().filter(|change| !change.changing.is_empty());
            deployment.is_some_and(|it| it.tree != compared.tree && it.tree != head.tree)
        };
        let valid_at = head.as_deref().filter(|head| {
            compared.is_of(record) && head.upholds(name, &compared) && !is_overtaken(head)
        });
        let update = |position: Option<&Position>| {
            let current = valid_at.zip(position).map(|(head, it)| at(head, &compared, record, it));
            paused(current, pause.as_ref())
        };

        let of_all = update(Some(compared.of_all.as_ref().unwrap_or(&Position::Matches)));
        let mut positions = BTreeMap::new();
        if valid_at.is_none() || compared.of_all.is_some() {
            positions.extend(record.services().map(|(key, _)| (key, of_all.clone())));
        }
        for (key, own) in &compared.positions {
            positions.insert(key.clone(), update(compared.of_all.as_ref().or(Some(own))));
        }
        for key in open_changes(record) {
            let position = positions.entry(key).or_default();
            if !matches!(position, Some(Position::Failed(..))) {
                *position = paused(Some(Position::waits(WaitsFor::Verification)), pause.as_ref());
            }
        }
        for key in change.iter().flat_map(|change| &change.changing) {
            positions.entry(key.clone()).or_default();
        }
        ServiceAnswers {
            name: name.to_owned(),
            older_obstacles: valid_at.map(|head| older_than(head, &compared)).unwrap_or_default(),
            is_changed: head.as_ref().is_some_and(|head| head.commit == compared.changed_by),
            of_unseen: paused(None, pause.as_ref()),
            head,
            change,
            overrides: compared.overrides,
            written_files: compared.written_files,
            git_wins_files: compared.git_wins_files,
            observed_own_project: compared.observed_own_project,
            refusals: compared.refusals,
            seen_strangers: compared.strangers,
            orphans: compared.orphans,
            orphans_with_volume: compared.orphans_with_volume,
            spared_orphans: compared.spared_orphans,
            left_networks: compared.left_networks,
            may_rest: compared.may_rest,
            of_all,
            positions,
            ..ServiceAnswers::default()
        }
    }

    /// The answers for its compose services. There is always at least one.
    pub fn all(&self) -> Vec<ComposeAnswer<'_>> {
        let known = self.positions.iter().map(|(key, position)| (Some(key), position));
        let unknown = self.positions.is_empty().then_some((None, &self.of_all));
        known.chain(unknown).map(|(key, position)| self.answer(key, position.as_ref())).collect()
    }

    fn answer<'a>(
        &'a self,
        key: Option<&'a ServiceKey>,
        position: Option<&'a Position>,
    ) -> ComposeAnswer<'a> {
        let is_changing =
            |change: &RunningChange| key.is_some_and(|it| change.changing.contains(it));
        let is_changing = self.change.as_ref().is_some_and(is_changing);
        let is_open = matches!(
            position,
            Some(Position::Failed(..) | Position::Waits(Known(WaitsFor::Verification)))
        );
        let is_unseen = !is_changing && !is_open && key.is_some_and(|it| self.runs_unseen(it));
        let position = if is_unseen { self.of_unseen.as_ref() } else { position };
        let git = match position {
            _ if is_changing => AgainstGit::Deploying,
            _ if is_unseen => AgainstGit::NotCompared,
            None if self.is_deploying() => AgainstGit::Deploying,
            None => AgainstGit::NotCompared,
            Some(Position::Waits(_)) => AgainstGit::Waiting,
            Some(Position::Failed(..)) => AgainstGit::Failed,
            Some(_) => AgainstGit::Matches,
        };
        let health = match (&self.sight, key) {
            (Some(sight), Some(key)) => sight.health.get(key).copied().unwrap_or(Health::Down),
            // Git declares no container.
            (Some(_), None) if git == AgainstGit::Matches => Health::Stopped,
            _ => Health::Unknown,
        };
        // A site that has died by itself counts as a health check that fails.
        let runs = matches!(health, Health::Running | Health::Healthy);
        let dead_site = key.and_then(|key| self.dead_sites.get(key)).filter(|_| runs);
        let health = if dead_site.is_some() { Health::Unhealthy } else { health };
        let is_missed =
            health == Health::Stopped && key.is_some_and(|it| !self.may_rest.contains(it));
        let mut stops = self.sight.iter().flat_map(|sight| &sight.stops);
        let is_stopped = stops.any(|stop| Some(&stop.key) == key);
        let works = health.is_well() && !is_missed && !is_stopped;
        let waived = self.sight.as_ref().zip(key).and_then(|(sight, key)| sight.waived.get(key));
        let (waived_check, health) = match waived {
            Some((name, shown)) if works => (Some(name.as_str()), *shown),
            _ => (None, health),
        };
        let is_in_observed_own_stack =
            key.is_some_and(|it| Some(&it.project) == self.observed_own_project.as_ref());
        ComposeAnswer {
            key,
            git,
            health,
            works,
            is_stopped,
            position,
            is_unseen,
            waived_check,
            dead_site,
            is_in_observed_own_stack,
        }
    }

    fn runs_unseen(&self, key: &ServiceKey) -> bool {
        let mut strangers = self.sight.iter().flat_map(|sight| &sight.strangers);
        strangers.any(|(own, identity)| own == key && !self.seen_strangers.contains(identity))
    }

    /// Returns true if the obstacle of a compose service was there before the head.
    pub(super) fn is_older(&self, key: Option<&ServiceKey>) -> bool {
        self.older_obstacles.contains_key(&key.cloned()) || self.older_obstacles.contains_key(&None)
    }

    /// Counts what came with an earlier `commit` as the head's own, for somebody who asks about that one.
    pub fn answer_for(&mut self, commit: &str) {
        self.older_obstacles.retain(|_, origin| !origin.starts_with(commit));
    }

    /// The cause for which the change of a compose service is refused.
    pub(super) fn refusal_of(&self, key: Option<&ServiceKey>) -> Option<&String> {
        self.refusals.iter().find(|(own, _)| Some(own) == key).map(|(_, cause)| cause)
    }

    /// Returns true if the head changes it, or if what git declares of it fails or waits.
    pub(super) fn is_concerned(&self) -> bool {
        let is_concerned = |answer: &ComposeAnswer<'_>| match answer.position {
            Some(Position::Waits(what)) => *what != Known(WaitsFor::Mode),
            Some(other) => matches!(other, Position::Failed(..)),
            None => answer.git == AgainstGit::Deploying,
        };
        self.is_changed || self.all().iter().any(is_concerned)
    }

    /// Returns true if a run is changing it, and not merely healing.
    pub fn is_deploying(&self) -> bool {
        self.change.as_ref().is_some_and(|change| !change.changing.is_empty())
    }

    /// Says what a run is doing.
    pub fn progress(&self) -> Option<String> {
        self.change.as_ref().map(|change| change.line(self.at))
    }

    /// The answer against git that stands for the service.
    pub fn git(&self) -> AgainstGit {
        self.all().iter().map(|it| it.git).min().unwrap_or_default()
    }

    /// The health that stands for the service. Nobody misses a compose service that has never run.
    pub fn health(&self) -> Health {
        self.gravest(|answer| answer.health)
    }

    /// Returns true if its users are hurt. A check that has never passed is no sign of that.
    pub fn is_ailing(&self) -> bool {
        self.gravest(|it| it.waived_check.map_or(it.health, |_| Health::Running)).is_bad()
    }

    fn gravest(&self, health_of: fn(&ComposeAnswer<'_>) -> Health) -> Health {
        let all = self.all();
        let has_run = |it: &&ComposeAnswer<'_>| {
            self.sight
                .as_ref()
                .zip(it.key)
                .is_none_or(|(sight, key)| sight.health.contains_key(key))
        };
        Health::gravest(all.iter().filter(has_run).map(health_of)).unwrap_or(Health::Down)
    }

    /// Returns true if it runs the commit, and works.
    pub fn is_green(&self) -> bool {
        self.all().iter().all(ComposeAnswer::is_green)
    }

    /// The compose services that git has dropped, and that may still have containers.
    pub fn orphans(&self) -> impl Iterator<Item = &ServiceKey> {
        let sight = self.sight.as_ref();
        self.orphans.iter().filter(move |key| sight.is_none_or(|it| it.health.contains_key(key)))
    }
}

impl ComposeAnswer<'_> {
    pub fn is_green(&self) -> bool {
        let is_broken = matches!(self.position, Some(Position::Broken(_)));
        self.git == AgainstGit::Matches && self.works && !is_broken
    }

    /// The same as [`ServiceAnswers::is_ailing`].
    pub fn is_ailing(&self) -> bool {
        self.health.is_bad() && self.waived_check.is_none()
    }

    /// Its name with that of its `service`, as in `shop/web`.
    pub fn name_in(&self, service: &str) -> String {
        self.key.map_or_else(|| service.to_owned(), |key| format!("{service}/{}", key.service))
    }

    pub fn waits_for(&self) -> Option<&StoredKey<WaitsFor>> {
        match self.position {
            Some(Position::Waits(what)) if self.git == AgainstGit::Waiting => Some(what),
            _ => None,
        }
    }

    /// Explains the answer against git, if that needs it.
    pub fn detail(&self, service: &str) -> Option<String> {
        const UNSEEN: &str = "was recreated outside renew, and no run has verified it yet";
        if self.is_unseen {
            let wait = self.position.and_then(|it| self.explain(it, service));
            return Some(wait.map_or(UNSEEN.to_owned(), |wait| format!("{UNSEEN}, and {wait}")));
        }
        self.explain(self.position.filter(|_| self.git != AgainstGit::Deploying)?, service)
    }

    fn explain(&self, position: &Position, service: &str) -> Option<String> {
        match position {
            Position::Matches => self.waived_check.map(|_| "its check has never passed".to_owned()),
            Position::Waits(Known(WaitsFor::Mode)) if self.is_in_observed_own_stack => {
                Some("waits for `self_update.own_stack`, or an update by hand".to_owned())
            }
            Position::Waits(Known(WaitsFor::Start)) if self.is_stopped => {
                Some(format!("waits for a start: {}", start_advice(service)))
            }
            Position::Waits(Known(what)) => Some(format!("waits for {}", what.words(service))),
            Position::Waits(what) => Some(format!("waits for {what}")),
            Position::LacksUpdate(text) | Position::Broken(text) | Position::Failed(text, _) => {
                Some(text.clone())
            }
        }
    }
}

/// Brings a `position` up to date with what has happened since it was `compared`.
fn at(head: &Head, compared: &Compared, record: &Record, position: &Position) -> Position {
    let is_answered = match position {
        Position::Waits(Known(WaitsFor::Accept)) => record.accepted != compared.accepted,
        Position::Waits(Known(WaitsFor::Approval)) => record.approvals.request.is_none(),
        Position::Waits(Known(WaitsFor::Follow)) => record.hold.is_none(),
        // A pause that still lasts is added afterwards.
        Position::Waits(Known(WaitsFor::Pause)) => true,
        Position::Failed(message, Prospect::Blocked) if compared.tree != head.tree => {
            return Position::Failed(message.clone(), Prospect::Retried);
        }
        Position::Failed(_, Prospect::Blocked) => {
            let blocking =
                [RefusalKind::WrittenFile, RefusalKind::VolumeVanished, RefusalKind::RunsAlready];
            let mut new = record.accepted.difference(&compared.accepted);
            new.any(|fingerprint| blocking.iter().any(|kind| kind.has_fingerprint(fingerprint)))
        }
        _ => false,
    };
    if is_answered { Position::waits(WaitsFor::NextRun) } else { position.clone() }
}

/// The obstacles that were `compared` before a `head`, with their commits.
fn older_than(head: &Head, compared: &Compared) -> BTreeMap<Option<ServiceKey>, String> {
    let older = compared.obstacles().filter_map(|(key, _)| {
        let origin = compared.origin_of(key);
        let is_older = origin.map_or(compared.tree != head.tree, |it| *it != head.commit);
        is_older.then(|| (key.cloned(), origin.cloned().unwrap_or_default()))
    });
    older.collect()
}

/// Whatever is still to come waits for the end of a `pause` first.
fn paused(position: Option<Position>, pause: Option<&Pause>) -> Option<Position> {
    match (&position, pause.map(|pause| pause.until)) {
        (None | Some(Position::Waits(_)), Some(None)) => Some(Position::waits(WaitsFor::Resume)),
        (None | Some(Position::Waits(_)), Some(_)) => Some(Position::waits(WaitsFor::Pause)),
        _ => position,
    }
}

/// The compose services to which a run has begun to give other declarations than those of the release.
fn open_changes(record: &Record) -> Vec<ServiceKey> {
    let mut keys = Vec::new();
    for (project, attempts) in &record.attempts {
        for (name, Attempt { goal, ended, .. }) in attempts {
            let key = ServiceKey::new(project, name);
            if !ended && record.service(&key).is_none_or(|past| past.declared() != goal.declared())
            {
                keys.push(key);
            }
        }
    }
    keys
}
