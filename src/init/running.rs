//! Reads from the labels of containers how their stacks were started.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;

use super::discover::old_tool;
use super::discover::tree::{Tree, default_files, listed};
use super::draft::Draft;
use super::entry::DraftService;
use super::selection::Selection;
use renew_base::problem::Problem;
use renew_base::sys::container;
use renew_base::sys::disk::fs::real;
use renew_base::text::sanitize::shell_word;
use renew_clients::connections::Clients;
use renew_clients::docker::compose::Scope;
use renew_clients::docker::engine::{Container, State};
use renew_clients::docker::reference::Reference;
use renew_clients::git::{self, Git};
use renew_core::config::tree_top;
use renew_reconcile::is_made_here;

/// The time limit of `docker compose config`.
const DEADLINE: Duration = Duration::from_secs(60);
const IMAGE_CHECK: &str = "image_check";

/// The containers of a project that have the same first compose file.
pub struct RunningStack {
    /// The root of the git working tree that it was started in.
    pub tree: Option<PathBuf>,
    project: String,
    /// The options of the call that created its newest container.
    scope: Scope,
    containers: Vec<Container>,
}

impl RunningStack {
    /// Returns false for a stack of the tree that the operator has not asked for.
    pub fn is_selected(&self, tree: &Tree, selection: &Selection) -> bool {
        let Ok(folder) = self.scope.directory.strip_prefix(&tree.top) else { return true };
        selection.covers(folder) || selection.names_folder(tree, folder)
    }
}

/// Groups containers into stacks, and drops those in which nothing runs.
pub fn stacks(mut containers: Vec<Container>) -> Vec<RunningStack> {
    // Compose relabels only the containers that it recreates, so the newest knows the last call.
    containers.sort_by_cached_key(|one| {
        Reverse((names_its_files(one), one.created, one.compose_files().len()))
    });
    let mut stacks: BTreeMap<_, RunningStack> = BTreeMap::new();
    for container in containers {
        let (project, mut scope) = (container.project.clone(), scope_of(&container));
        if !names_its_files(&container) {
            let sibling = stacks
                .values()
                .find(|one| one.project == project && one.scope.directory == scope.directory);
            let guess = sibling.map(|one| one.scope.files.clone());
            let guess = guess.unwrap_or_else(|| default_files(&scope.directory, &Path::is_file));
            if !guess.is_empty() {
                scope.files = guess;
            }
        }
        let stack =
            stacks.entry((project.clone(), scope.files.first().cloned())).or_insert_with(|| {
                let tree = Some(tree_top(&scope.directory)).filter(|top| top.join(".git").exists());
                RunningStack { tree, project, scope, containers: Vec::new() }
            });
        stack.containers.push(container);
    }
    let alive = [State::Running, State::Restarting, State::Paused];
    stacks.retain(|_, stack| stack.containers.iter().any(|one| alive.contains(&one.state)));
    stacks.into_values().collect()
}

/// The options of the call that created a container.
fn scope_of(container: &Container) -> Scope {
    Scope {
        project: Some(container.project.clone()),
        directory: real(Path::new(container.working_dir.as_deref().unwrap_or("/"))),
        files: container.compose_files().iter().map(|file| in_real_folder(file)).collect(),
        env_files: container.env_files().iter().map(|file| in_real_folder(file)).collect(),
        ..Scope::default()
    }
}

/// Returns false if the first file in the label has been renamed since, or is a model of renew.
fn names_its_files(container: &Container) -> bool {
    container.compose_files().first().is_some_and(|file| file.is_file() && !is_model(file))
}

fn is_model(file: &Path) -> bool {
    file.parent().is_some_and(|folder| folder.ends_with("models"))
        && file.extension().is_some_and(|ending| ending == "json")
}

/// Resolves the links above a file. A link to the file itself does not move the project directory.
fn in_real_folder(file: &Path) -> PathBuf {
    real(file.parent().unwrap_or(file)).join(file.file_name().unwrap_or_default())
}

/// Keeps the stacks that a configuration for the tree at `top` can describe, and notes the others.
pub fn usable(
    mut stacks: Vec<RunningStack>,
    top: Option<&Path>,
    draft: &mut Draft,
) -> Vec<RunningStack> {
    let mut by_reason: BTreeMap<String, Vec<String>> = BTreeMap::new();
    stacks.retain(|stack| {
        let Some(why) = obstacle(stack, top) else { return true };
        by_reason.entry(why).or_default().push(stack.project.clone());
        false
    });
    for (why, projects) in by_reason {
        draft.notes.push(format!("left out {}: {why}", projects.join(", ")));
    }
    stacks
}

fn obstacle(stack: &RunningStack, top: Option<&Path>) -> Option<String> {
    let Scope { directory, files, .. } = &stack.scope;
    let Some(first) = files.first().filter(|file| !is_model(file)) else {
        return Some("its containers do not name their compose files".to_owned());
    };
    if let Some(gone) = files.iter().find(|file| !file.is_file()) {
        return Some(match container::sees(gone) {
            true => format!("its file {} is not on this host", gone.display()),
            false => format!(
                "renew's container cannot see {}; mount its whole working tree at the same path, with `-v DIR:DIR`",
                directory.display()
            ),
        });
    }
    let Some(tree) = &stack.tree else {
        return Some(format!(
            "{} is not in git; commit and push its files first",
            directory.display()
        ));
    };
    if Some(tree.as_path()) != top {
        let tree = shell_word(tree);
        return Some(format!("started in another repository; run `cd {tree} && renew init` too"));
    }
    if let Some(outside) =
        files.iter().find(|file| !real(file).starts_with(tree) || !file.starts_with(tree))
    {
        return Some(format!("its file {} is outside the repository", outside.display()));
    }
    (first.parent() != Some(directory)).then(|| {
        format!(
            "renew has no --project-directory; move {} into {} first",
            first.display(),
            directory.display()
        )
    })
}

/// Adds a service for each stack but the old deploy tool.
pub fn add_services(
    clients: &Clients<'_>,
    git: &Git<'_>,
    tree: &Tree,
    stacks: &[RunningStack],
    draft: &mut Draft,
) -> Result<(), Problem> {
    let (compose, tracked) = (clients.compose()?, git::objects::tracked::list(git)?);
    let (mut joining, mut parents) = (Vec::new(), BTreeSet::new());
    for stack in stacks {
        let inside = stack.scope.files.iter().filter_map(|file| git.inside(file));
        let files: Vec<PathBuf> = inside.map(PathBuf::from).collect();
        let mut notes = Vec::new();
        for file in files.iter().filter(|file| !tracked.has(file)) {
            notes.push(format!("{} is not in git, so only this host has it", file.display()));
        }
        let labelled = stack.containers.iter().filter(|one| names_its_files(one));
        let calls: BTreeSet<_> = labelled.map(|one| &one.config_files).collect();
        if calls.is_empty() {
            notes.push("its compose files are a guess: its containers name others".into());
        }
        if calls.len() > 1 {
            notes.push("its containers name different compose files; the newest decided".into());
        }
        let mut service = DraftService {
            name: draft.unused_name(&stack.project),
            compose_project_name: Some(stack.project.clone()),

            ..DraftService::of(files)
        };
        // A file that git lacks does not count by itself where a container can write it.
        let mut mounts = stack.containers.iter().flat_map(|one| &one.mounts);
        let is_writable = mounts.any(|it| {
            it.writable && stack.scope.directory.starts_with(real(Path::new(&it.source)))
        });
        let counts =
            |file: &Path| !is_writable || git.inside(file).is_some_and(|it| tracked.has(it));
        service.is_folder = service.has_files_of_folder(&tree.top, &counts);
        notes.extend(note_on_old_names(tree, stack, &service));
        add_env_files(tree, &stack.scope, &mut service, &mut notes);
        if let Some(why) = old_tool::examine(tree, &mut service, draft) {
            draft.notes.push(format!("left out {}: {why}", stack.project));
            continue;
        }
        // The plan reports a stack that does not resolve, with its secrets hidden.
        let everything = Scope { profiles: vec!["*".to_owned()], ..stack.scope.clone() };
        let (text, _) = compose.config(&everything, DEADLINE).unwrap_or_default();
        let model: Value = serde_json::from_slice(&text).unwrap_or_default();
        let present = stack.containers.iter().map(|one| one.compose_service.as_str()).collect();
        service.profiles = profiles(&model["services"], &present);
        if !service.profiles.is_empty() {
            notes.push("its profiles are a guess from the containers that exist".into());
        }
        for name in built_here(clients, stack, &model["services"])? {
            service.per_service.entry(name).or_default().insert(IMAGE_CHECK, "local".into());
        }
        draft.notes.extend(notes.iter().map(|note| format!("{}: {note}", service.name)));
        let joined = joined_containers(&model["services"]);
        joining.extend((!joined.is_empty()).then(|| service.name.clone()));
        let is_joined =
            |it: &&RunningStack| it.containers.iter().any(|c| joined.contains(&&*c.name));
        parents.extend(stacks.iter().filter(is_joined).map(|parent| &parent.project));
        draft.services.push(service);
    }
    // A sync goes through the services in order, and these must follow the container that they join.
    draft.services.sort_by_key(|service| joining.contains(&service.name));
    for service in &mut draft.services {
        service.is_ordered = joining.contains(&service.name)
            || service.compose_project_name.as_ref().is_some_and(|it| parents.contains(it));
    }
    Ok(())
}

/// Warns that a container of compose 1 gets another name with its first change.
fn note_on_old_names(tree: &Tree, stack: &RunningStack, service: &DraftService) -> Option<String> {
    let is_kept = tree.variable(service.folder(), "COMPOSE_COMPATIBILITY").is_some();
    let has_old_name =
        |it: &&Container| it.name.starts_with(&format!("{}_{}_", it.project, it.compose_service));
    let old = stack
        .containers
        .iter()
        .filter(|it| !is_kept && it.compose_version().starts_with("1."))
        .find(has_old_name)?;
    Some(format!(
        "compose 1 has named its containers like {}, and new ones get `-` for `_`. If anything uses these \
         names, put COMPOSE_COMPATIBILITY=true into its .env",
        old.name
    ))
}

/// The containers with which compose services share a namespace by name.
fn joined_containers(services: &Value) -> Vec<&str> {
    let services = services.as_object().into_iter().flatten();
    let modes = services.flat_map(|(_, one)| [&one["network_mode"], &one["ipc"], &one["pid"]]);
    modes.filter_map(|mode| mode.as_str()?.strip_prefix("container:")).collect()
}

/// Notes, in one line, the compose services whose image no registry is asked for.
pub fn note_local_images(draft: &mut Draft) {
    let mut names = Vec::new();
    for service in &draft.services {
        let local =
            service.per_service.iter().filter(|(_, fields)| fields.contains_key(IMAGE_CHECK));
        names.extend(local.map(|(member, _)| format!("{}/{member}", service.name)));
    }
    if !names.is_empty() {
        draft.notes.push(format!(
            "built or loaded here, without a `build:` section: the images of {}. renew deploys \
             such an image when you have replaced it",
            names.join(", ")
        ));
    }
}

/// Takes over each `--env-file`: the first ones as far as git has them, and the last one.
fn add_env_files(tree: &Tree, scope: &Scope, service: &mut DraftService, notes: &mut Vec<String>) {
    let mut given = scope.env_files.clone();
    given.retain(|file| *file != scope.directory.join(".env") && file != Path::new("/dev/null"));
    let own = scope.directory.join(".env");
    // The stack's own `.env` wins over variable files.
    let first = scope
        .env_files
        .iter()
        .take_while(|it| **it != own && (scope.env_files.contains(&own) || !own.exists()));
    let tracked = first.map_while(|file| tree.files.get(file.strip_prefix(&tree.top).ok()?));
    service.variable_files = tracked.map(|file| service.variable_file(file)).collect();
    given.drain(..service.variable_files.len());
    service.env_file = given.pop_if(|file| file.is_file());
    if !given.is_empty() {
        notes.push(format!("it also read {}; put those variables in its env_file", listed(&given)));
    }
}

/// Chooses profiles that enable all `present` compose services and as few others as possible.
fn profiles(services: &Value, present: &BTreeSet<&str>) -> BTreeSet<String> {
    let mut members: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (name, service) in services.as_object().into_iter().flatten() {
        for profile in
            service["profiles"].as_array().into_iter().flatten().filter_map(Value::as_str)
        {
            members.entry(profile).or_default().insert(name);
        }
    }
    let mut chosen = BTreeSet::new();
    for name in present {
        let own = members.iter().filter(|(_, all)| all.contains(name));
        let best = own.min_by_key(|(_, all)| (all.difference(present).count(), Reverse(all.len())));
        chosen.extend(best.map(|(profile, _)| (*profile).to_owned()));
    }
    chosen
}

/// The compose services whose image comes neither from a registry nor from a `build:` section,
/// unless their file says so itself.
fn built_here(
    clients: &Clients<'_>,
    stack: &RunningStack,
    services: &Value,
) -> Result<BTreeSet<String>, Problem> {
    let mut built = BTreeSet::new();
    for Container { compose_service: name, image_id, image_ref, .. } in &stack.containers {
        let (Some(declared), Ok(id)) = (services.get(name), Reference::parse(image_id.as_str()))
        else {
            continue;
        };
        let is_built = services.as_object().into_iter().flatten().any(|(other, it)| {
            let is_same =
                other == name || it["image"].is_string() && it["image"] == declared["image"];
            is_same && it.get("build").is_some()
        });
        if !is_built
            && declared["pull_policy"] != "never"
            && clients
                .engine()?
                .image(&id)?
                .is_some_and(|one| is_made_here(clients, image_ref, &one))
        {
            built.insert(name.clone());
        }
    }
    Ok(built)
}
