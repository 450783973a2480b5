//! The planner: turns desired, recorded and observed state into one action per compose service. It
//! runs again after every effect, so a crash at any point needs no recovery of its own.

mod action;
mod build;
mod decision;
mod dependents;
mod draft;
mod files;
mod gist;
mod guard;
mod job;
mod judge;
mod kept;
mod key;
mod leaving;
mod limits;
mod memory;
mod mounts;
mod policy;
mod resource;
mod sharing;
mod stop_tool;
mod ties;
mod types;
mod unmounted;
mod waits;

#[cfg(test)]
mod tests;

pub use action::{Action, ImagePair, Reason, Step};
pub use build::mark_unbuilt;
pub use dependents::{settle, together};
pub use draft::{spared_orphans, wanted};
pub use gist::{BACK, Gist, networks as networks_in_words};
pub use guard::dropped_by_host;
pub use guard::{
    Refusal, RefusalKind, changed_topology, exposing, keep_whole, keeps_back, refusals, stay_as_one,
};
pub use guard::{
    data_moves, is_mismatch_of, moves_mount_of, once_used, refuse_for, topology_fingerprint,
};
pub use key::ServiceKey;
pub use leaving::Leaving;
pub use limits::blocked;
pub use memory::{Memory, ProjectMemory, ServiceMemory};
pub use mounts::{Mount, MountSource, Mounts};
pub use policy::{
    Builder, Changes, EnvRestart, Fetch, FilesAction, Heal, Lifetime, Orphans, Policy, RecreateOn,
    Tenure,
};
pub use resource::Resource;
pub use sharing::{Join, Joined, Parent, Shared, Tie};
pub use stop_tool::StopTool;
pub use ties::{Sequence, Ties, is_name_of, needs, stack_order, ties};
pub use types::{
    Blanks, BuildFact, ContainerFact, ContainerState, Definition, Desired, DesiredService,
    DesiredStack, EncryptedSecret, ImageFact, KeptImage, KeptUntil, Observed, Registry, Renamed,
};
pub use unmounted::{Database, DatabaseFormat, UnmountedData, failed_search_fingerprint};
pub use waits::{HealingPlan, at_rest, is_change, put_off, resting};

use dependents::follow;

/// Plans one action for every compose service and every orphan, ordered by stack, then by name.
pub fn plan(desired: &Desired, memory: &Memory, observed: &Observed) -> Vec<Action> {
    let mut judged = draft::own_actions(desired, memory, observed);
    let orphans = draft::departures(desired, memory, observed);
    let mut rounds = 0..judged.len();
    loop {
        let mut drafted = follow(judged.clone(), desired, observed);
        drafted.extend(orphans.iter().cloned());
        let guarded = guard::guard(drafted.clone(), desired, memory, observed);
        let guarded = limits::apply_observe_mode(guarded, desired);
        // A dependent that is refused or only observed keeps its parent from changing: plan again.
        let mut changed = false;
        for ((own, drafted), guarded) in judged.iter_mut().zip(&drafted).zip(&guarded) {
            if guarded != drafted {
                own.clone_from(guarded);
                changed = true;
            }
        }
        if !changed || rounds.next().is_none() {
            return guarded;
        }
    }
}
