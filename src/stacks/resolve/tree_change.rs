//! Tells which services the step from one tree to another changes, without compose.
//!
//! A cached model knows the paths that its stack reads. But it may be of an older version of the stack,
//! which is paused or does not resolve. The stack's whole folder then counts, and if its files have begun
//! to lead out of that folder, any path may.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::input_set::hash;
use super::spec::StackSpec;
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::path::is_yaml;
use renew_clients::git::objects::tree;
use renew_clients::git::{EntryKind, Git, Listing};
use renew_core::config::{Config, Service};
use renew_core::state::repository::seen::{Part, Sequel};
use renew_core::state::{InputSet, StateDir};

/// The most files that are read for one answer. Each costs git processes under the lock of the repository.
const FILES_MAX: usize = 20;
/// The largest of them, which is the limit of a compose file.
const BYTES_MAX: u64 = 1 << 20;

/// The difference between two trees.
pub struct TreeChange<'a> {
    git: &'a Git<'a>,
    before: Tree,
    after: Tree,
    /// The paths that differ, without folders.
    paths: BTreeSet<String>,
}

struct Tree {
    id: String,
    listing: Arc<Listing>,
}

/// The paths that a service reads.
#[derive(Default)]
pub struct Reach {
    paths: BTreeSet<String>,
    /// These count with everything below them.
    folders: BTreeSet<PathBuf>,
    /// True if it may read any other path too.
    is_open: bool,
}

impl Reach {
    fn has(&self, path: &str) -> bool {
        self.paths.contains(path) || Path::new(path).ancestors().any(|it| self.folders.contains(it))
    }
}

impl<'a> TreeChange<'a> {
    /// Returns `None` if a tree cannot be listed in full.
    pub fn between(git: &'a Git<'a>, before: &str, after: &str) -> Option<TreeChange<'a>> {
        let list = |id: &str| {
            let listing = tree::shared(git, id).inspect_err(|problem| log::debug!("{problem}"));
            Some(Tree { id: id.to_owned(), listing: listing.ok().filter(|it| it.is_whole())? })
        };
        let (after, before) = (list(after)?, list(before)?);
        let mut paths = BTreeSet::new();
        for (one, other) in [(&before, &after), (&after, &before)] {
            let files = one.listing.entries().filter(|it| it.kind != EntryKind::Folder);
            let differing = files.filter(|it| other.listing.entry(it.path) != Some(*it));
            paths.extend(differing.map(|it| it.path.to_owned()));
        }
        Some(TreeChange { git, before, after, paths })
    }

    /// Returns true if anything differs at or below a `path`.
    pub fn changes(&self, path: &Path) -> bool {
        self.paths.iter().any(|it| Path::new(it).starts_with(path))
    }

    /// Finds what a `service` reads in the two trees.
    pub fn reach(&self, config: &Config, service: &Service) -> Reach {
        let (state, base) = (StateDir::at(&config.state_dir), self.git.base());
        let has_file = |path: &Path| {
            let path = base.join(path);
            let entry = self.after.listing.entry(&path.to_string_lossy());
            entry.is_some_and(|it| it.kind != EntryKind::Folder)
        };
        // An `env_command` may read any file.
        let mut reach = Reach { is_open: !service.env_command.is_empty(), ..Reach::default() };
        let env_file = service.env_file.as_deref().map(real);
        let tracked = env_file.as_deref().and_then(|it| self.git.inside(it));
        reach.paths.extend(tracked.map(|path| path.to_string_lossy().into_owned()));
        for (index, files) in service.stacks_in(&has_file).iter().enumerate() {
            let spec = StackSpec::new(service, files, base);
            let named = spec.files.iter().chain(spec.variable_files.iter().map(|it| &it.path));
            reach.paths.extend(named.map(|path| path.to_string_lossy().into_owned()));
            let cached = state.cached(service.name.as_str(), index).map(|it| it.input_set);
            // With `env_names` it has the whole tree, since renew cannot tell what compose reads.
            reach.is_open |= cached.as_ref().is_some_and(|it| it.env_names.is_some());
            let known = cached.filter(|it| it.env_names.is_none());
            if let Some(known) = &known {
                reach.paths.extend(known.paths.iter().cloned());
                reach.folders.extend(known.whole.iter().map(PathBuf::from));
                let holds = |it: &Tree| hash(self.git, known, &it.id, &it.listing) == known.sha256;
                if holds(&self.before) || holds(&self.after) {
                    continue;
                }
            }
            let folder = spec.folder();
            let others = config.here().filter(|other| other.name != service.name);
            let mut files_of_others = others.flat_map(|other| other.stacks.iter().flatten());
            if files_of_others.any(|file| base.join(file).starts_with(&folder)) {
                reach.is_open |= self.changes(&folder);
            } else {
                reach.folders.insert(folder);
            }
            // That starts git, so it is asked only if nothing else gives the change a part.
            if self.part_in(&reach).is_none() && self.may_lead_further(&reach, known.as_ref()) {
                reach.is_open = true;
            }
        }
        reach
    }

    /// The part that this change has in a service with that `reach`.
    pub fn part_in(&self, reach: &Reach) -> Option<Part> {
        if self.paths.iter().any(|path| reach.has(path)) {
            return Some(Part::Changes);
        }
        (reach.is_open && !self.paths.is_empty()).then_some(Part::MayChange)
    }

    /// Tells if a `later` change leaves all that this one does within a `reach`.
    pub fn sequel(&self, later: &TreeChange<'_>, reach: &Reach) -> Sequel {
        let is_edited = |path: &&String| {
            reach.has(path) && self.after.listing.entry(path) != later.after.listing.entry(path)
        };
        let is_kept = |path: &String| {
            let before = match self.before.listing.entry(path) {
                Some(_) => self.text(&self.before, path)?,
                None => String::new(),
            };
            Some(keeps_lines(
                &before,
                &self.text(&self.after, path)?,
                &self.text(&later.after, path)?,
            ))
        };
        let edited = Vec::from_iter(self.paths.iter().filter(is_edited));
        match edited.len() <= FILES_MAX && edited.into_iter().all(|it| is_kept(it) == Some(true)) {
            true => Sequel::Keeps,
            false => Sequel::Replaces,
        }
    }

    /// Returns true unless each way out of a folder that the YAML files in a `reach` name was in the `known`
    /// version too.
    fn may_lead_further(&self, reach: &Reach, known: Option<&InputSet>) -> bool {
        let ways_out = |text: &str| -> BTreeSet<String> {
            let words = text.split(|c: char| c.is_whitespace() || "\"',[]{}".contains(c));
            words.filter(|word| word.contains("..")).map(str::to_owned).collect()
        };
        let entries = self.after.listing.entries().filter(|it| it.kind != EntryKind::Folder);
        let files = Vec::from_iter(entries.filter(|it| is_yaml(it.path) && reach.has(it.path)));
        files.len() > FILES_MAX
            || files.iter().any(|file| {
                let Some(now) = self.text(&self.after, file.path) else { return true };
                let then = known.and_then(|it| self.git.content_at(&it.tree, file.path).ok()?);
                !ways_out(&now)
                    .is_subset(&ways_out(&String::from_utf8_lossy(&then.unwrap_or_default())))
            })
    }

    /// Returns `None` unless the `path` is a small file with text.
    fn text(&self, tree: &Tree, path: &str) -> Option<String> {
        let entry = tree.listing.entry(path).filter(|it| it.size <= BYTES_MAX)?;
        matches!(entry.kind, EntryKind::File | EntryKind::Program).then_some(())?;
        String::from_utf8(self.git.content_at(&tree.id, path).ok()??).ok()
    }
}

/// Returns true if the text `now` has each line that came between `before` and `after`, and none that went.
fn keeps_lines(before: &str, after: &str, now: &str) -> bool {
    let mut counts: BTreeMap<&str, [usize; 3]> = BTreeMap::new();
    for (version, text) in [before, after, now].into_iter().enumerate() {
        text.lines().for_each(|line| counts.entry(line).or_default()[version] += 1);
    }
    counts.retain(|_, [before, after, _]| before != after);
    // Counts cannot follow a change that only moves lines.
    !counts.is_empty()
        && counts.values().all(|[before, after, now]| match after > before {
            true => now >= after,
            false => now <= after,
        })
}

#[cfg(test)]
mod tests {
    use super::keeps_lines;

    #[test]
    fn a_change_is_kept_while_its_lines_are() {
        for (before, after, now, is_kept) in [
            ("web:1 db:1", "web:2 db:1", "web:2 db:2", true),
            ("web:1 db:1", "web:2 db:1", "web:3 db:1", false),
            ("web:1 db:1", "web:2 db:1", "web:1 db:1", false),
            ("web:1 db:1", "web:2 db:2", "web:2 db:1", false),
            ("web port", "web", "web db", true),
            ("web port", "web", "web port db", false),
            ("web port", "web port db port", "web port db", false),
            ("", "web", "web db", true),
            ("web db", "db web", "web db", false),
        ] {
            let [before, after, now] = [before, after, now].map(|it| it.replace(' ', "\n"));
            assert_eq!(keeps_lines(&before, &after, &now), is_kept, "{after:?} in {now:?}");
        }
    }
}
