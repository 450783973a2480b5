//! The logins of this host's sites, as a run sees them. Changes nothing.
//!
//! A login belongs to the proxy: its change takes a turn, excuses an app, and is held to the sites that it
//! guards. But a login may also shut one site out on purpose, so it goes back only if none of them
//! answers (`verify::sites`).

use std::collections::BTreeSet;

use super::others::{self, OthersInGit};
use crate::run::behind::behind;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::sites::logins::{Candidate, Logins, defines_login};
use crate::sites::named::StackSite;
use renew_core::config::Service;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::Record;
use renew_core::state::record::sites::Login;
use renew_stacks::model::network::traefik;
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::{Stack, declared};

/// The logins among the releases of all services.
pub fn released(scope: RunScope<'_>, own_record: &Record) -> Logins {
    // Most hosts have no login, and a search of the records is much cheaper than to parse them.
    let state = &scope.cx.state;
    if !own_record.services().any(|(_, it)| defines_login(ServiceView::recorded(it)))
        && !others::all(scope)
            .any(|other| state.record_mentions(other.name.as_str(), "forwardauth"))
    {
        return Logins::default();
    }
    let read = |other: &Service| state.record(other.name.as_str()).ok();
    let records = Vec::from_iter(others::all(scope).filter_map(|it| Some((it, read(it)?))));
    let mut candidates = Vec::new();
    for (service, record) in
        records.iter().map(|(a, b)| (*a, b)).chain([(scope.service, own_record)])
    {
        let members = record.services().filter(|(_, it)| it.replicas > 0);
        candidates
            .extend(members.map(|(key, it)| candidate(service, key, ServiceView::recorded(it))));
    }
    Logins::among(&candidates)
}

/// Selects the `logins` that are among the `changed` compose services, or need one that is.
pub fn touched(plan: &Plan, mut logins: Keys, changed: &Keys) -> Keys {
    logins.retain(|login| !behind(plan, [login.clone()]).is_disjoint(changed));
    logins
}

/// Returns true if one of the `touched` compose services is a login of a site.
pub fn guards(logins: &Logins, touched: &Keys, named: &StackSite) -> bool {
    !touched.is_empty() && logins.of(named).into_keys().any(|key| touched.contains(key))
}

/// The logins that the target commit has for a site, if the change gives it a further middleware. The
/// same commit may bring that login, which is then in no release yet.
pub fn arriving(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    in_git: &mut OthersInGit,
    named: &StackSite,
) -> Vec<Login> {
    let own = &plan.target.effective_stacks().list;
    let has_more = |key: &ServiceKey| {
        let old = record.service(key).map(|it| used_by(key, ServiceView::recorded(it)));
        let new = declared(own, key).map(|(_, it)| used_by(key, it));
        !new.unwrap_or_default().is_subset(&old.unwrap_or_default())
    };
    if !named.servers.iter().any(has_more) {
        return Vec::new();
    }
    let mut candidates = Vec::new();
    for (service, stacks) in in_git.all_stacks(scope).into_iter().chain([(scope.service, &own[..])])
    {
        for model in stacks.iter().map(Stack::model) {
            let key = |name| ServiceKey::new(model.project(), name);
            candidates.extend(model.services().map(|(name, it)| candidate(service, key(name), it)));
        }
    }
    let login = |(key, service): (&ServiceKey, &str)| Login {
        service: service.to_owned(),
        key: key.clone(),
        containers: BTreeSet::new(),
    };
    Logins::among(&candidates).of(named).into_iter().map(login).collect()
}

fn used_by(key: &ServiceKey, definition: ServiceView<'_>) -> BTreeSet<String> {
    traefik::routers(key, &definition.labels()).values().flat_map(traefik::middlewares_of).collect()
}

fn candidate<'a>(
    service: &'a Service,
    key: ServiceKey,
    definition: ServiceView<'a>,
) -> Candidate<'a> {
    let is_contained = service.contained.is_some();
    Candidate { service: service.name.as_str(), key, definition, is_contained }
}
