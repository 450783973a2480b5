//! The danger of another name for a compose project: to docker that is another project, with new containers
//! beside the old ones and new, empty volumes. Decides nothing.

use std::collections::BTreeSet;

use super::dangers::{Danger, Kind};
use crate::decide::plan::action::{Action, Reason, Step};
use crate::decide::plan::key::ServiceKey;
use crate::decide::plan::mounts::{Mount, Source, moved};
use crate::decide::plan::policy::{turn, wanted};
use crate::decide::plan::types::{
    ContainerState, Desired, DesiredStack, Memory, Observed, Renamed,
};

/// What stands against it that a project goes by another name: one danger for all that would be made, and
/// one for each compose service that would go, which says what becomes of its data. Nothing once the
/// old name is forgotten.
pub fn renamed_project(
    renamed: &Renamed,
    desired: &Desired,
    memory: &Memory,
    observed: &Observed,
) -> Vec<Danger> {
    let Renamed { from, to, services } = renamed;
    if !memory.projects.contains_key(from) {
        return Vec::new();
    }
    let known = memory.projects.get(to);
    let is_new = |name: &&String| known.is_none_or(|known| !known.services.contains_key(*name));
    let stacks = desired.stacks.iter().filter(|stack| stack.project == *to);
    let made: BTreeSet<String> =
        stacks.flat_map(|stack| stack.services.keys()).filter(is_new).cloned().collect();
    // Else some of its compose services moved to another stack.
    let goes_on = |stack: &DesiredStack| stack.project == *from && !stack.services.is_empty();
    let is_whole = !desired.stacks.iter().any(goes_on);
    let keep = match is_whole {
        true => format!("`compose_project_name: {from}` keeps all as it is"),
        false => format!("in the compose file of project {from} it stays as it is"),
    };
    let would = |words: &str| match is_whole {
        true => format!("project {from} would be {to}{words}"),
        false => format!("it would move from project {from} to {to}{words}"),
    };
    let danger = |kind: Kind, project: &str, services: BTreeSet<String>, words: String| Danger {
        kind,
        project: project.to_owned(),
        services,
        topology: String::new(),
        words,
        way_out: format!("{keep}; else move the data by hand if it is needed"),
        fingerprint: renamed.fingerprint(),
    };
    let mut found = Vec::new();
    if !made.is_empty() {
        let words = would(", with new containers, networks and volumes");
        found.push(danger(Kind::ProjectRenamed, to, made, words));
    }
    for name in services {
        let words = data_of(name, renamed, desired, observed);
        let words = words.unwrap_or_else(|| would(""));
        found.push(danger(Kind::ProjectLeft, from, BTreeSet::from([name.clone()]), words));
    }
    found
}

/// What becomes of the writable mounts of a compose service, if it has any.
fn data_of(
    name: &str,
    renamed: &Renamed,
    desired: &Desired,
    observed: &Observed,
) -> Option<String> {
    let mine = |project: &str, service: &str| project == renamed.from && service == name;
    let containers = observed.containers.iter();
    let containers = containers.filter(|one| mine(&one.project, &one.compose_service));
    let there = containers.filter(|one| one.state != ContainerState::Absent);
    let successor =
        desired.service(&ServiceKey::new(&renamed.to, name)).map(|service| &service.mounts);
    let said = |mount: &Mount| {
        let Mount { target, source } = mount;
        let Some(mounts) = successor else {
            return format!("{target} is {source} and would stay behind");
        };
        match (source, moved(mount, mounts, None)) {
            // Only a container of the same project takes them over.
            (Source::Anonymous(_), _) => {
                format!("{target} is {source} and would be a new, empty one")
            }
            (_, None) => format!("{target} stays {source}"),
            (_, Some((from, to))) => match mounts.declared.get(target) {
                Some(Source::Volume(_)) => {
                    format!("{target} is {from} and would be {to}, which begins empty if it is new")
                }
                _ => format!("{target} is {from} and would be {to}"),
            },
        }
    };
    let all: BTreeSet<String> = there.flat_map(|one| &one.mounts).map(said).collect();
    let all: Vec<String> = all.into_iter().collect();
    (!all.is_empty()).then(|| all.join(", "))
}

/// A project that goes by another name now, once the peers and the policy had their say: where something of it
/// has to stay, nothing is made beside it.
pub fn stay_as_one(actions: &mut [Action], desired: &Desired) {
    for renamed in &desired.renamed {
        let stays = |action: &&Action| {
            let waits = action.reason.puts_off() || action.reason == Reason::Observed;
            let old = renamed.leaves(&action.key());
            old && action.step == Step::Nothing && waits
        };
        let Some(stays) = actions.iter().find(stays).cloned() else { continue };
        let made = |action: &&mut Action| action.project == renamed.to && action.makes();
        for action in actions.iter_mut().filter(made) {
            let why = format!("{} of project {} stays", stays.compose_service, renamed.from);
            action.detail = format!("{why}; {}", wanted(action));
            turn(action, stays.reason);
        }
    }
}
