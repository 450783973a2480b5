//! Finds the files of a repository that feed `${…}` in its stacks, and that compose would not read.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::discover::doco_cd;
use super::discover::tree::{PRODUCTION, SAMPLES, Tree, folder_of, is_called, listed, name_of};
use super::draft::Draft;
use super::entry::DraftService;
use super::sops::{self, NOT_FOR_USE};
use renew_base::problem::foreign::decrypt::{is_locked, is_vault};
use renew_base::sys::disk::path::is_yaml;
use renew_base::text::dotenv::assignments;
use renew_core::config::value::path::FOLDER;

/// Sets up decryption and `variable_files`.
pub fn configure(tree: &Tree, draft: &mut Draft) {
    doco_cd::note_variables(tree, draft);
    let mut unread = sops::configure(tree, draft);
    let candidates: Vec<&PathBuf> = tree
        .files
        .iter()
        .filter(|it| is_called(it, &["env"]) && !is_yaml(it) && !is_called(it, &["sh", "md", "py"]))
        .collect();
    note_unreadable(tree, &candidates, draft);
    let is_open =
        |service: &DraftService| service.variable_files.is_empty() && service.env_file.is_none();
    let (mut shared, mut own) = (BTreeSet::new(), BTreeSet::new());
    let mut uncopied = Vec::new();
    for service in draft.services.iter().filter(|it| is_open(it)) {
        let stand_in = service
            .encrypted_env
            .as_deref()
            .or(draft.defaults.get("encrypted_env").and_then(|it| it.as_str()));
        for file in feeding(tree, service, stand_in, &candidates, &mut unread, &mut uncopied) {
            if folder_of(&file) == service.folder() {
                own.insert(Path::new(FOLDER).join(name_of(&file)));
            } else {
                shared.insert(file);
            }
        }
    }
    if !uncopied.is_empty() {
        draft.notes.push(format!(
            "only a sample sets some variables: {}. Copy it to `.env` in the same folder of the clone, \
             and fill in your values",
            sops::some_of(&uncopied)
        ));
    }
    // A name counts in every folder.
    own.retain(|name| {
        !candidates.iter().any(|it| it.file_name() == name.file_name() && is_unrendered(tree, it))
    });
    let mut shared = Vec::from_iter(shared);
    shared.sort_by_key(|file| file.iter().count());
    for service in draft.services.iter_mut().filter(|it| is_open(it)) {
        let above = shared.iter().filter(|file| service.folder().starts_with(folder_of(file)));
        service.variable_files = above.chain(&own).cloned().collect();
    }
    let used: BTreeSet<PathBuf> =
        draft.services.iter().flat_map(|it| it.variable_files.clone()).collect();
    if !used.is_empty() {
        draft.notes.push(format!("variable_files takes the values for `${{…}}` from {}. A later file of the list wins, and a stack's own \
             `.env` over all", listed(&used)));
        if draft.services.iter().all(|it| it.variable_files == draft.services[0].variable_files) {
            draft
                .defaults
                .insert("variable_files", serde_json::json!(draft.services[0].variable_files));
            draft.services.iter_mut().for_each(|it| it.variable_files.clear());
        }
    }
    unread.retain(|file| {
        !used.contains(*file) && !used.contains(&Path::new(FOLDER).join(name_of(file)))
    });
    if !unread.is_empty() {
        draft.notes.push(format!(
            "no stack reads {}. If a stack needs such a file, name it in its encrypted_env or variable_files",
            listed(unread)
        ));
    }
}

/// Names the env files among the `candidates` that another tool than sops has encrypted.
fn note_unreadable(tree: &Tree, candidates: &[&PathBuf], draft: &mut Draft) {
    let locked = Vec::from_iter(candidates.iter().copied().filter(|it| is_locked(&tree.text(it))));
    if !locked.is_empty() {
        draft.notes.push(format!(
            "locked by git-crypt: {}. Run `git-crypt unlock` in the clone before the first sync",
            sops::some_of(&locked)
        ));
    }
    let vaults = Vec::from_iter(candidates.iter().copied().filter(|it| is_vault(&tree.text(it))));
    if !vaults.is_empty() {
        draft.notes.push(format!(
            "encrypted with ansible-vault: {}. Compose cannot read that: encrypt such a file with sops, \
             or let env_command print it",
            sops::some_of(&vaults)
        ));
    }
}

/// The `candidates` in or above the folder of a stack that set a variable which it lacks. Files of one
/// folder that set the same variable are alternatives, and are added to the `unread`. A sample in the stack's
/// own folder that no such file stands for is added to the `uncopied`.
fn feeding<'t>(
    tree: &Tree,
    service: &DraftService,
    stand_in: Option<&str>,
    candidates: &[&'t PathBuf],
    unread: &mut Vec<&'t PathBuf>,
    uncopied: &mut Vec<&'t PathBuf>,
) -> Vec<PathBuf> {
    let (folder, files) = (service.folder(), tree.with_named_yaml(service.compose_files.concat()));
    let names_in = |file: &Path| {
        BTreeSet::from_iter(assignments(&tree.text(file)).into_iter().map(|it| it.key))
    };
    let mut lacking: BTreeSet<String> =
        files.iter().flat_map(|file| variables_in(&tree.text(file))).collect();
    for name in [".env"].into_iter().chain(stand_in) {
        lacking = &lacking - &names_in(&folder.join(name));
    }
    let near = candidates.iter().copied().filter(|it| folder.starts_with(folder_of(it)));
    let useful =
        near.map(|file| (file, &names_in(file) & &lacking)).filter(|(_, names)| !names.is_empty());
    let (samples, mut real): (Vec<_>, Vec<_>) =
        useful.partition(|(file, _)| is_called(file, SAMPLES));
    real.retain(|(file, _)| !is_called(file, NOT_FOR_USE) && !is_unrendered(tree, file));
    let mut found = Vec::new();
    for (file, names) in &real {
        let has_rival = real.iter().any(|(other, theirs)| {
            other != file
                && other.parent() == file.parent()
                && !theirs.is_disjoint(names)
                && sops::is_encrypted(tree, other) == sops::is_encrypted(tree, file)
                && is_called(other, PRODUCTION) >= is_called(file, PRODUCTION)
        });
        if !has_rival {
            found.push((*file).clone());
        } else if !unread.contains(file) {
            unread.push(file);
        }
    }
    // A sample above the stacks stands for one `.env` that the host has for all of them.
    if let [(sample, _)] = samples[..]
        && real.is_empty()
        && name_of(sample).starts_with(".env")
    {
        if folder_of(sample) != folder {
            found.push(sample.with_file_name(".env"));
        } else if tree.text(&folder.join(".env")).is_empty() {
            uncopied.push(sample);
        }
    }
    found
}

/// The names of the variables that a compose file uses.
fn variables_in(text: &str) -> Vec<String> {
    let code = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'))
        .collect::<Vec<_>>()
        .join("\n")
        .replace("$$", "");
    let name = |rest: &str| {
        rest.trim_start_matches('{')
            .chars()
            .take_while(|c| c.is_ascii_alphanumeric() || *c == '_')
            .collect()
    };
    code.split('$').skip(1).map(name).collect()
}

/// Returns true for a file whose values a secret manager has yet to fill in.
fn is_unrendered(tree: &Tree, file: &Path) -> bool {
    assignments(&tree.text(file))
        .iter()
        .any(|it| ["op://", "ref+", "{{"].iter().any(|lead| it.value.starts_with(lead)))
}
