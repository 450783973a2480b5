//! Lists the files that compose read for a stack, or would have read if they existed.
//!
//! The resolved model is cached, and no commit tells when an untracked file such as `shop/.env` is
//! edited or created. So after compose has run, the stamp (size, times and inode) of each such file
//! is stored with the model. This module also collects the texts of the stack's files, in which
//! other modules look for secrets, unset variables and `x-renew` settings.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::referenced_files;
use crate::resolve::env_file::{BYTES_MAX, Env};
use crate::resolve::export::{Export, Opened};
use crate::resolve::spec::StackSpec;
use crate::resolve::{Resolver, settings_places};
use renew_base::maps::IntoMap;
use renew_base::sys::disk::fs::{Stamp, read_bounded, text_of, text_or_empty};
use renew_base::sys::disk::path::{is_yaml, normal};
use renew_base::text::dotenv::assignments;
use renew_core::state::record::settings::SettingsPlaces;

/// The files that a stack names for compose to read, as paths of the host.
#[derive(Default)]
pub struct ScannedFiles {
    /// All of them.
    pub all: BTreeSet<PathBuf>,
    /// The files that compose reads outside the export, the private copy of the commit. They count
    /// as inputs even if they are mounted or tracked.
    pub on_host: BTreeSet<PathBuf>,
}

impl ScannedFiles {
    /// Sorts the paths that the scan of an export found.
    pub fn new<'p>(files: impl Iterator<Item = &'p PathBuf>, export: &Export) -> ScannedFiles {
        let mut scanned = ScannedFiles::default();
        for file in files {
            let path = export.surroundings().to_host_path(file);
            if !file.starts_with(export.root()) && !path.is_dir() {
                scanned.on_host.insert(path.clone());
            }
            scanned.all.insert(normal(&path));
        }
        scanned
    }
}

impl Resolver<'_> {
    /// The stamps of the untracked files that compose read, or would have read if they existed.
    ///
    /// Three searches contribute. inotify has seen compose open the `opened` files. The `named`
    /// files occur in the text of the compose files, and the `scanned` ones were found by following
    /// those files before compose ran.
    pub fn stamps(
        &self,
        export: &Export,
        spec: &StackSpec,
        opened: &Opened,
        named: &BTreeSet<PathBuf>,
        scanned: ScannedFiles,
        model: &Value,
    ) -> Vec<(PathBuf, Stamp)> {
        // Mounted files are left out at first. A container may open or change them at any time.
        let mounted = referenced_files::mounted(model);
        let mut paths = referenced_files::without_mounted(&opened.untracked, model);
        let dotenv = self.git.top().join(spec.folder()).join(".env");
        let unmounted =
            named.iter().cloned().chain([dotenv]).filter(|path| !mounted.contains(path));
        // Compose reads the files that the scan found even if they are mounted, and follows the
        // links of the commit to them.
        let inside = scanned.all.iter().filter_map(|path| self.git.inside(path));
        let ends = inside.filter_map(|path| export.links().inside(path).ok());
        let targets = referenced_files::ends_of_mounts(model, "target");
        let (doubtful, read): (Vec<_>, Vec<_>) = ends
            .map(|end| self.git.top().join(end))
            .partition(|end| targets.contains(end) && !end.exists());
        // A missing file whose path is also a mount target in a container gets no stamp. Instead
        // the stack depends on the whole commit, so the file is looked for again with each commit.
        if !doubtful.is_empty() {
            export.trail().note_all();
        }
        for path in unmounted.chain(read) {
            let relative = path.strip_prefix(self.git.top()).ok().and_then(Path::to_str);
            let is_tracked = relative.is_some_and(|path| export.entry(path).is_some());
            // The stamp of a device changes with every write to it.
            let is_plain = fs::metadata(&path).map_or(true, |meta| meta.is_file());
            if is_plain && !is_tracked {
                paths.insert(path);
            }
        }
        paths.extend(scanned.on_host);
        paths.into_iter().map(|path| (path.clone(), Stamp::of(&path))).collect()
    }

    /// The files that the opened compose files name, as paths of the host.
    pub fn named_files(
        &self,
        export: &Export,
        spec: &StackSpec,
        env: &Env,
        opened: &Opened,
        scanned: &ScannedFiles,
    ) -> BTreeSet<PathBuf> {
        let project = self.git.top().join(spec.folder());
        let dotenv = text_or_empty(&export.root().join(spec.folder()).join(".env"), BYTES_MAX);
        let set = assignments(&dotenv).into_iter().chain(assignments(&env.text()));
        let variables = set.map(|assignment| (assignment.key, assignment.value)).into_map();
        let mut paths = scanned.all.clone();
        paths.extend(spec.variables_in(self.git.top()));
        for tracked in opened.tracked.iter().filter(|path| is_yaml(path)) {
            let text = text_or_empty(&export.root().join(tracked), BYTES_MAX);
            let real = self.git.top().join(tracked);
            let beside = real.parent().unwrap_or(&project);
            let named = referenced_files::named_files(&text, &[&project, beside], &variables);
            paths.extend(named.iter().map(|path| export.surroundings().to_host_path(path)));
        }
        paths
    }

    /// Searches the tracked compose files of a stack for `x-renew`.
    pub fn settings_places(
        &self,
        export: &Export,
        spec: &StackSpec,
        opened: &Opened,
        named: &BTreeSet<PathBuf>,
    ) -> Option<SettingsPlaces> {
        // These are the compose files that the stack's own files include or extend.
        let parts = opened.tracked.iter().map(PathBuf::from).filter(|it| {
            is_yaml(it) && named.contains(&self.git.top().join(it)) && !spec.files.contains(it)
        });
        let files = spec.files.iter().cloned().chain(parts);
        let texts = files.map(|file| {
            (file.display().to_string(), text_or_empty(&export.root().join(file), BYTES_MAX))
        });
        settings_places::find(texts, |file| spec.files.iter().any(|own| own == Path::new(file)))
    }

    /// The path and text of each compose file that the configuration lists for a stack.
    pub fn compose_texts(&self, export: &Export, spec: &StackSpec) -> Vec<(PathBuf, String)> {
        let (top, root) = (self.git.top(), export.root());
        let files = spec.files.iter();
        files.map(|file| (top.join(file), text_or_empty(&root.join(file), BYTES_MAX))).collect()
    }

    /// The path and text of each env file that compose may have read. Its errors quote them.
    pub fn env_texts(
        &self,
        export: &Export,
        spec: &StackSpec,
        env: &Env,
        opened: &Opened,
        named: &BTreeSet<PathBuf>,
    ) -> Vec<(PathBuf, String)> {
        let untracked = opened.untracked.iter().filter(|path| !is_yaml(path));
        let mut paths: BTreeSet<PathBuf> = named.iter().chain(untracked).cloned().collect();
        paths.insert(self.git.top().join(spec.folder()).join(".env"));
        let mut texts = Vec::new();
        texts.extend(env.path().map(|path| (path.to_path_buf(), env.text().into_owned())));
        for path in paths {
            // The export comes first, because the working tree has not been updated yet.
            let inside = path.strip_prefix(self.git.top()).ok();
            let exported =
                inside.and_then(|path| read_bounded(&export.root().join(path), BYTES_MAX).ok());
            if let Some(content) = exported.or_else(|| read_bounded(&path, BYTES_MAX).ok()) {
                let text = text_of(&path, &content);
                texts.push((path, text));
            }
        }
        texts
    }
}
