//! Lists what the stacks in the working tree request of the host, for `renew validate`. Changes
//! nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::Value;

use super::Contained;
use crate::config::value::privilege::Ask;
use crate::config::{Config, Service, tree_top};
use crate::git::{Tracked, tracked};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::model::Model;
use crate::reconcile::resolve::inputs::survey::{Authors, NamedFiles, Reached, Survey};
use crate::reconcile::resolve::spec::{DEADLINE, scope_in_tree};
use crate::reconcile::source::open::open;
use crate::reconcile::stack::builds;
use crate::sys;
use crate::sys::fs::real;

/// The resolution for a stack that may need its encrypted files to resolve.
const NOT_DECRYPTED: &str = "`renew validate` decrypts nothing; `renew plan` shows what is refused";

/// Lists [`Contained::asked`] for each compose service in the working tree. Does not query the
/// engine, so the owners of existing volumes are unknown. Empty if the service is not contained.
///
/// # Errors
/// Fails if compose is missing or cannot resolve a stack.
pub fn asked_for(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<BTreeMap<String, BTreeSet<Ask>>, Problem> {
    let top = tree_top(&config.repo.dir);
    let git = top.join(".git");
    let closed = [config.state_dir.as_path(), &git];
    let Some(mut contained) = Contained::for_service(service, &top, closed, clients) else {
        return Ok(BTreeMap::new());
    };
    let stacks = in_working_tree(clients, config, service)?;
    stacks.iter().for_each(|(model, _)| contained.learn(Model::new(model)));
    let mut asked: BTreeMap<String, BTreeSet<Ask>> = BTreeMap::new();
    for (model, reached) in &stacks {
        let model = Model::new(model);
        for (name, declared) in model.services() {
            let mut all = contained.asked(model, Some(reached), name);
            all.extend(builds::asked(service, name, declared));
            asked.entry(name.clone()).or_default().extend(all);
        }
    }
    Ok(asked)
}

/// Resolves the stacks of a service in the working tree, each with the files that it reaches outside git.
///
/// # Errors
/// Fails if compose is missing or cannot resolve a stack.
pub(in crate::reconcile::stack) fn in_working_tree(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<Vec<(Value, Reached)>, Problem> {
    let (top, here) = (tree_top(&config.repo.dir), real(&config.repo.dir));
    let (compose, temp) = (clients.compose()?, sys::trust::temp_dir());
    let repository = open(clients, config, service.timeouts.git);
    let tracked = repository.and_then(|repository| tracked::list(&repository)).ok();
    let authors = if service.contained.is_some() { Authors::Contained } else { Authors::Trusted };
    let mut stacks = Vec::new();
    for files in &service.stacks {
        let given = service.env_file.clone().filter(|file| file.is_file());
        let scope = scope_in_tree(service, files, &here, given);
        let mut survey =
            Survey { compose: &compose, scope, root: top.clone(), temp: &temp, on_lead: &|_| () };
        survey.checked_files(authors)?;
        let (text, _) = compose.config(&survey.scope, DEADLINE).map_err(|problem| match service
            .decrypt_command
            .is_empty()
        {
            true => problem,
            false => problem.with_resolution(NOT_DECRYPTED.to_owned()),
        })?;
        let model: Value = serde_json::from_slice(&text).unwrap_or_default();
        survey.scope.project = Some(Model::new(&model).project().to_owned());
        let reached = with_untracked(survey.reached()?, &top, tracked.as_ref());
        stacks.push((model, reached));
    }
    Ok(stacks)
}

/// Adds the untracked inputs in the working tree `top` to the paths outside it, as a survey of an
/// export does. A missing one counts only in an untracked folder.
fn with_untracked(named: NamedFiles, top: &Path, tracked: Option<&Tracked>) -> Reached {
    let NamedFiles { outside: mut reached, files } = named;
    let Some(tracked) = tracked else { return reached };
    for (file, users) in files {
        let Ok(inside) = file.strip_prefix(top) else { continue };
        let decisive = if file.exists() { Some(inside) } else { inside.parent() };
        if decisive.is_some_and(|path| path != Path::new("") && !tracked.has(path)) {
            for user in users {
                reached.entry(user).or_default().insert(file.to_string_lossy().into_owned());
            }
        }
    }
    reached
}
