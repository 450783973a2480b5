//! Resolves stacks from the files as they are checked out, while a run resolves them in a private
//! copy of a commit. `renew validate` uses this to check edits that are not committed yet, and
//! `renew init` to find the host paths that a container of renew has to mount. Changes nothing.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::settings::{Declaration, DeclaredSettings};
use crate::model::Model;
use crate::model::privileges::all_asked_paths;
use crate::resolve::env_file::BYTES_MAX;
use crate::resolve::inputs::file_scan::{Authors, FileScan, NamedFiles, Reached};
use crate::resolve::inputs::included::with_included;
use crate::resolve::settings_places;
use crate::resolve::spec::{DEADLINE, scope_in_tree};
use crate::source::open::open;
use renew_base::problem::Problem;
use renew_base::sys;
use renew_base::sys::disk::fs::{real, text_or_empty};
use renew_clients::connections::Clients;
use renew_clients::git::Tracked;
use renew_clients::git::objects::tracked;
use renew_core::config::stack_settings::KEY;
use renew_core::config::{Config, Service, tree_top};
use renew_core::state::StateDir;

/// The advice that is shown if compose rejects a stack which may need its encrypted files.
const NOT_DECRYPTED: &str = "`renew validate` decrypts nothing; `renew plan` shows what is refused";

/// A stack of the working tree.
pub struct TreeStack {
    /// The model that compose resolves it to.
    pub model: Value,
    /// Its project directory.
    pub folder: PathBuf,
    /// The files that compose may open for it.
    pub files: BTreeSet<PathBuf>,
    /// The paths outside git to which its files and links lead, by compose service.
    pub outside_paths: Reached,
}

/// Resolves the stacks of a service in the working tree.
///
/// # Errors
/// Fails if compose is missing or cannot resolve a stack.
pub fn in_working_tree(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<Vec<TreeStack>, Problem> {
    let repository = open(clients, config, service.timeouts.git);
    // The files that git tracks, or `None` if the repository cannot be read.
    let tracked = repository.and_then(|repository| tracked::list(&repository)).ok();
    let top = tree_top(&config.repo.dir);
    resolve(clients, config, service, |scan| {
        Ok(with_untracked(scan.reached()?, &top, tracked.as_ref()))
    })
}

/// The same, but `outside_paths` stays empty, which saves a run of compose.
///
/// # Errors
/// Fails if compose is missing or cannot resolve a stack.
pub fn without_reach(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<Vec<TreeStack>, Problem> {
    resolve(clients, config, service, |_| Ok(Reached::default()))
}

fn resolve(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
    reach: impl Fn(&FileScan<'_>) -> Result<Reached, Problem>,
) -> Result<Vec<TreeStack>, Problem> {
    let (top, here) = (tree_top(&config.repo.dir), real(&config.repo.dir));
    let (compose, temp) = (clients.compose()?, sys::disk::trust::temp_dir());
    // Compose must never get files of a contained service that the scan below could not check.
    let authors = if service.contained.is_some() { Authors::Contained } else { Authors::Trusted };
    let mut stacks = Vec::new();
    for files in &service.stacks {
        let given = service.env_file.clone().filter(|file| file.is_file());
        let scope = scope_in_tree(service, files, &here, given);
        let mut scan =
            FileScan { compose: &compose, scope, root: top.clone(), temp: &temp, on_lead: &|_| () };
        // List the files that compose may open, and refuse special ones, before compose reads them.
        let files = scan.checked_files(authors)?;
        let (text, _) = compose.config(&scan.scope, DEADLINE).map_err(|problem| {
            match service.decrypt_command.is_empty() {
                true => problem,
                false => problem.with_resolution(NOT_DECRYPTED.to_owned()),
            }
        })?;
        let model: Value = serde_json::from_slice(&text).unwrap_or_default();
        // Look for paths outside git under the project name that compose has chosen.
        scan.scope.project = Some(Model::new(&model).project().to_owned());
        let outside_paths = reach(&scan)?;
        stacks.push(TreeStack { model, folder: scan.scope.directory, files, outside_paths });
    }
    Ok(stacks)
}

/// The paths of the host that a service uses.
#[derive(Default)]
pub struct HostPaths {
    /// The files that compose reads.
    pub inputs: BTreeSet<PathBuf>,
    /// The paths that its stacks mount or build from.
    pub sources: BTreeSet<PathBuf>,
}

/// Finds the host paths of a service as far as possible. If compose cannot resolve a stack, for
/// example because renew's container does not see one of its inputs, the mounts are read from the
/// text of its files.
///
/// # Errors
/// Fails if compose is missing.
pub fn host_paths(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<HostPaths, Problem> {
    let (compose, temp, mut paths) =
        (clients.compose()?, sys::disk::trust::temp_dir(), HostPaths::default());
    for files in &service.stacks {
        let scope =
            scope_in_tree(service, files, &real(&config.repo.dir), service.env_file.clone());
        let scan = FileScan {
            compose: &compose,
            scope,
            root: tree_top(&config.repo.dir),
            temp: &temp,
            on_lead: &|_| (),
        };
        let Ok(inputs) = scan.checked_files(Authors::Trusted) else { continue };
        paths.inputs.extend(inputs);
        if let Ok((text, _)) = compose.config(&scan.scope, DEADLINE) {
            let model: Value = serde_json::from_slice(&text).unwrap_or_default();
            let model = Model::new(&model);
            paths.sources.extend(all_asked_paths(model).map(PathBuf::from));
            continue;
        }
        // Compose has rejected the stack, so parse each file by itself. A mount is then either a
        // mapping with a `source`, or a text such as `./data:/data`.
        for document in scan.scope.files.iter().filter_map(|file| scan.document(file).ok()) {
            let volumes = Model::new(&document).services().flat_map(|(_, it)| it.mounts());
            let sources = volumes.filter_map(|it| {
                it.source().or_else(|| it.0.as_str()?.split_once(':').map(|(source, _)| source))
            });
            paths.sources.extend(sources.map(|it| scan.scope.directory.join(it)));
        }
    }
    Ok(paths)
}

/// Returns the paths outside the working tree `top`, plus the untracked inputs inside it, as a run
/// finds them in its private copy of a commit. A missing file counts only if its folder is
/// untracked.
fn with_untracked(named: NamedFiles, top: &Path, tracked: Option<&Tracked>) -> Reached {
    let NamedFiles { outside: mut reached, files } = named;
    let Some(tracked) = tracked else { return reached };
    for (file, needed_by) in files {
        let Ok(inside) = file.strip_prefix(top) else { continue };
        let decisive = if file.exists() { Some(inside) } else { inside.parent() };
        if decisive.is_some_and(|path| path != Path::new("") && !tracked.has(path)) {
            for compose_service in needed_by {
                reached
                    .entry(compose_service)
                    .or_default()
                    .insert(file.to_string_lossy().into_owned());
            }
        }
    }
    reached
}

/// Reads the `x-renew` settings of a service's stacks. Runs compose only if a file may have some.
///
/// # Errors
/// Fails if compose is missing or cannot read a block.
pub fn settings_in_working_tree(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<DeclaredSettings, Problem> {
    let (here, mut stacks) = (real(&config.repo.dir), Vec::new());
    for (files, first) in service.stacks.iter().filter_map(|files| Some((files, files.first()?))) {
        let text = |file: &Path| text_or_empty(&here.join(file), BYTES_MAX);
        let texts = with_included(files, &text)
            .into_iter()
            .map(|(file, text)| (file.display().to_string(), text));
        // Search the text of the compose files, and of those that they include, for `x-renew`.
        let places =
            settings_places::find(texts, |file| files.iter().any(|own| own == Path::new(file)));
        let mut model = Value::Null;
        // There is a block, so have compose resolve this one stack, which fills in variables.
        if let Some((file, _)) = places.as_ref().and_then(|it| it.blocks.last()) {
            let alone = Service { stacks: vec![files.clone()], ..service.clone() };
            model =
                match in_working_tree(clients, config, &alone).ok().and_then(|mut all| all.pop()) {
                    Some(stack) => stack.model,
                    // The stack may need files or secrets that only its host has. Parse only the
                    // file with the block, and make a model that has nothing else.
                    None => {
                        let (compose, temp, scope) = (
                            clients.compose()?,
                            sys::disk::trust::temp_dir(),
                            scope_in_tree(service, files, &here, None),
                        );
                        let scan = FileScan {
                            compose: &compose,
                            scope,
                            root: here.clone(),
                            temp: &temp,
                            on_lead: &|_| (),
                        };
                        json!({ KEY: scan.document(&here.join(file))?[KEY] })
                    }
                };
        }
        // The keys of `per_service` are checked against the compose services of all profiles.
        let mut names = None;
        if model[KEY]["per_service"].is_object() && model["services"].is_object() {
            let env_file = service.env_file.clone().filter(|file| file.is_file());
            let scope = scope_in_tree(service, files, &here, env_file);
            names = clients.compose()?.all_services(&scope, DEADLINE).ok();
        }
        stacks.push((model, first, places, names));
    }
    let stacks = stacks.iter().map(|(model, file, places, names)| Declaration {
        model,
        file,
        folder: here.join(file).with_file_name(""),
        places: places.as_ref(),
        names: names.as_ref(),
    });
    let record =
        || StateDir::at(&config.state_dir).record(service.name.as_str()).unwrap_or_default();
    Ok(DeclaredSettings::read(service, &Vec::from_iter(stacks), record))
}
