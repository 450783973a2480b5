//! Notes at the end of a change which sites it has touched. Changes no container.
//!
//! A change touches the sites of its own service, and those of others whose proxy, login or database
//! it has. Whether it has stayed, failed or gone back does not matter. Each of them that has ever
//! answered has to do so again, which the service that names it follows up (`finish::lost_sites`). The
//! touch is stored before the record drops the answers from before the change, so a kill loses neither.

use std::collections::BTreeSet;

use super::others::{self, OthersInGit};
use super::{changed_by, logins, may_be_proxy, of_target};
use crate::context::Context;
use crate::run::applied::Applied;
use crate::run::behind::{behind, host_names};
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, ServiceKey};
use renew_core::decide::sites::Site;
use renew_core::state::Record;
use renew_core::state::sites::{KnownSite, KnownSites, Touch};

/// Stores the replies that a run has got, and touches the sites that its change bears on.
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
    // The next run judges an open change by the same answers.
    let is_over = applied.open.is_empty();
    let before = record.sites_before.as_ref().filter(|_| is_over);
    let changed = if is_over { changed_in(scope, plan, record, applied) } else { Keys::new() };
    let (name, is_at_front) = (scope.name(), has_worked_at_front(scope, plan, record, applied));
    let own = if changed.is_empty() { Vec::new() } else { of_target(scope, plan, record) };
    let own = BTreeSet::from_iter(own.iter().map(|named| named.site.to_string()));
    let is_changed_proxy = |key: &ServiceKey| {
        changed.iter().any(|it| it.project == key.project)
            && !behind(plan, [key.clone()]).is_disjoint(&changed)
    };
    for service in others::all(scope).map(|other| other.name.as_str()).chain([name]) {
        let held = before.iter().flat_map(|all| all.answered.iter().map(|it| (it, all.at)));
        let held = Vec::from_iter(held.filter(|(it, _)| it.service == service));
        let results = applied.site_results.get(service);
        let stored = KnownSites::of(&scope.cx.state, service);
        if held.is_empty() && results.is_none() && !stored.is_ok_and(|it| !it.sites.is_empty()) {
            continue;
        }
        let is_client = service != name && names_any(scope, plan, service, &changed);
        KnownSites::update(&scope.cx.state, service, |known| {
            for (answered, at) in &held {
                let entry = known.sites.entry(answered.site.clone()).or_default();
                entry.hear(&answered.answer(*at).into());
            }
            for (site, entry) in &mut known.sites {
                let proxy = entry.answer.as_ref().and_then(|it| it.proxy.as_ref());
                // Any work at a proxy, a login or a party may mend a site, which so gets its time anew.
                let may_mend =
                    |it: &Touch| service == name || is_at_front || it.parties.contains(name);
                if is_client
                    || service == name && own.contains(site)
                    || held.iter().any(|(it, _)| it.site == *site)
                    || proxy.is_some_and(is_changed_proxy)
                    || entry.touch.as_ref().is_some_and(may_mend)
                {
                    entry.touch(&touch_of(scope, applied, service, site, entry));
                }
            }
            for (site, result) in results.into_iter().flatten() {
                known.sites.entry(site.clone()).or_default().hear(&result.heard);
            }
        })?;
    }
    Ok(())
}

/// Passes the memory of a `site` that git has taken from this service on to the one that has it now, as
/// when a stack has moved to another folder. The site has to answer there.
///
/// # Errors
/// Fails if a file of sites cannot be written.
pub fn pass_on(
    scope: RunScope<'_>,
    in_git: &mut OthersInGit,
    site: &str,
    old: &KnownSite,
) -> Result<(), Problem> {
    let heir = Site::parse(site).ok().and_then(|site| in_git.heir_of(scope, &site));
    let Some(heir) = heir else { return Ok(()) };
    let mut touch = Touch { at: scope.now(), ..old.touch.clone().unwrap_or_default() };
    touch.parties.insert(scope.name().to_owned());
    touch.parties.remove(heir);
    let stored = KnownSites::update(&scope.cx.state, heir, |known| {
        let entry = known.sites.entry(site.to_owned()).or_default();
        entry.answer = entry.answer.take().or_else(|| old.answer.clone());
        entry.touch(&touch);
    });
    stored.map(drop)
}

/// Gives a run to each service whose site has waited for the run of `name`. That run has to be over,
/// or they would find it still at work.
pub fn wake_waiting(cx: &Context<'_>, name: &str) {
    let is_waiting = |other: &&str| {
        let known = KnownSites::of(&cx.state, other).unwrap_or_default();
        known.touched().any(|(.., touch)| touch.parties.contains(name))
    };
    for other in cx.config.here().map(|other| other.name.as_str()).filter(is_waiting) {
        if !cx.clients.ask_daemon_for_run(other) {
            cx.queue.run_last(other);
        }
    }
}

/// The touch of this run on a `site` of a `service`.
fn touch_of(
    scope: RunScope<'_>,
    applied: &Applied,
    service: &str,
    site: &str,
    entry: &KnownSite,
) -> Touch {
    let mut touch = Touch { at: applied.verified_at, ..Touch::default() };
    if let Some(result) = applied.site_results.get(service).and_then(|all| all.get(site)) {
        (touch.parties, touch.locks) = (result.parties.clone(), result.locks.clone());
        touch.hint.clone_from(&result.hint);
    }
    let ownership = scope.cx.worktree.ownership();
    let proxy = entry.answer.as_ref().and_then(|it| it.proxy.as_ref());
    touch.parties.extend(proxy.into_iter().flat_map(|it| ownership.recorded_owners(it)).cloned());
    touch.parties.insert(scope.name().to_owned());
    touch.parties.remove(service);
    touch
}

/// The compose services whose change a run has made, judged or taken back. Healing is no change.
fn changed_in(scope: RunScope<'_>, plan: &Plan, record: &Record, applied: &Applied) -> Keys {
    let undone = applied.tried.iter().filter(|it| scope.is_rollback() || plan.undoes(it));
    let others = undone.chain(&applied.resumed).chain(&applied.by_hand).map(Action::key);
    &changed_by(plan, record, &applied.tried) | &others.collect()
}

/// Returns true if an `other` service names one of the `changed` compose services as a host, as an app
/// does a shared database.
fn names_any(scope: RunScope<'_>, plan: &Plan, other: &str, changed: &Keys) -> bool {
    let state = &scope.cx.state;
    let mut containers = changed.iter().flat_map(|key| plan.observation.containers_of(key));
    containers.any(|container| {
        let hosts = host_names(&plan.target.stacks, container);
        // A search of the record is much cheaper than to parse it.
        hosts.iter().any(|host| state.record_mentions(other, host))
            && state.record(other).is_ok_and(|record| others::names_outside(&record, hosts))
    })
}

/// Returns true if the run has acted on what may be a proxy or a login, or on a part of one, or has
/// judged one.
fn has_worked_at_front(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
) -> bool {
    let proxies = plan.observation.containers.iter().filter(|it| may_be_proxy(it));
    let mut front = Keys::from_iter(proxies.map(|it| it.key()));
    front.extend(logins::released(scope, record).within(scope.name()));
    let acted_on =
        BTreeSet::from_iter(applied.tried.iter().chain(&applied.resumed).map(Action::key));
    !front.is_empty() && !behind(plan, front).is_disjoint(&acted_on)
}
