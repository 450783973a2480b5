//! The ways in which a run without a problem ends that of its service.

use crate::decide::outcome::Outcome;
use crate::events::event::RunEvent;
use crate::events::line::EventName;
use crate::events::title::{Deed, Ending};
use crate::state::events::event_summary::OpenProblem;
use renew_base::problem::Cause;

/// The way in which a run without a problem ends the `open` one of a service.
pub(super) fn ending(
    open: Option<&OpenProblem>,

    run: &RunEvent<'_>,
    deed: Option<&Deed>,
) -> Ending {
    let was_refused = open.is_some_and(|it| it.event.as_deref() == Some(EventName::Refused.name()));
    let has_lost_subject = open
        .zip(run.details)
        .is_some_and(|(open, details)| !open.compose_services.is_subset(&details.deployed));
    let works = matches!(run.result, Outcome::Ok | Outcome::Changed)
        || matches!(deed, Some(Deed::Healed(_) | Deed::WentBack { .. }));
    let lost_since = open
        .filter(|it| Cause::from_key(&it.problem.reason) == Cause::SiteLost)
        .map(|it| it.problem.since);
    let has_answered = run.details.is_some_and(|it| it.site_recovered_at >= lost_since);
    match deed {
        Some(Deed::TakenDown) => Ending::Removed,
        _ if run.details.is_some_and(|it| it.has_dropped_site) => Ending::SiteDropped,
        _ if lost_since.is_some() && has_answered => Ending::Recovered,
        _ if lost_since.is_some() => Ending::SiteDropped,
        _ if was_refused => Ending::NoLongerRefused,
        _ if !works => Ending::Superseded,
        _ if has_lost_subject => Ending::SubjectGone,
        _ => Ending::Recovered,
    }
}
