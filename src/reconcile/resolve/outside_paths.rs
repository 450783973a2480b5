//! Where the files and links of a stack lead beside the commit. Changes nothing.

use std::collections::BTreeMap;
use std::path::Path;

use super::Resolver;
use super::env_file::{BYTES_MAX, Env, PrivateCopy};
use super::export::Export;
use super::secrets::of_env_file;
use super::spec::StackSpec;
use super::survey::{Authors, Reading};
use crate::config::value::choice::Thing;
use crate::config::value::privilege::Ask;
use crate::docker::compose::Scope;
use crate::problem::Problem;
use crate::reconcile::model::Model;
use crate::reconcile::model::privileges::asks;
use crate::secrets;
use crate::state::Resolved;
use crate::sys::fs::{read_bounded, real};

impl Resolver<'_> {
    /// What compose made of a stack, with where that leads beside the commit: by its files, and by links of the
    /// commit, which the working tree may not have yet.
    ///
    /// # Errors
    /// As [`Reading::reached`].
    pub fn with_reached(
        &self,
        resolved: Resolved,
        spec: &StackSpec,
        env: &Env,
    ) -> Result<Resolved, Problem> {
        let export = self.export()?;
        let copy = env.copy_below(self.temp())?;
        let mut scope = self.scope(export, spec, copy.as_ref().map(PrivateCopy::path))?;
        scope.project = Some(Model::new(&resolved.model).project().to_owned());
        let mut reached = self.reading(export, scope, |reading| reading.reached())?;
        let model = Model::new(&resolved.model);
        for (name, _) in model.services() {
            for ask in asks(model, name) {
                let Ask::One(Thing::Path, path) = ask else { continue };
                if let Some(end) = resolved.linked.get(&path) {
                    reached.entry(name.clone()).or_default().insert(end.clone());
                }
            }
        }
        Ok(Resolved { reached: Some(reached), ..resolved })
    }

    /// As [`Reading::refuse_special_files`].
    pub(super) fn refuse_special_files(
        &self,
        export: &Export,
        spec: &StackSpec,
        scope: &Scope,
    ) -> Result<(), Problem> {
        let contained = self.services.iter().filter(|service| service.contained.is_some());
        let mut their_files = contained.flat_map(|service| service.stacks.iter().flatten());
        let authors = match their_files.any(|file| spec.files.contains(&self.git.base().join(file)))
        {
            true => Authors::Contained,
            false => Authors::Trusted,
        };
        self.reading(export, scope.clone(), |reading| reading.refuse_special_files(authors))
            .inspect_err(|_| {
                // The path that is named may have come out of a variable.
                let env =
                    read_bounded(&scope.directory.join(".env"), BYTES_MAX).unwrap_or_default();
                secrets::know(of_env_file(&String::from_utf8_lossy(&env)));
            })
    }

    /// Asks something about the files of a stack in the export. A problem names them as the working tree has them.
    fn reading<T>(
        &self,
        export: &Export,
        scope: Scope,
        ask: impl FnOnce(&Reading<'_>) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        let reading =
            Reading { compose: self.compose, scope, root: real(export.root()), temp: self.temp() };
        ask(&reading).map_err(|problem| {
            let message = export.around().real(&problem.message);
            problem.with_message(message)
        })
    }

    /// Finds the paths in a model that lead over a link of the commit, which the working tree may not have yet.
    pub(super) fn linked(&self, export: &Export, model: Model<'_>) -> BTreeMap<String, String> {
        let mut linked = BTreeMap::new();
        for ask in model.services().flat_map(|(name, _)| asks(model, name)) {
            let Ask::One(Thing::Path, path) = ask else { continue };
            let Some(inside) = self.git().inside(Path::new(&path)) else { continue };
            // Where it stays in the tree, it may end in what is no part of the commit.
            let end = match export.links().inside(inside) {
                Ok(end) => Some(self.git().top().join(end)),
                Err(_) => export.links().out(inside),
            };
            if let Some(end) = end.filter(|end| end != Path::new(&path)) {
                linked.insert(path, end.to_string_lossy().into_owned());
            }
        }
        linked
    }
}
