//! The verify step of a run, which completes the verdicts on the changed containers.
//!
//! The apply step has already waited for each container to come up. Three checks follow: the
//! containers must stay up for a while (`soak`), `health.local_url` and the `sites` must answer (`own_url`), and a
//! container that would be rolled back is spared if it may be migrating data (`at_work`). That
//! check is last because it needs to know what would go back, which `failure` finds.

pub mod at_work;
pub mod failure;
mod own_daemon;
pub mod own_url;
mod sites;
pub mod soak;

use super::applied::Applied;
use super::plan::Plan;
use super::scope::RunScope;
use super::sites::overtaking::Overtaker;
use crate::verify::Verdict;
use at_work::WorkCheck;
use own_daemon::DaemonCheck;
use own_url::UrlCheck;
use renew_clients::wait::Resumable;
use renew_core::state::Record;
use sites::SiteCheck;
use soak::Soak;

/// The part of the step that is due.
pub enum Verifying {
    /// The soak, and then the waits for renew's own daemon, and for the URL and the sites.
    Watch(Box<Soak>, DaemonCheck, Option<Box<UrlCheck>>),
    Work(Box<WorkCheck>),
}

impl Verifying {
    /// Begins with the soak.
    pub fn begin(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
        applied: &Applied,
    ) -> Verifying {
        Verifying::Watch(
            Box::new(Soak::new(scope, plan, record, applied)),
            DaemonCheck::default(),
            None,
        )
    }

    /// Takes the three checks in turn, and updates the verdicts in `applied`. A check that has to
    /// wait returns through `?`, and the next call continues it. Returns what has ended the wait for the
    /// sites before its verdict, if anything has.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
        applied: &mut Applied,
    ) -> Resumable<Option<Overtaker>> {
        loop {
            *self = match self {
                Verifying::Watch(soak, daemon, url @ None) => {
                    soak.advance(scope, plan, record, applied)?;
                    daemon.advance(scope, plan, applied)?;
                    applied.verified_at = scope.now();
                    *url = Some(Box::new(UrlCheck::new(scope, plan, record, applied)));
                    continue;
                }
                Verifying::Watch(soak, _, Some(url)) => {
                    if let Some(overtaker) = url.overtaker(scope, plan, record, applied) {
                        return Ok(Some(overtaker));
                    }
                    let has_failed =
                        url.has_silent_site() && soak.fails_later(scope, plan, applied)?;
                    let sites = match has_failed {
                        true => SiteCheck::default(),
                        false => url.advance(scope, plan, applied)?,
                    };
                    leave_to_next_run(scope, plan, applied);
                    let failure = failure::find(scope, plan, record, applied)?.failure;
                    let work =
                        WorkCheck::start(scope, plan, record, applied, failure.as_ref(), sites);
                    Verifying::Work(Box::new(work?))
                }
                Verifying::Work(work) => return work.advance(scope, plan, applied).map(|()| None),
            }
        }
    }
}

/// In a rollback, makes the bad verdict `Undecided` for each compose service that is no part of it.
///
/// While `web` is rolled back, a `db` that has kept its new version may fail too. A rollback undoes
/// no further change, so the next run judges `db`.
fn leave_to_next_run(scope: RunScope<'_>, plan: &Plan, applied: &mut Applied) {
    for (key, problem) in applied.failed() {
        if scope.is_rollback() && applied.action(&key).is_none() && !plan.target.restores(&key) {
            applied.verdicts.insert(key, Verdict::Undecided(problem.into_parts().message));
        }
    }
}
