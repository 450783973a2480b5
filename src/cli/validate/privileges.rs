//! What services with `contained` ask of the host, for `renew validate`: the list to copy, what would be refused, and
//! what is allowed for nothing. It asks compose about the files in the working tree, and nobody about any other
//! service.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use crate::cli::docker_location::place;
use crate::config::value::Problem;
use crate::config::value::privilege::Ask;
use crate::config::{Config, Diagnostic, Loaded, Place, Service, Subject, tree_top};
use crate::reconcile::{Clients, asked_for, covers};
use crate::sys::clock::SystemClock;
use crate::sys::exec::SystemExec;
use crate::sys::stop::Stop;

/// What was found.
#[derive(Debug, Default)]
pub struct Asked {
    /// Of each service what it asks for, as `contained.allow` takes it, if anybody asked.
    pub of: Vec<Option<Vec<String>>>,
    /// What works but should be looked at.
    pub warnings: Vec<Diagnostic>,
}

/// Looks at the services of a configuration that are contained. `file` is the configuration as the caller named it.
pub fn look(loaded: &Loaded, file: &Path) -> Asked {
    let config = &loaded.config;
    let mut asked = Asked { of: vec![None; config.services.len()], warnings: Vec::new() };
    let contained = |service: &Service| service.contained.is_some();
    if !config.services.iter().any(contained) || !config.repo.dir.is_dir() {
        return asked;
    }
    let (clock, stop) = (SystemClock::default(), Stop::default());
    let exec = SystemExec::until(stop.cancel().clone());
    let host = Clients::new(Arc::new(exec), &clock, stop, place(config));
    let mut needed: Vec<BTreeSet<Ask>> = Vec::new();
    for (index, service) in config.services.iter().enumerate() {
        let found = match contained(service) {
            true => asked_for(&host, config, service),
            false => Ok(BTreeMap::new()),
        };
        let place = place_of(loaded, index);
        let mut warn = |problem| {
            let place = place.map(|place| Diagnostic::of_place(file, place, problem));
            asked.warnings.extend(place);
        };
        match found {
            Ok(found) => {
                for (name, asks) in &found {
                    refused(service, name, asks).into_iter().for_each(&mut warn);
                }
                needed.push(found.into_values().flatten().collect());
            }
            Err(problem) => {
                let message =
                    format!("it is not known what the stacks ask for: {}", problem.message);
                warn(Problem::new(message, problem.resolution.clone()));
                // Nobody knows what is needless.
                needed.push(service.contained.iter().flatten().cloned().collect());
                continue;
            }
        }
        asked.of[index] =
            contained(service).then(|| needed[index].iter().map(Ask::to_string).collect());
        if contained(service) && lies_in_the_tree(config) {
            warn(Problem::new(
                "renew.json lies in the repository: whoever can push may change this as well",
                "keep it outside, such as in /etc/renew/renew.json",
            ));
        }
    }
    asked.warnings.extend(needless(loaded, file, &needed));
    asked
}

/// Where a service says that it is contained.
fn place_of(loaded: &Loaded, service: usize) -> Option<&Place> {
    let mut places = loaded.places.iter();
    places.find(|place| place.service == service && place.subject == Subject::Contained)
}

fn lies_in_the_tree(config: &Config) -> bool {
    config.path.canonicalize().is_ok_and(|path| path.starts_with(tree_top(&config.repo.dir)))
}

/// What a compose service would be refused for.
fn refused(service: &Service, name: &str, asks: &BTreeSet<Ask>) -> Option<Problem> {
    let allow = service.contained.as_deref().unwrap_or_default();
    let is_allowed = |ask: &&Ask| allow.iter().any(|allowed| covers(allowed, ask));
    let refused: Vec<String> =
        asks.iter().filter(|ask| !is_allowed(ask)).map(|ask| format!("\"{ask}\"")).collect();
    let message = format!("{name} will be refused: it asks for {}", refused.join(", "));
    let hint = "add that to \"allow\" if it is meant, or take it out of the compose file";
    (!refused.is_empty()).then(|| Problem::new(message, hint))
}

/// Entries that no stack needs. One out of `defaults` stands for all services.
fn needless(loaded: &Loaded, file: &Path, needed: &[BTreeSet<Ask>]) -> Vec<Diagnostic> {
    let needs = |place: &Place| match &place.subject {
        Subject::Allowed(allowed) => needed[place.service].iter().any(|ask| covers(allowed, ask)),
        _ => true,
    };
    let places =
        || loaded.places.iter().filter(|place| matches!(place.subject, Subject::Allowed(_)));
    let mut warnings: Vec<Diagnostic> = Vec::new();
    for place in places() {
        let mut same = places().filter(|other| other.path == place.path);
        if !same.any(needs) {
            let hint = "take it out: what is not needed can only be abused";
            let problem = Problem::new("no stack asks for this", hint);
            warnings.push(Diagnostic::of_place(file, place, problem));
        }
    }
    warnings.dedup();
    warnings
}
