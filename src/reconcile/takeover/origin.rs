//! What containers that renew has no record of may have been made from: a stack as a commit declares it, or as
//! their own labels say. Compose's hash of a service tells. Changes nothing.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::Value;

use crate::config::Service;
use crate::decide::plan::{Changes, DesiredStack, Join, Shared};
use crate::docker::compose::Scope;
use crate::docker::engine::{Container, Inspected};
use crate::git::Commit;
use crate::problem::Problem;
use crate::reconcile::context::Context;
use crate::reconcile::model::variables;
use crate::reconcile::observe::definition::{Hashes, hashes_of, join};
use crate::reconcile::resolve::env_file::Env;
use crate::reconcile::resolve::spec::DEADLINE;
use crate::reconcile::resolve::{Resolver, Revision};
use crate::reconcile::stack::desired::read_desired;
use crate::reconcile::stack::{Stack, Stacks};

/// Where compose notes which env files it was given.
const ENV_FILES: &str = "com.docker.compose.project.environment_file";
/// Where compose notes its version.
const VERSION: &str = "com.docker.compose.version";

/// A compose service that has containers and no record.
pub struct Stranger {
    /// Its name.
    pub name: String,
    /// All of its containers, the first replica first.
    pub containers: Vec<Container>,
    /// All about the first.
    pub first: Inspected,
    /// What that one shares with others.
    pub joins: Vec<Join>,
}

impl Stranger {
    /// Whether its containers were made in this folder, as far as they tell.
    #[must_use]
    pub fn is_of(&self, folder: &std::path::Path) -> bool {
        let mut made_in = self.containers.iter().filter_map(|one| one.working_dir.as_deref());
        made_in.all(|one| std::path::Path::new(one) == folder)
    }

    /// Why its label cannot be compared with what compose says here, if so.
    #[must_use]
    pub fn beyond_compare(&self, stack: &Stack, top: &std::path::Path) -> Option<String> {
        let plain = |version: &str| {
            let end = version.find(['-', '+']).unwrap_or(version.len());
            version[..end].trim_start_matches('v').to_owned()
        };
        let made_by = plain(self.first.labels.get(VERSION).map_or("", String::as_str));
        let here = plain(&stack.resolved.compose_version);
        let folder = stack.folder(top).to_string_lossy().into_owned();
        let from = self.containers.iter().find_map(|one| one.working_dir.as_ref());
        if self.containers.iter().any(|one| one.config_hash.is_none()) {
            return Some("it has no label that says what it was made from".to_owned());
        }
        if self.joins.iter().any(|join| join.shared == Shared::Volumes) {
            return Some("it has the volumes of another container".to_owned());
        }
        if made_by != here {
            return Some(format!("it was made by docker compose {made_by}, and {here} is here"));
        }
        from.filter(|from| **from != folder).map(|from| format!("it was made in {from}"))
    }
}

/// A stack as it was declared somewhere.
pub struct Origin {
    /// By which commit; empty if by none.
    pub commit: String,
    /// The stack.
    pub stack: Stack,
    /// The same for the planner.
    pub declared: DesiredStack,
    hashes: [Hashes; 2],
}

impl Origin {
    /// A stack with the hashes that its containers would have. An image alone makes no difference: each
    /// service is taken to have the image that its containers were made from.
    ///
    /// # Errors
    /// When compose cannot be asked.
    pub fn new(
        cx: &Context<'_>,
        (stack, declared): (Stack, DesiredStack),
        commit: &str,
        strangers: &[Stranger],
    ) -> Result<Origin, Problem> {
        let (mut model, _) = variables::for_compose(&stack.resolved.model);
        for one in strangers {
            join(&mut model, &one.name, &one.joins);
            let service = model["services"].get_mut(&one.name);
            let image = service.and_then(|service| service.get_mut("image"));
            if let Some(image) = image.filter(|_| !one.first.image_ref.is_empty()) {
                *image = one.first.image_ref.replace('$', "$$").into();
            }
        }
        let hashes = hashes_of(cx.clients, &stack, model, cx.resolver.temp())?;
        Ok(Origin { commit: commit.to_owned(), stack, declared, hashes })
    }

    /// The same stack as another commit declares it.
    ///
    /// # Errors
    /// When that commit is not here, or compose cannot resolve it there.
    pub fn at(
        cx: &Context<'_>,
        service: &Service,
        (stack, env): (&Stack, &Env),
        commit: &Commit,
        strangers: &[Stranger],
    ) -> Result<Origin, Problem> {
        let compose = cx.clients.compose()?;
        let (temp, skip) = (cx.resolver.temp().to_path_buf(), cx.config.state_dir.clone());
        let revision = Revision { commit, listing: None, services: cx.services() };
        let resolver =
            Resolver::new(cx.git, cx.worktree.repository, revision, &compose, temp, skip);
        resolver.reuse_version(&stack.resolved);
        let resolved = resolver.resolve(&stack.spec, env, cx.clients.clock.now())?;
        let stack = Stack::with_hashed_inputs(stack.spec.clone(), resolved);
        let (list, renamed) = (vec![stack.clone()], Vec::new());
        let (fallen_back, contained) = (None, None);
        let stacks = Stacks { list, env: env.clone(), fallen_back, renamed, contained };
        let desired = read_desired(&stacks, service, cx.git.top(), &Changes::Allowed);
        let declared = desired.stacks.into_iter().next().unwrap_or_default();
        Origin::new(cx, (stack, declared), &commit.id, strangers)
    }

    /// Whether all containers of a service were made from it.
    #[must_use]
    pub fn made(&self, stranger: &Stranger) -> bool {
        let meant: Vec<&String> =
            self.hashes.iter().filter_map(|all| all.get(&stranger.name)).collect();
        let mut labels = stranger.containers.iter().map(|one| one.config_hash.as_ref());
        labels.all(|label| label.is_some_and(|label| meant.contains(&label)))
    }
}

/// The stack out of the files that the label of a container names, as they are now, if the container was made
/// from that: its definition is known then, though no commit has it.
pub fn by_label(cx: &Context<'_>, stack: &Stack, stranger: &Stranger) -> Option<Value> {
    let container = stranger.containers.first().filter(|_| cx.trusts_tree())?;
    let paths = |text: &str| text.split(',').map(PathBuf::from).collect::<Vec<PathBuf>>();
    let files = paths(container.config_files.as_deref()?);
    let env_files = container.labels.get(ENV_FILES).map_or_else(Vec::new, |text| paths(text));
    if !files.iter().chain(&env_files).all(|path| path.is_file()) {
        return None;
    }
    let scope = Scope {
        project: Some(container.project.clone()),
        directory: PathBuf::from(container.working_dir.as_deref()?),
        files,
        env_files,
        profiles: stack.spec.profiles.clone(),
        pwd: None,
        variables: BTreeMap::new(),
    };
    let resolve = || {
        let compose = cx.clients.compose()?;
        let (text, _) = compose.config(&scope, DEADLINE)?;
        let mut model: Value = serde_json::from_slice(&text).unwrap_or_default();
        variables::learn(&compose, &scope, &mut model, cx.resolver.temp(), DEADLINE)?;
        let mut stack = stack.clone();
        stack.resolved.model = model;
        let of_it = std::slice::from_ref(stranger);
        Origin::new(cx, (stack, DesiredStack::default()), "", of_it)
    };
    let origin: Result<Origin, Problem> = resolve();
    let origin = origin.inspect_err(|problem| log::debug!("{problem}")).ok()?;
    let model = origin.stack.model();
    let service = model.service(&stranger.name).filter(|_| origin.made(stranger))?;
    Some(model.definition(service))
}
