//! `x-renew`: the settings that a stack has in its compose file. They have the keys and the parser of
//! renew.json, and the field table says which of them a commit may have.

mod git_wins;
mod ids;
mod jobs;
mod keys;
mod origins;
mod outdated;
mod overlay;
mod sites;
#[cfg(test)]
mod tests;

use std::path::Path;

pub use crate::decide::settings::Block;
pub use git_wins::listed_files;
pub use ids::ID_CHARS;
pub use jobs::{JobTiming, jobs_on, listed_jobs};
pub(super) use keys::allowed;
pub use keys::{GIT_WINS, IdList, JOBS, KEY, SITES};
pub use origins::HostSettings;
pub use origins::{Origin, Setting};
pub use outdated::excluded_from_outdated;
pub use sites::listed_sites;

use super::Service;
use super::diagnostic::{Diagnostic, Sink};
use super::json::{self, Node};
use super::unknown_keys::{self, Shape, join};
use super::value::ValueError;

impl Block {
    /// Lays the settings over a service. Returns the errors and the warnings, with their key paths only.
    pub fn apply_to(&self, service: &mut Service) -> (Vec<Diagnostic>, Vec<Diagnostic>) {
        let (text, mut sink) = (self.settings.to_string(), Sink::default());
        match json::parse(&text) {
            Ok(mut root) => {
                let document = unknown_keys::document();
                let entry = document.keys["services"].items.as_deref().unwrap_or(document);
                for known in [entry, document] {
                    refuse_forbidden(&mut root, KEY, known, allowed(), &mut sink);
                }
                jobs::refuse_blank(&root, &mut sink);
                unknown_keys::walk(allowed(), &mut root, KEY, &mut sink);
                for list in IdList::ALL {
                    ids::check(&root, list, &mut sink);
                }
                sites::check(&root, &mut sink);
                git_wins::check(&root, &mut sink);
                outdated::check(&root, &mut sink);
                jobs::check(&root, &mut sink);
                overlay::read(&root, self.only_for.as_ref(), service, &mut sink);
            }
            Err(error) => sink.error(0, KEY, error),
        }
        sink.finish(Path::new(""), &text)
    }
}

/// Reports and removes the keys that renew.json knows and a commit may not have.
fn refuse_forbidden(node: &mut Node, path: &str, known: &Shape, allowed: &Shape, sink: &mut Sink) {
    let json::Value::Object(members) = &mut node.value else { return };
    members.retain_mut(|member| {
        let path = join(path, &member.key);
        match (known.below(&member.key), allowed.below(&member.key)) {
            (Some(known), Some(allowed)) => {
                refuse_forbidden(&mut member.node, &path, known, allowed, sink)
            }
            (Some(_), None) => {
                sink.error(
                    member.offset,
                    path,
                    ValueError::new("a commit may not set this", "move it to renew.json"),
                );
                return false;
            }
            (None, _) => {}
        }
        true
    });
}
