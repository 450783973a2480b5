//! The tracked files of a working tree, and what their names and text tell. Runs no compose.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use renew_base::problem::Problem;
use renew_base::problem::foreign::decrypt::is_encrypted;
use renew_base::sys::disk::fs::{real, text_or_empty};
use renew_base::sys::disk::path::{is_yaml, normal};
use renew_base::text::dotenv;
use renew_base::text::yaml::{Incomplete, Yaml, seems_stack};
use renew_clients::git::{self, EntryKind, Git};
use renew_core::config::default_files::{ENV, compose_files_among};
use renew_core::config::discover::{Choice, Folder, NoEvidence, Rules, file_in};
use renew_core::config::value::name::normalised_project;
use renew_stacks::resolve::inputs::included::included_by;

/// Words in the name of a compose file for a server.
pub const PRODUCTION: &[&str] = &["prod", "production", "deploy"];

/// Words in the name of a compose file for a developer's machine.
pub const DEVELOPMENT: &[&str] = &["dev", "devel", "development", "local", "debug", "test"];

/// Words in the name of a file that shows what to write.
pub const SAMPLES: &[&str] = &["example", "sample", "template", "tmpl", "tpl", "dist", "j2"];

/// Larger compose files and scripts are not searched.
pub const TEXT_BYTES_MAX: u64 = 1 << 20;

/// A working tree. All other paths are relative to its root.
pub struct Tree {
    /// Its root.
    pub top: PathBuf,
    /// The files of its commit.
    pub files: BTreeSet<PathBuf>,
}

impl Tree {
    /// Lists the commit that is checked out.
    pub fn of(git: &Git<'_>) -> Result<Tree, Problem> {
        let mut files = BTreeSet::new();
        if let Some(head) = git.commit("HEAD")? {
            let listing = git::objects::tree::list(git, &head.tree)?;
            let kinds = [EntryKind::File, EntryKind::Program, EntryKind::Link];
            let entries = listing.entries().filter(|entry| kinds.contains(&entry.kind));
            files.extend(entries.map(|entry| entry.path.into()));
        }
        Ok(Tree { top: git.top().to_path_buf(), files })
    }

    /// The YAML files with `compose` in their name.
    pub fn compose_files(&self) -> Vec<&PathBuf> {
        let is_compose = |file: &&PathBuf| {
            name_of(file).contains("compose") && is_yaml(file) && !is_hidden(file)
        };
        self.files.iter().filter(is_compose).collect()
    }

    /// The tracked files that a plain `docker compose` reads in a folder.
    pub fn default_files(&self, folder: &Path) -> Vec<PathBuf> {
        default_files(folder, &|file| self.files.contains(file))
    }

    /// The files that `discover` deploys in a folder on any host.
    pub(super) fn discovered_files(&self, folder: &Path) -> Vec<PathBuf> {
        let choice = self.choice(folder);
        let names = choice.files.iter().filter(|_| choice.flaw.is_none());
        names.map(|name| normal(&folder.join(name))).collect()
    }

    /// The `.env` of each folder that `discover` takes for a stack, although none begins with a file there:
    /// its `COMPOSE_FILE` leads elsewhere, or has a flaw.
    pub(in crate::init) fn envs_of_other_stacks(&self) -> Vec<PathBuf> {
        let mut envs = Vec::new();
        for env in self.files.iter().filter(|file| file.ends_with(ENV)) {
            let Choice { files, flaw, .. } = self.choice(folder_of(env));
            if files.first().is_some_and(|first| flaw.is_some() || first.contains('/')) {
                envs.push(env.clone());
            }
        }
        envs
    }

    fn choice(&self, folder: &Path) -> Choice {
        let path = &folder.to_string_lossy();
        let has = |name: &str| self.files.contains(&file_in(path, name));
        let env = if has(ENV) { self.text(&folder.join(ENV)) } else { String::new() };
        let folder = Folder { root: &self.top, path, rules: Rules::Open };
        let in_git = folder.in_git(dotenv::compose_files(&env), &has);
        folder.choose(&in_git, &Choice::default(), &NoEvidence)
    }

    /// The text of a file; empty behind a link that leaves the tree.
    pub fn text(&self, file: &Path) -> String {
        let path = Some(real(&self.top.join(file))).filter(|path| path.starts_with(&self.top));
        path.map(|path| text_or_empty(&path, TEXT_BYTES_MAX)).unwrap_or_default()
    }

    /// The values of a YAML file.
    pub fn yaml(&self, file: &Path) -> Result<Yaml, Incomplete> {
        Yaml::read(&self.text(file))
    }

    /// The values of a YAML file that can be read, for a caller that concludes nothing from a lack.
    pub fn known_yaml(&self, file: &Path) -> Yaml {
        self.yaml(file).unwrap_or_else(Incomplete::known_part)
    }

    /// Returns true for a file that seems to be a stack by itself.
    pub fn is_stack(&self, file: &Path) -> bool {
        seems_stack(&self.text(file))
    }

    /// A variable in the `.env` of a folder, unless it is encrypted.
    pub fn variable(&self, folder: &Path, name: &str) -> Option<String> {
        dotenv::value_of(&self.text(&folder.join(".env")), name).filter(|it| !is_encrypted(it))
    }

    /// The `.env` of a folder, or the sample that people copy to it.
    pub fn env_or_sample(&self, folder: &Path) -> PathBuf {
        let own = folder.join(".env");
        let below = self.files.range(folder.to_owned()..).take_while(|it| it.starts_with(folder));
        let mut beside = below.filter(|it| folder_of(it) == folder && !is_yaml(it));
        let sample = beside.find(|it| is_called(it, &["env"]) && is_called(it, SAMPLES));
        sample.filter(|_| !self.top.join(&own).exists()).cloned().unwrap_or(own)
    }

    /// The files in the `COMPOSE_FILE` of that file; none if renew cannot follow it.
    pub fn listed_files(&self, folder: &Path) -> Vec<PathBuf> {
        let env = self.env_or_sample(folder);
        let items = dotenv::compose_files(&self.text(&env));
        if items.iter().any(|it| is_encrypted(it)) {
            return Vec::new();
        }
        let path = &folder.to_string_lossy();
        let names = Folder { root: &self.top, path, rules: Rules::Open }.names_of(&items);
        let files = names.unwrap_or_default().into_iter().map(|name| file_in(path, &name));
        // A sample may name a file that each host is to write.
        let is_real = |file: &PathBuf| name_of(&env) == ".env" || self.files.contains(file);
        files.filter(is_real).collect()
    }

    /// The folder of the stack that a compose file belongs to. That is one above, if the file is laid over
    /// the default file there.
    pub fn home_of<'f>(&self, file: &'f Path) -> &'f Path {
        let own = folder_of(file);
        let with_main = |it: &'f Path| Some((it, self.default_files(it).into_iter().next()?));
        let mut homes = own.ancestors().filter_map(with_main);
        let Some((home, main)) = homes.find(|(_, main)| main != file) else { return own };
        let above = self.known_yaml(&main);
        let amends = |yaml: Yaml| {
            yaml.keys(&["services"])
                .iter()
                .any(|name| !yaml.has_image(name) && above.has_image(name))
        };
        let is_laid_over = self.yaml(file).is_ok_and(amends)
            || self.listed_files(home).iter().any(|it| folder_of(it) == own);
        if is_laid_over { home } else { own }
    }

    /// The project that the files of a stack name. Variables are not expanded.
    pub fn declared_project(&self, files: &[PathBuf]) -> Option<String> {
        let in_file = |file: &PathBuf| self.known_yaml(file).value(&["name"]).map(str::to_owned);
        self.variable(folder_of(files.first()?), "COMPOSE_PROJECT_NAME")
            .or_else(|| files.iter().rev().find_map(in_file))
    }

    /// The project that compose chooses for the stack in a folder.
    pub fn project(&self, folder: &Path, files: &[PathBuf]) -> String {
        let by_folder = || normalised_project(name_of(&self.top.join(folder)));
        self.declared_project(files).unwrap_or_else(by_folder)
    }

    /// The files under the `include` of a compose file.
    pub fn included_by(&self, file: &Path) -> Vec<PathBuf> {
        included_by(file, &self.text(file))
    }

    /// Some files, and the YAML files that they name, directly or not.
    pub fn with_named_yaml(&self, mut unread: Vec<PathBuf>) -> BTreeSet<PathBuf> {
        let mut files = BTreeSet::new();
        while let Some(file) = unread.pop() {
            if files.insert(file.clone()) {
                unread.extend(self.named_by(&file).into_iter().filter(|it| is_yaml(it)));
            }
        }
        files
    }

    /// The other tracked files that the words of a file may mean.
    pub fn named_by(&self, file: &Path) -> BTreeSet<PathBuf> {
        let mut named = BTreeSet::new();
        for line in self.text(file).lines() {
            let code = line.split('#').next().unwrap_or_default();
            let words = code.split(|c: char| c.is_whitespace() || "'\",[]{}".contains(c));
            let paths = words.map(|word| normal(&folder_of(file).join(word)));
            named.extend(paths.filter(|path| path != file && self.files.contains(path)));
        }
        named
    }
}

/// The compose file and the override that compose reads in a folder if it is given no file.
pub fn default_files(folder: &Path, exists: &dyn Fn(&Path) -> bool) -> Vec<PathBuf> {
    let names = compose_files_among(|name| exists(&folder.join(name)));
    names.iter().map(|name| folder.join(name)).collect()
}

/// The last part of a path; empty for the root.
pub fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// The words of a file's or folder's name, in lower case.
pub fn words_of(path: &Path) -> Vec<String> {
    let words = name_of(path).split(['.', '-', '_', ' ']).filter(|word| !word.is_empty());
    words.map(str::to_lowercase).collect()
}

/// Returns true if one of these `words` is in the name of a file or folder.
pub fn is_called(path: &Path, words: &[&str]) -> bool {
    words_of(path).iter().any(|word| words.contains(&word.as_str()))
}

/// The folder above a path; empty for the root and what is in it.
pub fn folder_of(path: &Path) -> &Path {
    path.parent().unwrap_or(Path::new(""))
}

/// Returns true for a path in a hidden folder, such as `.devcontainer`, and for a hidden file.
pub fn is_hidden(path: &Path) -> bool {
    path.ancestors().any(|part| name_of(part).starts_with('.'))
}

/// A folder for a message.
pub fn shown(folder: &Path) -> String {
    folder.to_str().filter(|text| !text.is_empty()).unwrap_or("the top folder").to_owned()
}

/// Joins paths for a message.
pub fn listed<'p>(paths: impl IntoIterator<Item = &'p PathBuf>) -> String {
    paths.into_iter().map(|path| path.to_string_lossy()).collect::<Vec<_>>().join(", ")
}
