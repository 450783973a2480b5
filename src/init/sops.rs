//! Sets up the decryption of the env files that a repository keeps with sops.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::discover::tree::{Tree, folder_of, is_called, listed, name_of};
use super::draft::Draft;
use renew_base::problem::Problem;
use renew_base::problem::foreign::decrypt::{SopsFormat, extension_if_sops, sops_format};
use renew_base::sys::container;
use renew_base::sys::disk::path::{is_yaml, normal};
use renew_stacks::stack::encrypted_env;

const COMMAND: [&str; 2] = ["sops", "-d"];
/// Words in the name of a file whose values are not for a server.
pub const NOT_FOR_USE: &[&str] = &["dev", "development", "example", "local", "staging", "test"];
/// A note names no more files than this.
const NAMED_MAX: usize = 3;

/// Writes `decrypt_command` if an env file is encrypted, and `encrypted_env` for those that lie in
/// the folder of a stack and that compose would not read. Returns those that no stack reads then.
pub fn configure<'t>(tree: &'t Tree, draft: &mut Draft) -> Vec<&'t PathBuf> {
    let readers = tree.compose_files().into_iter().chain(draft.files());
    let named: BTreeSet<PathBuf> = readers.flat_map(|file| tree.named_by(file)).collect();
    let is_near = |file: &Path| {
        let mut folders = draft.services.iter().map(|service| service.folder());
        draft.selection.covers(file) || folders.any(|folder| folder.starts_with(folder_of(file)))
    };
    let mut encrypted: Vec<&PathBuf> = tree.files.iter().collect();
    encrypted.retain(|file| {
        (named.contains(*file) || name_of(file).contains("env") && is_near(file))
            && is_encrypted(tree, file)
    });
    let secrets = encrypted_secrets(tree, draft);
    if !secrets.is_empty() {
        draft.defaults.insert("decrypt_files", true.into());
    }
    encrypted.retain(|file| !secrets.contains(*file));
    encrypted.extend(secrets.iter().filter_map(|it| tree.files.get(it)));
    if encrypted.is_empty() {
        return encrypted;
    }
    draft.defaults.insert("decrypt_command", COMMAND.as_slice().into());
    let advice = match container::is_inside() {
        true => "put the key of age in /root/.config/sops/age/keys.txt on the host",
        false => {
            "install sops, and give renew's user the key, for age in ~/.config/sops/age/keys.txt"
        }
    };
    draft.notes.push(format!(
        "encrypted with sops: {}. decrypt_command opens them: {advice}",
        some_of(&encrypted)
    ));
    encrypted.retain(|file| {
        !named.contains(*file) && !secrets.contains(*file) && name_of(file) != ".env"
    });
    stand_in(tree, encrypted, draft)
}

/// The files of sops that the stacks have under `secrets` or `configs`.
fn encrypted_secrets(tree: &Tree, draft: &Draft) -> BTreeSet<PathBuf> {
    let mut found = BTreeSet::new();
    for file in tree.with_named_yaml(draft.files().cloned().collect()) {
        let yaml = tree.known_yaml(&file);
        for section in ["secrets", "configs"] {
            let paths = yaml
                .keys(&[section])
                .into_iter()
                .filter_map(|name| yaml.value(&[section, name, "file"]));
            found.extend(paths.map(|path| normal(&folder_of(&file).join(path))));
        }
    }
    found.retain(|file| tree.files.contains(file) && extension_if_sops(&tree.text(file)).is_some());
    found
}

/// Takes back a `decrypt_command` that has a `problem`, unless stacks need it to find their `.env`.
/// Without it, running containers are taken over with the values that they have. Returns true if so.
pub fn postpone(problem: &Problem, draft: &mut Draft) -> bool {
    let is_needed = ["encrypted_env", "decrypt_files", "variable_files"]
        .iter()
        .any(|key| draft.defaults.contains_key(key))
        || draft.services.iter().any(|service| service.encrypted_env.is_some());
    if !is_needed && let Some(command) = draft.defaults.remove("decrypt_command") {
        draft.notes.push(format!(
            "decrypt_command is left out for now: {}. Containers with encrypted values are healed, \
             but not changed, until `defaults` has `\"decrypt_command\": {command}`",
            problem.message
        ));
    }
    !is_needed
}

/// Notes the encrypted env files of a complete draft whose values would reach no container.
///
/// # Errors
/// Fails if the draft is invalid.
pub fn note_unread(draft: &mut Draft) -> Result<(), Problem> {
    let config = draft.load()?.config;
    draft.note_all(config.here().flat_map(|it| encrypted_env::unread(it, &config.repo.dir)));
    Ok(())
}

/// Returns true for an env file that has the marks of sops.
pub fn is_encrypted(tree: &Tree, file: &Path) -> bool {
    match sops_format(&tree.text(file)) {
        Some(SopsFormat::Dotenv) => true,
        // Any other document is more likely mounted than read by compose.
        Some(SopsFormat::Document) => name_of(file).contains("env") && !is_yaml(file),
        None => false,
    }
}

/// Lets one of the `unread` files stand for the `.env` of each stack: the most common name by
/// default. A folder with several gets none, since they may be those of different hosts. Returns the others
/// that lie in or above the folder of a stack.
fn stand_in<'t>(tree: &Tree, mut unread: Vec<&'t PathBuf>, draft: &mut Draft) -> Vec<&'t PathBuf> {
    let mut usable = unread.clone();
    usable.retain(|file| {
        !is_called(file, NOT_FOR_USE)
            && !tree.files.contains(&file.with_file_name(".env"))
            && draft.services.iter().any(|it| it.folder() == folder_of(file))
    });
    let has_rival =
        |file: &&PathBuf| usable.iter().any(|it| it != file && it.parent() == file.parent());
    let (rivals, usable): (Vec<&PathBuf>, Vec<&PathBuf>) =
        usable.iter().copied().partition(has_rival);
    let rank = |file: &&&PathBuf| {
        let count = usable.iter().filter(|other| name_of(other) == name_of(file)).count();
        (Reverse(count), name_of(file).len(), name_of(file).to_owned())
    };
    let common = usable.iter().min_by_key(rank).map(|file| name_of(file));
    // As the default it would also decide among rivals, or hide the `.env` of a folder that uses both files.
    let common = common.filter(|name| {
        let mut files = draft.services.iter().map(|service| service.folder().join(name));
        !files.any(|file| {
            let has_own = tree.top.join(&file).with_file_name(".env").exists();
            rivals.contains(&&file)
                || has_own && tree.files.contains(&file) && !usable.contains(&&file)
        })
    });
    draft.defaults.extend(common.map(|name| ("encrypted_env", name.into())));
    for service in &mut draft.services {
        let own = usable.iter().find(|file| folder_of(file) == service.folder());
        let name = own.map(|file| name_of(file));
        service.encrypted_env = name.filter(|name| Some(*name) != common).map(str::to_owned);
        unread.retain(|file| Some(file) != own);
    }
    unread.retain(|file| draft.services.iter().any(|it| it.folder().starts_with(folder_of(file))));
    unread
}

pub fn some_of(files: &[&PathBuf]) -> String {
    let named = listed(files.iter().copied().take(NAMED_MAX));
    match files.len().saturating_sub(NAMED_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
