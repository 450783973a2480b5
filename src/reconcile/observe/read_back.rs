//! Compares the configs and secrets of a container with those of a definition. Changes nothing.
//!
//! Compose's hash has only their names, so `up` with other variables makes a container with the
//! right hash and the wrong content. Only containers whose ids are not on record are read.
//!
//! A program may edit its own config, and that says nothing about the definition. The time of the
//! file tells the two apart: compose sends an archive, which has whole seconds, while the kernel
//! stamps a write with a fraction.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use crate::context::Context;
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::host_path;
use renew_base::sys::sha256::sha256;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerFile, EngineError, State};
use renew_stacks::model::storage::given_files::Supply;
use renew_stacks::model::storage::mounts::clean;
use renew_stacks::model::storage::{decrypted, given_files};
use renew_stacks::stack::Stack;

/// The keys of the configs and secrets in which a container is known to differ from a `definition`
/// of a `stack`.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn differences(
    cx: &Context<'_>,
    stack: &Stack,
    definition: &Value,
    container: &Container,
) -> Result<BTreeSet<String>, Problem> {
    // A mounted file is compared by its path. That works only for a container from renew's working
    // tree, since another checkout has other paths for the same files. Decrypted files are left to
    // `decrypted::are_mounted`.
    let is_from_here =
        container.working_dir.as_deref().map(Path::new) == Some(&stack.folder(cx.git.top()));
    let decrypted: BTreeSet<String> = decrypted::of_definition(definition).into_values().collect();
    let mut keys = BTreeSet::new();
    for (path, file) in given_files::of_definition(definition) {
        let differs = match file.supply {
            Supply::Copied(content) => {
                copy_sha256(cx, container, &path)?.is_some_and(|had| had != sha256(&content))
            }
            Supply::Mounted(source) if is_from_here && !decrypted.contains(&source) => {
                let mount = container.mounts.iter().find(|it| clean(&it.destination) == path);
                mount.is_none_or(|it| real(Path::new(&it.source)) != real(Path::new(&source)))
            }
            Supply::Mounted(_) => false,
        };
        if differs {
            keys.insert(file.key);
        }
    }
    Ok(keys)
}

/// The hash of what compose has copied to a `path` in a container, if that can be known. The result
/// is cached, so that one sync asks the engine only once.
fn copy_sha256(
    cx: &Context<'_>,
    container: &Container,
    path: &str,
) -> Result<Option<String>, Problem> {
    let place = (container.id.clone(), path.to_owned());
    if let Some(known) = cx.facts.copied_files().get(&place) {
        return Ok(known.clone());
    }
    let hash = match read(cx.clients, container, path)? {
        Finding::Content(content) => Some(sha256(&content)),
        Finding::NotYet => return Ok(None),
        Finding::Unknown(why) => {
            log::warn!("{path} in {} is not compared with git: {why}", container.name);
            None
        }
    };
    cx.facts.copied_files().insert(place, hash.clone());
    Ok(hash)
}

/// What a container shows of a file that compose copies into it.
enum Finding {
    /// Compose has copied this. No file, or a folder, counts as empty content.
    Content(Vec<u8>),
    /// Compose 5 copies at the start, which is yet to come.
    NotYet,
    /// Nothing, for this reason.
    Unknown(String),
}

fn read(clients: &Clients<'_>, container: &Container, path: &str) -> Result<Finding, Problem> {
    // For an empty content, compose 5.5.1 mounts the project's folder in the place of the file.
    if container.mounts.iter().any(|mount| clean(&mount.destination) == path) {
        return Ok(Finding::Content(Vec::new()));
    }
    // The engine sets up all mounts in order to read a file, and would create a folder in the place
    // of a source that is gone.
    let mut binds = container.mounts.iter().filter(|mount| mount.kind == "bind");
    if let Some(gone) = binds.find(|mount| host_path::is_gone(Path::new(&mount.source))) {
        return Ok(Finding::Unknown(format!("it mounts {}, which is gone", gone.source)));
    }
    Ok(match ContainerFile::read(clients.engine()?, &container.id, path) {
        Ok(Some(file)) if file.modified.timestamp_subsec_nanos() != 0 => {
            Finding::Unknown("it was written to after compose had copied it".to_owned())
        }
        Ok(Some(file)) => Finding::Content(file.content),
        Ok(None) if container.state == State::Created => Finding::NotYet,
        Ok(None) => Finding::Content(Vec::new()),
        Err(
            error @ (EngineError::Refused { .. }
            | EngineError::Unexpected { .. }
            | EngineError::Broken(..)),
        ) => Finding::Unknown(error.to_string()),
        Err(error) => return Err(error.into()),
    })
}
