//! A resolved compose stack, and the desired state, policy and secrets derived from it.

pub mod containment;
pub mod policy;
pub mod providers;
pub mod recorded;
pub mod renamed_projects;
pub mod secrets;
pub mod upgrade;

mod stacks;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::decide::plan::ServiceKey;
use crate::reconcile::model::Model;
use crate::reconcile::resolve::spec::StackSpec;
use crate::state::Resolved;

pub use stacks::Stacks;

/// One resolved stack with the way it was asked for.
#[derive(Clone)]
pub struct Stack {
    /// As the configuration describes it.
    pub spec: StackSpec,
    /// As compose resolved it.
    pub resolved: Resolved,
    /// Compose services that are here as they were recorded, and not as git declares them.
    pub in_force: BTreeSet<String>,
}

impl Stack {
    /// The model.
    #[must_use]
    pub fn model(&self) -> Model<'_> {
        Model::new(&self.resolved.model)
    }

    /// The directory compose takes for the project's: that of the first file.
    #[must_use]
    pub fn folder(&self, top: &Path) -> PathBuf {
        self.spec.folder_in(top)
    }

    /// Its compose files in the working tree.
    #[must_use]
    pub fn files(&self, top: &Path) -> Vec<PathBuf> {
        self.spec.files.iter().map(|file| top.join(file)).collect()
    }

    /// The same as compose writes them in the labels of a container.
    #[must_use]
    pub fn files_label(&self, top: &Path) -> String {
        let files = self.files(top);
        let files: Vec<_> = files.iter().map(|file| file.to_string_lossy()).collect();
        files.join(",")
    }

    /// The compose project.
    #[must_use]
    pub fn project(&self) -> &str {
        self.model().project()
    }
}

/// The compose service that stacks declare under a name, with the stack that does.
#[must_use]
pub fn declared<'s>(stacks: &'s [Stack], key: &ServiceKey) -> Option<(&'s Stack, &'s Value)> {
    let mut of_project = stacks.iter().filter(|stack| stack.project() == key.project);
    of_project.find_map(|stack| Some((stack, stack.model().service(&key.service)?)))
}
