//! Collects the values that must be hidden in logs, errors and notices about a service.
//!
//! The output of compose or of a container may quote a password, and renew cannot know which values
//! are secret. So it collects candidates from env files, environments, secrets, configs and
//! credentials in URLs, and exempts public names such as that of the project. Reads files and logs
//! nothing.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::Stack;
use crate::model::storage::decrypted;
use crate::model::views::FileView;
use crate::model::{Model, variables};
use crate::resolve::secrets::of_env_file;
use crate::resolve::spec::StackSpec;
use renew_base::secrets::Secrets;
use renew_base::sys::disk::fs::text_or_empty;
use renew_core::config::{Config, Service};
use renew_core::state::{ServiceRecord, StateDir};

/// Size limit for an env file or a secret, far above any realistic size.
const BYTES_MAX: u64 = 1 << 20;
/// Sections whose keys are literal names, since compose interpolates only values.
const NAMING: &[&str] = &["services", "networks", "volumes", "secrets", "configs"];

/// Collects the secrets in the configured URLs of a service.
pub fn of_service(service: &Service) -> Secrets {
    let mut secrets = Secrets::default();
    service.lease.iter().for_each(|lease| secrets.add_address(lease.url.as_str()));
    let urls = service.health.local_url.iter().chain(&service.health.peer_urls);
    urls.for_each(|url| secrets.add_address(url.as_str()));
    secrets
}

/// Collects the secrets of a service from the models that its last run has cached, for callers
/// outside a run.
pub fn of_cache(config: &Config, service: &Service) -> Secrets {
    let (state, top) = (StateDir::at(&config.state_dir), &config.repo.dir);
    let mut secrets = of_service(service);
    for (index, files) in service.stacks.iter().enumerate() {
        if let Some(resolved) = state.cached(service.name.as_str(), index) {
            let stack =
                Stack::with_hashed_inputs(StackSpec::new(service, files, Path::new("")), resolved);
            secrets.join(of_stack(&stack, top, top));
        }
    }
    secrets
}

/// Collects the possible secrets of a stack: environments, secrets, configs outside of git, and
/// `.env`, whose values may appear in a command or a label.
///
/// The model's paths are those of the working tree at `top`. Such a file is read below `read_root`,
/// so that a private copy of a commit can stand in for that tree.
pub fn of_stack(stack: &Stack, top: &Path, read_root: &Path) -> Secrets {
    let (model, mut secrets) = (&stack.resolved.model, Secrets::default());
    for (_, service) in stack.model().services() {
        let variables = [&service.0["environment"], &service.0["build"]["args"]];
        for (name, value) in variables.into_iter().filter_map(Value::as_object).flatten() {
            secrets.add_variable(name, value.as_str().unwrap_or_default());
        }
    }
    // The values of the variables from which top-level secrets and configs take their content.
    variables::hidden(model).for_each(|value| secrets.add(&value));
    secrets.join(of_env_file(&read(&stack.folder(read_root).join(".env"))));
    let is_decrypted = |file: &Path| stack.resolved.plain_places.values().any(|it| it == file);
    add_files(stack.model(), &is_decrypted, top, read_root, &mut secrets);
    for place in stack.resolved.plain_places.values() {
        add_decrypted(place, &mut secrets);
    }
    // Add the secrets that were noted while the stack was resolved. Its `places` are host paths and
    // names of networks and volumes, which are *spared*: messages show them whole.
    stack.resolved.secrets.iter().for_each(|value| secrets.add(value));
    stack.resolved.places.iter().for_each(|place| secrets.spare_place(place));
    spare_names(stack, top, &mut secrets);
    secrets
}

/// Collects the secrets in the files that a `released` compose service is given. Git may no longer
/// name them.
pub fn of_released(config: &Config, released: &ServiceRecord) -> Secrets {
    let plain = Vec::from_iter(
        decrypted::of_definition(&released.definition).into_values().map(PathBuf::from),
    );
    let (top, mut secrets) = (&config.repo.dir, Secrets::default());
    let is_decrypted = |file: &Path| plain.iter().any(|it| it == file);
    add_files(Model::new(&released.definition), &is_decrypted, top, top, &mut secrets);
    plain.iter().for_each(|file| add_decrypted(file, &mut secrets));
    secrets
}

/// Adds the contents of the top-level secrets and configs of a `model`.
fn add_files(
    model: Model<'_>,
    is_decrypted: &dyn Fn(&Path) -> bool,
    top: &Path,
    read_root: &Path,
    secrets: &mut Secrets,
) {
    for (section, is_secret) in [("secrets", true), ("configs", false)] {
        for (_, entry) in model.section(section) {
            let file = FileView(entry).given_path().map(PathBuf::from);
            let text = match file.as_ref().map(|file| (file, file.strip_prefix(top))) {
                Some((opened, _)) if is_decrypted(opened) => read(opened),
                // The file of a secret inside the working tree.
                Some((_, Ok(inside))) if is_secret => read(&read_root.join(inside)),
                // Any file outside the working tree.
                Some((outside, Err(_))) => read(outside),
                // A config inside the working tree counts as public. Or there is no file.
                Some((_, Ok(_))) | None => String::new(),
            };
            for text in [text.as_str(), entry["content"].as_str().unwrap_or_default()] {
                match is_secret {
                    true => text.lines().chain([text]).for_each(|line| secrets.add(line)),
                    false => add_config(text, secrets),
                }
            }
        }
    }
}

/// Adds the values of a config in any format. Its keys, such as `file:`, are no secrets, and hiding
/// them would garble renew's own messages.
fn add_config(text: &str, secrets: &mut Secrets) {
    // Drop the lines that only open a section, such as `database:`. Read the rest as an env file.
    let is_key = |line: &&str| line.trim_end().ends_with([':', '{', '[']);
    let is_word = |it: char| it.is_alphabetic() || "_-. \"':{[".contains(it);
    let rest = text.lines().filter(|line| !is_key(line) || !line.trim().chars().all(is_word));
    secrets.join(of_env_file(&rest.collect::<Vec<_>>().join("\n")));
}

/// Adds the values of a decrypted file in any format of sops. The file's name is added too, because
/// it is a hash of those values.
fn add_decrypted(place: &Path, secrets: &mut Secrets) {
    secrets.add(&place.file_name().unwrap_or_default().to_string_lossy());
    for line in read(place).lines() {
        let (name, value) = line.split_once([':', '=']).unwrap_or(("", line));
        secrets.add_variable(name.trim(), value.trim().trim_matches(['"', '\'', ',', '-', ' ']));
    }
}

/// Exempts public names from redaction, because a password often equals the name of its service.
/// These are the names of top-level entries, the project, its folder and the images.
fn spare_names(stack: &Stack, top: &Path, secrets: &mut Secrets) {
    for section in NAMING {
        stack.model().section(section).for_each(|(name, _)| secrets.spare(name));
    }
    // The project name may come from a variable, but docker shows it to everybody.
    secrets.spare(stack.project());
    if let Some(folder) = stack.folder(top).file_name() {
        secrets.spare(&folder.to_string_lossy());
    }
    let model = stack.model();
    let mut images = model.services().filter_map(|(_, service)| service.image());
    // Reading the compose files is needed only if a part of an image name would be hidden.
    if !images.any(|image| tokens(image).any(|token| secrets.has(token))) {
        return;
    }
    // A variable may have put a secret into an image name, so only literal text is exempt.
    for text in stack.files(top).iter().map(|file| read(file)) {
        for image in text.lines().filter_map(|line| line.split_once("image:")) {
            tokens(&without_variables(image.1)).for_each(|token| secrets.spare(token));
        }
    }
}

/// Splits a text into its runs of letters and digits: `shop/web:1` gives `shop`, `web` and `1`.
pub(super) fn tokens(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|token| !token.is_empty())
}

/// Replaces each variable, such as `${B:-c}` or `$D`, with a space.
fn without_variables(text: &str) -> String {
    let mut parts = text.split('$');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |left, part| {
        let rest = match part.strip_prefix('{') {
            Some(variable) => variable.split_once('}').map_or("", |(_, rest)| rest),
            None => part.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_'),
        };
        left + " " + rest
    })
}

pub(super) fn read(path: &Path) -> String {
    text_or_empty(path, BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::{tokens, without_variables};

    #[test]
    fn only_literal_text_counts_as_a_name() {
        let left =
            |text: &str| tokens(&without_variables(text)).map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(left(" \"a/${B:-c}:$D-e\" # $f"), ["a", "e"]);
        assert_eq!(left("${open"), Vec::<String>::new());
    }
}
