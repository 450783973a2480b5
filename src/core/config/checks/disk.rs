//! Validation of the files that a configuration names. It only reads, and runs neither git nor
//! docker.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

use crate::config::checks::outline::Outline;
use crate::config::checks::risks;
use crate::config::checks::risks::{MOUNT_LESS, Sensitive};
use crate::config::lookup::tree_top;
use crate::config::sections::stack::may_be_folder;
use crate::config::value::{ValueError, name};
use crate::config::{Config, Diagnostic, Loaded, Place, PlaceKind, Service, default_files};
use renew_base::problem::Cause;
use renew_base::sys::disk::fs;
use renew_base::sys::disk::path::normal;
use renew_base::text::decode::yaml_text;
use renew_base::text::dotenv;

/// Files that compose merges by itself, but only when it is given no `-f`.
pub const OVERRIDES: &[&str] = &default_files::OVERRIDE;
/// A compose file larger than this is not searched for its project name.
const COMPOSE_BYTES_MAX: u64 = 1 << 20;

/// The result of checking the files of a configuration.
#[derive(Debug, Clone, Default)]
pub struct Checked {
    /// Files that are missing or lead out of the repository.
    pub errors: Vec<Diagnostic>,
    /// Findings that leave the configuration usable.
    pub warnings: Vec<Diagnostic>,
    /// For each service, the compose project of each stack, as far as the files show it.
    pub projects: Vec<Vec<String>>,
}

/// Checks the files of a configuration, in the order of its text.
pub fn check(loaded: &Loaded, path_as_given: &Path) -> Checked {
    let config = &loaded.config;
    let mut found =
        Findings { config, file: path_as_given, errors: Vec::new(), warnings: Vec::new() };
    let outlines = read_outlines(config);
    let projects = projects_in(config, &outlines);
    if config.repo.dir.is_dir() {
        check_files(loaded, &mut found);
        check_mounts(loaded, &outlines, &mut found);
        check_shared_projects(loaded, &projects, &mut found);
    } else {
        // Not an error: a reviewer checks the file on another machine than the one it is for.
        let message = format!("{} is not a directory on this machine", config.repo.dir.display());
        let hint = "the compose files were not looked at";
        let warning = Diagnostic::of_file(path_as_given, ValueError::new(message, hint));
        let warning = warning.because(&Cause::RepoMissing);
        found.warnings.push(Diagnostic { path: "repo.dir".to_owned(), ..warning });
    }
    for (field, risk) in risks::list(config) {
        let warning =
            Diagnostic::of_file(path_as_given, ValueError::new(&risk.message, &risk.resolution));
        found.warnings.push(Diagnostic { path: field.to_owned(), ..warning.because(&risk.cause) });
    }
    Checked { errors: found.errors, warnings: found.warnings, projects }
}

/// For each service, the compose project of each stack, as far as the files show it.
pub fn projects(config: &Config) -> Vec<Vec<String>> {
    projects_in(config, &read_outlines(config))
}

fn projects_in(config: &Config, outlines: &Outlines) -> Vec<Vec<String>> {
    let mut projects = Vec::new();
    for service in &config.services {
        let stacks = service.stacks.iter();
        projects.push(stacks.map(|files| project_of(config, service, files, outlines)).collect());
    }
    projects
}

/// The outline of each readable compose file, by its path in the configuration.
type Outlines<'c> = HashMap<&'c PathBuf, Outline>;

fn read_outlines(config: &Config) -> Outlines<'_> {
    let mut outlines = Outlines::new();
    for file in config.services.iter().flat_map(|service| service.stacks.iter().flatten()) {
        let Ok(content) = fs::read_bounded(&config.repo.dir.join(file), COMPOSE_BYTES_MAX) else {
            continue;
        };
        outlines.insert(file, Outline::of(&yaml_text(&content)));
    }
    outlines
}

struct Findings<'a> {
    config: &'a Config,
    file: &'a Path,
    errors: Vec<Diagnostic>,
    warnings: Vec<Diagnostic>,
}

impl Findings<'_> {
    fn at(&self, place: &Place, problem: ValueError) -> Diagnostic {
        let service = &self.config.services[place.service].name;
        let service = (!place.is_default()).then(|| service.to_string());
        Diagnostic { service, ..Diagnostic::of_place(self.file, place, problem) }
    }

    fn fail(&mut self, place: &Place, problem: ValueError) {
        self.errors.push(self.at(place, problem));
    }

    fn warn(&mut self, place: &Place, cause: &Cause, problem: ValueError) {
        self.warnings.push(self.at(place, problem).because(cause));
    }
}

/// Reports listed files that are missing, and unlisted override files beside them.
fn check_files(loaded: &Loaded, found: &mut Findings) {
    let dir = &loaded.config.repo.dir;
    let top = tree_top(dir);
    let mut named: HashSet<&Path> = HashSet::new();
    for place in &loaded.places {
        let (PlaceKind::ComposeFile(file) | PlaceKind::Script(file)) = &place.subject else {
            continue;
        };
        named.insert(file);
        if let Some(member) = &loaded.config.services[place.service].discovered
            && let Some(flaw) = &member.flaw
        {
            let problem = flaw.problem(&member.folder);
            found.fail(place, ValueError::new(&problem.message, &problem.resolution));
            continue;
        }
        let path = dir.join(file);
        let is_stack = matches!(place.subject, PlaceKind::ComposeFile(_));
        let problem = match path.canonicalize() {
            Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => {
                "does not exist".to_owned()
            }
            Err(cause) => format!("cannot be looked at: {cause}"),
            Ok(target) if target.is_dir() && is_stack && may_be_folder(file) => {
                let message = format!("{} is a folder without a compose file", path.display());
                let hint = "compose looks for compose.yaml, compose.yml, docker-compose.yml and \
                            docker-compose.yaml; list any other file by its name";
                found.fail(place, ValueError::new(message, hint));
                continue;
            }
            Ok(target) if !target.is_file() => "is not a file".to_owned(),
            Ok(target) if !target.starts_with(&top) => {
                format!("leads out of the repository, to {}", target.display())
            }
            Ok(_) => continue,
        };
        let message = format!("{} {problem}", path.display());
        let hint = "paths are relative to repo.dir, and nothing may leave its git working tree";
        found.fail(place, ValueError::new(message, hint));
    }
    found.errors.dedup();
    check_unlisted(loaded, &named, found);
}

/// Warns about unlisted files that compose would use only if it were given no files.
fn check_unlisted(loaded: &Loaded, named: &HashSet<&Path>, found: &mut Findings) {
    let dir = &loaded.config.repo.dir;
    let mut seen: HashSet<PathBuf> = HashSet::new();
    for place in &loaded.places {
        let PlaceKind::ComposeFile(file) = &place.subject else { continue };
        if loaded.config.has_chosen_files(&loaded.config.services[place.service])
            || dir.join(file).is_dir()
            || !seen.insert(file.parent().unwrap_or(Path::new("")).to_path_buf())
        {
            continue;
        }
        let env = file.with_file_name(".env");
        let text = fs::text_or_empty(&dir.join(&env), COMPOSE_BYTES_MAX);
        let own = loaded.config.services[place.service].stacks.concat();
        let is_listed = |name: &String| own.contains(&normal(&file.with_file_name(name)));
        // A later file of a stack may lie in a folder that has a stack of its own.
        let is_first =
            loaded.config.services[place.service].stacks.iter().any(|it| it.first() == Some(file));
        if is_first && !dotenv::compose_files(&text).iter().all(is_listed) {
            let files = dotenv::value_of(&text, "COMPOSE_FILE").unwrap_or_default();
            let message = format!("{} says COMPOSE_FILE={files}, which is not used", env.display());
            let hint = "list these files here to use them: compose reads that variable only when it \
                        is given no files";
            found.warn(place, &Cause::OverrideUnlisted, ValueError::new(message, hint));
        }
        for name in OVERRIDES {
            let beside = file.with_file_name(name);
            if !named.contains(beside.as_path()) && dir.join(&beside).is_file() {
                let message = format!("{} lies beside it and is not listed", beside.display());
                let hint = "list it after this file to use it: compose merges it by itself only \
                            when it is given no files";
                found.warn(place, &Cause::OverrideUnlisted, ValueError::new(message, hint));
            }
        }
    }
}

/// Warns about mounts in the listed compose files that reach the git or state directory.
fn check_mounts(loaded: &Loaded, outlines: &Outlines, found: &mut Findings) {
    let config = &loaded.config;
    let sensitive = Sensitive::new(config, [tree_top(&config.repo.dir).join(".git")]);
    for place in &loaded.places {
        let PlaceKind::ComposeFile(file) = &place.subject else { continue };
        let stack =
            config.services[place.service].stacks.iter().position(|files| files.contains(file));
        let Some(project) = stack.and_then(|stack| project_dir(config, place.service, stack))
        else {
            continue;
        };
        for source in outlines.get(file).into_iter().flat_map(|outline| &outline.mounts) {
            let reached =
                sensitive.reached_by(&fs::real(&config.repo.dir.join(project).join(source)));
            if reached.is_empty() {
                continue;
            }
            let message = format!(
                "exposes_repository: the mount of {source:?} reaches {}",
                reached.join(" and ")
            );
            let hint = format!(
                "{MOUNT_LESS}: read-only it shows secrets, writable it is refused until `renew accept {}`",
                loaded.config.services[place.service].name
            );
            found.warn(place, &Cause::ExposesRepository, ValueError::new(message, hint));
        }
    }
}

/// Warns about stacks in different directories that share a compose project by accident.
fn check_shared_projects(loaded: &Loaded, projects: &[Vec<String>], found: &mut Findings) {
    let config = &loaded.config;
    let places = first_places(loaded);
    let mut users: HashMap<&str, (usize, usize)> = HashMap::new();
    for (index, of_service) in projects.iter().enumerate() {
        if config.services[index].compose_project_name.is_some() {
            continue;
        }
        for (stack, project) in of_service.iter().enumerate() {
            let here = (index, stack);
            let (first_service, first_stack) = *users.entry(project).or_insert(here);
            let Some(place) = places.get(&here) else { continue };
            if project_dir(config, first_service, first_stack) != project_dir(config, index, stack)
            {
                let name = &config.services[first_service].name;
                let message = format!("shares the compose project {project:?} with \"{name}\"");
                let hint = "stacks of one project must have no compose service in common; set \
                            compose_project_name to keep them apart";
                found.warn(place, &Cause::SharedProject, ValueError::new(message, hint));
            }
        }
    }
}

/// The directory of a stack's first file, which is compose's project directory.
fn project_dir(config: &Config, service: usize, stack: usize) -> Option<&Path> {
    config.services[service].stacks[stack].first().and_then(|file| file.parent())
}

fn first_places(loaded: &Loaded) -> HashMap<(usize, usize), &Place> {
    let mut by_file: HashMap<(usize, &Path), &Place> = HashMap::new();
    for place in loaded.places.iter().rev() {
        if let PlaceKind::ComposeFile(file) = &place.subject {
            by_file.insert((place.service, file), place);
        }
    }
    let mut places = HashMap::new();
    for (index, service) in loaded.config.services.iter().enumerate() {
        for (stack, files) in service.stacks.iter().enumerate() {
            let first = files.first().and_then(|file| by_file.get(&(index, file.as_path())));
            places.extend(first.map(|place| ((index, stack), *place)));
        }
    }
    places
}

/// The project compose would choose: what is configured, else `COMPOSE_PROJECT_NAME` in the `.env`
/// of the project directory, else the `name:` of the last file that has one, else the name of the
/// directory. Compose itself has the last word; this is for showing and warning.
fn project_of(
    config: &Config,
    service: &Service,
    files: &[PathBuf],
    outlines: &Outlines,
) -> String {
    if let Some(project) = &service.compose_project_name {
        return project.clone();
    }
    let root = &config.repo.dir;
    let first = files.first().map(|file| root.join(file)).unwrap_or_default();
    let dir = first.parent().unwrap_or(root);
    let env = fs::text_or_empty(&dir.join(".env"), COMPOSE_BYTES_MAX);
    let declared = dotenv::value_of(&env, "COMPOSE_PROJECT_NAME")
        .or_else(|| files.iter().rev().find_map(|file| outlines.get(file)?.name.clone()));
    match declared {
        Some(name) => dotenv::expanded(&name, &|name| dotenv::value_of(&env, name)),
        None => name::normalised_project(&dir.file_name().unwrap_or_default().to_string_lossy()),
    }
}
