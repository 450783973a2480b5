//! Rewrites recorded definitions in the spelling of the installed compose and of this renew.
//!
//! renew detects a change by comparing the recorded definition of a compose service with the one
//! that compose prints. Versions of compose print the same file differently, so an upgrade could
//! recreate every container. Respelling the record before each plan prevents that, even if a commit
//! arrives together with the upgrade. Compose runs at most once for each entry that another version
//! wrote.

use serde_json::{Value, json};

use super::upgrade::definitions::{as_earlier_renew, assume_present};
use super::upgrade::entries;
use super::{Stack, Stacks};
use crate::model::spelling::{CREATE_HOST_PATH, binds, copy, of_compose_2};
use crate::model::{Model, hooks, variables};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::sha256::sha256;
use renew_clients::connections::Clients;
use renew_core::decide::plan::Desired;
use renew_core::state::{Record, ServiceRecord};

/// Respells those entries of a record (the service's state file) whose hash differs from that of
/// the definition in git. A compose service has an entry for its deployed version, and may have
/// more for a change that has begun and for versions that have failed.
///
/// # Errors
/// Fails if compose cannot be run.
pub fn respell(
    clients: &Clients<'_>,
    record: &mut Record,
    stacks: &Stacks,
    desired: &Desired,
) -> Result<(), Problem> {
    // The commit does not resolve, so `stacks` has earlier models, which may be spelt the old way.
    if stacks.resolve_error.is_some() {
        return Ok(());
    }
    for (stack, declared) in stacks.list.iter().zip(&desired.stacks) {
        for (name, service) in stack.model().services() {
            let Some(wanted) = declared.services.get(name).map(|it| &it.definition) else {
                continue;
            };
            for entry in entries(record, stack.project(), name) {
                if entry.compared_sha256() != wanted {
                    respell_entry(clients, entry, stack, &stack.model().definition(service))?;
                }
            }
        }
    }
    Ok(())
}

/// Respells one entry. If it means the same as git's definition, as the installed compose prints
/// it, it takes that definition. Otherwise it keeps its meaning in the new spelling, so that only
/// the real change shows.
fn respell_entry(
    clients: &Clients<'_>,
    entry: &mut ServiceRecord,
    stack: &Stack,
    git_definition: &Value,
) -> Result<(), Problem> {
    let is_other_compose = entry.compose_version != stack.resolved.compose_version;
    // Collect the hashes that git's definition would have had under an earlier renew, and with
    // compose 2.
    let former = as_earlier_renew(git_definition, &entry.image);
    let mut spellings = vec![hash(&former)];
    if is_other_compose {
        spellings.extend(of_compose_2(&former).iter().map(hash));
    }
    // The entry means the same as git's definition if compose had the same inputs, or if git's
    // definition in an older spelling has the entry's hash.
    let means_same = stack.only_compose_changed(entry)
        || spellings.iter().any(|it| it == entry.compared_sha256());
    // `entry.unlike` marks containers that differed from git when renew took them over. The entry
    // then has their real definition if that `is_known`, and otherwise git's of that time.
    let is_known = entry.is_known();
    if !entry.definition["service"].is_object() {
        // The entry of a version that has failed keeps only the hash of its definition.
        if means_same {
            entry.definition_sha256 = hash(git_definition);
        }
        return Ok(());
    }
    // Take git's definition, unless that would overwrite the known definition of such containers.
    if means_same && (entry.unlike.is_none() || !is_known) {
        entry.definition.clone_from(git_definition);
    } else {
        if is_other_compose {
            read_anew(clients, &mut entry.definition, git_definition)?;
        }
        // Remove from `pre_start` hooks what compose has copied into them from their service.
        hooks::inherit(&mut entry.definition["service"], &entry.image);
        assume_present(&mut entry.definition, git_definition);
    }
    entry.definition_sha256 = hash(&entry.definition);
    entry.compose_version.clone_from(&stack.resolved.compose_version);
    // For such containers, git is compared with `declared_sha256`, so respell that too. An unknown
    // definition is marked by the two hashes being equal, so they have to stay equal.
    match &mut entry.unlike {
        Some(unlike) if means_same => unlike.declared_sha256 = hash(git_definition),
        Some(unlike) if !is_known => unlike.declared_sha256.clone_from(&entry.definition_sha256),
        Some(_) | None => {}
    }
    Ok(())
}

/// Has the installed compose read and print a `definition`. If compose rejects it, the definition
/// stays as it is.
fn read_anew(
    clients: &Clients<'_>,
    definition: &mut Value,
    declared: &Value,
) -> Result<(), Problem> {
    // Wrap the definition in a compose file of its own. That file lacks the networks and volumes
    // that the definition refers to, hence `--no-consistency`.
    let (file, _) =
        variables::as_compose_file(&json!({ "services": { "one": definition["service"] } }));
    let model = match clients.compose()?.read(file.as_bytes(), &["--no-consistency"]) {
        Err(problem) if problem.cause == Cause::ComposeConfig => return Ok(()),
        model => model?,
    };
    let Some(service) = Model::new(&model).service("one") else { return Ok(()) };
    let mut service = Model::new(&model).definition(service)["service"].take();
    // Keep renew's own note of the ids of the mounted images.
    copy(ServiceRecord::MOUNTED_IMAGES, &definition["service"], &mut service);
    // Take `label_file` and `create_host_path` from git. Versions of compose differ in what they
    // print of these two, and neither is a property of an existing container.
    copy("label_file", &declared["service"], &mut service);
    for mount in binds(&mut service) {
        let mut all = declared["service"]["volumes"].as_array().into_iter().flatten();
        if let Some(same) = all.find(|it| it["target"] == mount["target"]) {
            copy(CREATE_HOST_PATH, &same["bind"], &mut mount["bind"]);
        }
    }
    definition["service"] = service;
    Ok(())
}

fn hash(definition: &Value) -> String {
    sha256(&definition.to_string())
}
