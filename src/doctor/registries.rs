//! Asks each registry that a stack follows for a digest, as a sync would.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::Finding;
use crate::clients::{Asker, Clients};
use crate::docker::reference::{HUB, Named, Reference};
use crate::problem::{Cause, Problem};
use crate::reconcile::is_only_here;
use crate::state::Images;

/// Warns of each registry that answers for none of its `images`.
pub fn check(clients: &Clients<'_>, images: BTreeSet<String>) -> impl Iterator<Item = Finding> {
    let mut by_registry: BTreeMap<String, Vec<Named>> = BTreeMap::new();
    for reference in images.into_iter().filter_map(|image| Reference::parse(&image).ok()) {
        // The check of the engine has reported if it does not answer.
        let Ok(local) = clients.observed_image(&reference) else { break };
        if let Some(named) = reference.named()
            && !local.is_some_and(|it| is_only_here(clients, named, &it, &Images::default()))
        {
            by_registry.entry(named.registry().to_owned()).or_default().push(named.clone());
        }
    }
    by_registry.into_iter().filter_map(|(registry, images)| ask(clients, &registry, &images))
}

fn ask(clients: &Clients<'_>, registry: &str, images: &[Named]) -> Option<Finding> {
    let mut first = None;
    for image in images {
        let how = match clients.asker_for(image) {
            Ok(Asker::Renew) => "",
            Ok(Asker::Engine) if registry == HUB => {
                " through the engine; that counts as a pull, so a tag is checked every 6 hours"
            }
            Ok(Asker::Engine) => " through the engine",
            Err(failure) => {
                let message = format!("cannot ask for {image}: {}", failure.why);
                first.get_or_insert(Problem::engine(
                    Cause::ImageUnknown,
                    message,
                    failure.resolution,
                ));
                continue;
            }
        };
        return Some(Finding::ok("registry", format!("{registry} answers{how}")));
    }
    first.map(|problem| Finding::warn("registry", problem))
}
