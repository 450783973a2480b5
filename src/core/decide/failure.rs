//! Decides what follows from the verdicts of a run: which changes go back, with or without data, which
//! stay, and which the next run judges. Healing is never rolled back.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use super::needs::Keys;
use super::plan::ServiceKey;
use super::rollback::{ChangedServices, kept, tied_to, with_bound};

/// The reason why a good compose service keeps its new version.
pub const KEPT: &str = "it is good, holds data and is independent of what failed";

/// Compose services, each with a reason that follows "because".
pub type Reasons = BTreeMap<ServiceKey, String>;

/// The reason why nothing goes back by default once a `one_shot` has completed.
pub fn after_migration(one_shot: &ServiceKey) -> String {
    format!("{} ran, and may have migrated data", one_shot.service)
}

/// A failure that speaks against a target.
#[derive(Debug, Clone, Default)]
pub struct Fault {
    /// True if a container ran and failed, false if the engine refused it.
    pub has_run: bool,
    /// Its direct and indirect dependencies.
    pub needs: Keys,
    /// The compose services whose change makes sense only with its own.
    pub bound: Keys,
}

/// The facts about a run that has its verdicts.
#[derive(Debug, Default)]
pub struct Verdicts {
    /// The changed compose services, with their ties.
    pub changed: ChangedServices,
    /// The changes and first starts that have failed.
    pub faults: BTreeMap<ServiceKey, Fault>,
    /// The compose services that are left without a verdict.
    pub undecided: Reasons,
    /// Those that were good before their soak.
    pub verified: Keys,
    /// Those that this run has acted on.
    pub acted_on: Keys,
    /// Those whose containers no run has accepted yet.
    pub unverified: Keys,
    /// Those whose containers have exited with 0.
    pub completed: Keys,
    /// The one-shots among them that the change has created.
    pub migrations: Keys,
    /// Those that may not go back in any case.
    pub hindered: Reasons,
    /// Those with `on_failure: "rollback"`.
    pub insistent: Keys,
    /// Those whose old container has served throughout.
    pub still_served: Keys,
    /// Those of a project that takes the place of another, as after a rename.
    pub as_a_whole: Keys,
    /// Those under either name of a renamed project.
    pub in_rename: Keys,
    /// The changed compose services whose data nobody else has written since its copy.
    pub restorable: Keys,
}

/// The consequences of the verdicts.
#[derive(Debug, Default)]
pub struct Ruling {
    /// The compose services that failed by themselves, and go back.
    pub culprits: Keys,
    /// Those that go back with them.
    pub companions: Keys,
    /// Those of both that go back with their data.
    pub with_data: Keys,
    /// The changes that stay in place.
    pub skipped_rollbacks: Reasons,
    /// The compose services whose change the next run judges.
    pub open: Keys,
}

/// Finds the consequences of the verdicts of a run.
pub fn find(run: &Verdicts) -> Ruling {
    let waiting = run.waiting();
    let with_data = run.with_data(&waiting);
    let hindrance = |key: &ServiceKey| {
        // An old container that has served through a migration suits its result.
        let migration =
            run.migration_beside(&with_data).filter(|_| !run.still_served.contains(key));
        let awaited = run.undecided.values().next().filter(|_| waiting.contains(key));
        run.hindrance(key, migration).or(awaited.cloned())
    };
    let mut ruling =
        Ruling { skipped_rollbacks: run.undecided.clone(), open: run.open(), ..Ruling::default() };
    let mut failed = Keys::new();
    for key in run.faults.keys() {
        match hindrance(key) {
            Some(why) => ruling.skipped_rollbacks.extend([(key.clone(), why)]),
            None => failed.extend([key.clone()]),
        }
    }
    if !failed.is_empty() {
        let reversible =
            run.changed.all.iter().filter(|key| hindrance(key).is_none()).cloned().collect();
        ruling.with_data = with_data;
        run.take_back(&failed, &reversible, &mut ruling);
    }
    ruling
}

impl Verdicts {
    /// The compose services whose failure may be owed to a migration that is still under way.
    fn waiting(&self) -> Keys {
        let undecided: Keys = self.undecided.keys().cloned().collect();
        let unready = tied_to(&(&undecided - &self.verified), &self.changed);
        with_bound(&unready | &undecided, &self.changed)
    }

    /// Data goes back only with every changed compose service that has used it.
    fn with_data(&self, waiting: &Keys) -> Keys {
        let migration = self.migration_beside(&self.restorable);
        let is_free = |key| self.hindrance(key, migration).is_none() && !waiting.contains(key);
        if self.restorable.iter().all(is_free) { self.restorable.clone() } else { Keys::new() }
    }

    /// A migration that is not undone with its data.
    fn migration_beside(&self, with_data: &Keys) -> Option<&ServiceKey> {
        self.migrations.iter().find(|key| !with_data.contains(key))
    }

    fn hindrance(&self, key: &ServiceKey, migration: Option<&ServiceKey>) -> Option<String> {
        let migration = migration.filter(|_| !self.insistent.contains(key));
        self.hindered.get(key).cloned().or(migration.map(after_migration))
    }

    /// The parts of a change are judged together, but a later change is not held up.
    fn open(&self) -> Keys {
        let mut open: Keys = self.undecided.keys().cloned().collect();
        if !open.is_empty() {
            let is_fresh = !open.is_disjoint(&self.acted_on);
            let parts = self.changed.all.iter().filter(|key| self.unverified.contains(key));
            open.extend(parts.filter(|key| is_fresh || !self.acted_on.contains(key)).cloned());
        }
        open
    }

    /// Selects the `reversible` compose services that go back with the `failed` ones. A container that
    /// ran and failed speaks against the whole change, and a renamed project moves as a whole. One
    /// that the engine refused takes only those that are bound to it.
    fn take_back(&self, failed: &Keys, reversible: &Keys, ruling: &mut Ruling) {
        let culprits = self.culprits(failed);
        let bound: Keys = culprits.iter().flat_map(|key| self.faults[key].bound.clone()).collect();
        let mut going = if !culprits.is_disjoint(&self.as_a_whole) {
            reversible.clone()
        } else if culprits.iter().any(|key| self.faults[key].has_run) {
            let kept = &self.worth_keeping(failed, &(&bound | &ruling.with_data)) & reversible;
            ruling.skipped_rollbacks.extend(kept.iter().map(|key| (key.clone(), KEPT.to_owned())));
            reversible - &kept
        } else {
            reversible & &bound
        };
        going.retain(|key| !self.completed.contains(key));
        going.extend(failed | &ruling.with_data);
        ruling.companions = &going - &culprits;
        ruling.culprits = culprits;
    }

    /// Those of the `failed` that need no other of them. If `web` fails without its `db`, that is `db`.
    fn culprits(&self, failed: &Keys) -> Keys {
        failed.iter().filter(|key| self.faults[*key].needs.is_disjoint(failed)).cloned().collect()
    }

    /// The good changes with data that stay, such as the upgrade of a database beside a failed proxy.
    fn worth_keeping(&self, failed: &Keys, must_go: &Keys) -> Keys {
        &(&kept(failed, &self.changed) - must_go) - &self.in_rename
    }
}
