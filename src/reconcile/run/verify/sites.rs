//! The part of the check after a change (`own_url`) that asks the sites. Changes no container.
//!
//! A site that answered before the change is *owed*: it is asked until it answers, or the time is
//! over. Its silence then speaks against the change, unless there are other `suspects`, or the change
//! has locked it on purpose. A site with another suspect is not waited for. Any other site of a changed stack is asked only
//! so that the notice can say that it does not answer.
//!
//! A login may shut one site out on purpose, or that site may have a fault of its own. So the sites that
//! it guards speak against its change only if none of them answers.

mod suspects;
mod watched;

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;

use crate::run::applied::{Applied, SiteResult};
use crate::run::behind::behind;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::sites::others::OthersInGit;
use crate::run::sites::proxy_files::ReleasedProxy;
use crate::run::sites::{self, ROUTE_DELAY, locks, logins};
use crate::sites::are_checked;
use crate::sites::asking::{Asked, Question};
use crate::sites::changes::is_changing;
use crate::sites::named::StackSite;
use crate::sites::proxies::Proxies;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::overlap::side_by_side;
use renew_base::text::list::join_first;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, ServiceKey, Step};
use renew_core::decide::sites::{Lock, Locks, Precedent};
use renew_core::state::Record;
use renew_core::state::record::sites::{AnsweredSite, SitesBefore};
use renew_core::state::sites::KnownSites;
use renew_stacks::model::network::sites::route_labels_that_differ;
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::declared;
use suspects::{Suspects, joining};
use watched::{OwedBy, Watched};

/// The time for which a container has run when it gets its first verdict.
const FIRST_VERDICT: Duration = Duration::from_secs(1);
/// The time that a program gets to read its files after a signal. It has no soak.
const RELOAD_TIME: Duration = Duration::from_secs(1);
/// The hint for a site that is silent behind a new lock.
const LOCKED: &str = "the change stays, since it may have locked the site on purpose";

/// The sites of one change that have not answered yet.
#[derive(Default)]
pub struct SiteCheck {
    open: Vec<Watched>,
    before: SitesBefore,
    /// The compose services of the change.
    changed: Keys,
    /// The definitions of the release.
    released: Vec<(ServiceKey, Value)>,
    /// The changed proxies of the owed sites.
    proxies: Vec<ReleasedProxy>,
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
        if changed.is_empty() || !are_checked(scope.service) {
            return SiteCheck::default();
        }
        let before = record.sites_before.clone().unwrap_or_default();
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
        let is_relabelled = versions.any(|(old, new)| !old.is_labelled_like(new));
        let not_before = if applied.tried.iter().any(|action| action.step == Step::Signal) {
            now + RELOAD_TIME
        } else if is_relabelled {
            now + ROUTE_DELAY.saturating_sub(soak.max(FIRST_VERDICT))
        } else {
            now
        };
        let released = record.services().filter(|_| !open.is_empty());
        let proxies = &before.answered.iter().map(|it| it.proxy.clone()).collect() & changed;
        SiteCheck {
            proxies: proxies.into_iter().filter_map(|key| ReleasedProxy::of(record, key)).collect(),
            released: released.map(|(key, it)| (key, it.definition.clone())).collect(),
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
        sites::listed(asked.map(|it| format!("{} ({})", it.named.site, it.words)))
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
        let front = self.open.iter().flat_map(Watched::front).filter(|key| !key.project.is_empty());
        let proxies = Proxies::find(clients, self.open.iter().map(|it| &it.named), front)?;
        // A request to a stack that has begun its own change could pass for a customer's, and keep
        // its snapshot from being restored.
        let is_busy = |other: &str| {
            other != scope.name() && scope.cx.state.record(other).is_ok_and(|it| is_changing(&it))
        };
        self.open.retain(|it| {
            !proxies.is_at_rest(&it.named) && !it.before().is_some_and(|it| is_busy(&it.service))
        });
        let now = clients.clock.monotonic();
        let mut due = Vec::from_iter(self.open.extract_if(.., |it| it.pace.is_due(now)));
        for watched in due.iter_mut().filter(|it| it.locks.is_none() && !scope.is_rollback()) {
            let Some(before) = watched.before() else { continue };
            let (named, in_git) = (&watched.named, &mut self.in_git);
            watched.locks =
                Some(locks::added(scope, plan, &self.released, in_git, &proxies, named, before)?);
        }
        let (answered_at, no_locks) = (self.before.at, Locks::new());
        let replies = side_by_side(&due, |it| {
            let before = it.before().map(|before| before.answer(answered_at));
            let (site, locks) = (&it.named.site, it.locks.as_ref().unwrap_or(&no_locks));
            let question = Question {
                site,
                before: before.as_ref(),
                otherwise: Precedent::Silent,
                locks,
                timeout,
            };
            question.ask(&proxies.endpoints_for(&it.named, it.before().map(|it| &it.proxy)))
        });
        for (watched, asked) in due.into_iter().zip(replies) {
            let (last_reply, words) = (asked.reply, asked.words());
            let mut watched = Watched { last_reply, words, asked_at: now, ..watched };
            if !self.settles(scope, plan, applied, &mut watched, asked)
                && !self.others(scope, plan, applied, &proxies).exist(&watched)?
            {
                self.open.push(watched);
            }
        }
        Ok(())
    }

    /// Takes note of what a site has said when it was `asked`. Returns true if that ends the wait for it.
    fn settles(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &mut Applied,
        watched: &mut Watched,
        mut asked: Asked<'_>,
    ) -> bool {
        let is_unchecked = asked.mind(&mut watched.pace, watched.asked_at);
        let heard = asked.heard(scope.now());
        let mut parties = joining(scope, plan, &(&behind(plan, watched.front()) & &self.changed));
        parties.extend(watched.logins.iter().map(|login| login.service.clone()));
        let locks = watched.locks.clone().unwrap_or_default();
        let service = watched.before().map_or(scope.name(), |it| &it.service).to_owned();
        let result = SiteResult { heard: heard.clone(), hint: None, parties, locks };
        applied
            .site_results
            .entry(service)
            .or_default()
            .insert(watched.named.site.to_string(), result);
        match (&watched.owed_by, &heard.answer) {
            _ if is_unchecked => applied.site_warnings.push(sites::unchecked(&watched.named.site)),
            (owed_by, Some(answer)) => {
                if let OwedBy::Logins(_, logins) = owed_by {
                    self.working_logins.extend(logins.iter().cloned());
                }
                applied.site_warnings.extend(watched.lost_https(asked.port()));
                applied
                    .site_news
                    .extend(watched.news().into_iter().chain(watched.lost_addresses(answer)));
            }
            (OwedBy::Nobody { wait_until, .. }, None)
                if watched.asked_at >= *wait_until && !heard.is_rate_limited =>
            {
                applied.site_warnings.extend(watched.warning());
            }
            (_, None) => return false,
        }
        true
    }

    /// Prepares the search for other suspects among the containers that the `proxies` have.
    fn others<'a>(
        &'a mut self,
        scope: RunScope<'a>,
        plan: &'a Plan,
        applied: &Applied,
        proxies: &'a Proxies,
    ) -> Suspects<'a> {
        let mut own = &self.changed | &applied.restarted_dependents;
        own.extend(applied.tried.iter().map(Action::key));
        Suspects { scope, plan, proxies, before: &self.before, own, in_git: &mut self.in_git }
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
        // Only now is it worth looking for suspects in the whole host.
        let proxies = Proxies::of_host(scope.cx.clients, self.open.iter().map(|it| &it.named))?;
        let mut silent: Vec<(Keys, String)> = Vec::new();
        let restricting = self.restricting_proxies(scope, plan)?;
        for watched in std::mem::take(&mut self.open) {
            let Some(before) =
                watched.before().filter(|_| !watched.is_spared_by(&self.working_logins))
            else {
                applied.site_warnings.extend(watched.warning());
                continue;
            };
            let mut others = self.others(scope, plan, applied, &proxies);
            let is_restricted =
                restricting.contains(&before.proxy) && Lock::Gate.may_explain(watched.last_reply);
            let hint = match watched.is_locked() || is_restricted {
                true => Some(LOCKED.to_owned()),
                false => others.outdated_address(&watched.named, before, watched.last_reply)?,
            };
            if hint.is_some() || others.exist(&watched)? {
                let of_service = applied.site_results.entry(before.service.clone()).or_default();
                of_service.entry(before.site.clone()).and_modify(|it| it.hint = hint);
                continue;
            }
            let message = watched.failure(before, scope.name(), timeout);
            silent.push((suspects(plan, &watched, &self.changed), message));
            self.open.push(watched);
        }
        self.has_failed = !silent.is_empty();
        let blamed: BTreeSet<&ServiceKey> = silent.iter().flat_map(|(keys, _)| keys).collect();
        let against = |key: &ServiceKey| {
            let own = silent.iter().filter(|(keys, _)| keys.contains(key));
            (key.clone(), join_first(&Vec::from_iter(own.map(|(_, it)| it.clone())), "; "))
        };
        Ok(blamed.into_iter().map(against).collect())
    }

    /// The proxies of the refused sites to whose files the change has added an access restriction.
    fn restricting_proxies(&self, scope: RunScope<'_>, plan: &Plan) -> Result<Keys, Problem> {
        let refused = self.open.iter().filter(|it| Lock::Gate.may_explain(it.last_reply));
        let refusing = Keys::from_iter(refused.filter_map(|it| Some(it.before()?.proxy.clone())));
        let mut restricting = Keys::new();
        for proxy in self.proxies.iter().filter(|it| refusing.contains(&it.key)) {
            if !scope.is_rollback() && proxy.gains_restriction(scope, plan)? {
                restricting.insert(proxy.key.clone());
            }
        }
        Ok(restricting)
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
        && !scope.cx.config.acknowledges(Some(scope.service), &Cause::SiteSilent);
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
            // A site that has answered at some time is asked at the end of the run.
            None if known.answer_of(&named.site).is_some() => continue,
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
) -> Option<(ServiceView<'a>, ServiceView<'a>)> {
    let (_, new) = declared(&plan.target.effective_stacks().list, key)?;
    Some((ServiceView::recorded(record.service(key)?), new))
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
