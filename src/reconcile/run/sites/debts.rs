//! Notes at the end of a change which sites still owe an answer. Changes no container.
//!
//! A site that answered before a change may go without a verdict in many ways: its proxy changes too,
//! its stack is stopped, or the change fails and stays. None of them needs a rule here. Whichever site
//! was not heard afterwards has a *debt*, which the service that names it follows up
//! (`finish::lost_sites`). The debt is stored before the record drops the answers from before the
//! change, so a kill loses neither.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};

use super::others::{self, OthersInGit};
use super::{logins, may_be_proxy};
use crate::decide::needs::Keys;
use crate::decide::plan::Action;
use crate::decide::sites::{Reply, Site};
use crate::problem::Problem;
use crate::reconcile::context::Context;
use crate::reconcile::run::applied::{Applied, SiteResult};
use crate::reconcile::run::behind::behind;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::state::Record;
use crate::state::record::sites::AnsweredSite;
use crate::state::sites::{Debt, DebtStage, KnownSite, KnownSites, LastReply};

/// Stores the replies that a run has got, and the debts that its change leaves.
///
/// # Errors
/// Fails if a file of sites cannot be written.
pub fn note(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
) -> Result<(), Problem> {
    // A signal or a removal has no attempt, so after a kill only these answers tell of it.
    let was_cut_off = applied.inherits_sites && record.attempts.is_empty();
    if !applied.has_worked() && !was_cut_off {
        return Ok(());
    }
    let (name, since) = (scope.name(), applied.verified_at);
    // The next run judges an open change by the same answers.
    let before = record.pending.sites.as_ref().filter(|_| applied.open.is_empty());
    let mut owed: BTreeMap<&str, Vec<(&AnsweredSite, Debt)>> = BTreeMap::new();
    for (answered, at) in before.iter().flat_map(|all| all.answered.iter().map(|it| (it, all.at))) {
        let result =
            applied.site_results.get(&answered.service).and_then(|it| it.get(&answered.site));
        if result.is_none_or(|it| it.reply.answered_on.is_none()) {
            let debt = debt_of(scope, answered, at, since, result);
            owed.entry(&answered.service).or_default().push((answered, debt));
        }
    }
    let mut services = BTreeSet::from_iter(applied.site_results.keys().map(String::as_str));
    services.extend(owed.keys().chain([&name]));
    // Work on a proxy or a login may mend the site of any service, so all of them get their time anew.
    let is_of_proxy = has_touched_proxy(scope, plan, record, applied);
    if is_of_proxy {
        services.extend(others::all(scope).map(|other| other.name.as_str()));
    }
    for service in services {
        KnownSites::update(&scope.cx.state, service, |known| {
            for (answered, debt) in owed.get(service).into_iter().flatten() {
                incur(known.sites.entry(answered.site.clone()).or_default(), answered, debt);
            }
            let debts = known.sites.values_mut().filter_map(|site| site.debt.as_mut());
            for debt in debts.filter(|_| service == name || is_of_proxy) {
                debt.since = debt.since.max(since);
                debt.parties.extend((service != name).then(|| name.to_owned()));
            }
            for (site, result) in applied.site_results.get(service).into_iter().flatten() {
                known.sites.entry(site.clone()).or_default().hear(&result.reply);
            }
        })?;
    }
    Ok(())
}

/// Passes the debt of a `site` that git has taken from this service on to the one that has it now, as
/// when a stack has moved to another folder. The site gets its time anew there.
///
/// # Errors
/// Fails if a file of sites cannot be written.
pub fn pass_on(scope: RunScope<'_>, site: &str, debt: &Debt) -> Result<(), Problem> {
    let heir = Site::parse(site).ok().and_then(|site| OthersInGit::default().heir_of(scope, &site));
    let Some(heir) = heir else { return Ok(()) };
    let mut debt = Debt { since: scope.now(), stage: DebtStage::Open, ..debt.clone() };
    debt.parties.insert(scope.name().to_owned());
    debt.parties.remove(heir);
    let stored = KnownSites::update(&scope.cx.state, heir, |known| {
        known.sites.entry(site.to_owned()).or_default().debt.get_or_insert_with(|| debt.clone());
    });
    stored.map(drop)
}

/// Gives a run to each service whose site owes an answer, and has waited for the run of `name`. That
/// run has to be over, or they would find it still at work.
pub fn wake_debtors(cx: &Context<'_>, name: &str) {
    let is_waiting = |other: &&str| {
        let known = KnownSites::of(&cx.state, other).unwrap_or_default();
        known.debts().any(|(.., debt)| debt.parties.contains(name))
    };
    for other in cx.config.here().map(|other| other.name.as_str()).filter(is_waiting) {
        if !cx.clients.ask_daemon_for_run(other) {
            cx.queue.run_last(other);
        }
    }
}

/// The debt of a site that has `answered` at the time `answered_at`.
fn debt_of(
    scope: RunScope<'_>,
    answered: &AnsweredSite,
    answered_at: DateTime<Utc>,
    since: DateTime<Utc>,
    result: Option<&SiteResult>,
) -> Debt {
    let of_proxy = others::owner_of(scope, &answered.proxy).map(|(other, _)| other.name.as_str());
    let logins = answered.logins.iter().chain(result.iter().flat_map(|it| &it.logins));
    let parties = of_proxy.into_iter().chain(logins.map(|it| it.service.as_str()));
    let parties = parties.chain([scope.name()]).filter(|it| *it != answered.service);
    Debt {
        answered_at,
        status: answered.status,
        port: Some(answered.port),
        proxy: answered.proxy.clone(),
        address: answered.address,
        since,
        parties: parties.map(str::to_owned).collect(),
        hint: result.and_then(|it| it.hint.clone()),
        stage: DebtStage::Open,
    }
}

/// Enters a `new` debt. If the site has one already, that goes on, unless the site has answered since.
fn incur(site: &mut KnownSite, answered: &AnsweredSite, new: &Debt) {
    let words = Reply::stored(new.status).to_string();
    site.hear(&LastReply { at: new.answered_at, words, answered_on: Some(answered.port) });
    let debt = site.debt.get_or_insert_with(|| new.clone());
    debt.since = debt.since.max(new.since);
    debt.answered_at = debt.answered_at.min(new.answered_at);
    debt.parties.extend(new.parties.iter().cloned());
    debt.hint = new.hint.clone().or(debt.hint.take());
}

/// Returns true if the run has acted on what may be a proxy or a login, or on a part of one, or has
/// judged one.
fn has_touched_proxy(scope: RunScope<'_>, plan: &Plan, record: &Record, applied: &Applied) -> bool {
    let proxies = plan.observation.containers.iter().filter(|it| may_be_proxy(it));
    let mut front = Keys::from_iter(proxies.map(|it| it.key()));
    front.extend(logins::released(scope, record).within(scope.name()));
    let touched = applied.tried.iter().chain(&applied.resumed).map(Action::key).collect();
    !front.is_empty() && !behind(plan, front).is_disjoint(&touched)
}
