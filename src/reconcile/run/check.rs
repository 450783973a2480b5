//! The checks that a plan has to pass before any container stops, and the kinds of run to which
//! each applies. A sync and `renew plan` go through this one list, so that they check in the same
//! order. `admit` carries the checks out. Pure.

use super::scope::RunKind::{self, *};
use Check::*;

/// One check of the admit step. docs/reconcile.md says what each looks for.
#[derive(Clone, Copy)]
pub enum Check {
    Gate,
    Ties,
    Updates,
    Builds,
    Approval,
    Job,
    Down,
    Lease,
    LostImages,
    Provider,
    Repository,
    Preflight,
    BackOff,
    Handover,
    OldImages,
    Networks,
    Refusals,
    Files,
    WayBack,
    Script,
}

impl Check {
    /// All checks in their order. Those up to the lease may plan again.
    pub const ALL: &[Check] = &[
        Gate, Ties, Updates, Builds, Approval, Job, Down, Lease, LostImages, Provider, Repository,
        Preflight, BackOff, Handover, OldImages, Networks, Refusals, Files, WayBack, Script,
    ];

    /// Returns true if a run of this kind has to pass the check.
    pub fn applies_to(self, kind: RunKind) -> bool {
        match self {
            Ties | Approval | Preflight | Handover | Networks | Refusals | WayBack => match kind {
                Sync | Plan | PushPlan | HealDuringBuild | Rollback | RollbackDuringBuild => true,
            },
            // A failed change may have left the service down, so its rollback waits for nobody.
            Gate | Updates | Down | BackOff | Files | Script => match kind {
                Sync | Plan | PushPlan | HealDuringBuild => true,
                Rollback | RollbackDuringBuild => false,
            },
            // A sync that gets no slot of the lease is repeated by itself. A push ends at that
            // host, so only the plan of a push looks at the lease.
            Lease => match kind {
                Sync | PushPlan | HealDuringBuild => true,
                Plan | Rollback | RollbackDuringBuild => false,
            },
            // Only a change takes a snapshot.
            Job => match kind {
                Sync | Plan | PushPlan => true,
                HealDuringBuild | Rollback | RollbackDuringBuild => false,
            },
            // A plan expects builds and pulls to succeed, and waits for no lock.
            Builds | Repository | OldImages => match kind {
                Sync | HealDuringBuild | Rollback | RollbackDuringBuild => true,
                Plan | PushPlan => false,
            },
            LostImages | Provider => match kind {
                Sync | HealDuringBuild => true,
                Plan | PushPlan | Rollback | RollbackDuringBuild => false,
            },
        }
    }
}
