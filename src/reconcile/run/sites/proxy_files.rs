//! Compares the files of a proxy in the release with those in the target. Changes nothing.
//!
//! They are what it mounts from the repository, the sources of its image, and the configs whose content
//! stands in its compose file.

use std::path::Path;

use serde_json::Value;

use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_clients::git::EntryKind;
use renew_clients::git::objects::tree;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::{Record, ServiceRecord};
use renew_stacks::model::network::restrictions::{self, Texts};
use renew_stacks::model::storage::given_files::{self, Supply};
use renew_stacks::stack::declared;

/// The largest file that is read as a configuration. A proxy may also mount whole web sites.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// The most bytes that are read of one version, from its smallest files on.
const TOTAL_BYTES_MAX: u64 = 4 << 20;

/// A proxy as the release has it.
pub struct ReleasedProxy {
    pub key: ServiceKey,
    entry: ServiceRecord,
    /// The commit of the whole release.
    commit: String,
}

impl ReleasedProxy {
    pub fn of(record: &Record, key: ServiceKey) -> Option<ReleasedProxy> {
        let entry = record.service(&key)?.clone();
        Some(ReleasedProxy { key, entry, commit: record.commit.clone() })
    }

    /// Returns true if the target of a `plan` adds an allow list or a login to its files.
    ///
    /// # Errors
    /// Fails if git cannot read the files, or the engine does not answer.
    pub fn gains_restriction(&self, scope: RunScope<'_>, plan: &Plan) -> Result<bool, Problem> {
        let (ReleasedProxy { key, entry, commit }, target) = (self, &plan.target);
        let wanted = target.desired.service(key).filter(|_| target.follows_git(key));
        let Some((wanted, (stack, service))) = wanted.zip(declared(&target.stacks.list, key))
        else {
            return Ok(false);
        };
        let recipe = stack.resolved.recipes.get(&key.service);
        let sources = Vec::from_iter(recipe.iter().flat_map(|recipe| recipe.paths.values()));
        let mounts_commit = if entry.commit.is_empty() { commit } else { &entry.commit };

        let mut old = inline_configs(&entry.definition);
        old.extend(texts_at(scope, commit, &sources)?);
        old.extend(texts_at(scope, mounts_commit, &Vec::from_iter(entry.files.keys()))?);
        let mut new = inline_configs(&stack.model().definition(service));
        let paths = Vec::from_iter(wanted.files.keys().chain(sources));
        new.extend(texts_at(scope, &scope.cx.target.id, &paths)?);

        let containers = scope.cx.clients.engine()?.running_containers()?;
        let labels = Vec::from_iter(containers.into_iter().flat_map(|it| it.labels.into_keys()));
        Ok(restrictions::are_added(&old, &new, &labels))
    }
}

/// The configs that compose copies into a container, by their paths there.
fn inline_configs(definition: &Value) -> Texts {
    let mut texts = Texts::new();
    for (path, file) in given_files::of_definition(definition) {
        if let Supply::Copied(content) = file.supply {
            texts.insert(path, content);
        }
    }
    texts
}

/// The text files at and below some `paths` of a commit. There are none if git no longer has it.
fn texts_at(scope: RunScope<'_>, commit: &str, paths: &[&String]) -> Result<Texts, Problem> {
    let git = scope.cx.git;
    let mut texts = Texts::new();
    if paths.is_empty() || commit.is_empty() {
        return Ok(texts);
    }
    let Some(commit) = git.commit(commit)? else { return Ok(texts) };
    let listing = tree::shared(git, &commit.tree)?;
    let mut files = Vec::from_iter(paths.iter().flat_map(|path| listing.within(Path::new(path))));
    files.retain(|file| matches!(file.kind, EntryKind::File | EntryKind::Program));
    files.sort_by_key(|file| file.size);
    let mut total_bytes = 0_u64;
    files.retain(|file| {
        total_bytes = total_bytes.saturating_add(file.size);
        file.size <= FILE_BYTES_MAX && total_bytes <= TOTAL_BYTES_MAX
    });
    git.contents::<Problem>(&files, |file, content| {
        texts.extend(str::from_utf8(content).map(|text| (file.path.to_owned(), text.to_owned())));
        Ok(())
    })?;
    Ok(texts)
}
