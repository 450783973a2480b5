//! What a run sees beside its plan and only tells: images that could not be asked for, and who runs and is
//! not active; and where it begins, for those who ask later. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::Run;
use crate::decide::plan::{Registry, ServiceKey};
use crate::docker::engine::State;
use crate::reconcile::observe::Observation;
use crate::reconcile::preflight::exposure::Exposure;
use crate::reconcile::report::{Seen, Story};

impl Run<'_> {
    /// What is so beside what is planned, and changes nothing.
    pub(super) fn seen(&self, sight: &Observation) -> Seen {
        let unknown = sight
            .observed
            .images
            .iter()
            .filter(|(_, fact)| matches!(fact.registry, Registry::Unknown(_)));
        let unasked =
            unknown.filter_map(|(name, _)| Some((name.clone(), self.host.lookup_failure(name)?)));
        let mut inactive = BTreeSet::new();
        for stack in &self.stacks.list {
            let (project, active) = (stack.project(), stack.model());
            let off = stack.resolved.services.iter().filter(|name| active.service(name).is_none());
            let keys = off.map(|name| ServiceKey::new(project, name));
            // Another stack of the project may have it.
            let keys = keys.filter(|key| self.desired.service(key).is_none());
            let runs =
                |key: &ServiceKey| sight.of(key).any(|container| container.state == State::Running);
            // Or another service of the configuration, with the same files and the profile on.
            let ownership = self.cx.worktree.ownership();
            let others = |key: &ServiceKey| {
                let mut keepers = ownership.keepers(key).iter();
                keepers.any(|keeper| keeper != self.service.name.as_str())
                    || self.cx.siblings.is_claimed(key)
            };
            inactive.extend(keys.filter(|key| runs(key) && !others(key)));
        }
        let exposures = self.exposures.iter().map(Exposure::warning).collect();
        Seen { unasked: unasked.collect(), inactive, exposures }
    }

    /// Where the run begins, for those who ask later.
    pub(super) fn story(&self) -> Story {
        let (mut images, mut grown) = (BTreeMap::new(), BTreeSet::new());
        for (project, past) in &self.record.projects {
            for (name, known) in &past.services {
                let key = ServiceKey::new(project, name);
                let declared = self.effective().1.service(&key);
                if declared.is_some_and(|declared| declared.replicas > known.replicas) {
                    grown.insert(key.clone());
                }
                images.insert(key, known.image.clone());
            }
        }
        let from = self.record.commit.clone();
        // What is kept up may be what was there before, or what a person put back.
        let stays = self.stacks.fallen_back.is_some() || self.record.hold.is_some();
        let commit = if stays { from.clone() } else { self.cx.target.id.clone() };
        let top = self.cx.git.top();
        let beside = self.stacks.list.iter().flat_map(|stack| &stack.resolved.untracked);
        let here = beside.filter(|(path, _)| path.exists()).map(|(path, _)| path);
        let beside = here.map(|path| path.strip_prefix(top).unwrap_or(path).display().to_string());
        let (used, beside) = (self.stacks.paths(), beside.collect());
        Story { from, commit, images, grown, used, beside, ..Story::default() }
    }
}
