//! The parts that a compose project is made of: the files that a stack includes, and folders that only look
//! like stacks because a script merges them.

use std::path::{Path, PathBuf};

use super::tree::{Tree, is_called, is_hidden};
use crate::init::entry::DraftService;
use crate::init::selection::Selection;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::path::normal;
use renew_base::text::yaml::{Incomplete, Yaml};
use renew_stacks::resolve::inputs::included::with_included;

/// Such files are there for compose or for people, and not for a container.
const UNMOUNTED_FILE_WORDS: &[&str] = &["compose", "env", "md"];

/// The compose files of a stack, and those that they include, directly or not.
pub fn documents(tree: &Tree, service: &DraftService) -> Vec<Result<Yaml, Incomplete>> {
    let files = with_included(&service.compose_files.concat(), &|file| tree.text(file));
    files.iter().map(|(_, text)| Yaml::read(text)).collect()
}

/// Returns the reason to leave a stack out, if it lies below another and cannot run without that one's images.
pub fn amends(tree: &Tree, service: &DraftService, selection: &Selection) -> Option<String> {
    let mut above = service.folder().ancestors().skip(1);
    let whole = above.find_map(|folder| tree.default_files(folder).into_iter().next())?;
    // An unknown part may have the image.
    let documents: Vec<Yaml> =
        documents(tree, service).into_iter().collect::<Result<_, _>>().ok()?;
    let mut names = documents.iter().flat_map(|yaml| yaml.keys(&["services"]));
    let name = names.find(|name| !documents.iter().any(|it| it.has_image(name)))?;
    Some(format!(
        "{name} has no image there, so it may only amend {}. To lay it over that file, start over with {}",
        whole.display(),
        selection.offer("--file", &[&service.main().to_string_lossy()])
    ))
}

/// Returns the reason to leave a stack out, if it mounts a path that git has only when it is read from the
/// top. Compose reads all paths from the folder of the first file, so this one is meant to follow another.
pub fn examine(tree: &Tree, service: &DraftService) -> Option<String> {
    let files = service.compose_files.iter().flatten();
    let mounts = files.flat_map(|file| relative_mounts(&tree.known_yaml(file)));
    let (present, absent): (Vec<_>, Vec<_>) =
        mounts.partition(|path| is_present(tree, &normal(&service.folder().join(path))));
    let mounts_own_files =
        present.iter().any(|it| it.file_name().is_some() && !it.starts_with(".."));
    let path = absent.iter().find(|path| {
        let mut below = tree.files.iter().filter(|file| file.starts_with(path));
        // The stack in `grafana` often keeps its data in `./grafana` or `./redis`. From the top, such a
        // name finds the folder of a stack by chance, so it needs more evidence.
        if path.iter().count() == 1 && !tree.default_files(path).is_empty() {
            return !mounts_own_files
                && below.any(|it| !is_hidden(it) && !is_called(it, UNMOUNTED_FILE_WORDS));
        }
        below.next().is_some()
    })?;
    Some(format!(
        "it mounts ./{}, which is in git only when read from the top, so alone it starts on an empty \
         folder. If it is a part of a project there, list it after that one's file in compose_files: \
         [[FILE, {:?}]]",
        path.display(),
        service.main().to_string_lossy()
    ))
}

/// The relative paths that a compose file gives to containers, also in an anchor.
fn relative_mounts(yaml: &Yaml) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for scalar in yaml.scalars() {
        let keys = Vec::from_iter(scalar.keys.iter().map(String::as_str));
        let value = scalar.value.replace("${PWD}/", "./").replace("$PWD/", "./");
        let path = match keys[..] {
            // Without the dot it is the name of a volume.
            [.., "volumes"] if value.starts_with('.') => value.split(':').next(),
            [.., "volumes", "source"] if value.contains('/') => Some(&*value),
            ["configs" | "secrets", _, "file"] => Some(&*value),
            _ => None,
        };
        paths.extend(path.map(|it| normal(Path::new(it))));
    }
    paths.retain(|path| path.is_relative());
    paths
}

/// Returns true if git or the host has something at a path. An empty folder may be the engine's work.
fn is_present(tree: &Tree, path: &Path) -> bool {
    let on_host = tree.top.join(path);
    tree.files.iter().any(|file| file.starts_with(path) || path.starts_with(file))
        || on_host.exists() && !Files::OWN.list(&on_host).is_ok_and(|entries| entries.is_empty())
}
