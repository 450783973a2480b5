//! The verify step of a run, which completes the verdicts on the changed containers.
//!
//! The apply step has already waited for each container to come up. Three checks follow: the
//! containers must stay up for a while (`soak`), `health.local_url` must answer (`own_url`), and a
//! container that would be rolled back is spared if it may be migrating data (`at_work`). That
//! check is last because it needs to know what would go back, which `failure` finds.

pub mod at_work;
pub mod failure;
pub mod own_url;
pub mod soak;

use super::applied::Applied;
use super::plan::Plan;
use super::scope::RunScope;
use crate::reconcile::verify::Verdict;
use crate::state::Record;
use crate::wait::Resumable;
use at_work::WorkCheck;
use own_url::UrlCheck;
use soak::Soak;

/// The part of the step that is due.
pub enum Verifying {
    Soak(Box<Soak>),
    Url(UrlCheck),
    Work(WorkCheck),
}

impl Verifying {
    /// Begins with the soak.
    pub fn begin(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
        applied: &Applied,
    ) -> Verifying {
        Verifying::Soak(Box::new(Soak::new(scope, plan, record, applied)))
    }

    /// Takes the three checks in turn, and updates the verdicts in `applied`. A check that has to
    /// wait returns through `?`, and the next call continues it.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
        applied: &mut Applied,
    ) -> Resumable<()> {
        loop {
            *self = match self {
                Verifying::Soak(soak) => {
                    soak.advance(scope, plan, record, applied)?;
                    Verifying::Url(UrlCheck::new(scope, plan, record, applied))
                }
                Verifying::Url(url) => {
                    url.advance(scope, plan, applied)?;
                    leave_to_next_run(scope, plan, applied);
                    let failure = failure::find(scope, plan, record, applied)?.failure;
                    let work = WorkCheck::start(scope, plan, record, applied, failure.as_ref());
                    Verifying::Work(work?)
                }
                Verifying::Work(work) => return work.advance(scope, plan, applied),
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
