//! Keeps a stack from losing a file of the host that nobody has removed.
//!
//! A backup may mount the tree for a minute, or a commit may rename the folder. The file cannot count then. But
//! to recreate the containers without it would take their ports or variables while nobody is there. So the
//! stack is blocked, and runs on as it is.

use std::collections::BTreeMap;

use super::{Choice, Chooser, Folder};
use crate::config::default_files::ENV;
use crate::config::discover::reasons::{Flaw, Unused};
use renew_base::maps::IntoMap;
use renew_base::sys::disk::fs::Stamp;

impl Chooser<'_> {
    /// Finds a file that the stack runs with, that the host still has, and that a `choice` lacks.
    pub(super) fn lost_file(&self, choice: &Choice) -> Option<Flaw> {
        if let Some(flaw @ Flaw::LeftIn(former)) = &self.before.flaw {
            let former = Folder { path: former, ..self.folder };
            let is_left = |name: &String| {
                former.has_say(name) && !self.is_in_git(name) && !self.is_of_host(name)
            };
            if !choice.files.is_empty() && self.before.stamps.keys().any(is_left) {
                return Some(flaw.clone());
            }
        }
        for (name, why) in &choice.unused {
            let is_lost = match why {
                Unused::Writable => {
                    self.before.stamps.contains_key(name) || self.is_untracked_list(name)
                }
                // Whoever turns these settings on means to do without the files of the host.
                Unused::Unsigned | Unused::Contained => self.is_untracked_list(name),
                Unused::NotMadeWith
                | Unused::Displaced
                | Unused::Dormant
                | Unused::Encrypted
                | Unused::Flawed(_) => false,
            };
            if is_lost {
                return Some(Flaw::Distrusted(name.clone(), Box::new(why.clone())));
            }
        }
        None
    }

    /// The files of the last choice, unless a container may have written one of them since it counted.
    pub(super) fn counted(&self) -> &[String] {
        let Choice { files, stamps, flaw, .. } = self.before;
        let Some(Flaw::Distrusted(name, _)) = flaw else { return files };
        let is_unchanged = stamps.contains_key(name)
            && stamps.iter().all(|(name, stamp)| *stamp == Stamp::of(&self.folder.place(name)));
        if is_unchanged { files } else { &[] }
    }

    /// The stamps of the files of the host that count in a `choice`. A blocked stack keeps its own.
    pub(super) fn stamps(&self, choice: &Choice) -> BTreeMap<String, Stamp> {
        if choice.flaw.is_some() {
            return self.before.stamps.clone();
        }
        let mut names = choice.files.clone();
        if !choice.admitted_list.is_empty() {
            names.push(ENV.to_owned());
        }
        names.retain(|name| self.is_of_host(name));
        names
            .into_iter()
            .map(|name| (name.clone(), Stamp::of(&self.folder.place(&name))))
            .into_map()
    }

    /// Returns true for an `.env` that git has left to the host while its `COMPOSE_FILE` counted.
    fn is_untracked_list(&self, name: &str) -> bool {
        let Choice { in_git, unused, flaw, .. } = self.before;
        let was_tracked = !in_git.compose_file.is_empty() && !unused.contains_key(ENV);
        let was_lost = matches!(flaw, Some(Flaw::Distrusted(lost, _)) if lost == ENV);
        name == ENV && (was_tracked || was_lost)
    }
}
