//! What renew knows of the sites of one service: their last answers, and which of them are lost.
//!
//! This is a file of its own, and no part of the record, because the run of a proxy finds out about
//! the sites of other services, whose locks it does not have. All such files share one short lock.

mod earlier;
mod site;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::decide::sites::Site;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::text::list::join_first;
pub use site::{ASK_AGAIN, Answer, Heard, KnownSite, LastReply, Loss, Place, Touch};

pub(super) const FOLDER: &str = "sites";

/// The sites of a service.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct KnownSites {
    format: FileFormat<1>,
    /// By their names, as messages show them.
    #[serde(deserialize_with = "earlier::read")]
    pub sites: BTreeMap<String, KnownSite>,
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

    /// The sites that a change has touched since their last answer.
    pub fn touched(&self) -> impl Iterator<Item = (&String, &KnownSite, &Touch)> {
        self.sites.iter().filter_map(|(name, site)| Some((name, site, site.touch.as_ref()?)))
    }

    /// The last answer of one `site`.
    pub fn answer_of(&self, site: &Site) -> Option<&Answer> {
        self.sites.get(&site.to_string())?.answer.as_ref()
    }

    /// The lost sites.
    pub fn losses(&self) -> impl Iterator<Item = (&String, &KnownSite, &Loss)> {
        self.sites.iter().filter_map(|(name, site)| Some((name, site, site.loss.as_ref()?)))
    }
}

/// The problem that names some `lost` sites, the changes that have touched them, and the ways back.
/// `accept` is the command that forgets them.
pub fn problem<'s>(
    lost: impl Iterator<Item = (&'s String, &'s KnownSite, &'s Loss)>,
    accept: &str,
) -> Option<Problem> {
    let (mut parts, mut changes, mut is_of_change) = (Vec::new(), BTreeMap::new(), false);
    for (name, site, loss) in lost {
        parts.extend(site.describe_loss(name));
        changes.extend(&loss.changes);
        is_of_change |= site.touch.is_some();
    }
    let mut message = (!parts.is_empty()).then(|| join_first(&parts, "; "))?;
    if !changes.is_empty() {
        let all = Vec::from_iter(changes.keys().map(|it| it.as_str())).join(", ");
        message += &format!("; changed in that round: {all}");
    }
    let mut advice = Vec::from_iter(BTreeSet::from_iter(changes.into_values().cloned()));
    let mend =
        if is_of_change { "push a fix" } else { "look at the logs of the app and its proxy" };
    advice.push(format!("or {mend}; renew keeps asking; {accept} if a site is meant to be gone"));
    let advice = advice.join("; ");
    Some(Problem::engine(Cause::SiteLost, message, advice.trim_start_matches("or ")))
}

#[cfg(test)]
mod tests {
    use super::{KnownSites, StateFile, problem};
    use crate::state::storage::file::render;

    const WITH_DEBTS: &[u8] = include_bytes!("../../../tests/golden/sites-v1.json");
    const GOLDEN: &[u8] = include_bytes!("../../../tests/golden/sites-v1-answers.json");

    fn parse(text: &[u8]) -> KnownSites {
        KnownSites::parse(text, "f".as_ref()).unwrap()
    }

    #[test]
    fn the_first_format_opens_whole() {
        assert_eq!(String::from_utf8(render(&parse(GOLDEN))), String::from_utf8(GOLDEN.to_vec()));
    }

    #[test]
    fn debts_become_answers_with_their_touches() {
        let (earlier, mut present) = (parse(WITH_DEBTS), parse(GOLDEN));
        present.sites.retain(|name, _| earlier.sites.contains_key(name));
        assert_eq!(earlier, present);
    }

    #[test]
    fn an_earlier_reply_that_was_an_answer_is_remembered() {
        let text = br#"{"format": 1, "sites": {"a": {"last":
            {"at": "2026-01-01T00:00:00Z", "words": "status 302, a redirect", "answered_on": 80}}}}"#;
        let answer = parse(text).sites["a"].answer.clone().unwrap();
        assert_eq!((answer.first.status, answer.first.port), (302, 80));
    }

    #[test]
    fn the_problem_names_only_the_lost_site_with_its_round() {
        let found = problem(parse(WITH_DEBTS).losses(), "").unwrap();
        assert_eq!(
            found.message,
            "shop.test answered before a change (status 200), and is down since (status 502); \
             restart it; changed in that round: proxy (traefik:4)"
        );
        assert!(found.resolution.starts_with("`renew rollback proxy --to 3` takes"));
        assert_eq!(problem(KnownSites::default().losses(), ""), None);
    }
}
