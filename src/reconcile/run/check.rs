//! The checks that a plan has to pass before any container stops, and the kinds of run to which
//! each applies. A sync and `renew plan` go through this one list, so that they check in the same
//! order. `admit` carries the checks out. Pure.

use super::scope::RunKind::{self, *};
use Check::*;

/// One check of the admit step. docs/reconcile.md has the details. The *release* is the version
/// that was last deployed and verified. To *heal* is to bring a container back as the release has
/// it.
#[derive(Clone, Copy)]
pub enum Check {
    /// Asks again whether enough peers are healthy, if a pull came after their answer.
    Gate,
    /// Defers the changes that belong with an image which could not be pulled.
    Ties,
    /// Lets other changes go ahead on the present image if a moved tag could not be pulled.
    Updates,
    /// Blocks a change whose image turns out to need a build only after the build step.
    Builds,
    /// Defers the changes that a person has to approve.
    Approval,
    /// Defers a change while a one-shot runs on data of which a snapshot has to be taken.
    OneShot,
    /// Defers a change while a job runs, and else keeps the jobs from starting.
    Jobs,
    /// Heals a container that is down, if git's version of it cannot be created.
    Down,
    /// Takes a slot of the lease, by which hosts take turns. Without one, the run only heals.
    Lease,
    /// Pulls an image of the release again if it is missing, and is needed for healing.
    LostImages,
    /// Waits for another service that creates a network, volume or container for this one.
    Provider,
    /// Waits while another run updates files of the working tree.
    Repository,
    /// Blocks the containers that are known to fail, as on a port that is taken.
    Preflight,
    /// Leaves a compose service alone for a while if it has failed again and again.
    BackOff,
    /// Keeps a container until the one that takes its port or name can be created.
    Handover,
    /// Reports that the image for a rollback is gone.
    OldImages,
    /// Blocks what needs a changed network that cannot be recreated.
    Networks,
    /// Keeps the files of the service at their old version if a change is refused or deferred.
    Refusals,
    /// Reports a file of the working tree that cannot be replaced.
    Files,
    /// Lets `renew rollback` or a restore go ahead only if the old release can be created.
    WayBack,
    /// Leaves a change of the stack that renew runs in to the helper container.
    OwnStack,
    /// Runs the `pre_script` of the service, which may object to the change.
    Script,
}

impl Check {
    /// All checks in their order. Those up to `Lease` may replace the actions of the plan, so they
    /// come before those that judge the actions.
    pub const ALL: &[Check] = &[
        Gate, Ties, Updates, Builds, Approval, OneShot, Jobs, Down, Lease, LostImages, Provider,
        Repository, Preflight, BackOff, Handover, OldImages, Networks, Refusals, Files, WayBack,
        OwnStack, Script,
    ];

    /// Returns true if a run of this kind has to pass the check. `Plan` and `PushPlan` are the dry
    /// runs of a sync and a push. The others after `Sync` are runs that another run starts.
    pub fn applies_to(self, kind: RunKind) -> bool {
        match self {
            Ties | Approval | Jobs | Preflight | Handover | Networks | Refusals | WayBack => {
                match kind {
                    Sync | Plan | PushPlan | HealDuringBuild | Rollback | RollbackDuringBuild => {
                        true
                    }
                }
            }
            // A failed change may have left the service down, so its rollback waits for nobody.
            Gate | Updates | Down | BackOff | Files | Script => match kind {
                Sync | Plan | PushPlan | HealDuringBuild => true,
                Rollback | RollbackDuringBuild => false,
            },
            // A sync that gets no slot is repeated later by itself, so its plan need not warn of
            // that. A push ends at such a host, so the plan of a push looks at the lease.
            Lease => match kind {
                Sync | PushPlan | HealDuringBuild => true,
                Plan | Rollback | RollbackDuringBuild => false,
            },
            // This check is about a snapshot, and neither healing nor a rollback takes one.
            OneShot => match kind {
                Sync | Plan | PushPlan => true,
                HealDuringBuild | Rollback | RollbackDuringBuild => false,
            },
            // A plan expects builds and pulls to succeed, waits for no lock, and starts no helper.
            Builds | Repository | OldImages | OwnStack => match kind {
                Sync | HealDuringBuild | Rollback | RollbackDuringBuild => true,
                Plan | PushPlan => false,
            },
            // These pull or wait. A plan does neither, and a rollback must not be delayed.
            LostImages | Provider => match kind {
                Sync | HealDuringBuild => true,
                Plan | PushPlan | Rollback | RollbackDuringBuild => false,
            },
        }
    }
}
