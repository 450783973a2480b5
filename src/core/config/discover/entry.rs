//! One entry with `discover`: its reading from the document, and the service that it makes of a
//! folder.

use std::fmt;
use std::path::{Path, PathBuf};

use super::catalogue::Member;
use crate::config::default_files::ENV;
use crate::config::place::PlaceKind;
use crate::config::read::Reader;
use crate::config::sections::service;
use crate::config::sections::service::Service;
use crate::config::sections::stack::Mark;
use crate::config::value::choice::OnRemoved;
use crate::config::value::folder_pattern::FolderPattern;
use crate::config::value::name::{NAME, ServiceName, normalised_project};
use crate::config::value::{ValueError, path};
use renew_base::sys::env;

/// An entry of `services` that has `discover`.
#[derive(Clone)]
pub struct Entry {
    /// The folders that it looks at.
    pub pattern: FolderPattern,
    /// The settings of its services; name and stacks are empty.
    pub template: Service,
    /// The names of the compose files of each folder; empty for those that compose finds.
    pub files: Vec<String>,
    pub(super) exclude: Vec<FolderPattern>,
    pub(super) on_removed: OnRemoved,
    /// The key path and the byte offset of the pattern.
    pub(super) position: (String, usize),
    /// The values that later checks report on, for each of its services.
    pub(super) marks: Vec<Mark>,
}

/// Shows the settings, without the places where the file has them.
impl fmt::Debug for Entry {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Entry { pattern, template, files, exclude, on_removed, position: _, marks: _ } = self;
        out.debug_tuple("Entry").field(&(pattern, template, files, exclude, on_removed)).finish()
    }
}

/// Reads an entry that has `discover`.
pub(in crate::config) fn read(reader: &mut Reader, config_dir: &Path) -> Option<Entry> {
    for key in ["name", "compose_files"] {
        if let Some(found) = reader.find(key) {
            let hint = "each folder gives its own, or those in \"files\"; a second entry with both fields overrides one";
            let problem = ValueError::new("cannot be combined with discover", hint);
            reader.sink.error(found.node.offset, found.path, problem);
        }
    }
    let mut marks = Vec::new();
    let template = service::read_settings(reader, 0, config_dir, &mut marks);
    let mut pattern = reader.optional("discover", FolderPattern::parse);
    let mut files = reader.set("files", path::file_name).unwrap_or_default();
    if let Some(pattern) = pattern.as_mut().filter(|it| it.is_of_files()) {
        if let Some(found) = reader.find("files").filter(|it| it.path.starts_with(reader.path())) {
            let problem = ValueError::new(
                "needs a pattern of folders",
                "take the name of the file out of discover",
            );
            reader.sink.error(found.node.offset, found.path, problem);
        }
        files = Vec::from_iter(pattern.split_off_file());
    }
    let exclude = reader.set("exclude", FolderPattern::parse).unwrap_or_default();
    let on_removed = reader.text("on_removed", OnRemoved::parse);
    if let (Some(id), Some(_)) = (reader.find("lease.id"), reader.find("lease.group")) {
        let problem = ValueError::new("would be the same for every folder", "leave lease.id out");
        reader.sink.error(id.node.offset, id.path, problem);
    }
    let position = reader.find("discover").map(|found| (found.path, found.node.offset))?;
    Some(Entry {
        pattern: pattern?,
        template: template?,
        files,
        exclude,
        on_removed,
        position,
        marks,
    })
}

impl Entry {
    /// Returns true if the entry is meant for the host, and selects the folder there.
    pub fn selects(&self, folder: &str, host: &str) -> bool {
        self.pattern.selects(folder, &self.exclude, host) && self.template.runs_on(&[host.into()])
    }

    /// What it selects on this host, as text that is stored.
    pub(super) fn selection(&self) -> String {
        let (host, excluded) =
            (env::hostname(), Vec::from_iter(self.exclude.iter().map(ToString::to_string)));
        serde_json::json!([
            self.pattern.to_string(),
            self.files,
            excluded,
            host,
            self.template.runs_on(std::slice::from_ref(&host))
        ])
        .to_string()
    }

    /// Makes the service of a folder.
    pub(super) fn service(&self, name: ServiceName, member: Member) -> Service {
        let folder = Path::new(&member.folder);
        let mut service = self.template.clone().named(name);
        service.stacks = vec![member.files().collect()];
        if service.contained.is_some() {
            // A commit could otherwise name the project of another stack.
            service.compose_project_name.get_or_insert_with(|| NAME.to_owned());
        }
        service.has_project_of_folder =
            service.compose_project_name.as_ref().is_none_or(|it| it.contains(NAME));
        let own_name = if member.is_file() {
            service.name.to_string()
        } else {
            folder.file_name().unwrap_or_default().to_string_lossy().into_owned()
        };
        fill_in_name(&mut service, &own_name);
        if member.files.first().is_some_and(|first| first.contains('/')) {
            // The project directory is another, and compose also reads the `.env` that led there.
            service.variable_files.push(folder.join(ENV));
        }
        if member.departure.is_some() {
            // Scripts run from the target, which no longer has these.
            for script in [&mut service.pre_script, &mut service.clean_script] {
                script.take_if(|script| script.starts_with(folder));
            }
        }
        Service { discovered: Some(member), ..service }
    }
}

/// Replaces [`NAME`] in written services, which share `defaults` with the discovered ones. In a
/// file without any such use it is an ordinary part of a path.
pub(in crate::config) fn fill_in_names(
    services: &mut [Service],
    marks: &mut [Mark],
    entries: &[Entry],
) {
    let in_project = |it: &Service| it.compose_project_name.iter().any(|it| it.contains(NAME));
    if entries.is_empty() && !services.iter().any(in_project) {
        return;
    }
    for service in &mut *services {
        fill_in_name(service, service.name.clone().as_str());
    }
    for mark in marks {
        if let (PlaceKind::Script(script), Some(it)) =
            (&mut mark.subject, services.get(mark.service))
        {
            fill_in_path(script, it.name.as_str());
        }
    }
}

fn fill_in_path(path: &mut PathBuf, name: &str) {
    if let Some(text) = path.to_str() {
        *path = text.replace(NAME, name).into();
    }
}

/// Replaces [`NAME`] in the paths and the project of a service.
fn fill_in_name(service: &mut Service, name: &str) {
    let Service { env_file, pre_script, variable_files, clean_script, lease, .. } = service;
    let mut paths: Vec<&mut PathBuf> =
        [env_file, pre_script, clean_script].into_iter().flatten().chain(variable_files).collect();
    if let Some(lease) = lease {
        paths.extend(&mut lease.ca_file);
        paths.extend(lease.client_files.iter_mut().flat_map(|(cert, key)| [cert, key]));
    }
    paths.into_iter().for_each(|path| fill_in_path(path, name));
    for argument in service.env_command.iter_mut().chain(&mut service.decrypt_command) {
        *argument = argument.replace(NAME, name);
    }
    if let Some(project) = &mut service.compose_project_name {
        *project = project.replace(NAME, &normalised_project(name));
    }
}
