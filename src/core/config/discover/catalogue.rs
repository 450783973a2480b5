//! The stack folders of the last target, and the services that were made of them. A pass stores it,
//! so that every command knows the services without git.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::choice::Choice;
use super::reasons::Flaw;
use renew_base::sys::disk::fs::Stamp;
use renew_base::sys::disk::lock::Lock;
use renew_base::sys::disk::path::normal;
use renew_base::sys::disk::trust::Owners;
use renew_base::sys::disk::{fs, trust};
use renew_base::text::decode::yaml_text;
use renew_base::text::yaml::{Yaml, may_be_stack, seems_stack};

const FORMAT: u32 = 1;
const FILE: &str = "folders.json";
const BYTES_MAX: u64 = 64 << 20;

/// The stack folders of one commit. Paths are relative to `repo.dir`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Catalogue {
    /// The `repo.dir` that it is about.
    pub dir: PathBuf,
    /// The tree of the commit. Empty without `discover`, so that most commits cause no write.
    pub tree: String,
    /// The entries that it was made for, if they choose files.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub choice_of_files: String,
    /// Every folder with a compose file, whether or not an entry selects it, and each selected file.
    pub folders: BTreeMap<String, StackFolder>,
    /// The services that entries have made, by name. Only these are ever taken down.
    pub members: BTreeMap<String, Member>,
    /// Hash of the settings that selected the folders of `choices`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub selection: String,
    /// The way in which each selected folder came to its files, also if it has none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub choices: BTreeMap<String, Choice>,
    /// The selected files that are not taken for stacks, although they may be some.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub skipped: BTreeSet<String>,
}

/// A folder in which compose finds a stack by itself.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct StackFolder {
    /// The names of its compose files. One empty name means that it is itself a file.
    pub files: Vec<String>,
    /// The time at which a commit brought it; `None` if it was there before renew, or a written
    /// entry has had it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<DateTime<Utc>>,
    /// The stack whose compose file was moved here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved: Option<Moved>,
    /// The flaw of its files, which keeps it from being deployed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flaw: Option<Flaw>,
}

impl StackFolder {
    /// A stack that is one file.
    pub fn of_file() -> StackFolder {
        StackFolder { files: vec![String::new()], ..StackFolder::default() }
    }
}

/// The path of one of the `files` of a stack.
pub fn file_in(folder: &str, name: &str) -> PathBuf {
    normal(&Path::new(folder).join(name))
}

/// The earlier place of a stack.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Moved {
    /// The folder.
    pub folder: String,
    /// The name of the compose file there.
    pub file: String,
    /// True if data was tied to that folder or to its project, or a hold or a quarantine was in effect. The
    /// service then goes on under the new name, and the data guard judges the change.
    pub had_data: bool,
    /// The compose file that the record names, if the stack moved on before it ran in `folder`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recorded_as: Option<PathBuf>,
    /// The folders before that one. A container that no move has recreated still names one.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub before: BTreeSet<String>,
}

impl Moved {
    /// All earlier folders of the stack.
    pub fn folders(&self) -> impl Iterator<Item = &String> {
        self.before.iter().chain([&self.folder])
    }

    /// The compose file by which the record of the stack is found.
    pub fn recorded_file(&self) -> PathBuf {
        self.recorded_as.clone().unwrap_or_else(|| file_in(&self.folder, &self.file))
    }
}

/// The origin of a service that `discover` has found.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Member {
    /// Its folder.
    pub folder: String,
    /// The names of its compose files.
    pub files: Vec<String>,
    /// Its earlier place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved: Option<Moved>,
    /// Set once the target no longer has its compose file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub departure: Option<Departure>,
    /// The flaw of its files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flaw: Option<Flaw>,
}

/// The circumstances in which a stack left git.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Departure {
    /// The most stacks that have been leaving with it.
    pub extent: Extent,
    /// True if the target still has the folder, so that the file may only be misnamed.
    pub folder_remains: bool,
    /// True if a folder that does not continue it may be the same stack.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_have_moved: bool,
    /// True if the target has its file as `.yml` in place of `.yaml`, or the reverse.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_other_ending: bool,
}

/// The number of stacks that leave together.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Extent {
    /// At most [`Extent::FEW_MAX`].
    #[default]
    Few,
    /// More.
    Many,
    /// All that the entry matched.
    All,
}

impl Extent {
    /// The most stacks that are taken down together without an operator.
    pub const FEW_MAX: usize = 3;
}

impl Departure {
    /// The reason why the removal may be a mistake, if there is one.
    pub fn doubt(self) -> Option<&'static str> {
        match self.extent {
            _ if self.has_other_ending => Some(
                "its file only has another ending, which the pattern of `discover` does not match",
            ),
            Extent::All => Some("the pattern matches no folder any more"),
            Extent::Many => Some("more than three stacks leave at once"),
            Extent::Few if self.may_have_moved => Some("it may only have been renamed"),
            Extent::Few => self.folder_remains.then_some("only its compose file is gone"),
        }
    }
}

impl Catalogue {
    /// A catalogue of these folders, without members.
    pub fn of_folders(folders: BTreeMap<String, StackFolder>) -> Catalogue {
        Catalogue { folders, ..Catalogue::default() }
    }

    /// Enters the choice for a folder, and the stack that it gives.
    pub fn enter(&mut self, folder: String, choice: Choice) {
        if !choice.files.is_empty() {
            let Choice { files, flaw, .. } = choice.clone();
            self.folders
                .insert(folder.clone(), StackFolder { files, flaw, ..StackFolder::default() });
        }
        self.choices.insert(folder, choice);
    }

    /// The files that are chosen for those of some folders that have any.
    pub fn chosen_for<'p>(
        &self,
        folders: impl Iterator<Item = &'p PathBuf>,
    ) -> BTreeMap<PathBuf, StackFolder> {
        let mut chosen = BTreeMap::new();
        for folder in folders {
            let choice =
                self.choices.get(&*folder.to_string_lossy()).filter(|it| !it.files.is_empty());
            if let Some(Choice { files, flaw, .. }) = choice.cloned() {
                chosen
                    .insert(folder.clone(), StackFolder { files, flaw, ..StackFolder::default() });
            }
        }
        chosen
    }

    /// Enters a file that a pattern selects, with its `content` if that can be read.
    pub fn enter_file(&mut self, file: String, content: Option<&[u8]>) {
        let text = content.map(yaml_text);
        if text.as_deref().is_some_and(seems_stack) {
            self.folders.insert(file, StackFolder::of_file());
        } else if text.is_none_or(|text| may_be_stack(&text) || Yaml::read(&text).is_err()) {
            self.skipped.insert(file);
        }
    }

    /// Returns true if it was stored by a renew that followed no `COMPOSE_FILE`.
    pub fn predates_choices(&self) -> bool {
        self.selection.is_empty() && !self.tree.is_empty()
    }
}

impl Member {
    pub(super) fn new(folder: &str, stack: &StackFolder) -> Member {
        let (files, moved) = (stack.files.clone(), stack.moved.clone());
        Member {
            folder: folder.to_owned(),
            files,
            moved,
            departure: None,
            flaw: stack.flaw.clone(),
        }
    }

    /// Its compose files, relative to `repo.dir`.
    pub fn files(&self) -> impl Iterator<Item = PathBuf> {
        self.files.iter().map(|name| file_in(&self.folder, name))
    }

    /// Returns true if a pattern of files has found it.
    pub fn is_file(&self) -> bool {
        self.files == [""]
    }

    /// The stack whose state it takes on.
    pub fn continues(&self) -> Option<&Moved> {
        self.moved.as_ref().filter(|moved| moved.had_data)
    }
}

#[derive(Default, Serialize, Deserialize)]
pub struct File {
    format: u32,
    /// By configuration file: several may share a state directory.
    #[serde(default)]
    configs: BTreeMap<PathBuf, Catalogue>,
}

/// The place of the stored catalogue of one configuration.
pub struct StoredCatalogue<'a> {
    pub(super) state_dir: &'a Path,
    pub(super) config_path: &'a Path,
    pub(super) repo_dir: &'a Path,
}

impl StoredCatalogue<'_> {
    /// Reads it, unless it is about another `repo.dir`.
    pub fn load(&self) -> Option<Catalogue> {
        let mut file = Some(self.read()).filter(|file| file.format == FORMAT)?;
        file.configs.remove(self.config_path).filter(|stored| stored.dir == self.repo_dir)
    }

    /// A value that changes whenever a catalogue is stored.
    pub fn stamp(&self) -> Stamp {
        Stamp::of(&self.state_dir.join(FILE))
    }

    /// Replaces it.
    ///
    /// # Errors
    /// Fails if the file cannot be replaced, or a newer renew wrote it.
    pub fn store(&self, catalogue: &Catalogue, _repository: &Lock) -> io::Result<()> {
        let File { format, mut configs } = self.read();
        if format > FORMAT {
            return Err(io::Error::other("a newer renew wrote it"));
        }
        configs.retain(|other, _| other.is_file());
        configs.insert(self.config_path.to_owned(), catalogue.clone());
        let text = serde_json::to_vec_pretty(&File { format: FORMAT, configs })?;
        fs::replace(&self.state_dir.join(FILE), &text)
    }

    /// A file that is missing, damaged or open to others counts as empty.
    fn read(&self) -> File {
        let text = trust::read(&self.state_dir.join(FILE), Owners::Root, BYTES_MAX);
        text.ok().and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default()
    }
}
