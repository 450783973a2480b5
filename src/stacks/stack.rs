//! A stack: the compose files that one call of docker compose sees, and the *model* that
//! `docker compose config` makes of them (merged, with variables filled in).
//!
//! Each run begins by resolving the stacks of its service (`stacks`). The other modules derive from
//! the models what the run needs, such as the desired state for the planner (`desired`) and the
//! values to hide in logs (`secrets`). `working_tree` and `dry_run` serve `renew validate`.

pub mod builds;
pub mod containment;
pub mod credentials;
pub mod desired;
pub mod dry_run;
pub mod encrypted_env;
pub mod ignored_keys;
pub mod overlaps;
pub mod own;
pub mod policy;
pub mod providers;
pub mod recorded;
pub mod renamed_projects;
pub mod respell;
pub mod same_folder;
pub mod secrets;
pub mod selection;
pub mod settings;

pub mod upgrade;
pub mod working_tree;

mod folders;
mod leaving;
mod stacks;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::model::Model;
use crate::model::build::Supplier;
use crate::resolve::encrypted::encrypted_values;
use crate::resolve::spec::{StackSpec, inputs};
use renew_base::problem::{Cause, Problem};
use renew_base::secrets::is_reference;
use renew_base::sys::sha256::sha256;
use renew_clients::docker::engine::Container;
use renew_core::decide::plan::{DesiredService, Lifetime, ServiceKey};
use renew_core::state::{Resolved, ServiceRecord, UnsetVariable};

use crate::model::views::ServiceView;
use renew_base::sys::disk::fs::Stamp;
use renew_base::sys::disk::fs::real;

pub use stacks::Stacks;

/// One resolved stack.
#[derive(Clone)]
pub struct Stack {
    /// The files, profiles and project from the configuration.
    pub spec: StackSpec,
    /// The model, and what renew noted while resolving it, such as the files that compose read and
    /// the version of compose.
    pub resolved: Resolved,
    /// The compose services whose deployed definition replaces git's in this model, because their
    /// change has to wait.
    pub kept_at_release: BTreeSet<String>,
    /// The suppliers that a run has found for images which the files leave open, by compose service.
    pub suppliers: BTreeMap<String, Supplier>,
    /// The lifetimes that a run has concluded from how containers behaved, by compose service.
    pub lifetimes: BTreeMap<String, Lifetime>,
    initial_inputs_sha256: String,
}

impl Stack {
    /// Creates a stack, and hashes its *inputs*: what compose made the model from. This reads the
    /// inputs that git does not track, such as a `.env` on the host.
    pub fn with_hashed_inputs(spec: StackSpec, resolved: Resolved) -> Stack {
        let initial_inputs_sha256 = inputs(&resolved, &spec);
        let (kept_at_release, suppliers, lifetimes) = Default::default();
        Stack { spec, resolved, kept_at_release, suppliers, lifetimes, initial_inputs_sha256 }
    }

    /// The same stack as it is `resolved` at another commit.
    pub fn at_other_commit(&self, resolved: Resolved) -> Stack {
        let suppliers = self.suppliers.clone();
        Stack { suppliers, ..Stack::with_hashed_inputs(self.spec.clone(), resolved) }
    }

    /// Returns the hash of compose's inputs as the next run will compute it.
    ///
    /// A run can change an untracked input after resolving, for example by checking out a commit
    /// that deletes `.env`. Only then are the files read again; otherwise this costs a `stat` each.
    pub fn inputs_to_record(&self) -> String {
        // A `Stamp` is the metadata of a file, taken when the stack was resolved.
        if self.resolved.untracked.iter().all(|(path, stamp)| Stamp::of(path) == *stamp) {
            return self.initial_inputs_sha256.clone();
        }
        inputs(&self.resolved, &self.spec)
    }

    /// Returns true if a deployed compose service came from the same inputs as this stack, but
    /// through another version of compose. Any difference between the two definitions then lies
    /// only in how compose prints them.
    fn only_compose_changed(&self, deployed: &ServiceRecord) -> bool {
        deployed.inputs == self.initial_inputs_sha256
            && deployed.compose_version != self.resolved.compose_version
    }

    /// A hash of all that git declares for a compose service, and of the sources of its image.
    pub fn sha256_with_sources(&self, name: &str, wanted: &DesiredService) -> String {
        let sources = self.resolved.recipes.get(name).map(|recipe| &recipe.parts);
        sha256(&json!([wanted.definition, wanted.image, wanted.files, sources]).to_string())
    }

    /// Returns true if the stack's compose is older than this major and minor version.
    pub fn compose_is_before(&self, version: (u32, u32)) -> bool {
        is_before(&self.resolved.compose_version, version)
    }

    /// Returns true if another version of compose than this stack's created the container, or if
    /// the container does not say which version did.
    pub fn is_other_compose_than(&self, container: &Container) -> bool {
        bare_version(container.compose_version()) != bare_version(&self.resolved.compose_version)
    }

    /// Returns true if the config hash that compose has put on a container cannot be trusted to
    /// show whether the container matches the model. The caller then has to compare their settings.
    ///
    /// The hashes can differ for the same definition if another version of compose made the
    /// container. They can also differ if the compose service has a `pre_start` hook: from 5.6 on,
    /// compose does not read such a hook back as it has printed it.
    pub fn may_hash_otherwise(&self, container: &Container) -> bool {
        let service = self.model().service(&container.compose_service);
        let has_hooks = service.is_some_and(|it| !it.pre_start().is_empty());
        self.is_other_compose_than(container) || has_hooks && !self.compose_is_before((5, 6))
    }

    /// Returns true if this stack's compose uses an existing network with the declared name, even
    /// if somebody else created it. Older versions refuse such a network (docker/compose
    /// `resolveOrCreateNetwork`).
    pub fn uses_foreign_networks(&self) -> bool {
        !self.compose_is_before((5, 4))
    }

    /// The parts of the stack that are needed to read and check its `x-renew` settings.
    fn declaration(&self, top: &Path) -> settings::Declaration<'_> {
        let file = self.spec.files.first().map_or(Path::new(""), PathBuf::as_path);
        settings::Declaration {
            model: &self.resolved.model,
            file,
            folder: self.folder(top),
            names: Some(&self.resolved.services),
            places: self.resolved.settings.as_ref(),
        }
    }

    /// The resolved model.
    pub fn model(&self) -> Model<'_> {
        Model::new(&self.resolved.model)
    }

    /// The project directory, which is the folder of the first compose file.
    pub fn folder(&self, top: &Path) -> PathBuf {
        self.spec.folder_in(top)
    }

    /// Returns true if the stack lies at the root of the repository, and a compose service mounts that.
    pub fn mounts_own_root(&self, service: ServiceView<'_>, top: &Path) -> bool {
        let sources = self.model().host_sources(service);
        self.folder(top) == top && sources.iter().any(|it| real(Path::new(it)) == top)
    }

    /// The paths of the compose files in the working tree.
    pub fn files(&self, top: &Path) -> Vec<PathBuf> {
        self.spec.files.iter().map(|file| top.join(file)).collect()
    }

    /// The compose files as compose lists them in a container's label.
    pub fn files_label(&self, top: &Path) -> String {
        let files = self.files(top);
        let files: Vec<_> = files.iter().map(|file| file.to_string_lossy()).collect();
        files.join(",")
    }

    /// The compose project.
    pub fn project(&self) -> &str {
        self.model().project()
    }

    /// Returns true if renew itself runs in a container of this stack.
    pub fn runs_renew(&self) -> bool {
        self.model().runs_renew()
    }

    /// The platform for which compose pulls the image of a compose service. `None` means the
    /// platform of the host.
    pub fn platform_of<'s>(&'s self, declared: ServiceView<'s>) -> Option<&'s str> {
        let own = declared.platform().filter(|platform| !platform.is_empty());
        own.or(self.resolved.default_platform.as_deref())
    }

    /// The unset variables that git's definition of a compose service uses.
    pub fn unset_in(&self, name: &str) -> &[UnsetVariable] {
        self.resolved.unset.get(name).map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns the problem to report if a compose service would get values that are still
    /// encrypted. It names the files that these values come from.
    pub fn encrypted(&self) -> Option<Problem> {
        let by_service = Some(&self.resolved.encrypted).filter(|found| !found.is_empty())?;
        let files = by_service.values().flatten().cloned().collect();
        Some(encrypted_values(&format!("new containers of project {}", self.project()), &files))
    }

    /// Warns of each compose service with a variable whose value only says where a secret is kept,
    /// as in a password manager. The container would get that text, and not the secret.
    pub fn unresolved_references(&self) -> Vec<Problem> {
        let mut warnings = Vec::new();
        for (name, service) in self.model().services() {
            let all = service.variables();
            let found = all.filter(|(key, value)| value.is_some_and(|it| is_reference(key, it)));
            let variables = Vec::from_iter(found.map(|(key, _)| key.as_str())).join(", ");
            if !variables.is_empty() {
                warnings.push(Problem::setup(
                    Cause::UnresolvedReference,
                    format!("{name} gets a reference to a secret, and not its value, in {variables}"),
                    "have env_command look it up and print the value, unless the program does that itself",
                ));
            }
        }
        warnings
    }

    /// Returns a key of a compose service that makes `docker compose config --hash` differ from the
    /// hash that `up` puts on the container, if there is such a key.
    pub fn unhashable_key(&self, name: &str) -> Option<&'static str> {
        let service = self.model().service(name)?;
        // `hides_label_files` means that the files have a `label_file` which the model lacks.
        // Compose 2.40 leaves this key out of the model, but not out of the hash.
        if self.resolved.hides_label_files && service.0["labels"].is_object() {
            return Some("label_file");
        }
        // For these, `up` adds mounts or variables before it hashes.
        ["use_api_socket", "models"].into_iter().find(|key| !service.0[key].is_null())
    }
}

/// Finds the declaration of a compose service, and the stack that contains it.
pub fn declared<'s>(stacks: &'s [Stack], key: &ServiceKey) -> Option<(&'s Stack, ServiceView<'s>)> {
    let mut of_project = stacks.iter().filter(|stack| stack.project() == key.project);
    of_project.find_map(|stack| Some((stack, stack.model().service(&key.service)?)))
}

/// A version without its leading `v` and its pre-release or build suffix.
pub fn bare_version(version: &str) -> &str {
    let end = version.find(['-', '+']).unwrap_or(version.len());
    version[..end].trim_start_matches('v')
}

/// Returns true if `version` is older than `other`. An unknown version counts as new.
fn is_before(version: &str, other: (u32, u32)) -> bool {
    let mut numbers = version.split('.').map_while(|number| number.parse::<u32>().ok());
    numbers.next().zip(numbers.next()).is_some_and(|own| own < other)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Stack, StackSpec, Stamp, is_before};

    #[test]
    fn versions_of_compose_are_compared_by_number() {
        for (version, older) in [
            ("2.26.1", true),
            ("2.26.1-4", true),
            ("2.27.0", false),
            ("2.40.3", false),
            ("2.9.0", true),
            ("5.1.0", false),
            ("dev+1f0c93ab", false),
            ("", false),
        ] {
            assert_eq!(is_before(version, (2, 27)), older, "{version}");
        }
    }

    #[test]
    fn the_recorded_inputs_are_those_that_the_next_run_finds() {
        let dir = tempfile::tempdir().unwrap();
        let env = dir.path().join(".env");
        let resolve = || {
            let spec = StackSpec {
                files: Vec::new(),
                profiles: Vec::new(),
                project: None,
                has_jobs: true,
                variable_files: Vec::new(),
            };
            let resolved = json!({
                "key": "", "made_at": "2026-01-01T00:00:00Z", "model": {}, "services": [],
                "compose_version": "2.26.1", "sources": {}, "warnings": [], "env_sha256": "e",
                "tracked": {}, "untracked": [[env, Stamp::of(&env)]],
            });
            Stack::with_hashed_inputs(spec, serde_json::from_value(resolved).unwrap())
        };
        std::fs::write(&env, "A=1").unwrap();
        let stack = resolve();
        assert_eq!(stack.inputs_to_record(), resolve().initial_inputs_sha256);
        std::fs::remove_file(&env).unwrap();
        assert_ne!(stack.initial_inputs_sha256, resolve().initial_inputs_sha256);
        assert_eq!(stack.inputs_to_record(), resolve().initial_inputs_sha256);
    }
}
