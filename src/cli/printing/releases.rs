//! Formats the releases that a service can go back to.

use crate::status::time::minute;
use crate::status::{KeptImage, KeptRelease};
use renew_base::text::sanitize::short_id;
use renew_core::state::snapshots::REPLACES;
use renew_stacks::source::target::short;

/// Lists the releases, the newest first, each with the command that returns to it.
pub fn lines(name: &str, current: u64, releases: &[KeptRelease]) -> Vec<String> {
    if current == 0 {
        return Vec::new();
    }
    if releases.is_empty() {
        return vec![format!("{name} is on release {current}; there is no other to go back to.")];
    }
    let mut lines = vec![format!("{name} is on release {current}, and can go back to:")];
    for KeptRelease { id, at, commit, other_images, snapshot } in releases.iter().rev() {
        let when = at.map(|at| format!(" of {}", minute(at))).unwrap_or_default();
        lines.push(format!("  release {id}{when}, commit {}", short(commit)));
        for KeptImage { compose_service, declared, image_id } in other_images {
            let declared = declared.as_deref().unwrap_or("another image");
            lines.push(match short_id(image_id) {
                "" => format!("    {compose_service}: had no container"),
                id => format!("    {compose_service}: {declared} ({id})"),
            });
        }
        let command = format!("renew rollback {name} --to {id}");
        match snapshot.map(minute) {
            Some(taken) => lines.extend([
                format!("    -> `{command} --with-data` also {REPLACES} that of {taken}"),
                format!("    -> `{command}` keeps the present data, which that release may be unable to read"),
            ]),
            None => lines.push(format!("    -> `{command}`")),
        }
    }
    lines
}
