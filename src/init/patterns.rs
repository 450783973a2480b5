//! Lets `discover` entries stand for the stacks in sibling folders.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::draft::Draft;
use super::entry::{DraftService, Pattern, service_name};
use super::tree::{Tree, folder_of, is_hidden, name_of};
use crate::sys::path::is_yaml;

/// From this number on, sibling folders of stacks get one pattern for all.
const GROUPS_MIN: usize = 4;
/// A pattern that would exclude more folders for each stack does not describe this host.
const EXCLUDED_PER_STACK_MAX: usize = 3;
/// The folders in which a single application keeps its compose file.
const OF_AN_APPLICATION: &[&str] = &["compose", "deploy", "deployment", "docker"];

/// Adds the patterns of a draft, and marks the services that they can stand for.
pub fn add(tree: &Tree, draft: &mut Draft) {
    let folders: BTreeSet<&Path> =
        tree.compose_files().into_iter().map(|it| folder_of(it)).collect();
    let mains: Vec<PathBuf> =
        folders.iter().filter_map(|it| tree.default_files(it).into_iter().next()).collect();
    let usual: Vec<bool> = draft.services.iter().map(|it| is_usual(tree, draft, it)).collect();
    for (service, is_usual) in draft.services.iter_mut().zip(usual) {
        service.is_usual = is_usual;
    }
    let mut groups: BTreeMap<&Path, &DraftService> = BTreeMap::new();
    for service in draft.services.iter().filter(|service| !service.needs_entry()) {
        groups.insert(folder_of(service.folder()), service);
    }
    let mut patterns: Vec<Pattern> = Vec::new();
    for (group, service) in &groups {
        let siblings = groups.iter().filter(|(other, _)| other.parent() == group.parent());
        let siblings: Vec<_> = siblings.collect();
        let is_one_of_many = siblings.len() >= GROUPS_MIN
            && siblings.iter().all(|(_, other)| other.hosts == service.hosts);
        let wide = is_one_of_many.then(|| (folder_of(group), 2));
        if patterns.iter().any(|pattern| pattern.matches(service.folder())) {
            continue;
        }
        let mut candidates = wide
            .into_iter()
            .chain([(*group, 1)])
            .map(|(base, depth)| Pattern::new(base, depth, &service.hosts, &mains));
        patterns.extend(candidates.find(|pattern| fits(pattern, draft)));
    }
    draft.patterns = patterns;
    for at in 0..draft.services.len() {
        if draft.is_found(&draft.services[at]) {
            draft.services[at].name = service_name(draft.services[at].folder());
        }
    }
    // A written entry takes its name from the folders of all hosts.
    for at in 0..draft.services.len() {
        if !draft.is_found(&draft.services[at]) {
            let name = std::mem::take(&mut draft.services[at].name);
            draft.services[at].name = draft.unused_name(&name);
        }
    }
}

/// Returns true if `discover` would make this very stack of its folder, under a name that no other
/// service of its host has.
fn is_usual(tree: &Tree, draft: &Draft, service: &DraftService) -> bool {
    let (folder, files) = (service.folder(), service.compose_files.concat());
    let name = service_name(folder);
    let clashes = |other: &&DraftService| {
        let may_meet =
            other.hosts == service.hosts || other.hosts.is_empty() || service.hosts.is_empty();
        may_meet && (other.name == name || service_name(other.folder()) == name)
            || other.compose_files.iter().flatten().any(|file| folder_of(file) == folder)
    };
    let project = service.compose_project_name.as_ref();
    !name.is_empty()
        && !service.is_ordered
        && files == tree.default_files(folder)
        && project.is_none_or(|project| *project == tree.project(folder, &files))
        && draft.services.iter().filter(clashes).count() == 1
}

/// Returns true if a pattern describes the folders that it matches, and those to come.
fn fits(pattern: &Pattern, draft: &Draft) -> bool {
    let mut members = draft.services.iter().filter(|it| pattern.matches(it.folder()));
    let count = members.clone().count();
    let stands_alone = |service: &DraftService| {
        let folder = service.folder();
        let mut others = draft.services.iter().map(DraftService::folder);
        OF_AN_APPLICATION.contains(&name_of(folder))
            || others.any(|other| other != folder && folder.starts_with(other))
    };
    let is_literal = |folder: &Path| {
        !folder.to_string_lossy().contains(['*', '?', '{', '}', '[', ']', '\\']) && !is_yaml(folder)
    };
    draft.selection.covers(&pattern.base)
        && !is_hidden(&pattern.base)
        && pattern.mains.iter().all(|main| is_literal(folder_of(main)))
        && pattern.mains.len() <= count * (1 + EXCLUDED_PER_STACK_MAX)
        && members.clone().all(|member| member.hosts == pattern.hosts)
        && (count > 1 || !members.any(stands_alone))
}
