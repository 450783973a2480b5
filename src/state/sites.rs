//! What renew knows of the sites of one service: their last replies, and which of them owe an answer.
//!
//! This is a file of its own, and no part of the record, because the run of a proxy finds out about
//! the sites of other services, whose locks it does not have. All such files share one short lock.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::needs::Keys;
use crate::decide::plan::ServiceKey;
use crate::decide::sites::{HTTPS_PORT, Precedent, Reply, Site};
use crate::problem::{Problem, SITE_LOST};
use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile};
use crate::sys::disk::files::Files;
use crate::text::list::join_first;

pub(super) const FOLDER: &str = "sites";

/// The sites of a service.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct KnownSites {
    format: FileFormat<1>,
    /// By their names, as messages show them.
    pub sites: BTreeMap<String, KnownSite>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct KnownSite {
    /// Its address for a visitor, without a query.
    pub link: String,
    /// The compose services that may serve it.
    pub servers: Keys,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last: Option<LastReply>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debt: Option<Debt>,
}

/// What came of the last request for a site.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct LastReply {
    pub at: DateTime<Utc>,
    /// As in "status 502".
    pub words: String,
    /// The port on which it has answered; `None` if the reply was no answer.
    pub answered_on: Option<u16>,
}

/// The answer that a site owes: it answered before a change, and nobody has seen it answer after it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Debt {
    /// The time of its last answer.
    pub answered_at: DateTime<Utc>,
    /// The status of that answer.
    pub status: u16,
    /// Its port, unless an earlier version of renew has asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The compose service that took that request.
    pub proxy: ServiceKey,
    /// The address of the host at which it did, unless an earlier version of renew has asked.
    pub address: Option<IpAddr>,
    /// The end of the last change that bears on the site. Its time to answer counts from there.
    pub since: DateTime<Utc>,
    /// The other services whose changes bear on it, such as that of the proxy.
    pub parties: BTreeSet<String>,
    /// A likely cause and its remedy, in words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    pub stage: DebtStage,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DebtStage {
    /// The site still has time.
    Open,
    /// It cannot be asked, because its stack is stopped or not deployed yet.
    Dormant,
    Lost(Loss),
}

/// The circumstances in which a site was found lost.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Loss {
    pub at: DateTime<Utc>,
    /// The commit that was being deployed.
    pub commit: String,
    /// The changes since its last answer, each with the way to take it back. Both are words.
    pub changes: BTreeMap<String, String>,
}

impl StateFile for KnownSites {
    const IS_CACHED: bool = true;

    fn recover(path: &Path, cause: &serde_json::Error) -> KnownSites {
        log::warn!("{} is broken ({cause}): a lost site in it is forgotten", path.display());
        KnownSites::default()
    }

    fn is_needed(&self) -> bool {
        !self.sites.is_empty()
    }
}

impl KnownSites {
    /// Loads the sites of a service.
    ///
    /// # Errors
    /// Fails if the file is unreadable or too new.
    pub fn of(state: &StateDir, service: &str) -> Result<KnownSites, Problem> {
        Ok(KnownSites::load(&state.file_of(FOLDER, service))?.unwrap_or_default())
    }

    /// Makes a `change` to the sites of a service, and returns them. If that changes nothing, it takes
    /// no lock and writes nothing. Otherwise `change` is called a second time, under the lock.
    ///
    /// # Errors
    /// Fails if the file cannot be read or replaced.
    pub fn update(
        state: &StateDir,
        service: &str,
        change: impl Fn(&mut KnownSites),
    ) -> Result<KnownSites, Problem> {
        let stored = KnownSites::of(state, service)?;
        let mut known = stored.clone();
        change(&mut known);
        if known == stored {
            return Ok(known);
        }
        let _lock = state.lock_sites()?;
        let mut known = KnownSites::of(state, service)?;
        change(&mut known);
        // If the folder cannot be made, the write says why.
        let _ = Files::OWN.create_private_dirs(&state.root().join(FOLDER));
        known.save(&state.file_of(FOLDER, service))?;
        Ok(known)
    }

    /// The sites that owe an answer.
    pub fn debts(&self) -> impl Iterator<Item = (&String, &KnownSite, &Debt)> {
        self.sites.iter().filter_map(|(name, site)| Some((name, site, site.debt.as_ref()?)))
    }

    /// The debt of one `site`.
    pub fn debt_of(&self, site: &Site) -> Option<&Debt> {
        self.sites.get(&site.to_string())?.debt.as_ref()
    }

    /// The lost sites.
    pub fn losses(&self) -> impl Iterator<Item = (&String, &KnownSite, &Loss)> {
        self.sites.iter().filter_map(|(name, site)| Some((name, site, site.loss()?)))
    }

    /// The problem that names the lost sites, the changes of their rounds, and the ways back.
    pub fn problem(&self) -> Option<Problem> {
        let (mut parts, mut changes) = (Vec::new(), BTreeMap::new());
        for (name, site, loss) in self.losses() {
            parts.extend(site.describe_loss(name));
            changes.extend(&loss.changes);
        }
        let mut message = (!parts.is_empty()).then(|| join_first(&parts, "; "))?;
        if !changes.is_empty() {
            let all = Vec::from_iter(changes.keys().map(|it| it.as_str())).join(", ");
            message += &format!("; changed in that round: {all}");
        }
        let ways_back = BTreeSet::from_iter(changes.into_values().map(String::as_str));
        let mut advice = Vec::from_iter(ways_back);
        advice.push("or push a fix; each run asks again");
        let advice = advice.join("; ");
        Some(Problem::engine(SITE_LOST.cause(), message, advice.trim_start_matches("or ")))
    }
}

impl Debt {
    /// The answer beside which the replies of its site are judged.
    pub fn precedent(&self) -> Precedent {
        Precedent::Answered { status: self.status, port: self.port.unwrap_or(HTTPS_PORT) }
    }
}

impl KnownSite {
    pub fn loss(&self) -> Option<&Loss> {
        match &self.debt.as_ref()?.stage {
            DebtStage::Lost(loss) => Some(loss),
            DebtStage::Open | DebtStage::Dormant => None,
        }
    }

    /// Says what is wrong with the site of this `name`, if it is lost.
    pub fn describe_loss(&self, name: &str) -> Option<String> {
        let debt = self.loss().and(self.debt.as_ref())?;
        let reply = self.last.as_ref().map_or("no reply", |last| &last.words);
        let hint = String::from_iter(debt.hint.iter().map(|hint| format!("; {hint}")));
        let before = Reply::stored(debt.status);
        Some(format!(
            "{name} answered before a change ({before}), and is down since ({reply}){hint}"
        ))
    }

    /// Returns true if its last request has got no answer.
    pub fn was_silent(&self) -> bool {
        self.last.as_ref().is_some_and(|last| last.answered_on.is_none())
    }

    /// Returns true if a change that may have mended it has ended since it was last asked.
    pub fn is_to_be_asked_anew(&self) -> bool {
        let asked_at = self.last.as_ref().map(|last| last.at);
        self.debt.as_ref().is_some_and(|debt| asked_at < Some(debt.since))
    }

    /// Takes note of a reply, unless a later one is known. An answer ends the debt that it has outlived.
    pub fn hear(&mut self, reply: &LastReply) {
        if reply.answered_on.is_some() {
            self.debt.take_if(|debt| debt.since <= reply.at);
        }
        if self.last.as_ref().is_none_or(|last| last.at <= reply.at) {
            self.last = Some(reply.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{KnownSites, StateFile};
    use crate::state::storage::file::render;

    const GOLDEN: &[u8] = include_bytes!("../../tests/golden/sites-v1.json");

    #[test]
    fn the_first_format_opens_whole() {
        assert_eq!(render(&KnownSites::parse(GOLDEN, "f".as_ref()).unwrap()), GOLDEN);
    }

    #[test]
    fn the_problem_names_only_the_lost_site_with_its_round() {
        let problem = KnownSites::parse(GOLDEN, "f".as_ref()).unwrap().problem().unwrap();
        assert_eq!(
            problem.message,
            "shop.test answered before a change (status 200), and is down since (status 502); \
             restart it; changed in that round: proxy (traefik:4)"
        );
        assert!(problem.resolution.starts_with("`renew rollback proxy --to 3` takes"));
        assert_eq!(KnownSites::default().problem(), None);
    }
}
