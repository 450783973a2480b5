//! Finds the changes that wait for `renew approve`, and those that have a tie to them. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::json;

use crate::config::Mode;
use crate::config::value::choice::Approval;
use crate::decide::plan::{
    Action, Changes, Desired, DesiredService, ImageFact, Reason, Registry, ServiceKey, Step,
    is_change, wanted,
};
use crate::decide::version::{VersionChange, is_major};
use crate::reconcile::observe::Observation;
use crate::reconcile::observe::local_image::claims_of;
use crate::reconcile::run::scope::{RunKind, RunScope};
use crate::reconcile::run::ties::{self, Versions};
use crate::reconcile::stack::desired::read_desired;
use crate::reconcile::stack::{Stacks, declared};
use crate::secrets::hide;
use crate::state::approvals::{ApprovalRequest, Approvals, ExactTarget};
use crate::state::{Record, ServiceRecord};
use crate::sys::fs::text_or_empty;
use crate::sys::sha256::sha256;

/// The number of hex digits of an ID.
const ID_CHARS: usize = 10;

/// What a run has found out about approvals.
#[derive(Default)]
pub struct Asking {
    stage: Stage,
    /// The state for the record, once the run has looked.
    found: Option<Approvals>,
    /// The targets that the request is for.
    pub(crate) targets: Vec<ExactTarget>,
    /// The compose services that wait, each with the event that it waits for.
    pub(super) waits: BTreeMap<ServiceKey, String>,
}

#[derive(Default, Clone, Copy, PartialEq)]
enum Stage {
    #[default]
    Open,
    /// The question waits for a pull, since only the image tells its version.
    AfterPull,
    /// The pulls are over.
    Due,
    /// The plan is admitted.
    Closed,
}

/// A target, compared with what runs.
pub(super) struct Comparison<'a> {
    pub scope: RunScope<'a>,
    pub stacks: &'a Stacks,
    pub desired: &'a Desired,
    pub observation: &'a Observation,
    /// The compose services that go back, stay, or finish what has begun, and so do not ask.
    pub is_exempt: &'a dyn Fn(&ServiceKey) -> bool,
}

impl Asking {
    /// Looks at an observation. Returns true if other compose services wait from now on.
    pub(super) fn review(&mut self, at: &Comparison<'_>) -> bool {
        let recorded = &at.observation.record.approvals;
        let is_idle = !at.scope.service.asks_approval() && *recorded == Approvals::default();
        if is_idle
            || self.stage == Stage::Closed
            || at.stacks.fallen_back.is_some()
            || !at.observation.record.is_release()
        {
            return false;
        }
        let found = self.found.insert(at.still_given(recorded));
        let changes = at.changes();
        let unapproved = changes.iter().filter(|it| {
            !found.of(&it.key()).is_some_and(|given| given.target.is(&at.exact(&it.key())))
                && at.policy(it) != Approval::Never
        });
        let (pulling, others): (Vec<&Action>, Vec<&Action>) =
            unapproved.clone().partition(|it| it.pulls());
        let may_pull = matches!(self.stage, Stage::Open | Stage::AfterPull)
            && at.scope.kind == RunKind::Sync
            && !matches!(at.desired.changes, Changes::Deferred(_));
        // A start does not wait for the pulls of others, so it cannot be asked about later.
        if may_pull
            && !pulling.is_empty()
            && others.iter().all(|it| it.step != Step::Start || !at.needs_approval(it))
        {
            self.stage = Stage::AfterPull;
            return false;
        }
        let asking: Vec<&Action> = unapproved.filter(|it| at.needs_approval(it)).collect();
        self.targets = asking.iter().map(|it| at.exact(&it.key())).collect();
        if asking.is_empty() {
            return false;
        }
        let request = found.request.insert(ApprovalRequest {
            id: at.id_of(&self.targets),
            changes: asking.iter().map(|it| hide(&at.describe(it))).collect(),
        });
        let (event, n_before) =
            (format!("{} (needs_approval)", request.command(at.scope.name())), self.waits.len());
        self.waits
            .extend(at.tied_to(&asking, &changes).into_iter().map(|key| (key, event.clone())));
        self.waits.len() > n_before
    }

    /// Gives a record the findings.
    pub(super) fn enter(&self, record: &mut Record) {
        if let Some(found) = &self.found {
            record.approvals.clone_from(found);
        }
    }

    /// Returns true if the question was put off for a pull, and is due with the next observation.
    pub fn falls_due(&mut self) -> bool {
        std::mem::replace(&mut self.stage, Stage::Due) == Stage::AfterPull
    }

    /// Keeps the answer for the rest of the run.
    pub fn close(&mut self) {
        self.stage = Stage::Closed;
    }
}

impl Comparison<'_> {
    fn policy(&self, action: &Action) -> Approval {
        self.scope.service.for_compose_service(&action.compose_service).approval
    }

    /// The approvals that are for the present target. Each learns the further names of its image.
    fn still_given(&self, recorded: &Approvals) -> Approvals {
        let mut given = recorded.given.clone();
        given.retain_mut(|it| {
            let now = self.exact(&it.target.key);
            if it.target.is(&now) {
                it.target.image.extend(now.image);
                return true;
            }
            // The approved image may be in a registry that fails for now.
            let is_unsure = |fact: ImageFact| {
                matches!(fact.registry, Registry::Unknown(_)) || fact.kept.contains_key(&now.key)
            };
            it.target.sha256 == now.sha256
                && self.image(&now.key).is_some_and(|(_, fact)| is_unsure(fact))
        });
        Approvals { request: None, given }
    }

    /// The actions that would do more than heal, with those that follow from them, whatever the time.
    fn changes(&self) -> Vec<Action> {
        let desired =
            read_desired(self.stacks, self.scope.service, self.scope.top(), &Changes::Allowed);
        let desired =
            Desired { stacks: desired.stacks, changes: desired.changes, ..self.desired.clone() };
        let mut actions = wanted(
            &desired,
            &self.stacks.memory(&self.observation.record),
            &self.observation.observed,
        );
        actions.retain(|it| {
            !(self.is_exempt)(&it.key())
                && self.scope.service.for_compose_service(&it.compose_service).mode == Mode::Apply
                && (self.is_change(it) || it.reason == Reason::Dependent)
        });
        actions
    }

    /// A container that is made for healing would get all that git has by now, so that counts too.
    fn is_change(&self, action: &Action) -> bool {
        let (key, memory) = (action.key(), self.stacks.memory(&self.observation.record));
        let differs =
            memory.service(&key).zip(self.desired.service(&key)).is_some_and(|(past, new)| {
                past.definition != new.definition || past.files != new.files
            });
        is_change(action, self.desired, &memory)
            || action.makes() && differs
            || self.has_new_image(action)
    }

    fn has_new_image(&self, action: &Action) -> bool {
        let key = action.key();
        let Some((declared, image)) = self.image(&key).filter(|_| action.makes()) else {
            return false;
        };
        let Some(past) = self.observation.record.service(&key) else { return true };
        match (image.build_for(declared), &image.local_id) {
            (Some(build), _) => build.image_id.as_ref() != Some(&past.image_id),
            (None, Some(id)) if !action.pull => {
                *id != past.image_id && !image.aliases.contains(&past.image_id)
            }
            (None, _) => image
                .meant
                .as_ref()
                .map_or(past.image != declared.image, |it| !past.image_digests.contains(it)),
        }
    }

    fn image(&self, key: &ServiceKey) -> Option<(&DesiredService, ImageFact)> {
        let declared = self.desired.service(key)?;
        Some((
            declared,
            ImageFact::clone(&self.observation.observed.images.get(&declared.image)?.seen_by(key)),
        ))
    }

    fn needs_approval(&self, action: &Action) -> bool {
        let key = action.key();
        match (
            self.policy(action),
            self.observation.record.service(&key).zip(action.image.declared.as_ref()),
        ) {
            (Approval::Always, _) => self.is_change(action),
            (Approval::Images, _) => self.has_new_image(action),
            (Approval::Major, Some((past, new))) if self.has_new_image(action) => {
                let mut containers = self.observation.containers_of(&key).peekable();
                let may_have_data = containers.peek().is_none()
                    || containers.any(|it| ties::holds_data(self.scope, it, &past.files));
                is_major(&past.image, new, self.versions(action).as_ref()).unwrap_or(may_have_data)
            }
            (Approval::Never | Approval::Major, _) => false,
        }
    }

    fn versions(&self, action: &Action) -> Option<VersionChange> {
        let (past, (declared, image)) =
            (self.observation.record.service(&action.key())?, self.image(&action.key())?);
        let (clients, new) = (self.scope.cx.clients, image.local_id.filter(|_| !action.pull)?);
        claims_of(clients, &declared.image, &new).after(claims_of(
            clients,
            &past.image,
            &past.image_id,
        ))
    }

    fn describe(&self, action: &Action) -> String {
        let versions =
            self.versions(action).filter(|_| self.has_new_image(action)).unwrap_or_default();
        let what = match (
            self.observation.record.service(&action.key()),
            &action.image.declared,
            versions.step(),
        ) {
            (Some(past), Some(new), _) if past.image != *new => format!("{} -> {new}", past.image),
            (_, Some(new), Some(step)) => format!("{step} ({new})"),
            _ => format!("{}, {}", action.step, action.detail),
        };
        format!(
            "{}: {what}{}",
            action.compose_service,
            versions.releases.map(|it| format!(" ({it})")).unwrap_or_default()
        )
    }

    fn exact(&self, key: &ServiceKey) -> ExactTarget {
        let Some((declared, fact)) = self.image(key) else {
            return ExactTarget { key: key.clone(), sha256: String::new(), image: BTreeSet::new() };
        };
        let DesiredService { definition, image: reference, files, env, replicas, .. } = declared;
        let image = match (fact.build_for(declared), &fact.local_id, &fact.registry) {
            (Some(build), ..) => [build.key.clone()].into(),
            _ if reference.contains('@') => [reference.clone()].into(),
            (None, None, _) | (None, _, Registry::Newer) => fact.meant.iter().cloned().collect(),
            (None, Some(id), _) => fact.digests.iter().chain([id]).cloned().collect(),
        };
        ExactTarget {
            key: key.clone(),
            sha256: sha256(&json!([definition, reference, files, env, replicas]).to_string()),
            image,
        }
    }

    /// A hash that is keyed with what only this host knows: a definition has passwords, and notices have the ID.
    fn id_of(&self, targets: &[ExactTarget]) -> String {
        let created = self.scope.cx.git.git_dir().metadata().and_then(|it| it.created()).ok();
        let mut text =
            format!("{} {}", text_or_empty(Path::new("/etc/machine-id"), 64), json!(created));
        for ExactTarget { key, sha256, image } in targets {
            // The digest is known before the pull and after it.
            let meant =
                self.image(key).and_then(|(_, fact)| fact.meant).filter(|it| image.contains(it));
            text += &json!([
                key,
                sha256,
                meant.as_ref().or(image.iter().min_by_key(|it| !it.contains('@')))
            ])
            .to_string();
        }
        format!("{:.ID_CHARS$}", sha256(&text))
    }

    /// The compose services that are `asking`, and those of the other `changes` that have a tie to them.
    fn tied_to(&self, asking: &[&Action], changes: &[Action]) -> BTreeSet<ServiceKey> {
        let keys: Vec<ServiceKey> = changes.iter().map(Action::key).collect();
        let versions = keys.iter().map(|key| {
            let mut new = ServiceRecord::default();
            if let Some(((stack, value), (declared, image))) =
                declared(&self.stacks.list, key).zip(self.image(key))
            {
                (new.definition, new.files) =
                    (stack.model().definition(value), declared.files.clone());
                new.image_id = image
                    .local_id
                    .filter(|_| image.registry != Registry::Newer)
                    .unwrap_or(declared.image.clone());
            }
            let old = self.observation.record.service(key).cloned().unwrap_or_default();
            Versions {
                key: key.clone(),
                old,
                new,
                containers: self.observation.containers_of(key).collect(),
                is_good: false,
            }
        });
        let all = ties::describe(
            self.scope,
            &Vec::from_iter(versions),
            &ties::all_dependencies(&self.stacks.depends_on()),
            &BTreeSet::new(),
        );
        let has_tie = |one: &ServiceKey, other: &ServiceKey| {
            [&all[one].needs, &all[one].shares_with, &all[one].bound_to]
                .iter()
                .any(|it| it.contains(other))
        };
        let mut tied: BTreeSet<ServiceKey> = asking.iter().map(|it| it.key()).collect();
        while let Some(next) = keys.iter().find(|key| {
            !tied.contains(*key) && tied.iter().any(|it| has_tie(key, it) || has_tie(it, key))
        }) {
            tied.insert(next.clone());
        }
        tied
    }
}
