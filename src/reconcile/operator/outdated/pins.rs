//! Lists the images that git's target names.

use std::collections::{BTreeMap, BTreeSet};

use super::places::Texts;
use crate::context::Context;
use renew_base::secrets::{self, hide};
use renew_clients::docker::engine::Platform;
use renew_clients::docker::reference::{Named, Reference};
use renew_core::config::Service;
use renew_core::config::stack_settings::excluded_from_outdated;
use renew_core::decide::tag_order::Successors;
use renew_core::decide::version::name_and_tag;
use renew_core::state::outdated::{TagEntry, TagState};
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::secrets::of_service;
use renew_stacks::stack::{Stack, Stacks};

/// An image whose tag can be compared.
pub struct Pin {
    pub image: Named,
    /// `None` for that of the host.
    pub platform: Option<Platform>,
    pub successors: Successors,
}

/// The entries of a service. One with a `Pin` is unknown until its registry has been asked.
pub fn of(cx: &Context<'_>, service: &Service) -> Vec<(TagEntry, Option<Pin>)> {
    secrets::know(of_service(service));
    let resolved = Stacks::resolve(service, &cx.resolver, &cx.state, None, cx.clients);
    let Stacks { list: stacks, env, .. } =
        match resolved.and_then(|mut it| it.resolve_error.take().map_or(Ok(it), Err)) {
            Ok(stacks) => stacks,
            Err(problem) => {
                let reason = Some(problem.without_secrets().to_string());
                return vec![(TagEntry { reason, ..unknown(service) }, None)];
            }
        };
    let mut built = BTreeSet::new();
    for model in stacks.iter().map(Stack::model) {
        let builders = model.services().filter(|(_, it)| it.has_build());
        built.extend(builders.map(|(name, it)| model.image(name, it)));
    }
    let mut all = Vec::new();
    for stack in &stacks {
        let (model, excluded) = (stack.model(), excluded_from_outdated(stack.model().settings()));
        let texts = Texts::of(cx, stack, &env);
        for (name, declared) in model.services().filter(|(it, _)| !excluded.contains(&it.as_str()))
        {
            let image = model.image(name, declared);
            if built.contains(&image) {
                continue;
            }
            let tag = Some(name_and_tag(&image).1)
                .filter(|it| !it.is_empty() && !image.starts_with("sha256:"));
            let (file, variable) = texts.place_of(name, &image);
            let mut entry = TagEntry {
                compose_service: name.clone(),
                tag: tag.map(str::to_owned),
                file: file.to_owned(),
                variable,
                image: hide(&image),
                ..unknown(service)
            };
            let pin = pin_of(&image, stack, declared).inspect_err(|why| {
                (entry.state, entry.reason) = (TagState::NotComparable, Some((*why).to_owned()));
            });
            all.push((entry, pin.ok()));
        }
    }
    all
}

fn unknown(service: &Service) -> TagEntry {
    TagEntry {
        service: service.name.to_string(),
        compose_service: String::new(),
        image: String::new(),
        tag: None,
        state: TagState::Unknown,
        newest_same_major: None,
        newest: None,
        unconfirmed: false,
        reason: None,
        temporary: false,
        file: String::new(),
        variable: None,
        failed_here: BTreeMap::new(),
        releases: None,
    }
}

/// Fails with the reason why an image cannot be compared.
fn pin_of(image: &str, stack: &Stack, declared: ServiceView<'_>) -> Result<Pin, &'static str> {
    if declared.is_never_pulled() {
        return Err("it is never pulled");
    }
    let Ok(Reference::Named(image)) = Reference::parse(image) else {
        return Err("it is no name in a registry");
    };
    let successors = image.tag().and_then(Successors::of).ok_or("its tag has no number")?;
    Ok(Pin { image, platform: stack.platform_of(declared).and_then(Platform::parse), successors })
}
