//! Lists the blocked starts that `renew accept` can allow: that on a volume which has vanished, and that
//! of a second copy of a stack. Changes nothing.
//!
//! The preflight blocks them. A consent lasts only as long as its obstacle, so that it covers no later
//! loss of the same volume.

use std::collections::{BTreeMap, BTreeSet};

use super::Target;
use crate::observe::Observation;
use crate::preflight::Preflight;
use crate::preflight::vanished_volumes::{self, VanishedVolumes};
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_core::decide::plan::{Refusal, RefusalKind};
use renew_core::state::{Record, releases};
use renew_stacks::model::Model;
use renew_stacks::model::views::ServiceView;

const KINDS: [RefusalKind; 2] = [RefusalKind::VolumeVanished, RefusalKind::RunsAlready];

/// Finds them, accepted or not.
///
/// # Errors
/// Fails if the engine does not answer, or the state cannot be read.
pub fn refusals(
    scope: RunScope<'_>,
    target: &Target,
    observation: &Observation,
    record: &Record,
) -> Result<Vec<Refusal>, Problem> {
    let (cx, service) = (scope.cx, scope.name());
    let preflight = Preflight::new(cx.clients, &target.stacks, observation, &[], scope.top());
    let mut refusals = preflight.in_pass(cx, service).second_copies()?;
    let volumes =
        VanishedVolumes { engine: cx.clients.engine()?, state: &cx.state, service, record };
    for (project, mounted) in mounted_volumes(scope, target, record) {
        for volume in volumes.among(&mounted)? {
            refusals.push(vanished_volumes::refusal(&project, &volume));
        }
    }
    Ok(refusals)
}

/// Selects the consents of a `record` to such starts whose obstacle is still there. All of them stay if
/// that cannot be told.
pub fn still_accepted(
    scope: RunScope<'_>,
    target: &Target,
    observation: &Observation,
    record: &Record,
) -> BTreeSet<String> {
    let mut consents = record.accepted.clone();
    consents.retain(|consent| KINDS.iter().any(|kind| kind.has_fingerprint(consent)));
    if !consents.is_empty()
        && let Ok(found) = refusals(scope, target, observation, record)
    {
        consents.retain(|consent| found.iter().any(|refusal| refusal.fingerprint == *consent));
    }
    consents
}

/// The volumes that the next containers may mount, by project: those of git, of the release, and of the
/// release to which a rollback is ordered.
fn mounted_volumes(
    scope: RunScope<'_>,
    target: &Target,
    record: &Record,
) -> BTreeMap<String, BTreeSet<String>> {
    let mut mounted: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for stack in &target.stacks.list {
        let of_project = mounted.entry(stack.project().to_owned()).or_default();
        for (_, declared) in stack.model().services() {
            of_project.extend(stack.model().volumes_created_empty(declared));
        }
    }
    let ordered = record.order.as_ref().and_then(|order| {
        let mut kept = releases::load(&scope.cx.state, scope.name()).into_iter();
        kept.find(|release| release.id == order.release)
    });
    for (key, version) in record.services().chain(ordered.iter().flat_map(|it| it.services())) {
        let model = Model::new(&version.definition);
        let volumes = model.volumes_created_empty(ServiceView::recorded(version));
        mounted.entry(key.project).or_default().extend(volumes);
    }
    mounted
}
