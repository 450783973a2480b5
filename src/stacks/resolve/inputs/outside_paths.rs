//! Scans the files of a stack, and acts on the paths that they lead to.
//!
//! Before compose resolves a stack, `prepare_inputs` puts every file that the stack names into the
//! export, the private copy of the commit. An added or redirected file may name further files, so
//! the scan repeats until nothing changes. Afterwards `with_reached` lists the host paths that a
//! `contained` service reaches, so that they can be checked against its limits. Only the export is
//! changed.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::detour::Detour;
use super::file_scan::{Authors, FileScan, Lead, NamedFiles, Reached};
use super::host_files::ScannedFiles;
use crate::model::Model;
use crate::model::privileges::{all_asked_paths, asked_paths};
use crate::resolve::Resolver;
use crate::resolve::env_file::{BYTES_MAX, Env};
use crate::resolve::export::{Export, needed};
use crate::resolve::secrets::of_env_file;
use crate::resolve::spec::StackSpec;
use crate::resolve::state_paths::state_in_tree;
use crate::resolve::unset_uses::has_alternative;
use renew_base::problem::{Cause, Problem};
use renew_base::secrets;
use renew_base::sys::container::Access;
use renew_base::sys::disk::fs::{real, text_or_empty};
use renew_clients::docker::compose::Scope;
use renew_clients::docker::own_container::require_sight;
use renew_core::state::Resolved;

/// The most scans of one stack. A further scan is needed whenever the last one changed the export.
const SCANS_MAX: usize = 8;

impl Resolver<'_> {
    /// Adds to `resolved` the paths that the stack reaches outside the commit: through its files,
    /// and through links of the commit, which the working tree may not have yet.
    ///
    /// # Errors
    /// As [`FileScan::reached`].
    pub fn with_reached(
        &self,
        resolved: Resolved,
        spec: &StackSpec,
        env: &Env,
    ) -> Result<Resolved, Problem> {
        let export = self.export()?;
        let copy = env.copy_below(self.temp())?;
        // The scan has to read the same files as compose did.
        let (detour, _) =
            self.prepare_inputs(export, spec, &self.scope(export, spec, copy.as_ref())?)?;
        let model = Model::new(&resolved.model);
        let scope = Scope { project: Some(model.project().to_owned()), ..detour.scope.clone() };
        let NamedFiles { outside: mut reached, files } =
            self.with_scan(export, scope, |scan| scan.reached())?;
        // Note for each compose service the files that compose takes from the host, not the commit.
        let (mut host_inputs, state) = (Reached::new(), state_in_tree(self.git, &self.state_dir));
        for (file, users) in files {
            let Some(path) = export.host_input(&file, &state) else { continue };
            for user in users {
                host_inputs.entry(user).or_default().insert(path.to_string_lossy().into_owned());
            }
        }
        // A path that a compose service asks for, such as a mount, may pass through a link of the
        // commit. The end of that link counts as reached too.
        for (name, _) in model.services() {
            for end in asked_paths(model, name).filter_map(|path| resolved.linked.get(&path)) {
                reached.entry(name.clone()).or_default().insert(end.clone());
            }
        }
        Ok(Resolved { reached: Some(reached), host_inputs, ..resolved })
    }

    /// Puts the commit's version of every file that the stack names where compose will read it.
    /// Returns the scope in which compose finds them, and all named files but the stack's own.
    pub fn prepare_inputs(
        &self,
        export: &Export,
        spec: &StackSpec,
        scope: &Scope,
    ) -> Result<(Detour, ScannedFiles), Problem> {
        let (mut detour, mut last_files) = (Detour::none(scope), BTreeSet::new());
        // For a contained service, a path through a link of the host must count as a host path. All
        // stacks share the export, so one such service turns relinking off for all of them.
        let follows_links = self.revision.services.iter().all(|one| one.contained.is_none());
        for _ in 0..SCANS_MAX {
            let files = self.checked_files(export, spec, &detour.scope)?;
            // Two kinds of paths would lead compose to the old files in the working tree: those
            // through a link of the host, and absolute ones. Both are pointed at the export. The
            // second kind is handled only if this scan has found other files than the last.
            let is_relinked = follows_links && needed::follow_host_links(export, &files)?;
            let absolute_paths = needed::bypassed(export, &files);
            let is_redirected = files != last_files && !absolute_paths.is_empty();
            if is_redirected {
                needed::redirect(export, &files, &absolute_paths)?;
                detour.add(&absolute_paths, export.surroundings(), self.temp())?;
            }
            // Write the missing files. If this round has changed nothing, the list is complete.
            if !needed::supply(export, self.git, &files)? && !is_redirected && !is_relinked {
                let others = files.iter().filter(|file| !scope.files.contains(file));
                let scanned = ScannedFiles::new(others, export);
                // If renew runs in a container, a file may seem absent only because it is not
                // mounted. Compose would go on without it if it is optional, so that is an error.
                let mut absent = scanned.all.iter().filter(|it| !it.exists());
                absent.try_for_each(|file| require_sight(file, Access::Read))?;
                return Ok((detour, scanned));
            }
            last_files = files;
        }
        let files: Vec<_> = spec.files.iter().map(|file| file.to_string_lossy()).collect();
        Err(Problem::setup(
            Cause::ComposeUntold,
            format!("cannot tell which files {} lead to: the chain is too long", files.join(", ")),
            "name included files by relative paths",
        ))
    }

    /// As [`FileScan::checked_files`]. If the stack belongs to a `contained` service, compose files
    /// that the scan cannot parse are an error.
    pub fn checked_files(
        &self,
        export: &Export,
        spec: &StackSpec,
        scope: &Scope,
    ) -> Result<BTreeSet<PathBuf>, Problem> {
        let mut contained = self.revision.services.iter().filter(|it| it.contained.is_some());
        let files = spec.files.iter().filter_map(|file| file.strip_prefix(self.git.base()).ok());
        let is_contained =
            contained.any(|service| files.clone().any(|file| service.may_read(file)));
        let authors = if is_contained { Authors::Contained } else { Authors::Trusted };
        self.with_scan(export, scope.clone(), |scan| scan.checked_files(authors)).inspect_err(
            |_| {
                // The path in the message may be the value of a secret variable.
                let dotenv = text_or_empty(&scope.directory.join(".env"), BYTES_MAX);
                secrets::know(of_env_file(&dotenv));
            },
        )
    }

    /// Checks the files again before compose runs with stand-ins, the made-up values for unset
    /// variables. With `${NAME:+PATH}`, a stand-in may lead compose to a file that was not checked.
    pub(in crate::resolve) fn check_stand_ins(
        &self,
        spec: &StackSpec,
        scope: &Scope,
        texts: &[(PathBuf, String)],
    ) -> Result<(), Problem> {
        if self.revision.services.iter().any(|it| it.contained.is_some())
            || texts.iter().any(|(_, text)| has_alternative(text))
        {
            self.checked_files(self.export()?, spec, scope)?;
        }
        Ok(())
    }

    /// Runs `ask` on a scan of the export, and writes each file into the export when the scan comes
    /// to it. A returned problem names the paths of the working tree.
    fn with_scan<T>(
        &self,
        export: &Export,
        scope: Scope,
        ask: impl FnOnce(&FileScan<'_>) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        let failure = OnceCell::new();
        let on_lead = &|lead: Lead<'_>| {
            let written = match lead {
                _ if failure.get().is_some() => return,
                Lead::To(path) => export.provide(self.git, &[path.to_path_buf()]).map(drop),
                Lead::Unknown => self.widen(export),
            };
            if let Err(problem) = written {
                failure.get_or_init(|| problem);
            }
        };
        let (compose, root, temp) = (self.compose, real(export.root()), self.temp());
        let answer = ask(&FileScan { compose, scope, root, temp, on_lead });
        if let Some(problem) = failure.into_inner() {
            return Err(problem);
        }
        answer.map_err(|problem| {
            let message = export.surroundings().to_host(&problem.message);
            problem.with_message(message)
        })
    }

    /// Maps each path of a model that passes through a link of the commit to its end. The working
    /// tree may not have the link yet.
    pub fn linked_paths(&self, export: &Export, model: Model<'_>) -> BTreeMap<String, String> {
        let mut linked = BTreeMap::new();
        for path in all_asked_paths(model) {
            let Some(inside) = self.git().inside(Path::new(&path)) else { continue };
            // Even a path that stays in the tree may end at an untracked file.
            let end = export.links().on_host(inside);
            if end != Path::new(&path) {
                linked.insert(path, end.to_string_lossy().into_owned());
            }
        }
        linked
    }
}
