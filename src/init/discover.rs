//! Finds the stacks of a repository by the names of its files. Runs no compose.

pub(super) mod doco_cd;
pub(super) mod hosts;
pub(super) mod inactive;
pub(super) mod layout;
mod old_jobs;
pub(super) mod old_tool;
pub(super) mod parts;
pub(super) mod tree;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::draft::Draft;
use super::entry::{DraftService, service_name};
use super::selection::Selection;
use super::{patterns, profiles, running_names, sops, variables};
use crate::init::discover::tree::is_hidden;
use doco_cd::Deployment;
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::disk::path::is_yaml;
use renew_base::text::yaml::Yaml;
use renew_core::config::checks::disk::OVERRIDES;
use renew_core::config::value::name::{compose_project, normalised_project};
use tree::{DEVELOPMENT, PRODUCTION, Tree, folder_of, is_called, listed, name_of, shown};

/// The compose files that are asked for, and how they refer to each other.
struct ComposeFileScan<'t> {
    tree: &'t Tree,
    files: Vec<&'t PathBuf>,
    /// The files that another includes or extends, each with that one.
    parts: BTreeMap<PathBuf, &'t PathBuf>,
    /// Each with the file whose `include` has switched it off.
    switched_off: BTreeMap<&'t PathBuf, &'t PathBuf>,
    deployments: Vec<Deployment>,
}

/// What a folder holds.
enum Found {
    Stacks(Vec<DraftService>),
    /// A stack that is not meant to run, for this reason.
    LeftOut(String),
    /// No file that is a stack without doubt.
    Nothing,
}

/// Adds a service for each stack that is meant to run.
///
/// # Errors
/// Fails if there is none until the operator has chosen a file.
pub fn add_services(tree: &Tree, top_service_name: &str, draft: &mut Draft) -> Result<(), Problem> {
    let scan = ComposeFileScan::new(tree, &draft.selection);
    let folders: BTreeSet<&Path> = scan.files.iter().map(|file| folder_of(file)).collect();
    let (mut explained, mut choices) = (BTreeSet::new(), BTreeMap::new());
    for folder in folders {
        let (mut left_out, mut is_open) = (None, false);
        match scan.examine(folder, &draft.selection) {
            Found::Stacks(stacks) => {
                for stack in stacks {
                    left_out = add(&scan, stack, top_service_name, draft).err();
                }
            }
            Found::LeftOut(why) => left_out = Some(why),
            Found::Nothing => is_open = true,
        }
        let variants = scan.variants(folder);
        let is_unused = |file: &&PathBuf| draft.files().all(|used| used != *file);
        let needs_choice = is_open
            || variants.iter().all(is_unused)
                && variants.iter().any(|it| is_called(it, PRODUCTION));
        if let Some(why) = left_out {
            draft.notes.push(format!("left out {}: {why}", shown(folder)));
            explained.insert(folder);
        } else if needs_choice && !variants.is_empty() {
            choices.insert(folder, variants);
            explained.insert(folder);
        }
    }
    add_files(&scan, draft);
    offer(tree, &choices, draft)?;
    if !draft.services.is_empty() {
        draft.notes.push(
            "the stacks were found by file name, and the first sync starts them. Exclude those \
             that are not for this host, and add profiles and env_file where needed"
                .to_owned(),
        );
    }
    scan.note_idle(&explained, draft);
    running_names::adopt(tree, draft);
    hosts::assign(tree, &sys::env::hostname(), draft);
    variables::configure(tree, draft);
    profiles::configure(tree, draft)?;
    doco_cd::keep_orphans(tree, draft);
    for service in draft.services.iter_mut().filter(|_| draft.selection.files.is_empty()) {
        service.is_folder = service.has_files_of_folder(&tree.top, &|_| true);
    }

    patterns::add(tree, draft);
    note_strays(draft);
    Ok(())
}

/// Offers to leave out a single folder at the top, if all other stacks are in one place.
fn note_strays(draft: &mut Draft) {
    let [pattern] = &draft.patterns[..] else { return };
    if let [stray] = Vec::from_iter(
        draft.services.iter().map(DraftService::folder).filter(|it| !it.starts_with(&pattern.base)),
    )[..]
        && stray.iter().count() == 1
        && draft.selection.only.is_empty()
    {
        let command = draft.selection.offer("--only", &[&pattern.base.to_string_lossy()]);
        draft.notes.push(format!(
            "{} lies apart from the other stacks. If it is not in use, start over with {command}",
            stray.display()
        ));
    }
}

/// Notes the compose files of the repository that are in no service.
pub fn note_idle(tree: &Tree, draft: &mut Draft) {
    ComposeFileScan::new(tree, &draft.selection).note_idle(&BTreeSet::new(), draft);
}

/// Names a stack and adds it, unless it must not run.
fn add(
    scan: &ComposeFileScan<'_>,
    mut service: DraftService,
    repository: &str,
    draft: &mut Draft,
) -> Result<(), String> {
    let (tree, folder) = (scan.tree, service.folder().to_path_buf());
    let files = service.compose_files.concat();
    let project = service.compose_project_name.clone().or_else(|| tree.declared_project(&files));
    // The top folder has the name that it was given on this host.
    let names = [
        service_name(&folder),
        project.as_ref().and_then(|name| compose_project(name).ok()).unwrap_or_default(),
        normalised_project(repository),
    ];
    service.name =
        draft.unused_name(names.iter().find(|it| !it.is_empty()).map_or("stack", |it| it));
    obstacle(tree, &mut service, draft).map_or(Ok(()), Err)?;
    let by_folder = tree.project(&folder, &files);
    draft.projects.insert(service.main().to_owned(), project.clone().unwrap_or(by_folder.clone()));
    note_listed_files(tree, &service, draft);
    if project.is_none() && folder.parent().is_none() && by_folder != service.name {
        draft.notes.push(format!(
            "{}: compose calls its project {by_folder}, after the folder of the clone. If `docker \
             compose ls` has it under another name, set compose_project_name to that, or it starts \
             again on empty volumes",
            service.name
        ));
    }
    let deployments = scan.deployments.iter().filter(|it| Some(&it.project) == project.as_ref());
    let mut env_files: Vec<&PathBuf> = deployments.flat_map(|it| &it.env_files).collect();
    env_files.retain(|file| {
        folder_of(file) != folder || name_of(file) != ".env" && !sops::is_encrypted(tree, file)
    });
    service.variable_files = env_files
        .extract_if(.., |file| tree.files.contains(*file))
        .map(|file| service.variable_file(file))
        .collect();
    if !env_files.is_empty() {
        let (name, files) = (&service.name, listed(env_files));
        draft.notes.push(format!(
            "{name}: doco-cd also read {files}; put those variables in its env_file"
        ));
    }
    draft.services.push(service);
    Ok(())
}

/// The reason to leave a stack out for what its files say. One that `--only` names is taken all the same.
fn obstacle(tree: &Tree, service: &mut DraftService, draft: &mut Draft) -> Option<String> {
    // A stack that has its project from doco-cd has been running from its own folder.
    if service.compose_project_name.is_none()
        && let Some(why) =
            parts::amends(tree, service, &draft.selection).or_else(|| parts::examine(tree, service))
    {
        if !draft.selection.names_folder(tree, service.folder()) {
            return Some(why);
        }
        draft.notes.push(format!("{}: {why}", service.name));
    }
    old_tool::examine(tree, service, draft)
}

/// Says that the files of a stack come from a sample, or that one of them looks like a developer's.
fn note_listed_files(tree: &Tree, service: &DraftService, draft: &mut Draft) {
    let (name, files) = (&service.name, service.compose_files.concat());
    if files != tree.listed_files(service.folder()) {
        return;
    }
    let env = tree.env_or_sample(service.folder());
    if name_of(&env) != ".env" {
        draft.notes.push(format!(
            "{name}: its files are the COMPOSE_FILE of the sample {}",
            env.display()
        ));
    }
    for file in files.iter().filter(|file| is_called(file, DEVELOPMENT)) {
        let beside = tree.files.iter().filter(|it| it.parent() == file.parent() && is_yaml(it));
        let others = beside.filter(|it| is_called(it, PRODUCTION)).filter_map(|it| it.to_str());
        let advice = match &Vec::from_iter(others)[..] {
            [] => "take it out of compose_files".to_owned(),
            others => format!("start over with {}", draft.selection.offer("--file", others)),
        };
        draft.notes.push(format!(
            "{name}: COMPOSE_FILE names {}. If that is only for development, {advice}",
            file.display()
        ));
    }
}

/// Offers the `choices` of files in each folder.
///
/// # Errors
/// Fails if the draft has no stack without them.
fn offer(
    tree: &Tree,
    choices: &BTreeMap<&Path, Vec<&PathBuf>>,
    draft: &mut Draft,
) -> Result<(), Problem> {
    let files: Vec<&PathBuf> = choices.values().flatten().copied().collect();
    if files.is_empty() {
        return Ok(());
    }
    let mut names: Vec<&str> = files.iter().map(|file| name_of(file)).collect();
    names.sort_by_key(|name| (!is_called(Path::new(name), PRODUCTION), *name));
    names.dedup();
    let mut commands = draft.selection.offer("--file", &names);
    // Laid over the default file, a complete one would get the settings for development.
    let first: Vec<&PathBuf> =
        files.iter().copied().filter(|file| name_of(file) == names[0]).collect();
    if first.iter().all(|file| is_complete(tree, file))
        && first.iter().any(|file| !tree.default_files(folder_of(file)).is_empty())
    {
        let only = if let [file] = first[..] { file.to_string_lossy() } else { names[0].into() };
        commands = format!(
            "{} for that file alone, which looks complete. To lay it over the default file, use {commands}",
            draft.selection.offer("--only", &[&only])
        );
    }
    let files = listed(files);
    if draft.services.is_empty() {
        let message = format!("compose reads none of these files by itself: {files}");
        return Err(Problem::setup(Cause::NoStacks, message, format!("choose with {commands}")));
    }
    draft.notes.push(format!(
        "left out {files}: compose does not read such a file by itself. To use one, write a \
         service with it in compose_files, or start over with {commands}"
    ));
    Ok(())
}

/// Returns true if each compose service of a file has an image.
fn is_complete(tree: &Tree, file: &Path) -> bool {
    let has_images = |yaml: Yaml| yaml.keys(&["services"]).iter().all(|name| yaml.has_image(name));
    // An unknown part may have the missing image.
    tree.is_stack(file) && tree.yaml(file).map_or(true, has_images)
}

/// Finds the stacks that are files with names of their own. They are added if they outnumber the others.
fn add_files(scan: &ComposeFileScan<'_>, draft: &mut Draft) {
    let tree = scan.tree;
    let mut files: Vec<&PathBuf> = tree
        .files
        .iter()
        .filter(|file| {
            is_yaml(file)
                && !is_hidden(file)
                && draft.selection.covers(file)
                && !scan.files.contains(file)
                && inactive::by_name(draft.selection.unnamed_part(&file.with_extension("")))
                    .is_none()
                && !scan.files.iter().any(|other| file.starts_with(folder_of(other)))
                && tree.is_stack(file)
        })
        .collect();
    let parts: BTreeSet<PathBuf> = files.iter().flat_map(|file| tree.named_by(file)).collect();
    files.retain(|file| !parts.contains(*file) && !scan.parts.contains_key(*file));
    if files.len() <= draft.services.len() {
        return draft.notes.extend((!files.is_empty()).then(|| {
            format!(
                "left out {}: to deploy such files, add a \"discover\" entry with their pattern",
                sops::some_of(&files)
            )
        }));
    }
    for file in &files {
        let (name, project) = (service_name(file), tree.declared_project(&[(*file).clone()]));
        let beside =
            || files.iter().filter(|other| *other != file && other.parent() == file.parent());
        let is_base = |other: &Path| {
            name.starts_with(&service_name(other))
                && tree.declared_project(&[other.to_owned()]) == project
                && tree.known_yaml(other).keys(&["services"]).contains(
                    &tree.known_yaml(file).keys(&["services"]).first().copied().unwrap_or_default(),
                )
                && (project.is_some() || service_name(other) == service_name(folder_of(other)))
        };
        let mut service = DraftService {
            name: draft.unused_name(&name),
            ..DraftService::of(vec![(*file).clone()])
        };
        let variant = beside()
            .find(|it| is_base(it))
            .map(|base| format!("it looks like a variant of {}", name_of(base)));
        if let Some(why) = variant.or_else(|| obstacle(tree, &mut service, draft)) {
            draft.notes.push(format!("left out {}: {why}", file.display()));
            continue;
        }
        // Compose would make one project of all files of a folder.
        service.compose_project_name =
            (project.is_none() && beside().next().is_some()).then(|| normalised_project(&name));
        draft.services.push(service);
    }
}

impl<'t> ComposeFileScan<'t> {
    fn new(tree: &'t Tree, selection: &Selection) -> Self {
        let deployments = doco_cd::deployments(tree);
        let deployed =
            deployments.iter().flat_map(|it| &it.files).filter_map(|it| tree.files.get(it));
        let mut files: Vec<&PathBuf> = tree.compose_files().into_iter().chain(deployed).collect();
        files.retain(|file| selection.covers(file));
        files.extend(selection.named_files(tree));
        files.sort();
        files.dedup();
        let mut active = files.clone();
        active.retain(|file| inactive::by_name(selection.unnamed_part(folder_of(file))).is_none());
        let mut parts = BTreeMap::new();
        for file in &active {
            // A variant builds on the default file of its folder, which is a stack all the same.
            let own = tree.default_files(folder_of(file)).into_iter().next();
            let named = tree.named_by(file).into_iter().filter(|it| Some(it) != own.as_ref());
            parts.extend(named.map(|part| (part, *file)));
            let folder = folder_of(file);
            let laid_over =
                [tree.listed_files(folder), selection.files_in(tree, folder).unwrap_or_default()];
            let apart = laid_over.concat().into_iter().filter(|it| folder_of(it) != folder);
            parts.extend(apart.map(|part| (part, *file)));
        }
        ComposeFileScan {
            tree,
            switched_off: inactive::switched_off(tree, &active),
            files,
            parts,
            deployments,
        }
    }

    /// Finds the stacks of a folder. The operator's choice goes before doco-cd's, and that before
    /// any guess.
    fn examine(&self, folder: &Path, selection: &Selection) -> Found {
        let chosen = selection.files_in(self.tree, folder);
        let usual = self.usual_files(folder);
        let mut stacks = Vec::new();
        for deployment in self.deployments.iter().filter(|it| it.folder == folder) {
            let listed = Some(&deployment.files).filter(|files| !files.is_empty());
            stacks.extend(chosen.as_ref().or(listed).or(usual.as_ref()).map(|files| {
                DraftService {
                    compose_project_name: Some(deployment.project.clone()),
                    profiles: deployment.profiles.iter().cloned().collect(),
                    ..DraftService::of(files.clone())
                }
            }));
        }
        if !stacks.is_empty() {
            return Found::Stacks(stacks);
        }
        let files = chosen.or(usual);
        if !selection.names_folder(self.tree, folder) {
            let mut own = self.files.iter().filter(|file| folder_of(file) == folder);
            let main = files.as_ref().and_then(|files| files.first());
            let whole = main.and_then(|main| self.parts.get(main));
            let why = inactive::by_name(selection.unnamed_part(folder)).or_else(|| {
                let off =
                    main.or_else(|| own.find(|it| self.switched_off.contains_key(**it)).copied())?;
                let whole = self.switched_off.get(off).filter(|_| whole.is_none())?;
                Some(format!("{} does not include {}", whole.display(), off.display()))
            });
            match (why, whole) {
                (Some(why), _) => return Found::LeftOut(why),
                (None, Some(whole)) if folder.starts_with(folder_of(whole)) => {
                    return Found::Stacks(stacks);
                }
                (None, Some(whole)) => {
                    return Found::LeftOut(format!("it is a part of {}", whole.display()));
                }
                (None, None) => {}
            }
        }
        files.map_or(Found::Nothing, |files| Found::Stacks(vec![DraftService::of(files)]))
    }

    /// The files that a plain `docker compose` reads in a folder, else a lone one for production.
    fn usual_files(&self, folder: &Path) -> Option<Vec<PathBuf>> {
        let listed = self.tree.listed_files(folder);
        if !listed.is_empty() {
            return Some(listed);
        }
        let default = Some(self.tree.default_files(folder)).filter(|files| !files.is_empty());
        default.or_else(|| match self.variants(folder)[..] {
            [file] if is_called(file, PRODUCTION) => Some(vec![file.clone()]),
            _ => None,
        })
    }

    /// The files of a folder that only an option makes compose read.
    fn variants(&self, folder: &Path) -> Vec<&'t PathBuf> {
        let default = self.tree.default_files(folder);
        let mut variants = self.files.clone();
        variants.retain(|file| {
            folder_of(file) == folder
                && !default.contains(file)
                && !OVERRIDES.contains(&name_of(file))
                && !self.parts.contains_key(*file)
        });
        variants
    }

    /// Notes the files that are in no service, except in the folders that have a note.
    fn note_idle(&self, explained: &BTreeSet<&Path>, draft: &mut Draft) {
        let mut idle = self.files.clone();
        idle.retain(|file| {
            !explained.contains(folder_of(file))
                && !self.parts.contains_key(*file)
                && draft.files().all(|used| used != *file)
        });
        if !idle.is_empty() {
            draft.notes.push(format!("not known to be in use, so left out: {}", listed(idle)));
        }
    }
}
