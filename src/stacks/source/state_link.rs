//! Keeps `.renew` in the working tree a link to the state outside, which git ignores. renew itself
//! works without it, but scripts, older versions and the mounts of older containers go through it.

use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::{folders, fs};
use renew_base::sys::threads::mutex::locked;
use renew_clients::git::{self, Git};
use renew_core::config::Config;
use renew_core::config::state_place::{LINK, StatePlace, TREE_FILE, tree_of};
use renew_core::state::StateDir;
use renew_core::state::loss::StateLoss;
use renew_core::state::repository::commits;

/// The file that tells a copy of a state from one that has been in use.
pub const ARRIVING_FILE: &str = "arriving";

/// Makes the link again if it is missing or wrong, and finishes a move of the state. A tree that
/// cannot be written goes without.
///
/// # Errors
/// Fails if a state has appeared in the tree since the configuration was loaded, as on a disk that is
/// mounted late. Also fails if the link shows the loss of a state, and that cannot be noted.
pub fn restore(config: &Config, git: &Git<'_>) -> Result<(), Problem> {
    static TURN: Mutex<()> = Mutex::new(());
    let state = &config.state_dir;
    let Some(place) = config.state_place.as_ref().filter(|it| it.link != *state) else {
        return Ok(());
    };
    let _turn = locked(&TURN);
    if place.has_folder_in_tree() && place.current() == place.link {
        let (found, own) = (place.link.display(), state.display());
        let message = format!("the state is in {found}, but this process has begun with {own}");
        return Err(Problem::setup(Cause::StateDir, message, "start renew again"));
    }
    if shows_loss(config) {
        StateLoss::note(&StateDir::at(state))?;
    }
    if let Err(cause) = claim(place, state).and_then(|()| link(place, state, git)) {
        log::debug!("cannot link {} to the state: {cause}", place.link.display());
    }
    Ok(())
}

/// Finds the loss of an earlier state, whether it has been noted or only the link shows it so far.
///
/// # Errors
/// Fails if the note is unreadable or too new.
pub fn loss(config: &Config) -> Result<Option<StateLoss>, Problem> {
    if config.state_place.is_none() {
        return Ok(None);
    }
    let noted = StateLoss::of(&StateDir::at(&config.state_dir))?;
    Ok(noted.or_else(|| shows_loss(config).then(StateLoss::default)))
}

/// Returns true if the tree has the link to a state, and no pass has used the state that is in force.
fn shows_loss(config: &Config) -> bool {
    let state = &config.state_dir;
    config.state_place.as_ref().is_some_and(|place| place.links_to_no_claimed_state(state))
        // A state that has just moved out of the tree is not claimed yet either.
        && commits::first_run(&StateDir::at(state)).is_none()
}

/// The name that a folder in the place of the link has while it is deleted.
pub fn leftover(place: &StatePlace) -> PathBuf {
    place.link.with_file_name(format!("{LINK}~moved"))
}

/// Notes in the state whose it is.
fn claim(place: &StatePlace, state: &Path) -> io::Result<()> {
    if !place.is_named_after_tree(state) || tree_of(state).as_ref() == Some(&place.tree) {
        return Ok(());
    }
    let _ = Files::OWN.remove(&state.join(ARRIVING_FILE));
    fs::replace(&state.join(TREE_FILE), place.tree.as_os_str().as_bytes())
}

fn link(place: &StatePlace, state: &Path, git: &Git<'_>) -> io::Result<()> {
    let (files, path, leftover) = (git.files(), &place.link, leftover(place));
    // The engine makes empty folders for the sources of mounts, which only root may remove.
    if place.has_folder_in_tree() && folders::has_only(path, &|_| false) {
        files.rename(path, &leftover)?;
    }
    if leftover.symlink_metadata().is_ok() {
        let _ = files.remove_all(&leftover);
    }
    git::worktree::exclude::add(git, LINK)?;
    match path.read_link() {
        Ok(target) if target == state => return Ok(()),
        Ok(_) => files.remove(path)?,
        Err(_) => {}
    }
    files.link(state, path)
}
