//! Finds the provider of a resource: the service that creates a network, volume or container which
//! another service needs.
//!
//! If `shop` joins the external network `proxy_default`, the service `proxy` has to run first,
//! wherever renew.json lists it. Resources go by their names in the engine. If a service
//! does not resolve, the text of its compose files is searched instead, so that an error can still
//! name the likely provider.

use std::cell::Ref;
use std::collections::BTreeSet;
use std::path::Path;

use super::Context;
use renew_base::sys::disk::fs::text_or_empty;
use renew_base::text::yaml::{Incomplete, Yaml};
use renew_core::config::Service;
use renew_core::config::value::name::normalised_project;
use renew_core::decide::plan::Resource;
use renew_stacks::resolve::env_file::BYTES_MAX;
use renew_stacks::resolve::inputs::included::with_included;
use renew_stacks::resolve::spec::StackSpec;
use renew_stacks::stack::Stacks;
use renew_stacks::stack::providers::{containers_of, made_by};

/// What a service creates in this pass.
pub(super) struct Provided {
    resources: BTreeSet<Resource>,
    resolution: Resolution,
}

/// Whether the stacks of a service resolve.
#[derive(PartialEq)]
enum Resolution {
    Resolved,
    Unresolved,
}

impl Context<'_> {
    /// Returns the other service of this host that creates `resource`, and true if the service
    /// `name` can still wait for its run in this pass.
    pub fn provider(&self, name: &str, resource: &Resource) -> Option<(String, bool)> {
        let mut others = self.config.here().filter(|other| other.name.as_str() != name);
        let provider = others.find(|other| self.provides(other, resource))?.name.to_string();
        let can_wait = self.queue.is_pending(&provider) && !self.queue.is_deadlocked(name);
        Some((provider, can_wait))
    }

    /// Lists the services that have yet to run in this pass, and have a container whose namespaces
    /// or volumes the service `name` shares.
    pub fn pending_parents(&self, name: &str) -> Vec<String> {
        let parents = self.worktree.ownership().parents(name);
        let providers = parents
            .iter()
            .filter_map(|it| self.provider(name, &Resource::Container(it.to_string())));
        providers.filter(|(_, can_wait)| *can_wait).map(|(provider, _)| provider).collect()
    }

    /// Returns a service that does not resolve, and whose compose files seem to declare this
    /// network or volume.
    pub fn unresolved_provider(&self, resource: &Resource) -> Option<&Service> {
        let is_unresolved = |it| self.provided_by(it).resolution == Resolution::Unresolved;
        self.config.here().find(|it| is_unresolved(*it) && self.seems_to_declare(it, resource))
    }

    /// Searches the text of a service's compose files for a resource.
    pub fn seems_to_declare(&self, service: &Service, resource: &Resource) -> bool {
        let Ok(export) = self.resolver.export() else { return false };
        let (kind, name) = (resource.kind(), resource.name());
        // Files are read from the export, a private copy of the commit being deployed.
        let read = |file: &Path| {
            let file = export
                .provide(self.git, &[self.git.top().join(file)])
                .and_then(|_| export.links().inside(file));
            file.map(|file| text_or_empty(&export.root().join(file), BYTES_MAX)).unwrap_or_default()
        };

        // A network or volume is usually named after its project. The project's name comes from the
        // configuration, else from `name:` in a compose file, else from the folder.
        service.stacks.iter().map(|files| StackSpec::new(service, files, self.git.base())).any(
            |spec| {
                let mut files = Vec::new();
                for (_, text) in with_included(&spec.files, &read) {
                    let yaml = Yaml::read(&text);
                    // An unknown part may declare any name whose end the file has.
                    if yaml.is_err() && name.rsplit('_').next().is_some_and(|it| text.contains(it))
                    {
                        return true;
                    }
                    files.push(yaml.unwrap_or_else(Incomplete::known_part));
                }
                let folder = normalised_project(
                    &spec
                        .folder_in(self.git.top())
                        .file_name()
                        .unwrap_or_default()
                        .to_string_lossy(),
                );
                let project = spec
                    .project
                    .as_deref()
                    .or(files.iter().find_map(|it| it.value(&["name"])))
                    .unwrap_or(&folder);
                files.iter().any(|yaml| may_declare(yaml, project, &format!("{kind}s"), name))
            },
        )
    }

    /// Returns true if a service creates `resource`.
    fn provides(&self, service: &Service, resource: &Resource) -> bool {
        self.provided_by(service).resources.contains(resource)
    }

    /// Resolves the stacks of a service once, and caches the result for the pass.
    fn provided_by(&self, service: &Service) -> Ref<'_, Provided> {
        let name = service.name.as_str();
        if !self.provided.borrow().contains_key(name) {
            let stacks = Stacks::resolve(service, &self.resolver, &self.state, None, self.clients);
            let mut resources = BTreeSet::new();
            // A service that does not resolve creates nothing in this pass.
            for stack in stacks.iter().flat_map(|stacks| &stacks.list) {
                resources.extend(made_by(stack));
                resources.extend(containers_of(stack.model()));
            }
            let resolution = match stacks {
                Ok(stacks) if stacks.resolve_error.is_none() => Resolution::Resolved,
                Ok(_) | Err(_) => Resolution::Unresolved,
            };
            self.provided.borrow_mut().insert(name.to_owned(), Provided { resources, resolution });
        }
        Ref::map(self.provided.borrow(), |all| &all[name])
    }
}

/// Returns true if a compose file may create the network or volume `name`. `section` is `networks`
/// or `volumes`. The file is not resolved, so a variable in a name matches any text.
fn may_declare(yaml: &Yaml, project: &str, section: &str, name: &str) -> bool {
    let keys =
        yaml.keys(&[section]).into_iter().chain((section == "networks").then_some("default"));
    let mut created_keys = keys.filter(|key| {
        !yaml.keys(&[section, key]).contains(&"external")
            || yaml.value(&[section, key, "external"]) == Some("false")
    });
    // Compare the text before the first variable and after the last one.
    created_keys.any(|key| {
        let written_name = yaml
            .value(&[section, key, "name"])
            .map_or_else(|| format!("{project}_{key}"), str::to_owned);
        written_name.split_once('$').map_or(written_name == name, |(before, rest)| {
            name.starts_with(before)
                && rest.rsplit_once('}').is_none_or(|(_, after)| name.ends_with(after))
        })
    })
}
