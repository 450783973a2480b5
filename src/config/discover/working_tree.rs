//! Expands `discover` from the files on the disk, for `validate` and before the first pass.

use std::path::Path;

use super::catalogue::{Catalogue, StackFolder};
use crate::config::default_files::compose_files_among;
use crate::config::diagnostic::Sink;
use crate::config::stack::Mark;
use crate::config::value::ValueError;
use crate::config::{Config, Loaded, PlaceKind, places};
use crate::sys::env;

/// Lists the stack folders of the working tree that a pattern reaches.
pub(super) fn catalogue(config: &Config) -> Catalogue {
    let (root, host) = (&config.repo.dir, env::hostname());
    let mut found = Catalogue::default();
    for pattern in config.discovery.entries.iter().map(|entry| &entry.pattern) {
        let mut folders = vec![String::new()];
        for _ in 0..pattern.depth() {
            folders = folders.iter().flat_map(|folder| paths_in(root, folder)).collect();
            folders.retain(|folder| pattern.fits_so_far(folder, &host));
        }
        for folder in folders {
            let files = compose_files_among(|name| root.join(&folder).join(name).is_file());
            if !files.is_empty() {
                let files = files.into_iter().map(str::to_owned).collect();
                found.folders.insert(folder, StackFolder { files, ..StackFolder::default() });
            }
        }
    }
    found
}

fn paths_in(root: &Path, folder: &str) -> Vec<String> {
    let entries = std::fs::read_dir(root.join(folder)).into_iter().flatten().flatten();
    let paths = entries.map(|entry| Path::new(folder).join(entry.file_name()));
    paths.filter_map(|path| path.to_str().map(str::to_owned)).collect()
}

/// Returns a copy in which the matches of the working tree are services.
pub(crate) fn in_working_tree(config: &Config) -> Config {
    config.with_folders(&catalogue(config))
}

/// The same with the positions of their values, and with warnings for a clash of names and for an
/// entry that finds nothing. `file` is the configuration as the caller named it.
pub(crate) fn with_working_tree(mut loaded: Loaded, file: &Path) -> Loaded {
    if !loaded.config.discovers() {
        return loaded;
    }
    loaded.config = in_working_tree(&loaded.config);
    let (config, mut marks, mut sink) = (&loaded.config, Vec::new(), Sink::default());
    let mut is_idle = vec![true; config.discovery.entries.len()];
    for (index, service) in config.services.iter().enumerate() {
        let Some(member) = &service.discovered else { continue };
        let Some(at) = config.entry_of(&member.folder) else { continue };
        let entry = &config.discovery.entries[at];
        is_idle[at] = false;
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
    for (entry, is_idle) in config.discovery.entries.iter().zip(is_idle) {
        if is_idle && config.repo.dir.is_dir() && entry.template.runs_on(&[env::hostname()]) {
            let message = format!("\"{}\" finds no stack for this host", entry.pattern);
            let hint = "a match is a folder with a compose.yaml; \"apps/*\" are those in apps";
            sink.warning(entry.position.1, &entry.position.0, ValueError::new(message, hint));
        }
    }
    for clash in &config.discovery.clashes {
        let (path, offset) = &config.discovery.entries[0].position;
        sink.warning(*offset, path, ValueError::new(&clash.message, &clash.resolution));
    }
    loaded.warnings.extend(sink.finish(file, &loaded.text).1);
    loaded.places.extend(places(marks, &loaded.text));
    loaded
}
