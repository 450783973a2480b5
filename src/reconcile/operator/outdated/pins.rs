//! Lists the images that git's target names, and the file that names each.

use std::collections::BTreeSet;

use crate::context::Context;
use renew_base::secrets::{self, hide};
use renew_base::sys::disk::fs;
use renew_base::text::dotenv::assignments;
use renew_base::text::yaml::{Incomplete, Yaml};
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
    let stacks = match resolved.and_then(|mut it| it.resolve_error.take().map_or(Ok(it), Err)) {
        Ok(stacks) => stacks.list,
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
        let texts = texts_of(cx, stack);
        for (name, declared) in model.services().filter(|(it, _)| !excluded.contains(&it.as_str()))
        {
            let image = model.image(name, declared);
            if built.contains(&image) {
                continue;
            }
            let tag = Some(name_and_tag(&image).1)
                .filter(|it| !it.is_empty() && !image.starts_with("sha256:"));
            let mut entry = TagEntry {
                compose_service: name.clone(),
                tag: tag.map(str::to_owned),
                file: file_with(name, &image, &texts).to_owned(),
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
        file: String::new(),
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

/// The tracked files that compose reads for a stack, with their texts. The later one wins, and the stack's
/// own compose files come last. A single file is not read.
fn texts_of(cx: &Context<'_>, stack: &Stack) -> Vec<(String, String)> {
    let own = Vec::from_iter(stack.spec.files.iter().map(|it| it.to_string_lossy().into_owned()));
    let mut paths = Vec::from_iter(stack.resolved.tracked.keys().filter(|it| !own.contains(it)));
    paths.extend(&own);
    let text_of = |path: &str| {
        let content = cx.git.content_at(&cx.target.id, path).ok()??;
        Some(fs::text_of(path.as_ref(), &content))
    };
    let has_several = paths.len() > 1;
    let read = |path: &String| {
        (path.clone(), has_several.then(|| text_of(path)).flatten().unwrap_or_default())
    };
    paths.into_iter().map(read).collect()
}

/// The file that gives a compose service the tag of its `image`. That is the last one with an `image` for
/// it, or the env file of a variable in that tag. One that it inherits is searched for by its text.
fn file_with<'t>(compose_service: &str, image: &str, texts: &'t [(String, String)]) -> &'t str {
    let last_with = |has: &dyn Fn(&str) -> bool| texts.iter().rev().find(|(_, text)| has(text));
    let written_in = |text: &str| {
        // An image in an unknown part is searched for by its text, like an inherited one.
        let yaml = Yaml::read(text).unwrap_or_else(Incomplete::known_part);
        yaml.value(&["services", compose_service, "image"]).map(str::to_owned)
    };
    let (name, tag) = name_and_tag(image);
    let own = last_with(&|text| written_in(text).is_some());
    let written = own.and_then(|(_, text)| written_in(text)).unwrap_or_default();
    let has_tag = !tag.is_empty() && written.split('@').next().is_some_and(|it| it.ends_with(tag));
    let mut variables = written.rsplit('$').filter(|_| !has_tag).map(|rest| {
        rest.trim_start_matches('{').split(|it: char| !it.is_alphanumeric() && it != '_').next()
    });
    let of_variable = variables.find_map(|variable| {
        let sets_tag = |key: &str, value: &str| {
            Some(key) == variable && value.contains(|it: char| it.is_ascii_digit())
        };
        last_with(&|text| assignments(text).iter().any(|it| sets_tag(&it.key, &it.value)))
    });
    let inherited = || last_with(&|text| text.contains(&format!("{name}:{tag}")));
    of_variable.or(own).or_else(inherited).or(texts.last()).map_or("", |(path, _)| path)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_file_to_edit_has_the_tag() {
        let stack = "services:\n  web:\n    image: ${HUB}/web:${WEB}-alpine\n  a:\n    image: a:2\n  \
                     b:\n    image: ${HUB}/a:2\n  q:\n    image: q:${Q:-4}-x\n";
        let texts = [
            (".env", "# Q=3\nWEB=2.1\nHUB=hub:5000\n"),
            ("base.yaml", "services:\n  base:\n    image: x/db:17\n"),
            ("compose.yaml", stack),
            ("override.yaml", "services:\n  a:\n    image: a:2\n"),
        ]
        .map(|(path, text)| (path.to_owned(), text.to_owned()));
        for (name, image, file) in [
            ("web", "hub:5000/web:2.1-alpine", ".env"),
            ("db", "x/db:17", "base.yaml"),
            ("a", "a:2", "override.yaml"),
            ("b", "hub:5000/a:2", "compose.yaml"),
            ("q", "q:4-x", "compose.yaml"),
        ] {
            assert_eq!(super::file_with(name, image, &texts), file, "{name}");
        }
    }
}
