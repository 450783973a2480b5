//! Protects *written* files: tracked files that were changed in a writable mount, and so are data.
//!
//! Git often has a placeholder for such a file, such as an empty `acme.json` in which a proxy
//! stores its certificates, because docker makes a folder for a missing file. The fate of the file
//! depends on the target commit:
//!
//! - If the target has the version that was checked out last, the file is *kept*. It is no
//!   difference at all, so no later step can replace it or take it for drift.
//! - If the target has yet another version, the file is *contested*. It is a difference that cannot
//!   be checked out without a *consent*, such as `renew accept`. `git_wins` is a lasting consent.
//! - If the target lacks the file, it stays as an untracked file, and a revert finds it as it was.
//!
//! What compose or renew reads is never data, or a container could change its own definition.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{CacheState, Differences, TreeDiff};
use crate::model::storage::mounts::seccomp_profile;
use crate::source::formerly_tracked::{FormerlyTracked, has_compose_name};
use renew_base::problem::Problem;
use renew_base::sys::disk::lock::Lock;
use renew_base::sys::disk::path::normal;
use renew_clients::git::worktree::written;
use renew_clients::git::worktree::written::{Released, ReleasedId};
use renew_clients::git::{self, Blob, Commit, Move, Written};
use renew_core::config::Service;
use renew_core::config::default_files::ENV;
use renew_core::decide::plan::RefusalKind;
use renew_core::state::repository::written_files::WrittenFiles;
use renew_core::state::repository::{formerly_tracked_files, written_files};
use renew_core::state::{Resolved, ServiceRecord};

/// The files that tell git how to treat other files.
const GIT_FILES: [&str; 3] = [".gitattributes", ".gitignore", ".gitmodules"];

/// What the runs of a pass have found out and done about written files.
#[derive(Clone, Default)]
pub(super) struct WrittenMemory {
    /// The files that compose reads for the target.
    inputs: BTreeSet<String>,
    /// For each service, the fingerprints of the [`Conflict`]s that an operator has accepted.
    consents: BTreeMap<String, BTreeSet<String>>,
    git_wins_by_service: BTreeMap<String, BTreeSet<String>>,
    /// The files in writable mounts that this pass has added, or replaced with another version. What a
    /// container writes there before the change is verified belongs to that version, and must not
    /// keep a rollback from restoring the old version.
    replaced: BTreeSet<String>,
}

/// The written files that the target removes, each with the git object id of the version that was
/// checked out last.
pub type RemovedData = BTreeMap<String, String>;

/// A contested file: the host has written it, and the target has a new version of it.
pub struct Conflict {
    pub path: String,
    /// The text under which a consent is stored. It names the file and the new version, so that a
    /// consent does not hold for a later version.
    pub fingerprint: String,
}

impl Conflict {
    pub fn of(change: &Move) -> Conflict {
        Conflict { path: change.path.clone(), fingerprint: fingerprint(change) }
    }
}

impl TreeDiff<'_> {
    /// Notes the `sources` of a service's writable mounts at the target, and the `inputs` that
    /// compose reads for it. Drops the cached comparison if this changes which files count as
    /// written.
    pub fn learn_mounts(&self, service: &str, sources: Vec<PathBuf>, inputs: BTreeSet<String>) {
        let before = self.ownership().writable();
        self.ownership.borrow_mut().add_writable(service, sources, self.git.top());
        let now = self.ownership().writable();
        // A written file stops being one if compose reads it. Any other changed file may become one
        // if it lies in a newly known mount.
        let may_change_status = |change: &Move| match change.written {
            Some(_) => inputs.contains(&change.path),
            None => now.contains(&change.path) && !before.contains(&change.path),
        };
        let is_outdated = match &self.memory.borrow().known {
            CacheState::WrittenApart(known) => known.all().any(may_change_status),
            CacheState::Listed(_) | CacheState::Nothing | CacheState::Failed => false,
        };
        if is_outdated {
            self.forget();
        }
        self.memory.borrow_mut().written.inputs.extend(inputs);
    }

    /// Notes the fingerprints of the conflicts that have been `accepted` for a service.
    pub fn learn_consents(&self, service: &str, accepted: &BTreeSet<String>) {
        self.memory.borrow_mut().written.consents.insert(service.to_owned(), accepted.clone());
    }

    /// Notes the files that a service lists under `git_wins`.
    pub fn learn_git_wins(&self, service: &str, files: BTreeSet<String>) {
        self.memory.borrow_mut().written.git_wins_by_service.insert(service.to_owned(), files);
    }

    /// Returns true if a tracked file outside all known writable mounts was changed on the host, so
    /// that a container with an unknown mount may have written it.
    pub fn has_edit_outside_mounts(&self) -> bool {
        let writable = self.ownership().writable();
        // `is_touched`: the file is not as git last saw it. `is_possible`: it is a tracked regular
        // file whose content is not the target's.
        let is_edited = |it: &Move| it.is_touched && written::is_possible(self.git, it);
        let changes = self.get_or_empty().moves;
        changes.iter().any(|change| !writable.contains(&change.path) && is_edited(change))
    }

    /// The written files that a service uses, and that git goes on tracking.
    pub fn written_files(&self, service: &str) -> BTreeSet<String> {
        let mut files = self.written_where(|written| written != Written::Removed);
        files.retain(|path| self.ownership().uses(service, path));
        files
    }

    /// Returns true if a file that came from git now belongs to the host: it is written, or it was
    /// taken out of git and has stayed on disk (it is *formerly tracked*).
    pub fn is_data(&self, path: &str) -> bool {
        self.written_where(|_| true).contains(path)
            || FormerlyTracked::stored(self.state).paths.contains(path)
    }

    /// The conflicts in the files that a service uses, whether or not it has accepted them.
    pub fn conflicts(&self, service: &str) -> Vec<Conflict> {
        let changes = self.get_or_empty().moves;
        let own = changes.iter().filter(|it| self.ownership().uses(service, &it.path));
        let contested = own.filter(|change| change.written == Some(Written::Contested));
        contested.filter(|it| !self.git_wins(service, &it.path)).map(Conflict::of).collect()
    }

    fn git_wins(&self, service: &str, path: &str) -> bool {
        let git_wins_by_service = &self.memory.borrow().written.git_wins_by_service;
        git_wins_by_service.get(service).is_some_and(|all| all.contains(path))
    }

    /// Compares the working tree with an earlier `commit`. The written files are marked, and all are
    /// among the result.
    ///
    /// # Errors
    /// When git fails.
    pub fn compare_with(&self, commit: &Commit) -> Result<Vec<Move>, Problem> {
        let listed = Arc::new(git::worktree::differences::list(self.git, commit)?);
        Ok(self
            .set_written_apart(commit, listed)?
            .all()
            .filter(|it| it.changes_file())
            .cloned()
            .collect())
    }

    /// Drops the cached comparison, because the writers of a file have stopped, or renew has written it.
    pub fn forget_written(&self) {
        self.forget();
    }

    /// Returns true if a file is contested, and the service has no consent to replace it.
    pub fn awaits_consent(&self, service: &str, path: &str) -> bool {
        let changes = self.moves_for(service);
        changes.iter().any(|change| change.path == path && change.written.is_some())
    }

    /// Returns true if the consent with this fingerprint is used up, because this pass has replaced
    /// its file.
    pub fn has_used(&self, fingerprint: &str) -> bool {
        let replaced = &self.memory.borrow().written.replaced;
        replaced.iter().any(|path| fingerprint.starts_with(&fingerprint_prefix(path)))
    }

    /// Lists the paths in which the working tree differs from a `commit`, which need not be the
    /// target. Written files that stay are left out.
    ///
    /// # Errors
    /// When git fails.
    pub fn differences_from(&self, commit: &Commit) -> Result<Arc<Vec<Move>>, Problem> {
        Ok(self
            .set_written_apart(
                commit,
                Arc::new(git::worktree::differences::list(self.git, commit)?),
            )?
            .moves)
    }

    /// Lists the written files that the target removes.
    pub fn removed_data(&self) -> RemovedData {
        let kept = self.get_or_empty().kept;
        let removed = kept.iter().filter(|change| change.written == Some(Written::Removed));
        removed.filter_map(|it| Some((it.path.clone(), it.last_put.clone()?.oid))).collect()
    }

    /// Drops the cached comparison if this pass has replaced a file in a writable mount. An old
    /// container may have written the file again while it stopped.
    pub fn forget_if_replaced(&self) {
        if !self.memory.borrow().written.replaced.is_empty() {
            self.forget();
        }
    }

    /// The written files whose state (kept, contested or removed) passes the test `is_wanted`.
    fn written_where(&self, is_wanted: impl Fn(Written) -> bool) -> BTreeSet<String> {
        let differences = self.get_or_empty();
        let found = differences.all().filter(|it| it.written.is_some_and(&is_wanted));
        found.map(|change| change.path.clone()).collect()
    }

    /// Splits the paths that differ from a `commit` into those that are to move and the written
    /// files that stay. Contested files are marked, and remain among the moves.
    pub fn set_written_apart(
        &self,
        commit: &Commit,
        listed: Arc<Vec<Move>>,
    ) -> Result<Differences, Problem> {
        let mut found = self.written_among(commit, &listed)?;
        found.extend(self.returning(&listed));
        if found.is_empty() {
            return Ok(Differences { moves: listed, ..Differences::default() });
        }
        let mut all = Arc::unwrap_or_clone(listed);
        // Mark each written file with its state, and with the version that was checked out last.
        for change in &mut all {
            (change.written, change.last_put) = found.remove(&change.path).unzip();
        }
        let (kept, moves) = all
            .into_iter()
            .partition(|it| matches!(it.written, Some(Written::Kept | Written::Removed)));
        Ok(Differences { moves: Arc::new(moves), kept: Arc::new(kept) })
    }

    /// Clears the mark of each contested file that a service may replace, so that the file can
    /// move. That takes a consent, unless this pass has itself put the present version there.
    pub fn with_consents(&self, service: &str, mut changes: Arc<Vec<Move>>) -> Arc<Vec<Move>> {
        let WrittenMemory { consents, replaced, .. } = &self.memory.borrow().written;
        let is_accepted =
            |it: &Move| consents.get(service).is_some_and(|all| all.contains(&fingerprint(it)));
        let may_move = |it: &Move| {
            it.written.is_some()
                && (replaced.contains(&it.path)
                    || is_accepted(it)
                    || self.git_wins(service, &it.path))
        };
        if changes.iter().any(may_move) {
            for change in Arc::make_mut(&mut changes).iter_mut().filter(|it| may_move(it)) {
                change.written = None;
            }
        }
        changes
    }

    /// The paths that are to be checked out, with the consents of one service applied. Returns no
    /// paths if git fails.
    pub fn moves_for(&self, service: &str) -> Arc<Vec<Move>> {
        self.with_consents(service, self.get_or_empty().moves)
    }

    /// Returns true if a container may have written one of these files since they were compared.
    pub fn has_writable(&self, changes: &[&Move]) -> bool {
        let writable = self.ownership().writable();
        changes.iter().any(|it| writable.contains(&it.path) && written::is_possible(self.git, it))
    }

    /// Notes which of the files that are about to be checked out lie in a writable mount, so that a
    /// rollback in this pass may replace them again without a consent.
    pub fn note_replaced(&self, moving: &[&Move]) {
        let writable = self.ownership().writable();
        let is_added = |it: &Move| it.is_addition() && writable.contains(&it.path);
        let replaced = moving.iter().filter(|it| is_added(it) || self.has_writable(&[it]));
        let replaced = Vec::from_iter(replaced);
        self.memory
            .borrow_mut()
            .written
            .replaced
            .extend(replaced.iter().map(|change| change.path.clone()));
    }

    /// Stores the list of written files if it has changed. A failure is only logged: as long as
    /// their mounts exist, the files are recognised without the list.
    pub fn store_written(&self, lock: &Lock) {
        let writable = self.ownership().writable();
        let paths = self.written_where(|_| true).into_iter();
        let files: WrittenFiles =
            paths.map(|path| (path.clone(), writable.writers(&path))).collect();
        if files != written_files::load(self.state)
            && let Err(problem) = written_files::save(self.state, lock, files)
        {
            log::warn!("{problem}");
        }
    }

    /// Finds the written files among the `listed` differences from a `commit`. Returns for each its
    /// state, and the version that was checked out last.
    fn written_among(
        &self,
        commit: &Commit,
        listed: &[Move],
    ) -> Result<BTreeMap<String, (Written, Blob)>, Problem> {
        let writable = self.ownership().writable();
        // Only a tracked regular file in a writable mount can be written.
        let mut suspects = Vec::from_iter(listed.iter().filter(|it| writable.contains(&it.path)));
        suspects.retain(|change| written::is_possible(self.git, change));
        if suspects.is_empty() {
            return Ok(BTreeMap::new());
        }
        // Leave out what compose, git or renew reads, which is never data.
        let users = self.users_of(&suspects);
        let inputs = self.inputs_of(&users);
        suspects.retain(|it| !inputs.contains(&it.path) && !self.is_named_like_input(it));
        // Let git judge the content of the rest. A file may just be at the version of a deployed
        // release, because the change of its service waits.
        written::find(self.git, commit, &suspects, listed, &self.released(&users))
    }

    /// Finds the written files that come back into git unchanged. One commit removes `acme.json`,
    /// which stays on the host, and a revert brings the same placeholder back. The file then counts
    /// as kept again, and not as contested.
    fn returning(&self, listed: &[Move]) -> Vec<(String, (Written, Blob))> {
        let mut found = Vec::new();
        for Move { path, to, .. } in listed.iter().filter(|change| change.is_contested()) {
            // `written_over` is the version that git had before the removal, and `to` the new one.
            let last = formerly_tracked_files::load(self.state)
                .remove(path)
                .and_then(|it| it.written_over);
            let same = to.clone().filter(|to| Some(&to.oid) == last.as_ref());
            found.extend(same.map(|version| (path.clone(), (Written::Kept, version))));
        }
        found
    }

    /// The services that use one of these files.
    fn users_of(&self, files: &[&Move]) -> Vec<&Service> {
        let ownership = self.ownership();
        let uses =
            |it: &&Service| files.iter().any(|file| ownership.uses(it.name.as_str(), &file.path));
        self.config.here().filter(uses).collect()
    }

    /// The versions of files that the current releases of `services` mount, and their commits.
    fn released(&self, services: &[&Service]) -> Released {
        let mut released = Released::default();
        for service in services {
            let record = self.state.record(service.name.as_str()).unwrap_or_default();
            for (_, past) in record.services() {
                for (path, id) in &past.files {
                    // The record stores the object id of an executable with the suffix `+x`.
                    let oid = id.trim_end_matches(ServiceRecord::PROGRAM).to_owned();
                    released
                        .mounts
                        .insert((path.clone(), ReleasedId { is_program: oid != *id, oid }));
                    released.commits.insert(past.commit.clone());
                }
            }
        }
        released
    }

    /// The files that compose reads for the `users`, and the scripts that renew runs for any
    /// service of this host.
    fn inputs_of(&self, users: &[&Service]) -> BTreeSet<String> {
        let mut inputs = self.memory.borrow().written.inputs.clone();
        for service in users {
            let indices = 0..service.stacks.len();
            let models =
                indices.filter_map(|index| self.state.cached(service.name.as_str(), index));
            inputs.extend(models.flat_map(|model| inputs_of_compose(&model)));
        }
        for service in self.config.here() {
            let scripts =
                service.pre_script.iter().chain(&service.clean_script).map(PathBuf::as_path);
            // Any argument may be a script, as in `sh decrypt.sh`.
            let words = service.env_command.iter().chain(&service.decrypt_command).map(Path::new);
            let paths = scripts.chain(words).map(|path| normal(&self.git.base().join(path)));
            inputs.extend(paths.map(|path| path.to_string_lossy().into_owned()));
        }
        inputs
    }

    /// Returns true for a file that compose, git or renew would read by its name alone: renew.json,
    /// a file such as `.gitignore`, a compose file, or the `.env` beside a stack's first compose
    /// file.
    fn is_named_like_input(&self, change: &Move) -> bool {
        let path = Path::new(&change.path);
        let first_files =
            self.config.here().flat_map(|it| &it.stacks).filter_map(|files| files.first());
        let mut env_files =
            first_files.map(|file| normal(&self.git.base().join(file).with_file_name(ENV)));
        self.is_config(change)
            || GIT_FILES.iter().any(|name| path.ends_with(name))
            || has_compose_name(self.config, self.git, path)
            || path.ends_with(ENV) && env_files.any(|file| file == path)
    }
}

/// The files of the repository that compose reads for a stack, or that are decrypted for it.
pub fn inputs_of_compose(stack: &Resolved) -> BTreeSet<String> {
    // `tracked` are the files that compose has read. `opened` are those that are decrypted for
    // containers, and `decrypted` those that are decrypted for compose.
    let mut inputs =
        BTreeSet::from_iter(stack.tracked.keys().chain(stack.plain_places.keys()).cloned());
    inputs.extend(stack.decrypted.iter().cloned());
    // Add the paths that `build:` sections name, such as a Dockerfile. A build context is a folder,
    // so its path matches no file and does no harm here.
    inputs.extend(stack.recipes.values().flat_map(|recipe| recipe.paths.values().cloned()));
    // Add the seccomp profiles. `behind` maps each to the paths of the repository that lead to it.
    let profiles =
        stack.behind.iter().flatten().filter(|(source, _)| seccomp_profile(source).is_some());
    inputs.extend(profiles.flat_map(|(_, paths)| paths.iter().cloned()));
    inputs
}

/// Names a conflict by its path and the object id of the version that is to replace the file.
fn fingerprint(change: &Move) -> String {
    let version = change.to.as_ref().map_or("nothing", |to| &to.oid);
    fingerprint_prefix(&change.path) + version
}

fn fingerprint_prefix(path: &str) -> String {
    format!("{} {path} -> ", RefusalKind::WrittenFile.name())
}
