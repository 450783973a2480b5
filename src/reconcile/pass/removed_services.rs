//! Handles services that were renamed in the configuration or removed from it. State is stored
//! under the name of a service, so it has to follow a rename and to go after a removal.
//!
//! Renames are carried over before the runs of a pass, and removals are cleaned up after them. The
//! containers of a removed service are listed and left running. Its state is deleted, and the
//! images that were retained for a rollback are released. A *leaving* service is different: its
//! folder has left git and its own run takes it down, after which `retire` forgets it.

use std::collections::{BTreeMap, BTreeSet};

use super::left_running;
use crate::apply::networks;
use crate::context::Context;
use crate::context::shared_projects::NamesByProject;
use crate::images::second_tags::SecondTags;
use crate::images::{pulled_tags, retain};
use crate::record::decrypted_files;
use crate::report::{Outcome, ServiceReport};
use renew_base::problem::{Cause, Problem};
use renew_core::config::discover::Catalogue;
use renew_core::config::{Config, Service};
use renew_core::decide::plan::ServiceKey;
use renew_core::state::containers::departed;
use renew_core::state::{FormerServices, Record, StateDir, known_services};

/// Returns the services that were removed from the configuration or renamed.
pub fn former(config: &Config, state: &StateDir) -> FormerServices {
    known_services::former(state, &config.path, &config.identifying_files(), &config.heirs())
}

/// Opens the state directory for a preview. A renamed service reads the state of its old name.
///
/// # Errors
/// Fails if other users can write to the directory.
pub fn under_former_names(config: &Config) -> Result<StateDir, Problem> {
    let state = StateDir::at(&config.state_dir);
    state.check()?;
    let former = former(config, &state);
    Ok(state.under_former_names(&former.renamed))
}

/// Moves the state of renamed services to their new names. Returns the services for which that
/// failed: they must not run until a later pass succeeds.
pub fn carry_over(config: &Config, state: &StateDir) -> BTreeMap<String, Problem> {
    let mut failed = BTreeMap::new();
    for (new, old) in former(config, state).renamed {
        let locks = state.lock(&old).and_then(|old| Ok((old, state.lock(&new)?)));
        match locks.and_then(|(old, new)| known_services::rename(state, &old, &new)) {
            Ok(()) => log::info!("{old} was renamed to {new} and keeps its state"),
            Err(problem) => drop(failed.insert(new, problem)),
        }
    }
    failed
}

/// Like [`carry_over`], for a pass whose configuration may be out of date: moves nothing.
pub fn postpone_renames(config: &Config, state: &StateDir) -> BTreeMap<String, Problem> {
    let mut postponed = BTreeMap::new();
    for (new, old) in former(config, state).renamed {
        let message = format!("the state of {new} is stored under the name {old}");
        postponed.insert(new, Problem::setup(Cause::NotReached, message, "wait for the next run"));
    }
    postponed
}

/// Keeps the leaving services from running in a pass whose target has other stack folders than its
/// configuration knows. Their folders may be back in that target.
pub fn postpone_removals(config: &Config) -> impl Iterator<Item = (String, Problem)> {
    config.here().filter(|service| service.has_left_git()).map(|service| {
        let message = "the stack folders have changed again, so nothing is taken down yet";
        let problem = Problem::setup(Cause::NotReached, message, "wait for the next run");
        (service.name.to_string(), problem)
    })
}

/// Warns about the containers of removed services and deletes their state. Call it after the runs
/// of a pass, since one of them may take the containers over.
pub fn clean_up(cx: &Context<'_>, reports: &[ServiceReport]) {
    if let Err(problem) = left_running::review(cx) {
        log::debug!("{problem}");
    }
    let (config, state) = (cx.config, &cx.state);
    let FormerServices { renamed, removed } = former(config, state);
    // A rename is still open if a run had the lock of the old name. The old name then stays in the
    // list, so that a later pass finds the rename again.
    let mut names_to_store: BTreeSet<String> = config
        .here()
        .map(|it| it.name.to_string())
        .map(|name| renamed.get(&name).cloned().unwrap_or(name))
        .collect();
    // Forget each removed service, after giving back its slot in the lease by which hosts take
    // turns. A name stays in the list until that has worked.
    for name in removed {
        let slot = cx.clients.slot(config, state, &name);
        if let Err(problem) = state.lock(&name).and_then(|_lock| slot.release()) {
            // The status names the slot until a later pass has given it back.
            log::debug!("the removed service {name} may still hold a lease slot: {problem}");
            names_to_store.insert(name);
        } else if config.service(&name).is_some() {
            // The service is meant for another host, or the host name changed temporarily.
            names_to_store.insert(name);
        } else if let Err(problem) = forget_service(cx, &name) {
            log::debug!("the state of the removed service {name} is kept for now: {problem}");
            names_to_store.insert(name);
        }
    }
    // Retire the leaving services whose runs have succeeded.
    let is_done =
        |report: &&ServiceReport| matches!(report.result, Some(Outcome::Ok | Outcome::Changed));
    let done = reports.iter().filter(is_done).filter_map(|report| config.service(&report.name));
    for service in done.filter(|service| service.has_left_git()) {
        match retire(cx, service) {
            Ok(()) => drop(names_to_store.remove(service.name.as_str())),
            Err(problem) => log::debug!("{} is kept for now: {problem}", service.name),
        }
    }
    let before = known_services::stamp(state);
    if let Err(problem) = known_services::save(state, &config.path, names_to_store) {
        log::debug!("{problem}");
    }
    // A service that was added to the configuration may use a folder that counted as new and
    // unclaimed.
    if known_services::stamp(state) != before
        && !config.discovers()
        && let Err(problem) = edit_folders(cx, |catalogue| catalogue.note_claims(config))
    {
        log::debug!("{problem}");
    }
}

/// Changes the stored stack folders. Takes the lock of the repository only if `edit` has an effect.
fn edit_folders(cx: &Context<'_>, edit: impl Fn(&mut Catalogue)) -> Result<(), Problem> {
    let stored = cx.config.stored_folders();
    let edited = || {
        let old = stored.load()?;
        let mut new = old.clone();
        edit(&mut new);
        (new != old).then_some(new)
    };
    // The edit is tried once without the lock, and then repeated on what is stored under the lock.
    let (Some(repository), Some(_)) = (&cx.worktree.repository, edited()) else { return Ok(()) };
    let lock = repository.lock()?;
    if let Some(Err(cause)) = edited().map(|new| stored.store(&new, &lock)) {
        log::debug!("cannot store the stack folders: {cause}");
    }
    Ok(())
}

/// Ends a service whose run has found no container left to remove. Can be repeated after an
/// interruption, since the service exists until the last step.
fn retire(cx: &Context<'_>, service: &Service) -> Result<(), Problem> {
    let name = service.name.as_str();
    let record = cx.state.record(name)?;
    if record.services().next().is_some() || !record.attempts.is_empty() {
        return Err(Problem::setup(Cause::NotReached, "it still has containers", ""));
    }
    // A successor is a compose service of another stack for which this one has made way. The state
    // is kept until each of them is deployed and verified.
    if !record.successors().all(|successor| cx.state.is_proven(successor)) {
        return Err(Problem::setup(Cause::NotReached, "its successor is not verified yet", ""));
    }
    for project in record.projects.keys().filter(|_| !service.is_observed()) {
        networks::remove_unused(cx.clients, project)?;
    }
    // The stored compose files hold the values of the env files, and no container names them any
    // more.
    cx.state.remove_applied_models(name);
    known_services::keep_history(&cx.state, &cx.state.lock(name)?)?;
    forget_service(cx, name)?;
    edit_folders(cx, |catalogue| {
        catalogue.members.retain(|other, member| other != name || member.departure.is_none());
    })
}

/// Logs the warnings of [`clean_up`] without changing anything.
pub fn preview(cx: &Context<'_>) {
    for name in former(cx.config, &cx.state).removed {
        let warned = (cx.state.record(&name))
            .and_then(|record| left_running::find(cx, &name, &record, &declared_for(cx, &record)?));
        if let Err(problem) = warned {
            log::debug!("{name}: {problem}");
        }
    }
}

/// Deletes the state of a removed service, apart from its snapshots and set-aside data, and notes
/// the containers that it leaves. Fails while another service has yet to adopt one of them.
fn forget_service(cx: &Context<'_>, name: &str) -> Result<(), Problem> {
    let lock = cx.state.lock(name)?;
    let record = cx.state.record(name)?;
    let declared = declared_for(cx, &record)?;
    if let Some(compose_service) = awaiting_takeover(cx, &record, &declared) {
        let message = format!("{compose_service} has not been adopted by its new service yet");
        return Err(Problem::setup(Cause::NotReached, message, ""));
    }
    if let Some(remains) = left_running::find(cx, name, &record, &declared)? {
        left_running::store(cx, name, Some(remains))?;
    }
    // Release the images that were kept for a rollback, with their extra containers and tags.
    for retainer in record.images.retained.values() {
        retain::remove(cx.clients, retainer)?;
    }
    SecondTags::of(cx.clients, cx.config, name).remove_all();
    pulled_tags::forget(cx.clients, &record.images);
    // The data stays on the host, so the last versions are noted. A later compose service on that
    // data is compared with them.
    departed::add(&cx.state, &lock, record.services())?;
    decrypted_files::delete(cx.clients, &cx.state, Some(name), record.decrypted_files);
    known_services::forget_all_but_copies(&cx.state, &lock)
}

/// Finds a compose service of `record` that another service now declares but has not recorded.
/// The new owner still needs the old record for its takeover.
fn awaiting_takeover(
    cx: &Context<'_>,
    record: &Record,
    declared: &NamesByProject,
) -> Option<String> {
    let ownership = cx.worktree.ownership();
    // `left` has the compose services that git no longer declares and that still have containers.
    for (project, past) in record.projects.iter().chain(&record.orphans) {
        let Some(names) = declared.get(project) else { continue };
        for name in past.services.keys().filter(|name| names.contains(*name)) {
            if ownership.recorded_owners(&ServiceKey::new(project, name)).is_empty() {
                return Some(name.clone());
            }
        }
    }
    None
}

/// The compose services that the services of this host declare. If `record` has no compose service
/// that another service could own, they are not looked up and the result is empty.
fn declared_for(cx: &Context<'_>, record: &Record) -> Result<NamesByProject, Problem> {
    if record.services().next().is_none() && record.orphans.is_empty() && record.attempts.is_empty()
    {
        return Ok(NamesByProject::new());
    }
    cx.declared_here().map_err(|why| {
        let message = format!("another service may own its containers: {why}");
        Problem::setup(Cause::NotReached, message, "")
    })
}
