//! Recognises a stack whose compose file was moved and rewritten at once, so that git sees no
//! rename.
//!
//! If `apps/wiki` vanishes and `apps/docs` appears with mostly the same images and a compose
//! service or volume of the same name, `folders` treats that as a rename, which protects the data
//! of `wiki`. The comparison uses an *outline* of each new folder: the names and words in the text
//! of its compose files. Compose is not run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use renew_base::problem::Problem;
use renew_base::sys::disk::path::follow_links;
use renew_base::text::decode::yaml_text;
use renew_base::text::yaml::Yaml;
use renew_clients::git::{EntryKind, Git, Listing, TreeEntry};
use renew_core::config::discover::{StackFolder, file_in};
use renew_core::decide::plan::{Resource, ServiceKey};
use renew_core::state::{Record, ServiceRecord};

/// A larger compose file is not read.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The outline of each folder: what its stack declares, as `service NAME` and `volume KEY`, and
/// each word of its files, as `word TEXT`.
#[derive(Default)]
pub(super) struct Outlines(BTreeMap<String, BTreeSet<String>>);

impl Outlines {
    /// Reads the compose files of the `folders` from the tree of a `listing`.
    ///
    /// # Errors
    /// Fails if git cannot read them.
    pub fn read(
        git: &Git<'_>,
        listing: &Listing,
        folders: &BTreeMap<String, StackFolder>,
    ) -> Result<Outlines, Problem> {
        let mut outlines = Outlines::default();
        if folders.is_empty() {
            return Ok(outlines);
        }
        let links = git.links(listing)?;
        for (folder, stack) in folders {
            let outline = outlines.0.entry(folder.clone()).or_default();
            for file in stack.files.iter().map(|name| git.base().join(file_in(folder, name))) {
                let Some(entry) = file_at(&file, listing, &links) else { continue };
                let text = yaml_text(&git.content(entry)?).into_owned();
                let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c));
                outline.extend(words.clone().map(|word| format!("word {word}")));
                let yaml = Yaml::read(&text);
                for (kind, section) in [("service", "services"), ("volume", "volumes")] {
                    // In a file that cannot be parsed, any word may be such a name.
                    let names = yaml
                        .as_ref()
                        .map_or_else(|_| words.clone().collect(), |it| it.keys(&[section]));
                    outline.extend(names.iter().map(|name| format!("{kind} {name}")));
                }
            }
        }
        Ok(outlines)
    }

    /// Removes and returns the folder that shares the most names of compose services and volumes
    /// with the `record` of a vanished service, if any shares a name. Unrelated stacks share names
    /// such as `db`, so the folder must also mention more than half of the recorded images.
    pub fn take_most_like(&mut self, record: &Record) -> Option<String> {
        // Put the old stack in the notation of an outline. The keys of `topology` name its
        // top-level volumes and networks.
        let mut recorded_names: BTreeSet<String> =
            record.services().map(|(key, _)| format!("service {}", key.service)).collect();
        recorded_names.extend(
            record.projects.values().flat_map(|past| past.topology.keys().map(Resource::to_string)),
        );
        let programs: BTreeSet<String> =
            record.services().map(|(key, past)| program(key, past)).collect();
        // Consider the folders that mention more than half of the images, and take the one that
        // shares the most names.
        let alike =
            self.0.iter().filter(|(_, it)| 2 * it.intersection(&programs).count() > programs.len());
        let shared = alike.map(|(folder, it)| (it.intersection(&recorded_names).count(), folder));
        let folder = shared.filter(|(count, _)| *count > 0).max()?.1.clone();
        self.0.remove(&folder);
        Some(folder)
    }
}

/// The entry by which an outline would mention the image of a compose service: `word postgres` for
/// `docker.io/library/postgres:16`. An image that compose has built and named itself, such as
/// `wiki-web`, appears in no file, so `service web` stands for it.
fn program(key: ServiceKey, past: &ServiceRecord) -> String {
    if past.image == format!("{}-{}", key.project, key.service) {
        return format!("service {}", key.service);
    }
    let name = past.image.rsplit('/').next().and_then(|name| name.split([':', '@']).next());
    format!("word {}", name.unwrap_or_default())
}

/// Follows the links along a path of the tree, and returns the file at its end unless that is too
/// large to read.
pub(super) fn file_at<'l>(
    path: &Path,
    listing: &'l Listing,
    links: &BTreeMap<String, PathBuf>,
) -> Option<TreeEntry<'l>> {
    let entry = entry_at(path, listing, links)?;
    let is_file = matches!(entry.kind, EntryKind::File | EntryKind::Program);
    (is_file && entry.size <= FILE_BYTES_MAX).then_some(entry)
}

/// Follows the links along a path of the tree, and returns the entry at its end.
pub(super) fn entry_at<'l>(
    path: &Path,
    listing: &'l Listing,
    links: &BTreeMap<String, PathBuf>,
) -> Option<TreeEntry<'l>> {
    // `follow_links` works on absolute paths, so treat the root of the tree as `/`.
    let target_of = |link: &Path| links.get(link.to_str()?.strip_prefix('/')?).cloned();
    let end = follow_links(&Path::new("/").join(path), target_of)?;
    listing.entry(end.to_str()?.strip_prefix('/')?)
}
