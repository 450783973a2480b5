//! Finds the locks that a change puts before a site. Changes nothing.

use serde_json::Value;

use super::others::OthersInGit;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::sites::named::StackSite;
use crate::sites::proxies::Proxies;
use renew_base::problem::Problem;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::sites::{Lock, Locks};
use renew_core::state::record::sites::AnsweredSite;
use renew_stacks::model::network::gates::{Labels, Way};
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::Stack;

/// The compose services of one version of a service, with their definitions.
type Version<'a> = Vec<(ServiceKey, ServiceView<'a>)>;

/// The locks that the target of a `plan` adds to a site which has answered `before` it. The
/// definitions of the release are `released`.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn added(
    scope: RunScope<'_>,
    plan: &Plan,
    released: &[(ServiceKey, Value)],
    in_git: &mut OthersInGit,
    proxies: &Proxies,
    named: &StackSite,
    before: &AnsweredSite,
) -> Result<Locks, Problem> {
    let old =
        Version::from_iter(released.iter().map(|(key, it)| (key.clone(), ServiceView::of(it))));
    let new = version_of(&plan.target.effective_stacks().list);
    let is_own = |key: &ServiceKey| old.iter().chain(&new).any(|(own, _)| own == key);
    let foreign = proxies.servers_of(named).filter(|it| !is_own(&it.key()));
    let foreign = Vec::from_iter(foreign.map(|it| (it.key(), it.labels.clone())));
    let way = |version: &Version<'_>, outside: &[Labels]| {
        let own = Vec::from_iter(version.iter().map(|(key, it)| (key.clone(), it.labels())));
        // Another compose service may have had the site before.
        let servers = own.iter().filter(|(key, _)| key.project == named.project).chain(&foreign);
        let all = own.iter().chain(&foreign).map(|(_, labels)| labels).chain(outside);
        let proxy = version.iter().filter(|(key, _)| *key == before.proxy);
        let options = Vec::from_iter(proxy.flat_map(|(_, it)| options_of(*it)));
        Way::to(
            &named.site,
            &Vec::from_iter(servers.cloned()),
            &options,
            &Vec::from_iter(all.cloned()),
        )
    };
    let mut outside = Vec::new();
    // Only then is it worth a list of the host, and resolving the other stacks.
    if way(&new, &[]).has_new_undefined(&way(&old, &[])) {
        for (_, stacks) in in_git.all_stacks(scope) {
            outside.extend(version_of(stacks).into_iter().map(|(_, it)| it.labels()));
        }
        let containers = scope.cx.clients.engine()?.running_containers()?.into_iter();
        outside.extend(containers.filter(|it| !is_own(&it.key())).map(|it| it.labels));
    }
    let (new, old, mut options) = (way(&new, &outside), way(&old, &outside), Vec::new());
    for proxy in proxies.containers_of(&before.proxy).filter(|_| new.has_other_entrypoints(&old)) {
        let seen = scope.cx.clients.engine()?.inspect(&proxy.id)?;
        options.extend(seen.into_iter().flat_map(|it| [it.arguments.0, it.env.0].concat()));
    }
    let mut locks = new.locks_since(&old, &options);
    let left = proxies.addresses_of(&before.proxy);
    let mut places = [&before.first].into_iter().chain(&before.further);
    if !left.is_empty() && places.all(|it| it.address.is_some_and(|it| !left.contains(&it))) {
        // The proxy has given up each address at which the site has answered.
        locks.insert(Lock::Gate);
    }
    Ok(locks)
}

fn version_of(stacks: &[Stack]) -> Version<'_> {
    let mut all = Version::new();
    for model in stacks.iter().map(Stack::model) {
        all.extend(model.services().map(|(name, it)| (ServiceKey::new(model.project(), name), it)));
    }
    all
}

/// The arguments of a compose service, and its variables in the form `NAME=value`.
fn options_of(definition: ServiceView<'_>) -> Vec<String> {
    let variables = definition.variables().filter_map(|(name, it)| Some(format!("{name}={}", it?)));
    definition.arguments().map(str::to_owned).chain(variables).collect()
}
