//! One site during the check after a change, and the words about it.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::sites::named::{Source, StackSite};
use renew_base::problem::{Cause, Problem};
use renew_base::text::list::join_first;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::sites::{HTTP_PORT, HTTPS_PORT, Locks, Pace, Reply};
use renew_core::state::record::sites::{AnsweredSite, Login};
use renew_core::state::sites::Answer;

pub struct Watched {
    pub named: StackSite,
    pub owed_by: OwedBy,
    /// Its logins before the change, and those that the change gives it.
    pub logins: Vec<Login>,
    /// The names of the labels for the proxy that the change has set otherwise.
    pub changed_labels: BTreeSet<String>,
    /// What the change has put in its way; `None` until it is first asked.
    pub locks: Option<Locks>,
    pub last_reply: Reply,
    /// That reply in words.
    pub words: String,
    /// This time is monotonic.
    pub asked_at: Duration,
    pub pace: Pace,
}

/// Who owes the answer of a site, and so is to blame for its silence.
pub enum OwedBy {
    /// The stack of the site has changed.
    OwnStack(AnsweredSite),
    /// The stack of the site has not changed.
    Proxy(AnsweredSite),
    /// These logins are not to blame if another site answers behind them.
    Logins(AnsweredSite, Keys),
    /// The site is asked only so that the notice can tell how it answers.
    Nobody {
        /// This time is monotonic.
        wait_until: Duration,
        /// Its last reply before the change, if that is known to have been no answer.
        earlier_silence: Option<String>,
    },
}

impl Watched {
    pub fn new(named: StackSite, owed_by: OwedBy) -> Watched {
        let (last_reply, asked_at, pace) = (Reply::NoProxy, Duration::ZERO, Pace::default());
        let mut watched = Watched {
            named,
            owed_by,
            logins: Vec::new(),
            changed_labels: BTreeSet::new(),
            locks: None,
            last_reply,
            words: last_reply.to_string(),
            asked_at,
            pace,
        };
        watched.logins = watched.before().map(|it| it.logins.clone()).unwrap_or_default();
        watched
    }

    pub fn before(&self) -> Option<&AnsweredSite> {
        match &self.owed_by {
            OwedBy::OwnStack(before) | OwedBy::Proxy(before) | OwedBy::Logins(before, _) => {
                Some(before)
            }
            OwedBy::Nobody { .. } => None,
        }
    }

    /// The compose services that take a request for it.
    pub fn front(&self) -> impl Iterator<Item = ServiceKey> {
        let logins = self.logins.iter().map(|it| &it.key);
        self.named.servers.iter().chain(self.before().map(|it| &it.proxy)).chain(logins).cloned()
    }

    /// Returns true if its silence cannot fail the change, since these logins let other sites answer.
    pub fn is_spared_by(&self, working_logins: &Keys) -> bool {
        matches!(&self.owed_by, OwedBy::Logins(_, logins) if logins.is_subset(working_logins))
    }

    /// The warning for a site that does not answer, and fails nothing. There is none if no request
    /// was made.
    pub fn warning(&self) -> Option<Problem> {
        let message = format!("{} does not answer ({})", self.named.site, self.last_reply);
        (self.last_reply != Reply::NoProxy).then(|| site_silent(message))
    }

    /// The warning for a site that answered by https before, and answers on this `port` now.
    pub fn lost_https(&self, port: Option<u16>) -> Option<Problem> {
        let before =
            self.before().filter(|it| it.first.port == HTTPS_PORT && port == Some(HTTP_PORT))?;
        Some(site_silent(format!("{} no longer answers by https, only by plain http", before.site)))
    }

    /// The remark on a site that answers, and did so with another class of status or not at all.
    pub fn news(&self) -> Option<Problem> {
        let old = match (&self.owed_by, self.before().map(|it| Reply::stored(it.first.status))) {
            (OwedBy::Nobody { earlier_silence, .. }, _) => earlier_silence.clone()?,
            (_, old) => old.filter(|old| !old.has_class_of(self.last_reply))?.to_string(),
        };
        let (site, new) = (&self.named.site, self.last_reply);
        let lock = if self.is_locked() { ", and the change has put a lock before it" } else { "" };
        Some(site_changed(format!(
            "the reply of {site} has changed (before: {old}; now: {new}){lock}"
        )))
    }

    /// The remark on a site that gives this `answer`, and no longer does at all of its addresses.
    pub fn lost_addresses(&self, answer: &Answer) -> Option<Problem> {
        let before = self.before().filter(|it| !it.further.is_empty())?;
        let old = [&before.first].into_iter().chain(&before.further).filter_map(|it| it.address);
        let lost = old.filter(|old| answer.places().all(|new| new.address != Some(*old)));
        let lost = Vec::from_iter(lost.map(|it| it.to_string())).join(", ");
        (!lost.is_empty())
            .then(|| site_changed(format!("{} no longer answers at {lost}", before.site)))
    }

    /// Returns true if a lock of the change may be what gives its last reply.
    pub fn is_locked(&self) -> bool {
        self.locks.iter().flatten().any(|lock| lock.may_explain(self.last_reply))
    }

    /// Says that an owed site is still silent after the `timeout`. The change is of this `service`.
    pub fn failure(&self, before: &AnsweredSite, service: &str, timeout: Duration) -> String {
        // If the site is meant to go, its owner has to know where git still names it.
        let aside = match (&self.owed_by, self.named.source) {
            (OwedBy::Logins(..), _) => ", which this login guards,".to_owned(),
            (_, Source::List) if before.service != service => {
                format!(", which {} lists in its x-renew,", before.service)
            }
            (_, Source::List | Source::Label) => String::new(),
        };
        // The values are left out, since one may be a password. A long list is cut, so the many
        // options of middlewares come last.
        let mut names = Vec::from_iter(self.changed_labels.iter().cloned());
        names.sort_by_key(|name| name.contains(".middlewares."));
        let labels = match &names[..] {
            [] => String::new(),
            [only] => format!(", with a change of the label {only}"),
            several => format!(", with a change of the labels {}", join_first(several, ", ")),
        };
        format!(
            "{}{aside} answered before the change ({}), and still fails {} s after it ({}){labels}",
            before.site,
            Reply::stored(before.first.status),
            timeout.as_secs(),
            self.words
        )
    }
}

fn site_changed(message: String) -> Problem {
    Problem::setup(Cause::SiteChanged, message, "revert the commit if that is a mistake")
}

fn site_silent(message: String) -> Problem {
    Problem::setup(Cause::SiteSilent, message, "`renew doctor` asks it again")
}
