//! Has compose check the stacks of a clone, for `renew validate --compose`, as on a laptop or in
//! CI.
//!
//! The clone lacks what only a host has, such as `.env` or `DB_PASSWORD`, and compose would stop at
//! the first gap. So the check works in a private copy (`copy`), and makes up empty files and
//! *stand-ins* for unset variables until compose accepts the stack (`reading`, `stand_ins`). An
//! error that a real host might not meet has a *doubt*, and is only a warning. No program but git
//! and compose is started.

mod claims;
pub mod copy;
mod reading;
mod sources;
mod stand_ins;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::settings::{Declaration, DeclaredSettings};
use crate::model::Model;
use crate::model::providers::refuse_providers;
use crate::resolve::jobs;
use crate::resolve::settings_places;
use crate::resolve::spec::scope_in_tree;
use claims::Claims;
use copy::CloneCopy;
use reading::{Reading, Rejection};
use renew_base::problem::Cause;
use renew_base::problem::foreign::compose::Fault;
use renew_clients::docker::compose::{Compose, Scope};
use renew_core::config::stack_settings::KEY;
use renew_core::config::value::ValueError;
use renew_core::config::{Diagnostic, Service};
use renew_core::state::Record;
use renew_core::state::record::settings::SettingsPlaces;

const STAND_INS_PREFIX: &str = "checked with stand-ins for ";

/// The check of one clone.
pub struct DryRun<'a> {
    pub compose: &'a Compose<'a>,
    pub copy: &'a CloneCopy<'a>,
    /// The folder of the copy that stands for `repo.dir`.
    pub here: &'a Path,
    /// The services that were guessed from the names of files. A host may merge their files or give
    /// them profiles, so some of their errors are doubtful.
    pub guessed: &'a [Service],
    pub found: Findings,
}

/// What a dry run has found so far.
#[derive(Default)]
pub struct Findings {
    pub errors: Vec<Diagnostic>,
    pub warnings: Vec<Diagnostic>,
    /// The files of the copy that belong to a stack.
    pub read: BTreeSet<PathBuf>,
    claims: Claims,
}

struct CheckedStack<'a> {
    reading: Reading<'a>,
    /// The model. If compose has rejected the stack, this has only the `x-renew` block.
    model: Value,
    settings_places: Option<SettingsPlaces>,
    /// `None` if compose could not list them.
    services_of_all_profiles: Option<BTreeSet<String>>,
}

impl<'a> DryRun<'a> {
    /// Removes the `warnings` that only name stand-ins, and returns one line that sums them up. No
    /// change to a clone could ever clear these warnings.
    pub fn take_stand_ins(warnings: &mut Vec<Diagnostic>) -> Option<String> {
        let taken =
            Vec::from_iter(warnings.extract_if(.., |it| it.message.starts_with(STAND_INS_PREFIX)));
        let names = taken.iter().flat_map(|it| it.message[STAND_INS_PREFIX.len()..].split(", "));
        let names = Vec::from_iter(BTreeSet::from_iter(names)).join(", ");
        (!taken.is_empty()).then(|| format!("{STAND_INS_PREFIX}what a host has to supply: {names}"))
    }

    /// Checks the stacks of a service and their `x-renew`. Returns their compose projects.
    pub fn check(&mut self, service: &Service) -> Vec<String> {
        let first_new_error = self.found.errors.len();
        let first_new_warning = self.found.warnings.len();
        let stacks = Vec::from_iter(service.stacks.iter().map(|it| self.check_stack(service, it)));
        // Check `x-renew` as a run would. A clone has no record of a deployment, so the check gets
        // an empty one.
        let declarations = Vec::from_iter(stacks.iter().map(|it| Declaration {
            model: &it.model,
            file: it.reading.main(),
            folder: self.here.join(it.reading.main()).with_file_name(""),
            places: it.settings_places.as_ref(),
            names: it.services_of_all_profiles.as_ref(),
        }));
        let settings = DeclaredSettings::read(service, &declarations, Record::default);
        let found = &mut self.found;
        for Declaration { file, folder, .. } in &declarations {
            let Some(vault) = self.copy.vault_in(folder) else { continue };
            let advice = "encrypt it with sops, or let env_command print it";
            let warning = Diagnostic::of_file(file, ValueError::new(vault, advice));
            found.warnings.push(warning.because(&Cause::EncryptedValue));
        }
        found.warnings.extend(settings.warnings.into_iter().map(|it| it.because(&Cause::NoEffect)));
        for error in settings.errors {
            let is_doubtful = stacks.iter().any(|it| it.may_have_made_up(&error));
            let doubt = is_doubtful.then(|| "a stand-in may have caused this".to_owned());
            found.add(error.because(&Cause::StackSettings), doubt);
        }
        // Name the service in the new findings, and make them fit to show.
        let new_errors = found.errors[first_new_error..].iter_mut();
        for finding in new_errors.chain(&mut found.warnings[first_new_warning..]) {
            finding.service = Some(service.name.to_string());
            stacks.iter().for_each(|it| make_public(finding, &it.reading, self.copy));
        }
        // A project's name may come from an env file, so it passes the same filter for secrets.
        stacks.iter().map(|it| it.reading.sources.hide(Model::new(&it.model).project())).collect()
    }

    /// Checks a file that belongs to no stack, perhaps because it is too broken to be recognised.
    /// It may be only a fragment of a stack, so a reference to something undeclared is no error.
    /// Reported are broken YAML, an unknown key or wrong kind of value, and a failure to read it.
    pub fn check_stray(&mut self, file: &Path) {
        let (directory, files) = (file.with_file_name(""), vec![file.to_owned()]);
        let scope = Scope { directory, files, ..Scope::default() };
        let mut reading = Reading::new(self.compose, self.copy, scope);
        let Err(Rejection { fault, mut finding, .. }) = reading.resolve() else { return };
        // Tell a compose file from the YAML of some other program. It has keys three levels deep,
        // either below `services` or, in case that word is misspelt, ending in `image`.
        let is_like_compose = reading.sources.scalars().any(|(_, it)| {
            it.keys.len() == 3 && (it.keys[0] == "services" || it.keys[2] == "image")
        });
        let is_other_yaml =
            reading.scan.document(file).is_ok_and(|it| !it.is_string()) && !is_like_compose;
        if [Fault::Syntax, Fault::Shape, Fault::Unread].contains(&fault) && !is_other_yaml {
            make_public(&mut finding, &reading, self.copy);
            self.found.errors.push(*finding);
        }
    }

    /// Has compose read the stack that consists of `files`, and adds the errors and warnings to
    /// `found`. Returns what the check of `x-renew` needs.
    fn check_stack(&mut self, service: &Service, files: &[PathBuf]) -> CheckedStack<'a> {
        let mut reading = self.reading(service, files);
        let mut result = reading.resolve();
        let mut names = result.as_ref().ok().map(names_in);
        // Compose skips the compose services of inactive profiles, so try again with all profiles.
        if reading.sources.scalars().any(|(_, it)| it.keys.iter().any(|key| key == "profiles")) {
            reading.scan.scope.profiles = vec!["*".to_owned()];
            let with_all = reading.resolve();
            names = with_all.as_ref().ok().map(names_in);
            match (&mut result, with_all) {
                // The profiles of a guessed service are unknown, so a host may enable those that
                // the stack needs.
                (Err(rejection), Ok(_)) if !self.guessed.is_empty() => {
                    rejection.doubt = Some("it passes with all profiles".to_owned());
                }
                // Profiles may be alternatives, so a container name that two of them use is no
                // error.
                (Ok(_), Err(it)) if it.fault != Fault::SameName => {
                    self.found.add(*it.finding, it.doubt)
                }
                (Ok(model), Ok(with_all)) => jobs::add_listed(model, Model::new(&with_all)),
                _ => {}
            }
        }
        // Find the places of `x-renew` in the compose files. A block has effect only in the stack's
        // own files, and not in those that they include.
        let texts = reading
            .sources
            .texts
            .iter()
            .filter(|(file, _)| reading.sources.documents.iter().any(|(it, _)| it == file));
        let texts = texts.map(|(file, text)| (file.display().to_string(), text.clone()));
        let own_files = &reading.scan.scope.files;
        let places =
            settings_places::find(texts, |file| own_files.iter().any(|it| it == Path::new(file)));
        // If compose has rejected the stack, report that. Go on with a model that has only the
        // `x-renew` block, read from its file alone, so that the block is still checked.
        let model = result.unwrap_or_else(|Rejection { fault, finding, mut doubt }| {
            let block = places.as_ref().and_then(|it| it.blocks.last());
            let document = block.and_then(|(file, _)| reading.scan.document(file.as_ref()).ok());
            // The files use something that they do not declare. A host may merge them with others.
            if fault == Fault::Incomplete {
                doubt = doubt.or_else(|| self.passes_merged(files));
            }
            self.found.add(*finding, doubt);
            json!({ KEY: document.unwrap_or_default()[KEY] })
        });
        // renew does not deploy a compose service with a `provider`, although compose accepts it.
        if let Err(problem) = refuse_providers(Model::new(&model)) {
            self.found.errors.push(Diagnostic::of_problem(reading.main(), &problem));
        }
        self.found.warnings.extend(self.found.claims.add(service, &reading, Model::new(&model)));
        self.found.warnings.extend(self.made_up(&reading));
        self.found
            .read
            .extend(reading.sources.texts.iter().map(|(file, _)| file).chain(own_files).cloned());
        CheckedStack { reading, model, settings_places: places, services_of_all_profiles: names }
    }

    /// Prepares to have compose read `files` in the copy, with the options of `service`.
    fn reading(&self, service: &Service, files: &[PathBuf]) -> Reading<'a> {
        Reading::new(self.compose, self.copy, scope_in_tree(service, files, self.here, None))
    }

    /// Tests whether incomplete `files` are meant as an addition to a guessed stack in a folder
    /// above them. Returns the doubt to report if compose accepts the merged stack.
    ///
    /// For `apps/web/compose.yaml`, it first tries the top `compose.yaml` together with that file.
    /// Then it tries the top file with every `compose.yaml` in the folders below it.
    fn passes_merged(&self, files: &[PathBuf]) -> Option<String> {
        let main_file = files.first()?;
        for parent in self.guessed {
            let parent_files = parent.stacks.concat();
            let folder = parent_files.first()?.parent()?;
            let is_part = |it: &PathBuf| it.starts_with(folder) && it.parent() != Some(folder);
            if !is_part(main_file) {
                continue;
            }
            let same_name =
                self.copy.files.iter().filter(|it| it.file_name() == main_file.file_name());
            for parts in [files.to_vec(), same_name.filter(|it| is_part(it)).cloned().collect()] {
                if self.reading(parent, &[parent_files.clone(), parts].concat()).resolve().is_ok() {
                    return Some(format!("it passes as a part of {}", parent_files[0].display()));
                }
            }
        }
        None
    }

    /// Warns of the variables and files that were made up. The host has to supply them, but each
    /// may as well be a typing error.
    fn made_up(&self, reading: &Reading<'_>) -> Option<Diagnostic> {
        let names = reading.stand_ins.public_names(&reading.sources).into_iter();
        let files = reading.absent.iter().map(|it| self.copy.shown(it));
        let mut all = Vec::from_iter(names.map(str::to_owned));
        // Leave out a file whose path contains a stand-in, since no host has it under that name.
        all.extend(BTreeSet::from_iter(files.filter(|it| !reading.stand_ins.occur_in(it))));
        let message = format!("{STAND_INS_PREFIX}{}", all.join(", "));
        let problem = ValueError::new(message, "the host has to supply or decrypt these");
        (!all.is_empty())
            .then(|| Diagnostic::of_file(reading.main(), problem).because(&Cause::UnsetVariable))
    }
}

impl Findings {
    /// Adds an error, or only a warning if there is a `doubt` that a host would meet it.
    fn add(&mut self, finding: Diagnostic, doubt: Option<String>) {
        let Some(doubt) = doubt else { return self.errors.push(finding) };
        let message = format!("{}; {doubt}", finding.message);
        let hint = Some("this may hide other errors; `renew plan` on the host is sure".to_owned());
        self.warnings.push(Diagnostic { message, hint, ..finding });
    }
}

impl CheckedStack<'_> {
    /// Returns true if an `error` in `x-renew` may come from a stand-in.
    fn may_have_made_up(&self, error: &Diagnostic) -> bool {
        let mut evidence = error.message.clone();
        // This URL must lead to a port that the stack publishes. So a stand-in in the URL or in the
        // ports can cause the error without appearing in its message.
        let is_about = |key: &&str| error.path.starts_with(&format!("{KEY}.{key}"));
        if let Some(key) = ["health", "sites"].into_iter().find(is_about) {
            evidence += &self.model[KEY][key].to_string();
            evidence.extend(
                Model::new(&self.model).services().map(|(_, it)| it.0["ports"].to_string()),
            );
        }
        self.reading.stand_ins.occur_in(&evidence)
    }
}

/// The names of the compose services in a model.
fn names_in(model: &Value) -> BTreeSet<String> {
    Model::new(model).services().map(|(name, _)| name.clone()).collect()
}

/// Takes the paths of the copy and the values of env files out of a finding.
fn make_public(finding: &mut Diagnostic, reading: &Reading<'_>, copy: &CloneCopy<'_>) {
    finding.file = copy.shown(&finding.file.to_string_lossy()).into();
    finding.message = reading.sources.hide(&copy.shown(&finding.message));
    finding.hint = finding.hint.as_deref().map(renew_base::secrets::hide);
}
