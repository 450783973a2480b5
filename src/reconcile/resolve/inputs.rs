//! Which files compose read for a stack, or would have read if they were there.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::Resolver;
use super::env_file::{BYTES_MAX, Env};
use super::export::{Export, Opened, is_yaml};
use super::referenced_files;
use super::spec::StackSpec;
use crate::docker::dotenv::assignments;
use crate::sys::fs::{Stamp, read_bounded};

impl Resolver<'_> {
    /// Everything untracked that was read, and what would have been if it were there.
    pub(super) fn stamps(
        &self,
        export: &Export,
        spec: &StackSpec,
        env: &Env,
        opened: &Opened,
        model: &Value,
    ) -> Vec<(PathBuf, Stamp)> {
        let mounted = referenced_files::mounted(model);
        let outside = |path: &PathBuf| {
            let tracked = path.strip_prefix(self.git.top()).ok().and_then(Path::to_str);
            tracked.and_then(|path| export.object(path)).is_none()
                && !mounted.contains(path)
                // A device that is written to changes all the time.
                && fs::metadata(path).map_or(true, |meta| meta.is_file())
        };
        let mut paths = referenced_files::not_by_containers(&opened.untracked, model);
        let own = self.git.top().join(spec.folder()).join(".env");
        let named = self.named(export, spec, env, opened).into_iter().chain([own]);
        paths.extend(named.filter(outside));
        paths.into_iter().map(|path| (path.clone(), Stamp::of(&path))).collect()
    }

    /// The files that the compose files of the repository name, by their places in the real tree.
    pub(super) fn named(
        &self,
        export: &Export,
        spec: &StackSpec,
        env: &Env,
        opened: &Opened,
    ) -> BTreeSet<PathBuf> {
        let project = self.git.top().join(spec.folder());
        let own = read_bounded(&export.root().join(spec.folder()).join(".env"), BYTES_MAX);
        let own = own.unwrap_or_default();
        let texts = [String::from_utf8_lossy(&own), env.text()];
        let set = texts.iter().flat_map(|text| assignments(text));
        let variables = set.map(|one| (one.key, one.value)).collect();
        let mut paths = BTreeSet::new();
        for tracked in opened.tracked.iter().filter(|path| is_yaml(path)) {
            let Ok(text) = read_bounded(&export.root().join(tracked), BYTES_MAX) else { continue };
            let text = String::from_utf8_lossy(&text);
            let real = self.git.top().join(tracked);
            let beside = real.parent().unwrap_or(&project);
            paths.extend(referenced_files::named_files(&text, &[&project, beside], &variables));
        }
        paths
    }

    /// What compose may have read in env files: its complaints quote them.
    pub(super) fn env_texts(
        &self,
        export: &Export,
        spec: &StackSpec,
        env: &Env,
        opened: &Opened,
    ) -> Vec<(PathBuf, String)> {
        let mut paths = self.named(export, spec, env, opened);
        let other = |path: &&PathBuf| !is_yaml(&path.to_string_lossy());
        paths.extend(opened.untracked.iter().filter(other).cloned());
        paths.insert(self.git.top().join(spec.folder()).join(".env"));
        let own = env.path().map(|path| (path.to_path_buf(), env.text().into_owned()));
        let text = |path: PathBuf| {
            // Of the commit, if that has it: its files have not moved yet.
            let inside = path.strip_prefix(self.git.top()).ok();
            let comes =
                inside.and_then(|path| read_bounded(&export.root().join(path), BYTES_MAX).ok());
            let content = comes.or_else(|| read_bounded(&path, BYTES_MAX).ok())?;
            Some((path, String::from_utf8_lossy(&content).into_owned()))
        };
        own.into_iter().chain(paths.into_iter().filter_map(text)).collect()
    }
}
