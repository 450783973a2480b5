//! Decides if a cached model holds for the target: it does while nothing that the stack read or
//! looked for has changed. All stacks are compared with a new tree once, and one file keeps the result.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;

use chrono::{DateTime, Utc};

use super::Resolver;
use super::env_file::Env;
use super::export::Export;
use super::spec::StackSpec;
use crate::git::{self, EntryKind, Listing};
use crate::key_text::KeyText;
use crate::problem::Problem;
use crate::state::footprint::{self, Unchanged};
use crate::state::{Footprint, Resolved, StateDir};
use crate::sys::lock::Lock;
use crate::sys::sha256::sha256;

impl Resolver<'_> {
    /// Returns true if resolving the stack again would give the `cached` result.
    pub fn is_current(
        &self,
        cached: &Resolved,
        spec: &StackSpec,
        env: &Env,
        now: DateTime<Utc>,
    ) -> bool {
        let Footprint { tree, env_names, sha256, .. } = &cached.footprint;
        cached.is_valid(&self.key(spec, env), now)
            && env_names.as_ref().is_none_or(|names| *names == self.env_names(spec))
            && (*tree == self.revision.commit.tree || self.unchanged(None).contains(sha256))
    }

    /// The hashes of the footprints from other trees that are the same in the target. With the lock
    /// of the `repository` they are stored, so that later passes need not list the tree.
    pub fn unchanged(&self, repository: Option<&Lock>) -> &Arc<BTreeSet<String>> {
        self.memory.unchanged.get_or_init(|| {
            let state = StateDir::at(&self.state_dir);
            let known = footprint::load_unchanged(&state, &self.revision.commit.tree);
            let found = known.map_or_else(|| self.compare_all(&state, repository), Ok);
            let found = found.inspect_err(|problem| log::debug!("{problem}"));
            Arc::new(found.map(|unchanged| unchanged.footprints).unwrap_or_default())
        })
    }

    fn compare_all(&self, state: &StateDir, lock: Option<&Lock>) -> Result<Unchanged, Problem> {
        if let Some(problem) = self.git.distrust() {
            return Err(problem.clone());
        }
        let tree = &self.revision.commit.tree;
        let mut unchanged = Unchanged { tree: tree.clone(), footprints: BTreeSet::new() };
        let mut earlier = footprint::all(state).filter(|one| one.tree != *tree).peekable();
        if earlier.peek().is_some() {
            let listing = self.revision.listing.clone();
            let listing =
                listing.map_or_else(|| git::tree::list(self.git, tree).map(Arc::new), Ok)?;
            // A mounted folder keeps its id when a submodule in it can no longer be had.
            for one in earlier.filter(|_| listing.is_whole()) {
                if self.hash(&one, &listing) == one.sha256 {
                    unchanged.footprints.insert(one.sha256);
                }
            }
        }
        if let Some(Err(problem)) = lock.map(|it| footprint::save_unchanged(state, it, &unchanged))
        {
            log::debug!("{problem}");
        }
        Ok(unchanged)
    }

    /// The footprint of the stack that was just resolved, whose containers get the `mounted` paths.
    pub(super) fn footprint(
        &self,
        export: &Export,
        spec: &StackSpec,
        mounted: &BTreeSet<String>,
    ) -> Footprint {
        let footprint = export.footprint(mounted);
        Footprint {
            env_names: footprint.whole.contains("").then(|| self.env_names(spec)),
            sha256: self.hash(&footprint, export.listing()),
            ..footprint
        }
    }

    /// Hashes what the target has at the paths of a footprint. It is stored, so its text must not
    /// change.
    fn hash(&self, footprint: &Footprint, listing: &Listing) -> String {
        let mut text = git::filtered::attributes_stamp(self.git).key_text();
        if footprint.is_filtered {
            text += &git::filtered::settings_stamps(self.git).key_text();
        }
        for path in footprint.paths.union(&footprint.whole) {
            let is_whole = footprint.whole.contains(path);
            let (kind, oid) = match listing.entry(path).map(|entry| (entry.kind, entry.oid)) {
                None if is_whole && path.is_empty() => ("tree", &*self.revision.commit.tree),
                None => ("absent", ""),
                Some((EntryKind::Folder, oid)) => ("folder", if is_whole { oid } else { "" }),
                Some((EntryKind::File, oid)) => ("file", oid),
                Some((EntryKind::Program, oid)) => ("program", oid),
                Some((EntryKind::Link, oid)) => ("link", oid),
                Some((EntryKind::Submodule, oid)) => ("submodule", oid),
                Some((EntryKind::LeftOut, oid)) => ("left-out", oid),
            };
            let submodule = listing.submodule_of(path).unwrap_or_default();
            text.extend(["\0", path, "\0", kind, oid, "\0", submodule]);
        }
        sha256(&text)
    }

    /// The names of possible env files beside the compose file, in the working tree.
    fn env_names(&self, spec: &StackSpec) -> BTreeSet<String> {
        let folder = self.git.top().join(spec.folder());
        let names = fs::read_dir(folder).into_iter().flatten().flatten();
        names
            .map(|entry| entry.file_name().to_string_lossy().to_lowercase())
            .filter(|name| name.contains("env"))
            .collect()
    }
}
