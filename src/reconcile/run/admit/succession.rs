//! Lets a stack that has left git run again if the stack that replaces it fails.
//!
//! Suppose that a commit deletes the folder `nginx` and adds `caddy`, which takes over port 443. A
//! new folder has no release to roll back to, so a failure of `caddy` would leave the port
//! unserved. Before `nginx` is removed, its record (its state file) therefore notes `caddy` as a
//! successor. Each later run of `nginx` reviews that note: `nginx` runs again while `caddy` is put
//! off, as by a quarantine, and makes way when `caddy` gets another try. The note goes once `caddy`
//! is part of a release. This module changes no container.

use crate::context::Context;
use crate::handover::exchange::PredictedRun;
use crate::preflight::vetoes::Source;
use crate::run::admit::handover::PredictRun;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem};
use renew_core::config::Service;
use renew_core::decide::plan::{Action, Step};
use renew_core::state::Record;
use renew_core::state::record::succession::{Succession, Successor};

/// Notes the `successors` in the record of a stack that is about to be removed, together with its
/// release. A stack that has no release has nothing to come back to, and gets no note.
pub fn begin(record: &mut Record, successors: &[Successor]) {
    if successors.is_empty() || !record.is_release() {
        return;
    }
    let (projects, commit, release) =
        (record.projects.clone(), record.commit.clone(), record.release);
    let new = Succession { projects, commit, release, successors: Vec::new(), stands_in_for: None };
    record.succession.get_or_insert(new).successors = successors.to_vec();
}

/// Decides at the start of a run if a stack that has made way runs again, and forgets the
/// successors that need no stand-in any more. Stores the record unless the run is a preview.
pub fn review(
    scope: RunScope<'_>,
    record: &mut Record,
    predict_run: PredictRun,
) -> Result<(), Problem> {
    // A run that another run has started (a rollback, or healing during a build) reviews nothing.
    let Some(mut succession) = record.succession.take_if(|_| !scope.is_inner()) else {
        return Ok(());
    };
    let (cx, mut failed_successor) = (scope.cx, None);
    // A new stack that has proved good keeps the data, so the old one must not write to it again.
    if succession.successors.iter().any(|it| it.takes_data && cx.state.is_proven(it)) {
        succession.successors.clear();
    }
    // Keep the successors that may still fail. One is dropped if it has left git or the
    // configuration, or is part of a release. All are dropped if this stack is back in git.
    succession.successors.retain(|successor| {
        let service = cx.config.service(&successor.service).filter(|it| !it.has_left_git());
        let Some(service) =
            service.filter(|_| scope.service.has_left_git() && !cx.state.is_proven(successor))
        else {
            return false;
        };
        // The successor's containers are being verified, or were left in place after a failure. The
        // old stack cannot come back beside them.
        if cx.state.record(&successor.service).is_ok_and(|it| !it.attempts.is_empty())
            && !has_no_container(cx, successor)
        {
            return true;
        }
        // If the successor's change is put off, the old stack stands in for it. If it is about to
        // be created, the note stays in case that fails.
        let actions = foreseen(cx, service, predict_run);
        let is_put_off = is_put_off(&actions);
        failed_successor =
            failed_successor.take().or(is_put_off.then(|| successor.service.clone()));
        is_put_off || actions.iter().any(Action::makes)
    });
    if failed_successor.is_some() {
        bring_back(record, &succession);
    }
    succession.stands_in_for = failed_successor;
    record.succession = Some(succession).filter(|it| !it.successors.is_empty());
    scope.lock.map_or(Ok(()), |lock| cx.state.store(lock, record))
}

/// In the run of a stack whose folder was renamed, notes the stack in the new folder as its
/// successor, even if no port passes between them. The old containers stay while the new ones
/// cannot be created.
pub fn await_renamed(scope: RunScope<'_>, plan: &mut Plan, predict_run: PredictRun) {
    let RunScope { cx, service, .. } = scope;
    // Only the service's own run goes on here, and not a rollback, healing during a build, or a
    // preview by another service.
    let Some(own) = service
        .discovered
        .as_ref()
        .filter(|_| service.has_left_git() && !scope.is_inner() && !cx.previews_partner.get())
    else {
        return;
    };
    let comes_from_here = |other: &&Service| {
        other.discovered.iter().flat_map(|it| &it.moved).any(|it| it.folder == own.folder)
    };
    let Some(heir) = cx.config.here().find(comes_from_here).filter(|it| !it.has_left_git()) else {
        return;
    };
    let (name, actions) = (heir.name.to_string(), foreseen(cx, heir, predict_run));
    if is_put_off(&actions) {
        let problem = Problem::engine(
            Cause::NotReached,
            format!("it runs on until {name} can start in its place"),
            format!("`renew why {name}` shows what it waits for"),
        );
        let removed = plan.actions.iter().filter(|it| it.step == Step::Remove);
        return plan.vetoes.add_services(
            Source::Preflight,
            removed.map(|it| (it.key(), problem.clone())).into_map(),
        );
    }
    for key in actions.iter().filter(|it| it.makes()).map(Action::key) {
        if plan.successors.iter().all(|it| it.key != key) {
            plan.successors.push(Successor { service: name.clone(), key, takes_data: false });
        }
    }
}

/// Previews the actions of another service, assuming that all others release what it needs.
pub(super) fn foreseen(
    cx: &Context<'_>,
    service: &Service,
    predict_run: PredictRun,
) -> Vec<Action> {
    let was_preview = cx.previews_partner.replace(true);
    let PredictedRun { actions, .. } = predict_run(cx, service);
    cx.previews_partner.set(was_preview);
    actions
}

/// Returns true if a service has no plan, or if one of its changes cannot be made yet: it is
/// refused, blocked, deferred, quarantined or paused, for example.
fn is_put_off(actions: &[Action]) -> bool {
    actions.is_empty() || actions.iter().any(|it| it.reason.puts_off())
}

/// Puts the old release back into the record, so that the run heals its containers.
fn bring_back(record: &mut Record, succession: &Succession) {
    for (project, old_project) in &succession.projects {
        let recorded = &mut record.projects.entry(project.clone()).or_default().services;
        for (name, service) in &old_project.services {
            recorded.entry(name.clone()).or_insert_with(|| service.clone());
        }
    }
    (record.commit, record.release) = (succession.commit.clone(), succession.release);
}

/// Lists the services that have made way for this one, each with the compose service that takes
/// over. A compose service that is part of this service's release already is left out.
pub fn predecessors<'a>(scope: RunScope<'a>, record: &Record) -> Vec<(&'a Service, Successor)> {
    let is_new = |it: &&Successor| {
        it.service == scope.name() && !(record.is_release() && record.service(&it.key).is_some())
    };
    let mut all = Vec::new();
    for leaving in scope.cx.config.here().filter(|service| service.has_left_git()) {
        let theirs = scope.cx.state.record(leaving.name.as_str()).unwrap_or_default();
        all.extend(theirs.successors().filter(is_new).map(|it| (leaving, it.clone())));
    }
    all
}

/// After this service has been rolled back, gives each service that made way for it another run, in
/// which the old stack can come back.
pub fn recall_predecessors(scope: RunScope<'_>, record: &Record) {
    for (service, _) in predecessors(scope, record) {
        scope.cx.queue.run_again(scope.name(), service.name.as_str());
    }
}

/// Returns true if the successor's whole project is known to have no container.
fn has_no_container(cx: &Context<'_>, Successor { key, .. }: &Successor) -> bool {
    cx.clients
        .engine()
        .is_ok_and(|engine| engine.containers(&key.project).is_ok_and(|all| all.is_empty()))
}
