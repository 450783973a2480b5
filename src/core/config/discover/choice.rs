//! Says which compose files a discovered folder stands for, to `init`, `validate`, `doctor`, `status`
//! and every pass.
//!
//! What git has counts as it does for a plain `docker compose`. A file that only the host has was never
//! reviewed, so it needs evidence that somebody who may use docker wants it: containers that were made
//! with it. That evidence does not last. `compose down` removes the containers, and those of a rollback
//! name a model in place of files. So each choice builds on the one before, which the catalogue stores.

mod in_use;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::reasons::{Flaw, Unused};
use crate::config::default_files::{self, ENV, OVERRIDE, compose_files_among};
use renew_base::maps::IntoMap;
use renew_base::problem::foreign::decrypt::is_encrypted;
use renew_base::sys::disk::fs::{Stamp, real, text_or_empty};
use renew_base::sys::disk::path::normal;
use renew_base::text::dotenv;

/// A larger `.env` is not read, neither here nor from a commit.
const ENV_BYTES_MAX: u64 = 1 << 20;

/// A folder that may hold a stack. The names of files are relative to it.
#[derive(Clone, Copy)]
pub struct Folder<'a> {
    /// `repo.dir`.
    pub root: &'a Path,
    /// Its path below that.
    pub path: &'a str,
    /// The limits of its service.
    pub rules: Rules,
}

/// The strictest setting that limits where the definition of a stack comes from.
#[derive(Clone, Copy, PartialEq)]
pub enum Rules {
    Open,
    Signed,
    Contained,
}

/// The files of a folder, with the facts from which the next pass chooses them without git.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Choice {
    pub in_git: InGit,
    /// The compose files in their order; none if the folder is no stack.
    pub files: Vec<String>,
    /// The untracked overrides that have counted. One that a commit displaces is back after its revert.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub admitted: BTreeSet<String>,
    /// The same for the files in the `COMPOSE_FILE` of an untracked `.env`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub admitted_list: Vec<String>,
    /// The files of the host that the stack runs with, as they were when they last counted.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub stamps: BTreeMap<String, Stamp>,
    /// The files that do not count. `.env` stands for its `COMPOSE_FILE`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub unused: BTreeMap<String, Unused>,
    /// The containers that can write those of them that are unused for that reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub writers: BTreeMap<String, BTreeSet<String>>,
    /// The reason why the stack is not deployed from these files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flaw: Option<Flaw>,
}

/// The part of a folder that is in a commit.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct InGit {
    /// The files that it has, of those that compose looks for.
    pub names: BTreeSet<String>,
    /// The items of the `COMPOSE_FILE` in its `.env`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub compose_file: Vec<String>,
    /// The files that it has removed and the working tree still had. They are not the host's.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub leaving: BTreeMap<String, Stamp>,
}

/// The facts about the containers of the host. Each answer is `None` if it is unknown.
pub trait Evidence {
    /// The time at which the newest containers of a folder's stack were made, if that was in this project
    /// directory, and the real paths of their compose files `fit`.
    fn made_at(
        &self,
        folder: &str,
        directory: &Path,
        fit: &dyn Fn(&[PathBuf]) -> bool,
    ) -> Option<DateTime<Utc>>;

    /// The names of the containers that can write or replace a file.
    fn writers(&self, file: &Path) -> Option<BTreeSet<String>>;
}

/// The evidence of a caller without an engine. What counted before goes on counting, and nothing else.
pub struct NoEvidence;

impl Evidence for NoEvidence {
    fn made_at(&self, _: &str, _: &Path, _: &dyn Fn(&[PathBuf]) -> bool) -> Option<DateTime<Utc>> {
        None
    }

    fn writers(&self, _: &Path) -> Option<BTreeSet<String>> {
        None
    }
}

impl Folder<'_> {
    /// Chooses its files. Asks for `evidence` only about files that git does not have.
    pub fn choose(self, in_git: &InGit, before: &Choice, evidence: &dyn Evidence) -> Choice {
        let chooser = Chooser { folder: self, in_git, before, evidence };
        let mut choice = Choice { in_git: in_git.clone(), ..Choice::default() };
        for name in &before.admitted {
            if chooser.is_of_host(name) && chooser.check_trust(&[name]).is_ok() {
                choice.admitted.insert(name.clone());
            }
        }
        chooser.follow_git(&mut choice);
        chooser.follow_host(&mut choice);
        for name in OVERRIDE {
            if !choice.files.is_empty() && chooser.is_of_host(name) {
                choice.unused.entry(name.to_owned()).or_insert(Unused::Displaced);
            }
        }
        choice.unused.retain(|name, _| !choice.files.contains(name));
        for (name, _) in choice.unused.iter().filter(|(_, why)| **why == Unused::Writable) {
            if let Some(writers) = evidence.writers(&self.place(name)).filter(|it| !it.is_empty()) {
                choice.writers.insert(name.clone(), writers);
            }
        }
        if let Some(flaw) = chooser.lost_file(&choice) {
            chooser.block(flaw, &mut choice);
        }
        choice.stamps = chooser.stamps(&choice);
        choice
    }

    /// Describes it in a commit that `has` some names, and has these items in its `COMPOSE_FILE`.
    pub fn in_git(self, compose_file: Vec<String>, has: &dyn Fn(&str) -> bool) -> InGit {
        let mut names = self.sought(&compose_file);
        names.retain(|name| has(name));
        InGit { names, compose_file, leaving: BTreeMap::new() }
    }

    /// Describes it as a commit of the working tree would have it.
    pub fn as_checked_out(self, is_tracked: &dyn Fn(&Path) -> bool) -> InGit {
        let has = |name: &str| self.place(name).is_file() && is_tracked(&self.place(name));
        let compose_file = if has(ENV) { self.compose_file_on_disk() } else { Vec::new() };
        self.in_git(compose_file, &has)
    }

    /// The names that compose may look for, given the items of a `COMPOSE_FILE`.
    pub fn sought(self, compose_file: &[String]) -> BTreeSet<String> {
        let usual = default_files::names().chain([ENV]).map(str::to_owned);
        usual.chain(self.names_of(compose_file).unwrap_or_default()).collect()
    }

    /// The path of one of its files in the working tree.
    pub fn place(self, name: &str) -> PathBuf {
        self.root.join(normal(&Path::new(self.path).join(name)))
    }

    /// Turns the items of a `COMPOSE_FILE` into names, with one spelling for each file.
    ///
    /// # Errors
    /// Fails if an item is no path that its service may read.
    pub fn names_of(self, items: &[String]) -> Result<Vec<String>, Flaw> {
        let mut names = Vec::new();
        for item in items {
            if item.contains('$') {
                return Err(Flaw::Variable);
            }
            let root = real(self.root);
            let file = normal(&root.join(self.path).join(item));
            let inside = file.strip_prefix(&root).or_else(|_| file.strip_prefix(self.root));
            names.push(self.name_of(inside.map_err(|_| Flaw::Outside)?));
        }
        // The first file gives the project directory, in which a contained stack may mount anything.
        if self.rules == Rules::Contained && names.first().is_some_and(|it| it.contains('/')) {
            return Err(Flaw::OtherDirectory);
        }
        Ok(names)
    }

    /// The name of a file that is given relative to `repo.dir`.
    pub fn name_of(self, file: &Path) -> String {
        let mut name = PathBuf::new();
        for above in Path::new(self.path).ancestors() {
            if let Ok(rest) = file.strip_prefix(above) {
                name.push(rest);
                break;
            }
            name.push("..");
        }
        name.to_string_lossy().into_owned()
    }

    /// Returns true if the working tree has a file of this name, which is not an `.env` without the variable.
    pub fn has_say(self, name: &str) -> bool {
        self.place(name).is_file() && (name != ENV || !self.compose_file_on_disk().is_empty())
    }

    fn compose_file_on_disk(self) -> Vec<String> {
        dotenv::compose_files(&text_or_empty(&self.place(ENV), ENV_BYTES_MAX))
    }
}

impl Choice {
    /// The choice on which a folder builds that a commit has renamed from the `former` one.
    pub fn moved_from(&self, former: &str) -> Choice {
        let flaw = match &self.flaw {
            Some(lasting @ (Flaw::Distrusted(..) | Flaw::LeftIn(_))) => lasting.clone(),
            Some(_) | None => Flaw::LeftIn(former.to_owned()),
        };
        Choice { flaw: Some(flaw), ..self.clone() }
    }

    /// The choice for a folder that had these `files`, whatever its `compose_file` said.
    pub fn regardless_of(compose_file: Vec<String>, files: Vec<String>) -> Choice {
        let in_git = InGit { compose_file, ..InGit::default() };
        let unused = [(ENV.to_owned(), Unused::Dormant)].into_map();
        Choice { in_git, files, unused, ..Choice::default() }
    }
}

/// The inputs of one choice.
struct Chooser<'a> {
    folder: Folder<'a>,
    in_git: &'a InGit,
    before: &'a Choice,
    evidence: &'a dyn Evidence,
}

impl Chooser<'_> {
    /// Takes the tracked `COMPOSE_FILE`, or else the files with compose's own names.
    fn follow_git(&self, choice: &mut Choice) {
        let items = &self.in_git.compose_file;
        if items.is_empty() {
            return self.take_defaults(choice);
        }
        let names = self.folder.names_of(items);
        let is_dormant = self.before.unused.get(ENV) == Some(&Unused::Dormant)
            && self.before.in_git.compose_file == *items
            && names.as_ref() != Ok(&self.before.files);
        if items.iter().any(|item| is_encrypted(item)) {
            choice.unused.insert(ENV.to_owned(), Unused::Encrypted);
            return self.take_defaults(choice);
        }
        if is_dormant {
            choice.unused.insert(ENV.to_owned(), Unused::Dormant);
            return self.take_defaults(choice);
        }
        match names {
            Ok(names) => self.take_listed(&names, choice),
            Err(flaw) => self.block(flaw, choice),
        }
    }

    fn take_defaults(&self, choice: &mut Choice) {
        let Some(main) = self.main() else { return };
        choice.files.push(main.to_owned());
        for name in OVERRIDE {
            if self.is_in_git(name) || self.is_of_host(name) && self.admit(name, main, choice) {
                return choice.files.push(name.to_owned());
            }
        }
    }

    /// Takes the files of the tracked `COMPOSE_FILE`. An untracked one is an override like any other.
    fn take_listed(&self, names: &[String], choice: &mut Choice) {
        let Some((first, others)) = names.split_first() else { return };
        if self.main().is_none() && !names.iter().any(|name| self.is_in_git(name)) {
            // The stack is gone, and its `.env` was left behind.
            return;
        }
        if !self.is_in_git(first) {
            return self.block(Flaw::Missing(first.clone()), choice);
        }
        choice.files.push(first.clone());
        for name in others {
            if !self.is_in_git(name) && !self.is_of_host(name) {
                return self.block(Flaw::Missing(name.clone()), choice);
            }
            if self.is_in_git(name) || self.admit(name, first, choice) {
                choice.files.push(name.clone());
            }
        }
    }

    /// Keeps the stack as it was. Deploying a part of its files could drop its ports or volumes.
    fn block(&self, flaw: Flaw, choice: &mut Choice) {
        choice.files.clone_from(&self.before.files);
        if choice.files.is_empty() {
            self.take_defaults(choice);
        }
        choice.flaw = Some(flaw);
    }

    /// Lets the `COMPOSE_FILE` of an untracked `.env` replace the files, if it counts.
    fn follow_host(&self, choice: &mut Choice) {
        let admitted = &self.before.admitted_list;
        if self.is_in_git(ENV) {
            choice.admitted_list.clone_from(admitted);
        }
        if !self.is_of_host(ENV) {
            return;
        }
        let counted = match self.folder.names_of(&self.folder.compose_file_on_disk()) {
            Ok(names) if names.is_empty() || names == choice.files => return,
            Ok(names) => self.judge_list(&names).map(|()| names),
            Err(flaw) => Err(Unused::Flawed(flaw)),
        };
        choice.files = match counted {
            Ok(names) => names,
            Err(why) => {
                choice.unused.insert(ENV.to_owned(), why);
                // Until an edit counts, the stack keeps the files that it has.
                if admitted.is_empty() || self.judge_list(admitted).is_err() {
                    return;
                }
                admitted.clone()
            }
        };
        choice.admitted_list.clone_from(&choice.files);
        choice.unused.retain(|name, _| name == ENV);
    }

    /// Returns true if a file of the host counts as an override of `main`. Otherwise notes why not.
    fn admit(&self, name: &str, main: &str, choice: &mut Choice) -> bool {
        let mut verdict = self.check_trust(&[name]);
        let has_counted =
            choice.admitted.contains(name) || self.counted().iter().any(|it| it == name);
        if verdict.is_ok() && !has_counted {
            let file = real(&self.folder.place(name));
            verdict = self.check_use(&[name], main, &|used| used.contains(&file));
        }
        let Err(why) = verdict else {
            choice.admitted.insert(name.to_owned());
            return true;
        };
        choice.unused.insert(name.to_owned(), why);
        false
    }

    /// Judges the names in the `COMPOSE_FILE` of the host.
    fn judge_list(&self, names: &[String]) -> Result<(), Unused> {
        let mut of_host = vec![ENV];
        of_host.extend(names.iter().map(String::as_str).filter(|name| !self.is_in_git(name)));
        self.check_trust(&of_host)?;
        if names == self.counted() || names == self.before.admitted_list {
            return Ok(());
        }
        let files = Vec::from_iter(names.iter().map(|name| real(&self.folder.place(name))));
        self.check_use(&of_host, &names[0], &|used| used == files)
    }

    /// Checks that files of the host may count at all.
    fn check_trust(&self, names: &[&str]) -> Result<(), Unused> {
        match self.folder.rules {
            Rules::Open => {}
            Rules::Signed => return Err(Unused::Unsigned),
            Rules::Contained => return Err(Unused::Contained),
        }
        for name in names {
            if self.evidence.writers(&self.folder.place(name)).is_some_and(|it| !it.is_empty()) {
                return Err(Unused::Writable);
            }
        }
        Ok(())
    }

    /// Checks that the containers were made with files of the host. If a container could write these, it
    /// may have done so before it went away, so they must not have changed since.
    fn check_use(
        &self,
        names: &[&str],
        main: &str,
        fit: &dyn Fn(&[PathBuf]) -> bool,
    ) -> Result<(), Unused> {
        let directory = self.folder.place(main).with_file_name("");
        let made_at = self.evidence.made_at(self.folder.path, &directory, fit);
        let was_writable =
            names.iter().any(|name| self.before.unused.get(*name) == Some(&Unused::Writable));
        match made_at {
            Some(_) if !was_writable => Ok(()),
            None if !was_writable => Err(Unused::NotMadeWith),
            Some(at) if names.iter().all(|it| is_older(&self.folder.place(it), at)) => Ok(()),
            Some(_) | None => Err(Unused::Writable),
        }
    }

    fn main(&self) -> Option<&'static str> {
        compose_files_among(|name| self.is_in_git(name)).first().copied()
    }

    fn is_in_git(&self, name: &str) -> bool {
        self.in_git.names.contains(name)
    }

    fn is_of_host(&self, name: &str) -> bool {
        let file = self.folder.place(name);
        !self.is_in_git(name)
            && file.is_file()
            && self.in_git.leaving.get(name).is_none_or(|stamp| *stamp != Stamp::of(&file))
    }
}

/// Returns true if a file has not changed after the second of `time`, which is all that the engine lists.
fn is_older(file: &Path, time: DateTime<Utc>) -> bool {
    match Stamp::of(file) {
        Stamp::Present { changed_ns, .. } => changed_ns / 1_000_000_000 <= time.timestamp(),
        Stamp::Absent => false,
    }
}
