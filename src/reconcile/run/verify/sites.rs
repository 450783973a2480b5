//! The part of the check after a change (`own_url`) that asks the sites. Changes no container.
//!
//! A site that answered before the change is *owed*: it is asked until it answers, or the time is
//! over. Its silence then speaks against the change, unless `excuses` finds another cause. A site
//! whose silence is excused anyway is not waited for. Any other site of a changed stack is asked only
//! so that the notice can say that it does not answer.
//!
//! A login may shut one site out on purpose, or that site may have a fault of its own. So the sites that
//! it guards speak against its change only if none of them answers.

mod excuses;
mod watched;

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;

use crate::decide::needs::Keys;
use crate::decide::plan::{ServiceKey, Step};
use crate::problem::{Problem, SITE_SILENT};
use crate::reconcile::run::applied::{Applied, SiteResult};
use crate::reconcile::run::behind::behind;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::sites::others::OthersInGit;
use crate::reconcile::run::sites::{self, ROUTE_DELAY, logins};
use crate::reconcile::sites::named::StackSite;
use crate::reconcile::sites::proxies::{Proxies, ask_by};
use crate::stacks::model::network::sites::route_labels_that_differ;
use crate::stacks::stack::declared;
use crate::state::Record;
use crate::state::record::sites::{AnsweredSite, SitesBefore};
use crate::state::sites::KnownSites;
use crate::sys::threads::overlap::side_by_side;
use crate::text::list::join_first;
use excuses::Excuses;
use watched::{OwedBy, Watched};

/// The time for which a container has run when it gets its first verdict.
const FIRST_VERDICT: Duration = Duration::from_secs(1);
/// The time that a program gets to read its files after a signal. It has no soak.
const RELOAD_TIME: Duration = Duration::from_secs(1);

/// The sites of one change that have not answered yet.
#[derive(Default)]
pub struct SiteCheck {
    open: Vec<Watched>,
    before: SitesBefore,
    /// The compose services of the change.
    changed: Keys,
    in_git: OthersInGit,
    /// Until this monotonic time an answer may come from the configuration before a signal, or by
    /// the route of the old labels: a new container often gets the address of the old one.
    not_before: Duration,
    /// The changed logins behind which a site has answered.
    working_logins: Keys,
    was_asked: bool,
    /// True once the silence of a site has counted against the change.
    has_failed: bool,
}

impl SiteCheck {
    /// Selects the sites to ask after these compose services have `changed`.
    pub fn new(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
        applied: &Applied,
        changed: &Keys,
    ) -> SiteCheck {
        if changed.is_empty() || scope.service.host_settings.ignores_sites() {
            return SiteCheck::default();
        }
        let before = record.pending.sites.clone().unwrap_or_default();
        let mut open = select(scope, plan, record, applied, &before, changed);
        let mut in_git = OthersInGit::default();
        for watched in open.iter_mut().filter(|it| matches!(it.owed_by, OwedBy::OwnStack(_))) {
            let arriving = logins::arriving(scope, plan, record, &mut in_git, &watched.named);
            watched.logins.extend(arriving);
        }
        for watched in &mut open {
            let versions = watched.front().filter_map(|key| old_and_new(plan, record, &key));
            watched.changed_labels =
                versions.flat_map(|(old, new)| route_labels_that_differ(old, new)).collect();
        }
        let (now, soak) = (scope.cx.clients.clock.monotonic(), scope.service.verify.soak);
        let front = Keys::from_iter(open.iter().flat_map(Watched::front));
        let mut versions =
            front.intersection(changed).filter_map(|key| old_and_new(plan, record, key));
        let is_relabelled = versions.any(|(old, new)| old["labels"] != new["labels"]);
        let not_before = if applied.tried.iter().any(|action| action.step == Step::Signal) {
            now + RELOAD_TIME
        } else if is_relabelled {
            now + ROUTE_DELAY.saturating_sub(soak.max(FIRST_VERDICT))
        } else {
            now
        };
        SiteCheck {
            open,
            before,
            changed: changed.clone(),
            in_git,
            not_before,
            ..SiteCheck::default()
        }
    }

    /// Returns true if each open site has had its last chance by the monotonic time `deadline`. One
    /// with a rate limit gets that after its pause.
    pub fn is_overdue(&self, deadline: Duration) -> bool {
        self.open.iter().all(|it| it.asked_at >= deadline && !it.last_reply.is_rate_limited())
    }

    /// Returns true if it is too early to ask, at this monotonic time.
    pub fn is_early(&self, now: Duration) -> bool {
        now < self.not_before && !self.is_done()
    }

    /// Returns true if an owed site has been asked, and has not answered.
    pub fn has_silent_site(&self) -> bool {
        self.was_asked && self.open.iter().any(|it| it.before().is_some())
    }

    /// Names the sites that are still waited for, each with its last reply.
    pub fn describe(&self) -> String {
        let asked = self.open.iter().filter(|_| self.was_asked);
        sites::listed(asked.map(|it| format!("{} ({})", it.named.site, it.last_reply)))
    }

    /// Returns true if no site is left to ask.
    pub fn is_done(&self) -> bool {
        self.open.is_empty()
    }

    /// Asks the sites that have failed the change once more, and returns true if all answer now.
    /// Returns `None` if no site has failed it.
    pub fn answer_after_all(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &mut Applied,
    ) -> Result<Option<bool>, Problem> {
        self.poll(scope, plan, applied)?;
        let is_spared = |it: &Watched| it.is_spared_by(&self.working_logins);
        Ok(self.has_failed.then(|| self.open.iter().all(is_spared)))
    }

    /// Asks each open site that is due once, and keeps those that are still waited for.
    pub fn poll(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &mut Applied,
    ) -> Result<(), Problem> {
        if self.is_done() {
            return Ok(());
        }
        self.was_asked = true;
        let (clients, timeout) = (scope.cx.clients, scope.service.health.timeout);
        let proxies = Proxies::find(clients, self.open.iter().map(|it| &it.named))?;
        let SiteCheck { open, before, changed, in_git, working_logins, .. } = self;
        let mut excuses = Excuses { scope, plan, proxies: &proxies, before, changed, in_git };
        // A request to a stack that has begun its own change could pass for a customer's, and keep
        // its snapshot from being restored.
        open.retain(|it| match &it.owed_by {
            _ if proxies.is_at_rest(&it.named) => false,
            OwedBy::Proxy(before) | OwedBy::Logins(before, _) => {
                !excuses.is_changing(&before.service)
            }
            OwedBy::OwnStack(_) | OwedBy::Nobody { .. } => true,
        });
        let (asked_at, now) = (scope.now(), clients.clock.monotonic());
        let due = Vec::from_iter(open.extract_if(.., |it| it.pace.is_due(now)));
        let replies = side_by_side(&due, |it| {
            let endpoints = proxies.endpoints_for(&it.named, it.before().map(|it| &it.proxy));
            ask_by(endpoints, &it.named, it.precedent(), timeout)
        });
        for (watched, mut asked) in due.into_iter().zip(replies) {
            let mut watched = Watched { last_reply: asked.reply, asked_at: now, ..watched };
            let is_unchecked = asked.mind(&mut watched.pace, now);
            let logins = watched.logins.clone();
            let result = SiteResult { reply: asked.entry(asked_at), hint: None, logins };
            let service = watched.before().map_or(scope.name(), |it| &it.service).to_owned();
            let of_service = applied.site_results.entry(service).or_default();
            of_service.insert(watched.named.site.to_string(), result);
            match &watched.owed_by {
                _ if is_unchecked => {
                    applied.site_warnings.push(sites::unchecked(&watched.named.site))
                }
                owed_by if asked.status.is_some() => {
                    if let OwedBy::Logins(_, logins) = owed_by {
                        working_logins.extend(logins.iter().cloned());
                    }
                    applied.site_warnings.extend(watched.lost_https(asked.port()));
                    applied.site_news.extend(watched.news());
                }
                OwedBy::Nobody { wait_until, .. }
                    if now >= *wait_until && !asked.reply.is_rate_limited() =>
                {
                    applied.site_warnings.extend(watched.warning());
                }
                _ if excuses.cover(&watched)? => {}
                _ => open.push(watched),
            }
        }
        Ok(())
    }

    /// The compose services that the open sites need for an answer.
    pub fn needed(&self, plan: &Plan) -> Keys {
        behind(plan, self.open.iter().flat_map(Watched::front))
    }

    /// The compose services against which the owed sites would speak if they stayed silent.
    pub fn suspects(&self, plan: &Plan) -> Keys {
        let owed = self.open.iter().filter(|it| it.before().is_some());
        owed.flat_map(|watched| suspects(plan, watched, &self.changed)).collect()
    }

    /// Ends the wait after the `timeout`. Returns the compose services against which the silent
    /// sites speak, each with the message.
    pub fn conclude(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &mut Applied,
        timeout: Duration,
    ) -> Result<Vec<(ServiceKey, String)>, Problem> {
        let proxies = Proxies::find(scope.cx.clients, self.open.iter().map(|it| &it.named))?;
        let SiteCheck { open, before, changed, in_git, working_logins, .. } = self;
        let excuses = Excuses { scope, plan, proxies: &proxies, before, changed, in_git };
        let mut silent: Vec<(Keys, String)> = Vec::new();
        for watched in std::mem::take(open) {
            let Some(before) = watched.before().filter(|_| !watched.is_spared_by(working_logins))
            else {
                applied.site_warnings.extend(watched.warning());
                continue;
            };
            if let Some(hint) =
                excuses.outdated_address(&watched.named, before, watched.last_reply)?
            {
                let of_service = applied.site_results.entry(before.service.clone()).or_default();
                of_service.entry(before.site.clone()).and_modify(|it| it.hint = Some(hint));
                continue;
            }
            let message = watched.failure(before, scope.name(), timeout);
            silent.push((suspects(plan, &watched, changed), message));
            open.push(watched);
        }
        self.has_failed = !silent.is_empty();
        let blamed: BTreeSet<&ServiceKey> = silent.iter().flat_map(|(keys, _)| keys).collect();
        let against = |key: &ServiceKey| {
            let own = silent.iter().filter(|(keys, _)| keys.contains(key));
            (key.clone(), describe(scope, &Vec::from_iter(own.map(|(_, it)| it.clone()))))
        };
        Ok(blamed.into_iter().map(against).collect())
    }
}

/// Selects the sites to ask after a change, each with the reason.
fn select(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
    before: &SitesBefore,
    changed: &Keys,
) -> Vec<Watched> {
    let answered = |service: &str, named: &StackSite| {
        let site = named.site.to_string();
        let mut owed = before.answered.iter().filter(|it| !it.is_passed_on);
        owed.find(|it| it.service == service && it.site == site).cloned()
    };
    let all_logins = before.answered.iter().flat_map(|it| &it.logins).map(|it| it.key.clone());
    let changed_logins = logins::touched(plan, all_logins.collect(), changed);
    let changed_proxies = sites::changed_proxies(plan, changed);
    let in_front = |before: AnsweredSite| {
        let logins = &before.logins.iter().map(|it| it.key.clone()).collect() & &changed_logins;
        match logins.is_empty() || changed_proxies.contains(&before.proxy) {
            true => OwedBy::Proxy(before),
            false => OwedBy::Logins(before, logins),
        }
    };
    // Healing and a rollback bring nothing new, so they ask only what is owed.
    let deployed = &sites::changed_by(plan, record, &applied.tried) | &resumed(applied);
    let warns_of_silence = !scope.is_rollback()
        && !scope.cx.config.acknowledges(Some(scope.service), &SITE_SILENT.cause());
    let target = sites::of_target(scope, plan, record);
    let kept = sites::kept(&target, record);
    let known = KnownSites::of(&scope.cx.state, scope.name()).unwrap_or_default();
    let now = scope.cx.clients.clock.monotonic();
    let (soak, mut selected) = (scope.service.verify.soak, Vec::new());
    for named in target {
        let is_in_stack_of = |keys: &Keys| keys.iter().any(|key| key.project == named.project);
        let owed_by = match answered(scope.name(), &named) {
            Some(before) if is_in_stack_of(changed) => OwedBy::OwnStack(before),
            Some(before) => in_front(before),
            None if !warns_of_silence || !is_in_stack_of(&deployed) => continue,
            // A site with an older debt is asked at the end of the run.
            None if known.debt_of(&named.site).is_some() => continue,
            None if kept.iter().any(|old| old.site == named.site) => {
                let entry = known.sites.get(&named.site.to_string()).filter(|it| it.was_silent());
                let earlier_silence = entry.and_then(|it| it.last.clone()).map(|last| last.words);
                OwedBy::Nobody { wait_until: now, earlier_silence }
            }
            None => {
                let wait_until = now + (ROUTE_DELAY + FIRST_VERDICT).saturating_sub(soak);
                OwedBy::Nobody { wait_until, earlier_silence: None }
            }
        };
        selected.push(Watched::new(named, owed_by));
    }
    if before.answered.iter().any(|it| it.service != scope.name()) {
        for (service, named) in sites::of_others(scope) {
            selected.extend(answered(&service, &named).map(|it| Watched::new(named, in_front(it))));
        }
    }
    selected
}

/// The declarations of a compose service in the release and in the target, if it is in both.
fn old_and_new<'a>(
    plan: &'a Plan,
    record: &'a Record,
    key: &ServiceKey,
) -> Option<(&'a Value, &'a Value)> {
    let (_, new) = declared(&plan.target.effective_stacks().list, key)?;
    Some((&record.service(key)?.definition["service"], new))
}

/// The compose services whose change an earlier run or a person has made, and this run judges.
fn resumed(applied: &Applied) -> Keys {
    applied.resumed.iter().chain(&applied.by_hand).map(|action| action.key()).collect()
}

/// Selects the `changed` compose services that a site needs. If it is known to need none of them,
/// all of its stack and of the proxy's are selected.
fn suspects(plan: &Plan, watched: &Watched, changed: &Keys) -> Keys {
    let needed = &behind(plan, watched.front()) & changed;
    let is_near = |key: &&ServiceKey| watched.front().any(|it| it.project == key.project);
    if needed.is_empty() { changed.iter().filter(is_near).cloned().collect() } else { needed }
}

/// Joins the messages about some sites, and adds the way to switch the check off.
fn describe(scope: RunScope<'_>, messages: &[String]) -> String {
    let way_out = if scope.service.host_settings.lets_stack_set("verify.sites") {
        "`x-renew: {verify: {sites: false}}` in this stack switches this check off"
    } else {
        "to switch this check off, set verify.sites to false for this service in renew.json"
    };
    format!("{}; {way_out}", join_first(messages, "; "))
}
