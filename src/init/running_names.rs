//! Gives a stack that was found by its file name the project name under which it already runs. Under
//! another name it would start a second time, on empty volumes. Changes no container.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::discover::tree::Tree;
use super::draft::Draft;
use super::entry::DraftService;
use renew_stacks::stack::same_folder::StackFolder;

/// Sets the project name of each service whose folder runs under exactly one other name.
pub fn adopt(tree: &Tree, draft: &mut Draft) {
    // A container from `/opt/tool/attic/db` is that of `attic/db` before it is that of `db`.
    let mut order = Vec::from_iter(0..draft.services.len());
    order.sort_by_key(|index| Reverse(draft.services[*index].folder().iter().count()));
    let mut taken = BTreeSet::new();
    for index in order {
        let service = &draft.services[index];
        let (name, main_file) = (service.name.clone(), service.main().to_owned());
        let own = service.compose_project_name.clone();
        let own =
            own.unwrap_or_else(|| tree.project(service.folder(), &service.compose_files.concat()));
        let folder =
            StackFolder { top: &tree.top, main_file: &main_file, images: images(tree, service) };
        let running = draft.running.iter().filter(|container| folder.runs(container));
        let projects = &BTreeSet::from_iter(running.map(|it| it.project.clone())) - &taken;
        taken.extend(projects.iter().cloned());
        if projects.contains(&own) {
            continue;
        }
        match &Vec::from_iter(projects)[..] {
            [] => {}
            [project] => {
                draft.notes.push(format!(
                    "{name}: its folder already runs as project {project}, so it keeps that name and \
                     its volumes"
                ));
                draft.services[index].compose_project_name = Some(project.clone());
                draft.projects.insert(main_file, project.clone());
            }
            several => draft.notes.push(format!(
                "{name}: its folder already runs as the projects {}. Give each an entry with that \
                 compose_project_name; until then, its first start waits",
                several.join(", ")
            )),
        }
    }
}

/// The image of each compose service, as far as the text of its files tells.
fn images(tree: &Tree, service: &DraftService) -> BTreeMap<String, Option<String>> {
    let mut images: BTreeMap<String, Option<String>> = BTreeMap::new();
    for file in tree.with_named_yaml(service.compose_files.concat()) {
        let yaml = tree.known_yaml(&file);
        for name in yaml.keys(&["services"]) {
            let image = images.entry(name.to_owned()).or_default();
            if let Some(written) = yaml.value(&["services", name, "image"]) {
                // Mostly a variable is only the tag.
                let repository = written.split_once(":$").map_or(written, |(before, _)| before);
                *image = (!repository.contains('$')).then(|| repository.to_owned());
            }
        }
    }
    images
}
