//! Chooses the sites to which `verify.sites` holds a change, and asks them right before it. Changes
//! no container. `verify::sites` asks them again afterwards.
//!
//! A change of `shop` is held to the sites of its own stack. A change of the proxy is also held to
//! those of every other stack that has the setting, unless that is `contained`: a stack that is not
//! trusted must not be able to block the proxy. A change of a login is held in the same way to the
//! sites that it guards (`logins`).
//!
//! Only a site that answers now can fail the change. The answers go into the record, which is stored
//! before a file moves or a container stops, since nobody can ask the old version after a kill of
//! renew. Any other site that the change bears on only has to answer again (`touches`).

pub mod locks;
pub mod logins;
pub mod others;
pub mod overtaking;
pub mod proxy_files;
pub mod touches;

use std::collections::BTreeSet;
use std::time::Duration;

use super::behind::behind;
use super::comparison::Comparison;
use super::plan::Plan;
use super::scope::{LockedRecord, RunScope};
use crate::report::ServiceReport;
use crate::sites::are_checked;
use crate::sites::asking::ask_known;
use crate::sites::changes::is_changing;
use crate::sites::logins::Logins;
use crate::sites::named::{self, Source, StackSite};
use crate::sites::proxies::{Proxies, ProxyEndpoint, is_on_host};
use crate::sites::routers;
use renew_base::problem::{Cause, Problem};
use renew_base::secrets::hide;
use renew_base::sys::threads::overlap::side_by_side;
use renew_base::text::list::join_first;
use renew_clients::docker::engine::Container;
use renew_core::config::stack_settings::listed_sites;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, ServiceKey, Step};
use renew_core::decide::sites::{HTTP_PORT, HTTPS_PORT, Reply, Site};
use renew_core::state::Record;
use renew_core::state::record::sites::{AnsweredSite, ContainerAddress, Login, SitesBefore};
use renew_core::state::sites::KnownSites;
use renew_stacks::model::network::traefik;
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::{Stack, declared};

/// The time for which Traefik may put off a change of its routes.
pub const ROUTE_DELAY: Duration = Duration::from_secs(2);

/// A site with the name of its service.
pub type ServiceSite = (String, StackSite);

/// Returns false if the run can be held to no site, whatever it changes. That needs no question.
pub fn may_apply(scope: RunScope<'_>, plan: &Plan) -> bool {
    plan.actions.iter().any(|action| action.step != Step::Nothing)
        && (are_checked(scope.service)
            || plan.observation.containers.iter().any(may_be_proxy)
            || !logins::released(scope, &plan.observation.record).within(scope.name()).is_empty())
}

/// Asks the sites before `actions` begin, and stores those that answer.
pub fn ask_before(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut LockedRecord<'_>,
    actions: &[Action],
) -> Result<(), Problem> {
    // Stored answers belong to a change that has begun, and it is judged by them. Only a change
    // that has failed and was left in place is over although its answers are still there.
    let is_over = !record.attempts.is_empty() && !is_changing(record);
    let goes_back = scope.is_rollback()
        || !record.data.removed.is_empty()
        || actions.iter().any(|action| plan.undoes(action));
    let changed = changed_by(plan, record, actions);
    if goes_back || changed.is_empty() || record.sites_before.is_some() && !is_over {
        return Ok(());
    }
    record.sites_before = None;
    let mut answered = Vec::new();
    let at = scope.now();
    let logins = logins::released(scope, record);
    if let Some((proxies, sites)) = held_to(scope, plan, record, &logins, &changed)? {
        answered = ask(scope, &proxies, &logins, &sites);
    }
    let addresses = plan.observation.containers.iter().flat_map(addresses_of).collect();
    record.sites_before = (!answered.is_empty()).then_some(SitesBefore {
        at,
        answered,
        addresses,
        ..SitesBefore::default()
    });
    // If the disk is full, the attempt cannot be stored either, and that stops the change.
    if record.sites_before.is_some()
        && let Err(problem) = record.store()
    {
        log::warn!("{}: {problem}", scope.name());
    }
    Ok(())
}

/// Asks those of the `sites` that are not at rest, and returns those that answer.
fn ask(
    scope: RunScope<'_>,
    proxies: &Proxies,
    logins: &Logins,
    sites: &[ServiceSite],
) -> Vec<AnsweredSite> {
    let (state, timeout, at) = (&scope.cx.state, scope.service.health.timeout, scope.now());
    let awake = sites.iter().filter(|(_, named)| !proxies.is_at_rest(named));
    let awake = Vec::from_iter(awake.map(|(service, named)| {
        let mut known = KnownSites::of(state, service).unwrap_or_default();
        (service, named, known.sites.remove(&named.site.to_string()))
    }));
    let replies = side_by_side(&awake, |(_, named, known)| {
        ask_known(proxies, named, known.as_ref(), timeout)
    });
    let (mut answered, mut silent) = (Vec::new(), Vec::new());
    for ((service, named, _), mut asked) in awake.into_iter().zip(replies) {
        // A rate limit shows a route, and the change may well break that.
        if let Reply::Status(status) = asked.reply
            && asked.reply.is_rate_limited()
        {
            asked.status = Some(status);
        }
        let heard = asked.heard(at);
        let (Some(answer), Some(ProxyEndpoint { proxy, .. })) = (&heard.answer, asked.endpoint)
        else {
            silent.extend((service == scope.name()).then(|| (named.site.to_string(), heard)));
            continue;
        };
        let login = |(key, service): (&ServiceKey, &str)| Login {
            service: service.to_owned(),
            key: key.clone(),
            containers: working(proxies.containers_of(key)),
        };
        answered.push(AnsweredSite {
            service: service.clone(),
            site: named.site.to_string(),
            first: answer.first,
            further: answer.further.clone(),
            proxy: proxy.key(),
            proxy_container: proxy.id.0.clone(),
            containers: working(proxies.containers.iter().filter(|it| it.project == named.project)),
            is_passed_on: false,
            logins: logins.of(named).into_iter().map(login).collect(),
        });
    }
    // The notice of the change tells if one of these answers afterwards.
    let noted = KnownSites::update(state, scope.name(), |known| {
        silent.iter().for_each(|(site, it)| known.sites.entry(site.clone()).or_default().hear(it));
    });
    if let Err(problem) = noted {
        log::warn!("{}: {problem}", scope.name());
    }
    answered
}

/// The ids of those `containers` that work.
fn working<'c>(containers: impl Iterator<Item = &'c Container>) -> BTreeSet<String> {
    containers.filter(|it| it.is_working()).map(|it| it.id.0.clone()).collect()
}

/// Returns true after `renew rollback`. An earlier release may well lack a site, and a person has
/// asked for it all the same.
pub fn is_ordered(record: &Record) -> bool {
    record.order.is_some() || record.hold.is_some()
}

/// Returns the note of `renew plan` that names the sites. Asks none of them.
pub fn foresee(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
) -> Result<Option<String>, Problem> {
    let changed = changed_by(plan, record, &plan.actions);
    if changed.is_empty() {
        return Ok(None);
    }
    let held = held_to(scope, plan, record, &logins::released(scope, record), &changed)?;
    let sites = held.map(|(_, sites)| sites).unwrap_or_default();
    let names: BTreeSet<String> = sites.iter().map(|(_, named)| named.site.to_string()).collect();
    let names = Vec::from_iter(names).join(", ");
    let note = format!("these sites must answer after the change, if they do before it: {names}");
    Ok((!sites.is_empty() && !scope.service.has_left_git()).then_some(note))
}

/// Warns of the routers that `actions` bring, and that another stack has too. This needs no setting.
pub fn warn_of_routers(
    scope: RunScope<'_>,
    plan: &Plan,
    actions: &[Action],
    report: &mut ServiceReport,
) {
    if scope.cx.config.acknowledges(Some(scope.service), &Cause::RouterTaken) {
        return;
    }
    let is_made = |key: &ServiceKey| actions.iter().any(|it| it.belongs_to(key) && it.makes());
    match routers::clashes(scope.cx.clients, &plan.target.effective_stacks().list, is_made) {
        Ok(clashes) => clashes.into_iter().for_each(|warning| report.warn(warning)),
        Err(problem) => log::warn!("{}: cannot compare the routers: {problem}", scope.name()),
    }
}

/// The sites of the version that is to run. There are none without the setting.
///
/// A label with a typo names no site, but its author has not meant to remove one. So that compose
/// service keeps the sites that it has in the release of the `record`.
pub fn of_target(scope: RunScope<'_>, plan: &Plan, record: &Record) -> Vec<StackSite> {
    if !are_checked(scope.service) {
        return Vec::new();
    }
    let stacks = &plan.target.effective_stacks().list;
    let named = named::of_stacks(stacks, &record.settings.latest);
    // A typo that the release has too does not keep its neighbours from being removed.
    let has_new_typo = |key: &ServiceKey| {
        let old = record.service(key).map(|it| ServiceView::recorded(it).labels());
        let new = declared(stacks, key).map(|(_, it)| it.labels());
        !traefik::typos(&new.unwrap_or_default())
            .is_subset(&traefik::typos(&old.unwrap_or_default()))
    };
    let mut garbled = named::of_release(record);
    garbled.retain(|old| named.iter().all(|it| it.site != old.site));
    garbled.retain(|old| old.servers.iter().any(has_new_typo));
    [named, garbled].concat()
}

/// Returns true if one of these compose services has a typo in a label for Traefik.
pub fn has_typo(stacks: &[Stack], keys: &Keys) -> bool {
    let mut definitions = keys.iter().filter_map(|key| declared(stacks, key));
    definitions.any(|(_, it)| !traefik::typos(&it.labels()).is_empty())
}

/// The sites of the release that the target still names. Any other site of the target is new, and
/// an answer for it can only come from a page that the proxy has for any name.
pub fn kept(target: &[StackSite], record: &Record) -> Vec<StackSite> {
    let listed_before = Vec::from_iter(record.settings.released.iter().filter_map(listed_sites));
    // The first list of a stack describes what there is already. A later entry is new.
    let is_new = |named: &StackSite| {
        named.source == Source::List
            && !listed_before.is_empty()
            && !listed_before.iter().any(|list| list.contains(&named.site))
    };
    let mut sites = named::of_release(record);
    sites.retain(|old| !is_new(old) && target.iter().any(|new| new.site == old.site));
    sites
}

/// The deployed sites of the other services that have the setting, and are not changing themselves.
pub fn of_others(scope: RunScope<'_>) -> Vec<ServiceSite> {
    of_others_where(scope, |record| !is_changing(record))
}

/// Like [`of_others`], for the services whose record `counts`.
pub fn of_others_where(scope: RunScope<'_>, counts: impl Fn(&Record) -> bool) -> Vec<ServiceSite> {
    let mut sites = Vec::new();
    for other in others::all(scope).filter(|it| it.contained.is_none() && !it.has_left_git()) {
        let name = other.name.as_str();
        let Some(record) = scope.cx.state.record(name).ok().filter(&counts) else { continue };
        if are_checked(&other.with_settings(&record.settings.latest)) {
            sites.extend(named::of_release(&record).into_iter().map(|it| (name.to_owned(), it)));
        }
    }
    sites
}

/// The warning for a site that has said 429 twice.
pub fn unchecked(site: &Site) -> Problem {
    let message = format!("{site} is unchecked: its rate limit refuses renew (status 429)");
    Problem::setup(Cause::SiteUnchecked, message, "list a path without that limit under `sites`")
}

/// Joins the first few `sites` for the progress of a run, and hides secrets in them.
pub fn listed(sites: impl Iterator<Item = String>) -> String {
    hide(&join_first(&Vec::from_iter(sites), ", "))
}

/// The compose services that `actions` change or add. Healing is no change.
pub fn changed_by(plan: &Plan, record: &Record, actions: &[Action]) -> Keys {
    let comparison = Comparison::new(plan, record);
    let is_change = |action: &&Action| {
        action.step != Step::Nothing && comparison.is_change(action)
            || action.makes() && record.service(&action.key()).is_none()
    };
    actions.iter().filter(is_change).map(Action::key).collect()
}

/// Finds the sites to which a change of these compose services is held, and the proxies for them.
/// Returns `None`, without a question to the engine, if there can be none.
fn held_to(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    logins: &Logins,
    changed: &Keys,
) -> Result<Option<(Proxies, Vec<ServiceSite>)>, Problem> {
    if !are_checked(scope.service) || is_ordered(record) {
        return Ok(None);
    }
    // The project of a site may have another name in the target.
    let target = of_target(scope, plan, record);
    let is_changed = |old: &StackSite| {
        let mut both = target.iter().filter(|new| new.site == old.site).chain([old]);
        both.any(|named| changed.iter().any(|key| key.project == named.project))
    };
    let own = kept(&target, record);
    let mut sites = Vec::from_iter(own.into_iter().map(|it| (scope.name().to_owned(), it)));
    let changed_proxies = changed_proxies(plan, changed);
    let changed_logins = logins::touched(plan, logins.within(scope.name()), changed);
    if changed_proxies.is_empty() && changed_logins.is_empty() {
        sites.retain(|(_, named)| is_changed(named));
    } else {
        sites.extend(of_others(scope));
    }
    if sites.is_empty() {
        return Ok(None);
    }
    let of_logins = sites.iter().flat_map(|(_, named)| logins.of(named).into_keys().cloned());
    let proxies = Proxies::find(scope.cx.clients, sites.iter().map(|(_, named)| named), of_logins)?;
    sites.retain(|(service, named)| {
        let endpoints = proxies.endpoints_for(named, None);
        let is_concerned = service == scope.name() && is_changed(named)
            || endpoints.iter().any(|endpoint| changed_proxies.contains(&endpoint.proxy.key()))
            || logins::guards(logins, &changed_logins, named);
        is_concerned && !endpoints.is_empty() && !proxies.is_at_rest(named)
    });
    Ok(Some((proxies, sites)))
}

/// The compose services that may be a proxy, and that change or need something that does, such as a
/// filter for the engine's socket.
pub fn changed_proxies(plan: &Plan, changed: &Keys) -> Keys {
    let proxies =
        plan.observation.containers.iter().filter(|it| may_be_proxy(it)).map(Container::key);
    proxies.filter(|proxy| !behind(plan, [proxy.clone()]).is_disjoint(changed)).collect()
}

/// Returns true if a container has port 80 or 443 of the host, or may have.
pub fn may_be_proxy(container: &Container) -> bool {
    is_on_host(container)
        || container.ports.iter().any(|it| [HTTPS_PORT, HTTP_PORT].contains(&it.number))
}

fn addresses_of(container: &Container) -> impl Iterator<Item = ContainerAddress> {
    container.networks.iter().flat_map(move |network| {
        network.addresses.iter().map(move |address| ContainerAddress {
            key: container.key(),
            network: network.name.clone(),
            address: *address,
        })
    })
}
