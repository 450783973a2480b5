//! Recognises a repository with a folder per host. Their stacks keep compose's project names, which
//! may be the same, so each is tied to the host of its folder's name.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::tree::{Tree, folder_of, listed, name_of};
use crate::init::draft::Draft;
use crate::init::entry::DraftService;
use renew_base::text::dotenv;

/// The folders in these are hosts.
const OF_HOSTS: &[&str] = &["hosts", "machines"];
/// Folders beside those of hosts that are for all of them.
const FOR_ALL: &[&str] = &["all", "common", "global", "shared"];

/// Sets `hosts` of the stacks below the folders of hosts, if there are several.
pub fn assign(tree: &Tree, own_hostname: &str, draft: &mut Draft) {
    by_folder_above(tree, own_hostname, draft);
    of_variants(tree, own_hostname, draft);
}

/// Finds sibling folders that are one stack for different hosts. They share the project, and either a
/// compose service or the folder that is named after the project. A folder that is named after its own
/// compose service, as in `media/sonarr`, is only a part of its project.
fn of_variants(tree: &Tree, hostname: &str, draft: &mut Draft) {
    let mut twins: BTreeMap<(PathBuf, String, String), BTreeSet<PathBuf>> = BTreeMap::new();
    for service in draft.services.iter().filter(|it| it.hosts.is_empty()) {
        let (folder, files) = (service.folder(), service.compose_files.concat());
        let Some(project) = intended_project(tree, service) else { continue };
        let mut shared = BTreeSet::new();
        for file in tree.with_named_yaml(files) {
            shared
                .extend(tree.known_yaml(&file).keys(&["services"]).into_iter().map(str::to_owned));
        }
        if name_of(folder_of(folder)) == project && !shared.contains(name_of(folder)) {
            shared.insert(String::new());
        }
        for name in shared {
            let key = (folder_of(folder).to_owned(), project.clone(), name);
            twins.entry(key).or_default().insert(folder.to_owned());
        }
    }
    twins.retain(|_, folders| folders.len() > 1);
    let mut variants = Vec::new();
    for service in &mut draft.services {
        let folder = service.folder().to_owned();
        // In a folder that is named after the project, all are variants.
        service.is_variant = twins.iter().any(|((above, project, _), folders)| {
            name_of(&folder) != project
                && (folders.contains(&folder)
                    || folder_of(&folder) == above && name_of(above) == project)
        });
        if service.is_variant {
            service.hosts = vec![pattern_of(&folder, hostname)];
            variants.push(folder);
        }
    }
    if !variants.is_empty() {
        draft.notes.push(format!("{} look like one stack for different hosts, so each runs only on the host of its folder's name. This \
             one is {hostname}; to run one of them here, remove its \"hosts\"", listed(&variants)));
    }
}

/// The project that a stack is told to have, also by a sample of its `.env` or by the default of a variable.
pub fn intended_project(tree: &Tree, service: &DraftService) -> Option<String> {
    let sample = || tree.text(&tree.env_or_sample(service.folder()));
    let name = (service.compose_project_name.clone())
        .or_else(|| tree.declared_project(&service.compose_files.concat()))
        .or_else(|| dotenv::value_of(&sample(), "COMPOSE_PROJECT_NAME"))?;
    let variable = name.strip_circumfix("${", '}');
    let name = match variable.and_then(|it| it.split_once('-')) {
        Some((variable, default)) => tree
            .variable(service.folder(), variable.trim_end_matches(':'))
            .unwrap_or_else(|| default.to_owned()),
        None => name,
    };
    Some(name).filter(|it| !it.contains('$'))
}

fn is_named_after(folder: &Path, hostname: &str) -> bool {
    [hostname, hostname.split('.').next().unwrap_or_default()]
        .iter()
        .any(|it| it.eq_ignore_ascii_case(name_of(folder)))
}

/// The entry of `hosts` for a folder. It is compared with the whole name, and a folder may lack the domain.
fn pattern_of(folder: &Path, hostname: &str) -> String {
    let name = if is_named_after(folder, hostname) { hostname } else { name_of(folder) };
    name.replace(|c: char| !c.is_ascii_alphanumeric() && !".-_".contains(c), "*")
}

fn by_folder_above(tree: &Tree, hostname: &str, draft: &mut Draft) {
    let mut by_project: BTreeMap<(String, String), BTreeSet<PathBuf>> = BTreeMap::new();
    for service in &draft.services {
        let (folder, files) = (service.folder(), service.compose_files.concat());
        let project = service.compose_project_name.clone();
        let project = project.unwrap_or_else(|| tree.project(folder, &files));
        let namesakes = by_project.entry((project, name_of(folder).to_owned())).or_default();
        namesakes.insert(folder.to_path_buf());
    }
    let folders: Vec<&PathBuf> = by_project.values().flatten().collect();
    let groups: BTreeSet<&Path> = folders.iter().flat_map(|it| it.ancestors().skip(1)).collect();
    let is_ours = |group: &Path| is_named_after(group, hostname);
    let mut shelves: BTreeSet<&Path> = BTreeSet::new();
    for group in
        groups.iter().filter(|it| is_ours(it) || OF_HOSTS.contains(&name_of(folder_of(it))))
    {
        shelves.extend(group.parent());
    }
    for ((project, _), namesakes) in by_project.iter().filter(|(_, all)| all.len() > 1) {
        let mut above = namesakes.iter().flat_map(|folder| folder.ancestors());
        shelves.extend(above.find(|it| namesakes.iter().all(|folder| folder.starts_with(it))));
        draft.notes.push(format!(
            "{} are all project {project} to compose, so they must belong to different hosts",
            listed(namesakes)
        ));
    }
    let mut hosts = groups.clone();
    hosts.retain(|it| {
        it.parent().is_some_and(|it| shelves.contains(it)) && !FOR_ALL.contains(&name_of(it))
    });
    if hosts.len() < 2 {
        return;
    }
    for service in &mut draft.services {
        let host = service.folder().ancestors().skip(1).find(|folder| hosts.contains(folder));
        service.hosts = Vec::from_iter(host.map(|it| pattern_of(it, hostname)));
    }
    let here = match hosts.iter().find(|host| is_ours(host)) {
        Some(host) => format!("This one runs those in {}", host.display()),
        None => format!("This one is {hostname}, so it runs none of them"),
    };
    let paths: Vec<&str> = hosts.iter().filter_map(|host| host.to_str()).collect();
    draft.notes.push(format!(
        "{} look like a folder per host, and their stacks run only on the host of that name. \
         {here}. To change that, edit \"hosts\", or start over with {}",
        paths.join(", "),
        draft.selection.offer("--only", &paths)
    ));
}

#[cfg(test)]
mod tests {
    use super::{Draft, Tree, assign};
    use crate::init::entry::DraftService;

    #[test]
    fn the_folder_of_this_host_may_lack_its_domain() {
        let tree = Tree { top: "/no/such/tree".into(), files: [].into() };
        let files = ["attic/db/compose.yaml", "cellar/web/compose.yaml"];
        let mut draft = Draft::default();
        draft.services.extend(files.map(|file| DraftService::of(vec![file.into()])));
        assign(&tree, "attic.example.org", &mut draft);
        let hosts: Vec<String> = draft.services.iter().map(|it| it.hosts.concat()).collect();
        assert_eq!(hosts, ["attic.example.org", "cellar"]);
    }
}
