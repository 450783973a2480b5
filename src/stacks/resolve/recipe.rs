//! Finds what a commit contributes to each image that is built from it, the image's recipe.
//!
//! A recipe has the git object ids of the build context and the Dockerfile, hashes of the other
//! `build:` keys, and the names of the base images. It is made when a stack is resolved, and lets a
//! run tell without building whether the sources of an image have changed. This module builds
//! nothing and refuses nothing: a stack resolves even if its build would fail.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::export::Export;
use super::export::selection::FILE_BYTES_MAX;
use super::inputs::mounted::in_tree;
use crate::model::Model;
use crate::model::build::CONTEXT_IGNORE;
use crate::model::build::{
    BuildContext, CONTEXT, DOCKERFILE, MORE_CONTEXTS, OWN_IGNORE, Section, context_part,
};
use crate::model::storage::decrypted;
use crate::model::storage::decrypted::Delivery;
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::text_or_empty;
use renew_base::sys::sha256::sha256;
use renew_clients::docker::dockerfile::Dockerfile;
use renew_clients::docker::reference::is_same_name;
use renew_clients::git::Git;
use renew_core::state::Recipe;

/// The recipe of each compose service that is built.
///
/// # Errors
/// Fails if a Dockerfile cannot be exported.
pub(super) fn of_model(
    git: &Git<'_>,
    export: &Export,
    model: Model<'_>,
) -> Result<BTreeMap<String, Recipe>, Problem> {
    let mut recipes = BTreeMap::new();
    for (name, service) in model.services() {
        let Some(section) = Section::of(service) else { continue };
        let recipe = Recipe { tags: section.tags().collect(), ..Recipe::default() };
        let mut draft = Draft { git, export, model, recipe };
        draft.add_settings(section, &service.0["platform"]);
        // Build secrets are no part of the image, but the cached stack depends on whether they are
        // encrypted. The lookup records that dependency, so its result is not needed.
        for secret in
            decrypted::uses(model, name).iter().filter(|it| it.delivery == Delivery::Build)
        {
            in_commit(git, export, secret.path.as_ref());
        }
        draft.add_context(CONTEXT.to_owned(), section.context());
        for (name, context) in section.more_contexts() {
            draft.add_context(context_part(name), context);
        }
        let text = draft.add_dockerfile(section)?;
        draft.add_bases(section, &text);
        recipes.insert(name.clone(), draft.recipe);
    }
    Ok(recipes)
}

/// The path and the object id of what the commit has at a path of the host, behind any links.
pub fn in_commit(git: &Git<'_>, export: &Export, path: &Path) -> Option<(String, String)> {
    let written = in_tree(path, git.top())?;
    export.follow(&git.top().join(&written));
    let end = export.links().inside(Path::new(&written)).ok()?.to_str()?.to_owned();
    let id = if end.is_empty() { export.tree() } else { export.entry(&end)?.oid };
    Some((end, id.to_owned()))
}

/// A recipe in the making. Each input of the build is a named "part" with a hash or an object id.
struct Draft<'a> {
    git: &'a Git<'a>,
    export: &'a Export,
    model: Model<'a>,
    recipe: Recipe,
}

impl Draft<'_> {
    /// Adds the keys that name no source, as hashes: an argument may be secret.
    fn add_settings(&mut self, section: Section<'_>, platform: &Value) {
        let keys = section.0.as_object().into_iter().flatten().map(|(key, it)| (key.as_str(), it));
        for (key, value) in keys.chain([("platform", platform)]) {
            let names_source = [CONTEXT, MORE_CONTEXTS].contains(&key)
                || key == DOCKERFILE && section.dockerfile().is_some();
            if !names_source && !value.is_null() && !key.starts_with("x-") {
                self.recipe.parts.insert(key.to_owned(), sha256(&value.to_string()));
            }
        }
    }

    fn add_context(&mut self, part: String, context: BuildContext) {
        let text = match context {
            BuildContext::Folder(folder) => return self.add_path(part, &folder),
            BuildContext::Image(image) => {
                self.recipe.bases.insert(image.clone());
                image
            }
            BuildContext::Service(name) => {
                let image = self.model.service(&name).map(|it| self.model.image(&name, it));
                self.recipe.bases.extend(image);
                name
            }
            BuildContext::Remote(address) => {
                self.recipe.unfollowed.push(format!("the remote {part}"));
                address
            }
        };
        self.recipe.parts.insert(part, sha256(&text));
    }

    /// Adds a file or folder by its object id. If the commit lacks it, only its path is hashed, and
    /// the recipe notes that changes there go unnoticed.
    fn add_path(&mut self, part: String, path: &Path) {
        if !self.add_if_committed(&part, path) {
            self.recipe.unfollowed.push(format!("{}, which is not in git", path.display()));
            self.recipe.parts.insert(part, sha256(&*path.to_string_lossy()));
        }
    }

    fn add_if_committed(&mut self, part: &str, path: &Path) -> bool {
        let Some((path, id)) = in_commit(self.git, self.export, path) else { return false };
        self.recipe.paths.insert(part.to_owned(), path);
        self.recipe.parts.insert(part.to_owned(), id);
        true
    }

    /// Adds the Dockerfile and the `.dockerignore` files. Returns the text of the Dockerfile.
    fn add_dockerfile(&mut self, section: Section<'_>) -> Result<String, Problem> {
        if let BuildContext::Folder(folder) = section.context() {
            // The file is added on its own, since it may be a link out of the context.
            self.add_if_committed(CONTEXT_IGNORE, &folder.join(".dockerignore"));
        }
        let Some(path) = section.dockerfile() else {
            return Ok(section.inline().unwrap_or_default());
        };
        // The builders also accept `dockerfile` in lower case.
        let has_lower_case = path.ends_with("Dockerfile")
            && in_commit(self.git, self.export, &path).is_none()
            && self.add_if_committed(DOCKERFILE, &path.with_file_name("dockerfile"));
        if !has_lower_case {
            self.add_path(DOCKERFILE.to_owned(), &path);
        }
        let Some(path) = self.recipe.paths.get(DOCKERFILE).cloned() else {
            return Ok(String::new());
        };
        let ignore = PathBuf::from(format!("{path}.dockerignore"));
        self.add_if_committed(OWN_IGNORE, &self.git.top().join(ignore));
        self.export.provide(self.git, &[self.git.top().join(&path)])?;
        Ok(text_or_empty(&self.export.root().join(path), FILE_BYTES_MAX))
    }

    /// Adds the base images of the Dockerfile `text`. One whose name cannot be told is unfollowed.
    fn add_bases(&mut self, section: Section<'_>, text: &str) {
        let dockerfile = Dockerfile::read(text, &section.arguments());
        for base in dockerfile.bases(section.target().as_deref()) {
            match base {
                // A context of that name takes the place of the image.
                Ok(image) if section.more_contexts().any(|(name, _)| is_same_name(name, image)) => {
                }
                Ok(image) => drop(self.recipe.bases.insert(image.to_owned())),
                Err(written) => self.recipe.unfollowed.push(format!("the base image {written}")),
            }
        }
    }
}
