//! Finds other programs that replace containers on this engine.

use super::finding::{Finding, Host};
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::Container;
use renew_clients::docker::swarm;

/// The label of watchtower's image, under any name.
const WATCHTOWER: &str = "com.centurylinklabs.watchtower";
/// The image names of updaters, without registry and owner.
pub const UPDATERS: &[&str] = &[
    "watchtower",
    "doco-cd",
    "ouroboros",
    "wud",
    "whats-up-docker",
    "drydock",
    "tugtainer",
    "komodo-periphery",
];

/// Warns of running updaters and swarm stacks.
pub fn check(host: Host<'_>) -> Vec<Finding> {
    let Ok(engine) = host.clients.engine() else { return Vec::new() };
    let running = match engine.running_containers() {
        Ok(running) => running,
        Err(error) => return vec![Finding::fail("rivals", error.into())],
    };
    let mut findings = Finding::warnings("rivals", updaters(&running), "no other updater runs");
    let stacks = swarm::stacks(&running);
    findings.extend(stacks.into_iter().map(|name| Finding::warn("swarm", swarm::refusal(name))));
    findings
}

/// Finds the updaters among running containers.
pub fn updaters(running: &[Container]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for Container { name, image_ref, compose_service, labels, .. } in running {
        let image = image_ref.rsplit('/').next().and_then(|last| last.split([':', '@']).next());
        let labelled = labels.contains_key(WATCHTOWER).then_some("watchtower");
        // Once its tag has moved, the engine lists the image of a container by id.
        let mut names = image.into_iter().chain(labelled).chain([name.as_str(), compose_service]);
        let Some(updater) = names.find(|name| UPDATERS.contains(name)) else { continue };
        problems.push(Problem::setup(
            Cause::RivalUpdater,
            format!("container {name} runs {updater}, which may replace renew's containers"),
            format!("run `docker rm -f {name}` and take it out of its compose file, or limit it to other containers"),
        ));
    }
    problems
}
