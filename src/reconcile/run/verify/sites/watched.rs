//! One site during the check after a change, and the words about it.

use std::time::Duration;

use crate::decide::needs::Keys;
use crate::decide::plan::ServiceKey;
use crate::decide::sites::{HTTP_PORT, HTTPS_PORT, Pace, Precedent, Reply};
use crate::problem::{Problem, SITE_CHANGED, SITE_SILENT};
use crate::reconcile::sites::named::{Source, StackSite};
use crate::state::record::sites::{AnsweredSite, Login};

pub struct Watched {
    pub named: StackSite,
    pub duty: Duty,
    /// Its logins before the change, and those that the change gives it.
    pub logins: Vec<Login>,
    /// Its last reply.
    pub reply: Reply,
    /// The monotonic time of that.
    pub asked_at: Duration,
    pub pace: Pace,
}

/// The reason for which a site is asked.
pub enum Duty {
    /// It is owed by a stack that has changed.
    Own(AnsweredSite),
    /// It is owed by the proxy, and its own stack has not changed.
    Proxied(AnsweredSite),
    /// It is owed by these logins, unless another site answers behind them.
    Guarded(AnsweredSite, Keys),
    /// It is owed by nobody, and is waited for `until` this monotonic time.
    Told {
        until: Duration,
        /// Its last reply before the change, if that is known to have been no answer.
        silence: Option<String>,
    },
}

impl Watched {
    pub fn new(named: StackSite, duty: Duty) -> Watched {
        let (reply, asked_at, pace) = (Reply::NoProxy, Duration::ZERO, Pace::default());
        let mut watched = Watched { named, duty, logins: Vec::new(), reply, asked_at, pace };
        watched.logins = watched.before().map(|it| it.logins.clone()).unwrap_or_default();
        watched
    }

    pub fn before(&self) -> Option<&AnsweredSite> {
        match &self.duty {
            Duty::Own(before) | Duty::Proxied(before) | Duty::Guarded(before, _) => Some(before),
            Duty::Told { .. } => None,
        }
    }

    pub fn precedent(&self) -> Precedent {
        let answered = |it: &AnsweredSite| Precedent::Answered { status: it.status, port: it.port };
        self.before().map_or(Precedent::Silent, answered)
    }

    /// The compose services that take a request for it.
    pub fn front(&self) -> impl Iterator<Item = ServiceKey> {
        let logins = self.logins.iter().map(|it| &it.key);
        self.named.servers.iter().chain(self.before().map(|it| &it.proxy)).chain(logins).cloned()
    }

    /// Returns true if its silence cannot fail the change, since these logins let other sites answer.
    pub fn is_spared_by(&self, working_logins: &Keys) -> bool {
        matches!(&self.duty, Duty::Guarded(_, logins) if logins.is_subset(working_logins))
    }

    /// The warning for a site that does not answer, and fails nothing. There is none if no request
    /// was made.
    pub fn warning(&self) -> Option<Problem> {
        let message = format!("{} does not answer ({})", self.named.site, self.reply);
        (self.reply != Reply::NoProxy).then(|| site_silent(message))
    }

    /// The warning for a site that answered by https before, and answers on this `port` now.
    pub fn lost_https(&self, port: Option<u16>) -> Option<Problem> {
        let before = self.before().filter(|it| it.port == HTTPS_PORT && port == Some(HTTP_PORT))?;
        Some(site_silent(format!("{} no longer answers by https, only by plain http", before.site)))
    }

    /// The remark on a site that answers, and did so with another class of status or not at all.
    pub fn news(&self) -> Option<Problem> {
        let old = match (&self.duty, self.before().map(|it| Reply::stored(it.status))) {
            (Duty::Told { silence, .. }, _) => silence.clone()?,
            (_, old) => old.filter(|old| !old.has_class_of(self.reply))?.to_string(),
        };
        let (site, new) = (&self.named.site, self.reply);
        let message = format!("the reply of {site} has changed (before: {old}; now: {new})");
        Some(Problem::setup(
            SITE_CHANGED.cause(),
            message,
            "revert the commit if that is a mistake",
        ))
    }

    /// Says that an owed site is still silent after `patience`. The change is of this `service`.
    pub fn failure(&self, before: &AnsweredSite, service: &str, patience: Duration) -> String {
        // If the site is meant to go, its owner has to know where git still names it.
        let aside = match (&self.duty, self.named.source) {
            (Duty::Guarded(..), _) => ", which this login guards,".to_owned(),
            (_, Source::List) if before.service != service => {
                format!(", which {} lists in its x-renew,", before.service)
            }
            (_, Source::List | Source::Label) => String::new(),
        };
        format!(
            "{}{aside} answered before the change ({}), and still fails {} s after it ({})",
            before.site,
            Reply::stored(before.status),
            patience.as_secs(),
            self.reply
        )
    }
}

fn site_silent(message: String) -> Problem {
    Problem::setup(SITE_SILENT.cause(), message, "`renew doctor` asks it again")
}
