//! Expands `discover` from the working tree, for the commands that fetch nothing.

use std::path::Path;

use super::{Catalogue, Entry, Omission};
use crate::config::diagnostic::Sink;
use crate::config::place::Place;
use crate::config::sections::stack::Mark;
use crate::config::value::ValueError;
use crate::config::{Config, Diagnostic, Loaded, PlaceKind, places};
use renew_base::problem::Cause;
use renew_base::sys::env;

/// Makes services of the `folders` of the working tree, with the positions of their values, and
/// with warnings for a clash of names and for what is left out.
pub fn with_working_tree(mut loaded: Loaded, path_as_given: &Path, folders: &Catalogue) -> Loaded {
    if !loaded.config.has_folders() {
        return loaded;
    }
    loaded.config = loaded.config.with_folders(folders);
    place_chosen_files(&mut loaded);
    let (config, mut marks) = (&loaded.config, Vec::new());
    let mut matched_nothing = vec![true; config.discovery.entries.len()];
    for (index, service) in config.services.iter().enumerate() {
        let Some(member) = &service.discovered else { continue };
        let Some(entry_index) = config.entry_of(&member.folder) else { continue };
        let entry = &config.discovery.entries[entry_index];
        matched_nothing[entry_index] = false;
        // The marks of the scripts are in the order of the scripts themselves.
        let mut scripts = service.pre_script.iter().chain(&service.clean_script).cloned();
        for mut mark in entry.marks.iter().cloned() {
            if let PlaceKind::Script(script) = &mut mark.subject {
                *script = scripts.next().unwrap_or_default();
            }
            marks.push(Mark { service: index, ..mark });
        }
        marks.extend(member.files().map(|file| {
            let (path, offset) = entry.position.clone();
            Mark { service: index, subject: PlaceKind::ComposeFile(file), path, offset }
        }));
    }
    for (entry, matched_nothing) in config.discovery.entries.iter().zip(matched_nothing) {
        let mut sink = Sink::default();
        if matched_nothing && let Some(problem) = no_match_warning(config, entry) {
            let (path, offset) = &entry.position;
            sink.warning(*offset, path, problem);
        }
        let (_, warnings) = sink.finish(path_as_given, &loaded.text);
        let pattern = entry.pattern.to_string();
        if !config.acknowledges(Some(&entry.template), &Cause::NoEffect) {
            loaded.warnings.extend(warnings.into_iter().map(|warning| warning.about(&pattern)));
        }
    }
    for Omission { entry, service, warning } in &config.discovery.omissions {
        let Some(entry) = entry else {
            loaded.warnings.push(Diagnostic::of_problem(path_as_given, warning));
            continue;
        };
        let Entry { position: (path, offset), pattern, .. } = &config.discovery.entries[*entry];
        let mut sink = Sink::default();
        sink.warning(*offset, path, ValueError::new(&warning.message, &warning.resolution));
        let subject = service.clone().unwrap_or_else(|| pattern.to_string());
        for found in sink.finish(path_as_given, &loaded.text).1 {
            loaded.warnings.push(found.about(&subject).because(&warning.cause));
        }
    }
    for clash in &config.discovery.clashes {
        loaded.warnings.push(Diagnostic::of_problem(path_as_given, clash));
    }
    loaded.places.extend(places(marks, &loaded.text));
    loaded
}

/// Gives the chosen files of written services the position of their `compose_files`.
fn place_chosen_files(Loaded { config, places, .. }: &mut Loaded) {
    for (index, service) in
        config.services.iter().enumerate().filter(|(_, it)| !it.chosen.is_empty())
    {
        let is_file =
            |it: &mut Place| it.service == index && matches!(it.subject, PlaceKind::ComposeFile(_));
        let written = Vec::from_iter(places.extract_if(.., is_file));
        for subject in service.stacks.concat().into_iter().map(PlaceKind::ComposeFile) {
            let own = written.iter().find(|it| it.subject == subject).or(written.first());
            places.extend(own.map(|place| Place { subject, ..place.clone() }));
        }
    }
}

fn no_match_warning(config: &Config, entry: &Entry) -> Option<ValueError> {
    let hint = "a match is a folder with a compose.yaml; \"apps/*\" are those in apps";
    (config.repo.dir.is_dir() && entry.template.runs_on(&[env::hostname()]))
        .then(|| ValueError::new("finds no stack for this host", hint))
}
