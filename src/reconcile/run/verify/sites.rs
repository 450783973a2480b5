//! The part of the check after a change (`own_url`) that asks the sites. Changes no container.
//!
//! A site that answered before the change is *owed*: it is asked until it answers, or the time is
//! over. Its silence then speaks against the change, unless `excuses` finds another cause. A site
//! whose silence is excused anyway is not waited for. Any other site of a changed stack is asked only
//! so that the notice can say that it does not answer.

mod excuses;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::decide::needs::Keys;
use crate::decide::plan::{ServiceKey, Step};
use crate::decide::sites::{HTTP_PORT, HTTPS_PORT, Reply};
use crate::problem::{Problem, SITE_SILENT};
use crate::reconcile::run::applied::{Applied, SiteResult};
use crate::reconcile::run::behind::behind;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::sites::others::OthersInGit;
use crate::reconcile::run::sites::{self, ROUTE_DELAY};
use crate::reconcile::sites::named::{Source, StackSite};
use crate::reconcile::sites::proxies::{Proxies, last_reply};
use crate::stacks::stack::declared;
use crate::state::Record;
use crate::state::record::sites::{AnsweredSite, SitesBefore};
use crate::state::sites::KnownSites;
use crate::sys::threads::overlap::side_by_side;
use crate::text::list::join_first;
use excuses::Excuses;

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
    /// The monotonic time before which an answer may come from the configuration before a signal,
    /// or by the route of the old labels: a new container often gets the address of the old one.
    due: Duration,
    was_asked: bool,
    /// True once the silence of a site has counted against the change.
    has_failed: bool,
}

struct Watched {
    named: StackSite,
    duty: Duty,
    /// Its last reply.
    reply: Reply,
}

/// The reason for which a site is asked.
enum Duty {
    /// It is owed by a stack that has changed.
    Own(AnsweredSite),
    /// It is owed by the proxy, and its own stack has not changed.
    Proxied(AnsweredSite),
    /// It is owed by nobody, and is waited for until this monotonic time.
    Told(Duration),
}

impl Watched {
    fn before(&self) -> Option<&AnsweredSite> {
        match &self.duty {
            Duty::Own(before) | Duty::Proxied(before) => Some(before),
            Duty::Told(_) => None,
        }
    }

    /// The compose services that take a request for it.
    fn front(&self) -> impl Iterator<Item = ServiceKey> {
        self.named.servers.iter().chain(self.before().map(|it| &it.proxy)).cloned()
    }

    /// The warning for a site that does not answer, and fails nothing.
    fn warning(&self) -> Problem {
        site_silent(format!("{} does not answer ({})", self.named.site, self.reply))
    }

    /// The warning for a site that answered by https before, and answers on this `port` now.
    fn lost_https(&self, port: Option<u16>) -> Option<Problem> {
        let before = self.before().filter(|it| it.port == HTTPS_PORT && port == Some(HTTP_PORT))?;
        Some(site_silent(format!("{} no longer answers by https, only by plain http", before.site)))
    }
}

impl SiteCheck {
    /// Selects the sites to ask after these compose services have `changed`.
    pub fn new(
        scope: RunScope<'_>,
        plan: &Plan,
        (record, applied): (&Record, &Applied),
        changed: &Keys,
    ) -> SiteCheck {
        if changed.is_empty() || scope.service.host_settings.ignores_sites() {
            return SiteCheck::default();
        }
        let before = record.pending.sites.clone().unwrap_or_default();
        let answered = |service: &str, named: &StackSite| {
            let site = named.site.to_string();
            let mut held_to = before.answered.iter().filter(|it| !it.is_passed_on);
            held_to.find(|it| it.service == service && it.site == site).cloned()
        };
        // Healing and a rollback bring nothing new, so they ask only what is owed.
        let deployed = &sites::changed_by(plan, record, &applied.tried) | &resumed(applied);
        let is_told = !scope.is_rollback()
            && !scope.cx.config.acknowledges(Some(scope.service), &SITE_SILENT.cause());
        let target = sites::of_target(scope, plan, record);
        let kept = sites::kept(&target, record);
        // A site with an older debt is asked at the end of the run.
        let known = KnownSites::of(&scope.cx.state, scope.name()).unwrap_or_default();
        let has_debt = |named: &StackSite| known.debts().any(|it| *it.0 == named.site.to_string());
        let now = scope.cx.clients.clock.monotonic();
        let (soak, mut duties) = (scope.service.verify.soak, Vec::new());
        for named in target {
            let has = |keys: &Keys| keys.iter().any(|key| key.project == named.project);
            let duty = match answered(scope.name(), &named) {
                Some(before) if has(changed) => Duty::Own(before),
                Some(before) => Duty::Proxied(before),
                None if !is_told || !has(&deployed) || has_debt(&named) => continue,
                None if kept.iter().any(|old| old.site == named.site) => Duty::Told(now),
                None => Duty::Told(now + (ROUTE_DELAY + FIRST_VERDICT).saturating_sub(soak)),
            };
            duties.push((named, duty));
        }
        if before.answered.iter().any(|it| it.service != scope.name()) {
            for (service, named) in sites::of_others(scope) {
                duties.extend(answered(&service, &named).map(|it| (named, Duty::Proxied(it))));
            }
        }
        let mut servers = duties.iter().flat_map(|(named, _)| &named.servers);
        let is_relabelled =
            servers.any(|key| changed.contains(key) && has_new_labels(plan, record, key));
        let due = if applied.tried.iter().any(|action| action.step == Step::Signal) {
            now + RELOAD_TIME
        } else if is_relabelled {
            now + ROUTE_DELAY.saturating_sub(soak.max(FIRST_VERDICT))
        } else {
            now
        };
        let open = duties.into_iter();
        let open =
            open.map(|(named, duty)| Watched { named, duty, reply: Reply::NoProxy }).collect();
        SiteCheck { open, before, changed: changed.clone(), due, ..SiteCheck::default() }
    }

    /// Returns true if it is too early to ask, at this monotonic time.
    pub fn is_early(&self, now: Duration) -> bool {
        now < self.due && !self.is_done()
    }

    /// Returns true if an owed site has been asked, and has not answered.
    pub fn has_silent_site(&self) -> bool {
        self.was_asked && self.open.iter().any(|it| it.before().is_some())
    }

    /// Names the sites that are still waited for, each with its last reply.
    pub fn describe(&self) -> String {
        let asked = self.open.iter().filter(|_| self.was_asked);
        sites::listed(asked.map(|it| format!("{} ({})", it.named.site, it.reply)))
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
        Ok(self.has_failed.then(|| self.is_done()))
    }

    /// Asks each open site once, and keeps those that are still waited for.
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
        let SiteCheck { open, before, changed, in_git, .. } = self;
        let mut excuses = Excuses { scope, plan, proxies: &proxies, before, changed, in_git };
        // A request to a stack that has begun its own change could pass for a customer's, and keep
        // its snapshot from being restored.
        open.retain(|it| match &it.duty {
            _ if proxies.is_at_rest(&it.named) => false,
            Duty::Proxied(before) => !excuses.is_changing(&before.service),
            Duty::Own(_) | Duty::Told(_) => true,
        });
        let ask = |it: &Watched| proxies.ask(&it.named, it.before().map(|it| &it.proxy), timeout);
        let (asked_at, replies) = (scope.now(), side_by_side(open, ask));
        for (watched, (reply, way)) in std::mem::take(open).into_iter().zip(replies) {
            let watched = Watched { reply, ..watched };
            let result = SiteResult { reply: last_reply(reply, way, asked_at), hint: None };
            let port = result.reply.answered_on;
            let service = watched.before().map_or(scope.name(), |it| &it.service).to_owned();
            let of_service = applied.site_results.entry(service).or_default();
            of_service.insert(watched.named.site.to_string(), result);
            match &watched.duty {
                _ if port.is_some() => applied.site_warnings.extend(watched.lost_https(port)),
                Duty::Told(until) if clients.clock.monotonic() >= *until => {
                    applied.site_warnings.push(watched.warning());
                }
                Duty::Proxied(before) if excuses.is_disturbed(&watched.named, before)? => {}
                Duty::Own(before) if excuses.lacks_a_server(&watched.named, before) => {}
                Duty::Own(before) | Duty::Proxied(before)
                    if excuses.is_proxy_disturbed(&watched.named, before)? => {}
                Duty::Own(_) | Duty::Proxied(_) | Duty::Told(_) => open.push(watched),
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

    /// Ends the wait after `patience`. Returns the compose services against which the silent sites
    /// speak, each with the message.
    pub fn conclude(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &mut Applied,
        patience: Duration,
    ) -> Result<Vec<(ServiceKey, String)>, Problem> {
        let proxies = Proxies::find(scope.cx.clients, self.open.iter().map(|it| &it.named))?;
        let SiteCheck { open, before, changed, in_git, .. } = self;
        let excuses = Excuses { scope, plan, proxies: &proxies, before, changed, in_git };
        let mut silent: Vec<(Keys, String)> = Vec::new();
        for watched in std::mem::take(open) {
            let Some(before) = watched.before() else {
                applied.site_warnings.push(watched.warning());
                continue;
            };
            if let Some(hint) = excuses.outdated_address(&watched.named, before, watched.reply)? {
                let of_service = applied.site_results.entry(before.service.clone()).or_default();
                of_service.entry(before.site.clone()).and_modify(|it| it.hint = Some(hint));
                continue;
            }
            // If the site is meant to go, its owner has to know where git still names it.
            let listed_by = match watched.named.source {
                Source::List if before.service != scope.name() => {
                    format!(", which {} lists in its x-renew,", before.service)
                }
                Source::List | Source::Label => String::new(),
            };
            let message = format!(
                "{}{listed_by} answered before the change (status {}), and still fails {} s after it ({})",
                before.site,
                before.status,
                patience.as_secs(),
                watched.reply
            );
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

fn site_silent(message: String) -> Problem {
    Problem::setup(SITE_SILENT.cause(), message, "`renew doctor` asks it again")
}

/// Returns true if a compose service of the release is to run with other labels.
fn has_new_labels(plan: &Plan, record: &Record, key: &ServiceKey) -> bool {
    let versions = record.service(key).zip(declared(&plan.target.effective_stacks().list, key));
    versions.is_some_and(|(old, (_, new))| old.definition["service"]["labels"] != new["labels"])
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
        "if that is intended, commit `x-renew: {verify: {sites: false}}` to this stack"
    } else {
        "if that is intended, set verify.sites to false for this service in renew.json"
    };
    format!("{}; {way_out}", join_first(messages, "; "))
}
