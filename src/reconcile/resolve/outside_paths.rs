//! Finds the paths outside the commit that the files and links of a stack lead to. Changes nothing.

use std::collections::BTreeMap;
use std::path::Path;

use super::Resolver;
use super::env_file::{BYTES_MAX, Env};
use super::export::Export;
use super::secrets::of_env_file;
use super::spec::StackSpec;
use super::survey::{Authors, Survey};
use crate::docker::compose::Scope;
use crate::problem::Problem;
use crate::reconcile::model::Model;
use crate::reconcile::model::privileges::asked_paths;
use crate::secrets;
use crate::state::Resolved;
use crate::sys::fs::{real, text_or_empty};

impl Resolver<'_> {
    /// Adds to `resolved` the paths that the stack reaches outside the commit: through its files,
    /// and through links of the commit, which the working tree may not have yet.
    ///
    /// # Errors
    /// As [`Survey::reached`].
    pub fn with_reached(
        &self,
        resolved: Resolved,
        spec: &StackSpec,
        env: &Env,
    ) -> Result<Resolved, Problem> {
        let export = self.export()?;
        let copy = env.copy_below(self.temp())?;
        let mut scope = self.scope(export, spec, copy.as_ref())?;
        let model = Model::new(&resolved.model);
        scope.project = Some(model.project().to_owned());
        let mut reached = self.with_survey(export, scope, |survey| survey.reached())?;
        for (name, _) in model.services() {
            for end in asked_paths(model, name).filter_map(|path| resolved.linked.get(&path)) {
                reached.entry(name.clone()).or_default().insert(end.clone());
            }
        }
        Ok(Resolved { reached: Some(reached), ..resolved })
    }

    /// As [`Survey::refuse_special_files`].
    pub(super) fn refuse_special_files(
        &self,
        export: &Export,
        spec: &StackSpec,
        scope: &Scope,
    ) -> Result<(), Problem> {
        let contained = self.revision.services.iter().filter(|service| service.contained.is_some());
        let mut their_files = contained.flat_map(|service| service.stacks.iter().flatten());
        let is_theirs = their_files.any(|file| spec.files.contains(&self.git.base().join(file)));
        let authors = if is_theirs { Authors::Contained } else { Authors::Trusted };
        self.with_survey(export, scope.clone(), |survey| survey.refuse_special_files(authors))
            .inspect_err(|_| {
                // The path in the message may be the value of a secret variable.
                let dotenv = text_or_empty(&scope.directory.join(".env"), BYTES_MAX);
                secrets::know(of_env_file(&dotenv));
            })
    }

    /// Runs `ask` on a survey of the export. A problem names the paths of the working tree.
    fn with_survey<T>(
        &self,
        export: &Export,
        scope: Scope,
        ask: impl FnOnce(&Survey<'_>) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        let survey =
            Survey { compose: self.compose, scope, root: real(export.root()), temp: self.temp() };
        ask(&survey).map_err(|problem| {
            let message = export.surroundings().to_host(&problem.message);
            problem.with_message(message)
        })
    }

    /// Maps each path of a model that passes through a link of the commit to its end. The working
    /// tree may not have the link yet.
    pub(super) fn linked_paths(
        &self,
        export: &Export,
        model: Model<'_>,
    ) -> BTreeMap<String, String> {
        let mut linked = BTreeMap::new();
        for path in model.services().flat_map(|(name, _)| asked_paths(model, name)) {
            let Some(inside) = self.git().inside(Path::new(&path)) else { continue };
            // Even a path that stays in the tree may end at an untracked file.
            let end = export.links().on_host(inside);
            if end != Path::new(&path) {
                linked.insert(path, end.to_string_lossy().into_owned());
            }
        }
        linked
    }
}
