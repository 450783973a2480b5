//! Compares the privileges that `contained` services ask for with those they are allowed. Runs
//! compose on the files in the working tree, and only for such services.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::cli::common::clients::clients;
use renew_base::problem::Cause;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_core::config::value::ValueError;
use renew_core::config::value::choice::Whole;
use renew_core::config::value::privilege::Ask;
use renew_core::config::{Config, Diagnostic, Loaded, Place, PlaceKind, Service, tree_top};
use renew_stacks::stack::containment::covers;
use renew_stacks::stack::containment::requests::asked_for;

/// The result of the comparison.
#[derive(Debug, Default)]
pub struct PrivilegeCheck {
    /// The privileges of each service, spelled as in `contained.allow`; `None` if not determined.
    pub by_service: Vec<Option<Vec<String>>>,
    /// Warnings about missing, needless and ineffective entries.
    pub warnings: Vec<Diagnostic>,
}

/// Checks the contained services.
pub fn check(loaded: &Loaded, path_as_given: &Path) -> PrivilegeCheck {
    let config = &loaded.config;
    let mut asked =
        PrivilegeCheck { by_service: vec![None; config.services.len()], warnings: Vec::new() };
    if !config.services.iter().any(contained) || !config.repo.dir.is_dir() {
        return asked;
    }
    let clock = SystemClock::default();
    let clients = clients(&clock, config, Stop::default());
    let mut needed: Vec<BTreeSet<Ask>> = Vec::new();
    for (index, service) in config.services.iter().enumerate() {
        let found = match contained(service) {
            true => asked_for(&clients, config, service),
            false => Ok(BTreeMap::new()),
        };
        let place = place_of(loaded, index);
        let mut warn = |cause: Cause, problem| {
            let found = place.map(|place| Diagnostic::of_place(path_as_given, place, problem));
            asked.warnings.extend(found.map(|it| it.about(service.name.as_str()).because(&cause)));
        };
        match found {
            Ok(found) => {
                for (name, asks) in &found {
                    if let Some(problem) = refused(service, name, asks) {
                        warn(Cause::NotAllowed, problem);
                    }
                }
                needed.push(found.into_values().flatten().collect());
            }
            Err(problem) => {
                let message = format!(
                    "cannot determine which privileges the stacks need: {}",
                    problem.message
                );
                warn(
                    Cause::PrivilegesUnknown,
                    ValueError::new(message, problem.resolution.clone()),
                );
                // The needs are unknown, so no entry is reported as needless.
                needed.push(service.contained.iter().flatten().cloned().collect());
                continue;
            }
        }
        asked.by_service[index] =
            contained(service).then(|| needed[index].iter().map(Ask::to_string).collect());
        if contained(service) && lies_in_the_tree(config) {
            warn(
                Cause::ConfigInRepository,
                ValueError::new(
                    "renew.json lies in the repository: anyone who can push may change this as well",
                    "keep it outside, such as in /etc/renew/renew.json",
                ),
            );
        }
    }
    asked.warnings.extend(needless(loaded, path_as_given, &needed));
    asked
}

fn contained(service: &Service) -> bool {
    service.contained.is_some()
}

/// The position of a service's `contained` key in the file.
fn place_of(loaded: &Loaded, service: usize) -> Option<&Place> {
    let mut places = loaded.places.iter();
    places.find(|place| place.service == service && place.subject == PlaceKind::Contained)
}

fn lies_in_the_tree(config: &Config) -> bool {
    config.path.canonicalize().is_ok_and(|path| path.starts_with(tree_top(&config.repo.dir)))
}

/// A warning if a compose service asks for privileges that are not allowed.
fn refused(service: &Service, name: &str, asks: &BTreeSet<Ask>) -> Option<ValueError> {
    let allow = service.contained.as_deref().unwrap_or_default();
    let mut refused = Vec::new();
    for ask in asks {
        if !allow.iter().any(|allowed| covers(allowed, ask)) {
            refused.push(format!("\"{ask}\""));
        }
    }
    let message = format!("{name} will be refused: it asks for {}", refused.join(", "));
    let hint = "add that to \"allow\" if it is meant, or take it out of the compose file";
    (!refused.is_empty()).then(|| ValueError::new(message, hint))
}

/// Warnings for entries that no stack needs. An entry in `defaults` is shared by all services.
fn needless(loaded: &Loaded, file: &Path, needed: &[BTreeSet<Ask>]) -> Vec<Diagnostic> {
    let mut entries = Vec::new();
    for place in &loaded.places {
        if let PlaceKind::Allowed(allowed) = &place.subject {
            let is_for_secrets = *allowed == Ask::All(Whole::Scripts)
                && loaded.config.services[place.service].has_env_program();
            let is_asked = needed[place.service].iter().any(|ask| covers(allowed, ask));
            entries.push((place, is_asked || is_for_secrets));
        }
    }
    let mut warnings: Vec<Diagnostic> = Vec::new();
    for (place, _) in &entries {
        if !entries.iter().any(|(other, is_needed)| *is_needed && other.path == place.path) {
            let hint = "remove it: an unused privilege can only be abused";
            let problem = ValueError::new("no stack asks for this", hint);
            let warning =
                Diagnostic::of_place(file, place, problem).because(&Cause::UnusedPrivilege);
            let service = &loaded.config.services[place.service].name;
            let service = (!place.is_default()).then(|| service.to_string());
            warnings.push(Diagnostic { service, ..warning });
        }
    }
    warnings.dedup();
    warnings
}
