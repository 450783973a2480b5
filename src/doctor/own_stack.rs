//! Says what is missing for `self_update.own_stack`.

use std::path::Path;

use super::finding::{Finding, Host};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::container::{self, OwnContainer};
use renew_base::sys::disk::fs::real;
use renew_base::text::sanitize::shell_word;
use renew_core::config::{Config, OnFailure};
use renew_core::state::StateDir;
use renew_stacks::stack::own;

/// Warns of everything that keeps a helper from updating renew's container. Says nothing without the setting.
pub(super) fn check(host: Host<'_>) -> Vec<Finding> {
    if !host.config.self_update.own_stack || host.config.here().next().is_none() {
        return Vec::new();
    }
    let missing = match container::own() {
        Some(own) => find_missing(host.config, own),
        None => vec![("renew runs in no container".to_owned(), "remove the setting".to_owned())],
    };
    let problems = missing.into_iter().map(|(why, resolution)| {
        let message = format!("self_update.own_stack updates nothing, because {why}");
        Problem::setup(Cause::OwnStack, message, resolution)
    });
    Finding::warnings(
        "self_update",
        problems.collect(),
        "a helper container updates renew's own stack",
    )
}

/// Lists the obstacles, each with its remedy.
fn find_missing(config: &Config, own: &OwnContainer) -> Vec<(String, String)> {
    let by_hand = "start renew from a compose file with the lines that `init` writes";
    let obstacles = own::obstacles_of_container(own).into_iter();
    let mut missing = Vec::from_iter(obstacles.map(|why| (why, by_hand.to_owned())));
    let Some((key, origin)) = own::key().zip(own.compose.as_ref()) else { return missing };
    let state = StateDir::at(&config.state_dir);
    let has_it = |name: &str| state.record(name).is_ok_and(|record| record.service(&key).is_some());
    let Some(service) = config.here().find(|service| has_it(service.name.as_str())) else {
        let why = format!("no service has {} of the project {}", key.service, key.project);
        missing
            .push((why, "commit renew's compose file as a stack, and run `renew sync`".to_owned()));
        return missing;
    };
    let name = &service.name;
    missing.extend(own::obstacle_of_service(service).map(|why| {
        (why, "give renew's stack an entry of its own, without `contained`".to_owned())
    }));
    if service.for_compose_service(&key.service).on_failure == Some(OnFailure::Keep) {
        missing.push((format!("on_failure of {name} is \"keep\""), "let it roll back".to_owned()));
    }
    let is_in_clone = |file: &String| real(Path::new(file)).starts_with(real(&config.repo.dir));
    if let Some(file) = origin.files.first().filter(|file| !is_in_clone(file))
        && !origin.is_by_renew()
        && let Some(in_git) = service.stacks.iter().find_map(|files| files.first())
    {
        let in_git = config.repo.dir.join(in_git);
        let why = format!("renew's container was made from {file}, outside the clone");
        missing.push((why, format!("run `docker compose -f {} up -d` once", shell_word(in_git))));
    }
    missing
}
