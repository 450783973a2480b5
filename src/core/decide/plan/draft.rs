//! The draft of a plan, before the data guard and the mode limit it.

use std::collections::BTreeSet;

use super::action::{Action, ImagePair, Reason, Step};
use super::dependents::follow;
use super::gist::Gist;
use super::job;
use super::judge::action_for;
use super::key::ServiceKey;
use super::memory::Memory;
use super::mounts::MountSource;
use super::policy::{Orphans, Tenure};
use super::stop_tool::StopTool;
use super::types::{ContainerFact, Desired, Observed, Renamed};
use crate::decide::next_command::NextCommand;
use crate::decide::next_command::start_advice;

/// The actions that would be taken if nothing were refused.
pub fn wanted(desired: &Desired, memory: &Memory, observed: &Observed) -> Vec<Action> {
    let mut actions = follow(own_actions(desired, memory, observed), desired, observed);
    actions.extend(departures(desired, memory, observed));
    actions
}

/// The actions of what git no longer declares.
pub fn departures(desired: &Desired, memory: &Memory, observed: &Observed) -> Vec<Action> {
    [orphans(desired, observed), job::removals(desired, memory)].concat()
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

/// Actions for the containers of our projects whose compose service is not among the known ones.
fn orphans(desired: &Desired, observed: &Observed) -> Vec<Action> {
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
        let gone = match desired.switched_off.contains(&key) {
            true => "none of its profiles is on",
            false => "no longer in any compose file",
        };
        let (step, detail) = match (renamed, &desired.leaving, &volume) {
            (Some(renamed), ..) => (Step::Remove, describe_rename(renamed, &all)),
            _ if !desired.removes(&key, observed) => {
                (Step::Nothing, format!("{gone}; kept, {}", why_kept(&key, desired, observed)))
            }
            (None, Some(leaving), _) => (Step::Remove, leaving.detail()),
            (None, None, Some(volume)) => (
                if owes_stop(&key, observed) { Step::Remove } else { Step::Nothing },
                format!("{gone}; stopped and kept, because {volume}"),
            ),
            (None, None, None) => (Step::Remove, gone.to_owned()),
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

/// The orphans that stay only until somebody accepts their removal.
pub fn spared_orphans(desired: &Desired, observed: &Observed) -> BTreeSet<ServiceKey> {
    let may_remove = matches!(desired.orphans, Orphans::Own | Orphans::Remove);
    let mut keys = BTreeSet::from_iter(orphans(desired, observed).iter().map(Action::key));
    keys.retain(|key| {
        may_remove
            && observed.tenures.get(key) == Some(&Tenure::Spared)
            && !desired.removes(key, observed)
    });
    keys
}

/// Continues the word "kept".
fn why_kept(key: &ServiceKey, desired: &Desired, observed: &Observed) -> String {
    match &desired.orphans {
        Orphans::Keep => "because remove_orphans is off".to_owned(),
        Orphans::Doubt(why) => format!("because another stack may declare it: {why}"),
        Orphans::Own | Orphans::Remove if observed.tenures.contains_key(key) => {
            let accept = NextCommand::Accept.command(&desired.service);
            format!("because it is older than the upgrade of renew; {accept} lets it go")
        }
        Orphans::Own | Orphans::Remove => "because renew has not deployed it".to_owned(),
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
