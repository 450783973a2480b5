//! Finds the images of a service that are built from the repository, and the order to build them
//! in.
//!
//! `web` and `worker` may run the same image while only `web` has a `build:` section. So builds are
//! keyed by image reference, not by compose service. A *recipe* is all that the commit contributes
//! to an image, such as its Dockerfile, context and arguments. Reads no disk.

use std::collections::BTreeMap;

use super::{Stack, Stacks};
use crate::model::build::{Section, Supplier};
use crate::model::views::ServiceView;
use renew_base::key_text::KeyText;
use renew_base::sys::sha256::sha256;
use renew_clients::docker::reference::is_same_name;
use renew_core::config::Service;
use renew_core::config::value::choice::Whole;
use renew_core::config::value::privilege::Ask;
use renew_core::decide::plan::{Builder, ServiceKey};
use renew_core::state::{BuildParts, Recipe};

/// The compose service whose `build:` section makes an image.
pub struct Source<'s> {
    /// The project and name of the compose service.
    pub key: ServiceKey,
    /// Its stack.
    pub stack: &'s Stack,
    /// Its `build:` section.
    pub section: Section<'s>,
    /// What the commit contributes to the image.
    pub recipe: &'s Recipe,
    /// Whether renew or the operator builds the image.
    pub builder: Builder,
    /// A compose service that builds the same image name from another recipe.
    pub rival: Option<ServiceKey>,
}

/// The source of each image, by its reference.
pub struct Sources<'s>(BTreeMap<String, Source<'s>>);

impl<'s> Sources<'s> {
    /// Finds the source of each image. If two compose services build the same image, the first
    /// counts, unless renew builds only the second.
    pub fn of(stacks: &'s Stacks, service: &Service) -> Sources<'s> {
        let mut all: BTreeMap<String, Source<'s>> = BTreeMap::new();
        for stack in &stacks.list {
            for (name, recipe) in &stack.resolved.recipes {
                let Some(declared) = stack.model().service(name) else { continue };
                let Some(section) = Section::of(declared) else { continue };
                let builder = match supplier(stacks, service, stack, name) {
                    Supplier::Registry => continue,
                    // The commit to deploy does not resolve, and this recipe is from an earlier
                    // one. renew must not build from that.
                    Supplier::Builder(_) if stacks.resolve_error.is_some() => Builder::Operator,
                    Supplier::Builder(builder) => builder,
                };
                let image = stack.model().image(name, declared);
                let first = all.get(&image).map(|source| source.builder);
                if first.is_none_or(|first| (first, builder) == (Builder::Operator, Builder::Renew))
                {
                    let key = ServiceKey::new(stack.project(), name);
                    let rival = rival(stacks, &image, recipe);
                    all.insert(image, Source { key, stack, section, recipe, builder, rival });
                }
            }
        }
        Sources(all)
    }

    /// All sources, each with the reference of its image.
    pub fn all(&self) -> impl Iterator<Item = (&String, &Source<'s>)> {
        self.0.iter()
    }

    /// The sources of the images that renew builds.
    pub fn own(&self) -> impl Iterator<Item = (&String, &Source<'s>)> {
        self.all().filter(|(_, source)| source.builder == Builder::Renew)
    }

    /// The source of an image that renew builds.
    pub fn get_own(&self, reference: &str) -> Option<&Source<'s>> {
        self.0.get(reference).filter(|source| source.builder == Builder::Renew)
    }

    /// The base images of an image, each with the reference under which renew builds that base, if
    /// it does. A base with the image's own name is left out: the image would never be up to date.
    pub fn bases_of(&self, reference: &str) -> Vec<(&'s String, Option<&String>)> {
        let bases = self.0.get(reference).into_iter().flat_map(|source| &source.recipe.bases);
        let others = bases.filter(|base| !is_same_name(base, reference));
        let own = |base: &str| self.own().map(|(own, _)| own).find(|own| is_same_name(own, base));
        others.map(|base| (base, own(base))).collect()
    }

    /// Returns a short hash of the recipe of an image and of the recipes of the base images that
    /// renew builds for it. It changes if a commit changes any of them.
    pub fn lineage(&self, reference: &str) -> String {
        let all = self.in_order(self.0.keys().filter(|it| is_same_name(it, reference)).take(1));
        let parts: Vec<BuildParts> =
            all.iter().filter_map(|it| Some(self.0.get(*it)?.recipe.content())).collect();
        format!("{:.16}", sha256(&parts.key_text()))
    }

    /// Lists the `wanted` images, each after the base images that renew builds for it.
    pub fn in_order<'w>(&'w self, wanted: impl Iterator<Item = &'w String>) -> Vec<&'w String> {
        let (mut seen, mut ordered) = (Vec::new(), Vec::new());
        wanted.for_each(|reference| self.visit(reference, &mut seen, &mut ordered));
        ordered
    }

    /// Appends the bases that renew builds for `image` to `ordered`, and then the image itself. No
    /// image is visited twice, which also ends a circle of bases.
    fn visit<'w>(
        &'w self,
        image: &'w String,
        seen: &mut Vec<&'w String>,
        ordered: &mut Vec<&'w String>,
    ) {
        if seen.contains(&image) {
            return;
        }
        seen.push(image);
        for base in self.bases_of(image).into_iter().filter_map(|(_, own)| own) {
            self.visit(base, seen, ordered);
        }
        ordered.push(image);
    }
}

/// Says who supplies the image of the compose service `name`, given that it has a `build:` section.
///
/// A written `build` decides. Otherwise renew builds what the files leave no other source for, and
/// for the rest a run has to find out where the image has come from. Until one has, nothing is built
/// or pulled. A contained service gets no build that its owner has not allowed.
pub fn supplier(stacks: &Stacks, service: &Service, stack: &Stack, name: &str) -> Supplier {
    if let Some(written) = service.for_compose_service(name).builder {
        return Supplier::Builder(written);
    }
    let found = match stack.model().service(name).is_some_and(Section::is_only_source_of) {
        true => Some(Supplier::Builder(Builder::Renew)),
        false => stack.suppliers.get(name).copied(),
    };
    let may_build = stacks.contained.as_ref().is_none_or(|it| it.allows(&Ask::All(Whole::Build)));
    let found = found.filter(|it| may_build || *it == Supplier::Registry);
    found.unwrap_or(Supplier::Builder(Builder::Operator))
}

/// The privilege that a contained service needs if renew would build the image of the `declared`
/// compose service.
pub fn asked(service: &Service, name: &str, declared: ServiceView<'_>) -> Option<Ask> {
    let builder = service.for_compose_service(name).builder;
    Section::of(declared)
        .filter(|_| builder == Some(Builder::Renew))
        .map(|_| Ask::All(Whole::Build))
}

/// Finds a compose service that builds the same `image` name from a different recipe. Each of the
/// two builds would take the name from the other.
fn rival(stacks: &Stacks, image: &str, recipe: &Recipe) -> Option<ServiceKey> {
    stacks.list.iter().find_map(|stack| {
        let model = stack.model();
        let mut others =
            stack.resolved.recipes.iter().filter(|(_, other)| other.content() != recipe.content());
        let (name, _) = others.find(|(name, _)| {
            model.service(name).is_some_and(|it| is_same_name(&model.image(name, it), image))
        })?;
        Some(ServiceKey::new(stack.project(), name))
    })
}
