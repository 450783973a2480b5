//! Finds the compose files of a service in the target, the commit that a run deploys.
//!
//! The configuration alone cannot tell. An entry of `compose_files` may be a folder, to which a
//! commit adds a `compose.override.yaml`, and the target may be newer than the list of discovered
//! folders. Git's answers to "does this file exist?" are stored, so that a run on the same commit
//! starts no git process.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::resolve::Resolver;
use renew_base::problem::Problem;
use renew_core::config::Service;
use renew_core::config::discover::{Member, file_in};
use renew_core::state::cache::folder_files::FolderFiles;
use renew_core::state::{ServiceLock, StateDir};

/// The files of each stack, relative to `repo.dir`.
#[derive(Default)]
pub(super) struct TargetFiles {
    /// The files in the target commit.
    pub stacks: Vec<Vec<PathBuf>>,
    /// The files with which the stacks last resolved. Empty for a service without folders.
    earlier: Vec<Vec<PathBuf>>,
    /// The reason why the target cannot be read. The earlier files then stand in for the target's.
    pub problem: Option<Problem>,
    /// Which files exist in the target, if that is not stored yet.
    unstored: Option<FolderFiles>,
}

impl TargetFiles {
    /// Finds the files. Starts no git if the stored answers are those of the target.
    pub fn find(service: &Service, resolver: &Resolver<'_>, state: &StateDir) -> TargetFiles {
        // A discovered service has one stack, whose files discovery has listed. Prefer the list of
        // the target if that is newer.
        if let Some(Member { folder, files, flaw, .. }) = &service.discovered {
            let newer =
                resolver.memory.newer_catalogue.as_ref().and_then(|it| it.folders.get(folder));
            let files = newer.map_or(files, |it| &it.files);
            let flaw = newer.map_or(flaw, |it| &it.flaw);
            return TargetFiles {
                stacks: vec![files.iter().map(|name| file_in(folder, name)).collect()],
                problem: flaw.as_ref().map(|flaw| flaw.problem(folder)),
                ..TargetFiles::default()
            };
        }
        if !service.may_have_folders() {
            return TargetFiles { stacks: service.stacks.clone(), ..TargetFiles::default() };
        }
        let newer =
            resolver.memory.newer_catalogue.as_ref().map(|it| it.chosen_for(service.folders()));
        let newer = newer.map(|chosen| Service { chosen, ..service.clone() });
        let service = newer.as_ref().unwrap_or(service);
        let stored_answers = FolderFiles::of(state, service.name.as_str());
        let key = |path: &Path| resolver.git().base().join(path).to_string_lossy().into_owned();
        // `stacks_in` replaces each folder with its compose files, and asks the closure which files
        // exist. Do that first with the stored answers, and then for the target.
        let earlier =
            service.stacks_in(&|path| stored_answers.has_file.get(&key(path)) == Some(&true));
        let (answers, failure) = (RefCell::new(BTreeMap::new()), OnceCell::new());
        let stacks = service.stacks_in(&|path| {
            let path = key(path);
            let has_file = match stored_answers.has_file.get(&path) {
                Some(known) if stored_answers.tree == resolver.tree() => *known,
                // Git has failed once, so do not ask it again. The result is discarded below.
                _ if failure.get().is_some() => false,
                _ => resolver.has_file(&path).unwrap_or_else(|problem| {
                    failure.get_or_init(|| problem);
                    false
                }),
            };
            answers.borrow_mut().insert(path, has_file);
            has_file
        });
        if let problem @ Some(_) = failure.into_inner() {
            return TargetFiles { stacks: earlier, problem, ..TargetFiles::default() };
        }
        let found = FolderFiles::new(resolver.tree().to_owned(), answers.into_inner());
        TargetFiles {
            stacks,
            earlier,
            problem: service.flaw(),
            unstored: (found != stored_answers).then_some(found),
        }
    }

    /// Returns the files with which the stack at `index` last resolved. Its last model is stored
    /// under that list, which differs from the target's if a commit has added an override file.
    pub fn earlier(
        &self,
        index: usize,
        service: &Service,
        base: &Path,
        state: &StateDir,
    ) -> Option<Vec<PathBuf>> {
        if service.discovered.is_none() && service.chosen.is_empty() {
            return self.earlier.get(index).cloned();
        }
        // Where a pass has chosen the files, take those of the cached model. They count only if one
        // of them lies in a present folder of the service.
        let mut files = Vec::new();
        for file in state.cached(service.name.as_str(), index)?.files() {
            files.push(file.strip_prefix(base).ok()?.to_owned());
        }
        let discovered = service.discovered.iter().map(|it| Path::new(&it.folder));
        let mut folders = discovered.chain(service.chosen.keys().map(PathBuf::as_path));
        folders.any(|folder| files.iter().any(|file| file.starts_with(folder))).then_some(files)
    }

    /// Stores git's answers, once the stacks have resolved. Does nothing without the service's
    /// `lock`. A failure is only logged, since it must not prevent healing.
    pub fn store(&self, state: &StateDir, lock: Option<&ServiceLock>) {
        if let (Some(found), Some(lock)) = (&self.unstored, lock)
            && let Err(problem) = found.store(state, lock)
        {
            log::warn!("{problem}");
        }
    }
}
