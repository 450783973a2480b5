//! Finds the files that sops has encrypted and that containers get as mounts, secrets or configs.
//!
//! This runs after compose has resolved a stack. With `decrypt_files`, each such file is decrypted
//! ("opened") into the state directory, and the model notes where the plain text is. The name of
//! that file depends on its content, so each release (deployed version) keeps its own plain text
//! for a rollback. Without `decrypt_files` the files are only listed, for the checks of the plan.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::Resolver;
use super::decrypt::{ReadBy, decrypt};
use super::env_file::BYTES_MAX;
use super::recipe::in_commit;
use crate::model::Model;
use crate::model::storage::decrypted;
use crate::model::storage::decrypted::{Delivery, FileUse};
use renew_base::problem::foreign::decrypt::{extension_if_sops, has_mac};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::{real, replace, text_or_empty};
use renew_base::sys::disk::temp::TempDir;
use renew_base::sys::sha256::sha256;
use renew_clients::connections::Clients;
use renew_clients::git::EntryKind;
use renew_clients::git::objects::ending;
use renew_core::config::Service;
use renew_core::state::{Resolved, StateDir};

/// The encrypted files of one resolved stack.
pub struct EncryptedMounts<'a> {
    pub service: &'a Service,
    pub resolver: &'a Resolver<'a>,
    pub clients: &'a Clients<'a>,
}

impl EncryptedMounts<'_> {
    /// Records the encrypted files in a `resolved` stack: with the path of the plain text if
    /// `decrypt_files` is set, and otherwise as files that containers get as ciphertext.
    pub fn enter(&self, resolved: &mut Resolved) -> Result<(), Problem> {
        // Only renew may name the path of a plain text, so any that a compose file sets is removed.
        resolved.model = decrypted::without(&resolved.model);
        for (name, file, usage) in self.find(resolved)? {
            if self.service.decrypt_files {
                let place = self.place(Model::new(&resolved.model).project(), &file)?;
                decrypted::enter(&mut resolved.model, &usage.pointer, place.to_str());
                resolved.decrypted.insert(file.clone());
                resolved.plain_places.insert(file, place);
            } else {
                // `encrypted_files` lists the files that each compose service gets as ciphertext.
                let files = resolved.encrypted_files.entry(name).or_default();
                let list = if usage.delivery == Delivery::Build {
                    &mut files.others
                } else {
                    &mut files.secrets
                };
                list.insert(file);
            }
        }
        Ok(())
    }

    /// Writes the plain texts that the model names and the state directory lacks.
    pub fn store(&self, resolved: &Resolved) -> Result<(), Problem> {
        for (file, place) in resolved.plain_places.iter().filter(|(_, place)| !place.is_file()) {
            self.write(file, place, &self.plain(file)?).map_err(|cause| {
                let message = format!(
                    "cannot store the plain text of {file} in {}: {cause}",
                    self.resolver.state_dir.display()
                );
                Problem::setup(
                    Cause::StateWrite,
                    message,
                    "free space or make the state directory writable",
                )
            })?;
        }
        Ok(())
    }

    /// Lists each use of an encrypted file, with its compose service and its path in the commit.
    fn find(&self, resolved: &Resolved) -> Result<Vec<(String, String, FileUse)>, Problem> {
        let (git, export, model) =
            (self.resolver.git, self.resolver.export()?, Model::new(&resolved.model));
        // First find the regular files of the commit that are used, and write them into the export.
        // Their content then tells which are encrypted.
        let mut found = Vec::new();
        for (name, _) in model.services() {
            for usage in decrypted::uses(model, name) {
                if let Some((file, _)) = in_commit(git, export, Path::new(&usage.path))
                    && let Some(entry) = export.entry(&file)
                    && matches!(entry.kind, EntryKind::File | EntryKind::Program)
                {
                    found.push((name.clone(), file, usage));
                }
            }
        }
        export
            .provide(git, &Vec::from_iter(found.iter().map(|(_, file, _)| git.top().join(file))))?;
        let mut encrypted = Vec::new();
        for (name, file, usage) in found {
            // A file that was decrypted for compose is plain text in the export at this moment.
            if resolved.decrypted.contains(&file) || self.is_encrypted(&file)? {
                encrypted.push((name, file, usage));
            }
        }
        Ok(encrypted)
    }

    /// Returns true if sops has encrypted the file. Fails if the file is to be decrypted but is too
    /// large for the export, the private copy of the commit in which the command runs.
    fn is_encrypted(&self, file: &str) -> Result<bool, Problem> {
        let export = self.resolver.export()?;
        let Some(large) = export.entry(file).filter(|entry| entry.size > BYTES_MAX) else {
            return Ok(
                extension_if_sops(&text_or_empty(&export.root().join(file), BYTES_MAX)).is_some()
            );
        };
        // The export lacks so large a file, so its end is read from git. sops puts its checksum,
        // the MAC, there.
        let is_encrypted = has_mac(&ending::read(self.resolver.git, large)?);
        if is_encrypted && self.service.decrypt_files {
            return Err(Problem::setup(
                Cause::EncryptedValue,
                format!(
                    "{file} is encrypted with sops, and larger than the 1 MiB that renew opens"
                ),
                "split the file, or keep its plain text outside git",
            ));
        }
        Ok(is_encrypted)
    }

    fn plain(&self, file: &str) -> Result<Vec<u8>, Problem> {
        decrypt(self.service, file, ReadBy::Container, self.resolver, self.clients)
    }

    /// The path for the plain text of a `file` in the state directory. Its name is a hash, which
    /// changes with the content and with the mode in git.
    fn place(&self, project: &str, file: &str) -> Result<PathBuf, Problem> {
        let name = sha256(&format!(
            "{project} {file} {} {}",
            self.mode_in_git(file),
            sha256(&self.plain(file)?)
        ));
        let state = StateDir::at(&self.resolver.state_dir);
        // Another path would recreate the container. So a file that was opened while the state lay in
        // the working tree keeps that path, which now leads through the link.
        let in_tree =
            super::state_paths::link_to_state(self.resolver.git, &self.resolver.state_dir)
                .map(|link| link.join("opened").join(&name));
        let listed = state.record(self.service.name.as_str()).unwrap_or_default().decrypted_files;
        let kept = listed.into_iter().find(|path| Some(in_real_tree(path)) == in_tree);
        Ok(kept.unwrap_or_else(|| state.opened().join(name)))
    }

    fn mode_in_git(&self, file: &str) -> u32 {
        let entry = self.resolver.export().ok().and_then(|export| export.entry(file));
        if entry.is_some_and(|entry| entry.kind == EntryKind::Program) { 0o755 } else { 0o644 }
    }

    /// Writes the plain text to `plain_path`, with the owner and the mode that the encrypted file
    /// has in the working tree, or will get there.
    fn write(&self, file: &str, plain_path: &Path, plain: &[u8]) -> io::Result<()> {
        let (top, state) = (self.resolver.git.top(), StateDir::at(&self.resolver.state_dir));
        let (mut mode, mut owner) = (self.mode_in_git(file), top.metadata()?);
        // The mode in the working tree counts only if git agrees on whether the file is executable.
        if let Some(original) = top.join(file).symlink_metadata().ok().filter(|it| it.is_file()) {
            mode = if original.mode() & 0o100 == mode & 0o100 {
                original.mode() & 0o777
            } else {
                mode
            };
            owner = original;
        }
        let plain_path = &state.opened().join(plain_path.file_name().unwrap_or_default());
        // The engine creates a missing bind source as a folder that everybody can read. After a
        // loss of the state directory, both `plain_path` and its parent may be such folders.
        Files::OWN.create_private_dirs(&state.opened())?;
        Files::OWN.set_mode(&state.opened(), 0o700)?;
        let _ = Files::OWN.remove_dir(plain_path);
        // The file is prepared in a temporary folder, so that it appears at `plain_path` complete.
        Files::OWN.create_private_dirs(&state.temp())?;
        let folder = TempDir::create_in(&state.temp())?;
        let new = folder.path().join("plain");
        replace(&new, plain)?;
        Files::OWN.set_mode(&new, mode)?;
        if renew_base::sys::env::effective_uid() == 0 {
            Files::OWN.set_owner(&new, owner.uid(), owner.gid())?;
        }
        Files::OWN.rename(&new, plain_path)?;
        Files::OWN.sync_dir(&state.opened())
    }
}

/// The path `TREE/.renew/opened/HASH` of a plain text, with the real path of the tree.
fn in_real_tree(plain_path: &Path) -> PathBuf {
    let tree = plain_path.ancestors().nth(3).unwrap_or(plain_path);
    real(tree).join(plain_path.strip_prefix(tree).unwrap_or(plain_path))
}
