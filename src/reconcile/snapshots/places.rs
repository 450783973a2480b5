//! Turns the entries of the setting `snapshot`, such as `db` or `./uploads`, into the volumes and
//! folders that they name. Changes nothing.
//!
//! A person writes an entry as the compose file does. In the resolved stack (the *model*) the same
//! mounts are `shop_db` and an absolute path, so each entry is looked up among the mounts of the
//! service. Runs do that before a snapshot, and `renew validate` does it to find misspelt entries.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::holders::beside;
use super::impossible;
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::{real, text_or_empty};
use renew_base::sys::disk::path::{is_yaml, normal};
use renew_base::text::decode::valid_yaml_text;
use renew_base::text::suggest::nearest;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::Engine;
use renew_clients::git::Git;
use renew_core::config::{Config, Service};
use renew_core::decide::plan::{MountSource, ServiceKey};
use renew_core::state::DataRecord;
use renew_stacks::model::Model;
use renew_stacks::model::build::{BuildContext, Section};
use renew_stacks::model::storage::data::Data;
use renew_stacks::stack::Stack;
use renew_stacks::stack::working_tree::{TreeStack, in_working_tree};

/// The most of a compose file that is searched.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Volumes and folders, each with the compose services that mount it. A path is as compose has it:
/// symbolic links are not resolved.
pub type Places = BTreeMap<Data, BTreeSet<ServiceKey>>;

/// The folder of some data, without links. A volume that has none gets a relative path.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn folder_of(engine: &Engine, data: &Data) -> Result<PathBuf, Problem> {
    Ok(match data {
        Data::Path(path) => real(path),
        Data::Volume(name) => {
            let folder = engine.volume(name)?.and_then(|volume| volume.folder);
            folder.map_or_else(|| name.into(), |folder| real(&folder))
        }
    })
}

/// Lists the build contexts of the `stacks` in which snapshots lie or would lie, each with the
/// folder of those snapshots. A build could take them into an image, so the status warns of that.
pub fn contexts_with_copies(
    service: &Service,
    stacks: &[Stack],
    record: &DataRecord,
    git: &Git<'_>,
) -> BTreeSet<(PathBuf, PathBuf)> {
    let mut found = BTreeSet::new();
    let all = stacks.iter().flat_map(|stack| stack.model().services());
    let sections: Vec<Section<'_>> =
        all.filter_map(|(_, declared)| Section::of(declared)).collect();
    if sections.is_empty() {
        return found;
    }
    // Pair each build context with the snapshot folder of each path that is listed or has a
    // snapshot. Only the pairs in which the folder lies inside the context are kept.
    let mut paths = Vec::from_iter(record.listed().filter_map(|it| Some(it.path.parent()?.into())));
    for data in find(service, stacks, git).unwrap_or_default().into_keys() {
        paths.extend(if let Data::Path(place) = data { Some(beside(&real(&place))) } else { None });
    }
    for path in paths {
        for context in sections
            .iter()
            .flat_map(|it| it.more_contexts().map(|(_, more)| more).chain([it.context()]))
        {
            if let BuildContext::Folder(context) = context {
                found.insert((real(&context), PathBuf::clone(&path)));
            }
        }
    }
    found.retain(|(context, holder)| holder.starts_with(context));
    found
}

/// Returns true if an entry of `snapshot` was written for several stacks, so that this one may lack
/// it. That holds for a list in `defaults` or in an entry with `discover`, unless the stack lists
/// the entry itself (`required`).
fn is_shared(service: &Service, entry: &String) -> bool {
    (service.snapshot.is_inherited || service.discovered.is_some())
        && !service.snapshot.required.contains(entry)
}

/// Resolves the entries of `snapshot` in the stacks of a commit, which may not be checked out yet.
///
/// # Errors
/// Fails for an entry that no compose service mounts, unless it is inherited.
pub fn find(service: &Service, stacks: &[Stack], git: &Git<'_>) -> Result<Places, Problem> {
    // A file that a filter decrypts is text only in the working tree.
    let text = |(file, oid): (&String, &String)| {
        let committed =
            git.content_of(oid).ok().and_then(|bytes| valid_yaml_text(&bytes).map(String::from));
        committed.unwrap_or_else(|| text_or_empty(&git.top().join(file), FILE_BYTES_MAX))
    };
    let stacks = stacks.iter().map(|stack| {
        let files = stack.resolved.tracked.iter().filter(|(file, _)| is_yaml(file));
        Searched {
            model: stack.model(),
            folder: stack.folder(git.top()),
            texts: Box::new(move || files.clone().map(text).collect()),
        }
    });
    let (stacks, mut places) = (Vec::from_iter(stacks), Places::new());
    for entry in &service.snapshot.data {
        let found = resolve(entry, &stacks);
        for (data, key) in
            if is_shared(service, entry) { found.unwrap_or_default() } else { found? }
        {
            places.entry(data).or_default().insert(key);
        }
    }
    Ok(places)
}

/// Lists the entries of `snapshot` that nothing mounts in the working tree, for `renew validate`.
///
/// # Errors
/// Fails if compose is missing or cannot resolve a stack.
pub fn unmounted_entries(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<Vec<Problem>, Problem> {
    let own_entries: Vec<&String> =
        service.snapshot.data.iter().filter(|entry| !is_shared(service, entry)).collect();
    if own_entries.is_empty() {
        return Ok(Vec::new());
    }
    let resolved = in_working_tree(clients, config, service)?;
    let stacks = resolved.iter().map(|TreeStack { model, folder, files, .. }| {
        let files = files.iter().filter(|file| is_yaml(file));
        let texts = move || files.clone().map(|file| text_or_empty(file, FILE_BYTES_MAX)).collect();
        Searched { model: Model::new(model), folder: folder.clone(), texts: Box::new(texts) }
    });
    let stacks = Vec::from_iter(stacks);
    Ok(own_entries.iter().filter_map(|entry| resolve(entry, &stacks).err()).collect())
}

/// Finds the mounts that an entry names. If there are none, the error suggests a similar entry.
fn resolve(entry: &str, stacks: &[Searched<'_>]) -> Result<Vec<(Data, ServiceKey)>, Problem> {
    let mut found: Vec<_> = stacks.iter().flat_map(|stack| stack.by_name(entry)).collect();
    if found.is_empty() && entry.starts_with(['.', '~', '$']) {
        found.extend(stacks.iter().flat_map(|stack| stack.by_text(entry)));
    }
    if !found.is_empty() {
        return Ok(found);
    }
    let known: Vec<String> = stacks.iter().flat_map(Searched::entries).collect();
    let resolution = match nearest(entry, known.iter().map(String::as_str)) {
        Some(near) => format!("in snapshot, did you mean {near:?}?"),
        None => {
            "in snapshot, name a volume by its key and a folder by its source, like \"./data\"; \
                 a folder's absolute path works too"
                .to_owned()
        }
    };
    Err(impossible(format!("no compose service mounts {entry}"), resolution))
}

/// A stack in which entries are looked up.
struct Searched<'a> {
    model: Model<'a>,
    /// Its project directory.
    folder: PathBuf,
    /// Reads its compose files, with the included ones.
    texts: Box<dyn Fn() -> Vec<String> + 'a>,
}

impl Searched<'_> {
    /// Finds the mounts for the key or name of a volume, or for a path from the project directory.
    fn by_name(&self, entry: &str) -> Vec<(Data, ServiceKey)> {
        let volume = self.model.volume_name(entry);
        self.mounts(|_, data| match data {
            Data::Volume(name) => [&*volume, entry].contains(&name.as_str()),
            Data::Path(path) => *path == normal(&self.folder.join(entry)),
        })
    }

    /// Finds the mounts for an entry such as `${DATA}/db`, or a path relative to an included file.
    ///
    /// The model shows neither variables nor the folders of included files. So the entry is looked
    /// up in the text of the compose files, where it stands before its path in the container, and
    /// the mount is found by that path. Nothing is found if that is ambiguous.
    fn by_text(&self, entry: &str) -> Vec<(Data, ServiceKey)> {
        let texts = (self.texts)();
        let targets: BTreeSet<&Path> = texts.iter().flat_map(|it| targets_of(entry, it)).collect();
        let mut found = self.mounts(|target, _| targets.contains(Path::new(target)));
        if found.iter().any(|(data, _)| *data != found[0].0) {
            found.clear();
        }
        found
    }

    /// An entry for each volume and folder that is mounted.
    fn entries(&self) -> Vec<String> {
        let mounts = self.mounts(|_, _| true);
        mounts.iter().map(|(data, _)| entry_of(data, self.model, &self.folder)).collect()
    }

    /// Selects mounts by their target and source.
    fn mounts(&self, is_wanted: impl Fn(&str, &Data) -> bool) -> Vec<(Data, ServiceKey)> {
        let mut found = Vec::new();
        for (name, declared) in self.model.without_jobs() {
            for (target, source) in self.model.mounts(declared).declared {
                let data = match source {
                    MountSource::Volume(volume) => Data::Volume(volume),
                    MountSource::Bind(path) => Data::Path(normal(Path::new(&path))),
                    _ => continue,
                };
                if is_wanted(&target, &data) {
                    found.push((data, ServiceKey::new(self.model.project(), name)));
                }
            }
        }
        found
    }
}

/// The entry of `snapshot` for some data of a stack with this project directory.
pub fn entry_of(data: &Data, model: Model<'_>, folder: &Path) -> String {
    match data {
        Data::Volume(name) => {
            let mut keys = model.volumes().map(|(key, _)| key);
            keys.find(|key| model.volume_name(key) == *name).unwrap_or(name).clone()
        }
        Data::Path(path) => {
            let inside = path.strip_prefix(folder).or_else(|_| path.strip_prefix(real(folder)));
            inside.map_or(path.clone(), |it| Path::new(".").join(it)).display().to_string()
        }
    }
}

/// Finds the targets at which a compose file mounts `source` in the short syntax.
pub fn targets_of<'t>(source: &str, text: &'t str) -> impl Iterator<Item = &'t Path> {
    text.split(|c: char| c.is_whitespace() || "'\",[]".contains(c))
        .filter_map(move |word| {
            word.strip_prefix(source)?.trim_start_matches('/').strip_prefix(':')
        })
        .filter_map(|rest| rest.split(':').next().map(Path::new))
}
