//! Gives the release of a rollback by hand the secrets that it is to run with, and names what changes.
//!
//! A secret that was [rotated](super::rotations) since that release keeps its new value, since the old one
//! may have leaked or been revoked. Restored data needs the secrets of its own time instead: a database
//! has its password in it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::rotations::{self, Change, Extent, Rotation};
use super::values::{self, Place, SecretValues, Values};
use super::{Release, in_sequence, load_file};
use crate::decide::plan::ServiceKey;
use crate::state::record::projects::{self, Projects, ServiceRecord};
use crate::state::{DataCopy, OrderStage, Record, StateDir};
use renew_base::sys::sha256::sha256;

/// A release as a rollback by hand deploys it.
pub struct Destination {
    /// The release, with the secrets that it gets.
    pub release: Release,
    /// The variables and secrets that get another value, by compose service.
    pub changed: BTreeMap<ServiceKey, Vec<String>>,
    secrets: SecretsUsed,
}

/// The secrets with which a release is to run.
#[derive(Clone, Copy)]
enum SecretsUsed {
    /// There is nothing to say about them.
    Own,
    /// Some are newer than the release.
    Rotated,
    /// They are the old ones, since their rotation is what the rollback undoes.
    Old,
    /// They are those of the restored data, and not today's.
    OfData,
}

impl Destination {
    /// The destination of the order of a record, unless it has none or its release is not kept.
    pub fn of_order(state: &StateDir, service: &str, record: &Record) -> Option<Destination> {
        let order = record.order.as_ref()?;
        let past = Past::load(state, service, record);
        let mut all = [&past.current].into_iter().chain(&past.earlier);
        let release = all.find(|release| release.id == order.release)?;
        let copies = record.data.copies.iter().filter(|it| order.copies.contains_key(&it.path));
        Some(past.destination(release, &Vec::from_iter(copies)))
    }

    /// The sentences about variables and secrets for the person who asks for the rollback.
    pub fn describe(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (key, names) in &self.changed {
            lines.push(format!("{} gets another value for {}.", key.service, names.join(", ")));
        }
        lines.extend(match self.secrets {
            SecretsUsed::Own => None,
            SecretsUsed::Rotated => Some(format!(
                "Secrets that were rotated after release {} are not rolled back.",
                self.release.id
            )),
            SecretsUsed::Old => Some(
                "This undoes the rotation, so the old secrets return. A rollback to an earlier version keeps today's."
                    .to_owned(),
            ),
            SecretsUsed::OfData => Some(
                "The restored data needs its own secrets, so they replace today's, also those that were rotated since."
                    .to_owned(),
            ),
        });
        lines
    }
}

/// The releases of a service and the rotations between them.
pub struct Past {
    earlier: Vec<Release>,
    current: Release,
    /// The current release, with the changes that have begun since.
    running: Projects,
    rotations: Vec<Rotation>,
}

impl Past {
    /// Loads the past of a service that has this `record`.
    pub fn load(state: &StateDir, service: &str, record: &Record) -> Past {
        let file = load_file(state, service);
        Past::new(file.releases, file.rotations, record)
    }

    fn new(earlier: Vec<Release>, known: Vec<Rotation>, record: &Record) -> Past {
        let current = Release::of(record);
        let rotations = rotations::along(known, &in_sequence(earlier.iter().chain([&current])));
        Past { earlier, current, running: running(record), rotations }
    }

    /// The destination of a rollback to `release` that restores these `copies` of data, if any.
    pub fn destination(&self, release: &Release, copies: &[&DataCopy]) -> Destination {
        let (own, today) = (values::of(&release.projects), values::of(&self.running));
        let mut wanted = own.clone();
        let (undone, _) = rotations::compare(&release.projects, &self.running);
        if copies.is_empty() {
            // A rotation is undone only if the rollback is about nothing greater.
            let kept = self.rotations.iter();
            for rotation in kept.filter(|it| it.release > release.id && it.extent < undone) {
                rotations::repeat(&rotation.changes, &mut wanted, &today);
            }
        }
        for copy in copies {
            let of_data = self.secrets_of(copy);
            rotations::repeat(&changes_to(&wanted, &of_data), &mut wanted, &of_data);
        }
        wanted.retain(|place, text| own.get(place).is_some_and(|it| it.whole() != text.whole()));
        let mut release = release.clone();
        self.enter(&wanted, &mut release.projects);

        let changed = changed_values(&self.running, &release.projects);
        let has_other_secrets =
            SecretValues::of(&release.projects).0.iter().any(|(place, text)| {
                today.get(place).is_some_and(|now| now.secrets() != text.secrets())
            });
        let secrets = match copies {
            [] if values::of(&release.projects) != own => SecretsUsed::Rotated,
            [] if has_other_secrets && undone != Extent::Version => SecretsUsed::Old,
            [_, ..] if has_other_secrets && !changed.is_empty() => SecretsUsed::OfData,
            _ => SecretsUsed::Own,
        };
        Destination { release, changed, secrets }
    }

    /// The secrets with which a copy of data was last used. If it has no list of them, they are those of
    /// the release that ran until the snapshot.
    fn secrets_of(&self, copy: &DataCopy) -> Values {
        let mut all = self.earlier.iter().chain([&self.current]);
        let secrets = match all.find(|release| release.id == copy.release) {
            Some(release) if copy.secrets.0.is_empty() && copy.set_aside_at().is_none() => {
                SecretValues::of(&release.projects)
            }
            _ => copy.secrets.clone(),
        };
        let mut values = Values::new();
        values.extend(secrets.0);
        values
    }

    /// Writes `new_values` into the `projects` of a release.
    fn enter(&self, new_values: &Values, projects: &mut Projects) {
        if new_values.is_empty() {
            return;
        }
        let takes_files = self.has_files_of(new_values, projects);
        for (project, recorded) in projects {
            for (name, version) in &mut recorded.services {
                let key = ServiceKey::new(project, name);
                let mut definition = version.definition.clone();
                let mut has_new_file = false;
                for (place, text) in new_values.iter().filter(|(place, _)| place.key == key) {
                    has_new_file |= place.file().is_some();
                    if let Some(Value::String(value)) = definition.pointer_mut(&place.pointer) {
                        *value = text.whole();
                    }
                }
                redefine(version, definition);
                let Some(now) = self.current.service(&key) else { continue };
                if has_new_file && takes_files {
                    version.files.clone_from(&now.files);
                    now.files_commit(&self.current.commit).clone_into(&mut version.commit);
                }
                // Otherwise the rotation in an env file would recreate containers that stay as they are.
                if version.definition_sha256 == now.definition_sha256 {
                    version.env_sha256.clone_from(&now.env_sha256);
                }
            }
        }
    }

    /// Returns true if each compose service with a tracked secret among the `new_values` then has just
    /// today's files. Its files come from one commit, so it cannot have a mixture.
    fn has_files_of(&self, new_values: &Values, projects: &Projects) -> bool {
        projects::services(projects).all(|(key, version)| {
            let mut files = version.files.clone();
            for (place, id) in new_values.iter().filter(|(place, _)| place.key == key) {
                files.extend(place.file().map(|path| (path.to_owned(), id.whole())));
            }
            files == version.files || self.current.service(&key).is_some_and(|it| it.files == files)
        })
    }
}

/// The changes that would give `values` the secrets that they have in the `goal`.
fn changes_to(values: &Values, goal: &Values) -> Vec<Change> {
    let mut changes = Vec::new();
    for (place, from) in values {
        let Some(to) = goal.get(place).filter(|to| to.secrets() != from.secrets()) else {
            continue;
        };
        if from.has_secrets() || place.variable().is_some() {
            changes.push(Change { place: place.clone(), from: from.clone(), to: to.clone() });
        }
    }
    changes
}

/// Gives a version another definition. The containers that had the old one no longer count.
fn redefine(version: &mut ServiceRecord, definition: Value) {
    if version.definition == definition {
        return;
    }
    let (hash, is_known) = (sha256(&definition.to_string()), version.is_known());
    if let Some(unlike) = version.unlike.as_mut().filter(|_| !is_known) {
        unlike.declared_sha256.clone_from(&hash);
    }
    (version.definition, version.definition_sha256) = (definition, hash);
    version.containers.clear();
    version.labels.clear();
    version.inputs.clear();
}

/// The release of a record, with the goal of each change that has begun.
fn running(record: &Record) -> Projects {
    let mut projects = record.projects.clone();
    for (project, attempts) in &record.attempts {
        for (name, attempt) in attempts.iter().filter(|(_, it)| !it.goal.definition.is_null()) {
            let services = &mut projects.entry(project.clone()).or_default().services;
            services.insert(name.clone(), attempt.goal.clone());
        }
    }
    projects
}

/// The variables and secrets to which the order of a record gives other values, once a run has put the
/// ordered release into that record.
pub fn changed_by_order(record: &Record) -> BTreeMap<ServiceKey, Vec<String>> {
    match record.order_stage() {
        Some(OrderStage::Rehearsed(_) | OrderStage::Begun(_)) => {
            changed_values(&running(&record.before_order(OrderStage::Open)), &record.projects)
        }
        Some(OrderStage::Open | OrderStage::Undoing { .. }) | None => BTreeMap::new(),
    }
}

/// Names the variables and secrets that differ, for each compose service that both releases have.
fn changed_values(before: &Projects, after: &Projects) -> BTreeMap<ServiceKey, Vec<String>> {
    let (old, new) = (by_name(before), by_name(after));
    let mut changed = BTreeMap::new();
    for (key, old) in &old {
        let Some(new) = new.get(key) else { continue };
        let mut names = BTreeSet::new();
        names.extend(old.keys().chain(new.keys()).filter(|name| old.get(*name) != new.get(*name)));
        if !names.is_empty() {
            changed.insert(key.clone(), names.into_iter().cloned().collect());
        }
    }
    changed
}

/// The values of the variables and the secrets of each compose service, by the names that people know.
fn by_name(projects: &Projects) -> BTreeMap<ServiceKey, BTreeMap<String, Vec<String>>> {
    let (all, mut named) = (values::of(projects), BTreeMap::new());
    for (key, version) in projects::services(projects) {
        let mut own = BTreeMap::<String, Vec<String>>::new();
        for (place, text) in all.iter().filter(|(place, _)| place.key == key) {
            if let Some(name) = place.variable() {
                own.insert(format!("environment.{name}"), vec![text.whole()]);
            } else if text.has_secrets()
                && let Some(name) = name_of_secret(place, &version.definition)
            {
                own.entry(name).or_default().extend(text.secrets().into_iter().map(str::to_owned));
            }
        }
        named.insert(key, own);
    }
    named
}

/// The name of a secret outside the variables. An encrypted file has none, since its plain text counts.
fn name_of_secret(place: &Place, definition: &Value) -> Option<String> {
    if let Some(path) = place.file() {
        let entry = values::secret_entry(definition, path)?;
        return entry[ServiceRecord::OPENED].is_null().then(|| path.to_owned());
    }
    Some(match Vec::from_iter(place.pointer.split('/').skip(1))[..] {
        ["service", "volumes", index, ..] => {
            let bind = definition.pointer(&format!("/service/volumes/{index}"))?;
            values::source_of(bind).file_name()?.to_string_lossy().into_owned()
        }
        ["service", section @ "labels", name] | [section @ ("secrets" | "configs"), name, ..] => {
            format!("{section}.{name}")
        }
        [_, key, ..] => key.to_owned(),
        _ => return None,
    })
}

/// The paths of the decrypted files that a rollback may need beside those of the kept releases.
pub fn decrypted_files(state: &StateDir, service: &str, record: &Record) -> Vec<String> {
    let rotations = load_file(state, service).rotations;
    let rotated = rotations.iter().flat_map(|it| &it.changes).map(|it| (&it.place, &it.to));
    let of_data = record.data.copies.iter().flat_map(|copy| &copy.secrets.0);
    let all = rotated.chain(of_data.map(|(place, text)| (place, text)));
    let files = all.filter(|(place, _)| place.is_decrypted_file());
    files.map(|(_, path)| path.whole().replace("$$", "$")).collect()
}

#[cfg(test)]
mod tests;
