//! Asks each registry that a stack follows for a digest, as a sync would.

use std::collections::BTreeMap;

use super::finding::Finding;
use super::repository::Learned;
use renew_base::problem::{Cause, Problem};
use renew_clients::connections::{Asker, Clients};
use renew_clients::docker::reference::{HUB, Named, Reference};
use renew_core::state::Images;
use renew_reconcile::is_only_here;

/// Warns of each registry that answers for none of its images.
pub fn check(clients: &Clients<'_>, learned: &Learned) -> Vec<Finding> {
    let mut by_registry: BTreeMap<String, Vec<Followed<'_>>> = BTreeMap::new();
    for (image, service) in &learned.images {
        let Ok(reference) = Reference::parse(image) else { continue };
        // The check of the engine has reported if it does not answer.
        let Ok(local) = clients.observed_image(&reference) else { break };
        if let Some(named) = reference.named()
            && !local.is_some_and(|it| is_only_here(clients, named, &it, &Images::default()))
        {
            let followed = Followed { image: named.clone(), service };
            by_registry.entry(named.registry().to_owned()).or_default().push(followed);
        }
    }
    let asked = by_registry.iter().take_while(|_| !clients.cancel.is_set());
    asked.filter_map(|(registry, images)| ask(clients, learned, registry, images)).collect()
}

/// An image, and a service whose secrets its name may have in it.
struct Followed<'l> {
    image: Named,
    service: &'l str,
}

fn ask(
    clients: &Clients<'_>,
    learned: &Learned,
    registry: &str,
    images: &[Followed<'_>],
) -> Option<Finding> {
    let mut first = None;
    for Followed { image, service } in images {
        let how = match clients.asker_for(image) {
            Ok(Asker::Renew) => "",
            Ok(Asker::Engine) if registry == HUB => {
                " through the engine; that counts as a pull, so a tag is checked every 6 hours"
            }
            Ok(Asker::Engine) => " through the engine",
            Err(failure) => {
                let message = format!("cannot ask for {image}: {}", failure.why);
                let problem = Problem::engine(Cause::ImageUnknown, message, failure.resolution);
                first
                    .get_or_insert(learned.hide(Some(service), Finding::warn("registry", problem)));
                continue;
            }
        };
        return Some(
            learned
                .hide(Some(service), Finding::ok("registry", format!("{registry} answers{how}"))),
        );
    }
    first
}
