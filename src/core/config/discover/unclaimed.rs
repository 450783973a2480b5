//! The pushed stack folders that a configuration without `discover` ignores.

use std::path::Path;

use chrono::{DateTime, TimeDelta, Utc};

use super::catalogue::Catalogue;
use crate::config::{Config, default_files};
use renew_base::problem::{Cause, Problem};

/// The time for which such a folder is mentioned.
const NEW_FOR: TimeDelta = TimeDelta::days(7);

impl Catalogue {
    /// Makes the folders that written entries have old: one that loses its entry is not new again.
    pub fn note_claims(&mut self, config: &Config) {
        let claimed = config.written_folders();
        for (_, stack) in self.folders.iter_mut().filter(|(it, _)| claimed.contains(Path::new(it)))
        {
            stack.since = None;
        }
    }
}

/// Mentions the lately pushed stacks that no service has, in a configuration without `discover`. A
/// service also has the files that it reads, as through `include`.
pub fn unclaimed(
    catalogue: &Catalogue,
    config: &Config,
    now: DateTime<Utc>,
    is_read_by_service: &dyn Fn(&Path) -> bool,
) -> Option<Problem> {
    if config.discovers() || config.acknowledges(None, &Cause::NewStack) {
        return None;
    }
    let claimed = config.written_folders();
    let mut new = Vec::new();
    for (folder, stack) in &catalogue.folders {
        let path = Path::new(folder);
        if stack.since.is_some_and(|since| now - since < NEW_FOR)
            && !folder.split('/').any(|name| name.starts_with(['.', '_']))
            && !claimed.contains(path)
            && !stack.files.iter().any(|name| is_read_by_service(&path.join(name)))
        {
            new.push(folder.as_str());
        }
    }
    let parent = Path::new(new.first()?).parent()?;
    Some(Problem::setup(
        Cause::NewStack,
        format!("no service has the new stack in {}", new.join(", ")),
        format!(
            "add an entry for it to `services`; {{\"discover\": {:?}{}}} deploys every folder there",
            parent.join("*"),
            files_field(config, parent)
        ),
    ))
}

/// The `files` with which a pattern gives the written stacks below `parent` the files that they have.
fn files_field(config: &Config, parent: &Path) -> String {
    let files = config.services.iter().flat_map(|service| service.stacks.iter().flatten());
    let below = files.filter(|file| file.ancestors().nth(2) == Some(parent));
    let mut names: Vec<&str> = Vec::new();
    for name in below.filter_map(|file| file.file_name()?.to_str()) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    let is_default = |name: &&str| default_files::names().any(|it| it == *name);
    names.sort_by_key(|name| !is_default(name));
    if names.iter().all(is_default) {
        String::new()
    } else {
        format!(", \"files\": {}", serde_json::json!(names))
    }
}
