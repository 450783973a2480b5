//! Moves the state of a configuration without `state_dir` out of the working tree, before a daemon
//! or a sync begins.
//!
//! The state has moved at the instant at which the link takes the place of the folder. Before and
//! after it, every version of renew finds the whole state at `.renew`.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::folders;
use renew_base::sys::disk::fs::{existing, free_bytes, is_noexec, real, replace};
use renew_base::sys::disk::lock::{FolderLock, Lock};
use renew_base::sys::env;
use renew_clients::connections::Clients;
use renew_clients::git;
use renew_core::config::Config;
use renew_core::config::state_place::{LINK, StatePlace, TREE_FILE};
use renew_core::state::StateDir;
use renew_core::state::self_update::slot_dir::SlotDir;
use renew_stacks::source::state_link::{self, ARRIVING_FILE};

/// The time for git to tell whether the tree can be trusted.
const GIT_DEADLINE: Duration = Duration::from_secs(30);

/// The space that a copy of the state leaves free, for records and the export of a commit.
const SPARE_BYTES: u64 = 64_000_000;

/// Fails if another process of renew works with the configuration.
pub type CheckAlone<'a> = &'a dyn Fn() -> io::Result<()>;

/// Moves the state to its place if it is elsewhere and nothing speaks against that, and links it.
///
/// # Errors
/// Says why the state stays where it is. It can be used there.
pub fn move_state(
    clients: &Clients<'_>,
    config: &Config,
    check_alone: CheckAlone<'_>,
) -> io::Result<()> {
    let Some(place) = &config.state_place else { return Ok(()) };
    let git = git::open(&config.repo.dir, GIT_DEADLINE, clients.exec.as_ref()).ok();
    let from = if place.has_folder_in_tree() { &place.link } else { &config.state_dir };
    let is_own =
        from.symlink_metadata().is_ok_and(|it| it.is_dir() && it.uid() == env::effective_uid());
    if is_own && !place.is_named_after_tree(from) && place.may_go_outside() {
        if let Some(git) = &git {
            // A link that git does not ignore could get into a commit.
            let _ = git::worktree::exclude::add(git, LINK);
        }
        let to = Move { clients, config, place, from, check_alone }.carry_out()?;
        log::info!("moved {} to {}", from.display(), to.display());
    }
    let config = Config { state_dir: place.current(), ..config.clone() };
    let state = StateDir::at(&config.state_dir);
    if let Some(git) = git.filter(|_| config.state_dir != place.link && state.prepare().is_ok()) {
        // The runs report what fails here.
        let _ = state_link::restore(&config, &git);
    }
    Ok(())
}

/// The move of one folder.
struct Move<'a> {
    clients: &'a Clients<'a>,
    config: &'a Config,
    place: &'a StatePlace,
    from: &'a Path,
    check_alone: CheckAlone<'a>,
}

impl Move<'_> {
    /// Returns the new place of the folder.
    fn carry_out(&self) -> io::Result<PathBuf> {
        let Move { config, place, from, .. } = *self;
        let state = StateDir::at(from);
        state.check().map_err(|problem| io::Error::other(problem.message.clone()))?;
        (self.check_alone)()?;
        let _folder = FolderLock::try_exclusive(from)?;
        let _locks = self.take_locks(&state)?;
        self.check_slots()?;
        self.check_mounts()?;
        Files::OWN.create_private_dirs(place.outside.parent().unwrap_or(from))?;
        // An older renew has made a second state in the tree, or a backup has brought one.
        if config.state_dir != from {
            let aside = unused_beside(&place.outside)?;
            return self.replace_by_link(&aside, &config.state_dir).map(|()| aside);
        }
        clear(&place.outside)?;
        match from == place.link {
            true => self.replace_by_link(&place.outside, &place.outside)?,
            // The tree has moved, and the link has come along.
            false => Files::OWN.rename(from, &place.outside)?,
        }
        Ok(place.outside.clone())
    }

    /// Takes the locks by which every version of renew shows that it is at work.
    fn take_locks(&self, state: &StateDir) -> io::Result<Vec<Lock>> {
        let mut paths = state.lock_files();
        let mut of_daemon = self.config.control_socket.clone().into_os_string();
        of_daemon.push(".lock");
        paths
            .extend(Some(PathBuf::from(of_daemon)).filter(|it| it.exists() && !paths.contains(it)));
        let taken: Result<Vec<Lock>, _> = paths.iter().map(|path| Lock::try_take(path)).collect();
        taken.map_err(|error| io::Error::other(error.to_string()))
    }

    fn check_slots(&self) -> io::Result<()> {
        let slots =
            SlotDir::at(self.from).load().map_err(|it| io::Error::other(it.message.clone()))?;
        if slots.trial.is_some() || slots.restore.is_some() {
            return Err(io::Error::other("a version of renew is on trial"));
        }
        let runs_slots = self.config.self_update.enabled || slots.kept().next().is_some();
        if runs_slots && is_noexec(existing(&self.place.outside)) {
            return Err(io::Error::other("no update of renew could run from its new place"));
        }
        Ok(())
    }

    /// Fails if the folder is a disk of its own, if a container of renew may use it, or if the move would
    /// show it to a container.
    fn check_mounts(&self) -> io::Result<()> {
        let folder = real(self.from);
        if let Some(point) = folders::mount_point_in(&folder) {
            return Err(io::Error::other(format!("{} is a mount point", point.display())));
        }
        let engine = self.clients.engine().map_err(|it| io::Error::other(it.message.clone()))?;
        let containers =
            engine.lasting_containers().map_err(|it| io::Error::other(it.to_string()))?;
        let outside = real(&self.place.outside);
        for container in containers {
            let (name, sees_it) = (&container.name, container.mount_around(&folder).is_some());
            if sees_it && container.is_renew() {
                return Err(io::Error::other(format!("the container {name} would lose it")));
            }
            if !sees_it
                && container.mount_around(&outside).is_some()
                && folder.starts_with(&self.place.tree)
            {
                return Err(io::Error::other(format!("the container {name} mounts its new place")));
            }
        }
        Ok(())
    }

    /// Brings the folder in the tree `to` a free place, and leaves a link to `target`.
    fn replace_by_link(&self, to: &Path, target: &Path) -> io::Result<()> {
        let (files, from) = (Files::OWN, self.from);
        files.link(target, to)?;
        if folders::exchange(from, to).is_err() {
            files.remove(to)?;
            self.copy(to)?;
            let leftover = state_link::leftover(self.place);
            let _ = files.remove_all(&leftover);
            files.link(target, &leftover)?;
            if folders::exchange(from, &leftover).is_err() {
                // Without the link, this version still finds the copy.
                files.remove(&leftover)?;
                files.rename(from, &leftover)?;
                files.link(target, from)?;
            }
            files.sync_dir(&self.place.tree)?;
            // A later run deletes the rest.
            let _ = files.remove_all(&leftover);
        }
        files.sync_dir(to.parent().unwrap_or(to))?;
        files.sync_dir(&self.place.tree)
    }

    /// Makes a copy on another file system. It gets its name once all of it is on the disk.
    fn copy(&self, to: &Path) -> io::Result<()> {
        let (files, parent) = (Files::OWN, to.parent().unwrap_or(to));
        let part = self.place.outside.with_extension("part");
        let _ = files.remove_all(&part);
        if free_bytes(parent)? < folders::size(self.from)?.saturating_add(SPARE_BYTES) {
            return Err(io::Error::other(format!("{} has too little space", parent.display())));
        }
        let copied = folders::copy_durably(self.from, &part)
            .and_then(|()| replace(&part.join(ARRIVING_FILE), b""))
            // An older renew that has started meanwhile waits for no lock on the folder.
            .and_then(|()| (self.check_alone)())
            .and_then(|()| files.rename(&part, to));
        if copied.is_err() {
            let _ = files.remove_all(&part);
        }
        copied.and_then(|()| files.sync_dir(parent))
    }
}

/// Frees the place outside. Deletes only what a killed move has left there.
fn clear(outside: &Path) -> io::Result<()> {
    if outside.symlink_metadata().is_err() {
        return Ok(());
    }
    if outside.is_symlink() && !outside.exists() {
        return Files::OWN.remove(outside);
    }
    let is_claimed = outside.join(TREE_FILE).exists();
    if !is_claimed && outside.join(ARRIVING_FILE).exists() {
        // Half of a copy must never have the name of a whole one.
        let part = outside.with_extension("part");
        let _ = Files::OWN.remove_all(&part);
        Files::OWN.rename(outside, &part)?;
        return Files::OWN.remove_all(&part);
    }
    if !is_claimed && !StateDir::at(outside).recorded().is_empty() {
        let why = format!("{} has the state of another configuration", outside.display());
        return Err(io::Error::other(why));
    }
    Files::OWN.rename(outside, &unused_beside(outside)?)
}

/// A name for a state that is kept, but is not in force.
fn unused_beside(outside: &Path) -> io::Result<PathBuf> {
    const KEPT_MAX: usize = 100;
    let mut names = (1..=KEPT_MAX).map(|count| outside.with_extension(format!("old-{count}")));
    let unused = names.find(|name| name.symlink_metadata().is_err());
    unused.ok_or_else(|| io::Error::other(format!("{KEPT_MAX} old states are kept already")))
}
