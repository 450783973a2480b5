//! Compares what git declares for a compose service with its release, the version that was last
//! deployed. Changes nothing.
//!
//! It tells a *rotation*, in which existing variables or secrets only get new values, from other
//! changes. A rotated password may go ahead on the old image while a new image waits or is
//! quarantined.

use crate::run::scope::RunScope;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Desired, DesiredService, EnvRestart, ServiceKey};
use renew_core::decide::quarantine::Difference;
use renew_core::state::{Record, ServiceRecord};
use renew_stacks::model::storage::decrypted;
use renew_stacks::model::{Model, edit, inside};
use renew_stacks::stack::{Stacks, declared};

/// Selects the `keys` for which git declares another image reference, definition or number of
/// replicas than the release has, or which git adds or removes.
pub fn redeclared(stacks: &Stacks, desired: &Desired, record: &Record, keys: &Keys) -> Keys {
    let mut keys = keys.clone();
    if keys.is_empty() {
        return keys;
    }
    // Only the planner's view of the record has hashes that are comparable with git's.
    let memory = stacks.memory(record);
    keys.retain(|key| match (desired.service(key), record.service(key).zip(memory.service(key))) {
        (Some(new), Some((old, remembered))) => {
            new.image != old.image
                || new.replicas != old.replicas
                || new.definition != remembered.definition
        }
        (new, old) => new.is_some() || old.is_some(),
    });
    keys
}

/// Compares the release of a compose service with what git declares, apart from the image. Returns
/// `Values` for a rotation, `Nothing` if they are equal, and else `Other`.
pub fn of(
    scope: RunScope<'_>,
    stacks: &Stacks,
    key: &ServiceKey,
    recorded: &ServiceRecord,
    desired: &DesiredService,
) -> Difference {
    let Some((stack, service)) = declared(&stacks.list, key) else { return Difference::Other };
    let definition = stack.model().definition(service);
    // The release has two hashes that may stand for git's definition. One allows for another
    // version of compose, and one for containers that were taken over although they differed from
    // git.
    let is_redefined = stacks.comparable_hash(key, recorded) != desired.definition
        && recorded.compared_sha256() != desired.definition;

    // Collect the repository's files that hold secrets: those under `secrets:`, and the encrypted
    // ones that renew decrypts (`opened`). New content in these is only a new value.
    let secrets = Model::new(&definition).secrets();
    let secret_files = secrets.filter_map(|it| it.file().map(str::to_owned));
    let secret_files = secret_files.chain(decrypted::of_definition(&definition).into_keys());
    let secret_files = Vec::from_iter(secret_files.filter_map(|path| inside(&path, scope.top())));
    let mut changed_files =
        desired.files.iter().filter(|(path, id)| recorded.files.get(*path) != Some(id));

    if recorded.replicas != desired.replicas
        || changed_files.any(|(path, _)| !secret_files.contains(path))
        || is_redefined
            && edit::without_values(&recorded.definition) != edit::without_values(&definition)
    {
        return Difference::Other;
    }
    // The secret env file counts only if the setting is to restart everything when it changes.
    let has_new_env =
        desired.policy.env_restart == EnvRestart::All && recorded.env_sha256 != desired.env;
    if is_redefined || has_new_env || recorded.files != desired.files {
        Difference::Values
    } else {
        Difference::Nothing
    }
}
