//! Says how the stack that renew itself runs in is updated. Replacing its own container would end
//! the run that does it. So with `self_update.own_stack` a helper container makes that run, and
//! otherwise renew only observes the stack. A warning then gives the `docker compose` command to run
//! by hand, where such a command works.

use super::{Stack, Stacks, declared};
use crate::resolve::spec::scope_in_tree;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::container::{self, Lifetime, Namespace, OwnContainer};
use renew_base::text::sanitize::shell_word;
use renew_clients::docker::compose::Scope;
use renew_core::config::{Config, Service};
use renew_core::decide::plan::ServiceKey;

/// The compose service of renew's container, if compose has made that.
pub fn key() -> Option<ServiceKey> {
    container::compose().map(|own| ServiceKey::new(&own.project, &own.service))
}

/// Returns true if a helper may update renew's container as a part of this service. A helper that
/// has begun goes on even if the setting is switched off.
pub fn has_helper(config: &Config, service: &Service) -> bool {
    container::own().is_some_and(|own| {
        (own.is_helper || config.self_update.own_stack)
            && obstacles_of_container(own).is_empty()
            && obstacle_of_service(service).is_none()
    })
}

/// Returns true for renew's own stack, if a helper updates that.
fn is_updated(config: &Config, service: &Service, stack: &Stack) -> bool {
    has_helper(config, service) && key().is_some_and(|own| own.project == stack.project())
}

/// Returns true for renew's own stack, if no run may change that.
pub fn is_observed(config: &Config, service: &Service, stack: &Stack) -> bool {
    stack.runs_renew() && !is_updated(config, service, stack)
}

/// Lists what renew's container lacks for an update by a helper. The helper needs the namespaces to
/// see the runs of the daemon, and to be the same host.
pub fn obstacles_of_container(own: &OwnContainer) -> Vec<String> {
    if own.compose.is_none() {
        return vec!["compose has not made renew's container".to_owned()];
    }
    let namespaces = Namespace::ALL.into_iter().filter(|it| !own.shared.contains(it));
    let restart = (own.lifetime == Lifetime::UntilExit).then_some("restart: unless-stopped");
    let lines = namespaces.map(Namespace::line).chain(restart);
    lines.map(|line| format!("renew's container lacks `{line}`")).collect()
}

/// Says why no helper may work on the service that has renew's own stack.
pub fn obstacle_of_service(service: &Service) -> Option<String> {
    let name = &service.name;
    match (&service.contained, service.stacks.len()) {
        (Some(_), _) => Some(format!("{name} is `contained`")),
        (None, 2..) => Some(format!("{name} has other stacks beside renew's own")),
        (None, _) => None,
    }
}

/// Says how `stacks` would leave the host without renew, without the container that its command
/// and its helper know by name, or with a renew that no later commit could update.
pub fn loss(stacks: &[Stack]) -> Option<String> {
    let (own, key) = (container::own()?, key()?);
    let Some((_, definition)) = declared(stacks, &key) else {
        return Some(format!("removes or renames {}", key.service));
    };
    let replicas = definition.replicas();
    let usual_name = format!("{}-{}-1", key.project, key.service);
    let name = definition.container_name().unwrap_or(&usual_name);
    let restart = definition.0["restart"].as_str();
    if replicas != 1 {
        Some(format!("scales {} to {replicas}", key.service))
    } else if name != own.name && own.lifetime != Lifetime::OneCommand {
        Some(format!("renames the container {} to {name}", own.name))
    } else if !matches!(restart, Some("always" | "unless-stopped")) {
        Some(format!("takes `restart: unless-stopped` from {}", key.service))
    } else {
        let lacking = Namespace::ALL.into_iter().find(|it| definition.0[it.key()] != "host")?;
        Some(format!("takes `{}` from {}", lacking.line(), key.service))
    }
}

/// Says why `self_update.own_stack` has no effect on a stack.
fn obstacle(own: &OwnContainer, service: &Service, stack: &Stack) -> Option<String> {
    let other_project = own.project().filter(|it| *it != stack.project());
    let other_project =
        other_project.map(|it| format!("its container belongs to the project {it}"));
    obstacles_of_container(own)
        .into_iter()
        .chain(obstacle_of_service(service))
        .chain(other_project)
        .next()
}

/// Returns the warning if renew only observes one of the service's stacks.
pub fn warning(config: &Config, service: &Service, stacks: &Stacks) -> Option<Problem> {
    // The container that renew runs in, if it runs in one.
    let own = container::own()?;
    let index = stacks.list.iter().position(|stack| is_observed(config, service, stack))?;
    let mut message =
        format!("renew runs in this stack, as the container {}, and so only observes it", own.name);
    if config.self_update.own_stack
        && let Some(obstacle) = obstacle(own, service, &stacks.list[index])
    {
        message += &format!("; self_update.own_stack has no effect, because {obstacle}");
    }
    // Suggest a command only if compose made renew's container and the stack is still in git.
    // Compose by hand would also bypass the limits of `contained`, and would get neither decrypted
    // files nor the output of `env_command`.
    let works_by_hand = own.compose.is_some()
        && stacks.leaving.is_none()
        && service.contained.is_none()
        && service.env_command.is_empty()
        && stacks.list[index].resolved.decrypted.is_empty();
    let files = service.stacks.get(index).filter(|_| works_by_hand);
    let resolution = files.map_or("change it with the tool that started it".to_owned(), |files| {
        let scope = Scope {
            project: own.project().map(str::to_owned),
            ..scope_in_tree(service, files, &config.repo.dir, service.env_file.clone())
        };
        let options = Vec::from_iter(scope.args().into_iter().map(shell_word)).join(" ");
        // An image name without a slash is taken for a local build (`make image`), which no
        // registry has.
        let pull = if own.image.contains('/') { " --pull always" } else { "" };
        format!("to update it, run `docker compose {options} up -d{pull}` on the host")
    });
    Some(Problem::setup(Cause::OwnStack, message, resolution))
}
