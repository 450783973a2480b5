//! Tells the operator how to update the stack that renew itself runs in. renew only observes that
//! stack, since replacing its own container would end the run that does it. The warning gives the
//! `docker compose` command to run by hand, where such a command works.

use std::path::Path;

use super::Stacks;
use crate::config::Service;
use crate::docker::compose::Scope;
use crate::problem::{Cause, Problem};
use crate::stacks::resolve::spec::scope_in_tree;
use crate::sys::container;
use crate::text::sanitize::shell_word;

/// Returns the warning if renew runs in one of the service's stacks. `here` is `repo.dir`.
pub fn warning(service: &Service, stacks: &Stacks, here: &Path) -> Option<Problem> {
    // The container that renew runs in, if it runs in one.
    let own = container::own()?;
    let index = stacks.list.iter().position(|stack| stack.runs_renew())?;
    let message =
        format!("renew runs in this stack, as the container {}, and so only observes it", own.name);
    // Suggest a command only if compose made renew's container and the stack is still in git.
    // Compose by hand would also bypass the limits of `contained`, and would get neither decrypted
    // files nor the output of `env_command`.
    let works_by_hand = own.compose.is_some()
        && stacks.leaving.is_none()
        && service.contained.is_none()
        && service.env_command.is_empty()
        && stacks.list[index].resolved.decrypted.is_empty();
    let files = service.stacks.get(index).filter(|_| works_by_hand);
    let resolution = files.map_or("change it with the tool that started it".to_owned(), |files| {
        let scope = Scope {
            project: own.project().map(str::to_owned),
            ..scope_in_tree(service, files, here, service.env_file.clone())
        };
        let options = Vec::from_iter(scope.args().into_iter().map(shell_word)).join(" ");
        // An image name without a slash is taken for a local build (`make image`), which no
        // registry has.
        let pull = if own.image.contains('/') { " --pull always" } else { "" };
        format!("to update it, run `docker compose {options} up -d{pull}` on the host")
    });
    Some(Problem::setup(Cause::OwnStack, message, resolution))
}
