//! Drafts a first renew.json, from running containers or from a repository. Changes no container
//! and overwrites no file.

mod access;

mod clone;
mod command;
mod container;
mod discover;
mod draft;
mod elsewhere;
mod entry;
mod guess;

mod outdated;
mod output;
mod patterns;
mod profiles;
mod running;
mod running_names;
mod selection;
mod settle;
mod sops;
mod variables;

use std::collections::BTreeSet;
use std::path::Path;

pub use clone::{CloneRequest, from_url};
pub use command::write_own as write_command;
pub use container::OwnStack;
pub use draft::Draft;
pub use draft::Keys;
pub use elsewhere::note_other_clones;
pub use guess::guess_stacks;

pub use outdated::configure as configure_outdated;
pub use output::Earlier;
pub use selection::Selection;
pub use settle::{review_running, store_pending};
pub use sops::note_unread as note_unread_secrets;

use crate::doctor::{self, Host};
use discover::tree::{TEXT_BYTES_MAX, Tree, name_of};
use draft::GIT_DEADLINE;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::text_or_empty;
use renew_clients::connections::Clients;
use renew_clients::docker::swarm;
use renew_clients::git;
use renew_core::config::tree_top;
use running::RunningStack;

/// Fills a draft with the compose projects of one working tree: the one around `cwd` if it has
/// stacks, else the one with the most running stacks.
///
/// # Errors
/// Fails if the engine does not answer, or there is no stack that renew can manage.
pub fn from_host(clients: &Clients<'_>, cwd: &Path, draft: &mut Draft) -> Result<(), Problem> {
    let engine = clients.engine()?;
    let containers = engine.running_containers()?;
    let swarmed = swarm::stacks(&containers).into_iter().map(swarm::refusal);
    draft.note_all(swarmed.chain(doctor::updaters(&containers)));
    let mut all = running::stacks(engine.all_compose_containers()?);
    let around = git::open(cwd, GIT_DEADLINE, clients.exec.as_ref()).ok();
    let has_stacks = around.is_some_and(|git| {
        count_in(&all, git.top()) > 0
            || Tree::of(&git).is_ok_and(|it| !it.compose_files().is_empty())
    });
    let busiest =
        all.iter().filter_map(|one| one.tree.clone()).max_by_key(|top| count_in(&all, top));
    let top = has_stacks.then(|| tree_top(cwd)).or(busiest);
    let Some(top) = top else {
        running::usable(all, None, draft);
        return Err(nothing_found());
    };
    let git = git::open(&top, GIT_DEADLINE, clients.exec.as_ref())?;
    let tree = Tree::of(&git)?;
    draft.selection.make_relative(&tree)?;
    all.retain(|stack| stack.is_selected(&tree, &draft.selection));
    let runs_here = count_in(&all, &top) > 0;
    let usable = running::usable(all, Some(&top), draft);
    draft.follow(&git)?;
    draft.keys.clone().enter_for(clients.exec.as_ref(), &git, draft)?;
    if runs_here {
        if !draft.selection.files.is_empty() {
            draft.notes.push("--file is not used: running containers name their files".to_owned());
        }
        running::add_services(clients, &git, &tree, &usable, draft)?;
        discover::note_idle(&tree, draft);
        variables::configure(&tree, draft);
        profiles::configure(&tree, draft)?;

        patterns::add(&tree, draft);
        settle::review(clients, draft)?;
        running::note_local_images(draft);
    } else {
        discover::add_services(&tree, name_of(&top), draft)?;
    }
    if draft.services.is_empty() {
        return Err(nothing_found());
    }
    let config = draft.validate()?;
    draft.note_all(doctor::old_timers(Host { config: &config, clients }));
    note_scripts(&top, draft);
    Ok(())
}

fn count_in(stacks: &[RunningStack], top: &Path) -> usize {
    stacks.iter().filter(|stack| stack.tree.as_deref() == Some(top)).count()
}

/// Notes the scripts that deploy: beside the compose files, in the tree's root, and beside the tree.
fn note_scripts(top: &Path, draft: &mut Draft) {
    let mut folders = BTreeSet::from([top.to_path_buf(), top.join("scripts"), top.join("bin")]);
    folders.extend(top.parent().map(Path::to_path_buf));
    folders.extend(draft.files().filter_map(|file| Some(top.join(file.parent()?))));
    for path in folders.iter().flat_map(|folder| Files::OWN.list(folder).unwrap_or_default()) {
        if path.extension().is_none_or(|extension| extension != "sh") {
            continue;
        }
        if doctor::deploys(&text_or_empty(&path, TEXT_BYTES_MAX)) {
            draft.notes.push(format!(
                "{} deploys too: turn off whatever starts it. Its schedule, variables and other \
                 steps were not taken over; see schedule, env_file, pre_script and clean_script",
                path.display()
            ));
        }
    }
}

fn nothing_found() -> Problem {
    Problem::setup(
        Cause::NoStacks,
        "found no compose project in a git working tree that renew could manage",
        "run this in a clone with compose files, or run `renew init GIT-URL`",
    )
}
