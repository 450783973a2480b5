//! Ends the wait for a silent site early, for `renew rollback` or for a newer commit. The command
//! also ends the wait for new containers. Changes no container.
//!
//! Whoever has pushed a wrong route sees that long before `verify.timeout` is over. The run then ends
//! without a verdict, as if it had been killed, but without counting as interrupted. So the next run
//! finds the same open attempts, and holds its own change to the same sites.
//!
//! A commit has to be worth that. One that is blocked, or needs a pull, could leave the site dead for
//! longer than the rollback at the end of the wait. And a new image may be silent because it migrates its
//! data, so only a person may cut that short.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::changed_by;
use crate::context::fix_search::{Declared, FixSearch, WantedFix};
use crate::report::{STEP_LOG, ServiceReport};
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use renew_base::problem::{Cause, Problem, Trouble};
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, Gist, Lifetime, Reason, ServiceKey, Step};
use renew_core::state::Record;
use renew_core::state::runs::wanted_rollback;
use renew_stacks::source::target::short;
use renew_stacks::stack::own;

/// The silence after which the remote is asked. Most sites of a good change answer sooner.
const SEARCH_AFTER: Duration = Duration::from_secs(2);

/// What ends a wait.
pub enum Overtaker {
    Rollback,
    /// A newer commit, by its id.
    Commit(String),
}

/// Watches out for an [`Overtaker`] during one wait.
#[derive(Default)]
pub enum Overtaking {
    #[default]
    NotBegun,
    /// The search begins at this monotonic time.
    Due(Duration),
    /// The search, if a commit may end this wait.
    Begun(Option<FixSearch>),
}

impl Overtaking {
    /// Returns what ends the wait, if that has come. A commit ends it only if it is the wanted fix.
    pub fn poll(
        &mut self,
        scope: RunScope<'_>,
        wanted_fix: impl FnOnce() -> Option<WantedFix>,
    ) -> Option<Overtaker> {
        if !may_give_way(scope) {
            return None;
        }
        if wanted_rollback::is_posted(&scope.cx.state, scope.name(), scope.now()) {
            return Some(Overtaker::Rollback);
        }
        let now = scope.cx.clients.clock.monotonic();
        match self {
            Overtaking::NotBegun => *self = Overtaking::Due(now + SEARCH_AFTER),
            Overtaking::Due(at) if now < *at => {}
            Overtaking::Due(_) => {
                let RunScope { cx, configured, .. } = scope;
                let start = |search| {
                    FixSearch::start(search, cx.clients, cx.config, configured, wanted_fix()?)
                };
                *self = Overtaking::Begun(cx.search_fix.and_then(start));
            }
            Overtaking::Begun(search) => return search.as_ref()?.poll().map(Overtaker::Commit),
        }
        None
    }
}

/// Returns true if `renew rollback` is waiting, and the change can be left where it is.
///
/// A job that runs may be migrating, and no rollback would mend half of that. A container that gets a
/// signal has no attempt, which would tell the rollback to replace it.
pub fn ends_wait_for_containers(scope: RunScope<'_>, plan: &Plan, record: &Record) -> bool {
    let is_running_job = |it: &Container| {
        let declared = plan.target.desired.service(&it.key());
        it.state == State::Running && declared.is_some_and(|it| it.lifetime == Lifetime::OneShot)
    };
    let containers = || scope.cx.clients.engine().ok()?.all_compose_containers().ok();
    may_give_way(scope)
        && record.order.is_none()
        && wanted_rollback::is_posted(&scope.cx.state, scope.name(), scope.now())
        && plan.actions.iter().all(|it| it.step != Step::Signal)
        && containers().is_some_and(|all| !all.iter().any(is_running_job))
}

/// A rollback goes on to its end, and the change of renew's own stack ends with its helper.
fn may_give_way(scope: RunScope<'_>) -> bool {
    !scope.is_inner() && !own::has_helper(scope.cx.config, scope.service)
}

/// The fix for a wait that leads to no verdict: any newer commit.
pub fn any_commit(scope: RunScope<'_>) -> WantedFix {
    WantedFix { known: vec![scope.cx.target.id.clone()], suspects: None }
}

/// The fix for a change of which these compose services are `suspects`. There is none if the change
/// has brought a new image.
pub fn fix_of(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    suspects: &Keys,
) -> Option<WantedFix> {
    let has_new_image = |key: &ServiceKey| {
        let released = record.service(key).map(|it| &it.image_id);
        plan.observation.containers_of(key).any(|it| Some(&it.image_id.0) != released)
    };
    let changed = &changed_by(plan, record, &applied.tried) | &plan.observation.unverified;
    if changed.iter().any(has_new_image) {
        return None;
    }
    let mut wanted = any_commit(scope);
    wanted.known.extend(record.sites_before.as_ref().and_then(|it| it.overtaken_by.clone()));
    let suspects = suspects.iter().map(|key| (key.clone(), declared(plan, key)));
    Some(WantedFix { suspects: Some(suspects.collect()), ..wanted })
}

/// Returns true if the commit of a dry run is the `wanted` fix.
pub fn is_fix(wanted: &WantedFix, plan: &Plan, report: &ServiceReport) -> bool {
    let is_held_up = |action: &Action| {
        action.reason == Reason::Refused || matches!(action.gist, Gist::Obstacle(_))
    };
    let can_begin = |key: &ServiceKey| {
        plan.target.follows_git(key)
            && !plan.actions.iter().any(|it| it.belongs_to(key) && is_held_up(it))
    };
    // All pulls and builds of a run come before its first change.
    wanted.suspects.as_ref().is_none_or(|suspects| {
        report.error.is_none()
            && !plan.actions.iter().any(|action| action.pull)
            && suspects.iter().any(|(key, old)| declared(plan, key) != *old && can_begin(key))
    })
}

fn declared(plan: &Plan, key: &ServiceKey) -> Option<Declared> {
    plan.target.desired.service(key).map(Declared::of)
}

/// Leaves the change to the run that follows.
pub fn leave_open(
    plan: &Plan,
    record: &mut LockedRecord<'_>,
    applied: &Applied,
    overtaker: &Overtaker,
) -> Result<(), Problem> {
    for attempt in record.attempts.values_mut().flat_map(BTreeMap::values_mut) {
        attempt.excused |= !attempt.ended;
    }
    let mut signalled = BTreeSet::new();
    for key in applied.tried.iter().filter(|it| it.step == Step::Signal).map(Action::key) {
        let versions = record.service(&key).zip(plan.target.desired.service(&key));
        let Some((old, new)) = versions.map(|(old, new)| (&old.files, &new.files)) else {
            continue;
        };
        let changed = old.keys().chain(new.keys()).filter(|path| old.get(*path) != new.get(*path));
        signalled.extend(changed.map(|path| (key.clone(), path.clone())));
    }
    if let Some(before) = &mut record.sites_before {
        before.signalled.append(&mut signalled);
        if let Overtaker::Commit(commit) = overtaker {
            before.overtaken_by = Some(commit.clone());
        }
    }
    record.store()
}

/// Says in the log that the wait has ended, and asks for the run of a newer commit. Returns the problem
/// with which a run without a verdict is skipped.
pub fn hand_over(scope: RunScope<'_>, overtaker: &Overtaker) -> Problem {
    let what = match overtaker {
        Overtaker::Rollback => "`renew rollback`".to_owned(),
        Overtaker::Commit(commit) => {
            // The newer commit needs a pass of its own, which fetches anew.
            if !scope.cx.clients.ask_daemon_for_run(scope.name()) {
                scope.cx.facts.add_overtaken(scope.name());
            }
            format!("the newer commit {}", short(commit))
        }
    };
    let message = format!("{what} has ended the wait for a verdict");
    log::info!(target: STEP_LOG, "{}: {message}", scope.name());
    Problem::new(Trouble::Busy, Cause::WaitEnded, message, "nothing is needed")
}
