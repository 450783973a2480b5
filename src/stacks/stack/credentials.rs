//! Collects the passwords, tokens and keys of all stacks of the host, and of their kept releases.
//!
//! A proxy logs the token of an app, and an app may print a key that has been rotated since. So the output
//! of each program is searched for all of them. This reads the state of every service, and is called only
//! when there is output to show. It resolves no stack, and runs no command.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::secrets::{read, tokens};
use crate::model::Model;
use crate::model::storage::decrypted;
use crate::model::views::FileView;
use crate::resolve::spec::StackSpec;
use renew_base::secrets::Secrets;
use renew_base::text::dotenv::assignments;
use renew_core::config::{Config, Service};
use renew_core::state::releases::values::credentials_of;
use renew_core::state::{Resolved, StateDir, releases};

/// Collects the credentials of the configured services, and of those that only the state still has.
pub fn of_host(config: &Config) -> Secrets {
    let state = StateDir::at(&config.state_dir);
    let mut names = BTreeSet::new();
    names.extend(state.recorded());
    names.extend(config.services.iter().map(|service| service.name.as_str().to_owned()));
    let mut all = Secrets::default();
    for name in &names {
        let mut found = Found::below(&config.repo.dir);
        found.add_releases(&state, name);
        if let Some(service) = config.service(name) {
            found.add_configured(&state, service);
        }
        all.join(found.without_public_names());
    }
    all
}

/// The credentials of one service.
struct Found<'t> {
    /// The root of the working tree.
    top: &'t Path,
    credentials: Secrets,
    /// The names of its projects, compose services and images, which a weak password may equal.
    public_names: BTreeSet<String>,
    read_files: BTreeSet<PathBuf>,
}

impl<'t> Found<'t> {
    fn below(top: &'t Path) -> Found<'t> {
        let (credentials, public_names, read_files) = Default::default();
        Found { top, credentials, public_names, read_files }
    }

    /// Adds those of every version that the state has.
    fn add_releases(&mut self, state: &StateDir, service: &str) {
        // One broken record must not keep the output of all services from being shown.
        let record = state.record(service).unwrap_or_default();
        let earlier = releases::load(state, service);
        let releases = earlier.iter().map(|release| &release.projects);
        let mut versions = Vec::new();
        for (project, recorded) in releases.chain([&record.projects, &record.orphans]).flatten() {
            self.public_names.insert(project.clone());
            versions.extend(&recorded.services);
        }
        versions.extend(record.attempts.values().flatten().map(|(name, it)| (name, &it.goal)));
        let mut seen = BTreeSet::new();
        for (name, version) in versions {
            self.add_public(name, &version.image);
            if seen.insert(&version.definition_sha256) {
                self.add_definition(&version.definition);
            }
        }
    }

    /// Adds those of its env files and of its last resolved stacks, which may not be deployed yet.
    fn add_configured(&mut self, state: &StateDir, service: &Service) {
        let mut env_files = Vec::from_iter(service.env_file.clone());
        for (index, files) in service.stacks.iter().enumerate() {
            let spec = StackSpec::new(service, files, Path::new(""));
            env_files.extend(spec.variables_in(self.top));
            env_files.push(spec.folder_in(self.top).join(".env"));
            if let Some(resolved) = state.cached(service.name.as_str(), index) {
                self.add_resolved(&resolved);
            }
        }
        for file in env_files {
            for assignment in assignments(&read(&file)) {
                self.credentials.add_credentials_in(&assignment.key, &assignment.value);
            }
        }
    }

    fn add_resolved(&mut self, resolved: &Resolved) {
        let model = Model::new(&resolved.model);
        self.public_names.insert(model.project().to_owned());
        for (name, service) in model.services() {
            self.add_public(name, service.image().unwrap_or_default());
            self.add_definition(&model.definition(service));
            for (name, value) in service.0["build"]["args"].as_object().into_iter().flatten() {
                self.credentials.add_credentials_in(name, value.as_str().unwrap_or_default());
            }
        }
        // The values that variables have put anywhere into the model. Their names are not stored.
        for value in &resolved.secrets {
            self.credentials.add_credentials_in("", value);
        }
    }

    fn add_definition(&mut self, definition: &Value) {
        for credential in credentials_of(definition) {
            self.credentials.add_credential(&credential);
        }
        let model = Model::new(definition);
        for (name, entry) in model.section("secrets") {
            if let Some(file) = FileView(entry).given_path() {
                self.add_file(Path::new(&file), &format!("SECRET_{name}"));
            }
        }
        for (_, entry) in model.section("configs") {
            // A config inside the working tree counts as public.
            let file = FileView(entry).given_path().map(PathBuf::from);
            if let Some(file) = file.filter(|file| !file.starts_with(self.top)) {
                self.add_file(&file, "");
            }
        }
        for file in decrypted::of_definition(definition).values() {
            self.add_file(Path::new(file), "SECRET");
        }
    }

    /// Adds those of a file in any format. If it has one line, that is the value of the variable `name`.
    fn add_file(&mut self, file: &Path, name: &str) {
        if !self.read_files.insert(file.to_owned()) {
            return;
        }
        let text = read(file);
        if text.trim().lines().count() == 1 {
            self.credentials.add_credentials_in(name, &text);
        }
        self.credentials.add_credentials_in("", &text);
        for (name, value) in text.lines().filter_map(|line| line.split_once([':', '='])) {
            let value = value.trim().trim_matches(['"', '\'', ',']);
            if !value.starts_with(['{', '[']) {
                self.credentials.add_credentials_in(name.trim(), value);
            }
        }
    }

    fn add_public(&mut self, compose_service: &str, image: &str) {
        // A variable may have put a secret into the name of an image, so only its plain words count.
        let words = tokens(image).filter(|word| word.bytes().all(|it| it.is_ascii_lowercase()));
        self.public_names.extend(words.chain([compose_service]).map(str::to_owned));
    }

    fn without_public_names(mut self) -> Secrets {
        for name in &self.public_names {
            self.credentials.remove_credential(name);
        }
        self.credentials
    }
}
