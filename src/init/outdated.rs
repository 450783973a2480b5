//! Has the daemon tell of newer tags each week, unless a bot proposes them already.

use std::path::Path;

use super::discover::tree::{Tree, name_of};
use super::draft::{Draft, GIT_DEADLINE};
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::git;

const MONDAY_MORNING: &str = "0 8 * * 1";

/// Writes `outdated.schedule` into a complete draft.
///
/// # Errors
/// Fails if the working tree cannot be listed.
pub fn configure(clients: &Clients<'_>, draft: &mut Draft) -> Result<(), Problem> {
    let git = git::open(&draft.load()?.config.repo.dir, GIT_DEADLINE, clients.exec.as_ref())?;
    if !Tree::of(&git)?.files.iter().any(|file| is_of_bot(file)) {
        draft.outdated.insert("schedule", MONDAY_MORNING.to_owned());
    }
    Ok(())
}

/// Returns true for the configuration of Renovate or Dependabot, at the top or in a folder of a forge.
fn is_of_bot(file: &Path) -> bool {
    let folder = file.parent().and_then(Path::to_str).unwrap_or_default();
    let (stem, ending) = name_of(file).rsplit_once('.').unwrap_or_default();
    ["", ".github", ".gitlab", ".gitea", ".forgejo"].contains(&folder)
        && matches!(
            (stem, ending),
            ("renovate" | ".renovaterc", "json" | "json5" | "jsonc")
                | ("", "renovaterc")
                | ("dependabot", "yml" | "yaml")
        )
}
