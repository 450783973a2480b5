//! What renew knows of one site, and the rule by which it is lost.
//!
//! A site that has answered is expected to go on answering. A miss never overwrites that memory. How
//! long it may stay silent depends on whether a change has *touched* it since. If so, it has
//! `verify.timeout` from the end of that change. Otherwise it is lost by its second miss, a minute or
//! more after the first.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::needs::Keys;
use crate::decide::plan::ServiceKey;
use crate::decide::sites::{Locks, Reply};

/// The time between two requests for a site that answers.
const ASK_EVERY: TimeDelta = TimeDelta::minutes(5);
/// How much earlier it is asked, so that a timer of five minutes does not miss each second turn.
const EARLY: TimeDelta = TimeDelta::seconds(10);
/// The same for a silent one, and the least time between the two misses that lose it.
pub const ASK_AGAIN: TimeDelta = TimeDelta::minutes(1);

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct KnownSite {
    /// Its address for a visitor, without a query.
    pub link: String,
    /// The compose services that may serve it.
    pub servers: Keys,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last: Option<LastReply>,
    /// Its last answer. A site without one cannot be lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<Answer>,
    /// The changes since that answer that bear on it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub touch: Option<Touch>,
    /// The time of its first miss since that answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missed_at: Option<DateTime<Utc>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<Loss>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Recovery>,
}

/// What came of the last request for a site.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LastReply {
    pub at: DateTime<Utc>,
    /// As in "status 502".
    pub words: String,
    /// The port on which it has answered; `None` if the reply was no answer.
    pub answered_on: Option<u16>,
}

/// An answer of a site, at each address of its proxy that gave one.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Answer {
    pub at: DateTime<Utc>,
    /// The compose service that took the request, unless an earlier version of renew has asked.
    pub proxy: Option<ServiceKey>,
    #[serde(flatten)]
    pub first: Place,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub further: Vec<Place>,
}

/// Where and how a site has answered.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Place {
    pub status: u16,
    pub port: u16,
    /// The address of the host, unless an earlier version of renew has asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
}

/// The changes after which a site has to answer again.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Touch {
    /// The end of the last one. The site's time to answer counts from there.
    pub at: DateTime<Utc>,
    /// The other services that have a part in them, such as that of the proxy.
    pub parties: BTreeSet<String>,
    /// A likely cause of a silence and its remedy, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub locks: Locks,
    /// True while the site cannot be asked, because its stack is stopped or not deployed yet.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_dormant: bool,
}

/// The circumstances in which a site was found lost.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Loss {
    pub at: DateTime<Utc>,
    /// The commit that was being deployed; empty outside a change.
    pub commit: String,
    /// The changes that have touched it, each with the way to take it back. Both are words.
    pub changes: BTreeMap<String, String>,
}

/// The last loss that an answer has ended. Any other end is told otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Recovery {
    pub lost_at: DateTime<Utc>,
    pub at: DateTime<Utc>,
}

/// The result of one request, as it is entered.
#[derive(Debug, Clone)]
pub struct Heard {
    pub last: LastReply,
    pub answer: Option<Answer>,
    /// True for a 429, which is no miss, and says nothing of how the site answers.
    pub is_rate_limited: bool,
}

impl Answer {
    pub fn places(&self) -> impl Iterator<Item = &Place> {
        [&self.first].into_iter().chain(&self.further)
    }

    pub fn reply(&self) -> Reply {
        Reply::stored(self.first.status)
    }
}

impl From<Answer> for Heard {
    fn from(answer: Answer) -> Heard {
        let (reply, answered_on) = (answer.reply(), Some(answer.first.port));
        let last = LastReply { at: answer.at, words: reply.to_string(), answered_on };
        Heard { last, answer: Some(answer), is_rate_limited: reply.is_rate_limited() }
    }
}

impl KnownSite {
    /// Takes note of a reply, unless a later one is known. An answer ends the doubts that it has outlived.
    pub fn hear(&mut self, heard: &Heard) {
        let at = heard.last.at;
        if self.last.as_ref().is_some_and(|last| last.at > at) {
            return;
        }
        self.last = Some(heard.last.clone());
        let Some(new) = &heard.answer else {
            let is_miss = self.answer.is_some() && !heard.is_rate_limited;
            self.missed_at = self.missed_at.or(is_miss.then_some(at));
            return;
        };
        let kept = self.answer.take().filter(|_| heard.is_rate_limited);
        self.answer = Some(Answer { at, ..kept.unwrap_or_else(|| new.clone()) });
        self.missed_at = None;
        self.touch.take_if(|touch| touch.at <= at);
        if let Some(loss) = self.loss.take() {
            self.recovery = Some(Recovery { lost_at: loss.at, at });
        }
    }

    /// Takes note of a change, if the site has answered before its end and not after it. One that was
    /// lost without a change stays so, and fails no run.
    pub fn touch(&mut self, new: &Touch) {
        if self.answer.as_ref().is_none_or(|it| it.at >= new.at) || self.is_lost_by_itself() {
            return;
        }
        let touch = self.touch.get_or_insert_default();
        touch.at = touch.at.max(new.at);
        touch.parties.extend(new.parties.iter().cloned());
        touch.locks.extend(&new.locks);
        touch.hint = new.hint.clone().or(touch.hint.take());
    }

    /// Forgets that it has answered, and all that follows from that.
    pub fn forget(&mut self) {
        (self.answer, self.touch, self.missed_at, self.loss) = (None, None, None, None);
        self.last.take_if(|last| last.answered_on.is_some());
    }

    /// Keeps a clock that was set back from putting anything off.
    pub fn bound_times(&mut self, now: DateTime<Utc>) {
        let times = self.last.iter_mut().map(|it| &mut it.at).chain(&mut self.missed_at);
        let times = times.chain(self.answer.iter_mut().map(|it| &mut it.at));
        times.chain(self.touch.iter_mut().map(|it| &mut it.at)).for_each(|at| *at = now.min(*at));
    }

    /// The time of its next request between changes. That of a reply from the future has come.
    pub fn due_at(&self, now: DateTime<Utc>) -> DateTime<Utc> {
        let pause = if self.missed_at.is_some() { ASK_AGAIN } else { ASK_EVERY - EARLY };
        self.last.as_ref().filter(|last| last.at <= now).map_or(now, |last| last.at + pause)
    }

    /// Returns true if a miss `at` this time loses a site that no change has touched.
    pub fn is_lost_by_miss(&self, at: DateTime<Utc>) -> bool {
        self.touch.is_none()
            && self.loss.is_none()
            && self.missed_at.is_some_and(|first| at - first >= ASK_AGAIN)
    }

    pub fn is_lost_by_itself(&self) -> bool {
        self.loss.is_some() && self.touch.is_none()
    }

    /// Returns true if it has answered, and there is reason to doubt that it still does.
    pub fn is_in_doubt(&self) -> bool {
        self.touch.is_some() || self.missed_at.is_some() || self.loss.is_some()
    }

    /// Says what is wrong with the site of this `name`, if it is lost.
    pub fn describe_loss(&self, name: &str) -> Option<String> {
        let answer = self.answer.as_ref().filter(|_| self.loss.is_some())?;
        let (before, reply) =
            (answer.reply(), self.last.as_ref().map_or("no reply", |it| &it.words));
        let Some(touch) = &self.touch else {
            let at = answer.at.format("%F %R UTC");
            return Some(format!("{name} last answered at {at} ({before}), and is down ({reply})"));
        };
        let hint = String::from_iter(touch.hint.iter().map(|hint| format!("; {hint}")));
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
        self.touch.as_ref().is_some_and(|touch| asked_at < Some(touch.at))
    }

    /// The word for its state in the metrics.
    pub fn state(&self) -> &'static str {
        match &self.last {
            _ if self.loss.is_some() => "lost",
            None => "unasked",
            Some(last) if last.answered_on.is_some() => "answering",
            Some(_) => "silent",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> DateTime<Utc> {
        DateTime::UNIX_EPOCH + TimeDelta::seconds(seconds)
    }

    fn answer(seconds: i64, status: u16) -> Heard {
        let first = Place { status, port: 443, address: None };
        Answer { at: at(seconds), proxy: None, first, further: Vec::new() }.into()
    }

    fn miss(seconds: i64) -> Heard {
        let last = LastReply { at: at(seconds), words: "status 502".into(), answered_on: None };
        Heard { last, answer: None, is_rate_limited: false }
    }

    #[test]
    fn two_misses_a_minute_apart_lose_only_a_site_that_has_answered() {
        let mut site = KnownSite::default();
        site.hear(&miss(0));
        assert!(!site.is_lost_by_miss(at(900)));
        site.hear(&answer(10, 200));
        assert_eq!(site.due_at(at(20)), at(300));
        site.hear(&miss(300));
        site.hear(&miss(330));
        assert!(!site.is_lost_by_miss(at(359)) && site.is_lost_by_miss(at(360)));
        assert_eq!((site.due_at(at(340)), site.due_at(at(5))), (at(390), at(5)));
        assert_eq!(site.answer, answer(10, 200).answer);
        site.hear(&answer(400, 429));
        assert_eq!((site.is_in_doubt(), site.answer), (false, answer(400, 200).answer));
    }

    #[test]
    fn a_touch_ends_only_with_a_later_answer() {
        let (mut site, touch) = (KnownSite::default(), Touch { at: at(20), ..Touch::default() });
        site.touch(&touch);
        assert!(!site.is_in_doubt());
        site.hear(&answer(10, 200));
        site.touch(&touch);
        site.hear(&answer(15, 200));
        assert!(site.is_to_be_asked_anew());
        site.hear(&answer(20, 200));
        site.touch(&touch);
        assert!(!site.is_in_doubt());
    }
}
