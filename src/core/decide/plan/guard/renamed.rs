//! The refusal of renaming a compose project. To docker the new name is another project, with new
//! containers beside the old ones and new, empty volumes.

use std::collections::BTreeSet;

use super::refusal::{MOVE_DATA, Refusal, RefusalKind};
use crate::decide::plan::action::{Action, Step};
use crate::decide::plan::key::ServiceKey;
use crate::decide::plan::memory::Memory;
use crate::decide::plan::mounts::{Mount, MountSource, Mounts, moved};
use crate::decide::plan::types::{Desired, Observed, Renamed};

/// The refusals of a rename: one for all new containers, and one for each compose service that would
/// be removed, describing its data. Empty once the old project has left the record.
pub fn renamed_project(
    renamed: &Renamed,
    desired: &Desired,
    memory: &Memory,
    observed: &Observed,
) -> Vec<Refusal> {
    let Renamed { from, to, services } = renamed;
    if !memory.projects.contains_key(from) {
        return Vec::new();
    }
    let stacks = desired.stacks.iter().filter(|stack| stack.project == *to);
    let mut made: BTreeSet<String> =
        stacks.flat_map(|stack| stack.services.keys()).cloned().collect();
    made.retain(|name| memory.service(&ServiceKey::new(to, name)).is_none());
    // If the old project is still declared, only some of its compose services moved.
    let is_whole =
        desired.stacks.iter().all(|stack| stack.project != *from || stack.services.is_empty());
    let keep = match is_whole {
        true => format!(
            "`name: {from}` in the compose file, or `compose_project_name: {from}` in an entry of \
             its own, keeps the project"
        ),
        false => format!("in the compose file of project {from} it stays as it is"),
    };
    let change = match is_whole {
        true => format!("project {from} would be {to}"),
        false => format!("it would move from project {from} to {to}"),
    };
    let refusal = |kind: RefusalKind,
                   project: &str,
                   services: BTreeSet<String>,
                   description: String| Refusal {
        kind,
        project: project.to_owned(),
        services,
        topology: None,
        description,
        way_out: format!("{keep}; or {MOVE_DATA}"),
        fingerprint: renamed.fingerprint(),
    };
    let mut found = Vec::new();
    if !made.is_empty() {
        let description = format!("{change}, with new containers, networks and volumes");
        found.push(refusal(RefusalKind::ProjectRenamed, to, made, description));
    }
    for name in services {
        let description = data_of(name, renamed, desired, observed);
        let description = description.unwrap_or_else(|| change.clone());
        let leaving = BTreeSet::from([name.clone()]);
        found.push(refusal(RefusalKind::ProjectLeft, from, leaving, description));
    }
    found
}

/// Describes the effect of the rename on the writable mounts of a compose service, if it has any.
fn data_of(
    name: &str,
    renamed: &Renamed,
    desired: &Desired,
    observed: &Observed,
) -> Option<String> {
    let containers = observed.present(&ServiceKey::new(&renamed.from, name));
    let successor =
        desired.service(&ServiceKey::new(&renamed.to, name)).map(|service| &service.mounts);
    let mounts = containers.iter().flat_map(|container| &container.mounts);
    let all: BTreeSet<String> = mounts.map(|mount| describe_mount(mount, successor)).collect();
    let all: Vec<String> = all.into_iter().collect();
    (!all.is_empty()).then(|| all.join(", "))
}

/// Describes the effect on one mount.
fn describe_mount(mount: &Mount, new_project_mounts: Option<&Mounts>) -> String {
    let Mount { target, source } = mount;
    let Some(mounts) = new_project_mounts else {
        return format!("{target} is {source} and would stay behind");
    };
    match (source, moved(mount, mounts, None)) {
        // Only a container of the same project inherits anonymous volumes.
        (MountSource::Anonymous(_), _) => {
            format!("{target} is {source} and would be a new, empty one")
        }
        (_, None) => format!("{target} stays {source}"),
        (_, Some((from, to))) => match mounts.declared.get(target) {
            Some(MountSource::Volume(_)) => {
                format!("{target} is {from} and would be {to}, which begins empty if it is new")
            }
            _ => format!("{target} is {from} and would be {to}"),
        },
    }
}

/// Cancels the creation of a renamed project if the gate or the policy keeps part of the old one.
pub fn stay_as_one(actions: &mut [Action], desired: &Desired) {
    for renamed in &desired.renamed {
        let staying = actions.iter().find(|action| {
            renamed.leaves(&action.key()) && action.step == Step::Nothing && action.reason.stays()
        });
        let Some(stays) = staying.cloned() else { continue };
        for action in actions.iter_mut().filter(|a| a.project == renamed.to && a.makes()) {
            let why = format!("{} of project {} stays", stays.compose_service, renamed.from);
            action.detail = format!("{why}; {}", action.wanted_in_detail());
            action.cancel(stays.reason);
        }
    }
}
