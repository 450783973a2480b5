//! Expands `discover` from the working tree, for the commands that use no git.

use std::path::Path;

use super::working_tree;
use crate::config::diagnostic::Sink;
use crate::config::stack::Mark;
use crate::config::value::ValueError;
use crate::config::{Config, Loaded, PlaceKind, places};
use crate::sys::env;

/// Returns a copy in which the matches of the working tree are services.
fn in_working_tree(config: &Config) -> Config {
    config.with_folders(&working_tree::catalogue(&config.repo.dir, &config.discovery.entries))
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
        let problem = ValueError::new(&clash.message, &clash.resolution);
        sink.warning_of(&clash.cause, *offset, path.clone(), problem);
    }
    loaded.warnings.extend(sink.finish(file, &loaded.text).1);
    loaded.places.extend(places(marks, &loaded.text));
    loaded
}
