//! The draft of a plan, before the data guard and the mode limit it.

use std::collections::BTreeSet;

use super::action::{Action, ImagePair, Reason, Step};
use super::dependents::follow;
use super::judge::action_for;
use super::key::ServiceKey;
use super::mounts::MountSource;
use super::types::{ContainerFact, Desired, Memory, Observed, Orphans, Renamed};

/// The actions that would be taken if nothing were refused.
#[must_use]
pub fn wanted(desired: &Desired, memory: &Memory, observed: &Observed) -> Vec<Action> {
    let mut actions = follow(own_actions(desired, memory, observed), desired, observed);
    actions.extend(orphans(desired, observed));
    actions
}

/// The action of each compose service, without regard to the others.
pub fn own_actions(desired: &Desired, memory: &Memory, observed: &Observed) -> Vec<Action> {
    let mut actions = Vec::new();
    for stack in &desired.stacks {
        for (name, service) in &stack.services {
            actions.push(action_for(
                &ServiceKey::new(&stack.project, name),
                service,
                memory,
                observed,
            ));
        }
    }
    actions
}

/// Actions for the containers of our projects whose compose service is in no stack of this
/// configuration, not even under an inactive profile.
pub fn orphans(desired: &Desired, observed: &Observed) -> Vec<Action> {
    let mut seen = BTreeSet::new();
    let mut actions = Vec::new();
    for container in &observed.containers {
        let known = desired
            .known_services
            .get(&container.project)
            .is_none_or(|names| names.contains(&container.compose_service));
        let key = container.key();
        if known || !seen.insert(key.clone()) {
            continue;
        }
        let all: Vec<_> = observed.containers_of(&key).collect();
        if let Some(renamed) = desired.renamed.iter().find(|renamed| renamed.leaves(&key)) {
            actions.push(leaving(renamed, &all));
            continue;
        }
        let (step, detail) = match &desired.orphans {
            Orphans::Remove => {
                (Step::Remove, "no longer in any compose file of this project".to_owned())
            }
            Orphans::Keep => (
                Step::Nothing,
                "no longer in any compose file; kept, because remove_orphans is off".to_owned(),
            ),
            Orphans::Doubt(why) => {
                (Step::Nothing, format!("kept, because somebody may declare it: {why}"))
            }
        };
        actions.push(Action {
            project: container.project.clone(),
            compose_service: container.compose_service.clone(),
            step,
            pull: false,
            reason: Reason::Orphan,
            detail,
            image: ImagePair { running: Some(container.image_id.clone()), declared: None },
            containers: all.iter().map(|c| c.id.clone()).collect(),
        });
    }
    actions
}

/// The removal of the old containers of a compose service whose project was renamed.
fn leaving(renamed: &Renamed, all: &[&ContainerFact]) -> Action {
    let mut volumes = BTreeSet::new();
    for mount in all.iter().flat_map(|container| &container.mounts) {
        if matches!(mount.source, MountSource::Volume(_) | MountSource::Anonymous(_)) {
            volumes.insert(mount.source.to_string());
        }
    }
    let Renamed { from, to, .. } = renamed;
    let mut detail = format!("project {from} is {to} now");
    if !volumes.is_empty() {
        let volumes: Vec<String> = volumes.into_iter().collect();
        detail.push_str(&format!("; what stays behind: {}", volumes.join(", ")));
    }
    let running = all.first().map(|container| container.image_id.clone());
    Action {
        project: from.clone(),
        compose_service: all.first().map(|c| c.compose_service.clone()).unwrap_or_default(),
        step: Step::Remove,
        pull: false,
        reason: Reason::Config,
        detail,
        image: ImagePair { running, declared: None },
        containers: all.iter().map(|container| container.id.clone()).collect(),
    }
}
