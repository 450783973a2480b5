//! The entries of a draft's `services`: stacks, and the patterns that stand for several of them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::discover::tree::{folder_of, name_of};
use renew_core::config::discover;
use renew_core::config::discover::{Choice, Folder, NoEvidence, Rules, file_in};
use renew_core::config::may_be_folder;
use renew_core::config::value::path::FOLDER;

/// The `mode` in which nothing is changed.
pub const OBSERVE: &str = "observe";

/// Fields of renew.json whose values are text.
pub type Fields = BTreeMap<&'static str, String>;

/// An entry as renew.json has it.
#[derive(Serialize)]
#[serde(untagged)]
pub enum Entry<'d> {
    Written {
        name: &'d str,
        #[serde(serialize_with = "flat_if_possible")]
        compose_files: Vec<Vec<PathBuf>>,
        #[serde(flatten)]
        service: &'d DraftService,
    },
    Found {
        discover: String,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        files: Vec<String>,
        #[serde(skip_serializing_if = "BTreeSet::is_empty")]
        exclude: BTreeSet<String>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        hosts: Vec<String>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        variable_files: Vec<PathBuf>,
        #[serde(skip_serializing_if = "Option::is_none")]
        compose_project_name: Option<&'static str>,

        /// The services that it matches now.
        #[serde(skip)]
        names: Vec<&'d str>,
    },
}

/// A stack; the fields that are written are those of renew.json.
#[derive(Default, Serialize)]
pub struct DraftService {
    #[serde(skip)]
    pub name: String,
    #[serde(skip)]
    pub compose_files: Vec<Vec<PathBuf>>,
    /// True if compose picks these very files in their folder, which is then written in their place.
    #[serde(skip)]
    pub is_folder: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compose_project_name: Option<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub profiles: BTreeSet<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub variable_files: Vec<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remove_orphans: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub env_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encrypted_env: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<&'static str>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub per_service: BTreeMap<String, Fields>,

    /// True if its name, files and project follow from its folder.
    #[serde(skip)]
    pub is_usual: bool,
    /// True if it shares a namespace with another stack, so that their order matters.
    #[serde(skip)]
    pub is_ordered: bool,
    /// True if folders beside it have the same stack for other hosts.
    #[serde(skip)]
    pub is_variant: bool,
}

impl DraftService {
    /// A stack of these files, without a name.
    pub fn of(files: Vec<PathBuf>) -> Self {
        DraftService { compose_files: vec![files], ..DraftService::default() }
    }

    /// Its own entry.
    pub fn entry(&self) -> Entry<'_> {
        let folder =
            if self.folder().as_os_str().is_empty() { Path::new(".") } else { self.folder() };
        let compose_files =
            if self.is_folder { vec![vec![folder.to_owned()]] } else { self.compose_files.clone() };
        Entry::Written { name: &self.name, compose_files, service: self }
    }

    /// Returns true if compose picks its files in a tree at `top`, given the files that `count`.
    pub fn has_files_of_folder(&self, top: &Path, count: &dyn Fn(&Path) -> bool) -> bool {
        let Some(path) = self.folder().to_str().filter(|_| may_be_folder(self.folder())) else {
            return false;
        };
        let folder = Folder { root: top, path, rules: Rules::Open };
        let choice = folder.choose(&folder.as_checked_out(count), &Choice::default(), &NoEvidence);
        let files = Vec::from_iter(choice.files.iter().map(|name| file_in(path, name)));
        choice.flaw.is_none() && self.compose_files == [files]
    }

    /// Its project directory.
    pub fn folder(&self) -> &Path {
        folder_of(self.main())
    }

    /// Its first compose file.
    pub fn main(&self) -> &Path {
        self.compose_files.iter().flatten().next().map_or(Path::new(""), PathBuf::as_path)
    }

    /// A file of the repository as an entry of its `variable_files`.
    pub fn variable_file(&self, file: &Path) -> PathBuf {
        file.strip_prefix(self.folder())
            .map_or_else(|_| file.to_owned(), |own| Path::new(FOLDER).join(own))
    }

    /// Returns true if no pattern can stand for it.
    pub fn needs_entry(&self) -> bool {
        !self.is_usual
            || !self.profiles.is_empty()
            || self.env_file.is_some()
            || self.encrypted_env.is_some()
            || self.mode.is_some()
            || self.remove_orphans.is_some()
            || self.is_variant
            || !self.per_service.is_empty()
    }
}

/// The folders at some depth below another.
pub struct Pattern {
    pub base: PathBuf,
    depth: usize,
    pub hosts: Vec<String>,
    pub variable_files: Vec<PathBuf>,
    layout: Layout,
    /// The first compose file of each stack that it matches.
    pub mains: Vec<PathBuf>,
}

impl Pattern {
    /// A pattern for stacks that are like the `example`.
    pub fn new(
        base: &Path,
        depth: usize,
        example: &DraftService,
        layout: &Layout,
        all_main_files: &[PathBuf],
    ) -> Self {
        let pattern = Pattern {
            base: base.to_path_buf(),
            depth,
            hosts: example.hosts.clone(),
            variable_files: example.variable_files.clone(),
            layout: layout.clone(),
            mains: Vec::new(),
        };
        let mains = all_main_files
            .iter()
            .filter(|main| pattern.matches(folder_of(main)))
            .cloned()
            .collect();
        Pattern { mains, ..pattern }
    }

    /// Returns true if `discover` looks into a folder.
    pub fn matches(&self, folder: &Path) -> bool {
        folder.strip_prefix(&self.base).is_ok_and(|rest| {
            rest.iter().count() == self.depth
                && !rest.ancestors().any(|part| name_of(part).starts_with(['.', '_']))
        })
    }

    /// Its entry, which excludes each folder that is none of the `services`.
    pub fn entry<'d>(&self, services: &'d [DraftService]) -> Entry<'d> {
        let mut exclude = BTreeSet::new();
        let is_used = |main: &&PathBuf| {
            services.iter().any(|it| it.compose_files.iter().flatten().any(|file| file == *main))
        };
        for main in self.mains.iter().filter(|main| !is_used(main)) {
            let folder = folder_of(main);
            let group = folder_of(folder);
            exclude.insert(if matches!(self.layout, Layout::Files { .. }) {
                main.display().to_string()
            } else if self.depth == 1 {
                name_of(folder).to_owned()
            } else if services.iter().any(|service| service.folder().starts_with(group)) {
                folder.display().to_string()
            } else {
                format!("{}/*", group.display())
            });
        }
        let found = services.iter().filter(|it| self.matches(it.folder()) && !it.needs_entry());
        let mut path = self.base.clone();
        path.extend(vec!["*"; self.depth]);
        let (mut files, mut compose_project_name) = (Vec::new(), None);
        match &self.layout {
            Layout::Default => {}
            Layout::Named(names) => files.clone_from(names),
            Layout::Files { names, project } => {
                path.push(names);
                compose_project_name = *project;
            }
        }
        Entry::Found {
            discover: path.display().to_string(),
            files,
            compose_project_name,
            variable_files: self.variable_files.clone(),

            exclude,
            hosts: self.hosts.clone(),
            names: found.map(|service| service.name.as_str()).collect(),
        }
    }
}

/// The name that `discover` gives the service of a folder; empty if it has none.
pub fn service_name(folder: &Path) -> String {
    discover::name_of(&folder.to_string_lossy())
}

/// Writes the files of a single stack in a single folder as a plain list, which means the same.
fn flat_if_possible<S: serde::Serializer>(
    stacks: &[Vec<PathBuf>],
    out: S,
) -> Result<S::Ok, S::Error> {
    match stacks {
        [files] if files.iter().all(|file| file.parent() == files[0].parent()) => {
            files.serialize(out)
        }
        _ => stacks.serialize(out),
    }
}

/// What a `discover` entry takes for a stack.
#[derive(Clone, PartialEq)]
pub enum Layout {
    /// A folder, with the files that compose finds by itself.
    Default,
    /// A folder, with those of these files that it has.
    Named(Vec<String>),
    /// Each file that matches these `names`.
    Files { names: String, project: Option<&'static str> },
}
