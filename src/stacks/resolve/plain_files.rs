//! Puts the plain text of a stack's encrypted env files into the export, the private copy of the
//! commit, for as long as compose resolves that stack.
//!
//! Compose cannot decrypt, so each file of sops is swapped for the output of `decrypt_command`.
//! With `encrypted_env`, a file such as `.env.sops` also stands in for the `.env` beside it. Other
//! stacks and scripts share the export and must see the commit as it is, so every swap is undone
//! afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use super::Resolver;
use super::decrypt::{ReadBy, decrypt, settings_hash};
use super::encrypted_mounts::EncryptedMounts;
use super::env_file::{BYTES_MAX, Env};
use super::export::{Export, needed};
use super::spec::StackSpec;
use renew_base::problem::foreign::decrypt::sops_format;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::{replace, text_or_empty};
use renew_base::sys::disk::path::{is_yaml, normal};
use renew_base::sys::disk::temp::TempDir;
use renew_clients::connections::Clients;
use renew_clients::git::EntryKind;
use renew_core::config::Service;
use renew_core::state::Resolved;

/// The decrypted files of one stack. The export has the ciphertext again when this is dropped.
pub struct PlainFiles<'a> {
    service: &'a Service,
    resolver: &'a Resolver<'a>,
    clients: &'a Clients<'a>,
    /// The result for each encrypted file that compose may read.
    decryptions: BTreeMap<String, Result<(), Problem>>,
    /// The encrypted files that stand in for an `.env`, by the path of that `.env`.
    stand_ins: BTreeMap<PathBuf, String>,
    /// The files of the commit that the command names, such as a script.
    scripts: BTreeSet<String>,
    /// The replaced entries of the export, by their paths in the commit.
    swaps: BTreeMap<PathBuf, Swap>,
}

impl<'a> PlainFiles<'a> {
    /// Decrypts the files that compose may read for a stack. A file that stays encrypted is an
    /// error only in [`PlainFiles::conclude`], since it may belong to an inactive profile.
    ///
    /// # Errors
    /// The export cannot be written, an `encrypted_env` is no file of the commit, or renew is asked
    /// to stop.
    pub fn decrypt_into_export(
        service: &'a Service,
        spec: &StackSpec,
        env: &Env,
        resolver: &'a Resolver<'a>,
        clients: &'a Clients<'a>,
    ) -> Result<PlainFiles<'a>, Problem> {
        let (decryptions, stand_ins, scripts, swaps) = Default::default();
        let mut plain =
            PlainFiles { service, resolver, clients, decryptions, stand_ins, scripts, swaps };
        if service.decrypt_command.is_empty() {
            return Ok(plain);
        }
        let export = resolver.export()?;
        // The variables of `.env` may name the other files, and so may those of an included
        // project.
        plain.ensure_decrypted(export, &spec.folder().join(".env"))?;
        spec.variable_files
            .iter()
            .try_for_each(|file| plain.ensure_decrypted(export, &file.path))?;
        // Decrypt the files that the stack names. A decrypted value may be the path of another
        // file, so repeat while something was decrypted and the stack names further YAML files.
        loop {
            let named = match plain.referenced_paths(export, spec, env) {
                Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
                // Any other problem is ignored here, since resolving the stack meets it again.
                named => named.unwrap_or_default(),
            };
            let n_swaps = plain.swaps.len();
            named.iter().try_for_each(|path| plain.ensure_decrypted(export, path))?;
            let may_include = named.iter().any(is_yaml);
            if plain.swaps.len() == n_swaps || !may_include {
                break;
            }
        }
        // A script that the command names is an input too: a change to it outdates the model.
        let words = service.decrypt_command.iter().filter(|_| !plain.is_empty());
        let paths = words.map(|word| normal(&resolver.git.base().join(word)));
        let relative = paths.filter(|path| path.is_relative());
        plain.scripts = relative.filter_map(|path| file_at(export, &path)).collect();
        Ok(plain)
    }

    /// Returns true if nothing can be decrypted for the stack.
    pub fn is_empty(&self) -> bool {
        self.decryptions.is_empty() && !self.service.decrypt_files
    }

    /// Returns true if the stack names an encrypted env file.
    pub fn has_env_files(&self) -> bool {
        !self.decryptions.is_empty()
    }

    /// The encrypted files that containers mount.
    pub fn mounts(&self) -> EncryptedMounts<'a> {
        EncryptedMounts { service: self.service, resolver: self.resolver, clients: self.clients }
    }

    /// Adds the inputs of the decryption to the `result` of resolving the stack.
    ///
    /// # Errors
    /// Compose needed a file that could not be decrypted, or `result` is an error.
    pub fn conclude(&self, result: Result<Resolved, Problem>) -> Result<Resolved, Problem> {
        let result = result.map_err(|problem| self.name_stand_ins_in(problem));
        // A file that stayed encrypted matters if compose has read it, or if compose has failed.
        let mut failures = self.decryptions.iter().filter_map(|(file, decryption)| match &result {
            Ok(resolved) => {
                decryption.as_ref().err().filter(|_| resolved.tracked.contains_key(file))
            }
            Err(problem) => {
                decryption.as_ref().err().filter(|_| problem.trouble != Trouble::Interrupted)
            }
        });
        if let Some(first) = failures.next() {
            // If compose has failed, any of the files may be the cause, or none.
            let compose_error =
                result.as_ref().err().filter(|it| it.cause != Cause::EncryptedValue);
            let all = [first].into_iter().chain(failures).chain(compose_error);
            let messages: Vec<&str> = all.map(|problem| problem.message.as_str()).collect();
            return Err(first.clone().with_message(messages.join("; ")));
        }
        let mut resolved = Resolved { decryption: settings_hash(self.service), ..result? };
        let decrypted = self.decryptions.iter().filter(|(_, decryption)| decryption.is_ok());
        resolved.decrypted = decrypted.map(|(file, _)| file.clone()).collect();
        self.mounts().enter(&mut resolved)?;
        // Only a resolver that may change the repository, as that of a sync, stores plain texts.
        if self.resolver.repository.is_some() {
            self.mounts().store(&resolved)?;
        }
        // A change to an encrypted file or to a script of the command has to outdate the model.
        if !resolved.decrypted.is_empty() {
            let inputs = &resolved.decrypted | &self.scripts;
            resolved.tracked.extend(self.resolver.export()?.object_ids(&inputs));
        }
        Ok(resolved)
    }

    /// Where compose finds fault with an `.env`, names the file that stands for it.
    fn name_stand_ins_in(&self, mut problem: Problem) -> Problem {
        let named = |path: &Path| format!("{}:", self.resolver.git.top().join(path).display());
        for (dotenv, file) in &self.stand_ins {
            problem.message = problem.message.replace(&named(dotenv), &named(Path::new(file)));
        }
        problem
    }

    /// The paths in the repository that the compose files name, existing or not.
    fn referenced_paths(
        &self,
        export: &Export,
        spec: &StackSpec,
        env: &Env,
    ) -> Result<Vec<PathBuf>, Problem> {
        let resolver = self.resolver;
        let copy = env.copy_below(resolver.temp())?;
        let scope = resolver.scope(export, spec, copy.as_ref())?;
        let (_, scanned) = resolver.prepare_inputs(export, spec, &scope)?;
        let paths = scanned.all.iter().map(|path| export.surroundings().without_alias(path));
        Ok(paths.filter_map(|path| resolver.git.inside(&path).map(PathBuf::from)).collect())
    }

    /// Makes `path` lead to plain text, if it leads to an encrypted file or to an `.env` for which
    /// one stands.
    fn ensure_decrypted(&mut self, export: &Export, path: &Path) -> Result<(), Problem> {
        // The `.env` may be `path` itself, or the file at which `path` ends after links.
        let folder = path.parent().and_then(|folder| export.links().inside(folder).ok());
        let start = folder.zip(path.file_name()).map(|(folder, name)| folder.join(name));
        for dotenv in start.into_iter().chain(export.links().inside(path).ok()) {
            if let Some(file) = self.stand_in_for(export, &dotenv)? {
                self.decrypt(export, &file)?;
                self.stand_ins.insert(dotenv.clone(), file.clone());
                // The `.env` becomes a link and not a copy. Compose then opens the tracked file
                // itself, which is thus noticed as an input of the stack.
                let target = export.root().join(&file);
                return self.swap(export, &dotenv, &|place| Files::OWN.link(&target, place));
            }
        }
        match file_at(export, path) {
            Some(file) if is_sops_encrypted(&export.root().join(&file)) => {
                self.decrypt(export, &file)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// The file that `encrypted_env` names beside `path`, if that is an `.env`.
    fn stand_in_for(&self, export: &Export, path: &Path) -> Result<Option<String>, Problem> {
        let name = self.service.encrypted_env.as_ref().filter(|_| path.ends_with(".env"));
        let Some(sought) = name.map(|name| path.with_file_name(name)) else { return Ok(None) };
        let shown = sought.to_string_lossy();
        if export.entry(&shown).is_none() {
            return Ok(None);
        }
        needed::supply(export, self.resolver.git, &BTreeSet::from([export.root().join(&sought)]))?;
        file_at(export, &sought).map(Some).ok_or_else(|| {
            Problem::setup(
                Cause::NotAFile,
                format!("{shown}, which encrypted_env names, leads to no file of the commit"),
                "push the encrypted file itself; until then the last good target stays in use",
            )
        })
    }

    /// Swaps a `file` for its plain text, once. A failure of the command is kept for `conclude`.
    fn decrypt(&mut self, export: &Export, file: &str) -> Result<(), Problem> {
        if self.decryptions.contains_key(file) {
            return Ok(());
        }
        let decryption =
            match decrypt(self.service, file, ReadBy::Compose, self.resolver, self.clients) {
                Ok(plain) => {
                    self.swap(export, Path::new(file), &|place| replace(place, &plain))?;
                    Ok(())
                }
                Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
                Err(problem) => Err(problem),
            };
        self.decryptions.insert(file.to_owned(), decryption);
        Ok(())
    }

    /// Lets `write` replace the entry at `path`, unless that entry has been swapped already, or its
    /// decryption has been tried.
    fn swap(&mut self, export: &Export, path: &Path, write: &Writer<'_>) -> Result<(), Problem> {
        if self.swaps.contains_key(path) || self.decryptions.contains_key(&*path.to_string_lossy())
        {
            return Ok(());
        }
        let swap = Swap::make(export, path, write).map_err(|cause| {
            let message = format!("cannot write below {}: {cause}", self.resolver.temp().display());
            Problem::setup(Cause::Export, message, "free space there, or make it writable")
        })?;
        self.swaps.insert(path.to_path_buf(), swap);
        Ok(())
    }
}

/// The file of the commit at which `path` ends. Only such a file may be replaced: any other path
/// of the export may lead into the working tree.
fn file_at(export: &Export, path: &Path) -> Option<String> {
    let end = export.links().inside(path).ok()?;
    let entry = export.entry(end.to_str()?)?;
    matches!(entry.kind, EntryKind::File | EntryKind::Program).then(|| entry.path.to_owned())
}

fn is_sops_encrypted(file: &Path) -> bool {
    sops_format(&text_or_empty(file, BYTES_MAX)).is_some()
}

/// Creates an entry at a path.
type Writer<'w> = dyn Fn(&Path) -> io::Result<()> + 'w;

/// A replaced entry of the export. The original, if there is one, returns when this is dropped.
struct Swap {
    place: PathBuf,
    original: PathBuf,
    _backup_dir: TempDir,
}

impl Swap {
    fn make(export: &Export, path: &Path, write: &Writer<'_>) -> io::Result<Swap> {
        let backup_dir = TempDir::create_in(&export.surroundings().place(Path::new("/")))?;
        let (place, original) = (export.root().join(path), backup_dir.path().join("original"));
        if place.symlink_metadata().is_ok() {
            Files::OWN.rename(&place, &original)?;
        }
        let swap = Swap { place, original, _backup_dir: backup_dir };
        write(&swap.place)?;
        Ok(swap)
    }
}

impl Drop for Swap {
    fn drop(&mut self) {
        // If this fails, the plain text is still removed with the export, at the end of the pass.
        let _ = Files::OWN.remove(&self.place);
        let _ = Files::OWN.rename(&self.original, &self.place);
    }
}
