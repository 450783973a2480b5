//! Compares the target (what git declares) with what runs, for the sake of approvals. Changes
//! nothing.
//!
//! It finds which actions are changes and not just healing, and which of them may be major, such as
//! `postgres:16` to `postgres:17`. It also says what exactly a person approves: one image with one
//! definition, files and env, so that a later commit or a tag that moves again needs a new
//! approval.

use std::collections::BTreeSet;

use serde_json::json;

use super::listed_ids;
use crate::observe::Observation;
use crate::observe::images::local_image::claims_of;
use crate::run::scope::RunScope;
use crate::run::targets::predecessors::{Predecessor, data_of};
use crate::run::ties;
use renew_base::sys::sha256::sha256;
use renew_core::config::stack_settings::IdList;
use renew_core::config::value::choice::Approval;
use renew_core::config::{Mode, Service};
use renew_core::decide::plan::{
    Action, Changes, Desired, DesiredService, ImageFact, Observed, Reason, Registry, ServiceKey,
    is_change, wanted,
};
use renew_core::decide::version::{Claims, Leap, Update, is_same_tag};
use renew_core::state::ServiceRecord;
use renew_core::state::record::approvals::{Approvals, ExactTarget};
use renew_stacks::model::spelling::of_compose_2;
use renew_stacks::stack::desired::read_desired;
use renew_stacks::stack::{Stacks, declared};

/// What git declares (`stacks`, and `desired` in the planner's terms) together with what runs
/// (`observation`), for comparing the two.
pub struct Versions<'a> {
    pub scope: RunScope<'a>,
    pub stacks: &'a Stacks,
    pub desired: &'a Desired,
    pub observation: &'a Observation,
    /// The compose services that go back, stay on their release, or finish what has begun. They
    /// need no approval.
    pub exempt: BTreeSet<ServiceKey>,
}

/// The change of one compose service.
#[derive(Clone)]
pub struct Change<'a> {
    pub action: &'a Action,
    /// The setting that applies to it.
    pub approval: Approval,
    /// The versions that it is compared with.
    pub replaces: Vec<Predecessor>,
}

impl Change<'_> {
    /// The `approval` setting of a `service` for this change: the strictest among its present and
    /// former names, so that a commit cannot escape it by renaming a compose service.
    pub fn setting_in(&self, service: &Service) -> Approval {
        let names =
            self.replaces.iter().map(|old| &old.key.service).chain([&self.action.compose_service]);
        names.map(|name| service.for_compose_service(name).approval).max().unwrap_or_default()
    }
}

impl Versions<'_> {
    /// Returns true if all changes wait, so that this run neither pulls nor builds.
    pub fn is_deferred(&self) -> bool {
        matches!(self.desired.changes, Changes::Deferred(_))
    }

    /// Returns true if the target lists an ID under `approved`.
    pub fn is_approved_in_git(&self, id: &str) -> bool {
        listed_ids::is_listed(self.stacks, IdList::Approved, id)
    }

    /// Selects the `recorded` approvals that still match the target. Each is extended by the ids
    /// and digests under which its image has become known since.
    pub fn still_given(&self, recorded: &Approvals) -> Approvals {
        let mut given = recorded.given.clone();
        // A commit can take back what another has approved.
        given.retain(|it| !it.is_in_git || self.is_approved_in_git(&it.id));
        given.retain_mut(|approved| {
            let now = self.exact(&approved.target.key);
            // If only an upgrade of compose has changed the hash, the approval gets the new hash.
            let mut spellings = self.spellings(std::slice::from_ref(&now)).into_iter().flatten();
            if spellings.any(|it| it.sha256 == approved.target.sha256) {
                approved.target.sha256.clone_from(&now.sha256);
            }
            if approved.target.is(&now) {
                approved.target.image.extend(now.image);
                return true;
            }
            // The image does not match, but that proves nothing while its registry fails or the new
            // image is held back (`kept`). The approval then stays if all else is the same.
            let is_unsure = |fact: ImageFact| {
                matches!(fact.registry, Registry::Unknown(_)) || fact.kept.contains_key(&now.key)
            };
            approved.target.sha256 == now.sha256
                && self.image(&now.key).is_some_and(|(_, fact)| is_unsure(fact))
        });
        Approvals { given, ..Approvals::default() }
    }

    /// Plans the actions that would do more than heal, as if an update window were open and nothing
    /// were refused. They include the containers that are only recreated along with another
    /// (`Dependent`). Compose services that are `exempt`, or whose mode is not `Apply`, are left
    /// out.
    pub fn changes(&self, observed: &Observed) -> Vec<Action> {
        let service = self.scope.service;
        let allowed = read_desired(
            self.scope.cx.config,
            self.stacks,
            service,
            self.scope.top(),
            &Changes::Allowed,
        );
        let desired =
            Desired { stacks: allowed.stacks, changes: allowed.changes, ..self.desired.clone() };
        let memory = self.stacks.memory(&self.observation.record);
        let mut actions = wanted(&desired, &memory, observed);
        actions.retain(|action| {
            !self.exempt.contains(&action.key())
                && service.for_compose_service(&action.compose_service).mode == Mode::Apply
                && (self.follows_git(action)
                    || self.has_new_image(action)
                    || action.reason == Reason::Dependent)
        });
        actions
    }

    /// Returns true if an action brings something new from git, and does not only heal. A container
    /// that is made for healing would get the definition and files that git has by now, so it
    /// counts if those differ from the recorded ones.
    pub fn follows_git(&self, action: &Action) -> bool {
        let key = action.key();
        let memory = self.stacks.memory(&self.observation.record);
        let differs =
            memory.service(&key).zip(self.desired.service(&key)).is_some_and(|(recorded, new)| {
                recorded.definition != new.definition || recorded.files != new.files
            });
        is_change(action, self.desired, &memory) || action.makes() && differs
    }

    /// Returns true if an action gives its compose service another image, or its first.
    pub fn has_new_image(&self, action: &Action) -> bool {
        let recorded = self.observation.record.service(&action.key());
        recorded.map_or(action.makes(), |recorded| self.replaces_image(action, recorded))
    }

    /// Returns true if an action creates a container from another image than the `recorded` version
    /// has.
    fn replaces_image(&self, action: &Action, recorded: &ServiceRecord) -> bool {
        let Some((declared, image)) = self.image(&action.key()).filter(|_| action.makes()) else {
            return false;
        };
        // Compare the best that is known of the new image: the result of its build, the local image
        // if no pull is due, the digest that the registry reports, or its reference.
        match (image.build_for(declared), &image.announced_digest) {
            (Some(build), _) => build.image_id.as_ref() != Some(&recorded.image_id),
            (None, _) if image.local_id.is_some() && !action.pull => !image.is(&recorded.image_id),
            (None, Some(digest)) => !recorded.image_digests.contains(digest),
            (None, None) => recorded.image != declared.image,
        }
    }

    /// What git declares for a compose service, and the image that this stands for.
    pub fn image(&self, key: &ServiceKey) -> Option<(&DesiredService, ImageFact)> {
        let declared = self.desired.service(key)?;
        let fact = self.observation.observed.image_of(key, &declared.image)?;
        Some((declared, fact.into_owned()))
    }

    /// Returns true if `renew init` has found a change of an action's compose service pending.
    pub fn is_inherited(&self, action: &Action) -> bool {
        self.observation.record.approvals.inherited.contains(&action.key())
    }

    /// Returns true if a change needs a person's approval under its `approval` setting.
    pub fn needs_approval(&self, Change { action, approval, replaces }: &Change<'_>) -> bool {
        let mut replaced = replaces.iter().filter(|old| self.replaces_image(action, &old.version));
        match approval {
            _ if self.is_inherited(action) => {
                self.follows_git(action) || self.has_new_image(action)
            }
            Approval::Never => false,
            Approval::Major => replaced.any(|old| self.may_be_major(action, old)),
            // A stack without a release of its own may just have been renamed, which is no change.
            // It needs approval only for another image than its predecessor had.
            _ if !self.observation.record.is_release() => replaced.next().is_some(),
            Approval::Images => self.has_new_image(action),
            Approval::Always => self.follows_git(action) || self.has_new_image(action),
        }
    }

    /// Returns true if the update from the `old` version counts as major.
    ///
    /// Version numbers may not tell: they can be dates (`Calendar`), or be missing as with `latest`
    /// (`Unknown`). The update then counts if it could harm data: that of the compose service
    /// itself, or that of a database whose client it is. For a client, an unknown step counts only
    /// if its tag has moved, since a person has chosen a tag that git changes.
    fn may_be_major(&self, action: &Action, old: &Predecessor) -> bool {
        let (recorded, new) = (&old.version, action.image.declared.as_deref().unwrap_or_default());
        let [before, after] = self.claims(action, recorded).unwrap_or_default();
        let is_client = || {
            let dependencies = self.stacks.dependencies();
            ties::may_use_a_database(self.scope, &action.key(), &recorded.definition, &dependencies)
        };
        match (Update { old: (&recorded.image, before), new: (new, after) }).leap() {
            Leap::Small => false,
            Leap::Major => true,
            Leap::Calendar => self.holds_data(action, old) || is_client(),
            // The image will tell its version once it is here, and nothing is deployed before renew
            // has observed again.
            Leap::Unknown if action.pull && self.is_deferred() => false,
            Leap::Unknown if action.builds() && !self.scope.is_preview() => false,
            Leap::Unknown => {
                let is_built = self.desired.service(&action.key()).is_some_and(|it| it.build);
                let has_moved = !is_built && is_same_tag(&recorded.image, new);
                self.holds_data(action, old) || has_moved && is_client()
            }
        }
    }

    /// Returns true if a predecessor has data that a new version could harm. Its containers tell.
    /// If it has none, data is assumed for the same compose service, and one of another name is
    /// judged by its recorded mounts.
    fn holds_data(
        &self,
        action: &Action,
        Predecessor { key, version: recorded }: &Predecessor,
    ) -> bool {
        let mut containers = self.observation.containers_of(key).peekable();
        if containers.peek().is_none() {
            return *key == action.key() && !recorded.is_job() || !data_of(recorded).is_empty();
        }
        containers.any(|container| ties::holds_data(self.scope, container, &recorded.files))
    }

    /// The versions that the old and the new image state in their labels and variables. Returns
    /// `None` unless the action brings a new image that is already on the host.
    fn claims(&self, action: &Action, recorded: &ServiceRecord) -> Option<[Claims; 2]> {
        let (declared, image) = self.image(&action.key())?;
        let new_id =
            image.local_id.filter(|_| !action.pull && self.replaces_image(action, recorded))?;
        let images = [(&recorded.image, &recorded.image_id), (&declared.image, &new_id)];
        Some(images.map(|(reference, id)| claims_of(self.scope.cx.clients, reference, id)))
    }

    /// Describes a change to the person who is asked, as in "db: postgres:16 -> postgres:17". For
    /// an unchanged reference it gives the versions that the images state, or else the planned
    /// step.
    pub fn describe(&self, Change { action, replaces, .. }: &Change<'_>) -> String {
        let old = replaces.first();
        let claims = old.and_then(|old| self.claims(action, &old.version));
        let versions = claims.and_then(|[old, new]| new.after(old)).unwrap_or_default();
        let what =
            match (old.map(|old| &old.version.image), &action.image.declared, versions.step()) {
                (Some(old), Some(new), _) if old != new => format!("{old} -> {new}"),
                (_, Some(new), Some(step)) => format!("{step} ({new})"),
                _ => format!("{}, {}", action.step, action.detail),
            };
        let mut text = format!("{}: {what}", action.compose_service);
        if let Some(old) = old.filter(|old| old.key.service != action.compose_service) {
            text += &format!(", compared with {}", old.key.service);
        }
        if let Some(releases) = versions.releases {
            text += &format!(" ({releases})");
        }
        text
    }

    /// Identifies exactly what a person approves for a compose service: the names of one image, and
    /// a hash of everything else. Both are empty if git declares no image for it, as in a removal.
    pub fn exact(&self, key: &ServiceKey) -> ExactTarget {
        let Some((declared, fact)) = self.image(key) else {
            return ExactTarget { key: key.clone(), sha256: String::new(), image: BTreeSet::new() };
        };
        let reference = &declared.image;
        // The image is named by the key of its build, or by a reference that pins a digest. One
        // that has yet to be pulled has the registry's digest, and a local one its digests and its
        // id.
        let image = match (fact.build_for(declared), &fact.local_id, &fact.registry) {
            (Some(build), ..) => [build.key.clone()].into(),
            _ if reference.contains('@') => [reference.clone()].into(),
            (None, None, _) | (None, _, Registry::Newer) => {
                fact.announced_digest.iter().cloned().collect()
            }
            (None, Some(id), _) => fact.digests.iter().chain([id]).cloned().collect(),
        };
        ExactTarget { key: key.clone(), sha256: hash_of(declared, &declared.definition), image }
    }

    /// The same `targets` with the hashes that older versions of compose would give, since those
    /// print a definition differently. An upgrade of compose must take no approval back.
    fn spellings(&self, targets: &[ExactTarget]) -> [Vec<ExactTarget>; 2] {
        let respell = |target: &ExactTarget, index: usize| {
            let (stack, service) = declared(&self.stacks.list, &target.key)?;
            let definition = &of_compose_2(&stack.model().definition(service))[index];
            Some(hash_of(self.desired.service(&target.key)?, &sha256(&definition.to_string())))
        };
        [0, 1].map(|index| {
            let respelled = targets.iter().map(|it| ExactTarget {
                sha256: respell(it, index).unwrap_or_else(|| it.sha256.clone()),
                ..it.clone()
            });
            respelled.collect()
        })
    }

    /// The ID of `targets`, and those that they had under older versions of compose.
    pub fn ids_of(&self, targets: &[ExactTarget]) -> [String; 3] {
        let [later, earlier] = self.spellings(targets);
        [targets, &later, &earlier].map(|spelling| self.id_of(spelling))
    }

    /// The ID by which a person approves these `targets` together.
    fn id_of(&self, targets: &[ExactTarget]) -> String {
        let mut text = String::new();
        for ExactTarget { key, sha256, image } in targets {
            // An image has several names, and the ID must not change with a pull. So prefer the
            // digest that the registry reports, which is known before and after, then any digest.
            let registry_digest = self
                .image(key)
                .and_then(|(_, fact)| fact.announced_digest)
                .filter(|it| image.contains(it));
            text += &json!([
                key,
                sha256,
                registry_digest.as_ref().or(image.iter().min_by_key(|it| !it.contains('@')))
            ])
            .to_string();
        }
        listed_ids::id_for(self.scope, &text)
    }
}

/// The hash of all that a person approves beside the image, with this hash of the `definition`.
fn hash_of(declared: &DesiredService, definition: &str) -> String {
    let DesiredService { image, files, env, replicas, .. } = declared;
    sha256(&json!([definition, image, files, env, replicas]).to_string())
}
