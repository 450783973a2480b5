//! Works out at the end of a run how each compose service stands against git. Changes nothing.
//!
//! People want to know whether their commit is live, and if not, what it waits for. The result of a
//! run is one word for the whole service, which cannot say that. So each compose service gets a
//! `Position`: it matches git, waits for something, or has failed. `record::compared` stores the
//! positions, and renew answers from them between runs.
//!
//! The hard part is that a wait or a failure may have nothing to do with the commit. Suppose that a
//! commit changes `web` from `shop:1` to `shop:2`, while the tag of `db` has moved in the registry,
//! and that the window is closed. Both changes wait, but only `web` lacks something that git
//! declares. So `web` gets `Waits`, whereas `db` matches git and gets `LacksUpdate`. If `db` had
//! crashed instead, it would get `Broken` and not `Failed`.
//!
//! A position is therefore found in this order:
//!
//! - `hindrance` asks what is in the way: first a wait or an obstacle that has kept git's version
//!   from being deployed, and else the verdict on the containers.
//! - If something is in the way, `differs` asks whether git declares anything that the compose
//!   service lacks. Only then is the hindrance its position. Otherwise `beside_git` rewords it.
//! - If nothing is in the way, the compose service matches, unless a difference is left to a
//!   person, as by `recreate_on`.

use std::collections::{BTreeMap, BTreeSet};

use super::pending::{changed_mounts, has_new_image};
use crate::observe::health::as_stranger;
use crate::preflight::vetoes::Source;
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::targets::files::stack_files;
use crate::run::targets::{difference, networks};
use crate::verify::Verdict;
use renew_base::problem::foreign::engine::StatusText;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::disk::fs::{Stamp, real};
use renew_base::sys::disk::path::is_yaml;
use renew_base::sys::sha256::sha256;
use renew_core::decide::answers::WaitsFor;
use renew_core::decide::effective_version::{Decision, Why};
use renew_core::decide::outcome::Gate;
use renew_core::decide::plan::spared_orphans;
use renew_core::decide::plan::{
    Action, Builder, Definition, Gist, Reason, ServiceKey, Step, StopTool, keeps_back, mark_unbuilt,
};
use renew_core::state::runs::compared::{
    Basis, Compared, Lacking, Position, Prospect, declarations, headline,
};
use renew_core::state::{Record, StoredKey};
use renew_stacks::stack::own;

/// The facts of a run at its end, from which the comparison is made.
struct Ending<'a> {
    scope: RunScope<'a>,
    plan: &'a Plan,
    applied: &'a Applied,
    decision: &'a Decision,
    /// The record that the run has stored.
    record: &'a Record,
    failed_or_stalled: BTreeMap<ServiceKey, Problem>,
}

/// Compares the service with git after the run has stored this `record`. The result is left in
/// `scope.compared`, from where it is stored when the run ends.
pub fn note(
    scope: RunScope<'_>,
    plan: &Plan,
    applied: &Applied,
    decision: &Decision,
    record: &Record,
) {
    // If the env file could not be read, as when a vault does not answer, the stacks have not
    // resolved for a reason that says nothing about the commit.
    let unresolved = plan.target.stacks.resolve_error.as_ref().map(|problem| &problem.cause);
    if matches!(unresolved, Some(Cause::EnvCommand | Cause::EnvFileChanging)) {
        return;
    }
    // A run that only heals during a build leaves the comparison to the run that builds.
    if let Some(slot) = scope.compared.filter(|_| !scope.is_beside_build()) {
        // The cached list of files that containers have written may be out of date by now.
        scope.cx.worktree.diff().forget_if_replaced();
        let ending = Ending {
            scope,
            plan,
            applied,
            decision,
            record,
            failed_or_stalled: applied.failed_or_stalled(),
        };
        slot.replace(Some(ending.compare()));
    }
}

impl Ending<'_> {
    /// Finds the position of each compose service, and the facts that are stored with the
    /// positions.
    fn compare(&self) -> Compared {
        let Plan { target, observation, vetoes, .. } = self.plan;
        let mut actions = self.plan.actions.clone();
        // These compose services need an image that a person has to build.
        let unbuilt = mark_unbuilt(&mut actions, &target.desired, &observation.observed);
        let (mut positions, mut orphans) = (BTreeMap::new(), BTreeSet::new());
        for action in &actions {
            let key = action.key();
            if super::orphans::is_kept(self.plan, action) {
                if super::orphans::is_held_up(self.scope, self.plan, &key) {
                    positions.insert(key.clone(), Position::waits(WaitsFor::OtherChange));
                }
                orphans.insert(key);
                continue;
            }
            let is_declared = target.desired.service(&key).is_some();
            let needs_build = action.reason == Reason::NeedsBuild || unbuilt.contains_key(&key);
            match self.position(action) {
                // Git has dropped the compose service and nothing is left to do: no entry.
                Position::Matches if !is_declared => {}
                Position::Matches if needs_build => {
                    positions.insert(key, Position::waits(WaitsFor::Build));
                }
                position => drop(positions.insert(key, position)),
            }
        }
        // If the run has an error that no position accounts for, the error becomes the position of
        // the whole service. Otherwise a failed run would look like a match with git.
        let explains = |action: &Action| self.explains_error(action, positions.get(&action.key()));
        let unexplained = vetoes.error().filter(|_| !actions.iter().any(explains));
        // A compose service may be stopped without that being a fault if it has no replicas, if its
        // `heal` setting lets it rest, or if sablier puts it to sleep.
        let may_rest = |key: &&ServiceKey| {
            let mut tools = observation.containers_of(key).map(|it| StopTool::of(&it.labels));
            let declared = target.desired.service(key);
            declared.is_some_and(|it| it.replicas == 0 || it.policy.heal.lets_rest())
                || tools.any(|tool| tool == Some(StopTool::Sablier))
        };
        let is_refused = |action: &&Action| {
            action.reason == Reason::Refused
                && positions.get(&action.key()) == Some(&Position::waits(WaitsFor::Accept))
        };
        let refused = actions.iter().filter(is_refused);
        let containers = observation.containers.iter();
        let own_stack = target
            .stacks
            .list
            .iter()
            .find(|it| own::is_observed(self.scope.cx.config, self.scope.service, it));
        Compared {
            observed_own_project: own_stack.map(|stack| stack.project().to_owned()),
            refusals: refused.map(|action| (action.key(), headline(&action.detail))).collect(),
            // The running containers that renew has not verified, as after compose by hand.
            strangers: containers.filter_map(|it| as_stranger(self.record, it)).collect(),
            observed_targets: positions
                .iter()
                .filter_map(|(key, it)| self.observed_target(key, it))
                .collect(),
            lacking: positions.iter().filter_map(|(key, it)| self.lacking(key, it)).collect(),
            overrides: self.overrides(),
            written_files: self.scope.cx.worktree.diff().written_files(self.scope.name()),
            git_wins_files: target.git_wins.keys().cloned().collect(),
            left_networks: positions.keys().filter_map(|key| self.left_network(key)).collect(),
            may_rest: positions.keys().filter(may_rest).cloned().collect(),
            basis: self.basis(),
            release: self.record.release,
            declarations: declarations(self.record),
            accepted: self.record.accepted.clone(),
            of_all: target.stacks.resolve_error.as_ref().or(unexplained).map(Position::failed),
            positions: positions.into_iter().collect(),
            orphans,
            orphans_with_volume: super::orphans::with_volume(self.plan),
            spared_orphans: spared_orphans(&target.desired, &observation.observed),
            ..Compared::default()
        }
    }

    /// A hash of what git declares for a compose service, if its position is to be only observed.
    fn observed_target(
        &self,
        key: &ServiceKey,
        position: &Position,
    ) -> Option<(ServiceKey, String)> {
        let declared = || self.plan.target.desired.service(key);
        let hash = || self.record.pending.target_of(key, declared(), self.scope.now()).sha256;
        (*position == Position::waits(WaitsFor::Mode)).then(|| (key.clone(), hash()))
    }

    /// Notes what git declares for a compose service, if its `position` is a failure or a wait.
    fn lacking(&self, key: &ServiceKey, position: &Position) -> Option<Lacking> {
        if matches!(position, Position::Matches | Position::LacksUpdate(_)) {
            return None;
        }
        let Plan { target, .. } = self.plan;
        let service = target.desired.service(key);
        let stack = target.desired.stacks.iter().find(|it| it.project == key.project);
        // No definition shows the sources of a build, so all files of the service stand in for them.
        let stacks = target.stacks.list.iter().filter(|_| service.is_some_and(|it| it.build));
        let declared = serde_json::json!([
            service.map(|it| (&it.image, it.replicas, &it.definition, &it.files, &it.env)),
            stack.map(|it| Vec::from_iter(it.topology.values())),
            Vec::from_iter(stacks.map(|it| &it.resolved.input_set.sha256)),
        ]);
        let declared = format!("{:.16}", sha256(&declared.to_string()));
        Some(Lacking { key: key.clone(), declared, since: self.scope.cx.target.id.clone() })
    }

    /// Names the compose files that compose has read and git does not have, such as an override
    /// file on this host.
    fn overrides(&self) -> BTreeSet<String> {
        let files = self.plan.target.stacks.list.iter().flat_map(|it| &it.resolved.untracked);
        let present = files.filter(|(path, stamp)| is_yaml(path) && *stamp != Stamp::Absent);
        let names = present.map(|(path, _)| {
            let inside = path.strip_prefix(real(&self.scope.cx.config.repo.dir));
            inside.unwrap_or(path).display().to_string()
        });
        names.collect()
    }

    /// Returns true if this compose service, which has this `position`, may account for the error
    /// of the run.
    fn explains_error(&self, action: &Action, position: Option<&Position>) -> bool {
        let has_failed = || matches!(self.hindrance(action), Some(Position::Failed(..)));
        match position {
            // These two positions do not show whether there is a failure, so look for one.
            _ if self.is_observed(action) => has_failed(),
            Some(Position::LacksUpdate(_)) => has_failed(),
            None | Some(Position::Matches) => false,
            Some(_) => true,
        }
    }

    /// Returns the wait or the failure of a compose service, whether or not git has changed it.
    fn hindrance(&self, action: &Action) -> Option<Position> {
        self.obstacle_to(action).or_else(|| self.by_verdict(action))
    }

    /// Returns true if renew only observes the compose service, and so never changes it.
    fn is_observed(&self, action: &Action) -> bool {
        stack_files::is_observed(&self.plan.target, &action.key())
            || action.reason == Reason::Observed
    }

    /// Returns true if git has a change that renew does not make because `recreate_on` excludes its
    /// kind (image or configuration), so that a person has to recreate the containers.
    fn is_left_to_person(&self, key: &ServiceKey) -> bool {
        let Plan { target, observation, .. } = self.plan;
        let Some(declared) = target.desired.service(key) else { return false };
        let image = observation.observed.images.get(&declared.image);
        // Does a container have another image because git names another reference? A tag that has
        // merely moved does not count, since it leaves the definition as declared.
        let has_other_reference = observation.facts_of(key).any(|it| {
            it.definition != Definition::Declared
                && image.is_none_or(|image| !image.is(&it.image_id))
        });
        let recreate_on = &declared.policy.recreate_on;
        self.applied.action(key).is_none()
            && self.record.service(key).is_some()
            && (!recreate_on.image && has_other_reference
                || !recreate_on.config && self.is_redeclared(key))
    }

    /// Returns true if an action only starts the old containers, because git's change is refused.
    /// Such a start succeeds, but git's version still needs `renew accept`.
    fn is_healed_instead(&self, action: &Action) -> bool {
        let Plan { target, observation, .. } = self.plan;
        action.starts_again() && {
            let memory = target.stacks.memory(&observation.record);
            // Ask the planner whether a refusal or a setting keeps a change of it back.
            keeps_back(
                std::slice::from_ref(action),
                &target.desired,
                &memory,
                &observation.observed,
            )
        }
    }

    /// Names the network of a compose service that differs from git because a rollback has left its
    /// change undone.
    fn left_network(&self, key: &ServiceKey) -> Option<String> {
        let Plan { target, observation, .. } = self.plan;
        networks::left_behind(&target.desired, observation, key)
            .map(|refusal| refusal.topology_in_words())
    }

    /// Returns true if git declares the compose service otherwise than the release has it.
    fn is_redeclared(&self, key: &ServiceKey) -> bool {
        let (target, keys) = (&self.plan.target, [key.clone()].into());
        !difference::redeclared(&target.stacks, &target.desired, self.record, &keys).is_empty()
    }

    /// Returns what another commit must have in common with the target for this comparison to hold
    /// there too. A commit to the README then needs no new comparison. Returns `None` if the target
    /// is not the head of the branch, or does not resolve.
    fn basis(&self) -> Option<Basis> {
        let (cx, stacks) = (self.scope.cx, &self.plan.target.stacks);
        let head = cx.head.as_ref().filter(|head| head.tree == cx.target.tree)?;
        let layout = head.services.get(self.scope.name())?.layout.clone();
        let input_sets = stacks.list.iter().map(|stack| stack.resolved.input_set.sha256.clone());
        stacks.resolve_error.is_none().then(|| Basis { layout, input_sets: input_sets.collect() })
    }

    fn position(&self, action: &Action) -> Position {
        let key = action.key();
        // With `mode: "observe"`, a difference from git stays until somebody changes the mode.
        if self.is_observed(action) {
            let differs = action.reason == Reason::Observed && self.differs(action);
            return if differs { Position::waits(WaitsFor::Mode) } else { Position::Matches };
        }
        // `unlike` marks containers that renew has taken over and that no known commit declares.
        let is_unlike = self.record.service(&key).is_some_and(|recorded| recorded.unlike.is_some());
        match self.hindrance(action) {
            None if is_unlike || self.left_network(&key).is_some() => {
                Position::waits(WaitsFor::Accept)
            }
            None if self.is_healed_instead(action) => Position::waits(WaitsFor::Accept),
            None if self.is_left_to_person(&key) => Position::waits(WaitsFor::Recreate),
            None => Position::Matches,
            Some(position) if self.differs(action) => position,
            Some(position) => self.beside_git(action, position),
        }
    }

    /// Rewords the `position` of a compose service that has all that git declares. Its wait or
    /// failure is then about its present containers (`Broken`) or the new image of a moved tag
    /// (`LacksUpdate`). Any other wait does not concern it, except that for its own verification.
    fn beside_git(&self, action: &Action, position: Position) -> Position {
        let key = action.key();
        if let Some(problem) = self.failed_or_stalled.get(&key) {
            return Position::Broken(headline(&problem.message));
        }
        let has_update = self.decision.pending.contains(&key)
            || self.decision.failures().any(|(failed, _)| *failed == key);
        // It needs a start, which this run has not tried.
        let is_down = action.step == Step::Start && self.applied.action(&key).is_none();
        // The culprit is the failed compose service with which this one was rolled back, if any.
        let entry = self.record.last_quarantine(&key).filter(|entry| entry.holds());
        let culprit = entry.and_then(|entry| Some(entry.with.as_ref()?.service.as_str()));
        match position {
            Position::Failed(why, _) if is_down => Position::Broken(why),
            Position::Failed(why, _) if has_update => {
                Position::LacksUpdate(format!("its new image has failed: {why}"))
            }
            Position::Waits(StoredKey::Known(WaitsFor::Verification)) => position,
            Position::Waits(StoredKey::Known(WaitsFor::OtherChange))
                if has_update && culprit.is_some() =>
            {
                Position::LacksUpdate(format!(
                    "its new image went back with {}",
                    culprit.unwrap_or_default()
                ))
            }
            Position::Waits(StoredKey::Known(WaitsFor::Image)) if has_update => {
                Position::LacksUpdate("its tag has a newer image".to_owned())
            }
            Position::Waits(StoredKey::Known(what)) if has_update => {
                let what = what.words(self.scope.name());
                Position::LacksUpdate(format!("its new image waits for {what}"))
            }
            _ => Position::Matches,
        }
    }

    /// Returns true if the release or the containers lack something that git declares. A new image
    /// behind the same tag does not count, unless renew builds it from sources in the commit.
    fn differs(&self, action: &Action) -> bool {
        let (key, Plan { target, observation, .. }) = (action.key(), self.plan);
        // If git or the release lacks the compose service, it is being added or removed.
        let Some((declared, recorded)) =
            target.desired.service(&key).zip(self.record.service(&key))
        else {
            return true;
        };
        // The secret env file has other content than the containers were made with. Below, that
        // does not count for a one-shot that has `completed`.
        let is_rotated = declared.env.is_some()
            && recorded.env_sha256.is_some()
            && declared.env != recorded.env_sha256;
        let build =
            observation.observed.images.get(&declared.image).and_then(|it| it.build.as_ref());
        // renew builds the image, and its sources have changed, not only its base images.
        let is_rebuilt = declared.policy.builder == Builder::Renew
            && has_new_image(self.plan, &key)
            && !build.is_some_and(|build| build.only_bases_changed);
        let has_taken_effect = observation.unverified.contains(&key);
        // An attempt is a change that has begun and is not known to be good. It counts if it brings
        // other mounted files, or if its containers exist and have another declaration.
        let is_begun = self.record.attempt(&key).is_some_and(|it| {
            let has_other_files = it.goal.files != recorded.files;
            // `renew retry` makes an attempt of the last failed version, however many releases have
            // come since. So its declaration may differ from the release although git's does not.
            if it.is_reopened() {
                return has_taken_effect && has_other_files;
            }
            has_other_files || has_taken_effect && it.goal.declared() != recorded.declared()
        });
        // A refusal that no pending change from git explains is about the stack as a whole, as for
        // a changed network that nothing uses.
        let is_refused = action.reason == Reason::Refused
            && self.decision.pending.iter().all(|it| *it != key && has_new_image(self.plan, it));
        // Somebody else has created a container from a definition that is not git's.
        let is_foreign = self.applied.action(&key).is_none()
            && observation.facts_of(&key).any(|it| it.definition == Definition::Foreign);
        is_rotated && !recorded.completed
            || is_rebuilt
            || is_begun
            || is_refused
            || is_foreign
            || self.left_network(&key).is_some()
            || !changed_mounts(self.scope, self.plan, &key).is_empty()
            || self.is_redeclared(&key)
    }

    /// Returns the wait, quarantine or obstacle that keeps the target version of a compose service
    /// from being in effect.
    fn obstacle_to(&self, action: &Action) -> Option<Position> {
        let key = action.key();
        let failure = self.decision.failures().find(|(failed, _)| **failed == key);
        // `on_release` and `pending` list the compose services that lack all or a part of git's
        // version. For any other, only an earlier failure counts as an obstacle.
        let is_left =
            self.decision.on_release.contains(&key) || self.decision.pending.contains(&key);
        let why = if is_left { self.decision.of(&key).why() } else { failure.map(|(_, why)| why) }?;
        let entry = self.record.last_quarantine(&key);
        let message = || headline(&entry.map_or_else(|| why.to_string(), |it| it.message.clone()));
        Some(match why {
            Why::Quarantine(_) => Position::Failed(message(), Prospect::Final),
            Why::Retry(_) => Position::Failed(message(), Prospect::Retried),
            // A wait such as a window has a word of its own. Otherwise the vetoes know the reason.
            _ => WaitsFor::of(why).map_or_else(|| self.by_veto(action), Position::waits),
        })
    }

    /// Finds the position for an action that was planned but not carried out. It goes by the veto,
    /// the reason for not taking an action, that is about this action, or else by the error of the
    /// run.
    fn by_veto(&self, action: &Action) -> Position {
        let (key, Plan { vetoes, observation, .. }) = (action.key(), self.plan);
        let own = vetoes.about(action).or(self.applied.blocked.get(&key));
        let is_from = |source, problem| vetoes.of(source) == Some(problem);
        let what = match own.or(vetoes.error()) {
            // Another tool, such as a backup, has stopped the containers for a while.
            _ if observation.observed.suspended_by(&key).is_some() => WaitsFor::Tool,
            // The change waits until somebody starts a container that was stopped or frozen.
            _ if action.gist == Gist::AwaitsStart => WaitsFor::Start,
            // Either the quorum gate refuses, as too few peers are healthy, or the change needs
            // `renew accept`.
            _ if action.reason == Reason::Refused => match self.plan.gate(self.scope).decision() {
                Gate::Refused => WaitsFor::Peers,
                Gate::Unasked | Gate::Open | Gate::Bypassed => WaitsFor::Accept,
            },
            _ if self.applied.postponed.iter().any(|it| it.belongs_to(&key)) => {
                WaitsFor::OtherChange
            }
            None => WaitsFor::NextRun,
            Some(_) if vetoes.services_of(Source::Writer).contains_key(&key) => WaitsFor::Writer,
            Some(it) if it.cause == Cause::NotReached => WaitsFor::OtherChange,
            // This host has not got a slot of the lease, by which hosts take turns.
            Some(it) if is_from(Source::Turn, it) || is_from(Source::Lease, it) => WaitsFor::Peers,
            // `pre_script` has objected.
            Some(it) if it.trouble == Trouble::Refused && is_from(Source::Script, it) => {
                WaitsFor::Tool
            }
            Some(problem) => return Position::failed(problem),
        };
        Position::waits(what)
    }

    /// Returns the position of a compose service whose containers have failed or are not verified
    /// yet.
    fn by_verdict(&self, action: &Action) -> Option<Position> {
        let key = action.key();
        if let Some(problem) = self.failed_or_stalled.get(&key) {
            return Some(Position::failed(problem));
        }
        let is_tried = self.applied.action(&key).is_some_and(|tried| tried.step != Step::Remove);
        let what = match self.applied.verdicts.get(&key) {
            _ if self.applied.open.contains(&key) => WaitsFor::Verification,
            Some(Verdict::Starting | Verdict::Undecided(_)) => WaitsFor::Verification,
            // An action without a verdict was not reached, because an earlier change was not good.
            None if is_tried => WaitsFor::OtherChange,
            None if self.is_still_starting(&key) => WaitsFor::Verification,
            Some(Verdict::Good | Verdict::Bad(_)) | None => return None,
        };
        Some(Position::waits(what))
    }

    /// Returns true if the last change of the compose service was still starting when its run ended
    /// (the probation is `unverified`), and a health check of it still has no result.
    fn is_still_starting(&self, key: &ServiceKey) -> bool {
        let mut containers = self.plan.observation.containers_of(key);
        let probation = self.record.probation.as_ref().filter(|probation| probation.unverified);
        probation.is_some_and(|probation| probation.keys().any(|changed| changed == *key))
            && containers.any(|container| StatusText::HealthStarting.is_in(&container.status))
    }
}
