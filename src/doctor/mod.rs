//! The checks of `renew doctor`. Each has a time limit, and none leaves a change behind.

mod clock;
mod container;
mod external;
mod files;
mod finding;
pub mod jobs;
mod leases;
mod notices;
mod own_stack;
mod peers;
mod push;
mod registries;
mod repository;
mod rivals;
mod runners;
mod self_update;
mod sites;
mod snapshots;
mod stacks;
mod tools;
mod unmounted_data;

pub use finding::{Finding, Host, Severity};
pub use jobs::deploys;
pub use rivals::UPDATERS;
pub use rivals::updaters;
pub use runners::{old_timers, runner_of};
pub use sites::unknown_sites;

use std::cell::RefCell;

use crate::push::sender::fleet::FleetDir;
use renew_clients::connections::Clients;
use renew_core::config::Config;

/// The checks that need no configuration, in order.
const TOOLS: &[fn(&Clients<'_>) -> Vec<Finding>] = &[tools::git, tools::engine, tools::compose];

/// The checks between those of the repository and of the registries, in order.
const CHECKS: &[fn(Host<'_>) -> Vec<Finding>] = &[
    container::check,
    own_stack::check,
    files::state,
    files::disks,
    snapshots::check,
    unmounted_data::check,
    files::env_files,
    notices::check,
    peers::check,
    leases::check,
    push::check,
    self_update::check,
    clock::check,
    runners::check,
    rivals::check,
];

/// Runs all checks, and hands each finding to `report` as soon as it is known. Without a
/// configuration only git, the engine, compose and this user's fleet are checked. Warnings that the
/// configuration acknowledges are left out.
pub fn examine(clients: &Clients<'_>, config: Option<&Config>, report: &mut dyn FnMut(Finding)) {
    let host = config.map(|config| Host { config, clients });
    let tools = TOOLS.iter().flat_map(|check| check(clients));
    let learned = RefCell::new(repository::Learned::default());
    let repository =
        host.iter().flat_map(|host| repository::check(*host, &mut learned.borrow_mut()));
    let others = CHECKS.iter().flat_map(|check| host.map(check).unwrap_or_default());
    let registries =
        host.iter().flat_map(|host| registries::check(host.clients, &learned.borrow()));
    let hide = |it: Finding| learned.borrow().hide(it.service.clone().as_deref(), it);
    let others = repository.chain(others).map(hide).chain(registries);
    let fleet = std::iter::once_with(push::fleet).flatten();
    let findings = tools.chain(others).chain(fleet).take_while(|_| !clients.cancel.is_set());
    findings.filter(|it| config.is_none_or(|config| !is_acknowledged(it, config))).for_each(report);
}

/// Returns true if this is the machine of an operator, and no host: it has a fleet, and either no
/// configuration or one of a push host that has never run here.
pub fn is_operators_machine(config: Option<&Config>) -> bool {
    FleetDir::of_user().has_fleet()
        && config.is_none_or(|config| config.push.listen.is_some() && !config.state_dir.exists())
}

/// Runs the checks for such a machine, which needs git and no docker.
pub fn examine_operator(clients: &Clients<'_>) -> Vec<Finding> {
    [tools::git(clients), push::fleet()].concat()
}

fn is_acknowledged(finding: &Finding, config: &Config) -> bool {
    let (Severity::Warn, Some((cause, _))) = (finding.severity, &finding.remedy) else {
        return false;
    };
    config.acknowledges_key(finding.service.as_deref(), cause.key())
}
