//! Lists what renew's own container cannot see of the host, and what that costs.

use std::collections::BTreeMap;
use std::path::Path;

use super::finding::{Finding, Host};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::container::{self, Access, Grant, Lifetime, Namespace, OwnContainer};
use renew_clients::docker::own_container::{
    is_mountable, require_grant, require_namespace, require_sight,
};
use renew_reconcile::StackFacts;

/// Checks the namespaces, the rights, the command for the host and the engine's volumes. Says nothing on a host.
pub(super) fn check(host: Host<'_>) -> Vec<Finding> {
    let Some(own) = container::own() else { return Vec::new() };
    let mut problems = Vec::from_iter(
        Namespace::ALL.into_iter().filter_map(|it| require_namespace(it, cost_of(it)).err()),
    );
    problems
        .extend(Grant::ALL.into_iter().filter_map(|it| require_grant(it, cost_without(it)).err()));
    if own.runs_daemon && own.compose.is_some() && own.script().is_none() {
        problems.push(Problem::setup(
            Cause::CommandMissing,
            "the host has no command for renew, and a plain `docker exec` passes no input",
            "`renew init --command` writes one",
        ));
    }
    if let Some(info) = host.clients.info()
        && let Err(problem) =
            require_sight(&Path::new(&info.root_dir).join("volumes/*/_data"), Access::Write)
    {
        let message = format!(
            "{}, so a change that needs the snapshot of a volume is refused",
            problem.message
        );
        problems.push(problem.with_message(message));
    }
    Finding::warnings(
        "container",
        problems,
        &format!("{} shares the host's network, processes, name and volumes", own.name),
    )
}

fn cost_of(namespace: Namespace) -> &'static str {
    match namespace {
        Namespace::Network => {
            "no site is asked, changes with health.local_url or verify.sites are refused, and a port that a program of the host has is noticed only at the start"
        }
        Namespace::Pid => {
            "no port is checked, changes with verify.ports or a signal are refused, and renew sees neither compose run by hand nor a disk that is mounted later"
        }
        Namespace::Uts => "`hosts`, leases and notices may go by another name",
    }
}

fn cost_without(grant: Grant) -> &'static str {
    match grant {
        Grant::Ptrace => {
            "verify.ports may not see a port in a shared network, a slow migration may look idle, and a stale lock of git stays while any program named git runs"
        }
        Grant::Unconfined => {
            "a signal to a privileged container ends its restart policy, and renew does not see where compose or git runs on the host"
        }
    }
}

/// Warns of the host paths of a stack that renew cannot see, once for each mount that would show them.
pub(super) fn unseen(stack: &StackFacts) -> Vec<Finding> {
    let (mut by_mount, mut of_system) = (BTreeMap::<String, Vec<String>>::new(), Vec::new());
    for path in &stack.host_paths {
        let Err(problem) =
            require_sight(path, Access::Read).or_else(|_| require_sight(path, Access::Write))
        else {
            continue;
        };
        let list = if is_mountable(path) {
            by_mount.entry(problem.resolution.clone()).or_default()
        } else {
            &mut of_system
        };
        list.push(path.display().to_string());
    }
    let blind = |paths: &[String]| {
        format!(
            "renew's container cannot see {}, so it cannot tell before a change that one is missing",
            paths.join(", ")
        )
    };
    let warnings = by_mount.into_iter().map(|(resolution, paths)| {
        let message =
            format!("{} or its disk is away, and refuses a snapshot of it", blind(&paths));
        Finding::warn("container", Problem::setup(Cause::PathUnseen, message, resolution))
    });
    warnings
        .chain((!of_system.is_empty()).then(|| Finding::ok("container", blind(&of_system))))
        .collect()
}

/// Checks that the engine starts the daemon again.
pub(super) fn restarts(
    OwnContainer { name, lifetime, compose, .. }: &OwnContainer,
) -> Result<String, Problem> {
    if *lifetime == Lifetime::Restarted {
        return Ok(format!("docker starts the container {name} again after an exit or a boot"));
    }
    if let (Lifetime::OneCommand, Some(compose)) = (lifetime, compose) {
        return Ok(format!(
            "not checked in a container for one command; `{}` starts the daemon",
            compose.start_command()
        ));
    }
    let message = format!("the container {name} may stay down after an exit or a boot");
    Err(Problem::setup(
        Cause::UnitRestart,
        message,
        "run renew from a compose file with `restart: unless-stopped`",
    ))
}
