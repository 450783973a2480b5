//! Finds out which databases some containers have, from the record or by a search. How long it waits for
//! that depends on who asks.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::context::searches::{Patience, Searches};
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_clients::docker::engine::Container;
use renew_core::decide::plan::{Database, failed_search_fingerprint};
use renew_core::state::Record;
use renew_core::state::record::layer_search::SlowSearch;

/// The time for which a run keeps its thread. It is parked for the rest of a search.
const CHANGE_PATIENCE: Duration = Duration::from_secs(2);
/// The time for which a search may delay a repair or a rollback, during which something is down.
const REPAIR_PATIENCE: Duration = Duration::from_secs(60);

/// The reason for a search.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// Healing or a rollback would delete the container now.
    Repair,
    /// A change would delete it now.
    Change,
    /// A change that waits would delete it.
    LaterChange,
    /// A person has asked for something that would delete it, and waits for the answer.
    Request,
}

/// What is known of one container.
#[derive(Default)]
pub(super) struct Findings {
    pub databases: BTreeSet<Database>,
    /// The reason why there may be more.
    pub unfinished: Option<String>,
    /// The note that keeps later runs from repeating the search at once.
    pub slow_search: Option<SlowSearch>,
    pub is_under_way: bool,
}

/// Returns true if a container that a rollback would delete is known to have a database that may not be lost.
///
/// # Errors
/// Fails if there is no engine, or renew is asked to stop.
pub fn has_database(
    scope: RunScope<'_>,
    record: &Record,
    container: &Container,
) -> Result<bool, Problem> {
    let findings = gather(scope, record, &[(container, Need::Repair)])?;
    let mut databases = findings.iter().flat_map(|it| &it.databases);
    Ok(databases.any(|database| !record.may_lose(&container.key(), database)))
}

/// Describes what the removal of these `containers` may destroy without a consent.
///
/// # Errors
/// Fails if there is no engine, or renew is asked to stop.
pub fn losses_in(
    scope: RunScope<'_>,
    record: &Record,
    containers: &[&Container],
) -> Result<Vec<String>, Problem> {
    let needs = Vec::from_iter(containers.iter().map(|container| (*container, Need::Request)));
    let mut losses = Vec::new();
    for (container, findings) in containers.iter().zip(gather(scope, record, &needs)?) {
        let name = &container.name;
        for database in
            findings.databases.iter().filter(|it| !record.may_lose(&container.key(), it))
        {
            losses.push(format!("{database} would be deleted with {name} ({})", Database::REFUSAL));
        }
        if let Some(why) = findings.unfinished {
            losses.push(format!("cannot search {name} for databases: {why}"));
        }
    }
    Ok(losses)
}

/// Returns the findings for each container, in their order. All searches run at the same time.
pub(super) fn gather(
    scope: RunScope<'_>,
    record: &Record,
    needs: &[(&Container, Need)],
) -> Result<Vec<Findings>, Problem> {
    let (clients, mut searches) = (scope.cx.clients, scope.cx.facts.searches());
    let mut recorded = Vec::new();
    for &(container, need) in needs {
        let findings = from_record(scope, record, container, need);
        // An inner run renews no result for a later change. Its outer run may be waiting for all searches.
        let has_enough = need == Need::LaterChange
            && scope.is_inner()
            && searches.result(&container.id).is_some();
        if findings.is_none() && !has_enough {
            searches.begin(clients, container)?;
        }
        recorded.push(findings);
    }
    let mut all = Vec::new();
    for (&(container, need), findings) in needs.iter().zip(recorded) {
        if let Some(findings) = findings {
            all.push(findings);
            continue;
        }
        let patience = match need {
            Need::Repair => Patience::UpTo(REPAIR_PATIENCE),
            Need::Change | Need::LaterChange if !scope.is_preview() => {
                Patience::UpTo(CHANGE_PATIENCE)
            }
            Need::Change | Need::LaterChange | Need::Request => Patience::ToTheEnd,
        };
        searches.wait(clients, &container.id, patience)?;
        let findings = from_search(scope, &mut searches, record, container);
        if let Some(why) = findings.unfinished.as_ref().filter(|_| need == Need::Repair) {
            log::warn!("{}: cannot search {} for databases: {why}", scope.name(), container.name);
        }
        all.push(findings);
    }
    Ok(all)
}

/// What an earlier run has found, if that makes a search unnecessary.
fn from_record(
    scope: RunScope<'_>,
    record: &Record,
    container: &Container,
    need: Need,
) -> Option<Findings> {
    let (key, id) = (container.key(), &container.id.0);
    let known = record.layer_databases.get(id);
    let databases = known.cloned().unwrap_or_default();
    let is_asked_for = scope.cx.clients.urgency.asked_at.is_some() && !scope.is_preview();
    let slow = record.slow_searches.get(id).filter(|slow| slow.stands_at(scope.now()));
    if let Some(slow) = slow.filter(|_| matches!(need, Need::Change | Need::LaterChange)) {
        let is_accepted = record.accepted.contains(&failed_search_fingerprint(&key, id));
        let refuses =
            slow.failure.is_some() || databases.iter().any(|it| !record.may_lose(&key, it));
        if refuses && (is_accepted || !is_asked_for) {
            let (unfinished, slow_search) = (slow.failure.clone(), Some(slow.clone()));
            return Some(Findings { databases, unfinished, slow_search, is_under_way: false });
        }
    }
    let is_enough = need == Need::LaterChange && !is_asked_for && !scope.is_preview();
    (is_enough && known.is_some()).then(|| Findings { databases, ..Findings::default() })
}

/// What the searches of this pass have found so far.
fn from_search(
    scope: RunScope<'_>,
    searches: &mut Searches,
    record: &Record,
    container: &Container,
) -> Findings {
    let is_under_way = searches.is_running(&container.id);
    let known = record.layer_databases.get(&container.id.0).cloned().unwrap_or_default();
    let Some(search) = searches.result(&container.id) else {
        let unfinished = Some("the search has not ended yet".to_owned());
        return Findings { databases: known, unfinished, slow_search: None, is_under_way };
    };
    let mut databases = search.found.clone();
    if search.failure.is_some() {
        databases.extend(known);
    }
    let slow_search = SlowSearch::of(search.failure.clone(), search.took, scope.now());
    Findings { databases, unfinished: search.failure.clone(), slow_search, is_under_way }
}
