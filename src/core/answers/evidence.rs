//! What the state of one service tells about single commits: since which one it lacks something, and how
//! the runs of earlier ones have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, Utc};

use super::service::{ServiceAnswers, Stored};
use crate::decide::outcome::Outcome;
use crate::decide::plan::ServiceKey;
use crate::state::StoredKey::Known;
use crate::state::repository::head::{Head, ServiceMode};
use crate::state::repository::seen::SeenCommit;
use crate::state::runs::compared::{Compared, Position, headline};
use crate::state::runs::running_change::RunningChange;
use crate::state::sites::KnownSites;
use crate::state::{History, Record, StateDir, pause, releases};
use renew_base::problem::Problem;

/// The facts of one service.
pub(super) struct Evidence {
    /// They leave the sites out, which may be lost by a commit to another service.
    pub answers: ServiceAnswers,
    /// The commit since which each compose service has lacked just what git declares now.
    pub lacks_since: BTreeMap<ServiceKey, String>,
    /// The commit since which the service has failed as a whole.
    pub fails_since: Option<String>,
    /// True if its last run has left a failure, at whichever commit.
    pub has_failed: bool,
    pub is_on_probation: bool,
    pub is_taken_down: bool,
    pub sites: Vec<SiteInDoubt>,
    /// Its last deployments with their commits, the newest last. They are read only if a commit needs them.
    pub ends: Vec<(String, RunEnd)>,
}

/// A site that has not answered since a change.
pub(super) struct SiteInDoubt {
    /// Its own service, and the others that have a part in the change.
    pub parties: BTreeSet<String>,
    /// The commit that was being deployed when it was lost; `None` if it may still answer.
    pub lost_at: Option<String>,
    pub words: String,
}

/// How a deployment has ended.
pub(super) enum RunEnd {
    /// The whole service has run its commit.
    Released,
    RolledBack(String),
    Failed(String),
}

impl Evidence {
    /// # Errors
    /// Fails if the record, the pause or the sites cannot be read.
    pub fn read(
        state: &StateDir,
        name: &str,
        head: &Arc<Head>,
        now: DateTime<Utc>,
    ) -> Result<Evidence, Problem> {
        // A run stores the other files before it ends, so this order never shows half of its end.
        let change = RunningChange::of(state, name);
        let record = state.record(name)?;
        let (compared, pause) = (Compared::of(state, name), pause::active(state, name, now)?);
        let stored = Stored { record: &record, pause, compared, change };
        let mut evidence = Evidence::of(name, head, stored, &KnownSites::of(state, name)?);
        evidence.is_on_probation = record.probation.as_ref().is_some_and(|it| now < it.until);
        let mut parts = head.seen.iter().filter_map(|it| it.parts.as_ref()?.get(name));
        if parts.any(|part| part.successor().is_some()) {
            evidence.ends = ends(state, name, &record)?;
        }
        Ok(evidence)
    }

    pub fn of(name: &str, head: &Arc<Head>, stored: Stored<'_>, sites: &KnownSites) -> Evidence {
        let (record, compared) = (stored.record, stored.compared.clone().unwrap_or_default());
        let is_valid = compared.is_of(record) && head.upholds(name, &compared);
        let mut lacks_since = BTreeMap::new();
        for (key, _) in compared.positions.iter().filter(|_| is_valid && compared.of_all.is_none())
        {
            // An earlier renew has noted only where an obstacle was found.
            let since = compared.lack_of(key).map(|it| &it.since).or(compared.origin_of(Some(key)));
            lacks_since.extend(since.map(|commit| (key.clone(), commit.clone())));
        }
        let sites = in_doubt(name, sites, record);
        let is_leaving = head.services.get(name).is_some_and(|it| it.mode == ServiceMode::TakeDown);
        Evidence {
            lacks_since,
            fails_since: compared.origin_of(None).filter(|_| is_valid).cloned(),
            has_failed: compared.obstacles().any(|(_, it)| matches!(it, Position::Failed(..)))
                || sites.iter().any(|site| site.lost_at.is_some()),
            is_on_probation: false,
            // A service that was taken down is forgotten, but for its copies of data.
            is_taken_down: is_leaving && record.commit.is_empty(),
            sites,
            ends: Vec::new(),
            answers: ServiceAnswers::of(name, Some(Arc::clone(head)), stored),
        }
    }

    /// The end of the last deployment of one of these `commits`.
    pub fn last_end(&self, commits: &[SeenCommit]) -> Option<&RunEnd> {
        let mut ends = self.ends.iter().rev();
        ends.find(|(commit, _)| commits.iter().any(|it| it.commit == *commit)).map(|(_, end)| end)
    }

    pub fn is_deploying_one_of(&self, commits: &[SeenCommit]) -> bool {
        let change = self.answers.change.as_ref();
        change.is_some_and(|change| commits.iter().any(|it| it.tree == change.tree))
    }
}

fn in_doubt(service: &str, sites: &KnownSites, record: &Record) -> Vec<SiteInDoubt> {
    let mut all = Vec::new();
    for (name, site, touch) in sites.touched() {
        // A site that was seen silent before its stack stopped is not known to be well.
        if site.loss.is_none() && touch.is_dormant && !site.was_silent() {
            continue;
        }
        let words =
            site.describe_loss(name).unwrap_or_else(|| format!("{name} has not answered yet"));
        all.push(SiteInDoubt {
            parties: touch.parties.iter().cloned().chain([service.to_owned()]).collect(),
            lost_at: site.loss.as_ref().map(|loss| loss.commit.clone()),
            words: record.hide_secrets(&words),
        });
    }
    all
}

fn ends(
    state: &StateDir,
    service: &str,
    record: &Record,
) -> Result<Vec<(String, RunEnd)>, Problem> {
    let earlier = releases::load(state, service);
    let mut ends = Vec::new();
    for entry in History::read(state, service)?.entries {
        // A release gets a commit only if nothing of that commit waits.
        let is_released =
            record.commit == entry.commit || earlier.iter().any(|it| it.commit == entry.commit);
        let why = entry.error.map(|it| headline(&it.message)).unwrap_or_default();
        let end = match entry.result {
            Known(Outcome::Changed) if is_released => RunEnd::Released,
            Known(Outcome::RolledBack) => RunEnd::RolledBack(why),
            Known(Outcome::Failed) => RunEnd::Failed(why),
            _ => continue,
        };
        ends.push((entry.commit, end));
    }
    Ok(ends)
}
