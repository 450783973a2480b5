//! The draft of a plan, before the data guard and the mode limit it.

use std::collections::BTreeSet;

use super::action::{Action, ImagePair, Reason, Step};
use super::dependents::follow;
use super::gist::Gist;
use super::judge::action_for;
use super::key::ServiceKey;
use super::mounts::MountSource;
use super::stop_tool::StopTool;
use super::types::{ContainerFact, Desired, Memory, Observed, Orphans, Renamed};
use crate::decide::next_command::start_advice;

/// The actions that would be taken if nothing were refused.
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
            let key = ServiceKey::new(&stack.project, name);
            let mut action = action_for(&key, service, memory, observed);
            if action.step == Step::Nothing && observed.stopped.contains_key(&key) {
                action.detail += &format!("; {}", start_advice(&desired.service));
            }
            actions.push(action);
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
        let renamed = desired.renamed.iter().find(|renamed| renamed.leaves(&key));
        let volume = observed.volume_to_keep(&key);
        let (step, detail) = match (renamed, &desired.orphans) {
            (Some(renamed), _) => (Step::Remove, describe_rename(renamed, &all)),
            (None, Orphans::Remove) => match (&desired.leaving, &volume) {
                (Some(leaving), _) => (Step::Remove, leaving.detail()),
                (None, Some(volume)) => (
                    if owes_stop(&key, observed) { Step::Remove } else { Step::Nothing },
                    format!("no longer in any compose file; stopped and kept, because {volume}"),
                ),
                (None, None) => {
                    (Step::Remove, "no longer in any compose file of this project".to_owned())
                }
            },
            (None, Orphans::Keep) => (
                Step::Nothing,
                "no longer in any compose file; kept, because remove_orphans is off".to_owned(),
            ),
            (None, Orphans::Doubt(why)) => {
                (Step::Nothing, format!("kept, because another stack may declare it: {why}"))
            }
        };
        let is_kept = volume.is_some() && renamed.is_none() && desired.leaving.is_none();
        let mut action = Action {
            project: container.project.clone(),
            compose_service: container.compose_service.clone(),
            step,
            pull: false,
            reason: if renamed.is_some() { Reason::Config } else { Reason::Orphan },
            detail,
            gist: if is_kept && step == Step::Remove { Gist::OnlyStops } else { Gist::Other },
            image: ImagePair { running: Some(container.image_id.clone()), ..ImagePair::default() },
            containers: all.iter().map(|c| c.id.clone()).collect(),
        };
        if step == Step::Remove && observed.suspended_by(&key) == Some(StopTool::Backup) {
            action.detail = format!("until its backup has ended; {}", action.wanted_in_detail());
            action.cancel(Reason::Deferred);
        }
        actions.push(action);
    }
    match &desired.leaving {
        Some(leaving) => leaving.select(&actions),
        None => actions,
    }
}

/// Returns true if an orphan runs, or may start with the engine.
fn owes_stop(key: &ServiceKey, observed: &Observed) -> bool {
    observed.is_up(key) || observed.begun.contains(key)
}

/// Describes the removal of the old containers of a compose service whose project was renamed.
fn describe_rename(renamed: &Renamed, all: &[&ContainerFact]) -> String {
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
    detail
}
