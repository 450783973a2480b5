//! Finds the files that would reach a container still encrypted with sops. Changes nothing.
//!
//! A container that gets ciphertext in place of its password will probably not work. So the planner
//! is told of each encrypted secret that is new to a compose service. Ciphertext that the release
//! has already, and the encrypted secrets of a build, only get a warning, since the program may
//! decrypt them itself.

use std::path::Path;

use crate::run::scope::RunScope;
use renew_base::problem::foreign::decrypt::extension_if_sops;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::Container;
use renew_core::decide::plan::{Desired, EncryptedSecret, ServiceKey};
use renew_core::decide::waves::reachable;
use renew_core::state::Record;
use renew_stacks::resolve::export::PROGRAM;
use renew_stacks::stack::Stacks;

/// Lists in `encrypted_files` of each desired stack the encrypted secrets that are new to their compose
/// services. ("Sealed" means encrypted with sops.) Does nothing if the target commit does not
/// resolve.
pub(in crate::run::targets) fn enter(
    scope: RunScope<'_>,
    stacks: &Stacks,
    record: &Record,
    desired: &mut Desired,
) {
    for (stack, declared) in
        stacks.list.iter().zip(&mut desired.stacks).filter(|_| stacks.resolve_error.is_none())
    {
        declared.encrypted_files.clear();
        let past_of = |name: &str| record.service(&ServiceKey::new(stack.project(), name));
        for (name, files) in &stack.resolved.encrypted_files {
            for file in &files.secrets {
                // The git object id of the file in the release, the version that was last deployed.
                // If that was made in the folder of another tool (`elsewhere`), the tool may have
                // decrypted the file, so its containers may never have had the ciphertext.
                let released_id = past_of(name)
                    .filter(|recorded| recorded.elsewhere.is_none())
                    .and_then(|recorded| recorded.files.get(file));
                // The release has ciphertext already: the same file, or an earlier encrypted
                // version.
                if released_id.is_some_and(|id| {
                    Some(id) == stack.resolved.sources.get(file) || is_encrypted(scope, id)
                }) {
                    continue;
                }
                let depends_on = stack.model().depends_on();
                // If this compose service has never been deployed, the equally new ones that depend
                // on it cannot start without it.
                let is_new_dependent = |other: &&String| {
                    past_of(other).or(past_of(name)).is_none()
                        && reachable(other, &depends_on).contains(name)
                };
                let (service, file, dependents) = (
                    name.clone(),
                    file.clone(),
                    depends_on.keys().filter(is_new_dependent).cloned().collect(),
                );
                declared.encrypted_files.push(EncryptedSecret {
                    service,
                    file,
                    replaces_plain: released_id.is_some(),
                    dependents,
                });
            }
        }
    }
}

/// Returns true if a git object is a file of sops. The id of an executable file has the suffix
/// `PROGRAM`, which git does not know.
fn is_encrypted(scope: RunScope<'_>, object_id: &str) -> bool {
    let content = scope.cx.git.content_of(object_id.trim_end_matches(PROGRAM));
    content.is_ok_and(|content| extension_if_sops(&String::from_utf8_lossy(&content)).is_some())
}

/// Warns of the ciphertext that containers get or have, except for the new secrets that `enter` has
/// reported to the planner. The configuration can silence these warnings.
pub fn warnings(
    scope: RunScope<'_>,
    stacks: &Stacks,
    desired: &Desired,
    containers: &[Container],
) -> Vec<Problem> {
    let mut all = Vec::new();
    let mut warn = |name: &str, file: &str, resolution: &str| {
        let message = format!("{name} gets {file} as it is, encrypted with sops");
        all.push(Problem::setup(Cause::EncryptedFile, message, resolution));
    };
    for (stack, declared) in stacks.list.iter().zip(&desired.stacks) {
        for (name, files) in &stack.resolved.encrypted_files {
            let is_new = |file: &&String| {
                declared.encrypted_files.iter().any(|it| it.service == *name && it.file == **file)
            };
            for file in files.secrets.union(&files.others).filter(|file| !is_new(file)) {
                warn(
                    name,
                    file,
                    "set \"decrypt_files\": true and a decrypt_command, unless the program decrypts it",
                );
            }
        }
        // A container that renew has taken over was not recreated, so it may still mount the
        // ciphertext of a file that renew decrypts.
        for Container { compose_service: name, mounts, .. } in
            containers.iter().filter(|it| it.project == stack.project())
        {
            let is_mounted = |file: &&String| {
                mounts.iter().any(|it| Path::new(&it.source) == scope.top().join(file))
            };
            // `opened` has the files that renew decrypts for containers.
            for file in stack.resolved.plain_places.keys().filter(is_mounted) {
                let command = format!(
                    "renew compose {} -- up -d --no-deps --force-recreate {name}",
                    scope.name()
                );
                warn(
                    name,
                    file,
                    &format!("its next container gets the plain text; `{command}` makes one"),
                );
            }
        }
    }
    all.dedup();
    all.retain(|_| !scope.cx.config.acknowledges(Some(scope.service), &Cause::EncryptedFile));
    all
}
