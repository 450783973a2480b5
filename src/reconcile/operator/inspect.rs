//! Gathers the facts that `renew doctor` judges. It resolves every stack at the commit that the
//! next sync would choose, so that an unset variable or an impossible snapshot shows before a
//! deployment meets it. Asks no registry and changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::context::Context;
use crate::observe::extra_networks;
use crate::pass::{PassRequest, with_preview_context};
use crate::preflight::exposure::{Exposure, exposures};
use crate::preflight::named_in_mode;
use crate::report::Commits;
use crate::sites::are_checked;
use crate::sites::named::{self, StackSite};
use crate::sites::routers;
use crate::snapshots::cover;
use crate::snapshots::cover::Cover;
use crate::snapshots::data_scan::DataScanner;
use crate::snapshots::obstacles::Probe;
use crate::verify::coverage::{self, Gap};
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_base::secrets::{self, RunSecrets};
use renew_clients::connections::Clients;
use renew_core::config::{Config, Service};
use renew_core::decide::plan::{Changes, Resource};
use renew_core::decide::snapshots::Method;
use renew_stacks::model::privileges::all_asked_paths;
use renew_stacks::resolve::decrypt::{ReadBy, decrypt};
use renew_stacks::stack::desired::read_desired;
use renew_stacks::stack::ignored_keys::misreadings;
use renew_stacks::stack::providers::{made_by, taken_by};
use renew_stacks::stack::secrets::of_service;
use renew_stacks::stack::{Stack, Stacks, policy};

/// The repository and its stacks as the next sync would find them.
pub struct Inspection {
    /// The commit of the working tree, and the target.
    pub commits: Commits,
    /// The error of the fetch.
    pub fetch_error: Option<Problem>,
    /// The reason why the newest commit is not the target.
    pub refused: Option<Problem>,
    /// The services of this host, with their names.
    pub services: Vec<(String, Result<ServiceFacts, Problem>)>,
    /// Maps an external network or volume to the service that seems to declare it, but does not
    /// resolve.
    pub providers: BTreeMap<Resource, String>,
    /// The secrets of each service, which its facts may have in them.
    pub secrets: BTreeMap<String, RunSecrets>,
}

/// A service whose stacks resolve.
pub struct ServiceFacts {
    /// Its stacks.
    pub stacks: Vec<StackFacts>,
    /// A warning for each mount of the git directory or the state directory.
    pub exposures: Vec<String>,
    /// The obstacles that its next snapshot would meet.
    pub snapshot_obstacles: Vec<Problem>,
    /// What that snapshot would copy.
    pub covers: Vec<Cover>,
    /// The compose services that a verification cannot judge fully.
    pub gaps: BTreeMap<Gap, Vec<String>>,
    /// A warning for each compose service that gets a reference in place of a secret.
    pub references: Vec<Problem>,
    /// A warning for each health check that has never passed.
    pub broken_checks: Vec<Problem>,
    /// A warning for each network that was joined by hand.
    pub extra_networks: Vec<Problem>,
    pub verifies_sites: bool,
    /// Its sites, if `verify.sites` is on.
    pub sites: Vec<StackSite>,
    /// A warning for each router of Traefik that another stack has too.
    pub router_clashes: Vec<Problem>,
}

/// A resolved stack.
pub struct StackFacts {
    /// Its compose project.
    pub project: String,
    /// Its compose files in the working tree.
    pub files: Vec<PathBuf>,
    /// Its compose services.
    pub services: BTreeSet<String>,
    /// The resources that it creates, as `network NAME` and `volume NAME`.
    pub makes: BTreeSet<Resource>,
    /// The external resources that it needs, in the same form.
    pub takes: BTreeSet<Resource>,
    /// The images that follow a registry.
    pub followed: BTreeSet<String>,
    /// The variables that nothing sets.
    pub unset: Vec<String>,
    /// The problem of values that are still encrypted.
    pub encrypted: Option<Problem>,
    /// The paths of the host that it mounts or builds from.
    pub host_paths: BTreeSet<PathBuf>,
}

/// Inspects the services of this host. The caller hides the secrets of each.
///
/// # Errors
/// Fails if the repository, the state or compose is not available.
pub fn inspect(clients: &Clients<'_>, config: &Config) -> Result<Inspection, Problem> {
    with_preview_context(clients, &PassRequest::for_all(config), |cx, fetch_error| {
        let (mut services, mut secrets) = (Vec::new(), BTreeMap::<_, RunSecrets>::new());
        for service in config.here() {
            let _own = secrets.entry(service.name.to_string()).or_default().enter();
            services.push((service.name.to_string(), facts(cx, service)));
        }
        // A stack may need an external network or volume that a broken service would create. Find
        // that service, so that the report can name it.
        let unresolved = Vec::from_iter(
            config.here().zip(&services).filter(|(_, (_, facts))| facts.is_err()).map(|(it, _)| it),
        );
        let needed: BTreeSet<&Resource> = services
            .iter()
            .flat_map(|(_, facts)| facts)
            .flat_map(|it| &it.stacks)
            .flat_map(|it| &it.takes)
            .collect();
        let provider = |resource: &Resource| {
            Some((
                resource.clone(),
                unresolved.iter().find(|it| cx.seems_to_declare(it, resource))?.name.to_string(),
            ))
        };
        let providers = needed.into_iter().filter_map(provider).into_map();
        Inspection {
            commits: cx.commits(),
            fetch_error,
            refused: cx.worktree.choice.refused.clone(),
            services,
            providers,
            secrets,
        }
    })
}

/// The external resources of a stack, with the networks that a `network_mode` names.
fn needed_by(stack: &Stack) -> BTreeSet<Resource> {
    let model = stack.model();
    let modes = model.services().filter_map(|(_, service)| named_in_mode(service));
    let mut needed = taken_by(stack);
    needed.extend(modes.map(Resource::Network));
    needed
}

/// The images of a stack that are not built, and whose tags renew follows in their registries.
fn followed(service: &Service, stack: &Stack) -> BTreeSet<String> {
    let (model, mut images) = (stack.model(), BTreeSet::new());
    for (name, declared) in model.services() {
        if !declared.has_build() && policy::fetch(service, name, declared).follows() {
            images.insert(model.image(name, declared));
        }
    }
    images
}

fn facts(cx: &Context<'_>, service: &Service) -> Result<ServiceFacts, Problem> {
    secrets::know(of_service(service));
    let stacks = Stacks::resolve(service, &cx.resolver, &cx.state, None, cx.clients)?;
    // The commit does not resolve, and the stacks are only those of an earlier run.
    if let Some(problem) = stacks.resolve_error {
        return Err(problem.without_secrets());
    }
    let blocks = stacks.settings.as_ref().map_or(&[][..], |it| &it.blocks);
    let service = &service.with_settings(blocks);
    // The stack may come from the cache, which does not show that the key is still there. So each
    // encrypted file is decrypted once more.
    for file in stacks.list.iter().flat_map(|stack| &stack.resolved.decrypted) {
        decrypt(service, file, ReadBy::Container, &cx.resolver, cx.clients)?;
    }
    let facts = stacks.list.iter().map(|stack| StackFacts {
        project: stack.project().to_owned(),
        files: stack.files(cx.git.top()),
        services: stack.resolved.services.clone(),
        makes: made_by(stack),
        takes: needed_by(stack),
        followed: followed(service, stack),
        unset: stack.resolved.warnings.clone(),
        encrypted: stack.encrypted(),
        host_paths: all_asked_paths(stack.model()).map(PathBuf::from).collect(),
    });
    let exposures = exposures(cx, service, &stacks.list).iter().map(Exposure::warning).collect();
    let desired = read_desired(cx.config, &stacks, service, cx.git.top(), &Changes::Allowed);
    let (method, probe) = match service.takes_snapshots(Method::Stopped) {
        true => (Method::Stopped, Probe::Everywhere),
        false => (Method::Live, Probe::InDoubt),
    };
    let scanner = DataScanner { cx, service, stacks: &stacks, desired: &desired, method, probe };
    let snapshot_obstacles = scanner.lasting_obstacles();
    let has_cover = service.takes_snapshots(method) && snapshot_obstacles.is_empty();
    // An obstacle that may be temporary is left for `renew plan` to report.
    let covers = has_cover.then(|| cover::of(&scanner).ok()).flatten().unwrap_or_default();
    // An engine that does not answer is reported by another check of `renew doctor`.
    let gaps = coverage::gaps(cx.clients, service, &stacks.list).unwrap_or_default();
    let references = stacks.list.iter().flat_map(misreadings).collect();
    let record = cx.state.record(service.name.as_str()).unwrap_or_default();
    let advice = cx.clients.engine().and_then(|it| extra_networks::advice(it, &record, &stacks));
    Ok(ServiceFacts {
        stacks: facts.collect(),
        exposures,
        snapshot_obstacles,
        covers,
        gaps,
        broken_checks: coverage::broken_checks(cx.clients, service, &stacks, &record)
            .unwrap_or_default(),
        references,
        extra_networks: advice.unwrap_or_default(),
        verifies_sites: are_checked(service),
        sites: if are_checked(service) {
            named::of_stacks(&stacks.list, blocks)
        } else {
            Vec::new()
        },
        router_clashes: routers::clashes(cx.clients, &stacks.list, |_| true).unwrap_or_default(),
    })
}
