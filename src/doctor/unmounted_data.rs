//! Lists the databases that containers have written outside every mount. A run refuses to delete them.

use std::path::Path;

use super::finding::{DEADLINE, Finding, Host};
use renew_base::sys::disk::fs::real;
use renew_clients::docker::engine::Container;
use renew_clients::docker::unmounted::{Search, search};
use renew_core::state::StateDir;

/// One line for each running container with such data that nobody has given up, or whose search fails.
pub(super) fn check(Host { config, clients }: Host<'_>) -> Vec<Finding> {
    // The check of the engine reports one that does not answer.
    let Ok(engine) = clients.engine() else { return Vec::new() };
    let containers = engine.running_containers().unwrap_or_default();
    let (state, end) = (StateDir::at(&config.state_dir), clients.clock.monotonic() + DEADLINE);
    let mut findings = Vec::new();
    for service in config.here() {
        let record = state.record(service.name.as_str()).unwrap_or_default();
        // Before the first sync nothing is recorded.
        let files = service.stacks.iter().filter_map(|files| files.first());
        let folders =
            Vec::from_iter(files.filter_map(|it| Some(real(config.repo.dir.join(it).parent()?))));
        let is_own = |it: &&Container| match record.is_release() {
            true => record.service(&it.key()).is_some(),
            false => it.working_dir.iter().any(|dir| folders.contains(&real(Path::new(dir)))),
        };
        for container in containers.iter().filter(is_own) {
            let limit = end.saturating_sub(clients.clock.monotonic());
            let Search { mut found, failure, .. } =
                search(engine, clients.clock, container, limit, &clients.cancel);
            if let Some(why) = failure {
                let name = &container.name;
                let message = format!("{name} was not fully searched for databases: {why}");
                findings.push(Finding::ok("data", message).about(service.name.as_str()));
            }
            found.retain(|database| !record.may_lose(&container.key(), database));
            if found.is_empty() {
                continue;
            }
            let message = format!(
                "{} keeps data outside every mount, so renew asks before it replaces that container: {}",
                container.compose_service,
                Vec::from_iter(found.iter().map(ToString::to_string)).join(", ")
            );
            findings.push(Finding::ok("data", message).about(service.name.as_str()));
        }
    }
    findings
}
