//! Lets `discover` entries stand for the stacks in sibling folders.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::discover::tree::{Tree, folder_of, is_hidden, name_of};
use super::draft::Draft;
use super::entry::{DraftService, Layout, Pattern, service_name};
use renew_base::sys::disk::path::is_yaml;
use renew_core::config::default_files;
use renew_core::config::value::name::NAME;

/// From this number on, sibling folders of stacks get one pattern for all.
const GROUPS_MIN: usize = 4;
/// A pattern that would exclude more folders for each stack does not describe this host.
const EXCLUDED_PER_STACK_MAX: usize = 3;
/// The folders in which a single application keeps its compose file.
const OF_AN_APPLICATION: &[&str] = &["compose", "deploy", "deployment", "docker"];

/// Adds the patterns of a draft, and marks the services that they can stand for.
pub fn add(tree: &Tree, draft: &mut Draft) {
    let judged = layouts_of(draft).into_iter().map(|layout| {
        (Vec::from_iter(draft.services.iter().map(|it| is_usual(tree, draft, &layout, it))), layout)
    });
    let Some((usual, layout)) =
        judged.min_by_key(|(usual, _)| usual.iter().filter(|it| !**it).count())
    else {
        return;
    };
    let yaml_files = tree.files.iter().filter(|it| is_yaml(it) && !is_hidden(it));
    let mut mains = Vec::from_iter(
        yaml_files.filter(|it| layout.files_at(tree, it).first() == Some(it)).cloned(),
    );
    if matches!(layout, Layout::Default) {
        mains.extend(tree.envs_of_other_stacks());
    }
    for (service, is_usual) in draft.services.iter_mut().zip(usual) {
        service.is_usual = is_usual;
    }
    draft.patterns = find(draft, &layout, &mains);
    for at in 0..draft.services.len() {
        if draft.is_found(&draft.services[at]) {
            draft.services[at].name = service_name(layout.place_of(&draft.services[at]));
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

/// Chooses the widest pattern that fits for each group of stacks.
fn find(draft: &Draft, layout: &Layout, mains: &[PathBuf]) -> Vec<Pattern> {
    let mut groups: BTreeMap<(&Path, usize), &DraftService> = BTreeMap::new();
    for service in draft.services.iter().filter(|service| !service.needs_entry()) {
        let has_own_folder =
            service_name(layout.place_of(service)) == service_name(service.folder());
        groups.insert(
            if has_own_folder { (folder_of(service.folder()), 1) } else { (service.folder(), 0) },
            service,
        );
    }
    let mut patterns: Vec<Pattern> = Vec::new();
    for (&(group, depth), service) in &groups {
        let siblings = Vec::from_iter(
            groups.iter().filter(|((other, _), _)| other.parent() == group.parent()),
        );
        let is_one_of_many = siblings.len() >= GROUPS_MIN
            && siblings.iter().all(|(_, other)| other.hosts == service.hosts);
        let wide = is_one_of_many.then(|| (folder_of(group), depth + 1));
        if !patterns.iter().any(|pattern| pattern.matches(service.folder())) {
            let mut candidates = wide
                .into_iter()
                .chain([(group, depth)])
                .map(|(base, depth)| Pattern::new(base, depth, service, layout, mains));
            patterns.extend(candidates.find(|pattern| fits(pattern, draft)));
        }
    }
    patterns
}

/// Returns true if `discover` would make this very stack of its folder, under a name that no other
/// service of its host has.
fn is_usual(tree: &Tree, draft: &Draft, layout: &Layout, service: &DraftService) -> bool {
    let place = layout.place_of(service);
    let name = service_name(place);
    let clashes = |other: &&DraftService| {
        let may_meet =
            other.hosts == service.hosts || other.hosts.is_empty() || service.hosts.is_empty();
        may_meet && (other.name == name || service_name(layout.place_of(other)) == name)
            || other
                .compose_files
                .iter()
                .flatten()
                .any(|file| folder_of(file) == place || file == place)
    };

    !name.is_empty()
        && !service.is_ordered
        && service.compose_files.concat() == layout.files_at(tree, service.main())
        && layout.keeps_project(tree, service)
        && draft.services.iter().filter(clashes).count() == 1
}

/// Returns true if a pattern describes the folders that it matches, and those to come.
fn fits(pattern: &Pattern, draft: &Draft) -> bool {
    let mut members = draft.services.iter().filter(|it| pattern.matches(it.folder()));
    let count = members.clone().count();
    let stands_alone = |service: &DraftService| {
        let folder = service.folder();
        let mut others = draft.services.iter().map(DraftService::folder);
        // `*` for one stray folder would deploy whatever comes to the top later.
        pattern.base == Path::new("") && draft.services.len() > 1
            || OF_AN_APPLICATION.contains(&name_of(folder))
            || others.any(|other| other != folder && folder.starts_with(other))
    };
    let is_literal = |folder: &Path| {
        !folder.to_string_lossy().contains(['*', '?', '{', '}', '[', ']', '\\']) && !is_yaml(folder)
    };
    (draft.selection.covers(&pattern.base) || draft.selection.is_by_file_name)
        && !is_hidden(&pattern.base)
        && pattern.mains.iter().all(|main| is_literal(folder_of(main)))
        && pattern.mains.len() <= count * (1 + EXCLUDED_PER_STACK_MAX)
        && members.clone().all(|member| member.hosts == pattern.hosts || member.is_variant)
        && members
            .clone()
            .all(|member| member.variable_files == pattern.variable_files || member.needs_entry())
        && (count > 1 || !members.any(stands_alone))
}

/// The layouts that the stacks of a draft suggest, the plainest first.
fn layouts_of(draft: &Draft) -> Vec<Layout> {
    let is_default = |name: &str| default_files::names().any(|it| it == name);
    let is_common = |name: &str| {
        draft.selection.files.contains(&name.into())
            || draft.files().filter(|it| name_of(it) == name).count() > 1
    };
    let mut names: Vec<String> = Vec::new();
    for name in draft
        .files()
        .map(|it| name_of(it))
        .filter(|it| is_default(it) && !it.contains("override") || !is_default(it) && is_common(it))
    {
        if !names.iter().any(|known| known == name) {
            names.push(name.to_owned());
        }
    }
    names.sort_by_key(|name| !is_default(name));
    let mut all = vec![Layout::Default];
    all.extend(names.iter().any(|it| !is_default(it)).then_some(Layout::Named(names)));
    let files: Vec<&DraftService> =
        draft.services.iter().filter(|it| !name_of(it.main()).contains("compose")).collect();
    if files.len() > 1 {
        let endings =
            BTreeSet::from_iter(files.iter().filter_map(|it| it.main().extension()?.to_str()));
        let names =
            format!("*.{}", endings.first().filter(|_| endings.len() == 1).unwrap_or(&"y*ml"));
        all.extend(
            [None, Some(NAME)].map(|project| Layout::Files { names: names.clone(), project }),
        );
    }
    all
}
