//! The refusal of taking a stack or a compose service down.

use std::collections::BTreeSet;

use super::refusal::{Refusal, RefusalKind};
use crate::decide::plan::key::ServiceKey;
use crate::decide::plan::leaving::Leaving;
use crate::decide::plan::memory::Memory;
use crate::decide::plan::types::{Desired, DesiredStack, Observed};

/// The refusals of a removal. Each covers a whole project, so that none goes in part.
pub fn removal(leaving: &Leaving, observed: &Observed) -> Vec<Refusal> {
    let (Leaving { folder, removed, doubt, .. }, mut found) = (leaving, Vec::new());
    for project in removed.iter().map(|key| &key.project).collect::<BTreeSet<_>>() {
        let mut keys = removed.iter().filter(|key| key.project == *project);
        let anonymous = keys.find_map(|key| observed.anonymous_volume(key));
        let reasons: Vec<String> = doubt.map(str::to_owned).into_iter().chain(anonymous).collect();
        found.extend((!reasons.is_empty()).then(|| Refusal {
            kind: RefusalKind::Removal,
            project: project.clone(),
            services: BTreeSet::new(),
            topology: None,
            description: format!("{folder} would be taken down: {}", reasons.join("; ")),
            way_out: "revert the commit; or if it is meant".to_owned(),
            fingerprint: format!("removal {project}: {folder}"),
        }));
    }
    found
}

/// Finds the compose services that would lose an anonymous volume with their last container.
pub fn scaled_to_zero(stack: &DesiredStack, memory: &Memory, observed: &Observed) -> Vec<Refusal> {
    let mut found = Vec::new();
    for (name, _) in stack.services.iter().filter(|(_, service)| service.replicas == 0) {
        let key = ServiceKey::new(&stack.project, name);
        // The containers of a change that goes back were never part of a release.
        let was_on = memory.service(&key).is_some_and(|past| past.replicas > 0);
        let Some(volume) = observed.anonymous_volume(&key).filter(|_| was_on) else { continue };
        found.push(Refusal {
            kind: RefusalKind::Removal,
            project: stack.project.clone(),
            services: BTreeSet::from([name.clone()]),
            topology: None,
            description: format!("{name} would have no container: {volume}"),
            way_out: "revert the commit; or if that data is not needed".to_owned(),
            fingerprint: format!("removal {}/{name}: scale 0", stack.project),
        });
    }
    found
}

/// The refusals to remove compose services that neither git nor the configuration has dropped. One that has
/// lost its container counts too, until that is `accepted`.
pub fn dropped_by_host(
    desired: &Desired,
    observed: &Observed,
    accepted: &BTreeSet<String>,
) -> Vec<Refusal> {
    let mut found = Vec::new();
    for (key, change) in &desired.dropped_by_host {
        let ServiceKey { project, service: name } = key;
        let fingerprint = format!("removal {project}/{name}: dropped by the host");
        if observed.containers_of(key).next().is_none() && accepted.contains(&fingerprint) {
            continue;
        }
        let effect = match desired.switched_off.contains(key) {
            true => format!("the profile of {name} is off"),
            false => format!("compose no longer runs {name}"),
        };
        found.push(Refusal {
            kind: RefusalKind::Removal,
            project: project.clone(),
            services: BTreeSet::from([name.clone()]),
            topology: None,
            description: format!("{effect} because of this host, and not of git: {change}"),
            way_out: "restore the file; or if the container is to be removed".to_owned(),
            fingerprint,
        });
    }
    found
}
