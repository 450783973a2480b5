//! `renew validate --compose`: chooses the clone and its stacks, and has compose read them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;

use crate::init;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::real;
use renew_base::sys::env;
use renew_clients::connections::Clients;
use renew_clients::git;
use renew_core::config;
use renew_core::config::checks::disk;
use renew_core::config::discover::AllStacks;
use renew_core::config::value::ValueError;
use renew_core::config::{ConfigFile, Diagnostic, Loaded, Service, tree_top};
use renew_stacks::stack::dry_run::DryRun;
use renew_stacks::stack::dry_run::copy::CloneCopy;

/// The time limit for listing the files of a clone.
const GIT_DEADLINE: Duration = Duration::from_secs(60);

/// What compose has read.
#[derive(Default, Serialize)]
pub struct ComposeCheck {
    /// The version of compose.
    pub version: String,
    /// The top of the clone. Paths of compose files are relative to it.
    pub clone: String,
    /// The files that look like compose files and belong to no stack. Only their form is checked.
    pub left_out: Vec<String>,
}

/// The result for a clone.
#[derive(Default)]
pub struct Checked {
    /// `None` if the check could not begin.
    pub compose: Option<ComposeCheck>,
    /// Each service, with the compose projects of its stacks.
    pub services: Vec<(Service, Vec<String>)>,
    pub errors: Vec<Diagnostic>,
    pub warnings: Vec<Diagnostic>,
}

/// Checks the clone around the current folder, or else that of the configuration.
pub fn check(clients: &Clients<'_>, file: Option<&ConfigFile>) -> Checked {
    let top = tree_top(&env::current_dir());
    let is_clone = top.join(".git").exists();
    // A file that the search has found outside this clone may be for another repository.
    let is_for_this_clone =
        file.is_some_and(|it| it.is_named || !is_clone || it.path.starts_with(&top));
    let loaded = match file.map(config::load) {
        Some(Ok(it)) if is_for_this_clone || tree_top(&it.config.repo.dir) == top => Some(it),
        Some(Err(it)) if is_for_this_clone => {
            return Checked { errors: it.errors, ..Checked::default() };
        }
        _ => None,
    };
    let dir = loaded.as_ref().filter(|_| !is_clone).map_or(&top, |it| &it.config.repo.dir);
    check_clone(clients, dir, loaded.as_ref()).unwrap_or_else(|mut problem| {
        if problem.cause == Cause::NotARepository {
            problem = problem.with_resolution("run this in a clone".to_owned());
        }
        Checked { errors: vec![Diagnostic::of_problem(dir, &problem)], ..Checked::default() }
    })
}

fn check_clone(
    clients: &Clients<'_>,
    dir: &Path,
    loaded: Option<&Loaded>,
) -> Result<Checked, Problem> {
    let compose = clients.compose()?;
    let version = compose.version()?;
    let git = git::open(dir, GIT_DEADLINE, clients.exec.as_ref())?;
    let copy = CloneCopy::of(&git, loaded.map_or("", |it| &it.text))?;
    let loaded = loaded.and_then(|it| moved(it, git.top(), &copy.root));
    let mut checked = Checked::default();
    let (stacks, here) = match &loaded {
        Some(loaded) => {
            let stacks = AllStacks::of(&loaded.config);
            checked.warnings.clone_from(&loaded.warnings);
            let left_out = stacks.left_out.iter();
            checked
                .warnings
                .extend(left_out.map(|it| Diagnostic::of_problem(&loaded.config.path, it)));
            checked.errors = missing_files(loaded, &stacks.services);
            checked.errors.iter_mut().for_each(|it| it.message = copy.shown(&it.message));
            (stacks, &loaded.config.repo.dir)
        }
        None => (init::guess_stacks(&copy.root, &copy.files)?, &copy.root),
    };
    let guessed = if loaded.is_none() { &stacks.services[..] } else { &[] };
    let mut dry_run =
        DryRun { compose: &compose, copy: &copy, here, guessed, found: Default::default() };
    for service in &stacks.services {
        let has_failed =
            checked.errors.iter().any(|it| it.service.as_deref() == Some(service.name.as_str()));
        let projects = if has_failed { Vec::new() } else { dry_run.check(service) };
        checked.services.push((service.clone(), projects));
    }
    let mut left_out = Vec::new();
    for file in stacks.candidates.iter().map(|it| here.join(it)) {
        if !dry_run.found.read.contains(&file) {
            dry_run.check_stray(&file);
            left_out.push(copy.shown(&file.to_string_lossy()));
        }
    }
    if stacks.services.is_empty() {
        let hint = "name the compose files in a renew.json, and that with --config";
        let problem = ValueError::new("found no stack to check", hint);
        checked.errors.push(Diagnostic::of_file(git.top(), problem).because(&Cause::NoStacks));
    }
    checked.errors.extend(dry_run.found.errors);
    checked.warnings.extend(dry_run.found.warnings);
    if let Some(Loaded { mut config, .. }) = loaded {
        config.services = stacks.services;
        checked.warnings.retain(|Diagnostic { service, reason, .. }| {
            !reason.as_ref().is_some_and(|key| config.acknowledges_key(service.as_deref(), key))
        });
    }
    let clone = git.top().display().to_string();
    Ok(Checked { compose: Some(ComposeCheck { version, clone, left_out }), ..checked })
}

/// Points a configuration at the copy `root` of the clone `top`. The `repo.dir` of another machine may be
/// a folder within the repository, so the shortest end of it that has a stack is taken.
fn moved(loaded: &Loaded, top: &Path, root: &Path) -> Option<Loaded> {
    let parsed = config::parse(loaded.text.as_bytes(), &loaded.config.path).ok()?;
    let at = |base: &Path| {
        let mut moved = parsed.clone();
        moved.config.repo.dir = root.join(base).components().collect::<PathBuf>();
        config::in_tree(moved)
    };
    let dir = real(&loaded.config.repo.dir);
    if let Ok(base) = dir.strip_prefix(top)
        && dir.is_dir()
    {
        return Some(at(base));
    }
    for base in dir.ancestors().filter_map(|above| dir.strip_prefix(above).ok()) {
        let moved = at(base);
        let mut files =
            AllStacks::of(&moved.config).services.into_iter().flat_map(|it| it.stacks.concat());
        if files.any(|file| moved.config.repo.dir.join(file).is_file()) {
            return Some(moved);
        }
    }
    Some(at(Path::new("")))
}

/// The errors for files of the repository that a configuration needs.
fn missing_files(loaded: &Loaded, services: &[Service]) -> Vec<Diagnostic> {
    let config = &loaded.config;
    let mut errors = disk::check(loaded, &config.path).errors;
    for service in services {
        let flaws =
            service.discovered.iter().filter_map(|it| Some(it.flaw.as_ref()?.problem(&it.folder)));
        let mut problems = Vec::from_iter(flaws);
        for file in service.variable_files_in(Path::new("")) {
            if file.is_required && !config.repo.dir.join(&file.path).is_file() {
                let message = format!("{} does not exist", file.path.display());
                problems.push(Problem::setup(
                    Cause::EnvFileMissing,
                    message,
                    "correct variable_files",
                ));
            }
        }
        errors.extend(
            problems
                .iter()
                .map(|it| Diagnostic::of_problem(&config.path, it).about(service.name.as_str())),
        );
    }
    errors
}
